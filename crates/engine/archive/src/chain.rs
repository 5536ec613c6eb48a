//! A timeline and its ancestors, read as one journal.
//!
//! Opening a chain tolerates damage. A read fails only if a required block has no intact copy, and the error
//! names the object.

use crate::catalog::Catalog;
use crate::scan::{Scan, SharedScanState};
use crate::{ArchiveError, Store, Timeline, TimelineExtent};
use jiff::Timestamp;
use journal::{Block, BlockCopy, BlockDecryptor, BlockReader, BlockScan, Header, JournalError};
use ledger::{Height, TimestampNs};
use std::io;
use std::sync::Arc;
use storage::KeyRing;

/// Reads one timeline from the ledger's first block on.
pub struct Chain {
    store: Arc<Store>,
    keys: KeyRing,
    catalog: Catalog,
    extent: TimelineExtent,
    scan_state: SharedScanState,
}

/// The last block that started at or before some time.
#[derive(Debug)]
pub struct BlockAtTime {
    /// `None` if the ledger started later.
    pub block: Option<Block>,
    /// False if the time is after the last block of an archive without completeness records, so later blocks
    /// may have been lost.
    pub is_certain: bool,
}

impl Chain {
    /// Lists the objects of a timeline and of its ancestors.
    ///
    /// # Errors
    /// [`ArchiveError::Empty`], [`ArchiveError::Store`].
    pub fn open(store: Arc<Store>, keys: KeyRing, timeline: &Timeline) -> Result<Self, ArchiveError> {
        let timelines = store.timelines(&timeline.ledger)?;
        // A base backup does not name its timeline, so it is evidence of later blocks only if there is just
        // one.
        let backups = match timelines.len() {
            1 => store.read_base_backups(&timeline.ledger)?.0,
            _ => Vec::new(),
        };
        let mut extent = store.extent(timeline)?;
        extent.height = backups
            .iter()
            .map(|backup| backup.height)
            .fold(extent.height, Height::max);
        if extent.height == Height(0) {
            return Err(ArchiveError::Empty {
                url: store.url(&timeline.folder()),
            });
        }
        Ok(Self {
            catalog: store.lineage_catalog(timeline, &timelines)?,
            store,
            keys,
            extent,
            scan_state: SharedScanState::default(),
        })
    }

    /// An upper bound of the bytes that a full scan reads.
    #[must_use]
    pub fn scan_bytes_max(&self) -> u64 {
        self.catalog.plan().iter().map(|entry| entry.bytes).sum()
    }

    /// The store that the chain is read from.
    #[must_use]
    pub fn store(&self) -> &Arc<Store> {
        &self.store
    }

    /// The timeline in which the chain ends.
    #[must_use]
    pub fn timeline(&self) -> &Timeline {
        &self.catalog.spans()[0].timeline
    }

    /// How far the chain reaches.
    #[must_use]
    pub fn extent(&self) -> TimelineExtent {
        self.extent
    }

    /// Describes each damaged object that reads have encountered so far, even if another copy was found.
    #[must_use]
    pub fn damage(&self) -> Vec<String> {
        self.scan_state.damage()
    }

    /// One verified block.
    ///
    /// # Errors
    /// [`ArchiveError::Missing`], `Damaged`, `Store`.
    pub fn block(&self, height: Height) -> Result<Block, ArchiveError> {
        let block = self.blocks(height, height).next();
        block.unwrap_or_else(|| Err(self.catalog.missing_block_error(&self.store, height)))
    }

    /// The verified blocks in a range. The iterator ends after its first error.
    pub fn blocks(
        &self,
        from: Height,
        until: Height,
    ) -> impl Iterator<Item = Result<Block, ArchiveError>> + Send {
        let (mut scan, mut decryptor) = (
            self.scan_range(from, until),
            BlockDecryptor::new(self.keys.clone()),
        );
        std::iter::from_fn(move || {
            scan.next_with(|header, ciphertext| decryptor.decrypt(header, &mut ciphertext.to_vec()))
        })
    }

    /// Like [`Chain::blocks`], but the blocks are only authenticated and linked, not decoded.
    pub fn copies(
        &self,
        from: Height,
        until: Height,
    ) -> impl Iterator<Item = Result<BlockCopy, ArchiveError>> {
        let mut scan = self.scan_range(from, until);
        let mut decryptor = BlockDecryptor::new(self.keys.clone());
        std::iter::from_fn(move || {
            scan.next_with(|header, ciphertext| BlockCopy::from_encrypted(&mut decryptor, header, ciphertext))
        })
    }

    /// Like [`Chain::blocks`] up to the end, but it resumes at the next object after damage.
    pub fn blocks_skipping_damage(&self, from: Height) -> impl Iterator<Item = Result<Block, ArchiveError>> {
        let (mut blocks, mut next) = (self.blocks(from, self.head()), from);
        std::iter::from_fn(move || {
            let block = blocks.next()?;
            next.0 += 1;
            if block.as_ref().is_err_and(ArchiveError::is_damage) {
                let plan = self.catalog.plan();
                let next_entry = plan.get(plan.partition_point(|entry| entry.first_height < next));
                // The rest of the damaged object may be intact.
                if self.block(next).is_err() {
                    next = next_entry.map_or(Height(u64::MAX), |entry| entry.first_height);
                }
                blocks = self.blocks(next, self.head());
            }
            Some(block)
        })
    }

