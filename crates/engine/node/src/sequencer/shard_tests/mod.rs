//! Simulates whole requests on three shards, and compares them with an unsharded ledger.

mod world;

use crate::{Reply, RequestBody, SubmitError};
use controls_state::compliance::ComplianceAction;
use ledger::{
    Account, AccountFlags, AccountId, Amount, Balances, CreateTransferResult as Result, NoArchive,
    TimestampNs, Transfer, TransferFlags as Flags, TransferId, Used,
};
use world::{SECOND_NS, World, id_on};

const SHARDS: usize = 3;
/// The accounts of each shard.
const BANK: u128 = 1;
const CUSTOMER: u128 = 2;
const SAVER: u128 = 3;
const FROZEN: u128 = 4;
const LOAN: u128 = 5;
const CLOSED: u128 = 6;
const MISSING: u128 = 7;

fn seeds() -> impl Iterator<Item = u64> {
    let number = |name, default: u64| std::env::var(name).map_or(default, |it| it.parse().unwrap());
    let first = number("SHARDS_FIRST_SEED", 0);
    (first..first + number("SHARDS_SEEDS", 30)).inspect(|seed| println!("seed {seed}"))
}

fn request(events: &[Transfer]) -> RequestBody {
    RequestBody::CreateTransfers(fixtures::events(events.to_vec()))
}

/// A transfer with its id beside the payer.
fn pay(number: u128, debit: (usize, u128), credit: (usize, u128), amount: u128) -> Transfer {
    Transfer {
        debit_account_id: AccountId(id_on(debit.0, debit.1)),
        credit_account_id: AccountId(id_on(credit.0, credit.1)),
        ..fixtures::transfer(id_on(debit.0, number), amount)
    }
}

fn close(number: u128, shard: usize, account: u128) -> Transfer {
    Transfer {
        flags: Flags::PENDING | Flags::CLOSING_DEBIT,
        ..pay(number, (shard, account), (shard, BANK), 0)
    }
}

fn freeze(world: &mut World, account: u128) {
    let action = controls_state::Action::Compliance(ComplianceAction::Freeze {
        account,
        reason: "order".to_owned(),
        is_added: false,
    });
    world
        .call(
            0,
            RequestBody::Controls(controls_state::Command::new(0, action).into()),
        )
        .unwrap();
}

fn bank(shards: usize, seed: u64) -> World {
    let mut world = World::new(shards, seed);
    for shard in 0..SHARDS {
        let account = |number| Account {
            flags: match number {
                CUSTOMER | SAVER => AccountFlags::DEBITS_MUST_NOT_EXCEED_CREDITS,
                LOAN => AccountFlags::CREDITS_MUST_NOT_EXCEED_DEBITS,
                _ => AccountFlags::empty(),
            },
            ..fixtures::account(id_on(shard, number))
        };
        let accounts = fixtures::events((BANK..MISSING).map(account).collect());
        world.call(shard, RequestBody::CreateAccounts(accounts)).unwrap();
        world.call(shard, request(&[close(10, shard, CLOSED)])).unwrap();
        freeze(&mut world, id_on(shard, FROZEN));
    }
    world
}

/// Each result, with the totals of a transfer that was booked.
fn results(reply: Reply, events: &[Transfer]) -> Vec<(Result, Option<[Balances; 2]>)> {
    let Reply::Transfers(replies) = reply else {
        panic!("{reply:?}")
    };
    replies
        .iter()
        .zip(events)
        .map(|(it, event)| {
            let is_booked = it.result == Result::Created && !event.flags.contains(Flags::SCHEDULED);
            (it.result, is_booked.then_some([it.debit, it.credit]))
        })
        .collect()
}

fn accounts(world: &World) -> Vec<(AccountFlags, Balances)> {
    let ids =
        (0..SHARDS).flat_map(|shard| (BANK..MISSING).map(move |it| (shard, AccountId(id_on(shard, it)))));
    ids.map(|(shard, id)| world.state(shard).ledger().account(id).unwrap().1)
        .map(|it| (it.flags, it.balances))
        .collect()
}

fn usage(world: &World, shard: usize, id: TransferId) -> Option<Used> {
    world.state(shard).ledger().find_id_usage(&NoArchive, id).unwrap()
}

fn booked(world: &World, shard: usize, id: TransferId) -> Option<Transfer> {
    match usage(world, shard, id)? {
        Used::Applied { transfer, .. } => Some(transfer),
        Used::Burnt(_) => None,
    }
}

