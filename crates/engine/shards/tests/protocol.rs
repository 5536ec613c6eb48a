//! Single interleavings that the protocol must get right, and what it refuses.

use crate::simulation::SECOND_NS;
use crate::simulation::fixtures::{
    almost_overflowing, bank, chain, closing, customer, foreign_currency, hold, id_on, internal_prefix, post,
    prefix, refund, standard_accounts, transfer,
};
use crate::simulation::node::{Entry, events};
use crate::simulation::world::{Response, World};
use ledger::{
    AccountFlags, AccountId, Balances, CommandBody, CreateTransferResult as Code, LedgerId, Transfer,
    TransferFlags as Flags, TransferId,
};
use shards::{AMOUNT_MAX, Answer, Chain, Command, PlacementError, Refusal};

fn results(response: &Response) -> Vec<Code> {
    match response {
        Ok(Answer::Decided { replies, .. }) => replies.iter().map(|reply| reply.result).collect(),
        other => panic!("the chain was not decided: {other:?}"),
    }
}

fn call(world: &mut World, transfers: &[Transfer]) -> Vec<Code> {
    results(&world.call(chain(transfers)).unwrap())
}

fn offer(world: &mut World, shard: usize, entry: impl Into<Entry>) -> Result<(), Refusal> {
    world.append(shard, entry.into()).unwrap().map(drop)
}

fn local(world: &mut World, shard: usize, transfer: Transfer) -> Result<Code, Refusal> {
    let entry = Entry::Local(CommandBody::CreateTransfers(events(vec![transfer])));
    Ok(world.append(shard, entry).unwrap()?.outcome.transfers[0].result)
}

fn totals(world: &World, account: AccountId) -> Balances {
    world.nodes[world.owner(account.0)]
        .ledger
        .account(account)
        .unwrap()
        .1
        .balances
}

fn rounds(world: &mut World, count: usize) {
    for _ in 0..count {
        world.round().unwrap();
    }
}

/// Starts a chain of shard 0 that shard 1 prepares, and holds back the vote.
fn prepare(world: &mut World, chain: Chain) -> usize {
    world.cut_links.insert((1, 0));
    let request = world.add_request(chain);
    world.submit(request, 0).unwrap();
    rounds(world, 2);
    assert!(world.nodes[1].shards.in_doubt().next().is_some());
    request
}

fn finish(world: &mut World, request: usize) -> Vec<Code> {
    world.cut_links.clear();
    world.settle().unwrap();
    world.check_settled().unwrap();
    results(world.requests[request].response.as_ref().unwrap())
}

#[test]
fn a_transfer_takes_five_commits_and_its_retry_takes_one() {
    let world = &mut World::new(3, None).unwrap();
    for (commits, result) in [(5, Code::Created), (1, Code::Exists)] {
        let request = world.add_request(chain(&[transfer(10, bank(1), bank(2), 5)]));
        world.submit(request, 0).unwrap();
        rounds(world, commits - 1);
        assert_eq!(world.requests[request].response, None);
        rounds(world, 1);
        assert_eq!(
            results(world.requests[request].response.as_ref().unwrap()),
            [result]
        );
    }
}

#[test]
fn a_participant_reserves_only_the_largest_interim_draw() {
    let world = &mut World::new(2, None).unwrap();
    call(world, &[transfer(10, bank(0), customer(1), 50)]);
    let legs = [
        transfer(11, bank(0), customer(1), 100),
        transfer(12, customer(1), bank(0), 130),
        transfer(13, bank(0), customer(1), 20),
    ];
    let request = prepare(world, chain(&legs));
    let spend = |id, amount| transfer(id_on(1, id), customer(1), bank(1), amount);
    assert_eq!(local(world, 1, spend(20, 21)), Ok(Code::ExceedsCredits));
    assert_eq!(local(world, 1, spend(21, 20)), Ok(Code::Created));
    assert_eq!(finish(world, request), [Code::Created; 3]);
}

