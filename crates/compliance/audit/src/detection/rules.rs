//! The intrusion rules. Each looks at the last ten minutes of records. This module is pure.

use crate::SECOND_NS;
use crate::recorder::network_of;
use crate::spool::USER_NETWORK_BITS;
use access_state::{ADMINISTRATOR, Access, Actor, ActorKind, SECURITY_OFFICER};
use controls_state::{APPROVER, Action, CaseKind, Controls};
use evidence::record::{OK, PERMISSION_DENIED, Record, Subject, SubjectKind};
use ledger::{ActorId, TimestampNs};
use std::collections::HashMap;
use std::hash::Hash;
use std::net::IpAddr;

pub(super) const WINDOW_NS: u64 = 600 * SECOND_NS;

/// A client that is misconfigured repeats one request, so only different requests count.
const DISTINCT_REFUSALS: usize = 25;
const DENIED_PAYMENTS: usize = 25;
const FAILED_LOGINS: u64 = 20;
/// Many people behind one address mistype too, but most of them then log in.
const FAILURES_PER_SUCCESS: u64 = 4;
const GUESSING_NETWORKS: usize = 5;
/// More than a person reads on screen.
const ACCOUNTS_READ: usize = 2_000;

/// An invalid credential and a blocked one. Their requests read nothing, and need not come from their user.
const NOT_ADMITTED: [&str; 2] = ["API-0018", "API-0022"];
/// A wrong credential, a throttled user name, and a blocked network.
const LOGIN_FAILURES: [&str; 3] = ["API-0024", "API-0025", "API-0022"];
const LOGINS: [&str; 2] = ["login", "loginWithPasskey"];
/// An import looks up every account of its file.
const IMPORTS: [&str; 3] = ["lockImports", "planPaymentFile", "uploadPaymentFile"];
/// The other operations name accounts in order to change them.
#[rustfmt::skip]
const READ_PREFIXES: [&str; 11] = [
    "export", "feed", "get", "issueStatement", "list", "lookup", "preview", "query", "scheduledTransfers", "search",
    "transferStates",
];
/// The operations that move or reserve money.
#[rustfmt::skip]
const PAYMENTS: [&str; 10] = [
    "captureTransaction", "createTransaction", "createTransfers", "putTransfer", "refundTransaction", "refundTransfer",
    "reverseTransaction", "reverseTransfer", "submit", "uploadPaymentFile",
];
/// Begins the subject of a case about denied payments.
pub(super) const PAYMENTS_SUBJECT_PREFIX: &str = "payments of ";

/// For each key, the distinct items in the window and when each was last seen.
struct Distinct<K, I>(HashMap<K, HashMap<I, u64>>);

impl<K, I> Default for Distinct<K, I> {
    fn default() -> Self {
        Self(HashMap::new())
    }
}

impl<K: Eq + Hash + Copy, I: Eq + Hash> Distinct<K, I> {
    /// Adds items. Returns whether the key has reached the threshold, in which case it starts over.
    fn reaches(&mut self, threshold: usize, key: K, items: impl Iterator<Item = I>, time: u64) -> bool {
        let seen = self.0.entry(key).or_default();
        seen.extend(items.map(|item| (item, time)));
        if seen.len() >= threshold {
            seen.retain(|_, at| is_recent(*at, time));
        }
        seen.len() >= threshold && self.0.remove(&key).is_some()
    }

    fn forget_old(&mut self, now: u64) {
        self.0
            .retain(|_, seen| seen.values().any(|at| is_recent(*at, now)));
    }
}

fn is_recent(time: u64, now: u64) -> bool {
    now.saturating_sub(time) <= WINDOW_NS
}

#[derive(Default)]
pub(super) struct Detector {
    refusals: Distinct<u64, (String, Option<Subject>)>,
    denied_payments: Distinct<u64, u128>,
    guessing_networks: Distinct<u128, IpAddr>,
    accounts_read: Distinct<u64, u128>,
    /// By network: the time, the failures and the successes of each record.
    logins: HashMap<IpAddr, Vec<(u64, u64, u64)>>,
    /// When each user last imported.
    imports: HashMap<u64, u64>,
    /// When each network of a user that was reported was first seen.
    reported_networks: HashMap<(u64, String), u64>,
    swept_at: u64,
}

