//! Tests of multi-posting transactions: splitting them into transfers and interpreting the chain's results.

use shanraq_ledger::{
    Account, AccountId, ActorId, Amount, Code, Command, CommandBody, CreateTransferResult as R, Events,
    Ledger, LedgerId, NoArchive, Outcome, Posting, Side, TimestampNs, TransactionError, TransactionHead,
    TransactionOutcome, Transfer, TransferFlags, committed, first_unlike_stored, is_open, split,
    split_in_funding_order,
};

const HEAD: TransactionHead = TransactionHead {
    id: 7,
    code: Code(4),
    user_data_128: 1,
    user_data_64: 2,
    user_data_32: 3,
};

fn derive_id(id: u128, index: u32) -> u128 {
    id * 1_000 + u128::from(index) + 1
}

fn posting(side: Side, account: u128, ledger: u32, amount: u128) -> Posting {
    Posting {
        account: AccountId(account),
        ledger: LedgerId(ledger),
        side,
        amount: Amount(amount),
    }
}

fn debit(account: u128, amount: u128) -> Posting {
    posting(Side::Debit, account, 1, amount)
}

fn credit(account: u128, amount: u128) -> Posting {
    posting(Side::Credit, account, 1, amount)
}

fn legs(transfers: &[Transfer]) -> Vec<(u128, u128, u128)> {
    transfers
        .iter()
        .map(|t| (t.debit_account_id.0, t.credit_account_id.0, t.amount.0))
        .collect()
}

#[test]
fn postings_are_split_in_their_order() {
    let postings = [
        debit(1, 70),
        credit(10, 50),
        debit(2, 30),
        credit(11, 20),
        credit(12, 30),
    ];
    let transfers = split(&HEAD, &postings, derive_id).unwrap();
    assert_eq!(legs(&transfers), [(1, 10, 50), (1, 11, 20), (2, 12, 30)]);
    assert_eq!(
        transfers.iter().map(|t| t.id.0).collect::<Vec<_>>(),
        [7_001, 7_002, 7_003]
    );
    for (index, transfer) in transfers.iter().enumerate() {
        assert_eq!(
            transfer.flags.contains(TransferFlags::LINKED),
            index < 2,
            "all but the last are linked"
        );
        assert_eq!((transfer.code, transfer.user_data_128), (Code(4), 1));
        assert_eq!((transfer.user_data_64, transfer.user_data_32), (2, 3));
    }
}

#[test]
fn each_ledger_must_balance_separately() {
    let postings = [
        posting(Side::Debit, 1, 1, 5),
        posting(Side::Credit, 20, 2, 9),
        posting(Side::Credit, 2, 1, 5),
        posting(Side::Debit, 21, 2, 9),
    ];
    let transfers = split(&HEAD, &postings, derive_id).unwrap();
    assert_eq!(legs(&transfers), [(1, 2, 5), (21, 20, 9)]);
    let across_ledgers = [posting(Side::Debit, 1, 1, 5), posting(Side::Credit, 20, 2, 5)];
    let error = TransactionError::Unbalanced { ledger: LedgerId(1) };
    assert_eq!(split(&HEAD, &across_ledgers, derive_id), Err(error));
}

#[test]
fn many_ledgers_are_split_as_if_each_were_split_alone() {
    // 500 ledgers in shuffled order, each with several debits and credits whose amounts do not pair up.
    let mut postings = Vec::new();
    for step in 0..2_000_u32 {
        let ledger = 1 + (step * 7) % 500;
        let account = u128::from(step) + 1;
        let amount = u128::from(step / 500) + 1;
        postings.push(posting(Side::Debit, account, ledger, amount));
        postings.push(posting(Side::Credit, account + 10_000, ledger, 5 - amount));
    }
    let mut ledgers: Vec<LedgerId> = Vec::new();
    for posting in &postings {
        if !ledgers.contains(&posting.ledger) {
            ledgers.push(posting.ledger);
        }
    }
    assert_eq!(ledgers.len(), 500);
    let expected: Vec<_> = ledgers
        .iter()
        .flat_map(|ledger| {
            let ledger_postings = postings.iter().filter(|posting| posting.ledger == *ledger);
            let ledger_postings: Vec<Posting> = ledger_postings.copied().collect();
            legs(&split(&HEAD, &ledger_postings, derive_id).unwrap())
        })
        .collect();
    assert_eq!(legs(&split(&HEAD, &postings, derive_id).unwrap()), expected);
}

