//! Keeps records on the node's disk until the writer has committed them.
//!
//! A batch is one file, named by its stream and sequence number. It is a series of frames, each a length and an
//! encrypted chunk of records. The replicated state ignores a batch that it already has, so sending one again is safe.

use crate::recorder::{MEMORY_BYTES_MAX, network_of};
use crate::{SECOND_NS, Trail, lock, random_bytes};
use controls_state::{Action, AuditBatch};
use ledger::TimestampNs;
use metrics::Exposition;
use node::{SubmitError, SystemClock};
use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, File};
use std::io::{self, Write};
use std::path::PathBuf;
use std::sync::atomic::{AtomicU64, Ordering};

/// Beyond this, reads of the books are refused.
const SPOOL_BYTES_MAX: u64 = 1 << 30;
const BATCH_BYTES: u64 = 1 << 20;
/// A user's network is the /24 or the /48 around their address, which survives a new DHCP lease.
pub(crate) const USER_NETWORK_BITS: (u8, u8) = (24, 48);

/// A stream and a sequence number.
type BatchId = (u64, u64);

/// The records of one node on their way to the writer.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Batch {
    pub(crate) id: BatchId,
    pub(crate) node: String,
    pub(crate) records: Vec<u8>,
}

impl Batch {
    /// The form in which a follower sends the batch to the writer.
    #[must_use]
    pub fn encode(&self) -> Vec<u8> {
        [
            format!("{} {} {}\n", self.id.0, self.id.1, self.node).as_bytes(),
            &self.records,
        ]
        .concat()
    }

    /// Parses the output of [`Batch::encode`].
    #[must_use]
    pub fn decode(bytes: &[u8]) -> Option<Self> {
        let end = bytes.iter().position(|byte| *byte == b'\n')?;
        let mut fields = std::str::from_utf8(&bytes[..end]).ok()?.splitn(3, ' ');
        Some(Self {
            id: (fields.next()?.parse().ok()?, fields.next()?.parse().ok()?),
            node: fields.next()?.to_owned(),
            records: bytes[end + 1..].to_vec(),
        })
    }
}

#[derive(Default)]
pub(crate) struct Backlog {
    pub memory_bytes: AtomicU64,
    pub lost_records: AtomicU64,
    spool_bytes: AtomicU64,
    /// When the spool was last empty, or 0 if it is empty.
    waiting_since_ns: AtomicU64,
}

impl Backlog {
    /// How long records have been waiting without any being committed.
    pub(crate) fn waiting_s(&self, now: TimestampNs) -> u64 {
        let since = Some(self.waiting_since_ns.load(Ordering::Relaxed)).filter(|since| *since > 0);
        since.map_or(0, |since| now.0.saturating_sub(since) / SECOND_NS)
    }

    pub(crate) fn write_metrics(&self, exposition: &mut Exposition, now: TimestampNs) {
        let bytes = self.spool_bytes.load(Ordering::Relaxed) + self.memory_bytes.load(Ordering::Relaxed);
        exposition
            .gauge(
                "shanraq_audit_backlog_bytes",
                "Audit records of this node that are not committed yet.",
            )
            .value(bytes);
        exposition
            .gauge(
                "shanraq_audit_backlog_seconds",
                "How long audit records have been waiting without any being committed.",
            )
            .value(self.waiting_s(now));
        exposition
            .counter(
                "shanraq_audit_lost_records_total",
                "Audit records that fitted neither the spool nor memory.",
            )
            .value(self.lost_records.load(Ordering::Relaxed));
    }
}

pub(crate) struct Spool {
    directory: PathBuf,
    /// The size of each batch. `None` until the directory has been listed.
    batches: Option<BTreeMap<BatchId, u64>>,
    /// The last batch of this process, and its file while that is still being written.
    last_id: BatchId,
    open_file: Option<File>,
    is_failing: bool,
    /// Takes the place of the files in a view of the past.
    pub(crate) offline: Option<crate::OfflineLog>,
}

