//! Applies the abuse rules: detects probing clients, blocks them temporarily, and reports this in logs and
//! metrics.
//!
//! A caller with a valid key must never be locked out because of other clients behind the same address.

use super::rules::{Logins, Lookups, SessionNetworks, TriedKeys};
use super::table::ClientTable;
use crate::AuthError;
use metrics::Exposition;
use std::net::IpAddr;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

/// The kinds of abuse that can be detected.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Rule {
    KeyGuessing,
    LoginSpraying,
    IdProbing,
    SessionJumping,
}

impl Rule {
    const ALL: [Self; 4] = [
        Self::KeyGuessing,
        Self::LoginSpraying,
        Self::IdProbing,
        Self::SessionJumping,
    ];

    /// The name in metrics and logs.
    fn name(self) -> &'static str {
        match self {
            Self::KeyGuessing => "key_guessing",
            Self::LoginSpraying => "login_spraying",
            Self::IdProbing => "id_probing",
            Self::SessionJumping => "session_jumping",
        }
    }

    /// How long an offender is blocked.
    fn block_duration_s(self) -> u64 {
        match self {
            Self::KeyGuessing | Self::IdProbing => 60,
            Self::LoginSpraying | Self::SessionJumping => 600,
        }
    }
}

#[derive(Default)]
struct RuleCounts {
    detected: AtomicU64,
    rejected: AtomicU64,
}

/// Tracks the abuse that this node has seen; nodes do not share it. Networks are as returned by
/// [`super::network_of`].
pub(crate) struct AbuseDetector {
    started_at: Instant,
    unknown_keys: ClientTable<IpAddr, TriedKeys>,
    logins: ClientTable<IpAddr, Logins>,
    /// Keyed by a hash of the caller.
    lookups: ClientTable<u64, Lookups>,
    /// Keyed by a hash of the session.
    sessions: ClientTable<u64, SessionNetworks>,
    counts: [RuleCounts; Rule::ALL.len()],
}

impl Default for AbuseDetector {
    fn default() -> Self {
        Self {
            started_at: Instant::now(),
            unknown_keys: ClientTable::default(),
            logins: ClientTable::default(),
            lookups: ClientTable::default(),
            sessions: ClientTable::default(),
            counts: Default::default(),
        }
    }
}

impl AbuseDetector {
    fn now_s(&self) -> u64 {
        self.started_at.elapsed().as_secs()
    }

    fn report(&self, rule: Rule, from: IpAddr) {
        self.counts[rule as usize]
            .detected
            .fetch_add(1, Ordering::Relaxed);
        let (code, what, blocked_s) = ("API-0022", rule.name(), rule.block_duration_s());
        tracing::warn!(code, what, %from, blocked_s, "probing detected; the client is temporarily blocked");
    }

    fn reject_if_blocked(&self, rule: Rule, remaining_block_s: Option<u64>) -> Result<(), AuthError> {
        let Some(remaining_block_s) = remaining_block_s else {
            return Ok(());
        };
        self.counts[rule as usize]
            .rejected
            .fetch_add(1, Ordering::Relaxed);
        Err(match rule {
            Rule::SessionJumping => {
                AuthError::Unauthenticated("this session is used from several networks at once; log in again")
            }
            _ => AuthError::Blocked {
                retry_after: Duration::from_secs(remaining_block_s),
            },
        })
    }

    /// Records that an unknown key was presented. Fails if the network is currently blocked.
    pub(crate) fn record_unknown_key(&self, network: IpAddr, key_hash: u64) -> Result<(), AuthError> {
        let (rule, at_s) = (Rule::KeyGuessing, self.now_s());
        self.reject_if_blocked(rule, self.unknown_keys.remaining_block_s(&network, at_s))?;
        if self
            .unknown_keys
            .record(network, at_s, rule.block_duration_s(), |keys| {
                keys.add(at_s, key_hash)
            })
        {
            self.report(rule, network);
        }
        Ok(())
    }

    /// Records that a session was used from `address`.
    pub(crate) fn record_session_use(&self, session_hash: u64, address: IpAddr) -> Result<(), AuthError> {
        let (rule, at_s) = (Rule::SessionJumping, self.now_s());
        let detected = self
            .sessions
            .record(session_hash, at_s, rule.block_duration_s(), |networks| {
                networks.add(at_s, address)
            });
        if detected {
            self.report(rule, address);
        }
        self.reject_if_blocked(rule, self.sessions.remaining_block_s(&session_hash, at_s))
    }

