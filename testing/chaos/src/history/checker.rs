//! Checks a node's ledger against the history of its clients' calls. Does no I/O.
//!
//! Every acknowledged transfer must be stored exactly once, as requested, with the timestamp and balances
//! that the client received. No unrequested transfer may be stored. The order must agree with real time, and
//! balances must equal the sum of the rows.

use super::balance_tracker::{BalanceTracker, BalancesAfter};
use super::record::{Call, CallOutcome, metadata_of, permanently_fails_id};
use super::violation::Violation;
use ledger::{
    Account, Amount, Balances, CreateTransferResult, RowKind, TimestampNs, Transfer, TransferFlags,
    TransferId, TransferReply,
};
use std::collections::HashMap;

/// The ledger state that a node reports at the end of a test.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ObservedState {
    /// Every transfer and expiry in the clients' id space, oldest first.
    pub rows: Vec<ObservedRow>,
    /// Every account in that id space.
    pub accounts: Vec<Account>,
}

/// A history row as the node reports it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ObservedRow {
    /// A transfer or an expiry.
    pub kind: RowKind,
    /// The transfer as stored.
    pub transfer: Transfer,
    /// The debited account's totals after the row.
    pub debit_balances: Balances,
    /// The credited account's totals after the row.
    pub credit_balances: Balances,
    /// The metadata as JSON text, if any.
    pub metadata: Option<String>,
}

/// Returns all violations. The result is empty if the history is consistent.
#[must_use]
pub fn check(calls: &[Call], observed: &ObservedState) -> Vec<Violation> {
    let mut violations = check_stored(calls, observed);
    check_real_time(calls, &mut violations);
    violations
}

/// Like [`check`], for a ledger with several shards. Each shard orders only its own entries, so two rows may share a
/// timestamp, and the totals after a row need not follow from the merged order.
#[must_use]
pub fn check_across_shards(calls: &[Call], observed: &ObservedState) -> Vec<Violation> {
    let mut violations = check_stored(calls, observed);
    violations.retain(|violation| match violation {
        Violation::RowBalancesDiffer(_) | Violation::BalancesChanged(_) => false,
        Violation::OrderBroken(at) => {
            observed
                .rows
                .iter()
                .filter(|it| it.transfer.timestamp == *at)
                .count()
                < 2
        }
        _ => true,
    });
    let mut calls_by_shard: HashMap<Option<u128>, Vec<Call>> = HashMap::new();
    for call in calls {
        let shard = shard_prefix(call.transfer.id.0);
        calls_by_shard.entry(shard).or_default().push(*call);
    }
    for calls in calls_by_shard.values() {
        check_real_time(calls, &mut violations);
    }
    violations
}

/// What the ids of one added shard have in common. `None` on shard 0.
pub(crate) fn shard_prefix(id: u128) -> Option<u128> {
    wire::Placement::may_have_prefix(id).then_some(id >> 88)
}

fn check_stored(calls: &[Call], observed: &ObservedState) -> Vec<Violation> {
    let mut calls_by_id: HashMap<TransferId, Vec<&Call>> = HashMap::new();
    for call in calls {
        calls_by_id.entry(call.transfer.id).or_default().push(call);
    }
    let mut violations = Vec::new();
    let stored = replay(observed, &calls_by_id, &mut violations);
    for (id, calls) in &mut calls_by_id {
        calls.sort_by_key(|call| call.started);
        check_id(*id, calls, stored.get(id), &mut violations);
    }
    check_chains(calls, &stored, &mut violations);
    violations
}

/// A stored transfer, with both accounts' totals immediately after it.
struct StoredTransfer {
    transfer: Transfer,
    balances_after: Option<BalancesAfter>,
}

/// Replays every row independently and compares the resulting balances.
fn replay(
    observed: &ObservedState,
    calls_by_id: &HashMap<TransferId, Vec<&Call>>,
    violations: &mut Vec<Violation>,
) -> HashMap<TransferId, StoredTransfer> {
    let mut tracker = BalanceTracker::new(&observed.accounts);
    let mut stored: HashMap<TransferId, StoredTransfer> = HashMap::new();
    let mut last_timestamp = TimestampNs(0);
    for row in &observed.rows {
        let (kind, transfer) = (row.kind, &row.transfer);
        if transfer.timestamp <= last_timestamp {
            violations.push(Violation::OrderBroken(transfer.timestamp));
        }
        last_timestamp = transfer.timestamp;
        let is_applied = kind == RowKind::Applied;
        if is_applied {
            violations.extend(check_requested(row, calls_by_id, &tracker));
        }
        let balances_after = tracker.apply(kind, transfer);
        if balances_after.as_ref().is_ok_and(|after| {
            *after
                != (BalancesAfter {
                    debit: row.debit_balances,
                    credit: row.credit_balances,
                })
        }) {
            violations.push(Violation::RowBalancesDiffer(transfer.timestamp));
        }
        if let Err(reason) = &balances_after {
            violations.push(Violation::RowImpossible(transfer.id, reason.clone()));
        }
        let entry = StoredTransfer {
            transfer: *transfer,
            balances_after: balances_after.ok(),
        };
        if is_applied && stored.insert(transfer.id, entry).is_some() {
            violations.push(Violation::Duplicated(transfer.id));
        }
    }
    let mismatched = observed
        .accounts
        .iter()
        .filter(|a| tracker.balances(a.id) != Some(a.balances));
    violations.extend(mismatched.map(|account| Violation::BalanceDiffers(account.id)));
    stored
}

