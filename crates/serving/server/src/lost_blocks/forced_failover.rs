//! Carries over the restrictions that the archive holds, before the first writer after a forced region failover serves.

use super::has_gap_after;
use anyhow::{Context, Result, ensure};
use backup::lost_history::{
    Governance, Loss, Tail, VisibleBlocks, archived_continuation, last_block_where, read_timelines,
};
use backup::settings::BackupSettings;
use controls_state::recovery::GapCause;
use journal::{BlockReader, ShardId};
use journal_postgres::{PostgresJournal, PostgresReader};
use ledger::Height;
use node::Node;
use regions::Failover;
use std::sync::Arc;
use std::time::Duration;

/// An archive that does not answer within this time does not block leading.
const ARCHIVE_TIMEOUT: Duration = Duration::from_secs(10);
/// One that has answered gets this long to deliver the lost blocks.
const READ_TIMEOUT: Duration = Duration::from_mins(5);

pub(super) fn carry_over(
    node: &Node,
    journal: &mut PostgresJournal,
    failover: &Failover,
    backup: Option<&BackupSettings>,
) -> Result<()> {
    let blocks = Arc::new(VisibleBlocks::new(journal.postgres_reader())?);
    let surviving = last_block_where(&*blocks, |block| block.epoch <= failover.previous_epoch)?;
    if surviving == Height(0) || has_gap_after(&*blocks, surviving)? {
        return Ok(());
    }
    let current = state_at(node, &*blocks, surviving)?;
    let tails = backup.context("the cluster has no archive").and_then(|backup| {
        let own = read_archive(node, backup, blocks, surviving, &current)?;
        Ok(with_added_shards(own, node, backup, failover, &current))
    });
    let plan_for = |tails| {
        let loss = Loss {
            cause: GapCause::ForcedFailover,
            tails,
            leave_out: Vec::new(),
            has_list: false,
        };
        loss.plan(current.clone(), node.keys())
    };
    let plan = tails.and_then(plan_for).or_else(|error| {
        tracing::warn!(code = "NOD-0029", %error, "restrictions in the lost blocks are not in force until `shanraq cluster region rejoin`");
plan_for(Vec::new())
})?;
    plan.append_to(journal)?;
    // The report names accounts and users, so it does not belong in the log.
    let report = node
        .directory()
        .join(format!("lost-history-{}.txt", failover.generation));
    let is_written = storage::Storage::replace(
        &storage::FileSystem,
        &report,
        plan.describe().join("\n").as_bytes(),
    )
    .is_ok();
    tracing::warn!(code = "NOD-0030", kept = plan.kept.len(), undone = plan.undone.len(), report = %report.display(), is_written, "a forced failover has lost history");
    Ok(())
}

/// The node's state, with the last blocks that it has not applied because nothing proves them final.
fn state_at(node: &Node, blocks: &dyn BlockReader, height: Height) -> Result<Governance> {
    let applied = node.status().height;
    let mut state = Governance::of_node(node);
    ensure!(
        node.last_received_height() == applied,
        "the node is still applying blocks"
    );
    for block in blocks.scan(Height(applied.0 + 1)) {
        block?.entries.iter().for_each(|entry| state.add(entry));
    }
    state.time = blocks.read(height)?.last_event_timestamp();
    Ok(state)
}

fn read_archive(
    node: &Node,
    backup: &BackupSettings,
    blocks: Arc<VisibleBlocks>,
    surviving: Height,
    current: &Governance,
) -> Result<Vec<Tail>> {
    let (backup, keys) = (backup.clone(), node.keys().clone());
    let find = move || archived_continuation(Arc::new(backup.open_store()?), &keys, &*blocks, surviving);
    let Some((chain, cut)) = within(ARCHIVE_TIMEOUT, find)? else {
        return Ok(Vec::new());
    };
    let (keys, current) = (node.keys().clone(), current.clone());
    within(READ_TIMEOUT, move || {
        read_timelines(&chain, &cut, &keys, Some(&current))
    })
}

/// Appends what the added shards have lost, such as cancellations of scheduled transfers, to the tails of shard 0.
fn with_added_shards(
    mut tails: Vec<Tail>,
    node: &Node,
    backup: &BackupSettings,
    failover: &Failover,
    current: &Governance,
) -> Vec<Tail> {
    for (&shard, part) in failover.shards.range(1..) {
        match read_added_shard(node, backup, shard, part.previous_epoch) {
            Ok(added) => {
                // A loss begins with a tail of shard 0, even if that is empty.
                if tails.is_empty() && !added.is_empty() {
                    tails.push(Tail::new(
                        format!("failover-{}", failover.decided_ns),
                        0,
                        current.clone(),
                    ));
                }
                tails.extend(added);
            }
            Err(error) => {
                tracing::warn!(code = "NOD-0029", %error, shard, "restrictions in a shard's lost blocks are not in force until `shanraq cluster region rejoin`");
            }
        }
    }
    tails
}

fn read_added_shard(
    node: &Node,
    backup: &BackupSettings,
    shard: u32,
    previous_epoch: u64,
) -> Result<Vec<Tail>> {
    let mut postgres = backup
        .postgres
        .clone()
        .context("the journal is not in PostgreSQL")?;
    postgres.connect.database = topology::shard_database(u8::try_from(shard)?);
    let (backup, keys) = (backup.clone(), node.keys().clone());
    within(READ_TIMEOUT, move || {
        let reader = PostgresReader::open(postgres.connect, ShardId(shard), keys.clone())?;
        let blocks = VisibleBlocks::new(reader.with_archives(postgres.archives).into())?;
        let surviving = last_block_where(&blocks, |block| block.epoch <= previous_epoch)?;
        let store = Arc::new(backup.open_store()?.for_shard(shard)?);
        match archived_continuation(store, &keys, &blocks, surviving)? {
            Some((chain, cut)) => read_timelines(&chain, &cut, &keys, None),
            None => Ok(Vec::new()),
        }
    })
}

fn within<T: Send + 'static>(
    timeout: Duration,
    read: impl FnOnce() -> Result<T> + Send + 'static,
) -> Result<T> {
    let (sender, receiver) = std::sync::mpsc::channel();
    std::thread::spawn(move || drop(sender.send(read())));
    receiver
        .recv_timeout(timeout)
        .context("the archive does not answer in time")?
}
