//! The encrypted file that holds the pages of every [`spill::SpillMap`] in this process.
//!
//! The file has no name, and its key exists only in memory, so neither outlives the process. It is never synced. Each
//! page's nonce and tag stay in memory, which exposes a lost write as well as a damaged one.

use crate::NodeOptions;
use spill::{PAGE_BYTES, PageStore, StoredPage};
use std::collections::BTreeMap;
use std::io;
use std::path::PathBuf;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use storage::{DataKey, FileSystem, KeyId, NONCE_BYTES, Nonce, Storage, StorageFile, TAG_BYTES};

struct ScratchFile {
    file: Arc<dyn StorageFile>,
    directory: PathBuf,
    /// The free space that the file leaves to the journal and the index.
    reserve_bytes: u64,
    key: DataKey,
    next_nonce: AtomicU64,
    space: Mutex<Space>,
}

#[derive(Default)]
struct Space {
    end: u64,
    /// The offsets of unused slots, by their size.
    free: BTreeMap<usize, Vec<u64>>,
}

struct ScratchPage {
    owner: &'static ScratchFile,
    offset: u64,
    length: usize,
    nonce: Nonce,
    tag: [u8; TAG_BYTES],
}

/// Gives the process a scratch file in the data directory, which the caller has locked, unless it has one.
pub(crate) fn install(options: &NodeOptions) {
    match ScratchFile::create(options) {
        Ok(file) => spill::set_store(Box::new(file)),
        Err(error) => tracing::warn!(%error, "cannot create the scratch file; its pages stay in memory"),
    }
}

fn slot_bytes(length: usize) -> usize {
    length.next_power_of_two().max(PAGE_BYTES)
}

impl ScratchFile {
    fn create(options: &NodeOptions) -> io::Result<Self> {
        let path = options.directory.join("scratch.tmp");
        if FileSystem.exists(&path)? {
            FileSystem.remove(&path)?;
        }
        let file = FileSystem.create(&path)?;
        FileSystem.remove(&path)?;
        Ok(Self {
            file,
            directory: options.directory.clone(),
            reserve_bytes: options.disk_reserve_bytes,
            key: DataKey::generate(KeyId(1)),
            next_nonce: AtomicU64::new(0),
            space: Mutex::default(),
        })
    }

    fn space(&self) -> MutexGuard<'_, Space> {
        self.space.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn allocate(&self, size: usize) -> Option<u64> {
        let mut space = self.space();
        if let Some(offset) = space.free.get_mut(&size).and_then(Vec::pop) {
            return Some(offset);
        }
        let needed = self.reserve_bytes.saturating_add(size as u64);
        if FileSystem
            .available_bytes(&self.directory)
            .is_ok_and(|free| free < needed)
        {
            return None;
        }
        let offset = space.end;
        space.end += size as u64;
        Some(offset)
    }
}

impl PageStore for ScratchFile {
    fn put(&'static self, mut bytes: Vec<u8>) -> Option<Arc<dyn StoredPage>> {
        let length = bytes.len();
        let offset = self.allocate(slot_bytes(length))?;
        let mut nonce = [0; NONCE_BYTES];
        nonce[..8].copy_from_slice(&self.next_nonce.fetch_add(1, Ordering::Relaxed).to_le_bytes());
        let tag = self.key.encrypt(nonce, &[], &mut bytes);
        let page = ScratchPage {
            owner: self,
            offset,
            length,
            nonce,
            tag,
        };
        // The kernel would read a partly written block first.
        bytes.resize(length.next_multiple_of(PAGE_BYTES), 0);
        self.file.write_all_at(&bytes, offset).ok()?;
        Some(Arc::new(page))
    }
}

impl StoredPage for ScratchPage {
    fn read(&self) -> Vec<u8> {
        let owner = self.owner;
        let mut bytes = vec![0; self.length];
        let read = owner.file.read_exact_at(&mut bytes, self.offset).and_then(|()| {
            let decrypted = owner.key.decrypt(self.nonce, &[], &mut bytes, &self.tag);
            decrypted.map_err(|_| io::Error::other("a page is damaged"))
        });
        if let Err(error) = read {
            panic!(
                "cannot read the scratch file in {}: {error}; check the disk and restart the node",
                owner.directory.display()
            );
        }
        bytes
    }
}

impl Drop for ScratchPage {
    fn drop(&mut self) {
        let mut space = self.owner.space();
        space
            .free
            .entry(slot_bytes(self.length))
            .or_default()
            .push(self.offset);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use spill::SpillMap;

    fn scratch_file(directory: &tempfile::TempDir, disk_reserve_bytes: u64) -> &'static ScratchFile {
        let options = NodeOptions {
            disk_reserve_bytes,
            ..NodeOptions::new(directory.path())
        };
        Box::leak(Box::new(ScratchFile::create(&options).unwrap()))
    }

    #[test]
    fn a_spilled_map_and_its_clones_agree_with_a_model() {
        let directory = tempfile::tempdir().unwrap();
        install(&NodeOptions::new(directory.path()));
        let mut map = SpillMap::<8>::default();
        let mut model = BTreeMap::<[u8; 8], Vec<u8>>::new();
        let mut clones = Vec::new();
        for step in 0..6_000_u64 {
            let number = if step < 500 { step } else { step * 7_919 % 1_009 };
            let key = number.to_be_bytes();
            assert_eq!(map.get(key).as_ref(), model.get(&key));
            if step.is_multiple_of(5) || (3_000..4_000).contains(&step) {
                assert_eq!(map.remove(key), model.remove(&key));
            } else {
                let length = if step.is_multiple_of(401) {
                    20_000
                } else {
                    step % 299
                };
                let value = vec![step as u8; length as usize];
                map.insert(key, &value);
                model.insert(key, value);
            }
            if step.is_multiple_of(250) {
                clones.push((map.clone(), model.clone()));
            }
        }
        let [first, last] = [100_u64, 700].map(u64::to_be_bytes);
        for (map, model) in clones {
            assert!(map.resident_pages() <= 1);
            assert_eq!(map.size(), model.len());
            let expected = model
                .range(first..=last)
                .map(|(key, value)| (*key, value.clone()));
            assert!(map.range(first, last).rev().eq(expected.rev()));
            assert_eq!(map.range(last, first).count(), 0);
            assert!(map.iter().eq(model));
        }
    }

    #[test]
    fn the_file_is_encrypted_reuses_space_and_leaves_the_reserve() {
        let directory = tempfile::tempdir().unwrap();
        let scratch = scratch_file(&directory, 0);
        for byte in 0..=3 {
            assert_eq!(scratch.put(vec![byte; 32]).unwrap().read(), [byte; 32]);
        }
        let mut stored = [0; 32];
        scratch.file.read_exact_at(&mut stored, 0).unwrap();
        assert_ne!(stored, [3; 32]);
        assert_eq!(scratch.file.length().unwrap(), PAGE_BYTES as u64);
        assert!(FileSystem.list(directory.path()).unwrap().is_empty());
        assert!(scratch_file(&directory, u64::MAX).put(vec![1]).is_none());
    }

    #[test]
    #[should_panic(expected = "cannot read the scratch file")]
    fn a_damaged_page_is_never_returned() {
        let directory = tempfile::tempdir().unwrap();
        let scratch = scratch_file(&directory, 0);
        let page = scratch.put(vec![1; 32]).unwrap();
        scratch.file.write_all_at(&[0; 32], 0).unwrap();
        page.read();
    }
}
