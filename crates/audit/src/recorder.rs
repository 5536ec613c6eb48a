//! Collects records in memory, and counts anonymous refusals so that strangers cannot fill the journal.

use crate::{SECOND_NS, Trail, lock};
use evidence::record::{NODE_STOPPED, OK, Record, Subject};
use ipnet::IpNet;
use std::collections::{BTreeSet, HashMap};
use std::net::IpAddr;
use std::sync::atomic::Ordering;

const MINUTE_NS: u64 = 60 * SECOND_NS;
/// Further networks of a minute are counted together, without an address.
const COUNTERS_MAX: usize = 1_000;
const SUBJECTS_PER_COUNTER_MAX: usize = 16;
/// A counter is written once before its minute ends when it gets this far, so that an attack shows at once.
const EARLY_COUNT: u32 = 20;
/// A chunk ends at the first record that takes it beyond this size.
const CHUNK_BYTES: usize = 1 << 20;
/// If the spool cannot be written, further records are lost.
pub(crate) const MEMORY_BYTES_MAX: u64 = 64 << 20;

#[derive(Default)]
pub(crate) struct Recorder {
    /// Encoded records that are not in the spool yet.
    pub chunks: Vec<Vec<u8>>,
    has_recorded: bool,
    minute: u64,
    counters: HashMap<CounterKey, Counter>,
}

/// The network, the operation and the outcome.
type CounterKey = (Option<IpAddr>, String, String);

#[derive(Default)]
struct Counter {
    total: u32,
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
        let bytes = self.end_minute(record.time);
        // Whoever has an IPv6 address can choose any other one in its /64.
        let network = record.address.map(|address| network_of(address, (32, 64)).addr());
        let mut key = (network, record.operation.to_owned(), record.outcome.to_owned());
        if self.counters.len() >= COUNTERS_MAX && !self.counters.contains_key(&key) {
            key.0 = None;
        }
        let counter = self.counters.entry(key.clone()).or_default();
        counter.total = counter.total.saturating_add(1);
        counter.unwritten = counter.unwritten.saturating_add(1);
        counter.last_time = record.time;
        let room = SUBJECTS_PER_COUNTER_MAX - counter.subjects.len();
        counter.subjects.extend(record.subjects.iter().take(room));
        let early = (counter.total == EARLY_COUNT).then(|| counter.take(&key));
        bytes + early.map_or(0, |record| self.push(&record))
    }

    /// Writes the counters if `now` is in a later minute than they are.
    pub(crate) fn end_minute(&mut self, now: u64) -> u64 {
        if now / MINUTE_NS <= self.minute {
            return 0;
        }
        self.minute = now / MINUTE_NS;
        let unwritten = std::mem::take(&mut self.counters)
            .into_iter()
            .filter(|(_, it)| it.unwritten > 0);
        unwritten
            .map(|(key, mut counter)| self.push(&counter.take(&key)))
            .sum()
    }
}

impl Counter {
    fn take<'a>(&mut self, (address, operation, outcome): &'a CounterKey) -> Record<'a> {
        Record {
            time: self.last_time,
            operation,
            outcome,
            address: *address,
            count: std::mem::take(&mut self.unwritten),
            subjects: std::mem::take(&mut self.subjects).into_iter().collect(),
            ..Record::default()
        }
    }
}

impl Trail {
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
        let closing = Record {
            time: node::SystemClock::wall_clock_now().0,
            operation: NODE_STOPPED,
            outcome: OK,
            count: 1,
            ..Record::default()
        };
        self.add(|recorder| {
            let bytes = recorder.end_minute(u64::MAX);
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
                time: MINUTE_NS + u64::from(index),
                operation: "login",
                outcome: "API-0024",
                address: Some(IpAddr::V4((0x7f00_0000 + address).into())),
                ..Record::default()
            });
        }
        recorder.end_minute(2 * MINUTE_NS);
        let bytes = recorder.chunks.concat();
        let records = decode_all(&bytes).unwrap();
        assert_eq!(records.len(), COUNTERS_MAX + 3);
        assert_eq!(records.iter().map(|it| it.count).sum::<u32>(), 50_000);
    }
}
