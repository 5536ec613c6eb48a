//! Tests that the read checker detects every kind of invalid read and accepts valid ones.

use chaos::history::{
    Call, CallOutcome, ClientTime, Consistency, ObservedRow, ObservedState, Read, Violation, check_reads,
};
use ledger::{
    Account, AccountId, Amount, Balances, CreateTransferResult, RowKind, TimestampNs, Transfer, TransferReply,
};

const A: AccountId = AccountId(1);
const B: AccountId = AccountId(2);
const C: AccountId = AccountId(3);

/// An account's totals after `posted` has been debited from it.
fn debited(posted: u128) -> Balances {
    Balances {
        debits_posted: Amount(posted),
        ..Balances::default()
    }
}

fn credited(posted: u128) -> Balances {
    Balances {
        credits_posted: Amount(posted),
        ..Balances::default()
    }
}

fn transfer(id: u128, debit: AccountId, credit: AccountId) -> Transfer {
    Transfer {
        debit_account_id: debit,
        credit_account_id: credit,
        timestamp: TimestampNs(id as u64),
        ..fixtures::transfer(id, 10)
    }
}

fn call(transfer: Transfer, started: u64, ended: u64, answered: bool) -> Call {
    let reply = TransferReply {
        result: CreateTransferResult::Created,
        timestamp: transfer.timestamp,
        debit: Balances::default(),
        credit: Balances::default(),
        reason: None,
    };
    Call {
        transfer,
        started: ClientTime(started),
        ended: ClientTime(ended),
        outcome: if answered {
            CallOutcome::Reply(reply)
        } else {
            CallOutcome::Unknown
        },
        may_have_retried: false,
        chain: None,
    }
}

fn read(account: AccountId, consistency: Consistency, started: u64, balances: Balances) -> Read {
    Read {
        account,
        consistency,
        started: ClientTime(started),
        ended: ClientTime(started + 5),
        balances,
    }
}

/// Three transfers, at times 10 to 20 (A to B), 40 to 50 (C to B) and 70 to 80 (A to B). The last one got no
/// response.
fn history() -> (Vec<Call>, ObservedState) {
    let transfers = [transfer(1, A, B), transfer(2, C, B), transfer(3, A, B)];
    let calls = vec![
        call(transfers[0], 10, 20, true),
        call(transfers[1], 40, 50, true),
        call(transfers[2], 70, 80, false),
    ];
    let row = |transfer, debit, credit| ObservedRow {
        kind: RowKind::Applied,
        transfer,
        debit_balances: debit,
        credit_balances: credit,
        metadata: None,
    };
    let rows = vec![
        row(transfers[0], debited(10), credited(10)),
        row(transfers[1], debited(10), credited(20)),
        row(transfers[2], debited(20), credited(30)),
    ];
    let account = |id| Account {
        id,
        ..Account::default()
    };
    let accounts = [A, B, C].map(account).to_vec();
    (calls, ObservedState { rows, accounts })
}

fn check_against_history(reads: &[Read]) -> Vec<Violation> {
    let (calls, observed) = history();
    check_reads(&calls, reads, &observed)
}

use Consistency::{Any, Bounded, Linearizable};

#[test]
fn reads_consistent_with_the_order_pass() {
    let reads = [
        read(A, Linearizable, 1, debited(0)),
        read(A, Linearizable, 12, debited(0)),
        read(B, Linearizable, 21, credited(10)),
        read(B, Linearizable, 42, credited(20)),
        read(B, Linearizable, 55, credited(20)),
        read(B, Any, 60, credited(0)),
        read(B, Bounded(35), 61, credited(10)),
    ];
    assert_eq!(check_against_history(&reads), []);
}

#[test]
fn an_unanswered_transfer_may_be_invisible_until_first_observed() {
    assert_eq!(
        check_against_history(&[read(A, Linearizable, 90, debited(10))]),
        []
    );
    let later_read = read(A, Linearizable, 100, debited(20));
    assert_eq!(
        check_against_history(&[read(A, Linearizable, 90, debited(10)), later_read]),
        []
    );
}

#[test]
fn detects_a_linearizable_read_that_misses_an_acknowledged_write() {
    let stale = read(B, Linearizable, 21, credited(0));
    assert_eq!(check_against_history(&[stale]), [Violation::ReadStale(stale)]);
}

#[test]
fn detects_a_stale_read_through_an_earlier_read_of_another_account() {
    // The read of B reflects the second transfer, so a later read of C must reflect it too.
    let read_of_b = read(B, Linearizable, 42, credited(20));
    let read_of_c = read(C, Linearizable, 48, debited(0));
    assert_eq!(
        check_against_history(&[read_of_b, read_of_c]),
        [Violation::ReadWentBack(read_of_c)]
    );
}

#[test]
fn detects_a_read_older_than_an_earlier_read() {
    let reads = [
        read(A, Linearizable, 90, debited(20)),
        read(A, Linearizable, 100, debited(10)),
    ];
    assert_eq!(check_against_history(&reads), [Violation::ReadWentBack(reads[1])]);
    let concurrent = [reads[0], read(A, Linearizable, 93, debited(10))];
    assert_eq!(
        check_against_history(&concurrent),
        [],
        "neither ended before the other began"
    );
}

#[test]
fn detects_impossible_totals_at_every_consistency_level() {
    for consistency in [Linearizable, Bounded(1_000), Any] {
        let impossible = read(B, consistency, 90, credited(15));
        assert_eq!(
            check_against_history(&[impossible]),
            [Violation::ReadImpossible(impossible)]
        );
    }
}

#[test]
fn detects_a_bounded_read_older_than_its_bound() {
    let stale = read(B, Bounded(30), 55, credited(0));
    assert_eq!(check_against_history(&[stale]), [Violation::ReadStale(stale)]);
    assert_eq!(
        check_against_history(&[read(B, Bounded(40), 55, credited(0))]),
        []
    );
}

#[test]
fn detects_a_read_of_a_future_transfer() {
    for consistency in [Linearizable, Any] {
        let ahead = read(B, consistency, 60, credited(30));
        assert_eq!(check_against_history(&[ahead]), [Violation::ReadAhead(ahead)]);
    }
}

#[test]
fn recurring_totals_match_each_of_their_positions() {
    let (calls, mut observed) = history();
    // The third row gives B the totals that it had after the first.
    observed.rows[2].credit_balances = credited(10);
    let early = read(B, Linearizable, 21, credited(10));
    let late = read(B, Linearizable, 90, credited(10));
    assert_eq!(check_reads(&calls, &[early, late], &observed), []);
    let between = read(B, Linearizable, 60, credited(10));
    assert_eq!(
        check_reads(&calls, &[between], &observed),
        [Violation::ReadAhead(between)]
    );
}
