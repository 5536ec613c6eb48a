//! Attack detection rules: each keeps a small record and says when its threshold is exceeded. The rules must
//! not read clocks, know identities or take action. Times are seconds since an arbitrary origin.
//!
//! Each rule tolerates harmless traffic that looks similar; the tests show which.

use std::net::IpAddr;

/// Whether the counting window that began at `window_start_s` has ended. Times can arrive out of order, because
/// callers read the clock before they take the lock.
fn window_expired(window_start_s: u64, at_s: u64, window_s: u64) -> bool {
    at_s.saturating_sub(window_start_s) > window_s
}

/// The unknown keys presented from one network.
#[derive(Default)]
pub(crate) struct TriedKeys {
    window_start_s: u64,
    /// Hashes of the presented keys.
    key_hashes: Vec<u64>,
}

impl TriedKeys {
    const WINDOW_S: u64 = 60;
    const THRESHOLD: usize = 20;

    /// Records an unknown key and returns true if the network is brute-forcing. A service that keeps retrying
    /// one old key counts only once.
    pub(crate) fn add(&mut self, at_s: u64, key_hash: u64) -> bool {
        if window_expired(self.window_start_s, at_s, Self::WINDOW_S) {
            (self.window_start_s, self.key_hashes) = (at_s, Vec::new());
        }
        if !self.key_hashes.contains(&key_hash) && self.key_hashes.len() < Self::THRESHOLD {
            self.key_hashes.push(key_hash);
        }
        self.key_hashes.len() >= Self::THRESHOLD
    }
}

/// Logins from one network.
#[derive(Default)]
pub(crate) struct Logins {
    window_start_s: u64,
    failed: u32,
    succeeded: u32,
}

impl Logins {
    const WINDOW_S: u64 = 600;
    const THRESHOLD: u32 = 50;

    /// Records a login attempt and returns true if the network is spraying user names. Where many users share
    /// one address, most logins succeed.
    pub(crate) fn add(&mut self, at_s: u64, is_success: bool) -> bool {
        if window_expired(self.window_start_s, at_s, Self::WINDOW_S) {
            *self = Self {
                window_start_s: at_s,
                ..Self::default()
            };
        }
        let count = match is_success {
            true => &mut self.succeeded,
            false => &mut self.failed,
        };
        *count = count.saturating_add(1);
        !is_success && self.failed >= Self::THRESHOLD && self.failed > self.succeeded
    }
}

/// One caller's lookups by id, and the number of events that it wrote meanwhile.
#[derive(Default)]
pub(crate) struct Lookups {
    window_start_s: u64,
    missed: u64,
    found: u64,
    written: u64,
    /// Lookups before this time are not counted.
    importing_until_s: u64,
}

impl Lookups {
    const WINDOW_S: u64 = 60;
    const THRESHOLD: u64 = 20_000;
    /// A caller is legitimate if it has at least one hit for this many misses.
    const MISSES_PER_HIT_MAX: u64 = 20;

    fn roll_window(&mut self, at_s: u64) {
        if window_expired(self.window_start_s, at_s, Self::WINDOW_S) {
            *self = Self {
                window_start_s: at_s,
                importing_until_s: self.importing_until_s,
                ..Self::default()
            };
        }
    }

    /// Records lookups and returns true if the caller is enumerating ids. Writes count as hits, because a
    /// client with new data checks that the ids are unused and then books them.
    pub(crate) fn add(&mut self, at_s: u64, missed: u64, found: u64) -> bool {
        if at_s < self.importing_until_s {
            return false;
        }
        self.roll_window(at_s);
        self.missed = self.missed.saturating_add(missed);
        self.found = self.found.saturating_add(found);
        let hits = self.found.saturating_add(self.written);
        self.missed >= Self::THRESHOLD && hits < self.missed / Self::MISSES_PER_HIT_MAX
    }

    pub(crate) fn mark_importing(&mut self, at_s: u64) {
        self.importing_until_s = at_s + Self::WINDOW_S;
    }

    /// Records submitted events.
    pub(crate) fn record_write(&mut self, at_s: u64, events: u64) {
        self.roll_window(at_s);
        self.written = self.written.saturating_add(events);
    }
}

