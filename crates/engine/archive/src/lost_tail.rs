//! The blocks that a region failover lost. They are no timeline, so no restore continues from them.
//!
//! `<ledger>/lost-blocks/<last hash>/<height>` holds encrypted blocks, from the last surviving one on.
//! `<ledger>/lost/<failover>` is a JSON manifest, which is written only after those were read back.

use crate::pack::{OBJECT_TARGET_BYTES, ObjectBlocks, Pack, height_to_name};
use crate::timeline::short_hash;
use crate::{ArchiveError, Chain, Store};
use journal::{Block, BlockDecryptor, BlockReader, BlockScan, JournalError};
use ledger::Height;
use serde::{Deserialize, Serialize};
use std::io;
use std::sync::Arc;
use storage::KeyRing;

#[derive(Serialize, Deserialize)]
struct Manifest {
    surviving: u64,
    last: u64,
    last_hash: String,
    /// The first height of each object.
    objects: Vec<u64>,
    /// All shards that have a tail for this failover.
    shards: Vec<u32>,
}

/// A shard's journal as a deposed region held it: the archive's blocks up to the last surviving one, and then the lost ones.
pub struct LostTail {
    objects: TailObjects,
    earlier: Chain,
}

struct TailObjects {
    store: Arc<Store>,
    keys: KeyRing,
    ledger: String,
    manifest: Manifest,
}

impl TailObjects {
    fn name(&self, first: u64) -> String {
        format!(
            "{}/lost-blocks/{}/{}",
            self.ledger,
            self.manifest.last_hash,
            height_to_name(Height(first))
        )
    }

    fn invalid(&self, reason: &'static str) -> ArchiveError {
        self.store.io_error(
            "use",
            &self.name(self.manifest.surviving),
            io::Error::other(reason),
        )
    }

    fn read_object(&self, first: u64) -> Result<Vec<Block>, ArchiveError> {
        let name = self.name(first);
        let damaged = |height, damage| ArchiveError::Damaged {
            object: self.store.url(&name),
            height,
            damage,
        };
        let (content, damage) = ObjectBlocks::parse(self.store.get(&name)?, Height(first));
        if let Some((height, damage)) = damage {
            return Err(damaged(height, damage));
        }
        let mut decryptor = BlockDecryptor::new(self.keys.clone());
        let mut blocks = Vec::new();
        for (header, ciphertext) in content.blocks {
            let mut buffer = ciphertext.to_vec();
            blocks.push(
                decryptor
                    .decrypt(&header, &mut buffer)
                    .map_err(|damage| damaged(header.height, damage))?,
            );
        }
        Ok(blocks)
    }

    /// Checks that the objects form a complete chain, which continues one of the archive's timelines.
    fn verify(self) -> Result<LostTail, ArchiveError> {
        let mut first_hash = None;
        let mut last_hash = None;
        let mut last_height = 0;
        for first in &self.manifest.objects {
            for block in self.read_object(*first)? {
                if last_hash
                    .replace(block.hash)
                    .is_some_and(|hash| hash != block.previous_hash)
                {
                    return Err(self.invalid("the lost blocks form no chain"));
                }
                first_hash.get_or_insert(block.hash);
                last_height = block.height.0;
            }
        }
        if last_height != self.manifest.last
            || last_hash.map(short_hash).as_ref() != Some(&self.manifest.last_hash)
        {
            return Err(self.invalid("the last lost blocks are missing"));
        }
        let surviving = Height(self.manifest.surviving);
        let timelines = self.store.timelines(&self.ledger)?;
        let earlier = timelines
            .iter()
            .rev()
            .filter_map(|timeline| Chain::open(self.store.clone(), self.keys.clone(), timeline).ok())
            .find(|chain| {
                chain
                    .read(surviving)
                    .is_ok_and(|block| Some(block.hash) == first_hash)
            })
            .ok_or_else(|| self.invalid("no readable timeline has the last surviving block"))?;
        Ok(LostTail {
            objects: self,
            earlier,
        })
    }
}

