//! Examples of the rules. `testing/ledger-model` checks them against a model, on the real ledger.

use crate::{
    Chain, Ending, HoldChange, HoldRequest, IdUsage, Leg, NamedAccount, Originals, OwnId, Portion, Post,
    PostedLeg, RefundPlan, Refusal, SECOND_NS, other_split, plan,
};
use ledger::{
    AccountId, Amount, CreateTransferResult, TimestampNs, Transfer, TransferFlags as Flags, TransferId,
};
use records::Records;

const NOW: TimestampNs = TimestampNs(100 * SECOND_NS);

/// A hold from account 1 that was placed at time 0, for 600 seconds. It has the id of the account that it credits.
fn open(seller: u128, amount: u128) -> Leg {
    Leg::new(Transfer {
        id: TransferId(seller),
        debit_account_id: AccountId(1),
        credit_account_id: AccountId(seller),
        amount: Amount(amount),
        flags: Flags::PENDING,
        timeout: 600,
        ..Transfer::default()
    })
}

fn order() -> [Leg; 2] {
    [open(2, 90), open(3, 10)]
}

fn total(amount: u128) -> Portion {
    Portion::Total(Amount(amount))
}

fn seller(id: u128, amount: u128) -> Portion {
    Portion::Accounts(vec![(NamedAccount::Id(AccountId(id)), Amount(amount))])
}

fn capture(portion: Portion, is_final: bool) -> HoldChange {
    HoldChange::Capture { portion, is_final }
}

fn adjust(added: Option<Portion>, timeout: Option<u32>) -> HoldChange {
    HoldChange::Adjust { added, timeout }
}

fn unused_ids(count: usize) -> Vec<OwnId> {
    (100..)
        .take(count)
        .map(|id| OwnId::unused(TransferId(id)))
        .collect()
}

fn plan_with(legs: &[Leg], change: &HoldChange, ids: &[OwnId], time: TimestampNs) -> Result<Chain, Refusal> {
    let request = HoldRequest {
        change,
        ids,
        proposed: &[],
    };
    plan(legs, request, time)
}

fn first_attempt(legs: &[Leg], change: &HoldChange) -> Result<Chain, Refusal> {
    plan_with(legs, change, &unused_ids(change.id_count(legs.len())), NOW)
}

fn describe(transfer: &Transfer) -> String {
    let Transfer { amount, timeout, .. } = transfer;
    match transfer.flags {
        flags if flags.contains(Flags::POST_PENDING_TRANSFER) => format!("post {amount}"),
        flags if flags.contains(Flags::VOID_PENDING_TRANSFER) => "void".to_owned(),
        flags if flags.contains(Flags::PENDING) => format!("hold {amount} for {timeout}"),
        _ => format!("return {amount} of {}", transfer.user_data_128),
    }
}

/// The transfers of a chain, or the field that was refused.
fn outcome(result: Result<Vec<Transfer>, Refusal>) -> String {
    match result {
        Ok(transfers) => Vec::from_iter(transfers.iter().map(describe)).join(", "),
        Err(Refusal::Invalid { pointer, .. }) => format!("invalid {pointer}"),
        Err(Refusal::NotRefundable) => "not refundable".to_owned(),
    }
}

fn planned(legs: &[Leg], change: &HoldChange) -> String {
    outcome(first_attempt(legs, change).map(|it| it.transfers))
}

#[test]
fn each_change_of_an_open_order_has_its_chain() {
    #[rustfmt::skip]
    let cases = [
        (capture(Portion::All, false), "post 90, post 10"),
        (capture(total(30), true), "post 27, post 3"),
        (capture(total(1), true), "post 1, void"),
        (capture(total(30), false), "post 27, hold 63 for 500, post 3, hold 7 for 500"),
        (capture(total(100), false), "post 90, post 10"),
        (capture(total(101), false), "post 91, post 10"),
        (capture(total(0), true), "invalid /amount"),
        (capture(seller(3, 4), false), "post 4, hold 6 for 500"),
        (capture(seller(3, 4), true), "invalid /accounts"),
        (capture(seller(1, 4), false), "invalid /accounts/0/account_id"),
        (capture(Portion::Legs(vec![(TransferId(3), Amount(10))]), false), "post 10"),
        (HoldChange::Void, "void, void"),
        (adjust(Some(total(10)), None), "void, hold 99 for 500, void, hold 11 for 500"),
        (adjust(Some(seller(3, 5)), Some(0)), "void, hold 90 for 0, void, hold 15 for 0"),
        (adjust(None, Some(60)), "void, hold 90 for 60, void, hold 10 for 60"),
        (adjust(Some(seller(3, u128::MAX)), None), "invalid "),
    ];
    for (change, expected) in cases {
        assert_eq!(planned(&order(), &change), expected, "{change:?}");
    }
}

#[test]
fn a_leg_that_has_ended_takes_no_part_unless_the_whole_order_is_expiring() {
    for (ending, timeout, expected) in [
        (Ending::Voided, 600, "post 30"),
        (Ending::Posted(Amount(10)), 600, "post 30"),
        (Ending::Expired, 594, "post 30"),
        (Ending::Expired, 595, "post 27, post 3"),
    ] {
        let mut legs = order();
        legs[1].ending = Some(ending);
        legs[1].latest.timeout = timeout;
        assert_eq!(
            planned(&legs, &capture(total(30), true)),
            expected,
            "{ending:?} {timeout}"
        );
    }
}

