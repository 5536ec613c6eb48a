//! What the nodes and PostgreSQL servers of a region do in one step. It mirrors `crates/cluster/member/src/region`.

use super::RegionCanary;
use super::world::{Block, COPIES, NAMES, Request, SERVERS, STEP, Swap, Term, World};
use crate::{Violation, ensure};
use rand::RngExt;
use regions::{Need, Pairing, Priority, RENEWAL_INTERVAL, Release, ReleaseState, StandbyAction, Writer};
use regions::{WriterAddress, copied_height};
use std::time::Duration;

const NEEDS: [Need; 4] = [
    Need::Local,
    Need::RegionIfPaired,
    Need::Region,
    Need::RegionAlways,
];

impl World {
    /// Reads the record, promotes or demotes PostgreSQL, and moves the home when that is due.
    pub(super) fn control(&mut self, site: usize) -> Result<(), Violation> {
        if !self.chance(0.1) || !self.reaches_etcd(site) {
            return Ok(());
        }
        let (mut record, now, time_ns) = (self.record.clone(), self.clock(site), self.now.as_nanos() as u64);
        let region = &mut self.regions[site];
        region.standby.observe(self.revision, now);
        region.record = Some(record.clone());
        if !record.deposed.contains(NAMES[site]) {
            region.is_primary = record.lets_write(NAMES[site]);
        }
        let action = region.standby.decide(&record, NAMES[site], now);
        let is_bug =
            action == StandbyAction::AwaitOperator && self.canary == Some(RegionCanary::PromoteWhenAlone);
        let holds_copy = region.journal.len() as u64 >= record.copied.height;
        if (action == StandbyAction::TakeOver || is_bug) && holds_copy {
            ensure!(
                record.pairing != Pairing::Alone,
                "{} took over although the home was alone",
                NAMES[site]
            );
            record.fail_over(NAMES[site], NAMES[1 - site], time_ns);
            self.statistics.automatic_failovers += 1;
            self.store(record);
        } else if record.pairing == Pairing::Handed && record.home == NAMES[site] {
            record.complete_switchover(time_ns);
            self.statistics.switchovers += 1;
            self.store(record);
        }
        Ok(())
    }

    /// Streams WAL from the other region to each server of a standby region.
    pub(super) fn replicate(&mut self, site: usize) -> Result<(), Violation> {
        let own = &self.regions[site];
        let follows = own
            .record
            .as_ref()
            .is_some_and(|it| !it.deposed.contains(NAMES[site]));
        if own.is_primary || !follows || !self.regions[1 - site].is_primary || !self.connects(site, 1 - site)
        {
            return Ok(());
        }
        let receives = [(); SERVERS].map(|()| self.chance(self.replication_speed));
        let [own, source] = self
            .regions
            .get_disjoint_mut([site, 1 - site])
            .expect("the sites differ");
        let length = own.journal.len();
        let is_prefix = source
            .journal
            .get(..length)
            .is_some_and(|start| start.last() == own.journal.last());
        if !is_prefix {
            // This region has just become the home, and has not read the record yet.
            ensure!(
                self.record.home == NAMES[site],
                "{} streams from a journal that has diverged",
                NAMES[site]
            );
            return Ok(());
        }
        for server in (0..SERVERS).filter(|server| receives[*server]) {
            own.journal
                .extend_from_slice(&source.journal[own.journal.len()..]);
            own.held[server] = own.journal.len();
            own.rebuilding = own.rebuilding.filter(|rebuilding| *rebuilding != server);
        }
        Ok(())
    }

    pub(super) fn begin_term(&mut self, site: usize) -> Result<(), Violation> {
        let region = &self.regions[site];
        let (record, head) = (&self.record, region.head());
        let may_begin = region.is_primary && region.term.is_none() && self.reaches_etcd(site);
        if !may_begin || record.check_candidate(NAMES[site], head.height).is_err() || !self.chance(0.05) {
            return Ok(());
        }
        self.check_survivors(site, false)?;
        let last_epoch = self.regions[site].journal.last().map_or(0, |block| block.epoch);
        let epoch = last_epoch.max(self.record.epoch) + 1;
        self.note(format_args!(
            "{} begins epoch {epoch} after height {}",
            NAMES[site], head.height
        ));
        self.append(site, epoch);
        let address = WriterAddress {
            name: NAMES[site].to_owned(),
            api: String::new(),
            peer: None,
        };
        let (head, now) = (self.regions[site].head(), self.clock(site));
        self.regions[site].term = Some(Term {
            writer: Writer::new(&self.record, NAMES[1 - site], address, epoch, head, now),
            generation: self.record.generation,
            epoch,
            waiting: Vec::new(),
            copies: [0; SERVERS],
            swap: None,
            renew_at: Duration::ZERO,
            is_handing_over: false,
            published: 0,
        });
        Ok(())
    }

    fn append(&mut self, site: usize, epoch: u64) -> u64 {
        self.blocks_written += 1;
        let region = &mut self.regions[site];
        region.journal.push(Block {
            id: self.blocks_written,
            epoch,
            written_at: self.now,
        });
        (region.held, region.rebuilding) = ([region.journal.len(); SERVERS], None);
        region.journal.len() as u64
    }

    /// One step of a writer. The term ends if it is not put back.
    pub(super) fn write(&mut self, site: usize) -> Result<(), Violation> {
        let Some(mut term) = self.regions[site]
            .term
            .take()
            .filter(|_| self.regions[site].is_primary)
        else {
            return Ok(());
        };
        self.accept_request(site, &mut term);
        self.observe_copies(site, &mut term);
        let is_alive = self.renew(site, &mut term);
        if is_alive {
            self.respond(site, &mut term)?;
        }
        self.regions[site].term = is_alive.then_some(term);
        Ok(())
    }

