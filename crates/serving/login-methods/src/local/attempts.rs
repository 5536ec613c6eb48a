//! Login throttling: computes the delay after failed password attempts.
//!
//! The delay grows with the failures from the same network, and with those of all unknown clients combined.
//! Those failures never delay a device that the user has logged in from before, or a user who presents a
//! valid second factor. Brute force is therefore slow, but cannot lock anyone out.

use crate::{StoredValueError, stored_format};
use ledger::TimestampNs;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::net::IpAddr;

/// Maximum number of networks, and of devices, tracked individually. The one with the oldest failure is
/// evicted; the combined counter for unknown clients still covers it.
const SOURCES_MAX: usize = 64;
const SECOND_NS: u64 = 1_000_000_000;

/// What is known about the client before its password is checked.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ClientTrust<'a> {
    /// A device that this user has logged in from: the id of a [`KnownDevice`](super::KnownDevice).
    KnownDevice(&'a str),
    /// The client sent a valid second factor that is unlikely to be a guess: see
    /// [`LoginAttempts::trusts_totp_codes`].
    ValidSecondFactor,
    /// An unknown client from this network: see [`network_of`].
    Unknown(&'a str),
}

/// The recent login failures of one account. The caller keeps one for every name tried, whether or not the
/// user exists.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct LoginAttempts {
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    devices: BTreeMap<String, FailureCounter>,
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    networks: BTreeMap<String, FailureCounter>,
    #[serde(default)]
    unknown_clients: FailureCounter,
    #[serde(default)]
    with_second_factor: FailureCounter,
    #[serde(default)]
    wrong_codes: FailureCounter,
}

/// A failure counter that decays by one every 15 minutes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct FailureCounter {
    count: u32,
    last: u64,
}

/// The backoff policy for a failure counter.
struct Backoff {
    /// Number of failures without a delay, to allow for typos.
    free_failures: u32,
    /// The delay starts at one second and doubles with each failure, up to this limit.
    delay_max_s: u64,
}

/// Allows 96 guesses a day in the steady state.
const PER_SOURCE_BACKOFF: Backoff = Backoff {
    free_failures: 5,
    delay_max_s: 900,
};
/// Failures from many networks are not one user's typos, but the real user may also arrive from a new
/// network.
const UNKNOWN_CLIENTS_BACKOFF: Backoff = Backoff {
    free_failures: 20,
    delay_max_s: 300,
};

impl LoginAttempts {
    /// Parses the output of [`Self::to_text`].
    ///
    /// # Errors
    /// [`StoredValueError`].
    pub fn from_text(stored: &str) -> Result<Self, StoredValueError> {
        stored_format::read("login attempts", stored)
    }

    /// Serializes the counters for storage.
    #[must_use]
    pub fn to_text(&self) -> String {
        stored_format::write(self)
    }

    /// The time until which this client must wait. `None` if its password may be checked now.
    #[must_use]
    pub fn blocked_until(&self, client: ClientTrust<'_>, now: TimestampNs) -> Option<TimestampNs> {
        let counter_for = |counters: &BTreeMap<String, FailureCounter>, source| {
            counters.get(source).copied().unwrap_or_default()
        };
        let until = match client {
            ClientTrust::KnownDevice(id) => {
                counter_for(&self.devices, id).blocked_until(&PER_SOURCE_BACKOFF, now)
            }
            ClientTrust::ValidSecondFactor => self.with_second_factor.blocked_until(&PER_SOURCE_BACKOFF, now),
            ClientTrust::Unknown(network) => {
                let network_blocked_until =
                    counter_for(&self.networks, network).blocked_until(&PER_SOURCE_BACKOFF, now);
                network_blocked_until.max(self.unknown_clients.blocked_until(&UNKNOWN_CLIENTS_BACKOFF, now))
            }
        };
        (until > now).then_some(until)
    }

    /// Records a failed attempt.
    pub fn record_failure(&mut self, client: ClientTrust<'_>, now: TimestampNs) {
        match client {
            ClientTrust::KnownDevice(id) => count_failure(&mut self.devices, id, now),
            ClientTrust::ValidSecondFactor => self.with_second_factor.increment(now),
            ClientTrust::Unknown(network) => {
                count_failure(&mut self.networks, network, now);
                self.unknown_clients.increment(now);
            }
        }
    }