    fn scan_range(&self, from: Height, until: Height) -> Scan<'_> {
        Scan::new(
            &self.store,
            &self.catalog,
            &self.scan_state,
            from.max(Height(1)),
            until.min(self.head()),
        )
    }

    /// Finds the last block that started at or before `timestamp`, and checks that no later block up to that
    /// time is missing.
    ///
    /// # Errors
    /// [`ArchiveError::Incomplete`] if the archive ends before `timestamp`; `Missing` or `Damaged` if it
    /// falls into a gap; `Store`.
    pub fn block_at(&self, timestamp: TimestampNs) -> Result<BlockAtTime, ArchiveError> {
        let mut last_block: Option<Block> = None;
        let mut from = self.find_scan_start(timestamp)?;
        if from > Height(1) && !self.block(from).is_ok_and(|block| block.timestamp <= timestamp) {
            from = Height(1);
        }
        for block in self.blocks(from, self.head()) {
            match block {
                Ok(block) if block.timestamp <= timestamp => last_block = Some(block),
                Err(error) if !self.can_ignore_next_block(last_block.as_ref(), timestamp)? => {
                    return Err(error);
                }
                _ => {
                    return Ok(BlockAtTime {
                        block: last_block,
                        is_certain: true,
                    });
                }
            }
        }
        let last_block = last_block.ok_or_else(|| self.catalog.missing_block_error(&self.store, from))?;
        let mut complete_until = last_block.last_event_timestamp();
        if let Some(record) = self
            .extent
            .completeness
            .filter(|record| record.ends_at_block(last_block.height, last_block.hash))
        {
            complete_until = complete_until.max(record.until);
        }
        let has_records = self.extent.completeness.is_some() || self.extent.has_damaged_record;
        if timestamp > complete_until && has_records {
            let complete_until =
                Timestamp::from_nanosecond(complete_until.0.into()).unwrap_or(Timestamp::MAX);
            return Err(ArchiveError::Incomplete(complete_until));
        }
        Ok(BlockAtTime {
            block: Some(last_block),
            is_certain: timestamp <= complete_until,
        })
    }

    /// Binary-searches the objects' first headers for a block that started at or shortly before `timestamp`.
    fn find_scan_start(&self, timestamp: TimestampNs) -> Result<Height, ArchiveError> {
        let plan = self.catalog.plan();
        let (mut low, mut high, mut start) = (0, plan.len(), Height(1));
        while low < high {
            let middle = low + (high - low) / 2;
            match self.store.first_header(&plan[middle])? {
                Some(header) if header.timestamp <= timestamp => (low, start) = (middle + 1, header.height),
                _ => high = middle,
            }
        }
        Ok(start)
    }

    /// Whether it is certain that the unreadable block after `last` holds nothing from `timestamp` or
    /// earlier.
    fn can_ignore_next_block(
        &self,
        last: Option<&Block>,
        timestamp: TimestampNs,
    ) -> Result<bool, ArchiveError> {
        let Some(last) = last else {
            return Ok(false);
        };
        if timestamp <= last.last_event_timestamp() {
            return Ok(true);
        }
        let next = Height(last.height.0 + 1);
        let next_entry = self
            .catalog
            .plan()
            .iter()
            .find(|entry| entry.first_height == next);
        let header = match next_entry {
            Some(entry) => self.store.first_header(entry)?,
            None => self
                .scan_range(next, next)
                .next_with(|header, _| Ok(header.clone()))
                .and_then(Result::ok),
        };
        Ok(header.is_some_and(|header| header.previous_hash == last.hash && header.timestamp > timestamp))
    }

    /// Checks that the keys decrypt the first and the last readable block, and a block of each key that was
    /// used in between.
    ///
    /// # Errors
    /// [`ArchiveError::Damaged`] with [`journal::Damage::Key`] if a key is missing or wrong; `Missing`;
    /// `Store`.
    pub fn check_keys(&self) -> Result<(), ArchiveError> {
        let mut decryptor = BlockDecryptor::new(self.keys.clone());
        let mut key_id_at = |height: Height| {
            let authenticate = |header: &Header, ciphertext: &bytes::Bytes| {
                decryptor.authenticate(header, ciphertext).map(|()| header.key_id)
            };
            let key = self.scan_range(height, height).next_with(authenticate);
            key.unwrap_or_else(|| Err(self.catalog.missing_block_error(&self.store, height)))
        };
        let last = self.extent.last_readable.map_or(Height(1), |end| end.height);
        let mut ranges = vec![((Height(1), key_id_at(Height(1))?), (last, key_id_at(last)?))];
        // Keys are used in sequence, so bisection finds each of them.
        while let Some((low, high)) = ranges.pop() {
            if low.1 != high.1 && high.0.0 - low.0.0 > 1 {
                let middle = Height(low.0.0.midpoint(high.0.0));
                let middle = (middle, key_id_at(middle)?);
                ranges.extend([(low, middle), (middle, high)]);
            }
        }
        Ok(())
    }

    pub(crate) fn journal_error(&self, error: ArchiveError) -> JournalError {
        JournalError::Io {
            action: "read",
            path: self.store.base_url().into(),
            source: io::Error::other(error),
        }
    }
}

impl BlockReader for Chain {
    fn head(&self) -> Height {
        self.extent.height
    }

    fn read(&self, height: Height) -> Result<Block, JournalError> {
        let head = self.head();
        if height == Height(0) || height > head {
            return Err(JournalError::NoBlock { height, head });
        }
        self.block(height).map_err(|error| self.journal_error(error))
    }

    fn scan(&self, from: Height) -> BlockScan<'_> {
        let blocks = self.blocks(from, self.head());
        Box::new(blocks.map(|block| block.map_err(|error| self.journal_error(error))))
    }
}