    fn release_state(&self, site: usize, term: &Term) -> ReleaseState {
        let mut state = term.writer.release_state(self.clock(site));
        match self.canary {
            Some(RegionCanary::IgnorePermit) => state.permit_until = Duration::MAX,
            Some(RegionCanary::RespondBeforeCopy) => state.copied_height = term.writer.head().height,
            Some(RegionCanary::UnboundedLag) => state.local_until = Duration::MAX,
            _ => {}
        }
        state
    }

    fn accept_request(&mut self, site: usize, term: &mut Term) {
        let (need, is_read) = (NEEDS[self.random.random_range(0..NEEDS.len())], self.chance(0.2));
        let state = self.release_state(site, term);
        let is_admitted = is_read || state.admit(need, Priority::Critical, self.clock(site)).is_ok();
        if self.chance(0.3) && is_admitted && !term.is_handing_over {
            let height = match is_read {
                true => self.regions[site].head().height,
                false => self.append(site, term.epoch),
            };
            term.waiting.push(Request {
                need,
                height,
                is_read,
            });
        }
    }

    fn observe_copies(&mut self, site: usize, term: &mut Term) {
        let (now, is_connected) = (self.clock(site), self.connects(site, 1 - site));
        for server in 0..SERVERS {
            let is_answered = self.chance(0.5);
            let partner = &self.regions[1 - site];
            let last = partner.journal[..partner.held[server]].last();
            if is_connected && is_answered {
                let is_own_term = last.is_some_and(|block| block.epoch == term.epoch) && !partner.is_primary;
                term.copies[server] = if is_own_term {
                    partner.held[server] as u64
                } else {
                    0
                };
            }
        }
        let copies = if self.canary == Some(RegionCanary::OneRemoteCopy) {
            1
        } else {
            COPIES
        };
        term.writer.observe_head(self.regions[site].head(), now);
        term.writer
            .observe_copied(copied_height(term.copies, copies), now);
    }

    /// Sends the next renewal, or handles the response to the last one. Returns false if the term has ended.
    fn renew(&mut self, site: usize, term: &mut Term) -> bool {
        let now = self.clock(site);
        if let Some(swap) = term
            .swap
            .take_if(|swap| swap.has_succeeded.is_some() && swap.due_at <= self.now)
        {
            match (&swap.renewal, swap.has_succeeded) {
                (None, _) => return false,
                (Some(renewal), Some(true)) => {
                    term.writer.confirm(renewal);
                    term.is_handing_over = swap.record.switchover_to.is_some();
                }
                _ => term.renew_at = now,
            }
        }
        let is_due = now >= term.renew_at || term.writer.wants_renewal(now) || term.is_handing_over;
        if term.swap.is_some() || !is_due || !self.reaches_etcd(site) {
            return true;
        }
        let prepared = match term.is_handing_over {
            true => term
                .writer
                .hand_over(&self.record, now)
                .map(|handed| handed.map(|record| (record, None))),
            false => term
                .writer
                .renew(&self.record, now)
                .map(|it| Some((it.record.clone(), Some(it)))),
        };
        let Ok(prepared) = prepared else {
            return false;
        };
        let Some((record, renewal)) = prepared else {
            // A handover that the partner does not follow is abandoned.
            return !term.writer.is_stalled(now) && self.record.switchover_to.is_some();
        };
        if renewal.is_none() {
            term.waiting.clear();
        }
        term.renew_at = now + RENEWAL_INTERVAL;
        let due_at = self.now + self.message_delay();
        term.swap = Some(Swap {
            due_at,
            renewal,
            record,
            revision: self.revision,
            has_succeeded: None,
        });
        true
    }

    fn message_delay(&mut self) -> Duration {
        let steps_max = if self.chance(0.01) { 200 } else { 4 };
        STEP * self.random.random_range(1..=steps_max)
    }

    /// Applies a swap that has arrived at the global etcd, even if its sender has been frozen meanwhile.
    pub(super) fn deliver_swap(&mut self, site: usize) {
        let now = self.now;
        let has_arrived = |swap: &mut Swap| swap.has_succeeded.is_none() && swap.due_at <= now;
        let Some(mut swap) = self.regions[site]
            .term
            .as_mut()
            .and_then(|term| term.swap.take_if(has_arrived))
        else {
            return;
        };
        let is_stored = swap.revision == self.revision && (self.reaches_etcd(site) || self.chance(0.5));
        if is_stored {
            self.store(swap.record.clone());
        }
        let is_response_lost = is_stored && self.chance(0.03);
        self.statistics.lost_responses += u64::from(is_response_lost);
        (swap.has_succeeded, swap.due_at) =
            (Some(is_stored && !is_response_lost), now + self.message_delay());
        self.regions[site]
            .term
            .as_mut()
            .expect("the term was just seen")
            .swap = Some(swap);
    }

    fn respond(&mut self, site: usize, term: &mut Term) -> Result<(), Violation> {
        let (state, now) = (self.release_state(site, term), self.clock(site));
        for request in std::mem::take(&mut term.waiting) {
            match state.release(request.need, request.height, now) {
                Release::Now(durability) => {
                    self.check_response(site, term.generation, &request, durability)?
                }
                Release::Wait => term.waiting.push(request),
                Release::Never => {}
            }
        }
        let publishable = match self.canary {
            Some(RegionCanary::PublishBeforeCopy) => term.writer.head().height,
            _ => term.writer.publishable_height(),
        };
        if now < state.permit_until && publishable > term.published {
            term.published = publishable;
            self.observed
                .published
                .push((publishable, self.regions[site].journal[publishable as usize - 1]));
        }
        Ok(())
    }
}
