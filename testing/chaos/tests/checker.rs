//! Tests that the history checker detects every kind of violation. A checker that never fails proves nothing.

use chaos::history::{
    Call, CallOutcome, ClientTime, ObservedRow, ObservedState, Violation, check, check_timeouts,
};
use ledger::{
    Account, AccountFlags, AccountId, Amount, Balances, Code, CreateTransferResult, LedgerId, RowKind,
    TimestampNs, Transfer, TransferFlags, TransferId, TransferReply,
};

const A: AccountId = AccountId(1);
const B: AccountId = AccountId(2);

fn transfer(id: u128, amount: u128) -> Transfer {
    Transfer {
        debit_account_id: A,
        credit_account_id: B,
        ..fixtures::transfer(id, amount)
    }
}

fn with_timestamp(transfer: Transfer, timestamp: u64) -> Transfer {
    Transfer {
        timestamp: TimestampNs(timestamp),
        ..transfer
    }
}

fn reply(result: CreateTransferResult, timestamp: u64, debit: Balances, credit: Balances) -> CallOutcome {
    CallOutcome::Reply(TransferReply {
        result,
        timestamp: TimestampNs(timestamp),
        debit,
        credit,
        reason: None,
    })
}

fn call(transfer: Transfer, started: u64, ended: u64, outcome: CallOutcome) -> Call {
    Call {
        transfer,
        started: ClientTime(started),
        ended: ClientTime(ended),
        outcome,
        may_have_retried: false,
        chain: None,
    }
}

fn debit(pending: u128, posted: u128) -> Balances {
    Balances {
        debits_pending: Amount(pending),
        debits_posted: Amount(posted),
        ..Balances::default()
    }
}

fn credit(pending: u128, posted: u128) -> Balances {
    Balances {
        credits_pending: Amount(pending),
        credits_posted: Amount(posted),
        ..Balances::default()
    }
}

fn row(kind: RowKind, transfer: Transfer, debit: Balances, credit: Balances) -> ObservedRow {
    ObservedRow {
        kind,
        transfer,
        debit_balances: debit,
        credit_balances: credit,
        metadata: None,
    }
}

fn applied(transfer: Transfer, debit: Balances, credit: Balances) -> ObservedRow {
    row(RowKind::Applied, transfer, debit, credit)
}

fn rejected(result: CreateTransferResult) -> CallOutcome {
    reply(result, 0, Balances::default(), Balances::default())
}

/// A valid history with four transfers: a plain one, a pending one, its partial post, and one whose first
/// response was lost.
fn valid_history() -> (Vec<Call>, ObservedState) {
    let created = CreateTransferResult::Created;
    let pending = Transfer {
        flags: TransferFlags::PENDING,
        timeout: 60,
        ..transfer(11, 50)
    };
    let post = Transfer {
        id: TransferId(12),
        amount: Amount(20),
        pending_id: TransferId(11),
        flags: TransferFlags::POST_PENDING_TRANSFER,
        ..Transfer::default()
    };
    let posted = Transfer {
        debit_account_id: A,
        credit_account_id: B,
        ledger: LedgerId(1),
        code: Code(1),
        ..with_timestamp(post, 30)
    };
    let calls = vec![
        call(
            transfer(10, 100),
            1,
            2,
            reply(created, 10, debit(0, 100), credit(0, 100)),
        ),
        call(pending, 3, 4, reply(created, 20, debit(50, 100), credit(50, 100))),
        call(post, 5, 6, reply(created, 30, debit(0, 120), credit(0, 120))),
        call(transfer(13, 5), 7, 8, CallOutcome::Unknown),
        call(
            transfer(13, 5),
            9,
            10,
            reply(CreateTransferResult::Exists, 40, debit(0, 125), credit(0, 125)),
        ),
        call(
            transfer(14, 5),
            11,
            12,
            rejected(CreateTransferResult::ExceedsCredits),
        ),
        call(transfer(15, 7), 13, 14, CallOutcome::Unknown),
    ];
    let rows = vec![
        applied(
            with_timestamp(transfer(10, 100), 10),
            debit(0, 100),
            credit(0, 100),
        ),
        applied(with_timestamp(pending, 20), debit(50, 100), credit(50, 100)),
        applied(posted, debit(0, 120), credit(0, 120)),
        applied(with_timestamp(transfer(13, 5), 40), debit(0, 125), credit(0, 125)),
    ];
    let account = |id, balances| Account {
        id,
        balances,
        ..Account::default()
    };
    let accounts = vec![account(A, debit(0, 125)), account(B, credit(0, 125))];
    (calls, ObservedState { rows, accounts })
}

