//! The node as the edges see it. Owns: its beginning, its end, and when a read may answer.

#[cfg(test)]
mod bounds_tests;
mod feed;
mod origins;
mod queries;
mod schedule;
mod supply;
#[cfg(test)]
mod supply_tests;

pub use feed::Feed;

use crate::Clock as _;
use crate::answer::PendingReply;
use crate::clock::SystemClock;
use crate::health::Places;
use crate::inbox::Room;
use crate::metadata::MetadataSealer;
use crate::reads::{Read, WholeLedger};
use crate::recent::SealedFeed;
use crate::recovery::{Layout, OpenJournal, Reading, Source, recover};
use crate::running::{Beginning, LostTerm, Outside, Running, start};
use crate::shared::Shared;
use crate::shares::Share;
use crate::{
    Bounds, NodeError, NodeOptions, Preconditions, ReadError, Reply, Request, RequestBody, Status,
    SubmitError, trial,
};
use access::{Access, Change, ChangeResult};
use history::Reader;
use journal::{BlockReader, Term, WriterId};
use ledger::{ActorId, Height, Sealed};
use std::path::Path;
use std::sync::atomic::Ordering;
use std::sync::{Arc, Mutex, MutexGuard, RwLock};
use std::time::{Duration, Instant};
use storage::{DirectoryLock, FileSystem, KeyRing, Storage};
use supply::Supplied;
use tokio::sync::oneshot;

/// How often it is tried to make the first administrator.
const BEGINNING_PAUSE: Duration = Duration::from_millis(50);
/// When to ask again while the journal is silent.
const SILENT_RETRY: Duration = Duration::from_millis(200);

/// A running node; cheap to clone. [`Node::stop`] ends it; dropping the last handle without it leaves the work
/// to recovery, as a crash would.
#[derive(Clone)]
pub struct Node {
    inner: Arc<Inner>,
}

struct Inner {
    shared: Arc<Shared>,
    reader: Reader,
    /// Of the journal that is followed, or written.
    journal: Arc<JournalReader>,
    /// With what blocks are sealed.
    keys: KeyRing,
    metadata: MetadataSealer,
    /// What blocks are stamped with.
    clock: Arc<SystemClock>,
    supplied: Mutex<Supplied>,
    origins: Arc<Mutex<origins::Origins>>,
    places: Places,
    /// Held by a promotion from its beginning to its end.
    promoting: Mutex<()>,
    running: Mutex<Option<Running>>,
}

/// The reader of the journal that is followed, or written, for those who are to see it change.
struct JournalReader(RwLock<Arc<dyn BlockReader>>);

impl JournalReader {
    fn new(reader: Arc<dyn BlockReader>) -> Self {
        Self(RwLock::new(reader))
    }

    fn get(&self) -> Arc<dyn BlockReader> {
        self.0.read().expect("no thread panics with the reader").clone()
    }

    fn set(&self, reader: Arc<dyn BlockReader>) {
        *self.0.write().expect("no thread panics with the reader") = reader;
    }
}

impl Node {
    /// Opens the data directory with the journal in it, recovers and writes. `progress` is told height and head during a
    /// replay.
    ///
    /// # Errors
    /// [`NodeError`]; nothing was changed except that a torn tail may have been cut.
    pub fn open(options: &NodeOptions, progress: impl FnMut(Height, Height)) -> Result<Self, NodeError> {
        let lock = lock(&options.directory)?;
        let storage: Arc<dyn Storage> = Arc::new(FileSystem);
        let opened = OpenJournal::local(&storage, options)?;
        let (source, writer) = (opened.source(), WriterId(random_u128()));
        let beginning = Beginning::Writing {
            term: Term {
                epoch: source.head.epoch + 1,
                writer,
            },
            journal: opened.journal,
            preparer: opened.preparer,
        };
        Self::start(options, storage, lock, &source, beginning, progress)
    }

    /// Recovers from a journal that is elsewhere, and follows its writer: it is told of every further block by
    /// [`Node::supply`], answers reads as of the last one, and takes no writes until [`Node::promote`]. The data directory
    /// holds nothing that cannot be made anew. Blocking; not to be called on a runtime's worker.
    ///
    /// # Errors
    /// [`NodeError`].
    pub fn follow(
        options: &NodeOptions,
        source: &Source,
        lost_term: LostTerm,
        progress: impl FnMut(Height, Height),
    ) -> Result<Self, NodeError> {
        Self::follow_on(Arc::new(FileSystem), options, source, lost_term, progress)
    }

