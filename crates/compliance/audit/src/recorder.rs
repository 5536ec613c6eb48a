//! Collects records in memory, and counts anonymous refusals so that strangers cannot fill the journal.

use crate::{AuditError, SECOND_NS, Trail, lock};
use evidence::record::{NODE_STARTED, NODE_STOPPED, OK, PARQUET_EXPORT_ENABLED, Record, Subject};
use ipnet::IpNet;
use std::collections::{BTreeSet, HashMap};
use std::net::IpAddr;
use std::sync::atomic::Ordering;

/// Further networks of a minute are counted together, without an address.
const COUNTERS_MAX: usize = 1_000;
/// Further counters of a minute do not name a key.
const KEYED_COUNTERS_MAX: usize = 200;
/// Further ids continue in another record, so that a batch stays small enough to be sent.
const SUBJECTS_PER_RECORD_MAX: usize = 32_768;
const SUBJECTS_PER_COUNTER_MAX: usize = 16;
/// Counters are written every second, until a minute has this many such records. The rest waits for its end.
const EARLY_RECORDS_MAX: usize = 300;
/// A chunk ends at the first record that takes it beyond this size.
const CHUNK_BYTES: usize = 1 << 20;
/// If the spool cannot be written, further records are lost.
pub(crate) const MEMORY_BYTES_MAX: u64 = 64 << 20;

#[derive(Default)]
pub(crate) struct Recorder {
    /// Encoded records that are not in the spool yet.
    pub chunks: Vec<Vec<u8>>,
    has_recorded: bool,
    /// When the counters were last looked at, in seconds since the epoch.
    second: u64,
    early_records: usize,
    counters: HashMap<CounterKey, Counter>,
}

/// The network, the operation, the outcome, and the id of the key that was presented.
type CounterKey = (Option<IpAddr>, String, String, String);

#[derive(Default)]
struct Counter {
    unwritten: u32,
    last_time: u64,
    subjects: BTreeSet<Subject>,
}

/// The network around an address, with these prefix lengths for IPv4 and IPv6.
pub(crate) fn network_of(address: IpAddr, (v4_bits, v6_bits): (u8, u8)) -> IpNet {
    let address = address.to_canonical();
    let network = IpNet::new(address, if address.is_ipv4() { v4_bits } else { v6_bits });
    network.expect("the prefix length is valid").trunc()
}

impl Recorder {
    /// Returns the number of bytes that were added.
    fn push(&mut self, record: &Record<'_>) -> u64 {
        if record.subjects.len() > SUBJECTS_PER_RECORD_MAX {
            let mut bytes = 0;
            for (index, subjects) in record.subjects.chunks(SUBJECTS_PER_RECORD_MAX).enumerate() {
                bytes += self.push(&Record {
                    count: if index == 0 { record.count } else { 0 },
                    subjects: subjects.into(),
                    ..*record
                });
            }
            return bytes;
        }
        if self.chunks.last().is_none_or(|chunk| chunk.len() >= CHUNK_BYTES) {
            self.chunks.push(Vec::new());
        }
        let chunk = self.chunks.last_mut().expect("there is a chunk");
        let length_before = chunk.len();
        record.encode(chunk);
        self.has_recorded = true;
        (chunk.len() - length_before) as u64
    }

    fn count(&mut self, record: &Record<'_>) -> u64 {
        let bytes = self.write_counters(record.time);
        // Whoever has an IPv6 address can choose any other one in its /64.
        let network = record.address.map(|address| network_of(address, (32, 64)).addr());
        let mut key = (
            network,
            record.operation.to_owned(),
            record.outcome.to_owned(),
            record.credential.to_owned(),
        );
        // Invented key ids must not use up the counters that tell networks apart.
        if self.counters.len() >= KEYED_COUNTERS_MAX && !self.counters.contains_key(&key) {
            key.3.clear();
        }
        if self.counters.len() >= COUNTERS_MAX && !self.counters.contains_key(&key) {
            key.0 = None;
        }
        let counter = self.counters.entry(key).or_default();
        counter.unwritten = counter.unwritten.saturating_add(1);
        counter.last_time = record.time;
        let room = SUBJECTS_PER_COUNTER_MAX - counter.subjects.len();
        counter.subjects.extend(record.subjects.iter().take(room));
        bytes
    }

    /// Writes the counters that are due at `now`, and returns the number of bytes that were added.
    pub(crate) fn write_counters(&mut self, now: u64) -> u64 {
        let second = now / SECOND_NS;
        if second <= self.second {
            return 0;
        }
        let is_new_minute = second / 60 > std::mem::replace(&mut self.second, second) / 60;
        let mut counters = std::mem::take(&mut self.counters);
        let mut bytes = 0;
        for (key, counter) in counters.iter_mut().filter(|(_, it)| it.unwritten > 0) {
            if is_new_minute || self.early_records < EARLY_RECORDS_MAX {
                self.early_records += 1;
                bytes += self.push(&counter.take(key));
            }
        }
        match is_new_minute {
            true => self.early_records = 0,
            false => self.counters = counters,
        }
        bytes
    }
}