/// Corrupts the valid history and returns the checker's violations.
fn check_with(corrupt: impl FnOnce(&mut Vec<Call>, &mut ObservedState)) -> Vec<Violation> {
    let (mut calls, mut observed) = valid_history();
    corrupt(&mut calls, &mut observed);
    check(&calls, &observed)
}

fn id(id: u128) -> TransferId {
    TransferId(id)
}

#[test]
fn a_valid_history_has_no_violations() {
    assert_eq!(check_with(|_, _| {}), []);
}

#[test]
fn an_unanswered_transfer_may_or_may_not_be_stored() {
    let violations = check_with(|_, observed| {
        observed.rows.push(applied(
            with_timestamp(transfer(15, 7), 50),
            debit(0, 132),
            credit(0, 132),
        ));
        observed.accounts[0].balances = debit(0, 132);
        observed.accounts[1].balances = credit(0, 132);
    });
    assert_eq!(violations, []);
}

#[test]
fn detects_a_lost_acknowledged_transfer() {
    let violations = check_with(|_, observed| {
        observed.rows.remove(3);
    });
    assert!(violations.contains(&Violation::Lost(id(13))), "{violations:?}");
    assert!(
        violations.contains(&Violation::BalanceDiffers(A)),
        "{violations:?}"
    );
}

#[test]
fn detects_a_loss_even_with_consistent_balances() {
    let violations = check_with(|_, observed| {
        observed.rows.remove(3);
        observed.accounts[0].balances = debit(0, 120);
        observed.accounts[1].balances = credit(0, 120);
    });
    assert_eq!(violations, [Violation::Lost(id(13))]);
}

#[test]
fn detects_a_transfer_stored_twice() {
    let violations = check_with(|_, observed| {
        observed.rows.push(applied(
            with_timestamp(transfer(13, 5), 60),
            debit(0, 130),
            credit(0, 130),
        ));
        observed.accounts[0].balances = debit(0, 130);
        observed.accounts[1].balances = credit(0, 130);
    });
    assert!(
        violations.contains(&Violation::Duplicated(id(13))),
        "{violations:?}"
    );
}

#[test]
fn detects_a_transfer_acknowledged_as_new_twice() {
    let violations = check_with(|calls, _| {
        calls.push(Call {
            started: ClientTime(20),
            ended: ClientTime(21),
            ..calls[0]
        })
    });
    assert!(
        violations.contains(&Violation::Duplicated(id(10))),
        "{violations:?}"
    );
    assert!(
        violations.contains(&Violation::ContradictsEarlierResult(
            id(10),
            CreateTransferResult::Created
        )),
        "{violations:?}"
    );
}

