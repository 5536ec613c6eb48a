//! The state of one cluster schedule (nodes, servers, election and clients), and how a node starts, exits and
//! is promoted.

use super::clients::Clients;
use super::clocks::{CLOCK_SPREAD_NS, maybe_skew_one_clock};
use super::election::Election;
use super::journal::{FakeJournal, SharedServers};
use super::patroni::Patroni;
use super::process::{NodeProcess, Role};
use super::reader::FakeReader;
use super::servers::Servers;
use super::{ClusterCanary, ClusterOptions, ClusterStatistics};
use crate::oracle::Oracle;
use crate::profile::{DATA_DIRECTORY, Profile};
use crate::timing::{SimClock, seed_entropy};
use crate::{Violation, ensure};
use faulty_storage::FaultyStorage;
use journal::{AppendError, Block, WriterId};
use ledger::Height;
use ledger_model::Generator;
use node::parts::{ReadMode, recover};
use node::{Clock, NodeError, NodeOptions, RecoverySource};
use rand::rngs::StdRng;
use rand::{Rng, RngExt, SeedableRng};
use std::collections::VecDeque;
use std::path::Path;
use std::sync::{Arc, Mutex, MutexGuard};
use storage::{DataKey, KeyId, KeyRing, Storage};

/// How many nodes there are.
pub const NODES: usize = 3;

/// A node's machine, whether or not its process is running.
pub struct NodeHost {
    pub storage: FaultyStorage,
    pub clock: SimClock,
    /// The process, while it runs.
    pub process: Option<NodeProcess>,
    /// The number of processes started so far.
    pub incarnation: u64,
}

/// A schedule's fault rates. Each fault occurs once in that many steps; 0 disables it.
#[derive(Clone, Copy, Debug)]
pub struct FaultProfile {
    /// A node is killed.
    pub node_kill_every: u32,
    /// A server is killed.
    pub server_kill_every: u32,
    /// A network link fails or recovers.
    pub link_change_every: u32,
    /// The primary loses its leader key.
    pub failover_every: u32,
    /// The writer key is deleted.
    pub revoke_every: u32,
    /// An operator disables synchronous replication or cancels a commit.
    pub operator_error_every: u32,
    /// The number of steps for which a node relies on its lease.
    pub lease_steps: u64,
}

pub struct World {
    pub(super) random: StdRng,
    pub(super) options: NodeOptions,
    history_options: history::Options,
    pub(super) faults: FaultProfile,
    pub(super) keys: KeyRing,
    /// The step count, used as a monotonic clock.
    pub(super) step_count: u64,
    pub(super) nodes: Vec<NodeHost>,
    /// True time, which no node can read.
    pub(super) true_clock: SimClock,
    /// Which nodes can reach each other.
    pub(super) links: [[bool; NODES]; NODES],
    pub(super) servers: SharedServers,
    pub(super) patroni: Patroni,
    pub(super) election: Election,
    pub(super) oracle: Oracle,
    pub(super) clients: Clients,
    pub(super) canary: Option<ClusterCanary>,
    pub(super) statistics: ClusterStatistics,
    trace: VecDeque<String>,
    trace_lines: usize,
}

impl World {
    /// Builds the simulation for a seed.
    pub fn new(seed: u64, options: ClusterOptions) -> Self {
        let canary = options.canary;
        let mut random = StdRng::seed_from_u64(seed);
        seed_entropy(seed);
        let profile = Profile::draw(seed, &mut random);
        let faults = draw_faults(&mut random);
        let nodes: Vec<NodeHost> = (0..NODES).map(|_| new_host(&mut random, &profile)).collect();
        maybe_skew_one_clock(&nodes);
        let mut servers = Servers::new(random.next_u64(), NODES);
        servers.is_unconditional = canary == Some(ClusterCanary::UnconditionalAppend);
        let patroni = Patroni::new(canary == Some(ClusterCanary::Unfenced));
        let generator = Generator::new(random.next_u64(), profile.workload);
        Self {
            clients: Clients::new(profile.client_count, generator, profile.workload.start_time),
            options: profile.node,
            history_options: profile.history,
            faults,
            keys: KeyRing::new(DataKey::new(KeyId(1), [0x5a; 32])),
            step_count: 0,
            nodes,
            true_clock: SimClock::new(profile.workload.start_time),
            links: [[true; NODES]; NODES],
            servers: Arc::new(Mutex::new(servers)),
            patroni,
            election: Election::new(NODES),
            oracle: Oracle::new(profile.controls_seed),
            canary,
            statistics: ClusterStatistics {
                seeds: 1,
                ..ClusterStatistics::default()
            },
            trace: VecDeque::new(),
            trace_lines: options.trace_lines.max(1),
            random,
        }
    }

