//! Decides what a finding suspends. This module is pure.
//!
//! Anybody can cause failed logins, so they suspend neither a user nor a network that a user has worked from.

use crate::SECOND_NS;
use crate::recorder::network_of;
use crate::spool::USER_NETWORK_BITS;
use access_state::Access;
use controls_state::{Action, CaseKind, Controls, Suspended, Suspension};
use evidence::record::Record;

/// The suspension that follows a finding, if any. `record` is the one that completed the finding.
pub(super) fn for_finding(
    access: &Access,
    controls: &Controls,
    finding: &Action,
    record: &Record<'_>,
) -> Option<Action> {
    let Action::OpenCase { kind, subject, .. } = finding else {
        return None;
    };
    let settings = controls.audit_settings();
    let (seconds, target) = match kind {
        // A service's customers can cause denied payments, and must not be able to stop all of its others.
        CaseKind::RefusalBurst if subject.starts_with(super::rules::PAYMENTS_SUBJECT_PREFIX) => return None,
        CaseKind::RefusalBurst | CaseKind::BulkRead => {
            (settings.suspend_credential_s, credential(access, record)?)
        }
        CaseKind::PasswordGuessing => (
            settings.suspend_network_s,
            unknown_network(access, controls, record)?,
        ),
        _ => return None,
    };
    let until = record.time.saturating_add(u64::from(seconds) * SECOND_NS);
    (seconds > 0).then(|| Action::Suspend {
        kind: *kind,
        subject: subject.clone(),
        suspension: Suspension { target, until },
    })
}

fn credential(access: &Access, record: &Record<'_>) -> Option<Suspended> {
    match record.credential {
        // Anybody can present the public id of a key.
        _ if record.user == 0 => None,
        "certificate" => Some(Suspended::Certificates(record.user)),
        "token" => Some(Suspended::Tokens(record.user)),
        id => access.key(id).map(|key| Suspended::Key(key.id.clone())),
    }
}

/// A network that a user has worked from may be an office, or a proxy that everybody shares.
fn unknown_network(access: &Access, controls: &Controls, record: &Record<'_>) -> Option<Suspended> {
    let address = record.address?;
    let network = network_of(address, USER_NETWORK_BITS).to_string();
    let mut activities = access
        .actors()
        .filter_map(|user| controls.user_activity(user.number));
    let is_known = activities.any(|it| it.networks.contains_key(&network));
    (!is_known).then(|| Suspended::Network(network_of(address, (32, 64)).addr()))
}
