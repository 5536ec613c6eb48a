//! Selects a ledger and one of its timelines in an archive.

use crate::timestamp::format_timestamp;
use anyhow::{Context, Result, bail};
use archive::{Store, Timeline, TimelineExtent};
use clap::Args;
use ledger::Height;

/// Selects a ledger and timeline in an archive.
#[derive(Debug, Args)]
pub struct TimelineArgs {
    /// The ledger to use, if the archive contains several.
    #[arg(long)]
    ledger: Option<String>,
    /// The timeline to use, if the ledger has been restored before. `shanraq backup list` shows the
    /// timelines.
    #[arg(long)]
    timeline: Option<String>,
}

/// The timelines of a ledger that have or had blocks. Damaged ones are included, so that another timeline is
/// never silently selected instead.
pub fn non_empty_timelines(store: &Store, ledger: &str) -> Result<Vec<(Timeline, TimelineExtent)>> {
    let mut timelines = Vec::new();
    for timeline in store.timelines(ledger)? {
        let extent = store.extent(&timeline)?;
        if extent.height > Height(0) {
            timelines.push((timeline, extent));
        }
    }
    Ok(timelines)
}

impl TimelineArgs {
    /// The selected timeline.
    pub fn find(&self, store: &Store) -> Result<Timeline> {
        let ledger = store.select_ledger(self.ledger.as_deref())?;
        if let Some(name) = &self.timeline {
            let named = store
                .timelines(&ledger)?
                .into_iter()
                .find(|timeline| timeline.name == *name);
            return named.with_context(|| format!("--timeline: ledger {ledger} has no timeline {name}"));
        }
        let mut candidates = non_empty_timelines(store, &ledger)?;
        match candidates.len() {
            0 => bail!(
                "ARC-0004: all blocks of ledger {ledger} are missing in {}",
                store.base_url()
            ),
            1 => Ok(candidates.swap_remove(0).0),
            _ => {
                let descriptions = candidates
                    .iter()
                    .map(|(timeline, extent)| match extent.last_readable {
                        Some(end) => format!("{} (to {})", timeline.name, format_timestamp(end.timestamp)),
                        None => format!("{} (damaged)", timeline.name),
                    });
                let descriptions: Vec<String> = descriptions.collect();
                let hint = match store.last_claim(&ledger) {
                    Ok(Some(claim)) => format!(
                        "the last restored one that took writes is {}",
                        claim.copy.timeline
                    ),
                    _ => "the current one normally ends last".to_owned(),
                };
                bail!(
                    "--timeline: a restore or a region failover has split the history, so choose a timeline; \
                     {hint}: {}",
                    descriptions.join(", ")
                )
            }
        }
    }
}
