//! What a channel refuses, and how it reveals a history that went backwards.

use crate::simulation::SECOND_NS;
use crate::simulation::fixtures::{bank, chain, transfer};
use crate::simulation::world::World;
use ledger::TimestampNs;
use shards::{BACKLOG_MAX, CLOCK_JUMP_MAX_NS, ChannelFault, Command, Envelope, Refusal, ShardId};

const PEER: ShardId = ShardId(1);

fn offer(world: &mut World, shard: usize, command: Command) -> Result<TimestampNs, Refusal> {
    Ok(world.append(shard, command.into()).unwrap()?.outcome.timestamp)
}

fn begin(world: &mut World, id: u128) -> Result<TimestampNs, Refusal> {
    offer(
        world,
        0,
        Command::Begin(chain(&[transfer(id, bank(0), bank(1), 1)])),
    )
}

/// Makes shard 0 send one more message to shard 1.
fn send(world: &mut World, id: u128) -> Envelope {
    begin(world, id).unwrap();
    world.commit(0, usize::MAX).unwrap();
    world.nodes[0]
        .shards
        .outgoing(PEER, 0, TimestampNs::MAX)
        .last()
        .unwrap()
}

fn deliver(world: &mut World, envelope: &Envelope) -> Result<TimestampNs, Refusal> {
    offer(world, 1, Command::Deliver(envelope.clone()))
}

#[test]
fn only_the_next_message_is_journaled() {
    let world = &mut World::new(2, None).unwrap();
    let (first, second) = (send(world, 10), send(world, 11));
    assert_eq!(deliver(world, &second), Err(Refusal::Gap));
    assert_eq!(
        offer(world, 0, Command::Deliver(first.clone())),
        Err(Refusal::WrongShard)
    );
    assert!(deliver(world, &first).is_ok());
    assert_eq!(deliver(world, &first), Err(Refusal::Duplicate));
    assert!(deliver(world, &second).is_ok());
    assert_eq!(deliver(world, &first), Err(Refusal::Duplicate));
}

#[test]
fn a_damaged_message_is_refused() {
    let world = &mut World::new(2, None).unwrap();
    let mut envelope = send(world, 10);
    envelope.sent_at.0 -= 1;
    assert_eq!(
        deliver(world, &envelope),
        Err(ChannelFault::Damaged(ShardId::FIRST).into())
    );
}

#[test]
fn a_sender_that_was_restored_alone_stops_the_channel() {
    let world = &mut World::new(2, None).unwrap();
    let cut = world.nodes[0].ledger.last_timestamp();
    let lost = send(world, 10);
    deliver(world, &lost).unwrap();
    let receipt = Command::Acknowledge(world.nodes[1].shards.receipt(ShardId::FIRST));
    world.nodes[0] = world.nodes[0].restored(cut).unwrap();
    assert_eq!(
        offer(world, 0, receipt.clone()),
        Err(ChannelFault::Diverged(PEER).into())
    );
    for id in [11, 12] {
        let envelope = send(world, id);
        assert_eq!(
            deliver(world, &envelope),
            Err(ChannelFault::Diverged(ShardId::FIRST).into())
        );
    }
    assert_eq!(offer(world, 0, receipt), Err(ChannelFault::Diverged(PEER).into()));
}

#[test]
fn a_receiver_that_was_restored_alone_stops_the_channel() {
    let world = &mut World::new(2, None).unwrap();
    let cut = world.nodes[1].ledger.last_timestamp();
    _ = world.call(chain(&[transfer(10, bank(0), bank(1), 1)])).unwrap();
    world.settle().unwrap();
    world.nodes[1] = world.nodes[1].restored(cut).unwrap();
    let envelope = send(world, 11);
    assert_eq!(
        deliver(world, &envelope),
        Err(ChannelFault::Diverged(ShardId::FIRST).into())
    );
}

#[test]
fn a_receiver_with_a_slow_clock_waits_and_then_stamps_the_delivery_later_than_its_cause() {
    let world = &mut World::new(2, None).unwrap();
    world.skews_ns.insert(0, SECOND_NS);
    let envelope = send(world, 10);
    world.time_ns = envelope.sent_at.0 - CLOCK_JUMP_MAX_NS;
    assert_eq!(deliver(world, &envelope), Err(Refusal::TooEarly));
    world.time_ns += 1;
    assert!(deliver(world, &envelope).unwrap() > envelope.sent_at);
}

#[test]
fn the_backlog_to_an_unreachable_peer_is_bounded() {
    let world = &mut World::new(3, None).unwrap();
    for id in 0..BACKLOG_MAX as u128 {
        begin(world, 10 + id).unwrap();
    }
    assert_eq!(begin(world, 9), Err(Refusal::Busy));
    let to_another_peer = chain(&[transfer(9, bank(0), bank(2), 1)]);
    assert!(offer(world, 0, Command::Begin(to_another_peer)).is_ok());
}