#[test]
fn invalid_postings_are_rejected_with_a_specific_error() {
    assert_eq!(split(&HEAD, &[], derive_id), Err(TransactionError::Empty));
    for id in [0, u128::MAX] {
        let invalid_id = TransactionHead { id, ..HEAD };
        let result = split(&invalid_id, &[debit(1, 5), credit(2, 5)], |_, index| {
            u128::from(index)
        });
        assert_eq!(result, Err(TransactionError::NoId));
    }
    let error = split(&HEAD, &[debit(1, 5), credit(2, 0)], derive_id).unwrap_err();
    assert_eq!(error, TransactionError::ZeroAmount { index: 1 });
    assert!(error.to_string().contains("postings[1].amount"));
    let overflowing = [debit(1, u128::MAX), debit(2, 1), credit(3, 1)];
    assert_eq!(
        split(&HEAD, &overflowing, derive_id),
        Err(TransactionError::Overflow { ledger: LedgerId(1) })
    );
    let mut many = vec![debit(1, 8_191)];
    many.extend((0..8_191).map(|account| credit(account + 10, 1)));
    assert_eq!(split(&HEAD, &many, derive_id), Err(TransactionError::TooMany));
    many.pop();
    many[0].amount = Amount(8_190);
    assert_eq!(
        split(&HEAD, &many, derive_id).map(|transfers| transfers.len()),
        Ok(8_190)
    );
}

#[test]
fn a_retried_transaction_is_inconclusive_until_its_other_transfers_are_compared() {
    let mut ledger = Ledger::new();
    let mut outcome = Outcome::default();
    let mut send = |now, body| {
        let command = Command {
            actor: ActorId(1),
            body,
        };
        ledger
            .apply(&NoArchive, TimestampNs(now), &command, &mut outcome)
            .unwrap();
        results(&outcome)
    };
    let account = |id| Account {
        id: AccountId(id),
        ledger: LedgerId(1),
        code: Code(1),
        ..Account::default()
    };
    let events = vec![account(1), account(2), account(3)];
    send(
        1,
        CommandBody::CreateAccounts(Events {
            events,
            metadata: Vec::new(),
        }),
    );
    let request = |postings: &[Posting]| {
        let events = split(&HEAD, postings, derive_id).unwrap();
        CommandBody::CreateTransfers(Events {
            events,
            metadata: Vec::new(),
        })
    };
    let valid = request(&[debit(1, 10), credit(2, 4), credit(3, 6)]);
    assert_eq!(
        send(2, valid.clone()),
        [R::Created, R::Created],
        "the whole transaction is applied"
    );
    let retry_results = send(3, valid);
    assert_eq!(retry_results, [R::Exists, R::LinkedEventFailed]);
    assert!(is_open(&retry_results), "the second transfer was not checked");
    let different = request(&[debit(1, 10), credit(2, 5), credit(3, 5)]);
    let refused = TransactionOutcome::Refused {
        index: 0,
        result: R::ExistsWithDifferentAmount,
    };
    assert_eq!(committed(&send(4, different)), refused);
}

#[test]
fn a_conflicting_transaction_is_reported_by_its_first_differing_transfer() {
    let split = |postings: &[Posting]| split(&HEAD, postings, derive_id).unwrap();
    let stored = split(&[debit(1, 10), credit(2, 4), credit(3, 6)]);
    let compare = |requested: &[Transfer]| {
        let undated = |transfer: &Transfer| shanraq_ledger::DatedTransfer::new(*transfer, None);
        let requested = Vec::from_iter(requested.iter().map(undated));
        first_unlike_stored(&requested, |id| stored.iter().find(|it| it.id == id).map(undated))
    };
    assert_eq!(compare(&stored), None);
    let shares_a_leg = split(&[debit(1, 1_000), credit(2, 4), credit(4, 996)]);
    assert_eq!(
        compare(&shares_a_leg),
        Some((1, R::ExistsWithDifferentCreditAccountId))
    );
    let more_postings = split(&[debit(1, 11), credit(2, 4), credit(3, 6), credit(4, 1)]);
    assert_eq!(compare(&more_postings), Some((1, R::ExistsWithDifferentFlags)));
    let fewer_postings = split(&[debit(1, 4), credit(2, 4)]);
    assert_eq!(compare(&fewer_postings), Some((0, R::ExistsWithDifferentFlags)));
    let mut unknown = stored.clone();
    unknown[1].id.0 += 77;
    assert_eq!(compare(&unknown), Some((1, R::LinkedEventFailed)));
}

