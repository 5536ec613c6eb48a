//! Emits `history.lost` once a region has taken over by itself. A forced failover records its gap before it writes.

use super::{Etcds, FailureLog};
use anyhow::Result;
use controls_state::recovery::{Gap, GapCause, RecoveryAction};
use node::{Node, Request, RequestBody};
use regions::{Failover, FailoverKind};
use runtime::tasks::{BackgroundTask, NextRun, Shutdown};
use std::collections::BTreeSet;

pub(super) struct AnnouncementTask {
    pub etcd: Etcds,
    pub node: Node,
    /// The last epoch in which nothing was left to announce. A failover always begins a new one.
    pub settled_epoch: Option<u64>,
    pub failures: FailureLog,
}

impl AnnouncementTask {
    fn announce(&mut self) -> Result<()> {
        let epoch = self.node.last_received_head().epoch;
        if !self.node.is_first_writer() || self.settled_epoch == Some(epoch) {
            return Ok(());
        }
        let stored = self.etcd.runtime.block_on(self.etcd.global.read())?;
        let gap = stored
            .as_ref()
            .and_then(|(record, _)| record.failovers.last())
            .and_then(unsalvaged_gap);
        let is_due = |gap: &Gap| !self.node.controls().recovery().has_announced(gap.id);
        if let Some(gap) = gap.filter(is_due) {
            let action = controls_state::Action::Recovery(RecoveryAction::AnnounceGap(Box::new(gap)));
            let reply = self.node.submit(Request {
                actor: ledger::ActorId(0),
                body: RequestBody::Controls(Box::new(controls_state::Command::new(0, action))),
                deadline: None,
            })?;
            reply.blocking_recv()??;
        }
        self.settled_epoch = Some(epoch);
        Ok(())
    }
}

/// Until the failover is validated, the record has a lower bound of what survived, which only widens the doubt.
fn unsalvaged_gap(failover: &Failover) -> Option<Gap> {
    let gap = failover.gap.as_ref().filter(|it| it.salvage.is_none())?;
    (failover.kind == FailoverKind::Automatic).then(|| Gap {
        id: failover.decided_ns.into(),
        cause: GapCause::Failover,
        after: gap.after.time_ns,
        known_until: gap.after.time_ns,
        timelines: BTreeSet::new(),
        left_out: BTreeSet::new(),
        fingerprints: BTreeSet::new(),
        last_proposal: 0,
        last_case: 0,
    })
}

impl BackgroundTask for AnnouncementTask {
    const NAME: &'static str = "region-announcement";

    fn run_once(&mut self, _: &Shutdown) -> NextRun {
        let result = self.announce();
        self.failures.note(result)
    }
}
