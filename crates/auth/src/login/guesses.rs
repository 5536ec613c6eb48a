//! How fast somebody may guess, by the name that they try. Owns: what is remembered of failures, and that it stays small.
//!
//! It is the writer's memory: with a new writer everybody begins anew.

use access::Access;
use identity::local::{Attempts, Standing};
use ledger::TimestampNs;
use std::collections::HashMap;
use std::sync::{Mutex, PoisonError};

/// Names that are told apart; people's own are never forgotten for the sake of those that nobody has.
const NAMES_MAX: usize = 10_000;

#[derive(Default)]
pub(crate) struct Guesses(Mutex<HashMap<String, Attempts>>);

impl Guesses {
    /// Lets somebody try, or says until when they have to wait. A try counts as a failure until it is known to be none, so that many
    /// at once are no way around.
    pub(crate) fn admit(
        &self,
        access: &Access,
        name: &str,
        who: Standing<'_>,
        now: TimestampNs,
    ) -> Result<(), TimestampNs> {
        self.of(access, name, now, |attempts| match attempts.wait(who, now) {
            Some(until) => Err(until),
            None => {
                attempts.fail(who, now);
                Ok(())
            }
        })
    }

    /// Whether an app's code shows that it is them; a wrong one is remembered.
    pub(crate) fn believes_code(
        &self,
        access: &Access,
        name: &str,
        is_right: bool,
        now: TimestampNs,
    ) -> bool {
        self.of(access, name, now, |attempts| {
            if !is_right {
                attempts.mistook_code(now);
            }
            is_right && attempts.believes_codes(now)
        })
    }

    fn of<T>(
        &self,
        access: &Access,
        name: &str,
        now: TimestampNs,
        look: impl FnOnce(&mut Attempts) -> T,
    ) -> T {
        let mut names = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        if names.len() >= NAMES_MAX && !names.contains_key(name) {
            names.retain(|_, attempts| !attempts.is_forgotten(now));
            if names.len() >= NAMES_MAX {
                names.retain(|name, _| access.named(name).is_some());
            }
        }
        look(names.entry(name.to_owned()).or_default())
    }

    /// It was them; what others did is not forgotten.
    pub(crate) fn forgive(&self, name: &str, who: Standing<'_>) {
        self.take_back(name, who);
        self.succeed(name, who);
    }

    /// It was them, by what was never taken for a guess.
    pub(crate) fn succeed(&self, name: &str, who: Standing<'_>) {
        self.change(name, |attempts| attempts.succeed(who));
    }

    /// Nothing was looked at.
    pub(crate) fn take_back(&self, name: &str, who: Standing<'_>) {
        self.change(name, |attempts| attempts.take_back(who));
    }

    fn change(&self, name: &str, change: impl FnOnce(&mut Attempts)) {
        let mut names = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(attempts) = names.get_mut(name) {
            change(attempts);
        }
    }
}
