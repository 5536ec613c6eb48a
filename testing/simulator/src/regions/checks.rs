//! The invariants of regions:
//!
//! 1. No generation responds after a later generation's first response.
//! 2. Every write that was acknowledged as `region` survives, unless an operator accepted its loss. Every other lost
//!    write lies within a gap, and an automatic failover loses at most ten seconds of them.
//! 3. No automatic promotion follows `alone`. [`World::control`] checks this.
//! 4. A linearizable read shows every earlier write, which follows from 1. An automatic failover retracts nothing
//!    from the feed.

use super::world::{Block, NAMES, Request, World};
use crate::{Violation, ensure};
use regions::{Durability, FailoverKind, Need};
use std::time::Duration;

/// The most that an automatic failover may lose.
const LOSS_MAX: Duration = Duration::from_secs(10);

/// What has left the bank.
#[derive(Default)]
pub(super) struct Observed {
    acks: Vec<Ack>,
    /// The blocks that the feed has shown, with their heights.
    pub(super) published: Vec<(u64, Block)>,
    pub(super) last_ack_at: Duration,
    /// The latest generation that has responded.
    generation: u64,
    /// The generation of the last check for survivors.
    checked_generation: u64,
}

#[derive(Debug)]
struct Ack {
    height: u64,
    block: Block,
    durability: Durability,
    at: Duration,
}

impl World {
    pub(super) fn check_response(
        &mut self,
        site: usize,
        generation: u64,
        request: &Request,
        durability: Durability,
    ) -> Result<(), Violation> {
        let latest = self.observed.generation;
        ensure!(
            generation >= latest,
            "generation {generation} responded after generation {latest}"
        );
        self.observed.generation = generation;
        let is_local = durability == Durability::Local;
        ensure!(
            !is_local || request.need != Need::RegionAlways,
            "a demand for region durability was degraded"
        );
        let statistics = &mut self.statistics;
        *match (request.is_read, is_local, request.need) {
            (true, ..) => &mut statistics.reads,
            (_, false, _) => &mut statistics.region_acks,
            (.., Need::Local) => &mut statistics.local_acks,
            _ => &mut statistics.degraded_acks,
        } += 1;
        if !request.is_read {
            let block = self.regions[site].journal[request.height as usize - 1];
            self.observed.acks.push(Ack {
                height: request.height,
                block,
                durability,
                at: self.now,
            });
            self.observed.last_ack_at = self.now;
        }
        Ok(())
    }

    /// Compares the journal of the home, `site`, with everything that has left the bank. Unless `is_final`, this is
    /// done once for each generation, before its first term.
    pub(super) fn check_survivors(&mut self, site: usize, is_final: bool) -> Result<(), Violation> {
        let checked = std::mem::replace(&mut self.observed.checked_generation, self.record.generation);
        if checked == self.record.generation && !is_final {
            return Ok(());
        }
        let journal = &self.regions[site].journal;
        let survives = |height: u64, block: &Block| journal.get(height as usize - 1) == Some(block);
        let failovers = self.record.failovers.iter().filter(|it| it.generation > checked);
        let is_forced = failovers.clone().any(|it| it.kind == FailoverKind::Forced);
        let lost: Vec<Ack> = self
            .observed
            .acks
            .extract_if(.., |ack| !survives(ack.height, &ack.block))
            .collect();
        for ack in &lost {
            let is_in_gap = failovers.clone().any(|failover| {
                let is_after_start = failover
                    .gap
                    .as_ref()
                    .is_some_and(|gap| is_forced || ack.height > gap.after.height);
                is_after_start && ack.at.as_nanos() <= failover.decided_ns.into()
            });
            ensure!(
                is_in_gap,
                "{} lacks a write outside every gap: {ack:?}",
                NAMES[site]
            );
            ensure!(
                is_forced || ack.durability == Durability::Local,
                "a region write is lost: {ack:?}"
            );
            ensure!(
                is_forced || ack.at - lost[0].block.written_at <= LOSS_MAX,
                "too much is lost: {ack:?}"
            );
        }
        self.statistics.lost_acks += lost.len() as u64;
        let retracted = self
            .observed
            .published
            .extract_if(.., |(height, block)| !survives(*height, block))
            .last();
        ensure!(
            is_forced || retracted.is_none(),
            "the feed has shown a lost block: {retracted:?}"
        );
        Ok(())
    }
}
