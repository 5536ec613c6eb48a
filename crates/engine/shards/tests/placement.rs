//! Ownership of ids.

use crate::simulation::fixtures::{id_on, internal_prefix, prefix};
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
