//! RFC 6962 Merkle trees: roots, inclusion proofs and consistency proofs.

use aws_lc_rs::digest::{Context, SHA256};
use std::ops::Range;

/// A SHA-256 hash.
pub type Hash = [u8; 32];

/// SHA-256 of the concatenated parts.
///
/// # Panics
/// Never: SHA-256 gives 32 bytes.
#[must_use]
pub fn sha256(parts: &[&[u8]]) -> Hash {
    let mut context = Context::new(&SHA256);
    parts.iter().for_each(|part| context.update(part));
    context
        .finish()
        .as_ref()
        .try_into()
        .expect("SHA-256 gives 32 bytes")
}

/// The hash of the leaf that holds an entry.
#[must_use]
pub fn leaf_hash(entry: &[u8]) -> Hash {
    sha256(&[&[0], entry])
}

fn node_hash(left: &Hash, right: &Hash) -> Hash {
    sha256(&[&[1], left, right])
}

/// The size of the left subtree in a tree of at least two leaves.
fn left_size(size: u64) -> u64 {
    1 << (size - 1).ilog2()
}

/// Computes a root from hashes that arrive in order, in logarithmic memory.
#[derive(Clone, Debug, Default)]
pub struct Frontier {
    /// The roots of the complete subtrees, largest first.
    roots: Vec<Hash>,
    size: u64,
}

impl Frontier {
    /// Appends a leaf hash.
    pub fn push(&mut self, leaf: Hash) {
        let merged = self
            .roots
            .drain(self.roots.len() - self.size.trailing_ones() as usize..);
        let root = merged.rfold(leaf, |right, left| node_hash(&left, &right));
        self.roots.push(root);
        self.size += 1;
    }

    /// The root of all leaves so far.
    #[must_use]
    pub fn root(&self) -> Hash {
        let root = self
            .roots
            .iter()
            .rev()
            .copied()
            .reduce(|right, left| node_hash(&left, &right));
        root.unwrap_or_else(|| sha256(&[]))
    }
}

/// The root of a tree with these leaf hashes.
#[must_use]
pub fn root_of(leaves: &[Hash]) -> Hash {
    let mut frontier = Frontier::default();
    leaves.iter().for_each(|leaf| frontier.push(*leaf));
    frontier.root()
}

/// A stored tree. Every size that is passed to its methods must be at least 1, and at most the stored size.
pub trait Tree {
    /// Why a hash cannot be read.
    type Error;

    /// The root of the complete subtree that has `2^level` leaves and starts at leaf `index * 2^level`.
    ///
    /// # Errors
    /// If the hash cannot be read.
    fn complete_subtree(&self, level: u32, index: u64) -> Result<Hash, Self::Error>;

    /// The root of the subtree with these leaves. `0..size` gives the root of the tree at that size.
    ///
    /// # Errors
    /// If a hash cannot be read.
    fn root(&self, leaves: Range<u64>) -> Result<Hash, Self::Error> {
        let size = leaves.end - leaves.start;
        if size.is_power_of_two() {
            return self.complete_subtree(size.ilog2(), leaves.start / size);
        }
        let middle = leaves.start + left_size(size);
        Ok(node_hash(
            &self.root(leaves.start..middle)?,
            &self.root(middle..leaves.end)?,
        ))
    }

    /// Proves that the leaf at `index` is in the tree at `size`.
    ///
    /// # Errors
    /// If a hash cannot be read.
    fn inclusion_proof(&self, index: u64, size: u64) -> Result<Vec<Hash>, Self::Error> {
        let siblings = descend(size, index, |subtree| subtree.end - subtree.start == 1).0;
        siblings.into_iter().map(|sibling| self.root(sibling)).collect()
    }

    /// Proves that the tree at `old_size` is a prefix of the tree at `size`. `old_size` may be 0.
    ///
    /// # Errors
    /// If a hash cannot be read.
    fn consistency_proof(&self, old_size: u64, size: u64) -> Result<Vec<Hash>, Self::Error> {
        if old_size == 0 {
            return Ok(Vec::new());
        }
        let (siblings, last) = descend(size, old_size - 1, |subtree| subtree.end == old_size);
        // The verifier already has the old root.
        let subtrees = (last.start > 0).then_some(last).into_iter().chain(siblings);
        subtrees.map(|subtree| self.root(subtree)).collect()
    }
}

