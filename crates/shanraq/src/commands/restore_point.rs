//! The target of `shanraq restore`, and the cut that it means on each shard.

use anyhow::{Context, Result, anyhow, bail};
use archive::{ArchiveError, BlockAtTime, Chain};
use backup::copying::{Cut, progress_bar};
use backup::shard_set::ShardHistory;
use backup::timestamp::format_timestamp;
use clap::Args;
use journal::{BlockReader, Entry, Results};
use ledger::{CommandBody, CreateTransferResult, Height, TimestampNs, TransferId};
use remote::id;
use storage::KeyRing;

/// The restore target. Default: the end of the archive.
#[derive(Debug, Args)]
#[group(multiple = false)]
pub struct RestorePointArgs {
    /// Restore to this point in time, such as 2026-01-31T14:03:07Z.
    #[arg(long, value_parser = parse_zoned_timestamp)]
    at: Option<jiff::Timestamp>,
    /// Restore up to and including this block. With shards, it is a block of shard 0.
    #[arg(long)]
    height: Option<u64>,
    /// Restore up to and including the request that created this transfer.
    #[arg(long, value_parser = id::parse)]
    after_transfer: Option<u128>,
}

/// Parses a user-supplied timestamp. The time zone is required, to avoid ambiguity.
pub fn parse_zoned_timestamp(text: &str) -> Result<jiff::Timestamp, String> {
    text.parse().map_err(|error| {
        format!("{error}. The timestamp must end with a time zone, as in 2026-01-31T14:03:07Z")
    })
}

impl RestorePointArgs {
    /// Finds each shard's chain and its last entry to restore. Runs before anything is written.
    /// Only a list of what came after the cut can be made from an added shard alone.
    pub fn plan(&self, first: Chain, keys: &KeyRing, is_list_only: bool) -> Result<Vec<(Chain, Cut)>> {
        if let Some(block) = first
            .block(Height(1))
            .ok()
            .filter(|block| block.shard.0 > 0 && !is_list_only)
        {
            bail!(
                "--from: this is the archive of shard {} alone. Shards are restored together, so name the whole archive",
                block.shard.0
            );
        }
        let history = ShardHistory::read(&first).context("--from")?;
        let known_time = match history.added_by(TimestampNs::MAX).is_empty() {
            true => None,
            false => self.time_on_first_shard(&first)?,
        };
        let mut chains = vec![first];
        for shard in history.added_by(known_time.unwrap_or(TimestampNs::MAX)) {
            chains.push(history.open(chains[0].store(), keys, shard).context("--from")?);
        }
        if let [first] = &chains[..] {
            let cut = self
                .find_cut(first)
                .map_err(|error| first_failure(first, error))?;
            return Ok(vec![(chains.remove(0), cut)]);
        }
        let time = known_time.map_or_else(|| self.time_on_all_shards(&chains), Ok)?;
        chains.truncate(history.added_by(time).count() + 1);
        let with_cut = |(shard, chain): (u32, Chain)| {
            let cut = Cut::begun_by(&chain, time).with_context(|| format!("shard {shard}"))?;
            let cut = cut.with_context(|| {
                format!("shard {shard} was being added at the target; choose an earlier or a later one")
            })?;
            Ok((chain, cut))
        };
        (0..).zip(chains).map(with_cut).collect()
    }

    /// Whether the target is the end of the archive.
    pub fn is_default(&self) -> bool {
        self.at.is_none() && self.height.is_none() && self.after_transfer.is_none()
    }

    fn requested_time(&self) -> Result<Option<TimestampNs>> {
        let nanoseconds = self
            .at
            .map(|at| u64::try_from(at.as_nanosecond()).context("--at: is before 1970"));
        Ok(nanoseconds.transpose()?.map(TimestampNs))
    }

    /// The target's time, unless it depends on the other shards.
    fn time_on_first_shard(&self, first: &Chain) -> Result<Option<TimestampNs>> {
        match self.height {
            Some(_) => time_of(first, &self.find_cut(first)?).map(Some),
            None => self.requested_time(),
        }
    }

