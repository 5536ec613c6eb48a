use super::*;
use ledger::AccountId;
use shards::Position;

fn transfer(id: u128) -> Transfer {
    Transfer {
        id: TransferId(id),
        amount: Amount(5),
        ..Transfer::default()
    }
}

fn export(peer: u32, traffic: Peer, ends_at: u64) -> Crossings {
    Crossings {
        peers: BTreeMap::from([(ShardId(peer), traffic)]),
        ends_at,
        ..Crossings::default()
    }
}

/// A transfer's id is also its time.
fn bookings(transfers: &[Transfer]) -> Vec<Booking> {
    transfers
        .iter()
        .map(|it| Booking::of(DatedTransfer::new(*it, None), it.id.0 as u64))
        .collect()
}

#[test]
fn an_altered_missing_or_invented_copy_fails_but_an_earlier_export_does_not() {
    let [first, second] = [10, 20].map(transfer);
    let receipt = Receipt {
        from: ShardId(1),
        to: ShardId(0),
        position: Position { number: 2, hash: 0 },
        received_at: TimestampNs(25),
    };
    let sent = Peer {
        originals: bookings(&[first, second]),
        receipts: vec![receipt],
        ..Peer::default()
    };
    let home = export(1, sent, 30);
    #[rustfmt::skip]
    let cases = [
        ("equal", vec![first, second], 20, 30, Some(0)),
        ("an earlier export", vec![first], 10, 22, Some(1)),
        ("a later export", vec![first, second, transfer(40)], 40, 50, Some(1)),
        ("another amount", vec![first, Transfer { amount: Amount(4), ..second }], 20, 30, None),
        ("another payee", vec![first, Transfer { credit_account_id: AccountId(9), ..second }], 20, 30, None),
        ("skipped", vec![second], 20, 22, None),
        ("delivered but not booked", vec![first], 20, 22, None),
        ("acknowledged but not delivered", vec![first], 10, 30, None),
        ("booked twice", vec![first, second, second], 20, 30, None),
    ];
    for (case, copies, received_until, ends_at, unchecked_lines) in cases {
        let received = Peer {
            copies: bookings(&copies),
            received_messages: copies.len() as u64,
            received_until,
            ..Peer::default()
        };
        let compared = compare_all(&[&home, &export(0, received, ends_at)]);
        assert_eq!(compared.ok().map(|it| it[1].len()), unchecked_lines, "{case}");
    }
}

#[test]
fn a_copy_must_have_the_accounting_day_of_its_original() {
    let booking = |day: Option<AccountingDay>| Booking::of(DatedTransfer::new(transfer(10), day), 10);
    let day = Some(AccountingDay::new(86_399, false));
    assert!(booking(day).is_original_of(&booking(day)));
    for other in [None, Some(AccountingDay::new(172_799, false))] {
        assert!(!booking(day).is_original_of(&booking(other)), "{other:?}");
    }
}