#[test]
fn a_participant_reserves_the_room_for_a_credit() {
    let world = &mut World::new(2, None).unwrap();
    let payment = Transfer {
        ledger: LedgerId(2),
        ..transfer(10, foreign_currency(0), foreign_currency(1), 5)
    };
    let request = prepare(world, chain(&[payment]));
    assert_eq!(
        local(world, 1, almost_overflowing(id_on(1, 20), 1, 4)),
        Ok(Code::OverflowsCredits)
    );
    assert_eq!(
        local(world, 1, almost_overflowing(id_on(1, 21), 1, 5)),
        Ok(Code::Created)
    );
    assert_eq!(finish(world, request), [Code::Created]);
}

#[test]
fn a_claimed_id_and_the_closing_of_a_pinned_account_are_busy() {
    let world = &mut World::new(2, None).unwrap();
    let request = prepare(world, chain(&[hold(transfer(10, bank(0), customer(1), 0), 0)]));
    assert_eq!(
        local(world, 0, transfer(10, bank(0), customer(0), 1)),
        Err(Refusal::Busy)
    );
    assert_eq!(local(world, 0, post(11, 10, 0)), Err(Refusal::Busy));
    let cancel = Entry::Local(CommandBody::CancelScheduled(vec![TransferId(10)]));
    assert_eq!(offer(world, 0, cancel), Err(Refusal::Busy));
    let close = closing(id_on(1, 20), customer(1), bank(1));
    assert_eq!(local(world, 1, close), Err(Refusal::Busy));
    let due = Entry::Local(CommandBody::ApplyScheduled(events(vec![close])));
    assert_eq!(offer(world, 1, due), Err(Refusal::Busy));
    assert_eq!(finish(world, request), [Code::Created]);
    assert_eq!(local(world, 1, close), Ok(Code::Created));
}

#[test]
fn a_missing_hold_cannot_appear_while_its_post_waits_for_votes() {
    let world = &mut World::new(3, None).unwrap();
    let request = prepare(
        world,
        chain(&[transfer(11, bank(0), bank(1), 1), post(12, 10, 5)]),
    );
    let late_hold = Command::Begin(chain(&[hold(transfer(10, bank(0), bank(2), 5), 0)]));
    assert_eq!(offer(world, 0, late_hold), Err(Refusal::Busy));
    assert_eq!(finish(world, request)[1], Code::PendingTransferNotFound);
}

#[test]
fn a_hold_that_expires_while_its_post_is_prepared_is_not_posted() {
    let world = &mut World::new(2, None).unwrap();
    call(world, &[hold(transfer(10, bank(0), customer(1), 5), 1)]);
    let request = prepare(
        world,
        chain(&[post(11, 10, 5), transfer(12, customer(1), bank(0), 5)]),
    );
    world.time_ns += 2 * SECOND_NS;
    rounds(world, 2);
    assert_eq!(finish(world, request)[0], Code::PendingTransferExpired);
    assert_eq!(totals(world, customer(1)), Balances::default());
}

#[test]
fn a_timeout_uses_no_id_and_the_participant_waits_for_the_abort() {
    let world = &mut World::new(2, None).unwrap();
    let request = prepare(world, chain(&[transfer(10, bank(0), customer(1), 5)]));
    world.cut_links.insert((0, 1));
    world.time_ns += 3_600 * SECOND_NS;
    rounds(world, 2);
    assert_eq!(world.statistics["answered busy"], 1);
    assert!(!world.nodes[0].shards.is_claimed(TransferId(10)));
    assert_eq!(totals(world, customer(1)).credits_pending.0, 5);
    assert_eq!(finish(world, request), [Code::Created]);
}

#[test]
fn a_failure_is_answered_only_after_the_reservations_are_released() {
    let world = &mut World::new(2, None).unwrap();
    let request = prepare(world, chain(&[transfer(10, customer(0), bank(1), 5)]));
    world.cut_links = [(0, 1)].into();
    rounds(world, 5);
    assert!(world.nodes[0].rows.contains_key(&TransferId(10)));
    assert_eq!(world.requests[request].response, None);
    assert_eq!(finish(world, request), [Code::ExceedsCredits]);
}

