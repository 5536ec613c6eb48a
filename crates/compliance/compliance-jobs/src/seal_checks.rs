//! Compares the periods that a restore or a replay has touched with their seals.
//!
//! A comparison reads every account, so its result is kept until history is lost or replayed again.

use crate::{ComplianceError, Service};
use boxed_async::boxed;
use controls_state::compliance::Period;
use std::collections::BTreeMap;
use std::sync::{Mutex, MutexGuard, PoisonError};

/// Whether each period differs, by its cut-off and the time of the last gap or replayed batch.
pub(crate) type Results = Mutex<BTreeMap<(u64, u64), bool>>;

/// What is known about the seals.
#[derive(Debug, Default)]
pub struct SealStatus {
    /// The names of the periods whose figures differ from their seals, or their cut-offs if they have none.
    pub differing: Vec<String>,
    /// Whether some period has yet to be compared.
    pub is_pending: bool,
}

impl Service {
    fn seal_results(&self) -> MutexGuard<'_, BTreeMap<(u64, u64), bool>> {
        self.seal_results.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// The sealed periods that may differ, each with its key in [`Results`].
    fn restored_periods(&self) -> Vec<((u64, u64), Period)> {
        let books = self.dated_books(self.own_calendar());
        let recovery = books.calendar.controls().recovery();
        let Some((last_gap, _)) = recovery.gaps().next_back() else {
            return Vec::new();
        };
        let changed_at = recovery.rebookings().map(|(at, _)| *at).fold(*last_gap, u64::max);
        let periods = books.calendar.compliance().periods();
        periods
            .filter(|(cutoff, it)| it.seal.is_some() && books.is_restored(**cutoff, it))
            .map(|(cutoff, it)| ((*cutoff, changed_at), it.clone()))
            .collect()
    }

    /// The results so far. It does not wait for a comparison.
    #[must_use]
    pub fn seal_status(&self) -> SealStatus {
        let mut status = SealStatus::default();
        for (key @ (cutoff, _), period) in self.restored_periods() {
            match self.seal_results().get(&key) {
                None => status.is_pending = true,
                Some(false) => {}
                Some(true) if period.name.is_empty() => status.differing.push(cutoff.to_string()),
                Some(true) => status.differing.push(period.name),
            }
        }
        status
    }

    /// Makes the comparisons that are due. They wait while a replay is in progress, because each batch would outdate them.
    ///
    /// # Errors
    /// [`ComplianceError`].
    #[boxed]
    pub async fn compare_seals(&self) -> Result<(), ComplianceError> {
        for (key @ (cutoff, changed_at), period) in self.restored_periods() {
            if !self.node.is_first_writer() || self.node.controls().recovery().is_replaying() {
                break;
            }
            if !self.seal_results().contains_key(&key) {
                let figures = self.figures_before(self.own_calendar(), cutoff).await?;
                let mut results = self.seal_results();
                results.retain(|(_, at), _| *at >= changed_at);
                results.insert(key, period.seal != Some(figures.seal));
            }
        }
        Ok(())
    }
}
