//! Counts of erasures, and the metrics of data protection. They name no account or person.

use crate::Service;
use controls_state::privacy::{ErasureStage, days_after};
use metrics::Exposition;
use std::sync::PoisonError;

const MINUTE_NS: u64 = 60_000_000_000;

/// The numbers of erased accounts.
#[derive(Clone, Copy, Debug, Default)]
pub struct ErasureCounts {
    /// Those whose keys still exist.
    pub pending: u32,
    /// Those of them whose keys should have been destroyed more than a day ago.
    pub overdue: u32,
    /// Those whose keys are destroyed.
    pub destroyed: u32,
}

/// The counts for one revision and minute.
pub(crate) type CountsCache = ((u64, u64), ErasureCounts);

impl Service {
    /// Counts the erased accounts.
    #[must_use]
    pub fn erasure_counts(&self) -> ErasureCounts {
        let (controls, now) = (self.node.controls(), self.node.now().0);
        let version = (controls.privacy().revision(), now / MINUTE_NS);
        let mut cache = self.counts.lock().unwrap_or_else(PoisonError::into_inner);
        if cache.0 != version {
            let open = controls.privacy().open_erasures();
            let mut counts = ErasureCounts {
                destroyed: (controls.privacy().erasure_count() - open.len()) as u32,
                ..ErasureCounts::default()
            };
            let grace_days = controls.privacy().retention().grace_days;
            for (_, erasure) in open {
                let due_at = match erasure.stage {
                    ErasureStage::Pending(at) => at,
                    ErasureStage::Destroying => days_after(erasure.ordered.at, grace_days),
                    ErasureStage::Destroyed(_) => continue,
                };
                counts.pending += 1;
                counts.overdue += u32::from(days_after(due_at, 1) < now);
            }
            *cache = (version, counts);
        }
        cache.1
    }

    /// Writes all metrics.
    pub fn write_metrics(&self, out: &mut Exposition) {
        let (controls, counts) = (self.node.controls(), self.erasure_counts());
        let privacy = controls.privacy();
        out.gauge(
            "shanraq_key_store_failing",
            "1 while the store of the account keys cannot be used.",
        )
        .value(u8::from(self.store_error().is_some()));
        let mut erasures = out.gauge(
            "shanraq_erased_accounts",
            "The erased accounts, by the state of their keys.",
        );
        for (state, count) in [
            ("pending", counts.pending - counts.overdue),
            ("overdue", counts.overdue),
            ("destroyed", counts.destroyed),
        ] {
            erasures.labelled(&[("state", state)], count);
        }
        out.gauge("shanraq_legal_holds", "The legal holds in force.")
            .value(privacy.holds().len());
        let last_run = privacy.last_expiry().map_or(0, |(at, _)| at / 1_000_000_000);
        out.gauge(
            "shanraq_retention_last_run_timestamp_seconds",
            "When the retention job last ran, or 0.",
        )
        .value(last_run);
    }
}