/// The networks from which one session is used.
#[derive(Default)]
pub(crate) struct SessionNetworks {
    window_start_s: u64,
    /// The last prefix per IP family, because a device may use both at once.
    last_prefixes: [Option<u128>; 2],
    network_changes: u32,
}

impl SessionNetworks {
    const WINDOW_S: u64 = 300;
    const THRESHOLD: u32 = 12;

    /// Records a use of the session and returns true if it keeps alternating between networks, which means
    /// that two clients share it. A mobile user changes networks only occasionally.
    pub(crate) fn add(&mut self, at_s: u64, address: IpAddr) -> bool {
        if window_expired(self.window_start_s, at_s, Self::WINDOW_S) {
            (self.window_start_s, self.network_changes) = (at_s, 0);
        }
        // Compare prefixes, because ISPs rotate customers through neighbouring addresses.
        let (family, prefix) = match address {
            IpAddr::V4(address) => (0, u128::from(address.to_bits() >> 8)),
            IpAddr::V6(address) => (1, address.to_bits() >> 80),
        };
        let previous_prefix = self.last_prefixes[family].replace(prefix);
        self.network_changes += u32::from(previous_prefix.is_some_and(|previous| previous != prefix));
        self.network_changes >= Self::THRESHOLD
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn many_unknown_keys_are_brute_force_but_one_retried_key_is_not() {
        let mut network = TriedKeys::default();
        let detected = (0..100).position(|key| network.add(1, key));
        assert_eq!(detected, Some(TriedKeys::THRESHOLD - 1));
        let mut network = TriedKeys::default();
        assert!(
            !(0..100_000).any(|time| network.add(time / 1_000, 7)),
            "one old key"
        );
        assert!(
            !(0..100).any(|time| network.add(200 + 10 * time, time)),
            "an occasional new key"
        );
    }

    #[test]
    fn mostly_failed_logins_are_spraying_but_a_busy_office_is_not() {
        let mut network = Logins::default();
        assert_eq!((0..100).position(|_| network.add(1, false)), Some(49));
        let mut office = Logins::default();
        // A fifth of 500 users mistype their password.
        assert!(!(0..600).any(|login| office.add(login, login % 6 != 0)));
        let mut person = Logins::default();
        assert!(
            !(0..1_000).any(|time| person.add(30 * time, false)),
            "one user who forgot their password"
        );
    }

    #[test]
    fn missed_lookups_are_probing_unless_offset_by_hits_or_writes() {
        let mut prober = Lookups::default();
        assert_eq!((0..100_000).position(|_| prober.add(1, 1, 0)), Some(19_999));
        let mut migration = Lookups::default();
        for batch in 0..100 {
            assert!(!migration.add(batch / 10, 8_190, 0), "batch {batch}");
            migration.record_write(batch / 10, 8_190);
        }
        let mut reconciliation = Lookups::default();
        assert!(
            !(0..100).any(|_| reconciliation.add(1, 8_000, 190 * 3)),
            "most ids belong to another bank"
        );
        let mut service = Lookups::default();
        assert!(
            !(0..100_000).any(|time| service.add(time / 100, 1, 0)),
            "a low lookup rate"
        );
    }

    #[test]
    fn a_shared_session_is_detected_but_a_roaming_phone_is_not() {
        let ip = |text: &str| text.parse::<IpAddr>().unwrap();
        let (one, other) = (ip("10.1.0.7"), ip("10.2.0.7"));
        let mut stolen = SessionNetworks::default();
        let detected = (0..100).position(|index| stolen.add(index, [one, other][index as usize % 2]));
        assert_eq!(detected, Some(12));
        let mut phone = SessionNetworks::default();
        for time in 0..10_000 {
            let network = [one, other][time as usize / 60 % 2];
            assert!(!phone.add(time, network), "a different network each minute");
            assert!(!phone.add(time, ip("fd00::1")), "IPv6 in parallel");
        }
        let mut rotating = SessionNetworks::default();
        let neighbours = |time: u64| ip(&format!("10.1.0.{}", time % 200));
        assert!(!(0..1_000).any(|time| rotating.add(time, neighbours(time))));
    }
}
