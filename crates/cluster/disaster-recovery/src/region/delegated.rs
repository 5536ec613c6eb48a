//! Decides whether a rejoin is left to the cluster's own services, and fetches what they have salvaged.

use super::RegionControl;
use super::rejoin::{RejoinOptions, SalvagedWrites};
use anyhow::{Context, Result, ensure};
use backup::archiving::ArchiveConfig;
use backup::lost_history::ArchivedLoss;
use node::SystemClock;
use regions::{Record, Rejoin, RejoinStage};

/// Claims the deposed partner's rejoin for this command, and returns true, or leaves it to the services. Only they can
/// reach pods and salvage several shards, and they finish what they have begun to empty.
pub(super) fn claim(control: &RegionControl, record: &Record, options: &RejoinOptions<'_>) -> Result<bool> {
    let topology = &control.topology;
    let stored = control.runtime.block_on(control.store.read_rejoin())?;
    if let Some(running) = stored
        .rejoin
        .as_ref()
        .filter(|it| it.is_at(RejoinStage::Emptying, record))
    {
        require_same_restrictions(running, options)?;
        return Ok(false);
    }
    let salvages = record.unsalvaged_failover(options.region).is_some() && !options.without_salvage;
    let needs_services = topology.kubernetes.is_some() || (salvages && topology.shard_count() > 1);
    let stage = match (needs_services, salvages) {
        (true, true) => RejoinStage::Salvaging,
        (true, false) => RejoinStage::Emptying,
        (false, _) => RejoinStage::Idle,
    };
    ensure!(
        stage != RejoinStage::Salvaging || topology.archive.is_some(),
        "[archive]: is needed to salvage shards or pods; add it, or give up the lost writes with --without-salvage"
    );
    let rejoin = Rejoin {
        stage,
        leave_out: options.leave_out.to_vec(),
        ..Rejoin::begin(
            stored.rejoin.as_ref(),
            record,
            options.region,
            SystemClock::wall_clock_now().0,
        )
    };
    ensure!(
        control
            .runtime
            .block_on(control.store.swap_rejoin(&stored, &rejoin))?,
        "the automatic rejoin has just advanced; run this command again"
    );
    Ok(!needs_services)
}

fn require_same_restrictions(rejoin: &Rejoin, options: &RejoinOptions<'_>) -> Result<()> {
    ensure!(
        options.leave_out.is_empty() || options.leave_out == rejoin.leave_out,
        "--leave-out: the restrictions are already in force; lift them in the ledger"
    );
    Ok(())
}

/// Writes the replay list from the archive, if the services have salvaged a gap that is still open.
pub(super) fn fetch_list(
    control: &RegionControl,
    options: &RejoinOptions<'_>,
) -> Result<Option<SalvagedWrites>> {
    let record = control.record()?;
    let rejoin = control.runtime.block_on(control.store.read_rejoin())?.rejoin;
    let rejoin =
        rejoin.filter(|it| it.region == options.region && it.salvage.is_some() && !options.without_salvage);
    let Some(rejoin) = rejoin else {
        return Ok(None);
    };
    let failover = record
        .failovers
        .iter()
        .rfind(|it| it.from == rejoin.region && it.generation <= rejoin.generation);
    let Some(failover) = failover.filter(|it| it.open_gap().is_some()) else {
        return Ok(None);
    };
    require_same_restrictions(&rejoin, options)?;
    let file = options.list_file(failover);
    let write = || -> Result<u64> {
        let table = control
            .topology
            .archive
            .clone()
            .context("[archive]: is missing")?;
        let config: ArchiveConfig =
            serde_json::from_value(serde_json::to_value(topology::Archive { drill: None, ..table })?)?;
        let key_file = control.secrets_dir.join(topology::KEYS_FILE);
        let keys = backup::restore_target::read_keys(&key_file)?;
        let store = archive::Store::open(&config.place)?;
        let loss = ArchivedLoss::read(&store, &keys, &failover.archive_name(), &rejoin.leave_out)?;
        loss.write_list(
            &(options.open_cipher)(keys, &key_file, control.topology.privacy.as_ref())?,
            &file,
        )
    };
    let transfers = write().context(
        "the region has rejoined, but its lost writes were not listed; see `shanraq backup lost-writes`",
    )?;
    Ok(Some(SalvagedWrites { file, transfers }))
}