    fn time_on_all_shards(&self, chains: &[Chain]) -> Result<TimestampNs> {
        let mut complete_until = TimestampNs::MAX;
        for (shard, chain) in chains.iter().enumerate() {
            let context = || format!("shard {shard}");
            if let Some(id) = self.after_transfer {
                match cut_after_transfer(chain, TransferId(id)).with_context(context)? {
                    Some(cut) => return time_of(chain, &cut),
                    None => continue,
                }
            }
            let last_event = chain
                .block(chain.head())
                .with_context(context)?
                .last_event_timestamp();
            complete_until = complete_until.min(chain.extent().recovery_point().unwrap_or(last_event));
        }
        self.after_transfer
            .map_or(Ok(complete_until), |id| Err(unknown_transfer(id)))
    }

    /// Finds the last entry to restore on one chain.
    fn find_cut(&self, chain: &Chain) -> Result<Cut> {
        let head = chain.head();
        if let Some(at) = self.requested_time()? {
            return cut_at_time(chain, at);
        }
        if let Some(id) = self.after_transfer {
            return cut_after_transfer(chain, TransferId(id))?.ok_or_else(|| unknown_transfer(id));
        }
        let height = self.height.map_or(head, Height);
        if height == Height(0) || height > head {
            bail!("--height: the archive has blocks 1 to {head}");
        }
        Ok(Cut::after_block(&chain.block(height)?))
    }
}

/// Returns the cut point after the last request that was complete at the given time.
fn cut_at_time(chain: &Chain, target_time: TimestampNs) -> Result<Cut> {
    let BlockAtTime {
        block,
        is_certain: is_proven,
    } = chain.block_at(target_time).context("--at")?;
    let block = block.context("--at: is before the ledger's first request")?;
    if !is_proven {
        eprintln!(
            "warning: --at is after the last archived request, at {}. This archive has no completeness record, \
             so later requests may be missing",
            format_timestamp(block.last_event_timestamp())
        );
    }
    let height = block.height;
    let is_before = |entry: &Entry| entry.last_event_timestamp() <= target_time;
    match block.entries.partition_point(is_before) {
        // The block's first request had started but not finished.
        0 if height == Height(1) => bail!("--at: is before the ledger's first request"),
        0 => Ok(Cut::after_block(&chain.block(Height(height.0 - 1))?)),
        entries => Ok(Cut::within_block(&block, entries)),
    }
}

/// Returns the cut point after the request that created a transfer.
fn cut_after_transfer(chain: &Chain, id: TransferId) -> Result<Option<Cut>> {
    let bar = progress_bar("searching", chain.head());
    for block in chain.blocks(Height(1), chain.head()) {
        let block = block?;
        bar.set_position(block.height.0);
        if let Some(index) = block.entries.iter().position(|entry| creates_transfer(entry, id)) {
            bar.finish_and_clear();
            return Ok(Some(Cut::within_block(&block, index + 1)));
        }
    }
    bar.finish_and_clear();
    Ok(None)
}

fn unknown_transfer(id: u128) -> anyhow::Error {
    anyhow!("--after-transfer: the archive has no transfer {id}")
}

fn time_of(chain: &Chain, cut: &Cut) -> Result<TimestampNs> {
    let block = chain.block(cut.height)?;
    Ok(cut
        .entries_before(&block)
        .last()
        .map_or(block.timestamp, Entry::last_event_timestamp))
}

fn creates_transfer(entry: &Entry, id: TransferId) -> bool {
    let (
        Some(CommandBody::CreateTransfers(events) | CommandBody::ApplyScheduled(events)),
        Results::Transfers(results),
    ) = (entry.command.ledger_body(), &entry.results)
    else {
        return false;
    };
    let mut outcomes = events.events.iter().zip(results);
    outcomes.any(|(transfer, result)| transfer.id == id && *result == CreateTransferResult::Created)
}

/// Replaces a damage error with the error for the first unreadable block, which shows how far a restore can
/// get.
fn first_failure(chain: &Chain, error: anyhow::Error) -> anyhow::Error {
    if !error.downcast_ref().is_some_and(ArchiveError::is_damage) {
        return error;
    }
    let first_error = chain.blocks(Height(1), chain.head()).find_map(Result::err);
    first_error.map_or(error, |first_error| {
        anyhow::Error::from(first_error).context("--from")
    })
}
