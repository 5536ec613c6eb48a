//! The state and scheduler of one single-node schedule: the machine with its disk and clock, the node and its
//! clients.

mod faults;
mod restart;

use crate::canary_storage::CanaryStorage;
use crate::clients::{ClientContext, Clients};
use crate::damage::BitFlip;
use crate::oracle::Oracle;
use crate::profile::{DATA_DIRECTORY, Profile};
use crate::running_node::RunningNode;
use crate::statistics::Statistics;
use crate::timing::{SimClock, seed_entropy};
use crate::{Canary, Options, Violation, ensure};
use faulty_storage::{FaultRates, FaultyStorage};
use ledger_model::Generator;
use node::parts::discard_damaged_index;
use node::{DataLayout, NodeError};
use rand::rngs::StdRng;
use rand::{Rng, RngExt, SeedableRng};
use std::collections::VecDeque;
use std::path::Path;
use std::sync::Arc;
use storage::Storage;

/// The number of rounds within which a fault-free node must answer every request.
const ROUNDS_MAX: usize = 3_000;

/// The journal file that records the durable height.
const WATERMARK_FILE: &str = "durable";
/// The journal's next segment. It is zeroed again before use, so corruption in it must have no effect.
const PREPARED_SEGMENT_FILE: &str = "next.prepared";

/// What failed when the node went down.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum CrashKind {
    /// Only the process. Its writes survive, synced or not.
    Process,
    /// The whole machine. Unsynced writes may be lost or torn.
    Machine,
}

enum Phase {
    Up(Box<RunningNode>),
    Down(CrashKind),
}

/// A step of one of the node's threads.
#[derive(Clone, Copy, Debug)]
enum Step {
    Sequencer,
    Commit,
    Announce,
    Index,
    Retry,
    BackgroundJob,
    PollDisk,
}

/// One step of each kind, in pipeline order.
const ROUND_STEPS: [Step; 7] = [
    Step::PollDisk,
    Step::Sequencer,
    Step::Commit,
    Step::Announce,
    Step::Index,
    Step::Retry,
    Step::BackgroundJob,
];

pub struct World {
    random: StdRng,
    profile: Profile,
    clock: SimClock,
    storage: FaultyStorage,
    disk: Arc<dyn Storage>,
    layout: DataLayout,
    oracle: Oracle,
    clients: Clients,
    phase: Phase,
    canary: Option<Canary>,
    statistics: Statistics,
    trace: VecDeque<String>,
    trace_lines: usize,
    /// This process may have seen a disk fault other than a full disk, so the node is allowed to stop itself.
    disk_may_have_failed: bool,
    /// Whether the disk currently has a capacity limit.
    has_capacity_limit: bool,
    /// The number of blocks that were in flight when the node went down.
    blocks_in_flight: u64,
    /// The kind of the next planned crash.
    planned_crash: CrashKind,
    /// No faults are injected, so the next start must succeed.
    faults_disabled: bool,
    bit_flips: Vec<BitFlip>,
    /// A bit was flipped in a derived file. This is never reset, because a power loss may undo the file's
    /// removal.
    index_damaged: bool,
    /// Prevents further flips in the watermark. Its two slots are not synced, so an overwritten flip can
    /// return after a power loss, and only one corrupt slot is tolerated.
    watermark_flipped: bool,
    start_count: u64,
}

impl World {
    /// Builds the simulation for a seed.
    pub fn new(seed: u64, options: Options) -> Self {
        let canary = options.canary;
        let mut random = StdRng::seed_from_u64(seed);
        seed_entropy(seed);
        let profile = Profile::draw(seed, &mut random);
        let storage = FaultyStorage::new(random.next_u64());
        let layout = DataLayout::new(&profile.node);
        storage
            .create_directory(Path::new(DATA_DIRECTORY))
            .and_then(|()| storage.replace(&layout.key_file, format!("1 {}\n", "5a".repeat(32)).as_bytes()))
            .expect("no faults are injected yet");
        let disk: Arc<dyn Storage> = Arc::new(CanaryStorage {
            inner: storage.clone(),
            canary,
        });
        let generator = Generator::new(random.next_u64(), profile.workload);
        let oracle = match options.orders {
            true => Oracle::with_orders(random.next_u64()),
            false => Oracle::new(profile.controls_seed),
        };
        Self {
            clock: SimClock::new(profile.workload.start_time),
            clients: Clients::new(profile.client_count, generator, canary),
            oracle,
            phase: Phase::Down(CrashKind::Process),
            statistics: Statistics {
                seeds: 1,
                ..Statistics::default()
            },
            trace: VecDeque::new(),
            trace_lines: options.trace_lines.max(1),
            disk_may_have_failed: false,
            has_capacity_limit: false,
            blocks_in_flight: 0,
            planned_crash: CrashKind::Process,
            faults_disabled: true,
            bit_flips: Vec::new(),
            index_damaged: false,
            // A partial write may already have corrupted one of its slots.
            watermark_flipped: profile.fault_every > 0 || profile.fault_rates.write_ppm > 0,
            start_count: 0,
            random,
            profile,
            storage,
            disk,
            layout,
            canary,
        }
    }

