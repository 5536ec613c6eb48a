//! The Merkle tree over a block body: leaf boundaries and the RFC 6962 root hash.

use crate::codec::EVENTS_PER_GROUP;
use aws_lc_rs::digest::{Context, SHA256};

/// The leaf boundaries of a body. A leaf holds as many whole groups as fit in 64 events, so every entry of
/// more than 64 events starts a new leaf.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct LeafBoundaries {
    /// Ends of all leaves but the last, which ends with the body.
    ends: Vec<usize>,
    /// The number of events in the current leaf.
    current_leaf_events: usize,
}

impl LeafBoundaries {
    pub(crate) fn clear(&mut self) {
        self.ends.clear();
        self.current_leaf_events = 0;
    }

    /// Adds a group of at most 64 events that begins at offset `start`. An empty group counts as one event.
    #[inline]
    pub(crate) fn add_group(&mut self, start: usize, events: usize) {
        let events = events.max(1);
        if self.current_leaf_events + events > EVENTS_PER_GROUP && self.current_leaf_events > 0 {
            self.ends.push(start);
            self.current_leaf_events = 0;
        }
        self.current_leaf_events += events;
    }

    /// The end of every leaf in a body of this length.
    pub(crate) fn into_ends(mut self, body_bytes: usize) -> Vec<usize> {
        self.ends.push(body_bytes);
        self.ends
    }

    /// Computes the Merkle root of `body` with these leaf boundaries.
    pub(crate) fn root(&self, body: &[u8]) -> [u8; 32] {
        let mut tree = Tree::default();
        let starts = [0].into_iter().chain(self.ends.iter().copied());
        let ends = self.ends.iter().copied().chain([body.len()]);
        let leaves: Vec<_> = starts
            .zip(ends)
            .map(|(start, end)| [&[0], &body[start..end]])
            .collect();
        for leaf in batch_hash::sha256_each(&leaves) {
            tree.push(leaf);
        }
        tree.root()
    }
}

fn hash_node(left: &[u8; 32], right: &[u8; 32]) -> [u8; 32] {
    let mut context = Context::new(&SHA256);
    context.update(&[1]);
    context.update(left);
    context.update(right);
    finish_digest(context)
}

pub(crate) fn finish_digest(context: Context) -> [u8; 32] {
    context
        .finish()
        .as_ref()
        .try_into()
        .expect("SHA-256 gives 32 bytes")
}

/// The roots of the complete subtrees so far, largest first: one for each set bit in the leaf count.
#[derive(Default)]
struct Tree {
    subtree_roots: Vec<[u8; 32]>,
    leaf_count: u64,
}

impl Tree {
    fn push(&mut self, leaf: [u8; 32]) {
        let mut root = leaf;
        for _ in 0..self.leaf_count.trailing_ones() {
            let left = self
                .subtree_roots
                .pop()
                .expect("each set bit in the leaf count has a subtree");
            root = hash_node(&left, &root);
        }
        self.subtree_roots.push(root);
        self.leaf_count += 1;
    }

    fn root(mut self) -> [u8; 32] {
        let Some(mut root) = self.subtree_roots.pop() else {
            return finish_digest(Context::new(&SHA256));
        };
        while let Some(left) = self.subtree_roots.pop() {
            root = hash_node(&left, &root);
        }
        root
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A literal transcription of RFC 6962, section 2.1.
    fn reference_root(leaves: &[Vec<u8>]) -> [u8; 32] {
        match leaves {
            [] => finish_digest(Context::new(&SHA256)),
            [only] => hash_leaf(only),
            _ => {
                let half = leaves.len().next_power_of_two() / 2;
                hash_node(&reference_root(&leaves[..half]), &reference_root(&leaves[half..]))
            }
        }
    }

    fn hash_leaf(bytes: &[u8]) -> [u8; 32] {
        let mut context = Context::new(&SHA256);
        context.update(&[0]);
        context.update(bytes);
        finish_digest(context)
    }

    #[test]
    fn the_root_matches_rfc_6962_for_any_number_of_leaves() {
        for count in 0..70_u8 {
            let leaves: Vec<Vec<u8>> = (0..count).map(|i| vec![i; usize::from(i)]).collect();
            let mut tree = Tree::default();
            leaves.iter().for_each(|bytes| tree.push(hash_leaf(bytes)));
            assert_eq!(tree.root(), reference_root(&leaves), "{count} leaves");
        }
    }

    #[test]
    fn leaves_hold_whole_groups_of_at_most_64_events() {
        let mut leaves = LeafBoundaries::default();
        // Each group's index serves as its start offset.
        for (start, events) in [30, 34, 1, 64, 64, 0, 63, 1].into_iter().enumerate() {
            leaves.add_group(start, events);
        }
        assert_eq!(leaves.ends, [2, 3, 4, 5, 7]);
    }
}