/// Checks that a client requested exactly this transfer.
fn check_requested(
    row: &ObservedRow,
    calls_by_id: &HashMap<TransferId, Vec<&Call>>,
    tracker: &BalanceTracker,
) -> Option<Violation> {
    let id = row.transfer.id;
    let Some(calls) = calls_by_id.get(&id) else {
        return Some(Violation::NeverRequested(id));
    };
    let pending = tracker.open_pending(row.transfer.pending_id);
    let differing_field = |call: &&Call| {
        let metadata = || (row.metadata != metadata_of(&call.transfer)).then_some("metadata");
        first_differing_field(&call.transfer, &row.transfer, pending).or_else(metadata)
    };
    let field = calls.iter().map(differing_field).min().flatten()?;
    Some(Violation::Changed(id, field))
}

/// The first field in which the stored transfer differs from the request. `pending` is the transfer that it
/// posts or voids.
fn first_differing_field(
    requested: &Transfer,
    stored: &Transfer,
    pending: Option<&Transfer>,
) -> Option<&'static str> {
    let resolving_flags = TransferFlags::POST_PENDING_TRANSFER | TransferFlags::VOID_PENDING_TRANSFER;
    let mut expected = *requested;
    if let (true, Some(pending)) = (requested.flags.intersects(resolving_flags), pending) {
        inherit_from_pending(&mut expected, pending);
    }
    let fields: [(&'static str, bool); 12] = [
        ("id", expected.id == stored.id),
        (
            "debit_account_id",
            expected.debit_account_id == stored.debit_account_id,
        ),
        (
            "credit_account_id",
            expected.credit_account_id == stored.credit_account_id,
        ),
        ("amount", expected.amount == stored.amount),
        ("pending_id", expected.pending_id == stored.pending_id),
        ("user_data_128", expected.user_data_128 == stored.user_data_128),
        ("user_data_64", expected.user_data_64 == stored.user_data_64),
        ("user_data_32", expected.user_data_32 == stored.user_data_32),
        ("timeout", expected.timeout == stored.timeout),
        ("ledger", expected.ledger == stored.ledger),
        ("code", expected.code == stored.code),
        ("flags", expected.flags == stored.flags),
    ];
    fields.into_iter().find(|(_, same)| !same).map(|(field, _)| field)
}

/// A post or void inherits its omitted fields from the pending transfer.
fn inherit_from_pending(expected: &mut Transfer, pending: &Transfer) {
    fn fill_if_default<T: Default + PartialEq + Copy>(field: &mut T, fallback: T) {
        if *field == T::default() {
            *field = fallback;
        }
    }
    fill_if_default(&mut expected.debit_account_id, pending.debit_account_id);
    fill_if_default(&mut expected.credit_account_id, pending.credit_account_id);
    fill_if_default(&mut expected.user_data_128, pending.user_data_128);
    fill_if_default(&mut expected.user_data_64, pending.user_data_64);
    fill_if_default(&mut expected.user_data_32, pending.user_data_32);
    fill_if_default(&mut expected.ledger, pending.ledger);
    fill_if_default(&mut expected.code, pending.code);
    let is_full_void =
        expected.flags.contains(TransferFlags::VOID_PENDING_TRANSFER) && expected.amount == Amount(0);
    let is_full_post =
        expected.flags.contains(TransferFlags::POST_PENDING_TRANSFER) && expected.amount == Amount::ALL;
    if is_full_void || is_full_post {
        expected.amount = pending.amount;
    }
}

