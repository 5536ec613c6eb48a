//! A puncturable pseudorandom function: the Goldreich-Goldwasser-Micali tree.
//!
//! The SHA-256 hash of a node's seed gives the seeds of its two children. A tree is stored as the roots of its intact
//! subtrees. To puncture a leaf, its root is replaced with the siblings along the path to it, from which every other
//! leaf can still be derived.

use batch_hash::{Digest, sha256_each};
use spill::SpillMap;
use std::collections::BTreeSet;
use std::ops::Range;

/// A tree has 2^56 leaves.
pub(crate) const HEIGHT: u8 = 56;
pub(crate) const ALL_LEAVES: Range<u64> = 0..1 << HEIGHT;
/// Stands for a punctured leaf in the encoding.
const HOLE: u8 = u8::MAX;

pub(crate) type Seed = [u8; 16];

#[derive(Clone, Copy, PartialEq, Eq)]
struct Subtree {
    first_leaf: u64,
    height: u8,
    seed: Seed,
}

impl Subtree {
    fn from_entry((key, value): ([u8; 8], Vec<u8>)) -> Self {
        Self {
            first_leaf: u64::from_be_bytes(key),
            height: value[0],
            seed: value[1..].as_chunks().0[0],
        }
    }

    fn end(&self) -> u64 {
        self.first_leaf + (1 << self.height)
    }

    /// The child that contains the leaf, and its sibling. `hash` is that of the seed.
    fn split(&self, hash: &Digest, leaf: u64) -> (Self, Self) {
        let height = self.height - 1;
        let child = |side: u64| Self {
            first_leaf: self.first_leaf + (side << height),
            height,
            seed: hash.as_chunks().0[side as usize],
        };
        let side = leaf >> height & 1;
        (child(side), child(1 - side))
    }
}

#[derive(Clone, Default, PartialEq, Eq)]
pub(crate) struct Tree {
    /// The intact subtrees, by their first leaf. Each puncture adds dozens, so they are kept outside memory.
    subtrees: SpillMap<8>,
    /// Every payment asks for these.
    punctured_leaves: BTreeSet<u64>,
}

impl Tree {
    pub(crate) fn new(seed: Seed) -> Self {
        let mut tree = Self::default();
        tree.insert(Subtree {
            first_leaf: 0,
            height: HEIGHT,
            seed,
        });
        tree
    }

    fn insert(&mut self, subtree: Subtree) {
        self.subtrees.insert(
            subtree.first_leaf.to_be_bytes(),
            &[&[subtree.height][..], &subtree.seed].concat(),
        );
    }

    fn starting_in(&self, leaves: Range<u64>) -> impl DoubleEndedIterator<Item = Subtree> {
        self.subtrees
            .range(leaves.start.to_be_bytes(), (leaves.end - 1).to_be_bytes())
            .map(Subtree::from_entry)
    }

    fn subtree_of(&self, leaf: u64) -> Option<Subtree> {
        self.starting_in(0..leaf + 1)
            .next_back()
            .filter(|it| leaf < it.end())
    }

    pub(crate) fn is_punctured(&self, leaf: u64) -> bool {
        self.punctured_leaves.contains(&leaf)
    }

    pub(crate) fn punctured_count(&self) -> usize {
        self.punctured_leaves.len()
    }

    /// The seed of each tree's leaf, unless it is punctured. The paths are hashed side by side.
    pub(crate) fn derive_each(leaves: &[(&Self, u64)]) -> Vec<Option<Seed>> {
        let root = |&(tree, leaf): &(&Self, u64)| Some((tree.subtree_of(leaf)?, leaf));
        let mut paths: Vec<_> = leaves.iter().map(root).collect();
        for height in (1..=HEIGHT).rev() {
            let nodes = paths.iter().flatten().filter(|(node, _)| node.height == height);
            let hashes = sha256_each(&Vec::from_iter(nodes.map(|(node, _)| [&node.seed[..], &[]])));
            let nodes = paths
                .iter_mut()
                .flatten()
                .filter(|(node, _)| node.height == height);
            for ((node, leaf), hash) in nodes.zip(&hashes) {
                *node = node.split(hash, *leaf).0;
            }
        }
        paths
            .into_iter()
            .map(|path| path.map(|(node, _)| node.seed))
            .collect()
    }

    /// Returns false if the leaf was already punctured.
    pub(crate) fn puncture(&mut self, leaf: u64) -> bool {
        let Some(mut node) = self.subtree_of(leaf) else {
            return false;
        };
        self.subtrees.remove(node.first_leaf.to_be_bytes());
        self.punctured_leaves.insert(leaf);
        let mut siblings = Vec::new();
        while node.height > 0 {
            let (child, sibling) = node.split(&sha256_each(&[[&node.seed, &[]]])[0], leaf);
            siblings.push(sibling);
            node = child;
        }
        siblings.sort_unstable_by_key(|it| it.first_leaf);
        siblings.into_iter().for_each(|it| self.insert(it));
        true
    }

