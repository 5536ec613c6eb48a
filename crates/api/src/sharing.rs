//! Reads that any node may answer are shared evenly among all. Owns: how many this one answers, and which connections it asks to begin anew
//! while it has more than its share, so that whatever balances them gives them to another. Must not: fail a request for that.
//! Why: docs/adr/0022-a-node-sends-readers-away.md

use ::metrics::Exposition;
use axum::http::{HeaderValue, Version, header};
use axum::response::Response;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Instant;
use tokio::sync::Notify;

/// Reads are counted over so many whole seconds.
const WINDOW_S: u64 = 5;
/// Clients are sent away once in so many seconds: by then all nodes have counted what came of the last time.
const TURN_S: u64 = 10;
/// A node has too many where they are more than its share by this part of it.
const TOLERANCE: f64 = 0.03;
/// A node that answers fewer in a second has nothing to gain.
const READS_MIN: f64 = 50.0;
/// In one turn. Those that have no other way to go come back, each with a handshake.
const SENT_AWAY_MAX: u32 = 100;

/// What a node knows of its share.
pub(crate) struct Sharing {
    origin: Instant,
    counts: Mutex<Counts>,
}

/// A client's connection; clones are the same one.
#[derive(Clone, Default)]
pub(crate) struct Visitor(Arc<VisitorState>);

#[derive(Default)]
struct VisitorState {
    /// The one behind the last in which it has read; 0 before its first read.
    turn: AtomicU64,
    leaves: Notify,
}

/// Reckoned by the seconds that a node has run (pure).
#[derive(Default)]
struct Counts {
    /// The last seconds, each with its reads.
    seconds: [(u64, u32); WINDOW_S as usize + 1],
    turn: u64,
    /// The part of all connections that goes in this turn, and what those that stayed so far add up to.
    part: f64,
    owed: f64,
    sent_away: u32,
    all_sent_away: u64,
}

impl Sharing {
    pub(crate) fn new() -> Self {
        Self {
            origin: Instant::now(),
            counts: Mutex::default(),
        }
    }

    /// Counts a read, and says whether its connection is to go. `elsewhere` gives what each of the other nodes answers in a second.
    pub(crate) fn note(&self, visitor: &Visitor, elsewhere: impl FnOnce() -> Vec<u32>) -> bool {
        self.lock().note(self.second(), visitor, elsewhere)
    }

    /// What this node answers in a second.
    pub(crate) fn reads(&self) -> u32 {
        self.lock().reads(self.second())
    }

    pub(crate) fn write(&self, text: &mut Exposition, elsewhere: &[u32]) {
        let reads = u64::from(self.reads());
        let help = "Reads of bounded or any age that this node answers in a second.";
        text.gauge("shanraq_shared_reads_per_second", help).value(reads);
        let elsewhere: u64 = elsewhere.iter().copied().map(u64::from).sum();
        let help = "The same of all nodes that this one hears of.";
        text.gauge("shanraq_cluster_reads_per_second", help)
            .value(reads + elsewhere);
        let help = "Connections that were asked to begin anew, as this node had more than its share.";
        text.counter("shanraq_readers_sent_away_total", help)
            .value(self.lock().all_sent_away);
    }

    fn second(&self) -> u64 {
        self.origin.elapsed().as_secs()
    }

    fn lock(&self) -> MutexGuard<'_, Counts> {
        self.counts.lock().expect("counting does not panic")
    }
}

impl Visitor {
    /// Ends the connection behind that answer. HTTP/2 says up to which request it answers, so none is lost; HTTP/1.1 has one at a time.
    pub(crate) fn send_away(&self, version: Version, answer: &mut Response) {
        if version == Version::HTTP_2 {
            return self.0.leaves.notify_one();
        }
        let close = HeaderValue::from_static("close");
        answer.headers_mut().insert(header::CONNECTION, close);
    }

    /// Ends when the connection is to end in good order. Cancel safe.
    pub(crate) async fn is_sent_away(&self) {
        self.0.leaves.notified().await;
    }
}

impl Counts {
    fn note(&mut self, second: u64, visitor: &Visitor, elsewhere: impl FnOnce() -> Vec<u32>) -> bool {
        let slot = &mut self.seconds[(second % (WINDOW_S + 1)) as usize];
        let before = if slot.0 == second { slot.1 } else { 0 };
        *slot = (second, before.saturating_add(1));
        let turn = second / TURN_S;
        if turn != self.turn {
            self.part = excess(self.reads(second), &elsewhere());
            (self.turn, self.owed, self.sent_away) = (turn, 0.5, 0);
        }
        // One that has just come stays for this turn.
        let last = visitor.0.turn.swap(turn + 1, Ordering::Relaxed);
        if last == 0 || last == turn + 1 || self.sent_away == SENT_AWAY_MAX {
            return false;
        }
        self.owed += self.part;
        if self.owed < 1.0 {
            return false;
        }
        self.owed -= 1.0;
        self.sent_away += 1;
        self.all_sent_away += 1;
        true
    }

