//! The faults, and what operators do.

use super::world::{Condition, NAMES, Region, SERVERS, SITES, World};
use rand::RngExt;
use regions::{Standby, StandbyAction};

/// The chance of an event in one step: about one in twelve seconds.
const EVENT_CHANCE: f64 = 0.004;

impl World {
    pub(super) fn inject_faults(&mut self) {
        if !self.chance(EVENT_CHANCE) {
            return;
        }
        let (site, other) = (
            self.random.random_range(0..SITES),
            self.random.random_range(0..SITES),
        );
        let (home, mut record) = (self.home(), self.record.clone());
        match self.random.random_range(0..16) {
            0..4 => self.heal(),
            4 => self.cut(site, other),
            5 => (0..SITES).for_each(|other| self.cut(home, other)),
            6 => self.stop(site, Condition::Frozen),
            7 => self.stop(site, Condition::Down),
            8 => {
                // The worst moment to lose a copy is when the home is lost too.
                self.stop(home, Condition::Down);
                self.lose_disk(1 - home);
            }
            9 => self.lose_disk(1 - home),
            10 => self.statistics.local_failovers += u64::from(self.regions[home].term.take().is_some()),
            11 => self.replication_speed = [0.02, 0.1, 0.5][other],
            12 if self.reaches_etcd(site) && record.request_switchover(NAMES[1 - home]).is_ok() => {
                self.store(record)
            }
            13 if self.reaches_etcd(site) && record.allow_degrading(true).is_ok() => self.store(record),
            14 => self.force_failover(1 - home),
            _ => self.rejoin(),
        }
    }

    pub(super) fn heal(&mut self) {
        self.note(format_args!("all faults end"));
        (self.conditions, self.is_cut) = ([Condition::Running; SITES], Default::default());
        self.replication_speed = 0.5;
    }

    fn cut(&mut self, from: usize, to: usize) {
        self.note(format_args!("packets from site {from} to site {to} are dropped"));
        self.is_cut[from][to] = true;
        self.statistics.cuts += 1;
    }

    fn stop(&mut self, site: usize, condition: Condition) {
        self.note(format_args!("site {site} is {condition:?}"));
        self.conditions[site] = condition;
        self.statistics.freezes += u64::from(condition == Condition::Frozen);
        self.statistics.crashes += u64::from(condition == Condition::Down);
        if let Some(region) = self
            .regions
            .get_mut(site)
            .filter(|_| condition == Condition::Down)
        {
            (region.term, region.standby) = (None, Standby::default());
        }
    }

    /// Empties the most advanced server of a standby region, unless another one is still being rebuilt.
    fn lose_disk(&mut self, site: usize) {
        let region = &mut self.regions[site];
        if region.is_primary || region.rebuilding.is_some() {
            return;
        }
        let server = (0..SERVERS)
            .max_by_key(|server| region.held[*server])
            .unwrap_or(0);
        (region.held[server], region.rebuilding) = (0, Some(server));
        region
            .journal
            .truncate(region.held.into_iter().max().unwrap_or(0));
        // The writer's connection to that server breaks.
        if let Some(term) = &mut self.regions[1 - site].term {
            term.copies[server] = 0;
        }
        self.statistics.lost_disks += 1;
        self.note(format_args!("server {server} of {} loses its disk", NAMES[site]));
    }

    /// `shanraq cluster region failover --accept-loss`.
    fn force_failover(&mut self, to: usize) {
        let mut standby = self.regions[to].standby;
        standby.observe(self.revision, self.clock(to));
        let action = standby.decide(&self.record, NAMES[to], self.clock(to));
        if action == StandbyAction::AwaitOperator && self.reaches_etcd(to) && self.regions[to].term.is_none()
        {
            let mut record = self.record.clone();
            record.fail_over(NAMES[to], NAMES[1 - to], self.now.as_nanos() as u64);
            self.statistics.forced_failovers += 1;
            self.store(record);
        }
    }

    /// `shanraq cluster region rejoin`.
    pub(super) fn rejoin(&mut self) {
        let (site, mut record) = (1 - self.home(), self.record.clone());
        if record.writer.is_some() && self.connects(0, 1) && record.deposed.remove(NAMES[site]) {
            self.note(format_args!("{} rejoins", NAMES[site]));
            self.regions[site] = Region {
                clock_rate: self.regions[site].clock_rate,
                ..Region::default()
            };
            self.statistics.rejoins += 1;
            self.store(record);
        }
    }
}
