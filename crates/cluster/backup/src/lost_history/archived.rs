//! Reads the loss of a region failover from the tails that its shards have stored in the archive.

use super::{ListSource, ListWriter, Loss, salvage};
use crate::copying::Cut;
use anyhow::{Context, Result, ensure};
use archive::{LostTail, Store};
use controls_state::recovery::GapCause;
use journal::BlockReader as _;
use node::MetadataCipher;
use std::path::Path;
use std::sync::Arc;
use storage::KeyRing;

/// What all shards lost in one failover.
pub struct ArchivedLoss {
    pub loss: Loss,
    journals: Vec<LostTail>,
    keys: KeyRing,
}

impl ArchivedLoss {
    /// The ledger's name in the archive of shard 0.
    pub fn ledger(&self) -> Result<String> {
        Ok(archive::ledger_name(&self.journals[0])?)
    }

    /// Fails unless the tail of every shard is intact.
    pub fn read(store: &Store, keys: &KeyRing, failover: &str, leave_out: &[String]) -> Result<Self> {
        let open = |shard: u32| -> Result<LostTail> {
            LostTail::open(Arc::new(store.for_shard(shard)?), keys, failover)?
                .with_context(|| format!("the archive does not hold the lost blocks of shard {shard}"))
        };
        let shards = open(0)?.shards().to_vec();
        ensure!(
            shards.first() == Some(&0),
            "the lost blocks' list of shards is invalid"
        );
        let journals = shards
            .iter()
            .map(|shard| open(*shard))
            .collect::<Result<Vec<_>>>()?;
        let tails = journals.iter().map(|it| salvage::read_tail(it, it.surviving()));
        let loss = Loss {
            cause: GapCause::Salvage,
            tails: tails.collect::<Result<_>>()?,
            leave_out: leave_out.to_vec(),
            has_list: true,
        };
        Ok(Self {
            loss,
            journals,
            keys: keys.clone(),
        })
    }

    pub fn block_count(&self) -> u64 {
        self.journals
            .iter()
            .map(|it| it.head().0 - it.surviving().0)
            .sum()
    }

    /// Writes the replay list to a new file, and returns its number of transfers.
    pub fn write_list(&self, cipher: &MetadataCipher, file: &Path) -> Result<u64> {
        ensure!(!file.exists(), "{} already exists", file.display());
        self.with_list(cipher, |list, sources| list.write_file(sources, file))
    }

    /// The number of transfers in the replay list.
    pub fn count_transfers(mut self) -> Result<u64> {
        // Their amounts would take a second copy of the ledger in memory.
        for tail in &mut self.loss.tails {
            tail.has_balancing_transfers = false;
        }
        let cipher = MetadataCipher::new(self.keys.clone(), None);
        self.with_list(&cipher, |list, sources| list.count_transfers(sources))
    }

    fn with_list(
        &self,
        cipher: &MetadataCipher,
        write: impl FnOnce(&ListWriter<'_>, &[ListSource<'_>]) -> Result<u64>,
    ) -> Result<u64> {
        let mut sources: Vec<ListSource<'_>> = Vec::new();
        for journal in &self.journals {
            let cut = Cut::after_block(&journal.read(journal.surviving())?);
            sources.push((journal as &dyn journal::BlockReader, cut));
        }
        let plan = self.loss.plan(self.loss.surviving(), &self.keys)?;
        write(
            &ListWriter {
                loss: &self.loss,
                plan: &plan,
                keys: &self.keys,
                cipher,
            },
            &sources,
        )
    }
}