impl Counter {
    fn take<'a>(&mut self, (address, operation, outcome, credential): &'a CounterKey) -> Record<'a> {
        Record {
            time: self.last_time,
            operation,
            outcome,
            credential,
            address: *address,
            count: std::mem::take(&mut self.unwritten),
            subjects: std::mem::take(&mut self.subjects).into_iter().collect(),
            ..Record::default()
        }
    }
}

fn node_record(operation: &str) -> Record<'_> {
    Record {
        time: node::SystemClock::wall_clock_now().0,
        operation,
        outcome: OK,
        count: 1,
        ..Record::default()
    }
}

impl Trail {
    /// Writes the opening record, so that even a run without requests shows in the trail. Does not block.
    pub fn record_startup(&self) {
        self.is_started.store(true, Ordering::Relaxed);
        if self.is_enabled() {
            self.record(&node_record(NODE_STARTED));
        }
    }

    /// Records that this process exports history as Parquet, at the first call while the trail is on. Returns whether the
    /// record is durable, or not needed.
    pub fn record_parquet_export(&self) -> bool {
        if !self.is_enabled() {
            return true;
        }
        if !self.has_recorded_export.swap(true, Ordering::Relaxed) {
            self.record(&node_record(PARQUET_EXPORT_ENABLED));
        }
        !self.has_unsynced_records() || self.sync_records()
    }

    /// Whether the trail is on, and this process stores records. Does not block.
    #[must_use]
    pub fn is_recording(&self) -> bool {
        self.is_offline.load(Ordering::Relaxed)
            || self.is_started.load(Ordering::Relaxed) && self.is_enabled()
    }

    /// Whether a read must call [`Trail::sync_for_read`] before it is answered. Does not block.
    #[must_use]
    pub fn syncs_before_reads(&self) -> bool {
        self.is_recording() && (self.is_offline.load(Ordering::Relaxed) || self.node.has_durable_reads())
    }

    /// Makes the records so far durable. Concurrent callers share one write.
    ///
    /// # Errors
    /// [`AuditError::NotDurable`] if that fails while [`Trail::syncs_before_reads`].
    pub fn sync_for_read(&self) -> Result<(), AuditError> {
        let may_answer = self.sync_records() || !self.syncs_before_reads();
        may_answer.then_some(()).ok_or(AuditError::NotDurable)
    }

    /// Records a request. Does not block.
    pub fn record(&self, record: &Record<'_>) {
        self.add(|recorder| recorder.push(record));
    }

    /// Counts a refused request of an unidentified client. Does not block.
    pub fn count_anonymous_refusal(&self, record: &Record<'_>) {
        self.add(|recorder| recorder.count(record));
    }

    /// Writes the counters and the closing record, whose absence shows a crash. Does not block.
    pub fn record_shutdown(&self) {
        let closing = node_record(NODE_STOPPED);
        self.add(|recorder| {
            let bytes = recorder.write_counters(u64::MAX);
            bytes
                + if recorder.has_recorded {
                    recorder.push(&closing)
                } else {
                    0
                }
        });
    }

    pub(crate) fn add(&self, write: impl FnOnce(&mut Recorder) -> u64) {
        let mut recorder = lock(&self.recorder);
        match self.backlog.memory_bytes.load(Ordering::Relaxed) < MEMORY_BYTES_MAX {
            true => self
                .backlog
                .memory_bytes
                .fetch_add(write(&mut recorder), Ordering::Relaxed),
            false => self.backlog.lost_records.fetch_add(1, Ordering::Relaxed),
        };
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use evidence::record::decode_all;

    #[test]
    fn a_flood_of_anonymous_refusals_leaves_few_records_that_count_every_request() {
        let mut recorder = Recorder::default();
        for index in 0..50_000_u32 {
            let address = if index % 2 == 0 { 1 } else { index };
            recorder.count(&Record {
                time: 60 * SECOND_NS + u64::from(index) * 1_000_000,
                operation: "login",
                outcome: "API-0024",
                address: Some(IpAddr::V4((0x7f00_0000 + address).into())),
                ..Record::default()
            });
        }
        recorder.write_counters(120 * SECOND_NS);
        let bytes = recorder.chunks.concat();
        let records = decode_all(&bytes).unwrap();
        assert!(records.len() <= COUNTERS_MAX + 1 + EARLY_RECORDS_MAX);
        assert_eq!(records.iter().map(|it| it.count).sum::<u32>(), 50_000);
    }
}