    /// Reverses a [`Self::record_failure`] for an attempt that turned out to be valid. Attempts are counted
    /// before they are checked, so that concurrent requests cannot bypass the limit.
    pub fn undo_failure(&mut self, client: ClientTrust<'_>) {
        let decrement = |counter: &mut FailureCounter| counter.count = counter.count.saturating_sub(1);
        match client {
            ClientTrust::KnownDevice(id) => self.devices.get_mut(id).into_iter().for_each(decrement),
            ClientTrust::ValidSecondFactor => decrement(&mut self.with_second_factor),
            ClientTrust::Unknown(network) => {
                self.networks.get_mut(network).into_iter().for_each(decrement);
                decrement(&mut self.unknown_clients);
            }
        }
    }

    /// Records a successful login, which clears the failures of the same source only.
    pub fn record_success(&mut self, client: ClientTrust<'_>) {
        match client {
            ClientTrust::KnownDevice(id) => drop(self.devices.remove(id)),
            ClientTrust::ValidSecondFactor => self.with_second_factor = FailureCounter::default(),
            ClientTrust::Unknown(network) => drop(self.networks.remove(network)),
        }
    }

    /// Records a wrong TOTP code.
    pub fn record_wrong_code(&mut self, now: TimestampNs) {
        self.wrong_codes.increment(now);
    }

    /// Whether a correct TOTP code can be trusted to come from the user. Three in a million codes are valid
    /// at any time, so after many wrong codes a correct one may be a guess.
    #[must_use]
    pub fn trusts_totp_codes(&self, now: TimestampNs) -> bool {
        self.wrong_codes.decayed_count(now) < FailureCounter::COUNT_MAX
    }

    /// Whether all counters have decayed to zero, so that the record can be deleted.
    #[must_use]
    pub fn is_expired(&self, now: TimestampNs) -> bool {
        let sources = self.devices.values().chain(self.networks.values());
        let mut counters =
            sources.chain([&self.unknown_clients, &self.with_second_factor, &self.wrong_codes]);
        counters.all(|counter| counter.decayed_count(now) == 0)
    }
}

fn count_failure(counters: &mut BTreeMap<String, FailureCounter>, source: &str, now: TimestampNs) {
    counters.retain(|_, counter| counter.decayed_count(now) > 0);
    counters.entry(source.to_owned()).or_default().increment(now);
    if counters.len() > SOURCES_MAX {
        let others = counters.iter().filter(|(name, _)| *name != source);
        let oldest = others
            .min_by_key(|(_, counter)| counter.last)
            .map(|(name, _)| name.clone());
        oldest.and_then(|name| counters.remove(&name));
    }
}

impl FailureCounter {
    const DECAY_INTERVAL_SECONDS: u64 = 900;
    /// Every delay has reached its limit by this count; a higher count would only take longer to decay.
    const COUNT_MAX: u32 = 40;

    fn decayed_count(&self, now: TimestampNs) -> u32 {
        let idle_seconds = now.0.saturating_sub(self.last) / SECOND_NS;
        let decayed = idle_seconds / Self::DECAY_INTERVAL_SECONDS;
        self.count
            .saturating_sub(u32::try_from(decayed).unwrap_or(u32::MAX))
    }

    fn increment(&mut self, now: TimestampNs) {
        self.count = (self.decayed_count(now) + 1).min(Self::COUNT_MAX);
        self.last = now.0;
    }

    fn blocked_until(&self, backoff: &Backoff, now: TimestampNs) -> TimestampNs {
        let Some(excess) = self.decayed_count(now).checked_sub(backoff.free_failures + 1) else {
            return TimestampNs(0);
        };
        let delay_s = 1_u64
            .checked_shl(excess)
            .unwrap_or(u64::MAX)
            .min(backoff.delay_max_s);
        TimestampNs(self.last.saturating_add(delay_s * SECOND_NS))
    }
}

