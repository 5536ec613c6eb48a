//! Throttles login attempts per user name, with bounded memory.
//!
//! The state lives in the writer's memory, so it resets when the writer changes.

use access_state::Access;
use ledger::TimestampNs;
use login_methods::local::{ClientTrust, LoginAttempts};
use std::collections::HashMap;
use std::sync::{Mutex, PoisonError};

/// The number of names to track. Real users' entries are never evicted to make room for unknown names.
const NAMES_MAX: usize = 10_000;

#[derive(Default)]
pub(crate) struct LoginThrottle(Mutex<HashMap<String, LoginAttempts>>);

impl LoginThrottle {
    /// Allows an attempt, or returns the time until which the client must wait. An attempt counts as a
    /// failure until it succeeds, so that parallel attempts cannot bypass the limit.
    pub(crate) fn admit(
        &self,
        access: &Access,
        name: &str,
        trust: ClientTrust<'_>,
        now: TimestampNs,
    ) -> Result<(), TimestampNs> {
        self.with_attempts(access, name, now, |attempts| {
            match attempts.blocked_until(trust, now) {
                Some(until) => Err(until),
                None => {
                    attempts.record_failure(trust, now);
                    Ok(())
                }
            }
        })
    }

    /// Whether a TOTP code is trusted as evidence of the real user. A wrong code is recorded.
    pub(crate) fn trusts_code(
        &self,
        access: &Access,
        name: &str,
        is_correct: bool,
        now: TimestampNs,
    ) -> bool {
        self.with_attempts(access, name, now, |attempts| {
            if !is_correct {
                attempts.record_wrong_code(now);
            }
            is_correct && attempts.trusts_totp_codes(now)
        })
    }

    fn with_attempts<T>(
        &self,
        access: &Access,
        name: &str,
        now: TimestampNs,
        update: impl FnOnce(&mut LoginAttempts) -> T,
    ) -> T {
        let mut names = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        if names.len() >= NAMES_MAX && !names.contains_key(name) {
            names.retain(|_, attempts| !attempts.is_expired(now));
            if names.len() >= NAMES_MAX {
                names.retain(|name, _| access.actor_by_name(name).is_some());
            }
        }
        update(names.entry(name.to_owned()).or_default())
    }

    /// Records that an admitted attempt succeeded. Other clients' failures still count.
    pub(crate) fn record_admitted_success(&self, name: &str, trust: ClientTrust<'_>) {
        self.cancel_attempt(name, trust);
        self.record_success(name, trust);
    }

    /// Records a successful login that was never counted as an attempt.
    pub(crate) fn record_success(&self, name: &str, trust: ClientTrust<'_>) {
        self.update_existing(name, |attempts| attempts.record_success(trust));
    }

    /// Cancels an admitted attempt whose password was not checked.
    pub(crate) fn cancel_attempt(&self, name: &str, trust: ClientTrust<'_>) {
        self.update_existing(name, |attempts| attempts.undo_failure(trust));
    }

    fn update_existing(&self, name: &str, update: impl FnOnce(&mut LoginAttempts)) {
        let mut names = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(attempts) = names.get_mut(name) {
            update(attempts);
        }
    }
}
