//! A blocked Bloom filter: each lookup touches one cache line.
//!
//! Blocks have 512 bits and the filter uses about 16 bits per key, setting one bit in each of a block's eight
//! words. The false positive rate is about 0.2%. One thread may insert while others query.

use ledger::hot_path::prefetch;
use std::sync::atomic::{AtomicU64, Ordering};

const BITS_PER_KEY: u64 = 16;
/// The size of a block on disk.
pub(crate) const BLOCK_BYTES: usize = 64;

#[derive(Default)]
#[repr(align(64))]
struct Block([AtomicU64; 8]);

pub(crate) struct Bloom {
    blocks: Box<[Block]>,
}

impl Bloom {
    pub fn for_keys(keys: u64) -> Self {
        let blocks = (keys * BITS_PER_KEY).div_ceil(512);
        Self {
            blocks: (0..blocks).map(|_| Block::default()).collect(),
        }
    }

    pub fn size_in_bytes(keys: u64) -> u64 {
        (keys * BITS_PER_KEY).div_ceil(512) * BLOCK_BYTES as u64
    }

    #[allow(
        clippy::cast_possible_truncation,
        reason = "the high half of the product is less than the block count"
    )]
    #[inline]
    fn block_of(&self, key: u64) -> usize {
        ((u128::from(key) * self.blocks.len() as u128) >> 64) as usize
    }

    /// The bit to set in each word. The key's high bits select the block, so these are derived from a product
    /// that mixes the low bits upward.
    #[inline]
    fn bits(key: u64) -> [u64; 8] {
        let mixed = key.wrapping_mul(0x9e37_79b9_7f4a_7c15) >> 16;
        std::array::from_fn(|word| 1 << ((mixed >> (6 * word)) & 63))
    }

    /// Only the single writer thread may call this.
    #[inline]
    pub fn insert(&self, key: u64) {
        let block = &self.blocks[self.block_of(key)];
        for (word, bit) in block.0.iter().zip(Self::bits(key)) {
            word.store(word.load(Ordering::Relaxed) | bit, Ordering::Relaxed);
        }
    }

    /// Avoids branching on the loaded words. Most lookups miss in many filters in a row, and a mispredicted
    /// branch would wait for this cache line before the next filter's is requested.
    #[inline]
    pub fn may_contain(&self, key: u64) -> bool {
        let Some(block) = self.blocks.get(self.block_of(key)) else {
            return false;
        };
        let words = block.0.iter().zip(Self::bits(key));
        words.fold(0, |missing, (word, bit)| {
            missing | (bit & !word.load(Ordering::Relaxed))
        }) == 0
    }

    /// Starts loading a key's cache line.
    #[inline]
    pub fn prefetch(&self, key: u64) {
        if let Some(block) = self.blocks.get(self.block_of(key)) {
            prefetch(block);
        }
    }

    pub fn to_bytes(&self) -> impl ExactSizeIterator<Item = [u8; BLOCK_BYTES]> {
        self.blocks.iter().map(|block| {
            let mut bytes = [0; BLOCK_BYTES];
            for (chunk, word) in bytes.as_chunks_mut().0.iter_mut().zip(&block.0) {
                *chunk = word.load(Ordering::Relaxed).to_le_bytes();
            }
            bytes
        })
    }

    /// Loads the output of [`Bloom::to_bytes`] at `offset`, in pieces of any whole number of words.
    pub fn load_bytes(&self, offset: usize, bytes: &[u8]) {
        for (i, word) in bytes.as_chunks().0.iter().enumerate() {
            let word_index = offset / 8 + i;
            let word = u64::from_le_bytes(*word);
            self.blocks[word_index / 8].0[word_index % 8].store(word, Ordering::Relaxed);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::hash::{KeyHasher, KeyKind};

    #[test]
    fn there_are_no_false_negatives_and_few_false_positives() {
        let hasher = KeyHasher::new([5; 16]);
        let bloom = Bloom::for_keys(50_000);
        for id in 0..50_000 {
            bloom.insert(hasher.key(KeyKind::Id, id));
        }
        let copy = Bloom::for_keys(50_000);
        for (i, block) in bloom.to_bytes().enumerate() {
            copy.load_bytes(i * BLOCK_BYTES, &block);
        }
        for id in 0..50_000 {
            assert!(copy.may_contain(hasher.key(KeyKind::Id, id)));
        }
        let false_positives = (50_000..150_000)
            .filter(|&id| copy.may_contain(hasher.key(KeyKind::Id, id)))
            .count();
        assert!(
            false_positives < 400,
            "{false_positives} false positives among 100,000 absent keys"
        );
        assert!(!Bloom::for_keys(0).may_contain(1));
    }
}
