//! Balances the reads that any node can serve. A node counts its reads and, while it has more than its share,
//! makes some clients reconnect so that the load balancer can assign them to another node. Rebalancing must
//! never fail a request.
//!
//! Rationale: docs/design/failover.md

use crate::service::metrics::LATENCY_BOUNDS_US;
use ::metrics::{DurationHistogram, Exposition};
use http_server::ConnectionHandle;
use std::sync::atomic::Ordering;
use std::sync::{Mutex, MutexGuard};
use std::time::Instant;

/// The read rate is averaged over this many whole seconds.
const RATE_WINDOW_S: u64 = 5;
/// The length of a rebalancing round. It is long enough for all nodes to measure the effect of the previous
/// one.
const ROUND_S: u64 = 10;
/// A node is overloaded if its read rate exceeds its share by this fraction.
const OVERLOAD_TOLERANCE: f64 = 0.03;
/// Below this many reads per second, rebalancing gains nothing.
const READ_RATE_MIN: f64 = 50.0;
/// The most connections that a node closes per round. Clients with no other node to go to come back, each
/// with a new handshake.
const CLOSES_PER_ROUND_MAX: u32 = 100;

/// Tracks a node's share of the reads.
pub struct ReadBalancer {
    created_at: Instant,
    state: Mutex<BalancerState>,
    pub(crate) latency: DurationHistogram<{ LATENCY_BOUNDS_US.len() }>,
}

/// The balancing state. It reads no clock: times are seconds since the node started.
#[derive(Default)]
struct BalancerState {
    /// A ring buffer of (second, number of reads).
    reads_by_second: [(u64, u32); RATE_WINDOW_S as usize + 1],
    round: u64,
    /// The fraction of connections to close in this round. `closes_owed` accumulates it per connection, and each
    /// whole unit closes one.
    close_fraction: f64,
    closes_owed: f64,
    closed_in_round: u32,
    closed_total: u64,
}

impl ReadBalancer {
    pub(crate) fn new() -> Self {
        Self {
            created_at: Instant::now(),
            state: Mutex::default(),
            latency: DurationHistogram::new(&LATENCY_BOUNDS_US),
        }
    }

    /// Counts a read and returns whether to close its connection. `peer_rates` returns the reads per second
    /// of each other node.
    pub(crate) fn record_read(
        &self,
        connection: &ConnectionHandle,
        peer_rates: impl FnOnce() -> Vec<u32>,
    ) -> bool {
        self.lock().record_read(self.uptime_s(), connection, peer_rates)
    }

    /// This node's reads per second.
    pub(crate) fn read_rate(&self) -> u32 {
        self.lock().read_rate(self.uptime_s())
    }

    pub fn write_metrics(&self, exposition: &mut Exposition, peer_rates: &[u32]) {
        let own_rate = u64::from(self.read_rate());
        let help = "Reads per second with bounded or any consistency that this node serves.";
        exposition
            .gauge("shanraq_shared_reads_per_second", help)
            .value(own_rate);
        let peer_total: u64 = peer_rates.iter().copied().map(u64::from).sum();
        let help =
            "Reads per second with bounded or any consistency, summed over all nodes known to this one.";
        exposition
            .gauge("shanraq_cluster_reads_per_second", help)
            .value(own_rate + peer_total);
        let help = "Latency of the reads with bounded or any consistency that this node serves.";
        exposition
            .histogram("shanraq_shared_read_seconds", help)
            .write_histogram(&[], &self.latency, |bound| format!("{bound:.6}"));
        let help = "Connections closed for rebalancing because this node had more than its share of reads.";
        exposition
            .counter("shanraq_readers_sent_away_total", help)
            .value(self.lock().closed_total);
    }

    fn uptime_s(&self) -> u64 {
        self.created_at.elapsed().as_secs()
    }

    fn lock(&self) -> MutexGuard<'_, BalancerState> {
        self.state.lock().expect("counting does not panic")
    }
}

impl BalancerState {
    fn record_read(
        &mut self,
        second: u64,
        connection: &ConnectionHandle,
        peer_rates: impl FnOnce() -> Vec<u32>,
    ) -> bool {
        let slot = &mut self.reads_by_second[(second % (RATE_WINDOW_S + 1)) as usize];
        let previous_reads = if slot.0 == second { slot.1 } else { 0 };
        *slot = (second, previous_reads.saturating_add(1));
        let round = second / ROUND_S;
        if round != self.round {
            self.close_fraction = excess_fraction(self.read_rate(second), &peer_rates());
            (self.round, self.closes_owed, self.closed_in_round) = (round, 0.5, 0);
        }
        // A new connection is left alone for the current round.
        let last_round_plus_one = connection.mark().swap(round + 1, Ordering::Relaxed);
        if last_round_plus_one == 0
            || last_round_plus_one == round + 1
            || self.closed_in_round == CLOSES_PER_ROUND_MAX
        {
            return false;
        }
        self.closes_owed += self.close_fraction;
        if self.closes_owed < 1.0 {
            return false;
        }
        self.closes_owed -= 1.0;
        self.closed_in_round += 1;
        self.closed_total += 1;
        true
    }