    /// Runs the given number of steps, then quiesces the node and runs the final checks.
    pub fn run(&mut self, steps: u64) -> Result<(), Violation> {
        for _ in 0..steps {
            self.statistics.steps += 1;
            match self.phase {
                Phase::Up(_) => self.step_while_up()?,
                Phase::Down(crash_kind) => self.start(crash_kind)?,
            }
        }
        self.quiesce()
    }

    /// The counters of this schedule.
    pub fn statistics(&self) -> Statistics {
        let fault_counts = self.storage.fault_counts();
        let orders = self
            .oracle
            .orders
            .as_ref()
            .map(|it| it.counts)
            .unwrap_or_default();
        Statistics {
            hold_changes: orders.captures + orders.voids + orders.adjustments,
            refunds: orders.refunds,
            repeats: orders.repeats,
            lost_races: orders.lost_races,
            failed_operations: fault_counts.failed_operations,
            torn_files: fault_counts.torn_files,
            full_disk_writes: fault_counts.disk_full_writes,
            flipped_reads: fault_counts.flipped_reads,
            ..self.statistics
        }
    }

    /// The trace of the most recent steps.
    pub fn into_trace(self) -> Vec<String> {
        self.trace.into()
    }

    fn log_step(&mut self, text: String) {
        if self.trace.len() >= self.trace_lines {
            self.trace.pop_front();
        }
        self.trace
            .push_back(format!("{:>6} {text}", self.statistics.steps));
    }

    fn one_in(&mut self, n: u32) -> bool {
        n > 0 && self.random.random_range(0..n) == 0
    }

    fn step_while_up(&mut self) -> Result<(), Violation> {
        if self.one_in(self.profile.crash_every) {
            return self.crash();
        }
        if self.one_in(self.profile.fault_every) {
            self.plan_fault();
        }
        if self.one_in(self.profile.fill_every) {
            self.toggle_capacity_limit();
        }
        match self.random.random_range(0..104) {
            0..24 => self.client_step(Clients::send_write),
            24..32 => self.client_step(Clients::send_read),
            32..38 => self.client_step(|clients, context| Ok(clients.query_history(context))),
            38..58 => self.node_step(Step::Sequencer),
            58..72 => self.node_step(Step::Commit),
            72..86 => self.node_step(Step::Announce),
            86..92 => self.node_step(Step::Index),
            92..97 => self.node_step(Step::BackgroundJob),
            97..100 => self.node_step(Step::PollDisk),
            100 => self.node_step(Step::Retry),
            101..103 => {
                let nanoseconds = [1_000_000, 1_100_000_000, 60_000_000_000][self.random.random_range(0..3)];
                self.clock.advance(nanoseconds);
                self.log_step(format!("time: {} s", nanoseconds as f64 / 1e9));
                Ok(())
            }
            _ if self.one_in(3) => self.stop_gracefully(),
            _ => Ok(()),
        }
    }

    fn client_step(
        &mut self,
        step: impl FnOnce(&mut Clients, &mut ClientContext) -> Result<Option<String>, Violation>,
    ) -> Result<(), Violation> {
        let Phase::Up(node) = &self.phase else {
            return Ok(());
        };
        let mut context = ClientContext {
            node,
            oracle: &mut self.oracle,
            clock: &self.clock,
            random: &mut self.random,
            statistics: &mut self.statistics,
            disk_may_have_failed: self.disk_may_have_failed,
            node_failed: false,
        };
        let trace_line = step(&mut self.clients, &mut context)?;
        self.clients.poll(&mut context)?;
        if let Some(trace_line) = trace_line {
            self.log_step(trace_line);
        }
        self.check_for_crash(Ok(()))
    }

    /// Runs one step of the node and checks its effects.
    fn node_step(&mut self, step: Step) -> Result<(), Violation> {
        let Phase::Up(node) = &mut self.phase else {
            return Ok(());
        };
        let mut head = None;
        let result = match step {
            Step::Sequencer => node.step_sequencer(&self.clock),
            Step::Commit => node.commit().map(|durable| head = durable),
            Step::Announce => {
                node.announce();
                Ok(())
            }
            Step::Index => node.step_indexer().map(drop),
            Step::Retry => node.retry_index(),
            Step::BackgroundJob => node.run_job().map(drop),
            Step::PollDisk => node.poll_disk(),
        };
        if let Some(head) = head {
            self.statistics.blocks += 1;
            self.storage.set_faults_suspended(true);
            let block = node.block_reader.read(head.height);
            self.storage.set_faults_suspended(false);
            let block =
                block.map_err(|error| Violation(format!("a durable block cannot be read: {error}")))?;
            ensure!(
                block.hash == head.hash,
                "block {} is not what was appended",
                head.height
            );
            self.oracle.apply_block(&block)?;
            self.log_step(format!(
                "block {} is durable, {} entries",
                head.height,
                block.entries.len()
            ));
        } else {
            self.log_step(format!("{step:?}"));
        }
        // Clients receive the replies that were sent before the machine stopped.
        self.poll_clients(result.is_err())?;
        self.check_for_crash(result)
    }