/// The network that an address is throttled as: the address itself for IPv4, and its /64 prefix for IPv6,
/// because one subscriber controls at least a whole /64.
#[must_use]
pub fn network_of(address: IpAddr) -> String {
    match address.to_canonical() {
        IpAddr::V4(address) => address.to_string(),
        IpAddr::V6(address) => {
            let [a, b, c, d, ..] = address.segments();
            format!("{a:x}:{b:x}:{c:x}:{d:x}::/64")
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const HOUR: u64 = 3_600;

    fn at(seconds: u64) -> TimestampNs {
        TimestampNs(seconds * SECOND_NS)
    }

    /// Guesses as fast as the throttle allows and returns the number of attempts.
    fn count_guesses(attempts: &mut LoginAttempts, client: ClientTrust<'_>, start_s: u64, end_s: u64) -> u32 {
        let mut now = at(start_s);
        let mut guess_count = 0;
        while now < at(end_s) {
            now = match attempts.blocked_until(client, now) {
                Some(until) => until,
                None => {
                    attempts.record_failure(client, now);
                    guess_count += 1;
                    TimestampNs(now.0 + SECOND_NS / 100)
                }
            };
        }
        guess_count
    }

    #[test]
    fn typos_are_free_and_brute_force_is_throttled() {
        let client = ClientTrust::Unknown("192.0.2.1");
        let mut attempts = LoginAttempts::default();
        for _ in 0..5 {
            attempts.record_failure(client, at(0));
            assert_eq!(attempts.blocked_until(client, at(0)), None);
        }
        let guess_count = count_guesses(&mut attempts, client, 0, 24 * HOUR);
        assert!((90..=120).contains(&guess_count), "{guess_count}");
        assert!(attempts.blocked_until(client, at(24 * HOUR)).is_some());
        assert_eq!(attempts.blocked_until(client, at(25 * HOUR)), None);
        assert!(!attempts.is_expired(at(25 * HOUR)));
        assert!(attempts.is_expired(at(48 * HOUR)));
    }

    #[test]
    fn undoing_a_precounted_attempt_leaves_no_failures() {
        let mut attempts = LoginAttempts::default();
        for client in [
            ClientTrust::Unknown("192.0.2.1"),
            ClientTrust::KnownDevice("a"),
            ClientTrust::ValidSecondFactor,
        ] {
            attempts.record_failure(client, at(0));
            assert!(!attempts.is_expired(at(0)));
            attempts.undo_failure(client);
            assert!(attempts.is_expired(at(0)), "{client:?}");
            attempts.undo_failure(client);
        }
    }

    #[test]
    fn distributed_brute_force_is_throttled_without_delaying_known_devices_or_second_factors() {
        let mut attempts = LoginAttempts::default();
        let mut guess_count = 0;
        for second in 0..HOUR {
            let network = format!("192.0.2.{}", second % 250);
            guess_count += count_guesses(&mut attempts, ClientTrust::Unknown(&network), second, second + 1);
        }
        assert!((20..=60).contains(&guess_count), "{guess_count}");
        assert!(attempts.networks.len() <= SOURCES_MAX);
        let now = at(HOUR);
        assert!(
            attempts
                .blocked_until(ClientTrust::Unknown("198.51.100.7"), now)
                .is_some()
        );
        assert_eq!(attempts.blocked_until(ClientTrust::KnownDevice("ab"), now), None);
        assert_eq!(attempts.blocked_until(ClientTrust::ValidSecondFactor, now), None);
        let guess_count = count_guesses(&mut attempts, ClientTrust::KnownDevice("ab"), HOUR, 2 * HOUR);
        assert!(
            guess_count < 20,
            "a stolen device must be throttled too: {guess_count}"
        );
    }

    #[test]
    fn a_login_clears_only_its_own_failures() {
        let (own, other) = (
            ClientTrust::Unknown("192.0.2.1"),
            ClientTrust::Unknown("192.0.2.2"),
        );
        let mut attempts = LoginAttempts::default();
        for _ in 0..8 {
            attempts.record_failure(own, at(0));
            attempts.record_failure(other, at(0));
        }
        attempts.record_success(own);
        assert_eq!(attempts.blocked_until(own, at(0)), None);
        assert!(attempts.blocked_until(other, at(0)).is_some());
        let reparsed = LoginAttempts::from_text(&attempts.to_text()).expect("the stored form parses");
        assert_eq!(reparsed, attempts);
    }

    #[test]
    fn addresses_of_one_subscriber_are_one_network() {
        let network = |text: &str| network_of(text.parse().expect("the IP address parses"));
        assert_eq!(network("2001:db8:1:2:3::4"), network("2001:db8:1:2::9"));
        assert_ne!(network("2001:db8:1:2::1"), network("2001:db8:1:3::1"));
        assert_eq!(network("::ffff:192.0.2.1"), "192.0.2.1");
    }
}