fn finding(
    kind: CaseKind,
    subject: String,
    user: Option<&Actor>,
    detail: String,
    record: &Record<'_>,
) -> Action {
    Action::OpenCase {
        kind,
        subject,
        user: user.map(|user| user.number),
        detail,
        observed_at: record.time,
    }
}

impl Detector {
    /// Returns the cases that a record gives rise to. `committed_at` is the timestamp of its journal entry.
    pub(super) fn inspect(
        &mut self,
        access: &Access,
        controls: &Controls,
        committed_at: TimestampNs,
        record: &Record<'_>,
    ) -> Vec<Action> {
        self.sweep(record.time);
        let mut findings = Vec::new();
        if LOGINS.contains(&record.operation) {
            findings.extend(self.password_guessing(record));
            findings.extend(self.distributed_guessing(access, record));
        }
        if let Some(user) = access.actor(ActorId(record.user.into())) {
            findings.extend(self.refusal_burst(user, record));
            findings.extend(self.denied_payments(user, record));
            if !NOT_ADMITTED.contains(&record.outcome) {
                findings.extend(self.bulk_read(user, record));
            }
            findings.extend(self.new_network(controls, committed_at, user, record));
        }
        findings
    }

    fn sweep(&mut self, now: u64) {
        if !is_recent(self.swept_at, now) {
            self.swept_at = now;
            self.refusals.forget_old(now);
            self.denied_payments.forget_old(now);
            self.guessing_networks.forget_old(now);
            self.accounts_read.forget_old(now);
            self.logins
                .retain(|_, logins| logins.iter().any(|(at, ..)| is_recent(*at, now)));
            self.reported_networks.retain(|_, at| is_recent(*at, now));
        }
    }

    fn password_guessing(&mut self, record: &Record<'_>) -> Option<Action> {
        let network = network_of(record.address?, (32, 64));
        let logins = self.logins.entry(network.addr()).or_default();
        let count_if = |condition: bool| u64::from(record.count) * u64::from(condition);
        logins.retain(|(at, ..)| is_recent(*at, record.time));
        logins.push((
            record.time,
            count_if(LOGIN_FAILURES.contains(&record.outcome)),
            count_if(record.outcome == OK),
        ));
        let (failures, successes) = logins
            .iter()
            .fold((0, 0), |sums, it| (sums.0 + it.1, sums.1 + it.2));
        (failures >= FAILED_LOGINS && failures > FAILURES_PER_SUCCESS * successes).then(|| {
            logins.clear();
            let detail = format!(
                "{failures} logins from {network} failed within ten minutes, and {successes} succeeded."
            );
            finding(
                CaseKind::PasswordGuessing,
                network.to_string(),
                None,
                detail,
                record,
            )
        })
    }

    fn distributed_guessing(&mut self, access: &Access, record: &Record<'_>) -> Vec<Action> {
        let Some(address) = record
            .address
            .filter(|_| LOGIN_FAILURES.contains(&record.outcome))
        else {
            return Vec::new();
        };
        let network = || std::iter::once(network_of(address, USER_NETWORK_BITS).addr());
        let users = record.ids(SubjectKind::User);
        let attacked = users.filter(|user| {
            self.guessing_networks
                .reaches(GUESSING_NETWORKS, *user, network(), record.time)
        });
        let describe = |user: &std::sync::Arc<Actor>| {
            let detail = format!(
                "Logins as {} failed from {GUESSING_NETWORKS} networks within ten minutes.",
                user.name
            );
            finding(
                CaseKind::DistributedGuessing,
                user.name.clone(),
                None,
                detail,
                record,
            )
        };
        attacked
            .filter_map(|user| access.actor(ActorId(user)))
            .map(describe)
            .collect()
    }

    fn refusal_burst(&mut self, user: &Actor, record: &Record<'_>) -> Option<Action> {
        // A client that merely keeps sending the same kind of write names other accounts and transfers each time.
        let is_target = |(kind, _): &Subject| {
            is_read(record.operation) || !matches!(kind, SubjectKind::Account | SubjectKind::Transfer)
        };
        let target = || record.subjects.iter().copied().find(is_target);
        let request = || std::iter::once((record.operation.to_owned(), target()));
        let is_burst = record.outcome == PERMISSION_DENIED
            && self
                .refusals
                .reaches(DISTINCT_REFUSALS, user.number, request(), record.time);
        is_burst.then(|| {
            let detail = format!(
                "{} was denied {DISTINCT_REFUSALS} different requests within ten minutes.",
                user.name
            );
            finding(
                CaseKind::RefusalBurst,
                user.name.clone(),
                Some(user),
                detail,
                record,
            )
        })
    }