impl Spool {
    pub(crate) fn new(directory: PathBuf) -> Self {
        // Streams sort by their start, and the random bits tell nodes apart that start at once.
        let stream = SystemClock::wall_clock_now().0 ^ u64::from(u32::from_le_bytes(random_bytes()) >> 8);
        Self {
            directory,
            batches: None,
            last_id: (stream, 0),
            open_file: None,
            is_failing: false,
            offline: None,
        }
    }

    fn path(&self, (stream, sequence): BatchId) -> PathBuf {
        self.directory.join(format!("{stream}-{sequence}"))
    }

    fn batches(&mut self) -> &mut BTreeMap<BatchId, u64> {
        let parse = |file: fs::DirEntry| {
            let name = file.file_name().into_string().ok()?;
            let (stream, sequence) = name.split_once('-')?;
            Some((
                (stream.parse().ok()?, sequence.parse().ok()?),
                file.metadata().ok()?.len(),
            ))
        };
        let list = || {
            fs::read_dir(&self.directory)
                .into_iter()
                .flatten()
                .flatten()
                .filter_map(parse)
                .collect()
        };
        self.batches.get_or_insert_with(list)
    }

    fn append(&mut self, frame: &[u8]) -> io::Result<()> {
        let id = self.last_id;
        // After a failure the file may end in a torn frame, so it is not appended to again.
        let mut file = match self
            .open_file
            .take()
            .filter(|_| self.batches().get(&id) < Some(&BATCH_BYTES))
        {
            Some(file) => file,
            None => {
                fs::create_dir_all(&self.directory)?;
                let file = File::create(self.path((id.0, id.1 + 1)))?;
                file_sync(&self.directory)?;
                self.last_id.1 += 1;
                file
            }
        };
        let id = self.last_id;
        *self.batches().entry(id).or_default() += frame.len() as u64;
        file.write_all(&[&(frame.len() as u32).to_le_bytes()[..], frame].concat())?;
        file.sync_data()?;
        self.open_file = Some(file);
        Ok(())
    }
}

fn file_sync(path: &std::path::Path) -> io::Result<()> {
    File::open(path)?.sync_all()
}

impl Trail {
    /// Whether so many records are waiting that no further reads should be served. Does not block.
    #[must_use]
    pub fn is_backlog_full(&self) -> bool {
        self.backlog.spool_bytes.load(Ordering::Relaxed) >= SPOOL_BYTES_MAX
            || self.backlog.memory_bytes.load(Ordering::Relaxed) >= MEMORY_BYTES_MAX / 2
    }

    /// Whether [`Trail::sync_records`] has anything to do. Does not block.
    #[must_use]
    pub fn has_unsynced_records(&self) -> bool {
        let bytes = lock(&self.recorder).write_counters(SystemClock::wall_clock_now().0);
        self.backlog.memory_bytes.fetch_add(bytes, Ordering::Relaxed) + bytes > 0
    }

    /// Makes the records in memory durable.
    /// Returns false if the spool cannot be written.
    pub fn sync_records(&self) -> bool {
        let mut spool = lock(&self.spool);
        let mut chunks = std::mem::take(&mut lock(&self.recorder).chunks).into_iter();
        while let Some(chunk) = chunks.next() {
            let appended = match &mut spool.offline {
                Some(log) => log.store(&chunk),
                None => spool.append(&self.node.encrypt_metadata(&chunk)),
            };
            let was_failing = std::mem::replace(&mut spool.is_failing, appended.is_err());
            if let Err(error) = appended {
                if !was_failing {
                    tracing::error!(code = "AUD-0020", %error, "cannot write audit records to the spool");
                }
                lock(&self.recorder)
                    .chunks
                    .splice(..0, std::iter::once(chunk).chain(chunks));
                break;
            }
            self.backlog
                .memory_bytes
                .fetch_sub(chunk.len() as u64, Ordering::Relaxed);
        }
        self.update_backlog(&mut spool, false);
        !spool.is_failing
    }

