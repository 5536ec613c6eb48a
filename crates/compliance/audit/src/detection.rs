//! Runs the intrusion rules over the committed records of all nodes, and opens a case for each finding.

mod rules;
mod suspension;

pub use rules::is_read;

use crate::search::{ROWS_PER_READ, records_of};
use crate::{AuditError, Trail, lock};
use controls_state::Action;
use ledger::TimestampNs;
use node::SystemClock;
use rules::{Detector, WINDOW_NS};

/// The writer's progress through the journal.
pub(crate) struct Watch {
    detector: Detector,
    /// The last block that the detector has seen.
    height: u64,
    /// Cases and suspensions that are not committed yet.
    findings: Vec<Action>,
}

impl Trail {
    pub(crate) fn detect_intrusions(&self) {
        // The next call continues at the same block.
        let _ = self.watch_new_blocks();
    }

    fn watch_new_blocks(&self) -> Result<(), AuditError> {
        let mut watch = lock(&self.detector);
        let watch = match &mut *watch {
            Some(watch) => watch,
            // A new writer reads the last window again, so a failover does not hide an attack.
            empty => {
                let start = TimestampNs(SystemClock::wall_clock_now().0.saturating_sub(WINDOW_NS));
                empty.insert(Watch {
                    detector: Detector::default(),
                    height: self.with_store(|store| store.height_at(start))?,
                    findings: Vec::new(),
                })
            }
        };
        let size = self.with_store(|store| Ok(store.size()))?;
        let (access, controls) = (self.node.access(), self.node.controls());
        while watch.height < size {
            for row in
                self.with_store(|store| store.blocks(watch.height..size.min(watch.height + ROWS_PER_READ)))?
            {
                let block = row
                    .has_audit_records
                    .then(|| self.block(row.height.0))
                    .transpose()?;
                for (_, committed_at, record) in block.iter().flat_map(|block| records_of(block)) {
                    for finding in watch.detector.inspect(&access, &controls, committed_at, &record) {
                        let suspension = suspension::for_finding(&access, &controls, &finding, &record);
                        watch.findings.push(finding);
                        watch.findings.extend(suspension);
                    }
                }
                watch.height = row.height.0;
            }
        }
        // A suspension must not overtake its case, so the first failure defers all that follows.
        let is_settled = |finding: &&Action| {
            matches!(
                self.submit(Action::clone(finding)),
                Ok(()) | Err(node::SubmitError::ControlsRefused(_))
            )
        };
        let settled = watch.findings.iter().take_while(is_settled).count();
        watch.findings.drain(..settled);
        Ok(())
    }
}
