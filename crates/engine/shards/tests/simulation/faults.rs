//! One random schedule: concurrent clients, a faulty network, crashes and a shard that is added under load. The
//! faults then end, the shards settle, and the journals are restored to several cuts.

use super::canary::Canary;
use super::fixtures::{customer, loan};
use super::node::Entry;
use super::workload::Workload;
use super::world::{Crash, Packet, World};
use super::{Checked, MILLISECOND_NS, SECOND_NS, ensure};
use ledger::TimestampNs;
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use shards::Command;

const STEPS: usize = 2_500;
const CUTS: usize = 3;
/// The number of requests that may be without a response.
const CLIENTS: usize = 8;

struct Schedule {
    world: World,
    random: StdRng,
    workload: Workload,
    shards_at_end: usize,
    /// The chance that a fault step takes effect.
    fault_rate: f64,
}

pub fn run(seed: u64, canary: Option<Canary>) -> Checked<World> {
    let mut random = StdRng::seed_from_u64(seed);
    let shards = random.random_range(1..=4);
    let shards_at_end = shards + usize::from(shards == 1 || random.random_bool(0.5));
    let mut world = World::new(shards, canary)?;
    let skew_max_ns = [1, 200 * MILLISECOND_NS, SECOND_NS][random.random_range(0..3)];
    for shard in 0..shards_at_end {
        world.skews_ns.insert(shard, random.random_range(0..skew_max_ns));
    }
    let mut schedule = Schedule {
        world,
        workload: Workload::new(shards_at_end),
        shards_at_end,
        fault_rate: [0.05, 0.3, 1.0][random.random_range(0..3)],
        random,
    };
    for _ in 0..STEPS {
        schedule.step()?;
    }
    schedule.heal()?;
    for _ in 0..CUTS {
        schedule.restore()?;
    }
    Ok(schedule.world)
}

impl Schedule {
    fn any_shard(&mut self) -> usize {
        self.random.random_range(0..self.world.nodes.len())
    }

    fn step(&mut self) -> Checked {
        let shard = self.any_shard();
        match self.random.random_range(0..100) {
            0..10 => self.send_request(shard),
            10..26 => self.transmit(shard),
            26..66 => self.deliver(),
            66..84 => self.world.commit(shard, self.random.random_range(1..12)),
            84..92 => {
                self.world.time_ns += self.random.random_range(0..150 * MILLISECOND_NS);
                self.world.run_timers(shard)
            }
            92 => {
                self.world.commit(shard, usize::MAX)?;
                self.world.nodes[shard].take_snapshot()
            }
            93 => {
                self.world.grow_to(self.shards_at_end)?;
                self.world.open_accounts(self.world.nodes.len() - 1)
            }
            94 => {
                let account = [customer(shard), loan(shard)][self.random.random_range(0..2)];
                let entry = match self.world.nodes[shard].log.is_empty() || self.random.random_bool(0.3) {
                    true => Command::Tick.into(),
                    false => Entry::Freeze(account, self.random.random_ratio(1, 6)),
                };
                self.world.append(shard, entry).map(drop)
            }
            _ if self.random.random_bool(self.fault_rate) => self.inject_fault(shard),
            _ => Ok(()),
        }
    }

    /// Sends a new request, or repeats one whether or not its earlier attempt has ended.
    fn send_request(&mut self, router: usize) -> Checked {
        let requests = &self.world.requests;
        let open: Vec<_> = (0..requests.len())
            .filter(|it| requests[*it].response.is_none())
            .collect();
        let request = if !requests.is_empty() && self.random.random_ratio(1, 12) {
            self.random.random_range(0..requests.len())
        } else if self.random.random_range(0..CLIENTS) < open.len() / 2 || open.len() >= CLIENTS {
            open[self.random.random_range(0..open.len())]
        } else {
            let home = self.any_shard();
            let chain = self.workload.next_chain(&mut self.random, home, &self.world);
            self.world.add_request(chain)
        };
        self.world.submit(request, router)
    }

    fn transmit(&mut self, shard: usize) -> Checked {
        for peer in (0..self.world.nodes.len()).filter(|peer| *peer != shard) {
            // A sender usually continues where the receiver is, and sometimes starts over.
            let id = self.world.nodes[shard].shards.shard();
            let after = match self.random.random_ratio(1, 5) {
                true => 0,
                false => self.world.nodes[peer].shards.receipt(id).position.number,
            };
            self.world.send_receipt(shard, peer);
            self.world.transmit(shard, peer, after)?;
        }
        Ok(())
    }

    fn deliver(&mut self) -> Checked {
        for _ in 0..3 {
            let length = self.world.network.len();
            let is_faulty = length > 0 && self.random.random_bool(self.fault_rate * 0.3);
            let index = if is_faulty {
                self.random.random_range(0..length)
            } else {
                0
            };
            let Some(packet) = self.world.network.remove(index) else {
                break;
            };
            match self.random.random_range(0..3) {
                0 if is_faulty => continue,
                1 if is_faulty => self.world.network.push_back(Packet {
                    bytes: packet.bytes.clone(),
                    ..packet
                }),
                _ => {}
            }
            self.world.deliver(packet)?;
        }
        Ok(())
    }

    fn inject_fault(&mut self, shard: usize) -> Checked {
        match self.random.random_range(0..20) {
            0..6 => {
                let keeps = self.random.random_range(0..3);
                let outage_ns = [0, 0, 0, SECOND_NS][self.random.random_range(0..4)];
                self.world.crash(Crash {
                    shard,
                    keeps,
                    outage_ns,
                })?;
            }
            6..10 => {
                let peer = self.any_shard();
                self.world.cut_links.insert((shard, peer));
            }
            10 => self.world.time_ns += 11 * SECOND_NS,
            _ => _ = self.world.cut_links.pop_first(),
        }
        Ok(())
    }

    fn heal(&mut self) -> Checked {
        self.world.cut_links.clear();
        for _ in 0..100 {
            if self.world.grow_to(self.shards_at_end)? {
                break;
            }
            self.world.time_ns += 100 * MILLISECOND_NS;
            self.world.round()?;
        }
        ensure!(
            self.world.nodes.len() == self.shards_at_end,
            "a shard was never added"
        );
        self.world.settle()?;
        self.world.check_settled()?;
        self.world.check_requests()
    }

    /// Restores all shards to the time of a random entry, and lets them finish what was in progress.
    fn restore(&mut self) -> Checked {
        let shard = self.any_shard();
        let log = &self.world.nodes[shard].log;
        let time = log[self.random.random_range(0..log.len())]
            .effects
            .outcome
            .timestamp;
        let cut = TimestampNs(time.0 - self.random.random_range(0..2));
        let mut restored = self.world.restored(cut)?;
        restored.check_cut()?;
        if restored
            .nodes
            .iter()
            .any(|node| node.shards.in_doubt().next().is_some())
        {
            self.world.count("cut with legs in doubt");
        }
        restored.settle()?;
        restored.check_settled()
    }
}
