//! Reads the blocks that a journal has pruned, from whichever archive and timeline has an intact copy.
//!
//! Object names are not trusted. A term has one block at each height, except that a restore may end it with a
//! shortened block. So a block is returned only if a successor from the same term links to it.

use crate::catalog::Catalog;
use crate::scan::{Scan, SharedScanState};
use crate::timeline::short_hash;
use crate::{ArchiveError, ArchiveLocation, Store};
use bytes::Bytes;
use journal::{
    BlockDecryptor, BlockHash, Damage, EncryptedBlock, Header, JournalError, PrunedBlocks, PrunedRange,
};
use ledger::Height;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};
use std::{fmt, io};
use storage::KeyRing;

/// A read takes no further block once it has this many bytes.
const READ_BYTES_MAX: usize = 16 << 20;
/// An older listing is replaced, because merges and repairs add better copies.
const LISTING_AGE_MAX: Duration = Duration::from_mins(10);

/// The archives of one ledger. They are contacted only when a block is read.
pub struct ArchiveSet {
    archives: Vec<LazyArchive>,
    /// The archive that served the last read. It is asked first, so that an outage costs only one timeout.
    preferred: AtomicUsize,
}

struct LazyArchive {
    location: ArchiveLocation,
    listing: Mutex<Option<Arc<Listing>>>,
}

/// The objects of every timeline of one shard.
struct Listing {
    store: Store,
    first_hash: BlockHash,
    /// Newest first.
    timelines: Vec<Catalog>,
    scan_state: SharedScanState,
    listed_at: Instant,
}

/// A request for authentic blocks of the anchor's term.
struct Request<'a> {
    range: &'a PrunedRange,
    /// The hash of the range's first block, if it is known.
    hash: Option<BlockHash>,
    keys: &'a KeyRing,
}

impl ArchiveSet {
    /// Creates the set without sending any request.
    #[must_use]
    pub fn new(locations: impl IntoIterator<Item = ArchiveLocation>) -> Self {
        let unlisted = |location| LazyArchive {
            location,
            listing: Mutex::default(),
        };
        Self {
            archives: locations.into_iter().map(unlisted).collect(),
            preferred: AtomicUsize::new(0),
        }
    }

    fn read_from_any(&self, request: &Request<'_>) -> Result<Vec<EncryptedBlock>, JournalError> {
        let (preferred, mut failures) = (self.preferred.load(Relaxed), Vec::new());
        for offset in 0..self.archives.len() {
            let index = (preferred + offset) % self.archives.len();
            match self.archives[index].read(request) {
                Ok(blocks) => {
                    self.preferred.store(index, Relaxed);
                    return Ok(blocks);
                }
                Err(error) => failures.push(error.to_string()),
            }
        }
        Err(JournalError::Io {
            action: "read",
            path: format!("pruned block {}", request.range.from).into(),
            source: io::Error::other(failures.join("; ")),
        })
    }
}

impl PrunedBlocks for ArchiveSet {
    fn read(&self, range: &PrunedRange, keys: &KeyRing) -> Result<Vec<EncryptedBlock>, JournalError> {
        let next = Height(range.from.0 + 1);
        let hash = if next == range.anchor.height {
            range.anchor.previous_hash
        } else {
            let successor = PrunedRange {
                from: next,
                until: next,
                ..range.clone()
            };
            let blocks = self.read_from_any(&Request {
                range: &successor,
                hash: None,
                keys,
            })?;
            blocks[0].header.previous_hash
        };
        let mut blocks = self.read_from_any(&Request {
            range,
            hash: Some(hash),
            keys,
        })?;
        // Every block but the last is confirmed by the next one.
        blocks.pop_if(|last| last.header.hash != hash && last.header.hash != range.anchor.previous_hash);
        Ok(blocks)
    }
}

impl fmt::Debug for ArchiveSet {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let urls = self.archives.iter().map(|archive| &archive.location.url);
        formatter.debug_list().entries(urls).finish()
    }
}

impl LazyArchive {
    fn read(&self, request: &Request<'_>) -> Result<Vec<EncryptedBlock>, ArchiveError> {
        let slot = || self.listing.lock().expect("the listing's lock is not poisoned");
        let cached = slot().clone();
        if let Some(listing) = cached
            && listing.first_hash == request.range.first_hash
            && listing.listed_at.elapsed() < LISTING_AGE_MAX
            && let Ok(blocks) = listing.read(request)
        {
            return Ok(blocks);
        }
        let listing = Arc::new(Listing::open(&self.location, request.range)?);
        *slot() = Some(listing.clone());
        listing.read(request)
    }
}

impl Listing {
    fn open(location: &ArchiveLocation, range: &PrunedRange) -> Result<Self, ArchiveError> {
        let store = Store::open_shard(location, range.anchor.shard.0)?;
        let mut timelines = Vec::new();
        for timeline in store.timelines(&short_hash(range.first_hash))?.iter().rev() {
            timelines.push(Catalog::for_timeline(&store, timeline)?);
        }
        Ok(Self {
            store,
            first_hash: range.first_hash,
            timelines,
            scan_state: SharedScanState::default(),
            listed_at: Instant::now(),
        })
    }

    fn read(&self, request: &Request<'_>) -> Result<Vec<EncryptedBlock>, ArchiveError> {
        let mut timelines: Vec<&Catalog> = self.timelines.iter().collect();
        // A later timeline can hold the block only as a repair copy.
        timelines.sort_by_key(|catalog| catalog.spans()[0].timeline.first_height > request.range.from);
        let mut first_error = None;
        for catalog in timelines {
            match self.read_timeline(catalog, request) {
                Ok(blocks) => return Ok(blocks),
                Err(error) => first_error = first_error.or(Some(error)),
            }
        }
        Err(first_error.unwrap_or_else(|| ArchiveError::Empty {
            url: self.store.base_url().to_owned(),
        }))
    }

    fn read_timeline(
        &self,
        catalog: &Catalog,
        request: &Request<'_>,
    ) -> Result<Vec<EncryptedBlock>, ArchiveError> {
        let PrunedRange {
            from, until, anchor, ..
        } = request.range;
        let mut decryptor = BlockDecryptor::new(request.keys.clone());
        let mut accept = |header: &Header, ciphertext: &Bytes| -> Result<EncryptedBlock, Damage> {
            let is_other_block =
                header.height == *from && request.hash.is_some_and(|hash| hash != header.hash);
            if is_other_block
                || (header.shard, header.epoch, header.writer) != (anchor.shard, anchor.epoch, anchor.writer)
            {
                return Err(Damage::HashMismatch);
            }
            decryptor.authenticate(header, ciphertext)?;
            Ok(EncryptedBlock {
                header: header.clone(),
                bytes: [&header.encode()[..], &ciphertext[..]].concat(),
            })
        };
        let mut scan = Scan::on_demand(&self.store, catalog, &self.scan_state, *from, *until);
        let first = scan.next_with(&mut accept).expect("the range is not empty")?;
        let mut bytes = first.bytes.len();
        let mut blocks = vec![first];
        while bytes < READ_BYTES_MAX
            && let Some(Ok(block)) = scan.next_with(&mut accept)
        {
            bytes += block.bytes.len();
            blocks.push(block);
        }
        Ok(blocks)
    }
}