    /// The trace of the most recent steps.
    pub fn into_trace(self) -> Vec<String> {
        self.trace.into()
    }

    pub(super) fn log_step(&mut self, text: String) {
        if self.trace.len() >= self.trace_lines {
            self.trace.pop_front();
        }
        self.trace.push_back(format!("{:>6} {text}", self.step_count));
    }

    pub(super) fn one_in(&mut self, n: u32) -> bool {
        n > 0 && self.random.random_range(0..n) == 0
    }

    pub(super) fn random_node(&mut self) -> usize {
        self.random.random_range(0..NODES)
    }

    pub(super) fn servers(&self) -> MutexGuard<'_, Servers> {
        self.servers.lock().expect("the simulator is single-threaded")
    }

    /// Records a block that a writer reports as final. Every reader must agree with it from then on.
    pub(super) fn record_final_block(&mut self, block: &Block) -> Result<(), Violation> {
        self.check_block_timestamp(block)?;
        if block.height > self.oracle.head() {
            self.oracle.apply_block(block)?;
            self.statistics.blocks += 1;
            return Ok(());
        }
        ensure!(
            self.oracle.block_summary(block.height).hash == block.hash.0,
            "two final blocks at height {}: the second is from epoch {}",
            block.height,
            block.epoch
        );
        Ok(())
    }

    /// Starts a node's process and recovers it, if the journal is readable.
    pub(super) fn start_node(&mut self, node: usize) -> Result<(), Violation> {
        let journal_reader =
            FakeReader::for_follower(self.servers.clone(), node, self.keys.clone(), self.canary);
        let journal_reader = Arc::new(journal_reader);
        if journal_reader.poll().is_err() {
            return Ok(());
        }
        let Ok(source) = RecoverySource::from_reader(journal_reader.clone(), self.keys.clone()) else {
            return Ok(());
        };
        let host = &mut self.nodes[node];
        host.incarnation += 1;
        let storage: Arc<dyn Storage> = Arc::new(host.storage.clone());
        let recovered = recover(
            storage.clone(),
            &self.options,
            &source,
            self.history_options,
            host.incarnation,
            ReadMode::Inline,
            |_, _| {},
        );
        let recovered = match recovered {
            Ok(recovered) => recovered,
            // The server that the reader connected to is behind or has become unreachable.
            Err(NodeError::Journal(journal::JournalError::Io { .. })) => return Ok(()),
            Err(error) => return Err(Violation(format!("node {node} failed to start: {error}"))),
        };
        let head = recovered.head;
        ensure!(
            head.height <= self.oracle.head() && self.oracle.block_summary(head.height).hash == head.hash.0,
            "node {node} starts from block {}, which is not final",
            head.height
        );
        let process = NodeProcess::start(
            storage,
            &self.options,
            recovered,
            journal_reader,
            self.keys.clone(),
        );
        self.nodes[node].process = Some(process);
        self.statistics.starts += 1;
        self.log_step(format!("node {node} starts at {}", head.height));
        Ok(())
    }

    /// Terminates a node's process, with or without a power loss.
    pub(super) fn terminate(&mut self, node: usize) {
        let is_power_loss = self.one_in(2);
        let host = &mut self.nodes[node];
        host.process = None;
        match is_power_loss {
            true => {
                host.storage.crash();
                host.storage.restart();
            }
            false => host.storage.restart_process(),
        }
        self.election.clear_view(node);
    }

    /// Terminates a node after an expected error. Any other error is a violation.
    pub(super) fn handle_node_error(&mut self, node: usize, error: &NodeError) -> Result<(), Violation> {
        self.log_step(format!("node {node} exits: {error}"));
        match error {
            NodeError::Append(AppendError::SteppedDown) => self.statistics.stepped_down += 1,
            NodeError::Append(AppendError::Unknown) => self.statistics.unknown_appends += 1,
            NodeError::Journal(journal::JournalError::Io { .. }) => {}
            _ => return Err(Violation(format!("node {node} failed unexpectedly: {error}"))),
        }
        self.terminate(node);
        Ok(())
    }

    /// Runs one step of a node's takeover of the journal.
    pub(super) fn step_promotion(&mut self, node: usize) -> Result<(), Violation> {
        let held_term = self.election.held_term(node, self.step_count);
        let writer = WriterId(u128::from(self.random.next_u64()) | 1 << 100);
        let from = Height(self.oracle.head().0 + 1);
        let is_plain_follower =
            |process: &NodeProcess| process.accepts_blocks() && process.claimed_term.is_none();
        let begins_takeover =
            held_term.is_some() && self.nodes[node].process.as_ref().is_some_and(is_plain_follower);
        // PostgreSQL's clock is always correct in this simulation.
        if begins_takeover && self.is_clock_ahead(node, Some(self.true_clock.now())) {
            self.statistics.skew_resignations += 1;
            self.log_step(format!("node {node} resigns because its clock is ahead"));
            self.election.resign(node);
            return Ok(());
        }
        let NodeHost { process, clock, .. } = &mut self.nodes[node];
        let Some(process) = process
            .as_mut()
            .filter(|process| matches!(process.role, Role::Following { .. }))
        else {
            return Ok(());
        };
        match (process.takeover_term(), held_term) {
            (Some(revision), held_term) if held_term != Some(revision) => process.abort_promotion(),
            (None, Some(revision)) => {
                if process.claimed_term.is_some() {
                    return Ok(());
                }
                let journal = FakeJournal::new(self.servers.clone(), node, self.keys.clone(), self.canary);
                process.begin_promotion(revision, writer, journal);
                self.log_step(format!("node {node} starts to take over the journal"));
                return Ok(());
            }
            (None, None) => return Ok(()),
            _ => {}
        }
        let from = from.min(Height(process.last_received_head.height.0 + 1));
        match process.step_promotion(clock, from) {
            Ok(None) => Ok(()),
            Ok(Some(chain)) => {
                let blocks_before = self.statistics.blocks;
                for block in &chain {
                    self.record_final_block(block)?;
                }
                self.statistics.settled += (self.statistics.blocks - blocks_before).saturating_sub(1);
                self.statistics.terms += 1;
                self.log_step(format!(
                    "node {node} begins a term at {}",
                    chain.last().map_or(Height(0), |block| block.height)
                ));
                Ok(())
            }
            Err(NodeError::Append(error)) => {
                self.statistics.failed_terms += 1;
                self.log_step(format!("node {node} fails to take over the journal: {error}"));
                Ok(())
            }
            Err(error) => self.handle_node_error(node, &error),
        }
    }
}

fn new_host(random: &mut StdRng, profile: &Profile) -> NodeHost {
    let storage = FaultyStorage::new(random.next_u64());
    storage
        .create_directory(Path::new(DATA_DIRECTORY))
        .expect("no faults are injected yet");
    let clock = SimClock::new(profile.workload.start_time);
    clock.advance(random.random_range(0..CLOCK_SPREAD_NS));
    NodeHost {
        storage,
        clock,
        process: None,
        incarnation: 0,
    }
}

fn draw_faults(random: &mut StdRng) -> FaultProfile {
    let mut pick = |choices: &[u64]| choices[(random.next_u64() % choices.len() as u64) as usize];
    FaultProfile {
        node_kill_every: pick(&[0, 0, 300, 1_000]) as u32,
        server_kill_every: pick(&[0, 0, 300, 1_000]) as u32,
        link_change_every: pick(&[0, 100, 300]) as u32,
        failover_every: pick(&[0, 0, 300, 800]) as u32,
        revoke_every: pick(&[0, 200, 400, 800]) as u32,
        operator_error_every: pick(&[0, 100, 300]) as u32,
        lease_steps: pick(&[400, 1_000, 4_000, 4_000]),
    }
}
