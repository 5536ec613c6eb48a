//! What the controls report needs to know about the audit trail.

use crate::{Trail, witness};
use controls_report::facts::{Audit, Checkpoint};
use ledger::TimestampNs;
use std::sync::atomic::Ordering;

impl Trail {
    /// The state of the trail, or `None` while it is off. Does not block.
    #[must_use]
    pub fn facts(&self, now: TimestampNs) -> Option<Audit> {
        let (controls, status) = (self.node.controls(), self.log_status());
        let witnesses = &controls.audit_settings().witnesses;
        let checkpoint = status.checkpoint.as_ref().map(|signed| Checkpoint {
            height: signed.checkpoint.size,
            current_at_ns: status.current_at_ns,
            cosigned: witnesses
                .iter()
                .filter(|it| witness::has_cosigned(it, signed))
                .count(),
            failed: witnesses
                .iter()
                .filter(|it| status.witness_problems.contains_key(&it.url))
                .count(),
        });
        controls.is_audit_enabled().then(|| Audit {
            lost_records: self.backlog.lost_records.load(Ordering::Relaxed),
            backlog_s: self.backlog.waiting_s(now),
            witnesses: witnesses.len(),
            checkpoint,
        })
    }
}
