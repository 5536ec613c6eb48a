//! A Bloom filter that needs one memory access, in front of tables that are too large for the CPU's cache.

const KEYS_PER_WORD: usize = 4;

pub(super) struct BloomFilter(Vec<u64>);

impl BloomFilter {
    pub fn with_capacity(keys: usize) -> Self {
        Self(vec![0; keys / KEYS_PER_WORD + 1])
    }

    fn word_and_bits(&self, key: u64) -> (usize, u64) {
        let product = u128::from(key) * 0x9e37_79b9_7f4a_7c15;
        let hash = product as u64 ^ (product >> 64) as u64;
        let word = (u128::from(hash) * self.0.len() as u128) >> 64;
        (
            word as usize,
            1 << (hash >> 14 & 63) | 1 << (hash >> 20 & 63) | 1 << (hash >> 26 & 63),
        )
    }

    pub fn insert(&mut self, key: u64) {
        let (word, bits) = self.word_and_bits(key);
        self.0[word] |= bits;
    }

    pub fn may_contain(&self, key: u64) -> bool {
        let (word, bits) = self.word_and_bits(key);
        self.0[word] & bits == bits
    }
}
