//! The state of the simulated sites, and the main loop.

use super::checks::Observed;
use super::{RegionCanary, RegionStatistics};
use crate::{Violation, ensure};
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use regions::{Need, Pairing, Position, Record, Renewal, Standby, Writer};
use std::time::Duration;

pub(super) const STEP: Duration = Duration::from_millis(50);
/// The two regions are the sites 0 and 1, and the witness is site 2.
pub(super) const NAMES: [&str; 2] = ["east", "west"];
pub(super) const SITES: usize = 3;
pub(super) const SERVERS: usize = 3;
/// How many of a region's servers hold an acknowledged block.
pub(super) const COPIES: usize = 2;
/// Longer than a cold start, a rejoin and the pairing together.
const RECOVERY_STEPS: u64 = 8_000;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Block {
    /// Unique across regions.
    pub(super) id: u64,
    pub(super) epoch: u64,
    pub(super) written_at: Duration,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Condition {
    Running,
    /// Its processes are suspended, but its clock runs.
    Frozen,
    Down,
}

/// A request that waits at the writer's gate.
pub(super) struct Request {
    pub(super) need: Need,
    pub(super) height: u64,
    pub(super) is_read: bool,
}

/// A compare-and-swap on its way to the global etcd, or its response on the way back.
pub(super) struct Swap {
    pub(super) due_at: Duration,
    pub(super) renewal: Option<Renewal>,
    pub(super) record: Record,
    pub(super) revision: i64,
    /// Set once etcd has answered.
    pub(super) has_succeeded: Option<bool>,
}

/// The writer's process.
pub(super) struct Term {
    pub(super) writer: Writer,
    pub(super) generation: u64,
    pub(super) epoch: u64,
    pub(super) waiting: Vec<Request>,
    /// The height that each of the partner's servers last reported.
    pub(super) copies: [u64; SERVERS],
    pub(super) swap: Option<Swap>,
    pub(super) renew_at: Duration,
    pub(super) is_handing_over: bool,
    /// The highest block that the feed has shown.
    pub(super) published: u64,
}

#[derive(Default)]
pub(super) struct Region {
    /// The longest journal that any of its servers has.
    pub(super) journal: Vec<Block>,
    /// How much of it each server has.
    pub(super) held: [usize; SERVERS],
    /// The server that has lost its disk, until it has caught up.
    pub(super) rebuilding: Option<usize>,
    pub(super) is_primary: bool,
    /// The record as its nodes last read it.
    pub(super) record: Option<Record>,
    pub(super) standby: Standby,
    pub(super) term: Option<Term>,
    /// The speed of its clock.
    pub(super) clock_rate: f64,
}

pub(super) struct World {
    pub(super) random: StdRng,
    pub(super) canary: Option<RegionCanary>,
    pub(super) now: Duration,
    pub(super) record: Record,
    pub(super) revision: i64,
    pub(super) regions: [Region; 2],
    pub(super) conditions: [Condition; SITES],
    /// Whether packets from the first site to the second are dropped.
    pub(super) is_cut: [[bool; SITES]; SITES],
    /// The chance that a server receives WAL in one step.
    pub(super) replication_speed: f64,
    pub(super) blocks_written: u64,
    pub(super) observed: Observed,
    pub(super) statistics: RegionStatistics,
    pub(super) trace: Vec<String>,
}

impl Region {
    pub(super) fn head(&self) -> Position {
        self.position(self.journal.len())
    }

    pub(super) fn position(&self, height: usize) -> Position {
        let written_at = self.journal[..height].last().map(|block| block.written_at);
        Position {
            height: height as u64,
            time_ns: written_at.unwrap_or_default().as_nanos() as u64,
        }
    }
}

impl World {
    pub(super) fn new(seed: u64, canary: Option<RegionCanary>) -> Self {
        let mut random = StdRng::seed_from_u64(seed);
        let regions = [true, false].map(|is_primary| Region {
            is_primary,
            clock_rate: random.random_range(0.95..1.05),
            ..Region::default()
        });
        Self {
            random,
            canary,
            now: Duration::ZERO,
            record: Record::first(NAMES[0], 1),
            revision: 1,
            regions,
            conditions: [Condition::Running; SITES],
            is_cut: Default::default(),
            replication_speed: 0.5,
            blocks_written: 0,
            observed: Observed::default(),
            statistics: RegionStatistics {
                seeds: 1,
                ..RegionStatistics::default()
            },
            trace: Vec::new(),
        }
    }

    pub(super) fn run(&mut self, steps: u64) -> Result<(), Violation> {
        for _ in 0..steps {
            self.inject_faults();
            self.step()?;
        }
        self.heal();
        let healed_at = self.now;
        for _ in 0..RECOVERY_STEPS {
            self.rejoin();
            self.step()?;
            if self.record.pairing == Pairing::Paired && self.observed.last_ack_at > healed_at + 20 * STEP {
                return self.check_survivors(self.home(), true);
            }
        }
        ensure!(false, "the regions do not pair again: {:?}", self.record);
        Ok(())
    }

    fn step(&mut self) -> Result<(), Violation> {
        self.now += STEP;
        for site in 0..2 {
            self.deliver_swap(site);
            if self.conditions[site] == Condition::Running {
                self.control(site)?;
                self.replicate(site)?;
                self.begin_term(site)?;
                self.write(site)?;
            }
        }
        self.statistics.two_writers += u64::from(self.regions.iter().all(|it| it.term.is_some()));
        Ok(())
    }

    pub(super) fn home(&self) -> usize {
        usize::from(self.record.home == NAMES[1])
    }

    pub(super) fn clock(&self, site: usize) -> Duration {
        self.now.mul_f64(self.regions[site].clock_rate)
    }

    pub(super) fn chance(&mut self, probability: f64) -> bool {
        self.random.random_bool(probability)
    }

    /// Whether a TCP connection works between two sites.
    pub(super) fn connects(&self, a: usize, b: usize) -> bool {
        let is_running = |site: usize| self.conditions[site] == Condition::Running;
        is_running(a) && is_running(b) && !self.is_cut[a][b] && !self.is_cut[b][a]
    }

    /// Whether a site belongs to a majority of the global etcd.
    pub(super) fn reaches_etcd(&self, site: usize) -> bool {
        (0..SITES).any(|other| other != site && self.connects(site, other))
    }

    /// Stores a record in the global etcd.
    pub(super) fn store(&mut self, record: Record) {
        if (record.generation, record.pairing) != (self.record.generation, self.record.pairing) {
            let (generation, home, pairing) = (record.generation, &record.home, record.pairing);
            self.note(format_args!("generation {generation}: {home} is {pairing:?}"));
        }
        (self.record, self.revision) = (record, self.revision + 1);
    }

    pub(super) fn note(&mut self, event: std::fmt::Arguments<'_>) {
        self.trace
            .push(format!("{:>8.2} {event}", self.now.as_secs_f64()));
    }
}