#[test]
fn a_freeze_lets_a_prepared_leg_finish_and_refuses_the_next() {
    let world = &mut World::new(2, None).unwrap();
    let request = prepare(world, chain(&[transfer(10, bank(0), customer(1), 5)]));
    offer(world, 1, Entry::Freeze(customer(1), true)).unwrap();
    assert!(world.nodes[1].shards.has_prepared_leg(customer(1)));
    assert_eq!(finish(world, request), [Code::Created]);
    assert_eq!(
        call(world, &[transfer(11, bank(0), customer(1), 5)]),
        [Code::IdAlreadyFailed]
    );
}

#[test]
fn what_cannot_cross_shards_is_refused_and_uses_no_id() {
    let world = &mut World::new(2, None).unwrap();
    let payment = transfer(10, bank(0), bank(1), 5);
    let flagged = |flags| chain(&[Transfer { flags, ..payment }]);
    let elsewhere = transfer(id_on(1, 11), bank(1), customer(1), 5);
    for refused in [
        flagged(Flags::BALANCING_DEBIT),
        flagged(Flags::BALANCING_CREDIT),
        flagged(Flags::PENDING | Flags::CLOSING_DEBIT),
        flagged(Flags::PENDING | Flags::CLOSING_CREDIT),
        flagged(Flags::IMPORTED),
        flagged(Flags::SCHEDULED),
        chain(&[transfer(10, bank(0), bank(1), AMOUNT_MAX.0 + 1)]),
        chain(&[payment, elsewhere]),
        chain(&[post(10, elsewhere.id.0, 5)]),
        refund(10, &elsewhere, 5),
    ] {
        assert_eq!(
            offer(world, 0, Command::Begin(refused)),
            Err(Refusal::NotAcrossShards)
        );
    }
    let mut accounts = vec![standard_accounts(0)[0], standard_accounts(1)[0]];
    accounts[0].flags |= AccountFlags::LINKED;
    let linked_accounts = Entry::Local(CommandBody::CreateAccounts(events(accounts)));
    assert_eq!(offer(world, 0, linked_accounts), Err(Refusal::NotAcrossShards));
    assert_eq!(
        call(world, &[transfer(10, bank(0), bank(1), AMOUNT_MAX.0)]),
        [Code::Created]
    );
}

#[test]
fn a_client_cannot_reach_mirrors_copies_or_internal_ids() {
    let world = &mut World::new(2, None).unwrap();
    let original = transfer(11, bank(1), customer(1), 5);
    call(world, &[hold(transfer(10, bank(0), bank(1), 5), 0), original]);
    let (id, internal) = (id_on(1, 20), internal_prefix().id(1));
    for (event, refusal) in [
        (transfer(id, bank(0), bank(1), 1), Refusal::NeedsProtocol),
        (transfer(20, bank(1), customer(1), 1), Refusal::WrongShard),
        (post(id, 10, 5), Refusal::NotAcrossShards),
        (post(id, internal, 5), Refusal::ReservedId),
        (transfer(internal, bank(1), customer(1), 1), Refusal::ReservedId),
        (
            transfer(id, AccountId(internal), customer(1), 1),
            Refusal::ReservedId,
        ),
    ] {
        assert_eq!(local(world, 1, event), Err(refusal), "{event:?}");
    }
    let node = &world.nodes[1];
    let body = CommandBody::CreateTransfers(refund(id, &original, 5).events);
    let refusal = node.shards.check_local(&node.ledger, &node.archive, &body, true);
    assert_eq!(refusal.unwrap(), Some(Refusal::NotAcrossShards));
    let mirror = Entry::Local(CommandBody::CreateAccounts(events(standard_accounts(0))));
    assert_eq!(offer(world, 1, mirror), Err(Refusal::WrongShard));
}