    fn reads(&self, second: u64) -> u32 {
        let whole = second.saturating_sub(WINDOW_S)..second;
        let counted = self.seconds.iter().filter(|(of, _)| whole.contains(of));
        let all: u64 = counted.map(|(_, reads)| u64::from(*reads)).sum();
        u32::try_from(all / WINDOW_S).unwrap_or(u32::MAX)
    }
}

/// The part of its reads that a node has beyond its share.
fn excess(own: u32, elsewhere: &[u32]) -> f64 {
    let own = f64::from(own);
    let all = own + elsewhere.iter().copied().map(f64::from).sum::<f64>();
    let share = all / (elsewhere.len() + 1) as f64;
    match own >= READS_MIN && own > share * (1.0 + TOLERANCE) {
        true => 1.0 - share / own,
        false => 0.0,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use rand::rngs::StdRng;
    use rand::{RngExt, SeedableRng};

    /// Clients that read five times a second, behind a balancer that draws lots.
    struct Scene {
        nodes: Vec<Counts>,
        clients: Vec<(usize, Visitor)>,
        chance: StdRng,
        second: u64,
    }

    impl Scene {
        /// They begin at the first three nodes.
        fn new(seed: u64, clients: usize, nodes: usize) -> Self {
            Self {
                nodes: (0..nodes).map(|_| Counts::default()).collect(),
                clients: (0..clients).map(|it| (it % 3, Visitor::default())).collect(),
                chance: StdRng::seed_from_u64(seed),
                second: 0,
            }
        }

        /// Each node has run for another time.
        fn clock(&self, node: usize) -> u64 {
            self.second + 3 * node as u64
        }

        fn reads(&self) -> Vec<u32> {
            let nodes = self.nodes.iter().enumerate();
            nodes.map(|(node, it)| it.reads(self.clock(node))).collect()
        }

        fn run(&mut self, seconds: u64) {
            for _ in 0..seconds {
                let heard = self.reads();
                for client in (0..self.clients.len()).flat_map(|client| [client; 5]) {
                    let (node, visitor) = self.clients[client].clone();
                    let elsewhere = || [&heard[..node], &heard[node + 1..]].concat();
                    let now = self.clock(node);
                    if self.nodes[node].note(now, &visitor, elsewhere) {
                        let next = self.chance.random_range(0..self.nodes.len());
                        self.clients[client] = (next, Visitor::default());
                    }
                }
                self.second += 1;
            }
        }

        fn sent_away(&self) -> u64 {
            self.nodes.iter().map(|node| node.all_sent_away).sum()
        }
    }

    #[test]
    fn nodes_that_were_added_get_their_share_from_a_balancer_that_draws_lots() {
        for seed in 0..20 {
            let mut scene = Scene::new(seed, 200, 5);
            scene.run(180);
            let reads = scene.reads();
            let is_even = reads.iter().all(|reads| (180..=220).contains(reads));
            assert!(is_even, "seed {seed}: {reads:?}");
        }
    }

    #[test]
    fn nobody_is_sent_away_from_nodes_that_have_their_share_or_little_to_do() {
        for (clients, nodes) in [(300, 3), (24, 5)] {
            let mut scene = Scene::new(1, clients, nodes);
            scene.run(5);
            let at_the_start = scene.sent_away();
            scene.run(120);
            assert_eq!(scene.sent_away(), at_the_start, "{clients} clients");
        }
    }

    #[test]
    fn few_go_in_a_turn_however_many_there_are() {
        let mut node = Counts::default();
        let visitors: Vec<Visitor> = (0..1_000).map(|_| Visitor::default()).collect();
        let mut gone = |second| {
            let goes = |visitor: &&Visitor| node.note(second, visitor, || vec![0, 0]);
            visitors.iter().filter(goes).count()
        };
        assert_eq!([9, 10, 11].map(&mut gone), [0, SENT_AWAY_MAX as usize, 0]);
    }

    #[test]
    fn reads_count_for_five_whole_seconds() {
        let mut node = Counts::default();
        for _ in 0..50 {
            node.note(7, &Visitor::default(), Vec::new);
        }
        assert_eq!([7, 8, 12, 13, 14].map(|now| node.reads(now)), [0, 10, 10, 0, 0]);
    }
}
