//! A page of sorted entries, and the filter over its keys. Their encoding never outlives the process.

const NUMBER_BYTES: usize = 4;
const FILTER_WORDS: usize = 16;

type Number = [u8; NUMBER_BYTES];

fn pack(number: usize) -> Number {
    u32::try_from(number)
        .expect("a page is smaller than 4 GiB")
        .to_le_bytes()
}

fn unpack(number: Number) -> usize {
    u32::from_le_bytes(number) as usize
}

#[derive(Clone, Default)]
pub(crate) struct Page<const N: usize> {
    pub keys: Vec<[u8; N]>,
    /// Where each entry's value ends in `values`.
    ends: Vec<Number>,
    values: Vec<u8>,
}

impl<const N: usize> Page<N> {
    fn start(&self, index: usize) -> usize {
        self.ends[..index].last().map_or(0, |end| unpack(*end))
    }

    pub fn value(&self, index: usize) -> &[u8] {
        &self.values[self.start(index)..self.start(index + 1)]
    }

    fn set_value(&mut self, index: usize, value: &[u8]) {
        let old = self.start(index)..self.start(index + 1);
        if old.len() != value.len() {
            for end in &mut self.ends[index..] {
                *end = pack(unpack(*end) + value.len() - old.len());
            }
        }
        let following = self.values.split_off(old.end);
        self.values.truncate(old.start);
        self.values.extend_from_slice(value);
        self.values.extend_from_slice(&following);
    }

    /// Returns whether the key is new.
    pub fn insert(&mut self, key: [u8; N], value: &[u8]) -> bool {
        let index = self.keys.partition_point(|it| *it < key);
        let is_new = self.keys.get(index) != Some(&key);
        if is_new {
            let start = self.start(index);
            self.keys.insert(index, key);
            self.ends.insert(index, pack(start));
        }
        self.set_value(index, value);
        is_new
    }

    pub fn remove(&mut self, key: [u8; N]) {
        if let Ok(index) = self.keys.binary_search(&key) {
            self.set_value(index, &[]);
            self.keys.remove(index);
            self.ends.remove(index);
        }
    }

    pub fn split_off(&mut self, index: usize) -> Self {
        let start = self.start(index);
        Self {
            keys: self.keys.split_off(index),
            ends: self
                .ends
                .drain(index..)
                .map(|end| pack(unpack(end) - start))
                .collect(),
            values: self.values.split_off(start),
        }
    }

    pub fn encoded_bytes(&self) -> usize {
        NUMBER_BYTES + self.keys.len() * (N + NUMBER_BYTES) + self.values.len()
    }

    pub fn encode(&self) -> Vec<u8> {
        let count = pack(self.keys.len());
        [
            count.as_slice(),
            self.keys.as_flattened(),
            self.ends.as_flattened(),
            self.values.as_slice(),
        ]
        .concat()
    }

    pub fn decode(bytes: &[u8]) -> Self {
        let (count, rest) = bytes
            .split_first_chunk::<NUMBER_BYTES>()
            .expect("a page starts with its count");
        let (keys, rest) = rest.split_at(unpack(*count) * N);
        let (ends, values) = rest.split_at(unpack(*count) * NUMBER_BYTES);
        Self {
            keys: keys.as_chunks::<N>().0.to_vec(),
            ends: ends.as_chunks::<NUMBER_BYTES>().0.to_vec(),
            values: values.to_vec(),
        }
    }
}

/// A Bloom filter, which answers most lookups of absent keys without the page.
#[derive(Clone, Default)]
pub(crate) struct KeyFilter([u64; FILTER_WORDS]);

impl KeyFilter {
    pub fn insert(&mut self, key: &[u8]) {
        let hash = hash(key);
        self.0[hash as usize % FILTER_WORDS] |= mask(hash);
    }

    pub fn may_contain(&self, key: &[u8]) -> bool {
        let hash = hash(key);
        self.0[hash as usize % FILTER_WORDS] & mask(hash) == mask(hash)
    }
}

fn hash(key: &[u8]) -> u64 {
    use std::hash::{DefaultHasher, Hasher};
    let mut hasher = DefaultHasher::new();
    hasher.write(key);
    hasher.finish()
}

fn mask(hash: u64) -> u64 {
    (1 << ((hash >> 8) % 64)) | (1 << ((hash >> 16) % 64)) | (1 << ((hash >> 24) % 64))
}