    /// The same where the files of the data directory may be elsewhere.
    ///
    /// # Errors
    /// [`NodeError`].
    pub fn follow_on(
        storage: Arc<dyn Storage>,
        options: &NodeOptions,
        source: &Source,
        lost_term: LostTerm,
        progress: impl FnMut(Height, Height),
    ) -> Result<Self, NodeError> {
        let lock = lock(&options.directory)?;
        let beginning = Beginning::Following { lost_term };
        Self::start(options, storage, lock, source, beginning, progress)
    }

    fn start(
        options: &NodeOptions,
        storage: Arc<dyn Storage>,
        lock: DirectoryLock,
        source: &Source,
        beginning: Beginning,
        progress: impl FnMut(Height, Height),
    ) -> Result<Self, NodeError> {
        let history_options = history::Options {
            flush_rows: options.index_flush_rows,
            ..history::Options::default()
        };
        let (seed, reading) = (random_u64(), Reading::Ahead);
        let recovered = recover(
            storage.clone(),
            options,
            source,
            history_options,
            seed,
            reading,
            progress,
        )?;
        let shared = Arc::new(Shared::new(options, &recovered));
        match &beginning {
            Beginning::Writing { term, .. } => shared.epoch.store(term.epoch, Ordering::Relaxed),
            Beginning::Following { .. } => shared.inbox.set_follows(true),
        }
        let clock = Arc::new(SystemClock::default());
        let inner = Inner {
            shared: shared.clone(),
            clock: clock.clone(),
            reader: recovered.reader.clone(),
            journal: Arc::new(JournalReader::new(source.blocks.clone())),
            keys: source.keys.clone(),
            metadata: MetadataSealer::new(source.keys.clone()),
            supplied: Mutex::new(Supplied::up_to(recovered.head)),
            origins: Arc::default(),
            places: Places {
                directory: options.directory.clone(),
                key_file: Layout::new(options).keys,
            },
            promoting: Mutex::new(()),
            running: Mutex::new(Some(start(
                Outside { storage, clock, lock },
                options,
                recovered,
                &source.keys,
                beginning,
                shared,
            )?)),
        };
        Ok(Self {
            inner: Arc::new(inner),
        })
    }

    pub(crate) fn places(&self) -> &Places {
        &self.inner.places
    }