/// A request of every kind that may cross shards. `sent` holds the home's earlier transfers.
fn random_request(
    world: &mut World,
    home: usize,
    due: TimestampNs,
    sent: &mut Vec<Transfer>,
) -> Vec<Transfer> {
    let (start, is_simple) = (sent.len(), world.below(2) == 0);
    for _ in 0..=world.below(6) {
        let mut any = |last: u128| (world.below(SHARDS), 1 + world.below(last as usize) as u128);
        let (payer, payee) = ((home, any(SAVER).1), any(FROZEN));
        let (debit, credit) = if is_simple {
            (payer, payee)
        } else {
            (any(LOAN), any(MISSING))
        };
        let (number, amount) = (100 + sent.len() as u128, world.below(50) as u128);
        let simple = pay(number, payer, payee, amount);
        let plain = Transfer {
            id: simple.id,
            ..pay(number, debit, credit, amount)
        };
        let holds: Vec<_> = sent
            .iter()
            .filter(|it| it.flags.contains(Flags::PENDING))
            .map(|it| it.id)
            .collect();
        let pending_id = holds
            .iter()
            .rev()
            .nth(world.below(3))
            .copied()
            .unwrap_or_default();
        let resolve = |flags, amount| Transfer {
            id: plain.id,
            pending_id,
            flags,
            amount: Amount(amount),
            ..Transfer::default()
        };
        let is_alone = sent[start..]
            .last()
            .is_none_or(|it| !it.flags.contains(Flags::LINKED));
        let mut event = match world.below(20) {
            0..3 => Transfer {
                flags: Flags::PENDING,
                ..plain
            },
            3..5 => resolve(Flags::POST_PENDING_TRANSFER, amount / 3),
            5..7 => resolve(Flags::VOID_PENDING_TRANSFER, 0),
            7 if is_alone && !sent.is_empty() => sent[world.below(sent.len())],
            8 if is_alone => Transfer {
                flags: Flags::BALANCING_DEBIT,
                ..simple
            },
            9 if is_alone => Transfer {
                flags: Flags::PENDING | Flags::CLOSING_DEBIT,
                ..pay(number, (home, SAVER), payee, 0)
            },
            10..12 if is_alone => Transfer {
                flags: Flags::SCHEDULED,
                timestamp: TimestampNs(due.0 + number as u64),
                ..simple
            },
            _ => plain,
        };
        event
            .flags
            .set(Flags::LINKED, shards::is_portable(&event) && world.below(5) == 0);
        sent.push(event);
    }
    sent[start..].to_vec()
}

#[test]
fn streams_with_one_home_get_the_results_of_an_unsharded_ledger() {
    for seed in seeds() {
        let (mut world, mut single) = (bank(SHARDS, seed), bank(1, seed));
        let (home, due) = (world.below(SHARDS), TimestampNs(100_000 * SECOND_NS));
        let (mut sent, mut pending) = (Vec::new(), Vec::new());
        let pause = 1 + world.below(60);
        for _ in 0..30 {
            let events = random_request(&mut world, home, due, &mut sent);
            pending.push((world.submit(home, request(&events)), events));
            (0..world.below(pause)).for_each(|_| world.random_step(Some(home)));
        }
        world.settle();
        for (mut reply, events) in pending {
            let expected = single.call(0, request(&events)).unwrap();
            assert_eq!(
                results(reply.try_recv().unwrap().unwrap(), &events),
                results(expected, &events),
                "{events:#?}"
            );
        }
        for ledger in [&mut world, &mut single] {
            let other = (home + 1) % SHARDS;
            ledger
                .call(other, request(&[close(11, other, CUSTOMER)]))
                .unwrap();
            freeze(ledger, id_on(other, SAVER));
            ledger.now.0 = due.0 + SECOND_NS;
        }
        (0..60).for_each(|_| world.random_step(None));
        for ledger in [&mut world, &mut single] {
            ledger.settle();
            ledger.now.0 += SECOND_NS;
            ledger.settle();
        }
        assert_eq!(accounts(&world), accounts(&single));
        for Transfer { id, .. } in sent {
            let failure = |world| {
                usage(world, home, id).map(|it| match it {
                    Used::Burnt(reason) => reason,
                    Used::Applied { .. } => None,
                })
            };
            assert_eq!(failure(&world), failure(&single));
        }
        world.assert_at_rest();
    }
}

