//! Enforces the suspensions that the intrusion rules have journaled.

use crate::abuse::network_of;
use crate::caller::Proof;
use crate::{AuthError, Caller, Enforcer, Identity};
use controls_state::Suspended;
use ledger::TimestampNs;
use node::{Node, SystemClock};
use std::net::IpAddr;

fn check(node: &Node, target: &Suspended, now: TimestampNs) -> Result<(), AuthError> {
    match node.controls().suspended_for(target, now) {
        Some(retry_after) => Err(AuthError::Blocked { retry_after }),
        None => Ok(()),
    }
}

/// Fails while the caller's credential is suspended.
pub(crate) fn check_credential(node: &Node, caller: &Caller, now: TimestampNs) -> Result<(), AuthError> {
    let target = match &caller.identity {
        Identity::User { actor, proof } if node.has_suspensions() => match proof {
            Proof::Key(key) => Suspended::Key(key.id.clone()),
            Proof::Certificate => Suspended::Certificates(actor.number),
            Proof::Token(_) => Suspended::Tokens(actor.number),
            Proof::Webhook => return Ok(()),
        },
        _ => return Ok(()),
    };
    check(node, &target, now)
}

impl Enforcer {
    /// Fails while the address is suspended, or blocked by this node.
    pub(crate) fn check_may_log_in(&self, address: IpAddr) -> Result<(), AuthError> {
        let network = Suspended::Network(network_of(address.to_canonical()));
        check(&self.node, &network, SystemClock::wall_clock_now())?;
        self.abuse.detector.check_may_log_in(address)
    }
}