impl LostTail {
    /// Stores the blocks of `journal` from `surviving` on, and reads them back. The first tail of a failover stays.
    ///
    /// # Errors
    /// The journal or the store fails, or the archive has not reached `surviving`.
    pub fn upload(
        store: Arc<Store>,
        keys: &KeyRing,
        failover: &str,
        shards: Vec<u32>,
        journal: &dyn BlockReader,
        surviving: Height,
    ) -> Result<(), ArchiveError> {
        let last = journal.read(journal.head())?;
        let mut objects = TailObjects {
            store,
            keys: keys.clone(),
            ledger: crate::ledger_name(journal)?,
            manifest: Manifest {
                surviving: surviving.0,
                last: last.height.0,
                last_hash: short_hash(last.hash),
                objects: Vec::new(),
                shards,
            },
        };
        let mut next = surviving;
        while next <= last.height
            && let Some(pack) =
                Pack::from_blocks(journal.scan_encrypted(next), last.height, OBJECT_TARGET_BYTES)?
        {
            objects.store.put_new(&objects.name(next.0), pack.bytes)?;
            objects.manifest.objects.push(next.0);
            next = Height(pack.last.height.0 + 1);
        }
        let objects = objects.verify()?.objects;
        let json = serde_json::to_vec(&objects.manifest).expect("a manifest serializes to JSON");
        objects
            .store
            .put_new(&format!("{}/lost/{failover}", objects.ledger), json)
            .map(drop)
    }

    /// The failovers of which this shard's archive has a tail.
    ///
    /// # Errors
    /// [`ArchiveError::Store`].
    pub fn list(store: &Store) -> Result<Vec<String>, ArchiveError> {
        let mut failovers = Vec::new();
        for ledger in store.ledgers()? {
            let objects = store.list_names_and_sizes(&format!("{ledger}/lost"))?;
            failovers.extend(objects.into_iter().map(|(name, _)| name));
        }
        Ok(failovers)
    }

    /// Opens and verifies a failover's tail, if it has been stored.
    ///
    /// # Errors
    /// It is damaged, or the store fails.
    pub fn open(store: Arc<Store>, keys: &KeyRing, failover: &str) -> Result<Option<Self>, ArchiveError> {
        for ledger in store.ledgers()? {
            let name = format!("{ledger}/lost/{failover}");
            if let Some(json) = store.get_if_present(&name)? {
                let manifest = serde_json::from_slice(&json)
                    .map_err(|error| store.io_error("read", &name, error.into()))?;
                let objects = TailObjects {
                    store,
                    keys: keys.clone(),
                    ledger,
                    manifest,
                };
                return objects.verify().map(Some);
            }
        }
        Ok(None)
    }

    /// The last block that was not lost.
    #[must_use]
    pub fn surviving(&self) -> Height {
        Height(self.objects.manifest.surviving)
    }

    /// All shards that took part in the failover.
    #[must_use]
    pub fn shards(&self) -> &[u32] {
        &self.objects.manifest.shards
    }
}

impl BlockReader for LostTail {
    fn head(&self) -> Height {
        Height(self.objects.manifest.last)
    }

    fn read(&self, height: Height) -> Result<Block, JournalError> {
        if height < self.surviving() {
            return self.earlier.read(height);
        }
        let head = self.head();
        self.scan(height)
            .next()
            .unwrap_or(Err(JournalError::NoBlock { height, head }))
    }

    fn scan(&self, from: Height) -> BlockScan<'_> {
        let surviving = self.surviving();
        if from < surviving {
            let earlier = self.earlier.scan(from).take((surviving.0 - from.0) as usize);
            return Box::new(earlier.chain(self.scan(surviving)));
        }
        let firsts = &self.objects.manifest.objects;
        let skipped = firsts.partition_point(|first| *first <= from.0).saturating_sub(1);
        Box::new(firsts[skipped..].iter().flat_map(move |first| {
            match self.objects.read_object(*first) {
                Ok(blocks) => blocks
                    .into_iter()
                    .filter(|it| it.height >= from)
                    .map(Ok)
                    .collect::<Vec<_>>(),
                Err(error) => vec![Err(self.earlier.journal_error(error))],
            }
        }))
    }
}
