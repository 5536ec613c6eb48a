//! Detects brute-force and enumeration attempts, and assigns each request to a caller's share of the write
//! queue.

mod detector;
mod rules;
mod table;

use crate::{AuthError, Caller};
use detector::AbuseDetector;
use http::{HeaderMap, header};
use node::Share;
use std::hash::{BuildHasher as _, RandomState};
use std::net::{IpAddr, Ipv6Addr};

#[derive(Default)]
pub(crate) struct AbuseGuard {
    /// Keyed, so that clients cannot tell which callers share a queue.
    hasher: RandomState,
    pub detector: AbuseDetector,
}

/// The identity by which callers are told apart.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
enum ClientIdentity<'a> {
    Key(&'a str),
    /// A user with a certificate or a token.
    User(u64),
    Network(IpAddr),
}

impl AbuseGuard {
    fn client_hash(&self, caller: &Caller) -> u64 {
        self.hasher.hash_one(match (caller.key(), caller.actor()) {
            (Some(key), _) => ClientIdentity::Key(&key.id),
            (None, Some(actor)) => ClientIdentity::User(actor.number),
            (None, None) => ClientIdentity::Network(network_of(caller.client_ip)),
        })
    }

    /// The caller's share of the write queue.
    pub(crate) fn share_of(&self, caller: &Caller) -> Share {
        Share::from_hash(self.client_hash(caller))
    }

    /// Records that the caller submits this many events, and returns its share of the write queue.
    pub(crate) fn record_write(&self, caller: &Caller, event_count: usize) -> Share {
        let client = self.client_hash(caller);
        self.detector.record_write(client, event_count);
        Share::from_hash(client)
    }

    /// Blocks, for a time, networks that guess keys and sessions that are used from several networks.
    pub(crate) fn check_credentials(&self, caller: &Caller, headers: &HeaderMap) -> Result<(), AuthError> {
        if matches!(caller.identity, crate::Identity::Unknown) {
            let authorization = headers.get(header::AUTHORIZATION);
            let key_hash = self.hasher.hash_one(authorization.map(|value| value.as_bytes()));
            return self
                .detector
                .record_unknown_key(network_of(caller.client_ip), key_hash);
        }
        match caller.key().is_some_and(|key| key.session.is_some()) {
            true => self
                .detector
                .record_session_use(self.client_hash(caller), caller.client_ip),
            false => Ok(()),
        }
    }

    /// Counts an invalid proof of the key file as an unknown key.
    pub(crate) fn record_wrong_proof(&self, caller: &Caller, proof: &str) -> Result<(), AuthError> {
        self.detector
            .record_unknown_key(network_of(caller.client_ip), self.hasher.hash_one(proof))
    }

    /// Rejects a user who is blocked for probing ids.
    pub(crate) fn check_may_read(&self, caller: &Caller) -> Result<(), AuthError> {
        match caller.actor() {
            Some(_) => self.detector.check_may_look_up(self.client_hash(caller)),
            None => Ok(()),
        }
    }

    /// Stops counting the caller's lookup misses for a while, because an import looks up the ids of all its
    /// payments before it books any. This grants nothing new: a user who may import may also book transfers,
    /// which offsets misses too.
    pub(crate) fn mark_importing(&self, caller: &Caller) {
        if caller.actor().is_some() {
            self.detector.mark_importing(self.client_hash(caller));
        }
    }

    /// Counts a lookup by id. A hidden record counts as not found.
    pub(crate) fn record_lookup(&self, caller: &Caller, requested: usize, found: usize) {
        if caller.actor().is_some() {
            let missed = requested.saturating_sub(found);
            self.detector
                .record_lookup(self.client_hash(caller), caller.client_ip, missed, found);
        }
    }
}

/// The network that an address counts as. IPv6 addresses are reduced to their /64, because the owner can
/// choose any address in it.
pub(crate) fn network_of(address: IpAddr) -> IpAddr {
    match address {
        IpAddr::V4(_) => address,
        IpAddr::V6(address) => Ipv6Addr::from_bits(address.to_bits() & !u128::from(u64::MAX)).into(),
    }
}