#[test]
fn detects_and_names_every_changed_field() {
    type Change = (&'static str, fn(&mut Transfer));
    let changes: [Change; 11] = [
        ("debit_account_id", |t| t.debit_account_id = B),
        ("credit_account_id", |t| t.credit_account_id = A),
        ("amount", |t| t.amount = Amount(6)),
        ("pending_id", |t| t.pending_id = TransferId(1)),
        ("user_data_128", |t| t.user_data_128 = 1),
        ("user_data_64", |t| t.user_data_64 = 1),
        ("user_data_32", |t| t.user_data_32 = 1),
        ("timeout", |t| t.timeout = 1),
        ("ledger", |t| t.ledger = LedgerId(2)),
        ("code", |t| t.code = Code(2)),
        ("flags", |t| t.flags = TransferFlags::BALANCING_DEBIT),
    ];
    for (field, change) in changes {
        let violations = check_with(|_, observed| change(&mut observed.rows[3].transfer));
        assert!(
            violations.contains(&Violation::Changed(id(13), field)),
            "{field}: {violations:?}"
        );
    }
}

#[test]
fn detects_lost_or_spurious_metadata() {
    let spurious = check_with(|_, observed| observed.rows[3].metadata = Some("{}".into()));
    assert_eq!(spurious, [Violation::Changed(id(13), "metadata")]);
    let lost = check_with(|calls, observed| {
        for call in calls.iter_mut().filter(|call| call.transfer.id == id(13)) {
            call.transfer.user_data_32 = 7;
        }
        observed.rows[3].transfer.user_data_32 = 7;
    });
    assert_eq!(lost, [Violation::Changed(id(13), "metadata")]);
}

#[test]
fn detects_a_changed_timestamp() {
    let violations = check_with(|_, observed| observed.rows[3].transfer.timestamp = TimestampNs(41));
    let (acknowledged, persisted) = (TimestampNs(40), TimestampNs(41));
    assert_eq!(
        violations,
        [Violation::TimestampChanged {
            id: id(13),
            acknowledged,
            persisted
        }]
    );
}

#[test]
fn detects_wrong_balances_in_a_reply() {
    let violations = check_with(|calls, _| {
        calls[1].outcome = reply(CreateTransferResult::Created, 20, debit(49, 100), credit(50, 100));
    });
    assert_eq!(violations, [Violation::BalancesChanged(id(11))]);
}

#[test]
fn detects_wrong_balances_in_a_row() {
    let violations = check_with(|_, observed| observed.rows[1].credit_balances = credit(51, 100));
    assert_eq!(violations, [Violation::RowBalancesDiffer(TimestampNs(20))]);
}

#[test]
fn detects_an_unrequested_transfer() {
    let violations = check_with(|_, observed| {
        observed.rows.push(applied(
            with_timestamp(transfer(99, 0), 60),
            debit(0, 125),
            credit(0, 125),
        ));
    });
    assert_eq!(violations, [Violation::NeverRequested(id(99))]);
}

#[test]
fn detects_a_rejected_transfer_that_is_stored() {
    let violations = check_with(|_, observed| {
        observed.rows.push(applied(
            with_timestamp(transfer(14, 5), 60),
            debit(0, 130),
            credit(0, 130),
        ));
    });
    let result = CreateTransferResult::ExceedsCredits;
    assert!(
        violations.contains(&Violation::RejectedButApplied(id(14), result)),
        "{violations:?}"
    );
}

#[test]
fn detects_a_failed_id_applied_by_a_later_call() {
    let violations = check_with(|calls, observed| {
        let outcome = reply(CreateTransferResult::Created, 60, debit(0, 130), credit(0, 130));
        calls.push(call(transfer(14, 5), 20, 21, outcome));
        observed.rows.push(applied(
            with_timestamp(transfer(14, 5), 60),
            debit(0, 130),
            credit(0, 130),
        ));
        observed.accounts[0].balances = debit(0, 130);
        observed.accounts[1].balances = credit(0, 130);
    });
    let (created, rejected_result) = (
        CreateTransferResult::Created,
        CreateTransferResult::ExceedsCredits,
    );
    assert!(
        violations.contains(&Violation::RejectedButApplied(id(14), rejected_result)),
        "{violations:?}"
    );
    assert!(
        violations.contains(&Violation::ContradictsEarlierResult(id(14), created)),
        "{violations:?}"
    );
}

#[test]
fn detects_a_failed_id_that_is_evaluated_again() {
    let result = CreateTransferResult::ExceedsCredits;
    let violations = check_with(|calls, _| calls.push(call(transfer(14, 5), 20, 21, rejected(result))));
    assert_eq!(violations, [Violation::ContradictsEarlierResult(id(14), result)]);
}

#[test]
fn detects_a_stored_transfer_that_was_reported_as_not_done() {
    let violations = check_with(|calls, observed| {
        calls[6].outcome = CallOutcome::NotDone;
        observed.rows.push(applied(
            with_timestamp(transfer(15, 7), 50),
            debit(0, 132),
            credit(0, 132),
        ));
        observed.accounts[0].balances = debit(0, 132);
        observed.accounts[1].balances = credit(0, 132);
    });
    assert_eq!(violations, [Violation::AppliedWithoutCause(id(15))]);
}

#[test]
fn detects_a_false_claim_that_an_id_was_used() {
    let exists = CreateTransferResult::Exists;
    let found_exists = check_with(|calls, _| {
        calls.remove(3);
    });
    assert_eq!(found_exists, [Violation::NeverUsed(id(13), exists)]);
    let failed = CreateTransferResult::IdAlreadyFailed;
    let found_failed = check_with(|calls, _| calls.push(call(transfer(16, 1), 20, 21, rejected(failed))));
    assert_eq!(found_failed, [Violation::NeverUsed(id(16), failed)]);
}

#[test]
fn detects_rows_out_of_order() {
    let violations = check_with(|_, observed| observed.rows.swap(2, 3));
    assert!(
        violations.contains(&Violation::OrderBroken(TimestampNs(30))),
        "{violations:?}"
    );
}

#[test]
fn detects_a_real_time_order_violation() {
    let violations = check_with(|calls, _| {
        calls[0].started = ClientTime(30);
        calls[0].ended = ClientTime(31);
    });
    assert_eq!(
        violations,
        [Violation::RealTimeBroken {
            first: id(12),
            second: id(10)
        }]
    );
}

#[test]
fn detects_an_exceeded_balance_limit() {
    let violations = check_with(|_, observed| {
        observed.accounts[0].flags = AccountFlags::DEBITS_MUST_NOT_EXCEED_CREDITS;
    });
    assert!(
        matches!(
            violations.first(),
            Some(Violation::RowImpossible(TransferId(10), _))
        ),
        "{violations:?}"
    );
}

#[test]
fn detects_an_expiry_of_a_transfer_that_is_not_pending() {
    let expiry = Transfer {
        id: TransferId(0),
        pending_id: TransferId(11),
        ..with_timestamp(transfer(0, 50), 70)
    };
    let violations = check_with(|_, observed| {
        observed
            .rows
            .push(row(RowKind::Expired, expiry, debit(0, 125), credit(0, 125)))
    });
    assert!(
        matches!(violations.as_slice(), [Violation::RowImpossible(_, reason)] if reason.contains("is open")),
        "{violations:?}"
    );
}

#[test]
fn an_expiry_releases_the_pending_amount() {
    let violations = check_with(|calls, observed| {
        let pending = Transfer {
            flags: TransferFlags::PENDING,
            timeout: 1,
            ..transfer(17, 9)
        };
        calls.push(call(
            pending,
            20,
            21,
            reply(CreateTransferResult::Created, 60, debit(9, 125), credit(9, 125)),
        ));
        let expiry = Transfer {
            id: TransferId(0),
            pending_id: TransferId(17),
            ..with_timestamp(pending, 70)
        };
        observed.rows.push(applied(
            with_timestamp(pending, 60),
            debit(9, 125),
            credit(9, 125),
        ));
        observed
            .rows
            .push(row(RowKind::Expired, expiry, debit(0, 125), credit(0, 125)));
    });
    assert_eq!(violations, []);
}

/// The deadline of a pending transfer created at time 10 with a timeout of one second.
const DEADLINE: u64 = 1_000_000_010;

/// Checks a pending transfer created at time 10. `resolution` is the row that resolves it, if any.
fn check_hold(timeout: u32, resolution: Option<ObservedRow>, ledger_time: u64) -> Vec<Violation> {
    let pending = Transfer {
        flags: TransferFlags::PENDING,
        timeout,
        ..with_timestamp(transfer(20, 9), 10)
    };
    let mut rows = vec![applied(pending, debit(9, 0), credit(9, 0))];
    rows.extend(resolution);
    let observed = ObservedState {
        rows,
        ..ObservedState::default()
    };
    check_timeouts(&observed, TimestampNs(ledger_time))
}

fn post_or_void_row(flags: TransferFlags, at: u64) -> Option<ObservedRow> {
    let resolving = Transfer {
        pending_id: id(20),
        flags,
        ..with_timestamp(transfer(21, 9), at)
    };
    Some(applied(resolving, debit(0, 0), credit(0, 0)))
}

fn expiry_row(at: u64) -> Option<ObservedRow> {
    let expiry = Transfer {
        pending_id: id(20),
        flags: TransferFlags::PENDING,
        ..with_timestamp(transfer(0, 9), at)
    };
    Some(row(RowKind::Expired, expiry, debit(0, 0), credit(0, 0)))
}

#[test]
fn detects_a_post_or_void_at_or_after_the_deadline() {
    for flags in [
        TransferFlags::POST_PENDING_TRANSFER,
        TransferFlags::VOID_PENDING_TRANSFER,
    ] {
        assert_eq!(
            check_hold(1, post_or_void_row(flags, DEADLINE - 1), 2 * DEADLINE),
            []
        );
        let late = [Violation::ResolvedLate(id(21))];
        assert_eq!(
            check_hold(1, post_or_void_row(flags, DEADLINE), 2 * DEADLINE),
            late
        );
        assert_eq!(check_hold(0, post_or_void_row(flags, DEADLINE), 2 * DEADLINE), []);
    }
}

#[test]
fn an_expiry_may_be_late_but_not_early() {
    assert_eq!(check_hold(1, expiry_row(DEADLINE), 2 * DEADLINE), []);
    assert_eq!(check_hold(1, expiry_row(1_000 * DEADLINE), 1_000 * DEADLINE), []);
    let early = [Violation::ExpiredEarly(id(20))];
    assert_eq!(check_hold(1, expiry_row(DEADLINE - 1), 2 * DEADLINE), early);
    assert_eq!(check_hold(0, expiry_row(DEADLINE), 2 * DEADLINE), early);
}

#[test]
fn detects_a_missing_expiry_once_the_deadline_has_passed() {
    assert_eq!(check_hold(1, None, DEADLINE - 1), []);
    assert_eq!(check_hold(1, None, DEADLINE), [Violation::NotExpired(id(20))]);
    assert_eq!(check_hold(0, None, 1_000 * DEADLINE), []);
}

#[test]
fn detects_a_partially_applied_chain() {
    let violations = check_with(|calls, _| {
        calls[4].chain = Some(1);
        calls[6].chain = Some(1);
    });
    assert_eq!(violations, [Violation::ChainTorn(id(15))]);
}

#[test]
fn a_call_that_may_have_been_retried_may_report_a_used_id() {
    let violations = check_with(|calls, _| {
        calls.remove(3);
        calls[3].may_have_retried = true;
    });
    assert_eq!(violations, []);
}