    /// Why it could take no writes even if it were the writer, of its own disk or index; none when it could.
    pub(crate) fn obstacle(&self) -> Option<&'static str> {
        self.inner.shared.obstacle()
    }

    /// What this node stamps blocks with, for as long as it writes.
    #[must_use]
    pub fn clock(&self) -> &SystemClock {
        &self.inner.clock
    }

    /// The journal that is followed, or written.
    #[must_use]
    pub fn blocks(&self) -> Arc<dyn BlockReader> {
        self.inner.journal.get()
    }

    /// Adds up every ledger at one height. Blocking, for as long as there are accounts; the sequencer is held up no longer than
    /// by a snapshot.
    ///
    /// # Errors
    /// [`ReadError::Unavailable`] when the node stops.
    pub fn check_books(&self) -> Result<trial::BooksCheck, ReadError> {
        let (sender, receiver) = oneshot::channel();
        let asked = self.inner.shared.inbox.read(Read::Whole(sender));
        asked.map_err(|_| ReadError::Unavailable)?;
        let state: WholeLedger = receiver.blocking_recv().map_err(|_| ReadError::Unavailable)?;
        Ok(trial::check(&state))
    }

    /// Returns a time up to which everything that this node has stamped is final. Blocks until the blocks in progress are.
    ///
    /// # Errors
    /// [`ReadError::Unavailable`] when the node stops.
    pub fn settled_time(&self) -> Result<ledger::TimestampNs, ReadError> {
        let now = self.clock().now();
        // This read is answered only with the open block, and the sequencer reads its clock after it takes up reads.
        let (sender, receiver) = oneshot::channel();
        let asked = self.inner.shared.inbox.read(Read::Scheduled(Vec::new(), sender));
        asked.map_err(|_| ReadError::Unavailable)?;
        receiver.blocking_recv().map_err(|_| ReadError::Unavailable)?;
        Ok(now)
    }

    /// Takes no more requests, answers those taken in, writes the index out and ends the threads. Nothing is lost.
    /// Blocking; call it off the runtime's workers.
    pub fn stop(&self) {
        self.stop_answering();
        // Whoever stops it at the same time waits until it has ended.
        let mut running = self.running();
        if let Some(running) = running.take() {
            running.join();
        }
    }

    /// The first part of [`Node::stop`]: takes no more requests and answers those taken in. From then on nothing is appended, so
    /// another node may write, while this one still finishes what it does for its own disk. Blocking.
    pub fn stop_answering(&self) {
        if let Some(running) = self.running().as_mut() {
            self.inner.shared.stopping.store(true, Ordering::Relaxed);
            self.inner.shared.inbox.stop();
            running.join_answers();
        }
    }

    fn running(&self) -> MutexGuard<'_, Option<Running>> {
        self.inner.running.lock().expect("no thread panics with the node")
    }

    /// Enqueues a request; the order of calls is the order of commands. The receiver gets the answer
    /// once it is final.
    ///
    /// # Errors
    /// What refuses it at once: [`SubmitError::Overloaded`], `Unavailable`, `StorageFull`, `Invalid`.
    pub fn submit(&self, request: Request) -> Result<PendingReply, SubmitError> {
        self.submit_for(Share::default(), request, None)
    }

    /// [`Node::submit`] on somebody's account: while more is asked than the node can do, callers share it, and the order is that of
    /// each caller's calls. If a precondition fails, the answer is [`SubmitError::KeyTaken`] or
    /// [`SubmitError::Outdated`], and nothing is done.
    ///
    /// # Errors
    /// As [`Node::submit`].
    pub fn submit_for(
        &self,
        share: Share,
        request: Request,
        preconditions: Option<Preconditions>,
    ) -> Result<PendingReply, SubmitError> {
        if self.inner.shared.journal_is_silent() {
            return Err(SubmitError::Unavailable {
                retry_after: SILENT_RETRY,
            });
        }
        self.inner
            .shared
            .inbox
            .submit_for(share, request, preconditions.map(Box::new))
    }

    /// [`Node::submit`] and the wait for its answer, up to the deadline.
    ///
    /// # Errors
    /// [`SubmitError`].
    pub async fn call(&self, request: Request) -> Result<Reply, SubmitError> {
        let deadline = request.deadline;
        let receiver = self.submit(request)?;
        let answer = match deadline {
            None => receiver.await,
            Some(deadline) => match tokio::time::timeout_at(deadline.into(), receiver).await {
                Ok(answer) => answer,
                Err(_) => return Err(SubmitError::Unknown),
            },
        };
        answer.unwrap_or(Err(SubmitError::Unknown))
    }

    /// Encrypts metadata (JSON text of at most 4 KiB) deterministically under the metadata key.
    #[must_use]
    pub fn seal_metadata(&self, json: &[u8]) -> Sealed {
        self.inner.metadata.seal(json)
    }

    /// Whether metadata may have been sealed under another key than the current one.
    #[must_use]
    pub fn has_other_keys(&self) -> bool {
        self.inner.metadata.has_others()
    }

    /// Metadata as each of the other keys seals it: a request that was sent before the current key was made held one of these.
    #[must_use]
    pub fn as_other_keys_seal(&self, json: &[u8]) -> Vec<Sealed> {
        self.inner.metadata.as_others_seal(json)
    }

    /// This writer's final blocks from a height on, as they were sealed, as far as they are at hand.
    #[must_use]
    pub fn sealed_feed(&self, from: Height) -> SealedFeed {
        let shared = &self.inner.shared;
        SealedFeed::new(
            shared.recent.clone(),
            self.blocks(),
            shared.durable.subscribe(),
            from,
        )
    }

    /// Waits until every block up to that one is applied here. Cancel safe.
    pub async fn reached(&self, height: Height) {
        let mut durable = self.inner.shared.durable.subscribe();
        // The sender lives as long as the node.
        let _ = durable.wait_for(|durable| *durable >= height).await;
    }

    /// Waits until a block is final that was not on its way to the journal yet when this is called. At a writer this proves that
    /// nobody else had written before the call: a block is final only where the one before is of the same term. Cancel safe.
    pub async fn appended_anew(&self) {
        let last = *self.inner.shared.durable.borrow();
        // The next one may be under way; the one after it sets out when that is final.
        self.reached(Height(last.0 + 2)).await;
    }

    /// How the node is.
    #[must_use]
    pub fn status(&self) -> Status {
        let shared = &self.inner.shared;
        let reason = if shared.inbox.stopping() {
            "the node stops"
        } else if shared.inbox.follows() {
            "the node follows another writer"
        } else if shared.inbox.storage_full() {
            "storage is full"
        } else if shared.journal_is_silent() {
            "the journal does not answer, or too few have a copy"
        } else {
            ""
        };
        Status {
            writable: reason.is_empty(),
            reason: reason.to_owned(),
            follows: shared.inbox.follows(),
            height: *shared.durable.borrow(),
            indexed: *shared.indexed.borrow(),
            epoch: shared.epoch.load(Ordering::Relaxed),
            rules_version: self.rules_version(),
        }
    }

    /// The version of the rules in force.
    #[must_use]
    pub fn rules_version(&self) -> u32 {
        self.inner.shared.rules_version.load(Ordering::Relaxed)
    }

    /// Who may use the ledger, after the last final block that this node has.
    #[must_use]
    pub fn access(&self) -> Arc<Access> {
        let access = self.inner.shared.access.load_full();
        match !access.is_closed() && self.inner.shared.begins_closed.load(Ordering::Relaxed) {
            true => Arc::new(access.closed()),
            false => access,
        }
    }

    /// Lets nobody in before there is an administrator.
    pub fn let_nobody_in(&self) {
        self.inner.shared.begins_closed.store(true, Ordering::Relaxed);
    }

    /// Sees that there is an administrator, who is made by `changes`, sent until they are in force: by this node once it
    /// writes, or by another. Blocking.
    ///
    /// # Errors
    /// What the ledger says against these changes.
    pub fn begin_closed(&self, changes: &[Change]) -> Result<(), String> {
        while !self.inner.shared.access.load().is_closed() && !self.is_stopping() {
            let request = Request {
                actor: ActorId(0),
                body: RequestBody::ChangeAccess(changes.to_vec()),
                deadline: None,
            };
            let answer = self.submit(request).map(PendingReply::blocking_recv);
            match answer {
                Ok(Ok(Ok(Reply::Access(ChangeResult::Done)))) => return Ok(()),
                Ok(Ok(Ok(Reply::Access(refused)))) => return Err(refused.to_string()),
                // It does not write, or not yet.
                _ => std::thread::sleep(BEGINNING_PAUSE),
            }
        }
        Ok(())
    }

    /// The keys that blocks are sealed with: for whoever derives others from them.
    #[must_use]
    pub fn keys(&self) -> &KeyRing {
        &self.inner.keys
    }

    /// Changes how much it takes in, from the next request on.
    pub fn set_bounds(&self, bounds: &Bounds) {
        let shared = &self.inner.shared;
        shared.bounds.set(bounds);
        // What waits for the index may not have to any more.
        shared.inbox.wake();
    }

    /// For how long a block has been under way to the journal; none when none is.
    #[must_use]
    pub fn appends_for(&self) -> Option<Duration> {
        self.inner.shared.appends_for()
    }

    /// Whether the journal has no room for the block that this node tries to append.
    #[must_use]
    pub fn journal_is_full(&self) -> bool {
        self.inner.shared.inbox.is_full(Room::Journal)
    }

    /// When an append was acknowledged last as far as this node knows: when its own last block became durable, or when the writer
    /// had made one that came within a second. None before the first since the start.
    #[must_use]
    pub fn last_block(&self) -> Option<Instant> {
        self.inner.shared.last_block.get()
    }

    /// Whether it takes no more requests because it was told to stop.
    #[must_use]
    pub fn is_stopping(&self) -> bool {
        self.inner.shared.inbox.stopping()
    }

    /// Writes all metrics.
    pub fn write_metrics(&self, text: &mut metrics::Exposition) {
        crate::metrics::write(&self.inner.shared, text);
    }
}

/// Takes the lock of a data directory, and refuses one that is only partly filled.
pub(crate) fn lock(directory: &Path) -> Result<DirectoryLock, NodeError> {
    let lock = DirectoryLock::acquire(directory);
    Layout::new(&NodeOptions::new(directory)).require_complete()?;
    lock.map_err(|source| match source.kind() {
        std::io::ErrorKind::WouldBlock => NodeError::Locked {
            path: directory.to_owned(),
        },
        _ => NodeError::File {
            path: directory.to_owned(),
            source,
        },
    })
}

fn random_u128() -> u128 {
    let mut bytes = [0; 16];
    aws_lc_rs::rand::fill(&mut bytes).expect("the system's random generator works");
    u128::from_le_bytes(bytes)
}

pub(crate) fn random_u64() -> u64 {
    random_u128() as u64
}