    /// Whether no subtree spans both this leaf and the one before it.
    pub(crate) fn can_split_at(&self, leaf: u64) -> bool {
        self.subtree_of(leaf).is_none_or(|it| it.first_leaf == leaf)
    }

    /// Joins the trees that were decoded for two adjacent ranges.
    pub(crate) fn join(mut self, upper: Self) -> Self {
        upper.starting_in(ALL_LEAVES).for_each(|it| self.insert(it));
        self.punctured_leaves.extend(upper.punctured_leaves);
        self
    }

    /// Appends each subtree as its height and seed, and each punctured leaf as [`HOLE`]. No subtree may span an end of
    /// the range.
    pub(crate) fn encode(&self, leaves: Range<u64>, out: &mut Vec<u8>) {
        let mut next_leaf = leaves.start;
        for subtree in self.starting_in(leaves.clone()) {
            out.extend((next_leaf..subtree.first_leaf).map(|_| HOLE));
            out.push(subtree.height);
            out.extend(subtree.seed);
            next_leaf = subtree.end();
        }
        out.extend((next_leaf..leaves.end).map(|_| HOLE));
    }

    /// Returns `None` unless the bytes describe every leaf of the range exactly once.
    pub(crate) fn decode(leaves: Range<u64>, mut bytes: &[u8]) -> Option<Self> {
        let (mut tree, mut next_leaf) = (Self::default(), leaves.start);
        while let Some((&height, rest)) = bytes.split_first() {
            if height == HOLE {
                tree.punctured_leaves.insert(next_leaf);
                (next_leaf, bytes) = (next_leaf + 1, rest);
                continue;
            }
            let (&seed, rest) = rest.split_first_chunk()?;
            if height > HEIGHT || next_leaf >= leaves.end || next_leaf.trailing_zeros() < height.into() {
                return None;
            }
            let subtree = Subtree {
                first_leaf: next_leaf,
                height,
                seed,
            };
            tree.insert(subtree);
            (next_leaf, bytes) = (subtree.end(), rest);
        }

        (next_leaf == leaves.end).then_some(tree)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The outermost leaves, siblings, and leaves all over the tree.
    fn leaves() -> Vec<u64> {
        let scattered = (1..60_u64).map(|it| it.wrapping_mul(0x9e37_79b9_7f4a_7c15) >> (64 - HEIGHT));
        [0, 1, 3, (1 << HEIGHT) - 1]
            .into_iter()
            .chain(scattered)
            .collect()
    }

    fn encoded(tree: &Tree) -> Vec<u8> {
        let mut bytes = Vec::new();
        tree.encode(ALL_LEAVES, &mut bytes);
        bytes
    }

    #[test]
    fn a_puncture_removes_every_seed_on_its_path_and_changes_no_other_leaf() {
        let (intact, leaves) = (Tree::new([7; 16]), leaves());
        let mut tree = intact.clone();
        for (index, leaf) in leaves.iter().enumerate() {
            assert!(tree.puncture(*leaf) && !tree.puncture(*leaf));
            let bytes = encoded(&tree);
            tree = Tree::decode(ALL_LEAVES, &bytes).unwrap();
            for (other_index, other) in leaves.iter().enumerate() {
                assert_eq!(tree.is_punctured(*other), other_index <= index);
                let expected = Tree::derive_each(&[(&intact, *other)])[0].filter(|_| other_index > index);
                assert_eq!(Tree::derive_each(&[(&tree, *other)])[0], expected);
            }
            let descend = |node: &Subtree| {
                (node.height > 0).then(|| node.split(&sha256_each(&[[&node.seed, &[]]])[0], *leaf).0)
            };
            for node in std::iter::successors(intact.subtree_of(0), descend) {
                assert!(!bytes.windows(16).any(|it| it == node.seed));
            }
        }
    }

    #[test]
    fn damaged_encodings_never_panic_and_truncated_ones_are_rejected() {
        let mut tree = Tree::new([7; 16]);
        tree.puncture(5);
        let bytes = encoded(&tree);
        for index in 0..bytes.len() {
            assert!(Tree::decode(ALL_LEAVES, &bytes[..index]).is_none());
            for value in [0, 1, HEIGHT, HEIGHT + 1, 64, HOLE] {
                let mut damaged = bytes.clone();
                damaged[index] = value;
                assert!(Tree::decode(ALL_LEAVES, &damaged).is_none_or(|it| encoded(&it) == damaged));
            }
        }
    }
}