    fn poll_clients(&mut self, node_failed: bool) -> Result<(), Violation> {
        let Phase::Up(node) = &self.phase else {
            return Ok(());
        };
        let mut context = ClientContext {
            node,
            oracle: &mut self.oracle,
            clock: &self.clock,
            random: &mut self.random,
            statistics: &mut self.statistics,
            disk_may_have_failed: self.disk_may_have_failed || self.storage.has_crashed(),
            node_failed: node_failed || self.storage.has_crashed(),
        };
        self.clients.poll(&mut context)
    }

    /// Handles a crash or a fatal node error after a step.
    fn check_for_crash(&mut self, result: Result<(), NodeError>) -> Result<(), Violation> {
        if self.storage.has_crashed() {
            self.statistics.crashes_in_operation += 1;
            self.log_step(format!(
                "the {:?} crashes during a disk operation",
                self.planned_crash
            ));
            return self.terminate(self.planned_crash);
        }
        let Err(error) = result else {
            return Ok(());
        };
        self.log_step(format!("the node stops itself: {error}"));
        ensure!(
            self.disk_may_have_failed,
            "the node stops itself without cause: {error}"
        );
        self.statistics.fatal_stops += 1;
        discard_damaged_index(&*self.disk, &self.profile.node, &error);
        if error.is_damaged_index() && !self.profile.has_random_disk_faults() && self.profile.fault_every == 0
        {
            let manifest = self.layout.history.join("MANIFEST");
            ensure!(
                !self.storage.exists(&manifest).unwrap_or(false),
                "the next start will find the damaged index again: {error}"
            );
        }
        let crash_kind = if self.one_in(3) {
            CrashKind::Machine
        } else {
            CrashKind::Process
        };
        self.terminate(crash_kind)
    }

    /// Shuts the node down gracefully. Every accepted request must be answered.
    fn stop_gracefully(&mut self) -> Result<(), Violation> {
        self.log_step("the node is asked to stop".to_owned());
        self.storage.set_capacity(None);
        self.has_capacity_limit = false;
        if let Phase::Up(node) = &self.phase {
            node.shared.inbox.stop();
        }
        for _ in 0..ROUNDS_MAX {
            let Phase::Up(node) = &self.phase else {
                return Ok(());
            };
            if node.is_finished() && self.clients.is_idle() {
                return self.finish_shutdown();
            }
            self.run_round()?;
        }
        Err(Violation("the node does not stop".to_owned()))
    }

    fn finish_shutdown(&mut self) -> Result<(), Violation> {
        let Phase::Up(node) = std::mem::replace(&mut self.phase, Phase::Down(CrashKind::Process)) else {
            return Ok(());
        };
        self.blocks_in_flight = 0;
        let shutdown_result = node.shut_down();
        self.clients.disconnect(&self.oracle);
        if self.storage.has_crashed() {
            self.statistics.crashes_in_operation += 1;
            return self.record_crash_while_down();
        }
        if let Err(error) = shutdown_result {
            ensure!(
                self.disk_may_have_failed,
                "shutdown failed although no fault was injected: {error}"
            );
        }
        self.statistics.graceful_shutdowns += 1;
        self.log_step("the node has stopped".to_owned());
        self.storage.crash();
        if self.one_in(2) {
            self.phase = Phase::Down(CrashKind::Machine);
        }
        Ok(())
    }

    fn run_round(&mut self) -> Result<(), Violation> {
        for step in ROUND_STEPS {
            self.node_step(step)?;
        }
        self.clock.advance(1_000_000);
        Ok(())
    }

    /// Stops injecting faults. Every in-flight request must be answered, and a final restart must pass all
    /// checks.
    fn quiesce(&mut self) -> Result<(), Violation> {
        self.log_step("fault injection stops".to_owned());
        for _ in 0..20 {
            // Faults that are already planned may still occur; the start after them has none.
            self.faults_disabled = true;
            if let Phase::Down(crash_kind) = self.phase {
                self.start(crash_kind)?;
            }
            self.storage.set_rates(FaultRates::default());
            self.storage.set_capacity(None);
            self.has_capacity_limit = false;
            self.run_until_clients_idle()?;
            if matches!(self.phase, Phase::Up(_)) {
                self.stop_gracefully()?;
                self.faults_disabled = true;
                if let Phase::Down(crash_kind) = self.phase {
                    self.start(crash_kind)?;
                    if matches!(self.phase, Phase::Up(_)) {
                        return Ok(());
                    }
                }
            }
        }
        Err(Violation("the node does not quiesce".to_owned()))
    }

    fn run_until_clients_idle(&mut self) -> Result<(), Violation> {
        for _ in 0..ROUNDS_MAX {
            if matches!(self.phase, Phase::Down(_)) || self.clients.is_idle() {
                return Ok(());
            }
            self.run_round()?;
        }
        Err(Violation(
            "a request is never answered although no faults are injected".to_owned(),
        ))
    }
}
