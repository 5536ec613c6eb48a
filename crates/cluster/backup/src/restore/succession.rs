//! Lets a restored ledger replace its source, unless the source is still in use.

use super::PlannedLoss;
use crate::copying::Cut;
use crate::notice::{Notice, Notify};
use anyhow::{Context, Result, ensure};
use archive::{Chain, LedgerCopy, RestoreRecord, Timeline};
use journal::BlockReader;
use ledger::Height;
use node::SystemClock;
use std::time::Duration;

/// By default, a busy node has uploaded again within this time of its last archived block.
const NEXT_UPLOAD_NS: u64 = 2_500_000_000;

/// Records the restore for every shard, and returns the name of shard 0's new timeline.
pub(super) fn record(
    restored: &dyn BlockReader,
    parts: &[(Chain, Cut)],
    planned: &PlannedLoss,
    last_claim: u64,
    notify: Notify<'_>,
) -> Result<String> {
    let (source, cut) = &parts[0];
    let first = restored.read(Height(cut.last_whole_height().0 + 1))?;
    let copy = LedgerCopy {
        ledger: source.timeline().ledger.clone(),
        restore: format!("{:x}", planned.plan.gap_id()),
        timeline: Timeline::name_of(first.height, first.hash),
    };
    let recorded = parts
        .iter()
        .chain(&planned.later_shards)
        .try_for_each(|(chain, cut)| {
            let record = RestoreRecord {
                copy: copy.clone(),
                last_claim,
                height: cut.height.0,
            };
            chain.store().record_restore(&chain.timeline().ledger, &record)
        });
    if let Err(error) = recorded {
        notify(Notice::Warning(format!(
            "the archive has no record of this restore, so nothing stops the original's nodes from writing: {error}"
        )));
    }
    Ok(copy.timeline)
}

/// Fails if the source has archived another block since the restore began. A node that runs but books nothing is only reported.
pub(super) fn require_stopped_source(parts: &[(Chain, Cut)], notify: Notify<'_>) -> Result<()> {
    let mut is_running = false;
    for (chain, _) in parts {
        let before = chain.extent();
        // A node that stops records that its archive is complete.
        let unsettled = before.last_readable.filter(|end| {
            before
                .completeness
                .is_none_or(|it| it.height < end.height || it.until < end.timestamp)
        });
        let age_ns = unsettled.map_or(u64::MAX, |end| {
            SystemClock::wall_clock_now().0.abs_diff(end.timestamp.0)
        });
        std::thread::sleep(Duration::from_nanos(NEXT_UPLOAD_NS.saturating_sub(age_ns)));
        let now = chain.store().extent(chain.timeline()).context("--from")?;
        ensure!(
            now.height <= before.height,
            "--from: the ledger is still growing, and the restored one would lack what it books from now on. Stop its nodes and run \
             this command again, or add --test for a rehearsal"
        );
        is_running |= now.completeness != before.completeness;
    }
    if is_running {
        notify(Notice::Warning(
            "a node of the source is still running; stop it before a client reaches it".to_owned(),
        ));
    }
    Ok(())
}
