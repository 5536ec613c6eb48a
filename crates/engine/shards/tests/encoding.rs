//! The encodings are canonical and stable, and damaged input never causes a panic.

use crate::simulation::fixtures::{bank, chain, customer, hold, transfer};
use crate::simulation::node::Entry;
use crate::simulation::world::World;
use crate::simulation::{SECOND_NS, expect_seed, faults, seeds};
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use shards::{Command, DecodeError, Placement, ShardId, Shards};

fn damage(random: &mut StdRng, bytes: &[u8]) -> Vec<u8> {
    let mut bytes = bytes.to_vec();
    let at = random.random_range(0..bytes.len());
    match random.random_range(0..6) {
        0 => bytes.truncate(at),
        1 => bytes.insert(at, random.random()),
        2 => _ = bytes.remove(at),
        3 => bytes.iter_mut().skip(at).take(8).for_each(|byte| *byte = 0xff),
        4 => random.fill(&mut bytes[at..]),
        _ => bytes[at] ^= 1 << random.random_range(0..8),
    }
    bytes
}

/// Valid bytes survive a round trip, and so do damaged bytes that still decode.
fn check(
    random: &mut StdRng,
    valid: &[u8],
    rounds: usize,
    round_trip: fn(&[u8]) -> Result<Vec<u8>, DecodeError>,
) {
    assert_eq!(round_trip(valid).as_deref(), Ok(valid));
    assert_eq!(round_trip(&[valid, &[0]].concat()), Err(DecodeError::Length));
    assert_eq!(
        round_trip(&[&[2], &valid[1..]].concat()),
        Err(DecodeError::Version(2))
    );
    for _ in 0..rounds {
        let damaged = damage(random, valid);
        assert!(round_trip(&damaged).ok().is_none_or(|bytes| bytes == damaged));
    }
}

#[test]
fn damaged_commands_snapshots_and_placements_never_cause_a_panic() {
    for seed in seeds(6) {
        println!("seed {seed}");
        let random = &mut StdRng::seed_from_u64(seed);
        for node in expect_seed(seed, faults::run(seed, None)).nodes {
            for logged in &node.log {
                if let Entry::Protocol(bytes) = &logged.entry {
                    check(random, bytes, 30, |bytes| Ok(Command::decode(bytes)?.encode()));
                }
            }
            for _ in 0..5 {
                let cut = node.log[random.random_range(0..node.log.len())].end;
                let snapshot = node.restored(cut).unwrap().shards.encode();
                check(
                    random,
                    &snapshot,
                    200,
                    |bytes| Ok(Shards::decode(bytes)?.encode()),
                );
            }
            let placement = node.shards.placement().encode();
            check(random, &placement, 500, |bytes| {
                Ok(Placement::decode(bytes)?.encode())
            });
        }
    }
}

/// The hashes cover the encoding, the timestamps and the order of every message of this history.
#[test]
fn the_messages_of_a_known_history_do_not_change() {
    let mut world = World::new(2, None).unwrap();
    _ = world
        .call(chain(&[hold(transfer(10, bank(0), customer(1), 5), 1)]))
        .unwrap();
    _ = world
        .call(chain(&[transfer(11, customer(1), bank(0), 5)]))
        .unwrap();
    _ = world
        .call(chain(&[transfer(12, customer(0), bank(1), 5)]))
        .unwrap();
    world.time_ns += 2 * SECOND_NS;
    world.round().unwrap();
    world.settle().unwrap();
    let hashes = [(0, 1), (1, 0)].map(|(from, to)| world.nodes[from].shards.sent(ShardId(to)).hash);
    assert_eq!(
        hashes,
        [
            0x0e882fa47e1f1fc18e3a40f0ef9a23b4,
            0x6a827cf896b11dc1a635f18fc4db031f
        ]
    );
}
