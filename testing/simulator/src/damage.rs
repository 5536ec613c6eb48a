//! Injects and reverts bit flips in files at rest.

use faulty_storage::FaultyStorage;
use node::DataLayout;
use rand::Rng;
use rand::rngs::StdRng;
use std::path::PathBuf;
use storage::Storage;

/// A flipped bit.
pub struct BitFlip {
    path: PathBuf,
    offset: usize,
    bit: u8,
    /// The byte's value after the flip.
    flipped_byte: u8,
    /// Whether the flip is in the journal, which cannot be rebuilt.
    pub in_journal: bool,
}

impl BitFlip {
    /// Flips a bit in a random file other than `excluded`, preferring nonzero bytes. The storage's fault
    /// injection must be suspended.
    pub fn inject(
        storage: &FaultyStorage,
        layout: &DataLayout,
        random: &mut StdRng,
        excluded: Option<&str>,
    ) -> Option<Self> {
        let mut random_below = |end: usize| (random.next_u64() % end.max(1) as u64) as usize;
        let directory = [&layout.journal, &layout.history, &layout.snapshots][random_below(3)];
        let names = storage.list(directory).ok()?;
        let name = names.get(random_below(names.len()))?;
        if excluded == Some(name) {
            return None;
        }
        let path = directory.join(name);
        let bytes = storage.read(&path).ok()?;
        let mut offset = random_below(bytes.len());
        for _ in 0..8 {
            if bytes.get(offset).is_some_and(|&byte| byte != 0) {
                break;
            }
            offset = random_below(bytes.len());
        }
        let bit = random_below(8) as u8;
        let flipped_byte = bytes.get(offset)? ^ (1 << bit);
        storage.flip_bit(&path, offset, bit);
        Some(Self {
            in_journal: *directory == layout.journal,
            path,
            offset,
            bit,
            flipped_byte,
        })
    }

    /// Whether the flip is in the named file.
    pub fn is_in(&self, name: &str) -> bool {
        self.path.ends_with(name)
    }

    /// Whether the byte still has its flipped value. The storage's fault injection must be suspended.
    pub fn is_present(&self, storage: &FaultyStorage) -> bool {
        let byte = storage.read(&self.path).ok();
        byte.and_then(|bytes| bytes.get(self.offset).copied()) == Some(self.flipped_byte)
    }

    /// Reverts the flip, unless the file was removed or the byte overwritten. The storage's fault injection
    /// must be suspended.
    pub fn revert(&self, storage: &FaultyStorage) {
        if self.is_present(storage) {
            storage.flip_bit(&self.path, self.offset, self.bit);
        }
    }
}

impl std::fmt::Display for BitFlip {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(
            f,
            "bit {} of byte {} in {}",
            self.bit,
            self.offset,
            self.path.display()
        )
    }
}
