//! Reserves the numbers of users who were added in lost history.
//!
//! Replayed transfers name their maker by number, and idempotency keys are derived from it. A user who is added again
//! therefore gets the same number, and nobody else does.

use crate::{Access, Change};
use ledger::ActorId;

/// A setting with this prefix and a user's name holds the number.
const PREFIX: &str = "reserved_number.";

impl Access {
    /// The names for which a number is reserved, with that number.
    pub fn reservations(&self) -> impl Iterator<Item = (&str, u64)> {
        self.settings_with_prefix(PREFIX)
            .filter_map(|(name, number)| Some((name, number.parse().ok()?)))
    }

    /// The change that reserves a number, or `None` if the name or the number is taken.
    #[must_use]
    pub fn reserve_number(&self, name: &str, number: u64) -> Option<Change> {
        let is_free = self.number_of(name).is_none() && self.name_of(ActorId(number.into())).is_none();
        is_free.then(|| Change::Set {
            name: format!("{PREFIX}{name}"),
            value: Some(number.to_string()),
        })
    }

    /// Whether an access setting is a reservation.
    #[must_use]
    pub fn is_reservation(setting: &str) -> bool {
        setting.starts_with(PREFIX)
    }

    /// The number that a name has or has reserved.
    #[must_use]
    pub fn number_of(&self, name: &str) -> Option<u64> {
        let reserved = || self.setting(&format!("{PREFIX}{name}"))?.parse().ok();
        self.numbers_by_name.get(name).copied().or_else(reserved)
    }

    /// The name that has or has reserved a number.
    #[must_use]
    pub fn name_of(&self, actor: ActorId) -> Option<&str> {
        let reserved = || {
            self.reservations()
                .find(|(_, number)| u128::from(*number) == actor.0)
                .map(|(name, _)| name)
        };
        self.actor(actor).map(|user| user.name.as_str()).or_else(reserved)
    }

    /// The number of a new user.
    pub(crate) fn number_for(&self, name: &str) -> u64 {
        let last_used = self.actors.last().map_or(0, |(last, _)| *last);
        let last_taken = self
            .reservations()
            .map(|(_, number)| number)
            .fold(last_used, u64::max);
        self.number_of(name).unwrap_or(last_taken + 1)
    }
}