    /// A retry repeats its ids, and counts once. A request that was denied before it was read has none.
    fn denied_payments(&mut self, user: &Actor, record: &Record<'_>) -> Option<Action> {
        if record.outcome != PERMISSION_DENIED || !PAYMENTS.contains(&record.operation) {
            return None;
        }
        let id = record
            .ids(SubjectKind::Transfer)
            .reduce(|all, id| all.rotate_left(1) ^ id);
        // The only id of an unread follow-up is that of its original.
        let is_follow_up = ["capture", "refund", "reverse"]
            .iter()
            .any(|it| record.operation.starts_with(it));
        let id = id.filter(|_| !is_follow_up || record.subjects.len() > 1);
        let requests = (0..record.count)
            .take(DENIED_PAYMENTS)
            .map(|number| id.unwrap_or(u128::from(record.time) << 32 | u128::from(number)));
        self.denied_payments
            .reaches(DENIED_PAYMENTS, user.number, requests, record.time)
            .then(|| {
                let subject = format!("{PAYMENTS_SUBJECT_PREFIX}{}", user.name);
                let detail = format!(
                    "{} was denied {DENIED_PAYMENTS} payments within ten minutes.",
                    user.name
                );
                finding(CaseKind::RefusalBurst, subject, Some(user), detail, record)
            })
    }

    fn bulk_read(&mut self, user: &Actor, record: &Record<'_>) -> Option<Action> {
        if IMPORTS.contains(&record.operation) && record.outcome == OK {
            self.imports.insert(user.number, record.time);
        }
        // Reading in bulk is the job of service accounts and auditors.
        if user.kind != ActorKind::Person || user.roles.contains("auditor") || !is_read(record.operation) {
            return None;
        }
        let is_importing = self
            .imports
            .get(&user.number)
            .is_some_and(|at| is_recent(*at, record.time));
        let is_bulk = !(is_importing && record.operation.starts_with("lookup"))
            && self.accounts_read.reaches(
                ACCOUNTS_READ,
                user.number,
                record.ids(SubjectKind::Account),
                record.time,
            );
        is_bulk.then(|| {
            let detail = format!(
                "{} read at least {ACCOUNTS_READ} different accounts within ten minutes.",
                user.name
            );
            finding(CaseKind::BulkRead, user.name.clone(), Some(user), detail, record)
        })
    }

    fn new_network(
        &mut self,
        controls: &Controls,
        committed_at: TimestampNs,
        user: &Actor,
        record: &Record<'_>,
    ) -> Option<Action> {
        let is_privileged = [ADMINISTRATOR, SECURITY_OFFICER, APPROVER]
            .iter()
            .any(|role| user.roles.contains(*role));
        let networks = &controls
            .user_activity(user.number)
            .filter(|_| is_privileged)?
            .networks;
        let first_times = || networks.values().map(|(first, _)| *first);
        // A user's first network is not suspicious.
        if !first_times().any(|first| first == committed_at.0)
            || !first_times().any(|first| first < committed_at.0)
        {
            return None;
        }
        let network = network_of(record.address?, USER_NETWORK_BITS).to_string();
        let is_new = networks.get(&network)?.0 == committed_at.0
            && self
                .reported_networks
                .insert((user.number, network.clone()), record.time)
                .is_none();
        is_new.then(|| {
            let detail = format!(
                "{}, who has a privileged role, was active from {network} for the first time.",
                user.name
            );
            finding(
                CaseKind::NewNetwork,
                format!("{} from {network}", user.name),
                Some(user),
                detail,
                record,
            )
        })
    }
}

/// Whether the accounts in an operation's record are those that it has shown.
#[must_use]
pub fn is_read(operation: &str) -> bool {
    READ_PREFIXES.iter().any(|prefix| operation.starts_with(prefix))
}

#[cfg(test)]
mod tests;