    fn update_backlog(&self, spool: &mut Spool, has_progressed: bool) {
        let bytes: u64 = spool.batches().values().sum();
        self.backlog.spool_bytes.store(bytes, Ordering::Relaxed);
        let since = match self.backlog.waiting_since_ns.load(Ordering::Relaxed) {
            _ if bytes == 0 && !spool.is_failing => 0,
            since if since > 0 && !has_progressed => since,
            _ => SystemClock::wall_clock_now().0,
        };
        self.backlog.waiting_since_ns.store(since, Ordering::Relaxed);
    }

    /// Closes the batch that is being written, and returns how many batches wait to be committed.
    pub fn close_batch(&self) -> usize {
        let mut spool = lock(&self.spool);
        spool.open_file = None;
        self.update_backlog(&mut spool, false);
        spool.batches().len()
    }

    /// The oldest batch that is not committed. It stays in the spool until [`Trail::remove_batch`].
    pub fn oldest_batch(&self) -> Option<Batch> {
        let mut spool = lock(&self.spool);
        let id = *spool.batches().keys().next()?;
        if id == spool.last_id {
            spool.open_file = None;
        }
        let path = spool.path(id);
        drop(spool);
        let (node, records) = (self.name.clone(), self.read_records(&path));
        Some(Batch { id, node, records })
    }

    pub(crate) fn for_each_spooled(&self, mut visit: impl FnMut(&evidence::record::Record<'_>)) {
        let ids: Vec<BatchId> = lock(&self.spool).batches().keys().copied().collect();
        for id in ids {
            let path = lock(&self.spool).path(id);
            let bytes = self.read_records(&path);
            for record in evidence::record::decode_all(&bytes).unwrap_or_default() {
                visit(&record);
            }
        }
    }

    fn read_records(&self, path: &std::path::Path) -> Vec<u8> {
        let bytes = fs::read(path).unwrap_or_else(|error| {
            tracing::error!(code = "AUD-0020", %error, "a batch of audit records is unreadable, and is lost");
            self.backlog.lost_records.fetch_add(1, Ordering::Relaxed);
            Vec::new()
        });
        let (mut rest, mut records) = (&bytes[..], Vec::new());
        // A crash can leave a torn frame at the end.
        while let Some((length, tail)) = rest.split_first_chunk()
            && let Some((frame, tail)) = tail.split_at_checked(u32::from_le_bytes(*length) as usize)
            && let Ok(Some(chunk)) = self.node.decrypt_metadata(Some(frame.into()))
        {
            records.extend(chunk);
            rest = tail;
        }
        records
    }

    /// Removes a batch that the writer has committed.
    pub fn remove_batch(&self, batch: &Batch) {
        let mut spool = lock(&self.spool);
        spool.batches().remove(&batch.id);
        // If the file stays, the next start sends it again.
        let _ = fs::remove_file(spool.path(batch.id));
        self.update_backlog(&mut spool, true);
    }

    /// Commits a batch of any node. Only the writer can.
    ///
    /// # Errors
    /// [`SubmitError`].
    pub fn commit_batch(&self, batch: &Batch) -> Result<(), SubmitError> {
        let records = evidence::record::decode_all(&batch.records);
        let records = records.ok_or(SubmitError::Invalid("the audit records are malformed"))?;
        // An empty batch is skipped, so that the gap in the sequence shows the loss.
        let Some(oldest_at) = records.iter().map(|record| record.time).min() else {
            return Ok(());
        };
        let identified = records.iter().filter(|record| record.user != 0);
        let users: BTreeSet<_> = identified
            .filter_map(|it| Some((it.user, network_of(it.address?, USER_NETWORK_BITS))))
            .collect();
        let description = AuditBatch {
            node: batch.node.clone(),
            stream: batch.id.0,
            sequence: batch.id.1,
            oldest_at,
            users: users
                .into_iter()
                .map(|(user, network)| (user, network.to_string()))
                .collect(),
        };
        self.submit_command(controls_state::Command {
            attachment: batch.records[..].into(),
            ..controls_state::Command::new(0, Action::Audit(description))
        })
    }
}