impl Tree for [Hash] {
    type Error = std::convert::Infallible;

    fn complete_subtree(&self, level: u32, index: u64) -> Result<Hash, Self::Error> {
        Ok(root_of(
            &self[(index as usize) << level..(index as usize + 1) << level],
        ))
    }
}

/// Walks from the root toward a leaf until `is_end` accepts a subtree. Returns the siblings from there up to the
/// root, and that subtree.
fn descend(size: u64, leaf: u64, is_end: impl Fn(&Range<u64>) -> bool) -> (Vec<Range<u64>>, Range<u64>) {
    let (mut siblings, mut subtree) = (Vec::new(), 0..size);
    while !is_end(&subtree) {
        let middle = subtree.start + left_size(subtree.end - subtree.start);
        let (left, right) = (subtree.start..middle, middle..subtree.end);
        let sibling;
        (subtree, sibling) = if leaf < middle {
            (left, right)
        } else {
            (right, left)
        };
        siblings.push(sibling);
    }
    siblings.reverse();
    (siblings, subtree)
}

/// The root that an inclusion proof leads to. `None` if the proof does not fit the index and the size.
#[must_use]
pub fn root_from_inclusion_proof(leaf: Hash, index: u64, size: u64, proof: &[Hash]) -> Option<Hash> {
    if index >= size {
        return None;
    }
    let siblings = descend(size, index, |subtree| subtree.end - subtree.start == 1).0;
    let climb = |hash: Hash, (sibling, sibling_hash): (&Range<u64>, &Hash)| match sibling.start < index {
        true => node_hash(sibling_hash, &hash),
        false => node_hash(&hash, sibling_hash),
    };
    (siblings.len() == proof.len()).then(|| siblings.iter().zip(proof).fold(leaf, climb))
}

#[cfg(test)]
mod tests {
    use super::*;
    use data_encoding::HEXLOWER;

    /// The entries of the test tree that RFC 6962 implementations share.
    fn reference_leaves() -> Vec<Hash> {
        let entries = [
            "",
            "00",
            "10",
            "2021",
            "3031",
            "40414243",
            "5051525354555657",
            "606162636465666768696a6b6c6d6e6f",
        ];
        entries
            .iter()
            .map(|hex| leaf_hash(&HEXLOWER.decode(hex.as_bytes()).unwrap()))
            .collect()
    }

    #[test]
    fn roots_and_consistency_proofs_match_the_published_vectors() {
        let leaves = reference_leaves();
        assert_eq!(
            HEXLOWER.encode(&root_of(&leaves)),
            "5dc9da79a70659a9ad559cb701ded9a2ab9d823aad2f4960cfe370eff4604328"
        );
        let proof = leaves.consistency_proof(6, 8).unwrap();
        let prefixes: Vec<String> = proof.iter().map(|hash| HEXLOWER.encode(&hash[..4])).collect();
        assert_eq!(prefixes, ["0ebc5d34", "ca854ea1", "d37ee418"]);
        assert!(leaves.consistency_proof(8, 8).unwrap().is_empty());
    }

    #[test]
    fn an_inclusion_proof_leads_to_the_root_only_from_its_own_position() {
        let leaves: Vec<Hash> = (0..40_u8).map(|entry| leaf_hash(&[entry])).collect();
        for size in 1..=40 {
            let root = root_of(&leaves[..size as usize]);
            assert_eq!(leaves.root(0..size).unwrap(), root);
            for index in 0..size {
                let proof = leaves.inclusion_proof(index, size).unwrap();
                for claimed in 0..=size {
                    let reached = root_from_inclusion_proof(leaves[index as usize], claimed, size, &proof);
                    assert_eq!(
                        reached == Some(root),
                        claimed == index,
                        "{index} as {claimed} of {size}"
                    );
                }
            }
        }
    }
}