#[test]
fn a_begin_holds_exactly_one_chain() {
    let world = &mut World::new(2, None).unwrap();
    let mut two = chain(&[transfer(10, bank(0), bank(1), 1)]);
    two.events.events.push(transfer(11, bank(0), bank(1), 1));
    for refused in [chain(&[]), two] {
        assert_eq!(
            offer(world, 0, Command::Begin(refused)),
            Err(Refusal::NotOneChain)
        );
    }
}

#[test]
fn a_prefix_is_reserved_before_it_becomes_a_shard() {
    let world = &mut World::new(2, None).unwrap();
    let (reserve, add) = (
        Command::ReservePrefix(Some(prefix(2))),
        Command::AddShard(prefix(2)),
    );
    assert_eq!(
        offer(world, 0, add.clone()),
        Err(PlacementError::PrefixNotReserved.into())
    );
    assert_eq!(offer(world, 1, reserve.clone()), Err(Refusal::WrongShard));
    prepare(world, chain(&[transfer(id_on(2, 10), bank(0), bank(1), 1)]));
    assert_eq!(offer(world, 0, reserve.clone()), Err(Refusal::Busy));
    world.cut_links.clear();
    world.settle().unwrap();
    offer(world, 0, reserve).unwrap();
    let with_prefix = transfer(id_on(2, 11), bank(0), customer(0), 1);
    assert_eq!(local(world, 0, with_prefix), Err(Refusal::Busy));
    // The search finds the first id, so the operator withdraws the reservation.
    offer(world, 0, Command::ReservePrefix(None)).unwrap();
    assert_eq!(local(world, 0, with_prefix), Ok(Code::Created));
    assert_eq!(
        offer(world, 0, add),
        Err(PlacementError::PrefixNotReserved.into())
    );
}

/// Adds a third shard with accounts, while the cut links stay cut.
fn add_third_shard(world: &mut World) {
    while !world.grow_to(3).unwrap() {
        rounds(world, 1);
    }
    rounds(world, 2);
    world.open_accounts(2).unwrap();
}

#[test]
fn a_new_shard_journals_nothing_before_its_placement() {
    let world = &mut World::new(2, None).unwrap();
    world.cut_links.insert((0, 2));
    add_third_shard(world);
    let accounts = Entry::Local(CommandBody::CreateAccounts(events(standard_accounts(2))));
    assert_eq!(offer(world, 2, accounts.clone()), Err(Refusal::Busy));
    assert_eq!(offer(world, 2, Command::Tick), Err(Refusal::Busy));
    world.cut_links.clear();
    world.settle().unwrap();
    assert_eq!(offer(world, 2, accounts), Ok(()));
}

#[test]
fn a_chain_that_began_before_a_shard_was_added_is_repeated() {
    let world = &mut World::new(2, None).unwrap();
    let request = prepare(world, chain(&[transfer(10, bank(1), bank(2), 5)]));
    add_third_shard(world);
    // Shard 0 now gets a mirror of the account that it took for one of its own.
    offer(
        world,
        0,
        Command::Begin(chain(&[transfer(11, bank(0), bank(2), 1)])),
    )
    .unwrap();
    rounds(world, 5);
    assert_eq!(finish(world, request), [Code::Created]);
    assert_eq!(totals(world, bank(2)).credits_posted.0, 6);
}

#[test]
fn a_coordinator_with_an_outdated_placement_never_books_on_a_mirror() {
    let world = &mut World::new(2, None).unwrap();
    world.cut_links.insert((0, 1));
    add_third_shard(world);
    call(world, &[transfer(10, bank(0), bank(2), 1)]);
    let request = world.add_request(chain(&[transfer(id_on(1, 11), bank(1), bank(2), 5)]));
    world.submit(request, 1).unwrap();
    rounds(world, 2);
    assert!(world.nodes[0].shards.in_doubt().next().is_none());
    assert_eq!(finish(world, request), [Code::Created]);
    assert_eq!(totals(world, bank(2)).credits_posted.0, 6);
}