/// Checks the outcomes of all calls for one id, ordered by start time, against the stored transfer.
fn check_id(
    id: TransferId,
    calls: &[&Call],
    stored: Option<&StoredTransfer>,
    violations: &mut Vec<Violation>,
) {
    use CreateTransferResult as R;
    let mut created_count = 0;
    for (index, call) in calls.iter().enumerate() {
        let CallOutcome::Reply(reply) = call.outcome else {
            continue;
        };
        let may_have_been_used = |accept: fn(R) -> bool| {
            if call.may_have_retried {
                return true;
            }
            let mut others = calls
                .iter()
                .enumerate()
                .filter(|(other, c)| *other != index && c.started < call.ended);
            others.any(|(_, other)| match other.outcome {
                CallOutcome::Reply(reply) => accept(reply.result),
                CallOutcome::Unknown => true,
                CallOutcome::NotDone => false,
            })
        };
        if calls
            .iter()
            .any(|earlier| earlier.ended < call.started && !is_consistent_with(earlier, reply.result))
        {
            violations.push(Violation::ContradictsEarlierResult(id, reply.result));
        }
        match reply.result {
            R::Created => {
                created_count += 1;
                check_acknowledged(id, &reply, stored, violations);
            }
            R::Exists => {
                if !may_have_been_used(|result| matches!(result, R::Created | R::Exists)) {
                    violations.push(Violation::NeverUsed(id, reply.result));
                }
                check_acknowledged(id, &reply, stored, violations);
            }
            R::IdAlreadyFailed
                if !may_have_been_used(|r| permanently_fails_id(r) || r == R::IdAlreadyFailed) =>
            {
                violations.push(Violation::NeverUsed(id, reply.result));
            }
            // A retried chain fails as a whole, because its first event already exists.
            R::LinkedEventFailed if may_have_been_used(|r| matches!(r, R::Created | R::Exists)) => {}
            rejection
                if stored.is_some() && (is_permanent_rejection(rejection) || index + 1 == calls.len()) =>
            {
                violations.push(Violation::RejectedButApplied(id, rejection));
            }
            _ => {}
        }
    }
    if created_count > 1 {
        violations.push(Violation::Duplicated(id));
    }
    let may_have_applied = |call: &&Call| match call.outcome {
        CallOutcome::Reply(reply) => call.may_have_retried || matches!(reply.result, R::Created | R::Exists),
        CallOutcome::Unknown => true,
        CallOutcome::NotDone => false,
    };
    if stored.is_some() && !calls.iter().any(may_have_applied) {
        violations.push(Violation::AppliedWithoutCause(id));
    }
}

/// Whether `later_result` is consistent with an earlier call for the same transfer.
fn is_consistent_with(earlier: &Call, later_result: CreateTransferResult) -> bool {
    use CreateTransferResult as R;
    match earlier.outcome.result() {
        // A retried chain fails as a whole; its first event reports `Exists`.
        Some(R::Created | R::Exists) => later_result == R::Exists || later_result == R::LinkedEventFailed,
        Some(result) if is_permanent_rejection(result) => {
            later_result == R::IdAlreadyFailed || later_result == R::LinkedEventFailed
        }
        _ => true,
    }
}

/// Whether this result means that the id can never be applied.
fn is_permanent_rejection(result: CreateTransferResult) -> bool {
    permanently_fails_id(result) || result == CreateTransferResult::IdAlreadyFailed
}

fn check_acknowledged(
    id: TransferId,
    reply: &TransferReply,
    stored: Option<&StoredTransfer>,
    violations: &mut Vec<Violation>,
) {
    let Some(stored) = stored else {
        violations.push(Violation::Lost(id));
        return;
    };
    if stored.transfer.timestamp != reply.timestamp {
        let (acknowledged, persisted) = (reply.timestamp, stored.transfer.timestamp);
        violations.push(Violation::TimestampChanged {
            id,
            acknowledged,
            persisted,
        });
    }
    let acknowledged = BalancesAfter {
        debit: reply.debit,
        credit: reply.credit,
    };
    let is_new = reply.result == CreateTransferResult::Created;
    if is_new && stored.balances_after.is_some_and(|after| after != acknowledged) {
        violations.push(Violation::BalancesChanged(id));
    }
}

fn check_chains(
    calls: &[Call],
    stored: &HashMap<TransferId, StoredTransfer>,
    violations: &mut Vec<Violation>,
) {
    let mut applied_by_chain: HashMap<u64, bool> = HashMap::new();
    for call in calls {
        let Some(chain) = call.chain else { continue };
        let applied = stored.contains_key(&call.transfer.id);
        if *applied_by_chain.entry(chain).or_insert(applied) != applied {
            violations.push(Violation::ChainTorn(call.transfer.id));
        }
    }
}

/// A transfer acknowledged before another was sent must have the earlier timestamp.
fn check_real_time(calls: &[Call], violations: &mut Vec<Violation>) {
    let created = |call: &&Call| call.outcome.result() == Some(CreateTransferResult::Created);
    let timestamp_of = |call: &Call| match call.outcome {
        CallOutcome::Reply(reply) => reply.timestamp,
        CallOutcome::Unknown | CallOutcome::NotDone => TimestampNs(0),
    };
    let mut by_start: Vec<&Call> = calls.iter().filter(created).collect();
    let mut by_end = by_start.clone();
    by_start.sort_by_key(|call| call.started);
    by_end.sort_by_key(|call| call.ended);
    let mut ended = by_end.into_iter().peekable();
    let mut latest: Option<&Call> = None;
    for call in by_start {
        while let Some(other) = ended.next_if(|other| other.ended < call.started) {
            if latest.is_none_or(|latest| timestamp_of(other) > timestamp_of(latest)) {
                latest = Some(other);
            }
        }
        if let Some(first) = latest.filter(|first| timestamp_of(first) >= timestamp_of(call)) {
            violations.push(Violation::RealTimeBroken {
                first: first.transfer.id,
                second: call.transfer.id,
            });
        }
    }
}