#[test]
fn a_transaction_is_already_committed_only_if_all_its_transfers_exist() {
    assert_eq!(
        committed(&[R::Exists, R::Exists]),
        TransactionOutcome::AlreadyCommitted
    );
    let refused = |index, result| TransactionOutcome::Refused { index, result };
    let differs = [R::Exists, R::LinkedEventFailed, R::ExistsWithDifferentAmount];
    assert_eq!(committed(&differs), refused(2, R::ExistsWithDifferentAmount));
    let missing = [R::Exists, R::LinkedEventFailed, R::LinkedEventFailed];
    assert_eq!(committed(&missing), refused(1, R::LinkedEventFailed));
    assert!(is_open(&missing) && !is_open(&differs) && !is_open(&[R::Exists]));
}

fn results(outcome: &Outcome) -> Vec<R> {
    outcome.transfers.iter().map(|reply| reply.result).collect()
}

#[test]
fn a_rejected_transaction_identifies_the_failed_transfer() {
    let results = [R::LinkedEventFailed, R::ExceedsCredits, R::LinkedEventFailed];
    let refused = TransactionOutcome::Refused {
        index: 1,
        result: R::ExceedsCredits,
    };
    assert_eq!(committed(&results), refused);
}

fn all_orders(postings: &[Posting]) -> Vec<Vec<Posting>> {
    let Some((first, others)) = postings.split_first() else {
        return vec![Vec::new()];
    };
    let mut orders = Vec::new();
    for order in all_orders(others) {
        for position in 0..=order.len() {
            orders.push([&order[..position], &[*first][..], &order[position..]].concat());
        }
    }
    orders
}

#[test]
fn the_funding_order_credits_an_account_before_debiting_it() {
    for (postings, expected) in [
        (
            vec![debit(3, 100), credit(2, 100), debit(2, 10), credit(1, 10)],
            vec![(3, 2, 100), (2, 1, 10)],
        ),
        (
            vec![
                debit(3, 100),
                credit(2, 100),
                debit(2, 100),
                credit(1, 100),
                debit(1, 5),
                credit(3, 5),
            ],
            vec![(3, 2, 100), (2, 1, 100), (1, 3, 5)],
        ),
    ] {
        for order in all_orders(&postings) {
            let transfers = split_in_funding_order(&HEAD, &order, derive_id).unwrap();
            assert_eq!(legs(&transfers), expected, "{order:?}");
        }
    }
}

/// Covers every balanced transaction in which three accounts are each debited and credited 0 to 3.
#[test]
fn every_order_of_postings_gets_the_same_split_without_avoidable_self_payments() {
    for case in 1..1u128 << 12 {
        let debits = |account: u128| (case >> (4 * account)) & 3;
        let credits = |account: u128| (case >> (4 * account + 2)) & 3;
        let total: u128 = (0..3).map(debits).sum();
        if total != (0..3).map(credits).sum::<u128>() {
            continue;
        }
        let postings: Vec<Posting> = (0..3)
            .flat_map(|account| [debit(account, debits(account)), credit(account, credits(account))])
            .filter(|posting| posting.amount.0 > 0)
            .collect();
        let transfers = split_in_funding_order(&HEAD, &postings, derive_id).unwrap();
        let pairs = legs(&transfers);
        assert!(pairs.len() <= postings.len(), "{postings:?}");
        for account in 0..3 {
            let paid: u128 = pairs.iter().filter(|it| it.0 == account).map(|it| it.2).sum();
            let received: u128 = pairs.iter().filter(|it| it.1 == account).map(|it| it.2).sum();
            assert_eq!(
                (paid, received),
                (debits(account), credits(account)),
                "{postings:?}"
            );
            let pays_itself = pairs.iter().any(|it| it.0 == account && it.1 == account);
            assert_eq!(pays_itself, paid + received > total, "{postings:?}");
        }
        let is_on_both_sides = (0..3).any(|account| debits(account) > 0 && credits(account) > 0);
        for order in all_orders(&postings) {
            let expected = match is_on_both_sides {
                true => Ok(transfers.clone()),
                false => split(&HEAD, &order, derive_id),
            };
            assert_eq!(
                split_in_funding_order(&HEAD, &order, derive_id),
                expected,
                "{order:?}"
            );
        }
    }
}