    fn read_rate(&self, second: u64) -> u32 {
        let complete_seconds = second.saturating_sub(RATE_WINDOW_S)..second;
        let counted = self
            .reads_by_second
            .iter()
            .filter(|(slot_second, _)| complete_seconds.contains(slot_second));
        let total_reads: u64 = counted.map(|(_, reads)| u64::from(*reads)).sum();
        u32::try_from(total_reads / RATE_WINDOW_S).unwrap_or(u32::MAX)
    }
}

/// The fraction of a node's reads that exceeds its share.
fn excess_fraction(own_rate: u32, peer_rates: &[u32]) -> f64 {
    let own_rate = f64::from(own_rate);
    let total_rate = own_rate + peer_rates.iter().copied().map(f64::from).sum::<f64>();
    let fair_share = total_rate / (peer_rates.len() + 1) as f64;
    match own_rate >= READ_RATE_MIN && own_rate > fair_share * (1.0 + OVERLOAD_TOLERANCE) {
        true => 1.0 - fair_share / own_rate,
        false => 0.0,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use rand::rngs::StdRng;
    use rand::{RngExt, SeedableRng};

    /// Clients that read five times a second, behind a load balancer that picks nodes at random.
    struct Fixture {
        nodes: Vec<BalancerState>,
        clients: Vec<(usize, ConnectionHandle)>,
        rng: StdRng,
        second: u64,
    }

    impl Fixture {
        /// The clients start on the first three nodes.
        fn new(seed: u64, clients: usize, nodes: usize) -> Self {
            Self {
                nodes: (0..nodes).map(|_| BalancerState::default()).collect(),
                clients: (0..clients)
                    .map(|it| (it % 3, ConnectionHandle::default()))
                    .collect(),
                rng: StdRng::seed_from_u64(seed),
                second: 0,
            }
        }

        /// Each node has a different uptime.
        fn uptime_s(&self, node: usize) -> u64 {
            self.second + 3 * node as u64
        }

        fn read_rates(&self) -> Vec<u32> {
            let nodes = self.nodes.iter().enumerate();
            nodes
                .map(|(node, it)| it.read_rate(self.uptime_s(node)))
                .collect()
        }

        fn run(&mut self, seconds: u64) {
            for _ in 0..seconds {
                let rates = self.read_rates();
                for client in (0..self.clients.len()).flat_map(|client| [client; 5]) {
                    let (node, connection) = self.clients[client].clone();
                    let peer_rates = || [&rates[..node], &rates[node + 1..]].concat();
                    let now = self.uptime_s(node);
                    if self.nodes[node].record_read(now, &connection, peer_rates) {
                        let next_node = self.rng.random_range(0..self.nodes.len());
                        self.clients[client] = (next_node, ConnectionHandle::default());
                    }
                }
                self.second += 1;
            }
        }

        fn closed_total(&self) -> u64 {
            self.nodes.iter().map(|node| node.closed_total).sum()
        }
    }

    #[test]
    fn added_nodes_get_their_share_behind_a_random_load_balancer() {
        for seed in 0..20 {
            let mut fixture = Fixture::new(seed, 200, 5);
            fixture.run(180);
            let reads = fixture.read_rates();
            let is_even = reads.iter().all(|reads| (180..=220).contains(reads));
            assert!(is_even, "seed {seed}: {reads:?}");
        }
    }

    #[test]
    fn balanced_or_lightly_loaded_nodes_close_no_connections() {
        for (clients, nodes) in [(300, 3), (24, 5)] {
            let mut fixture = Fixture::new(1, clients, nodes);
            fixture.run(5);
            let initially_closed = fixture.closed_total();
            fixture.run(120);
            assert_eq!(fixture.closed_total(), initially_closed, "{clients} clients");
        }
    }

    #[test]
    fn connections_closed_per_round_are_capped() {
        let mut node = BalancerState::default();
        let connections: Vec<ConnectionHandle> = (0..1_000).map(|_| ConnectionHandle::default()).collect();
        let mut count_closed_at = |second| {
            let is_closed =
                |connection: &&ConnectionHandle| node.record_read(second, connection, || vec![0, 0]);
            connections.iter().filter(is_closed).count()
        };
        assert_eq!(
            [9, 10, 11].map(&mut count_closed_at),
            [0, CLOSES_PER_ROUND_MAX as usize, 0]
        );
    }

    #[test]
    fn reads_count_for_five_whole_seconds() {
        let mut node = BalancerState::default();
        for _ in 0..50 {
            node.record_read(7, &ConnectionHandle::default(), Vec::new);
        }
        assert_eq!(
            [7, 8, 12, 13, 14].map(|now| node.read_rate(now)),
            [0, 10, 10, 0, 0]
        );
    }
}