    /// Fails if the caller is currently blocked from reading.
    pub(crate) fn check_may_look_up(&self, caller_hash: u64) -> Result<(), AuthError> {
        self.reject_if_blocked(
            Rule::IdProbing,
            self.lookups.remaining_block_s(&caller_hash, self.now_s()),
        )
    }

    /// Records lookups by id. `missed` counts the ids that do not exist or are hidden from the caller.
    pub(crate) fn record_lookup(&self, caller_hash: u64, from: IpAddr, missed: usize, found: usize) {
        let (rule, at_s) = (Rule::IdProbing, self.now_s());
        let add = |lookups: &mut Lookups| lookups.add(at_s, missed as u64, found as u64);
        if self
            .lookups
            .record(caller_hash, at_s, rule.block_duration_s(), add)
        {
            self.report(rule, from);
        }
    }

    pub(crate) fn mark_importing(&self, caller_hash: u64) {
        let at_s = self.now_s();
        self.lookups.record(caller_hash, at_s, 0, |lookups| {
            lookups.mark_importing(at_s);
            false
        });
    }

    /// Records that the caller submitted events.
    pub(crate) fn record_write(&self, caller_hash: u64, event_count: usize) {
        let at_s = self.now_s();
        self.lookups.update_existing(&caller_hash, |lookups| {
            lookups.record_write(at_s, event_count as u64)
        });
    }

    /// Fails if logins from this network are currently blocked. Call this before checking a password.
    pub(crate) fn check_may_log_in(&self, network: IpAddr) -> Result<(), AuthError> {
        let network = super::network_of(network);
        self.reject_if_blocked(
            Rule::LoginSpraying,
            self.logins.remaining_block_s(&network, self.now_s()),
        )
    }

    pub(crate) fn record_failed_login(&self, network: IpAddr) {
        self.record_login(network, false);
    }

    pub(crate) fn record_successful_login(&self, network: IpAddr) {
        self.record_login(network, true);
    }

    fn record_login(&self, network: IpAddr, is_success: bool) {
        let (rule, at_s, network) = (Rule::LoginSpraying, self.now_s(), super::network_of(network));
        let add = |logins: &mut Logins| logins.add(at_s, is_success);
        if self.logins.record(network, at_s, rule.block_duration_s(), add) {
            self.report(rule, network);
        }
    }

    /// Writes the abuse detection metrics.
    pub(crate) fn write_metrics(&self, exposition: &mut Exposition) {
        let by_rule = |count: fn(&RuleCounts) -> &AtomicU64| {
            let rules = Rule::ALL.iter().zip(&self.counts);
            rules.map(move |(rule, counts)| (rule.name(), count(counts).load(Ordering::Relaxed)))
        };
        let help = "Callers, networks and sessions detected as brute-forcing or probing.";
        let mut detected = exposition.counter("shanraq_guard_noticed_total", help);
        for (rule, count) in by_rule(|counts| &counts.detected) {
            detected.labelled(&[("what", rule)], count);
        }
        let mut rejected = exposition.counter(
            "shanraq_guard_refused_total",
            "Requests rejected by abuse detection.",
        );
        for (rule, count) in by_rule(|counts| &counts.rejected) {
            rejected.labelled(&[("what", rule)], count);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_spraying_network_is_blocked() {
        let detector = AbuseDetector::default();
        let ip = |text: &str| text.parse::<IpAddr>().unwrap();
        (0..49).for_each(|_| detector.record_failed_login(ip("fd00::1")));
        detector.record_successful_login(ip("10.1.0.1"));
        assert_eq!(detector.check_may_log_in(ip("fd00::1")), Ok(()));
        detector.record_failed_login(ip("fd00::2"));
        let error = detector.check_may_log_in(ip("fd00::3")).unwrap_err();
        assert!(matches!(error, AuthError::Blocked { retry_after } if retry_after.as_secs() > 500));
        assert_eq!(detector.check_may_log_in(ip("fd00:1::1")), Ok(()));
        assert_eq!(detector.check_may_log_in(ip("10.1.0.1")), Ok(()));
    }

    #[test]
    fn a_shared_session_is_blocked_on_both_networks() {
        let detector = AbuseDetector::default();
        let [one, other] = ["10.1.0.1", "10.2.0.1"].map(|text| text.parse::<IpAddr>().unwrap());
        let detected =
            (0..100).position(|index| detector.record_session_use(1, [one, other][index % 2]).is_err());
        assert_eq!(detected, Some(12));
        assert!(
            detector.record_session_use(1, one).is_err() && detector.record_session_use(1, other).is_err()
        );
        assert_eq!(
            detector.record_session_use(2, one),
            Ok(()),
            "a new session is not blocked"
        );
    }
}
