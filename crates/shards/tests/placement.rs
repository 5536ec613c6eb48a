//! Ownership of ids, and the ids that are issued.

use crate::simulation::fixtures::{id_on, internal_prefix, prefix};
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use shards::{Placement, PlacementError, Prefix, SHARDS_MAX, ShardId};

fn placement(weights: &[u32]) -> Placement {
    let first = Placement::new(internal_prefix());
    let grown = (1..weights.len()).fold(first, |it, shard| it.with_shard(prefix(shard)).unwrap());
    grown.with_weights(weights).unwrap()
}

#[test]
fn an_id_without_a_known_prefix_belongs_to_the_first_shard() {
    let placement = placement(&[1, 1, 1]);
    let (start, end) = (id_on(1, 0), id_on(2, u128::MAX));
    for (id, shard) in [
        (1, 0),
        (start - 1, 0),
        (start, 1),
        (end, 2),
        (end + 1, 0),
        (u128::MAX, 0),
    ] {
        assert_eq!(placement.owner(id), ShardId(shard), "{id:#x}");
    }
}

#[test]
fn new_customers_are_spread_within_a_tenth_of_the_weights() {
    const CUSTOMERS: u32 = 40_000;
    let mut random = StdRng::seed_from_u64(1);
    for weights in [
        &[1, 1, 1, 1][..],
        &[1, 2, 7],
        &[0, 5, 0, 3],
        &[u32::MAX, u32::MAX],
        &[1; 8],
    ] {
        let placement = placement(weights);
        let sources: [&mut dyn FnMut(u128) -> u128; 3] =
            [&mut |_| random.random(), &mut |counter| counter, &mut |counter| {
                counter << 64
            }];
        for unique in sources {
            let mut counts = vec![0.0; weights.len()];
            for counter in 1..=CUSTOMERS {
                counts[placement.owner(placement.issue(unique(counter.into()))).0 as usize] += 1.0;
            }
            let total: f64 = weights.iter().copied().map(f64::from).sum();
            for (count, weight) in counts.iter().zip(weights) {
                let expected = f64::from(CUSTOMERS) * f64::from(*weight) / total;
                assert!(
                    (count - expected).abs() <= expected / 10.0,
                    "{counts:?} for {weights:?}"
                );
            }
        }
    }
}

#[test]
fn a_customers_accounts_stay_together_when_the_weights_change() {
    let (before, after) = (placement(&[1, 1]), placement(&[0, 0, 1]));
    let mut random = StdRng::seed_from_u64(2);
    for _ in 0..1_000 {
        let first = before.issue(random.random());
        let second = after.issue_beside(first, random.random());
        assert_eq!(after.owner(second), before.owner(first));
    }
}

#[test]
fn an_issued_id_is_valid_and_avoids_every_other_prefix() {
    let (outdated, current) = (placement(&[1]), placement(&[1, 1]));
    for unique in [0, 1 << 127, u128::MAX, id_on(1, 5), internal_prefix().id(5)] {
        let id = outdated.issue(unique);
        assert!(id != 0 && id != u128::MAX && !internal_prefix().contains(id));
        assert_eq!(current.owner(id), ShardId::FIRST);
    }
}

#[test]
fn invalid_placements_are_refused() {
    for bits in [0, (1 << 39) - 1, (1 << 40) - 1, 1 << 40] {
        assert_eq!(Prefix::new(bits), None);
    }
    let two = placement(&[1, 1]);
    assert_eq!(two.with_shard(prefix(1)), Err(PlacementError::PrefixTaken));
    assert_eq!(
        two.with_shard(internal_prefix()),
        Err(PlacementError::PrefixTaken)
    );
    for weights in [&[][..], &[1], &[0, 0], &[1, 1, 1]] {
        assert_eq!(two.with_weights(weights), Err(PlacementError::InvalidWeights));
    }
    let full = placement(&[1; SHARDS_MAX]);
    assert_eq!(
        full.with_shard(prefix(SHARDS_MAX)),
        Err(PlacementError::TooManyShards)
    );
}
