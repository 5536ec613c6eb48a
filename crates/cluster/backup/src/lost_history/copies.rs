//! Finds lost entries in the archive.

use super::{Governance, Tail};
use crate::archive_timeline::non_empty_timelines;
use crate::copying::{Cut, progress_bar};
use anyhow::Result;
use archive::{Chain, Store, Timeline};
use journal::BlockReader;
use ledger::{Height, TimestampNs};
use std::sync::Arc;
use storage::KeyRing;

/// The name by which gaps and proofs refer to a timeline.
pub fn timeline_name(timeline: &Timeline) -> String {
    format!("{}/{}", timeline.ledger, timeline.name)
}

/// Reads what any timeline of a shard holds after the time of the cut. The first tail is that of `chain`. `at_cut` is the
/// state at the cut, if the caller has it.
pub fn read_timelines(
    chain: &Chain,
    cut: &Cut,
    keys: &KeyRing,
    at_cut: Option<&Governance>,
) -> Result<Vec<Tail>> {
    let cut_block = chain.block(cut.height)?;
    let last_kept = cut.entries_before(&cut_block).last();
    let time = last_kept.map_or(cut_block.timestamp, journal::Entry::last_event_timestamp);
    let mut tails = vec![read_tail(chain, time, at_cut.map(|it| (cut.height, it)))?];
    for (timeline, extent) in non_empty_timelines(chain.store(), &chain.timeline().ledger)? {
        if timeline != *chain.timeline() && extent.last_readable.is_none_or(|end| end.timestamp > time) {
            let other = Chain::open(chain.store().clone(), keys.clone(), &timeline)?;
            let shares_cut = cut.height <= other.head()
                && other.block(cut.height).is_ok_and(|it| it.hash == cut_block.hash);
            let tail = read_tail(&other, time, shares_cut.then_some((cut.height, &tails[0].before)))?;
            tails.push(Tail {
                is_own: false,
                ..tail
            });
        }
    }
    Ok(tails)
}

/// `known` is the state at `time` with the height of its last block. Without it, shard 0 is read from its start.
fn read_tail(chain: &Chain, time: TimestampNs, known: Option<(Height, &Governance)>) -> Result<Tail> {
    let shard = chain.store().shard().0;
    let (first, before) = match known {
        Some((height, state)) => (height, state.clone()),
        None if shard == 0 => (Height(1), Governance::default()),
        None => {
            let block = chain.block_at(time).ok().and_then(|it| it.block);
            (
                block.map_or(Height(1), |it| it.height),
                Governance {
                    time,
                    ..Governance::default()
                },
            )
        }
    };
    let mut tail = Tail::new(timeline_name(chain.timeline()), shard, before);
    let bar = progress_bar("checking", chain.head());
    for block in chain.blocks_skipping_damage(first) {
        let block = match block {
            Ok(block) => block,
            Err(error) if error.is_damage() => {
                tail.damage.get_or_insert(error.to_string());
                continue;
            }
            Err(error) => return Err(error.into()),
        };
        bar.set_position(block.height.0);
        let (kept, lost) = block
            .entries
            .split_at(block.entries.partition_point(|it| it.timestamp <= time));
        if known.is_none() && shard == 0 && !kept.is_empty() {
            kept.iter().for_each(|entry| tail.before.add(entry));
            tail.after = tail.before.clone();
        }
        lost.iter().for_each(|entry| tail.add(entry));
    }
    bar.finish_and_clear();
    Ok(tail)
}

/// The journal's own timeline in the archive, if that continues after the block at `height`, and the cut at that block.
pub fn archived_continuation(
    store: Arc<Store>,
    keys: &KeyRing,
    journal: &dyn BlockReader,
    height: Height,
) -> Result<Option<(Chain, Cut)>> {
    if height == Height(0) {
        return Ok(None);
    }
    let hash_at = |height| anyhow::Ok(journal.read(height)?.hash);
    let Some(timeline) = store.timeline_of(&archive::ledger_name(journal)?, height, hash_at)? else {
        return Ok(None);
    };
    if store.extent(&timeline)?.height <= height {
        return Ok(None);
    }
    let chain = Chain::open(store, keys.clone(), &timeline)?;
    let block = chain.block(height)?;
    Ok((block.hash == hash_at(height)?).then(|| (chain, Cut::after_block(&block))))
}