#[test]
fn renewals_end_at_their_limits_and_a_final_capture_does_not() {
    for (leg_count, renewal_count, is_allowed) in
        [(1, 249, true), (1, 250, false), (90, 89, true), (90, 90, false)]
    {
        let legs = (2..).take(leg_count).map(|seller| Leg {
            renewal_count,
            ..open(seller, 10)
        });
        let legs = Vec::from_iter(legs);
        let result = first_attempt(&legs, &adjust(None, Some(60)));
        assert_eq!(result.is_ok(), is_allowed, "{leg_count} {renewal_count}");
        assert!(first_attempt(&legs, &capture(total(5), true)).is_ok());
    }
}

#[test]
fn an_increase_states_all_that_the_payer_then_pays() {
    let mut legs = order();
    legs[0].captured_earlier = Amount(25);
    legs[1].ending = Some(Ending::Posted(Amount(4)));
    let chain = first_attempt(&legs, &adjust(Some(total(10)), None)).unwrap();
    assert_eq!(
        Vec::from_iter(chain.new_totals.iter().map(|it| it.amount.0)),
        [125, 4]
    );
    let marks = chain
        .renewals
        .iter()
        .map(|(_, it)| [it.original.0, it.added.0, it.total.0]);
    assert_eq!(Vec::from_iter(marks), [[2, 10, 129]]);
}

#[test]
fn a_repeat_gets_the_booked_chain_although_time_and_another_leg_have_moved_on() {
    let change = capture(total(1), false);
    let booked = first_attempt(&order(), &change).unwrap();
    let mut ids = unused_ids(4);
    assert_eq!(booked.premises(&ids), [100, 102, 103].map(TransferId));
    for (id, transfer) in ids.iter_mut().zip(&booked.transfers) {
        id.usage = IdUsage::Stored(*transfer);
    }
    let legs = [open(2, 90), open(3, 1_000)];
    let repeat = plan_with(&legs, &change, &ids, TimestampNs(300 * SECOND_NS)).unwrap();
    assert_eq!(repeat, booked);
    assert!(repeat.premises(&ids).is_empty());
}

#[test]
fn a_request_does_not_escape_an_id_that_it_has_used_up() {
    let reason = Some(CreateTransferResult::ExceedsCredits);
    for (change, failed_index, is_stopped) in [
        (capture(total(1), false), 3, true),
        // The chain has this id, so the ledger refuses it.
        (capture(total(1), false), 1, false),
        (adjust(Some(total(10)), None), 1, true),
    ] {
        let mut ids = unused_ids(4);
        ids[failed_index].usage = IdUsage::Failed(reason);
        let chain = plan_with(&order(), &change, &ids, NOW).unwrap();
        let expected = is_stopped.then_some((ids[failed_index].id, reason));
        assert_eq!(chain.earlier_failure(&ids), expected, "{change:?}");
    }
}

/// The legs of [`order`] with these posts, as pairs of an id and an amount.
fn originals(posts: [&[(u128, u128)]; 2]) -> Originals {
    let legs = order().into_iter().zip(posts).map(|(leg, posts)| {
        let posts = posts.iter().map(|&(id, amount)| Post {
            transfer: Transfer {
                id: TransferId(id),
                pending_id: leg.first.id,
                amount: Amount(amount),
                flags: Flags::POST_PENDING_TRANSFER,
                ..leg.first
            },
            capture_id: id,
        });
        PostedLeg {
            leg,
            posts: posts.collect(),
        }
    });
    Originals::of(&Vec::from_iter(legs))
}

#[test]
fn a_refund_is_divided_among_the_posts_and_undoes_the_last_one_first() {
    let captured = || originals([&[(11, 60), (12, 30)], &[(13, 10)]]);
    #[rustfmt::skip]
    let cases = [
        (captured(), Portion::All, "return 10 of 13, return 30 of 12, return 60 of 11"),
        (captured(), total(10), "return 1 of 13, return 3 of 12, return 6 of 11"),
        (captured(), seller(2, 3), "return 1 of 12, return 2 of 11"),
        (captured(), Portion::Legs(vec![(TransferId(3), Amount(4))]), "return 4 of 13"),
        (captured(), seller(4, 3), "invalid /accounts/0/account_id"),
        (originals([&[(11, 60)], &[]]), total(10), "return 10 of 11"),
        (originals([&[], &[]]), Portion::All, "not refundable"),
    ];
    for (payment, portion, expected) in cases {
        let refund =
            RefundPlan::of_transaction(payment, &portion, 9, |index| TransferId(100 + u128::from(index)));
        let transfers = refund.map(|it| it.transfers(&Records::default(), &unused_ids(it.ids.len())));
        assert_eq!(outcome(transfers), expected, "{portion:?}");
    }
}

#[test]
fn only_the_same_postings_in_other_pairs_are_another_split() {
    let chain = |legs: [(u128, u128); 2]| {
        let mut transfers = legs.map(|(seller, amount)| Transfer {
            flags: Flags::LINKED,
            ..open(seller, amount).first
        });
        transfers[1].flags = Flags::empty();
        transfers
    };
    let requested = chain([(2, 90), (3, 10)]);
    for (stored, is_other_split) in [
        (chain([(3, 10), (2, 90)]), true),
        (chain([(3, 90), (2, 10)]), false),
        (requested, false),
    ] {
        assert_eq!(
            other_split(&requested, stored),
            is_other_split.then(|| stored.to_vec())
        );
    }
}
