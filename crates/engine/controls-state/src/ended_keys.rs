//! Remembers who owned each API key that was revoked or expires, so that the audit search can attribute its later use.

use crate::Controls;
use access_state::{Access, Change};
use ledger::ActorId;

impl Controls {
    /// The owner of such a key.
    #[must_use]
    pub fn owner_of_ended_key(&self, id: &str) -> Option<u64> {
        self.audit.ended_keys.get(id).copied()
    }

    /// Notes the keys that `changes` have ended. Sessions are too many to keep.
    pub fn record_ended_keys(&mut self, before: &Access, after: &Access, changes: &[Change]) {
        if !self.is_audit_configured() {
            return;
        }
        let owners = changes.iter().filter_map(|change| match change {
            Change::EndKey { id, .. } => before.key(id).map(|key| key.actor),
            other => after.number_of(other.user_name()?),
        });
        for owner in owners.collect::<std::collections::BTreeSet<u64>>() {
            for state in [before, after] {
                let Some(actor) = state.actor(ActorId(owner.into())) else {
                    continue;
                };
                for key in state.keys_of(actor).filter(|key| key.session.is_none()) {
                    if key.ends.is_some() || after.key(&key.id).is_none() {
                        self.audit.ended_keys.insert_mut(key.id.clone(), owner);
                        self.revision += 1;
                    }
                }
            }
        }
    }
}