#[test]
fn crashes_of_competing_homes_book_each_transfer_everywhere_or_nowhere() {
    for seed in seeds() {
        let mut world = bank(SHARDS, seed);
        let (mut sent, mut pending) = (vec![Vec::new(); SHARDS], Vec::new());
        for _ in 0..50 {
            let (home, due) = (world.below(SHARDS), world.now);
            let events = random_request(&mut world, home, due, &mut sent[home]);
            pending.push((world.submit(home, request(&events)), home, events));
            (0..world.below(25)).for_each(|_| world.random_step(None));
            pending.retain_mut(|(reply, home, events)| {
                let Ok(Ok(reply)) = reply.try_recv() else {
                    return true;
                };
                for ((result, _), event) in results(reply, events).into_iter().zip(events) {
                    if matches!(result, Result::Created | Result::Exists)
                        && !event.flags.contains(Flags::SCHEDULED)
                    {
                        assert!(booked(&world, *home, event.id).is_some());
                        assert_copies(&world, *home, event.id);
                    }
                }
                false
            });
        }
        world.settle();
        for (home, events) in sent.iter().enumerate() {
            events.iter().for_each(|it| assert_copies(&world, home, it.id));
        }
        let sum =
            |total: fn(&Balances) -> Amount| accounts(&world).iter().map(|(_, it)| total(it).0).sum::<u128>();
        assert_eq!(sum(|it| it.debits_posted), sum(|it| it.credits_posted));
        assert_eq!(sum(|it| it.debits_pending), sum(|it| it.credits_pending));
        world.assert_at_rest();
    }
}

/// Requires that exactly the owners of its accounts have what the home has booked.
fn assert_copies(world: &World, home: usize, id: TransferId) {
    for shard in (0..SHARDS).filter(|it| *it != home) {
        let owns = |account: AccountId| world.state(shard).owns(account.0);
        let expected =
            booked(world, home, id).filter(|it| owns(it.debit_account_id) || owns(it.credit_account_id));
        assert_eq!(
            booked(world, shard, id).map(|it| it.amount),
            expected.map(|it| it.amount)
        );
    }
}

#[test]
fn a_pinned_account_neither_closes_nor_overflows_and_a_new_writer_releases_it() {
    let huge = pay(20, (2, BANK), (2, CUSTOMER), u128::MAX);
    let sweep = Transfer {
        flags: Flags::BALANCING_DEBIT,
        ..huge
    };
    for (rival, must_wait) in [(close(20, 2, CUSTOMER), true), (huge, true), (sweep, false)] {
        let mut world = bank(SHARDS, 1);
        drop(world.submit(1, request(&[pay(20, (1, BANK), (2, CUSTOMER), 5)])));
        world.commit(1);
        world.deliver(1, 2, 1);
        drop(world.submit(2, request(&[rival])));
        assert_eq!(booked(&world, 2, rival.id).is_none(), must_wait);
        world.crash(1);
        world.settle();
        assert!(booked(&world, 2, rival.id).is_some());
        world.assert_at_rest();
    }
}

#[test]
fn an_outage_delays_only_the_work_that_needs_the_shard() {
    let mut world = bank(SHARDS, 1);
    let timestamp = TimestampNs(world.now.0 + SECOND_NS);
    let due = [(20, 2), (21, 0), (22, 1)].map(|(id, payee)| Transfer {
        flags: Flags::SCHEDULED,
        timestamp,
        ..pay(id, (1, BANK), (payee, CUSTOMER), 5)
    });
    world.call(1, request(&due)).unwrap();
    let mut stuck = world.submit(1, request(&[pay(23, (1, BANK), (2, SAVER), 5)]));
    let unrelated = pay(24, (1, LOAN), (1, SAVER), 5);
    drop(world.submit(1, request(&[unrelated])));
    assert!(booked(&world, 1, unrelated.id).is_some());
    (world.down, world.now) = (Some(2), timestamp);
    world.settle();
    assert_eq!(
        stuck.try_recv().unwrap().err(),
        Some(SubmitError::SHARD_UNAVAILABLE)
    );
    assert_eq!(
        due.map(|it| booked(&world, 1, it.id).is_some()),
        [false, true, true]
    );
    world.down = None;
    world.now.0 += SECOND_NS;
    world.settle();
    assert!(booked(&world, 2, due[0].id).is_some());
    world.assert_at_rest();
}

#[test]
fn what_cannot_be_pinned_takes_votes_or_is_refused_whole() {
    let mut world = bank(SHARDS, 1);
    let plain = pay(20, (1, BANK), (2, LOAN), 0);
    let scheduled = Transfer {
        flags: Flags::SCHEDULED,
        timestamp: world.now,
        ..pay(21, (1, BANK), (2, LOAN), 0)
    };
    assert!(matches!(
        world.call(1, request(&[plain, scheduled])),
        Err(SubmitError::NotAcrossShards(_))
    ));
    assert!(usage(&world, 1, plain.id).is_none());
    world.call(1, request(&[plain])).unwrap();
    assert!(booked(&world, 2, plain.id).is_some());
}
