//! `shanraq backup verify`: reads every block, every base backup and the newest recovery bundle.

use super::backup_bundle::NO_KEY_COPY;
use crate::output;
use anyhow::Result;
use archive::{ArchiveError, BackupChecker, BaseBackup, Chain, Store, Timeline};
use backup::archive_timeline::non_empty_timelines;
use backup::copying::progress_bar;
use backup::shard_set::ShardHistory;
use backup::timestamp::format_timestamp;
use journal::{BlockReader as _, Damage};
use ledger::{Height, TimestampNs};
use serde_json::{Value, json};
use std::sync::Arc;
use storage::KeyRing;
use storage::hex;

/// Only this many problems are reported. A wrong key file would otherwise give one for each block.
const PROBLEMS_MAX: usize = 100;

/// The result of scanning the blocks.
#[derive(Default)]
struct ScanResult {
    /// The number of consecutive restorable blocks, starting from the first.
    restorable_blocks: u64,
    events: u64,
    /// The timestamp of the last restorable block.
    restorable_until: Option<TimestampNs>,
    problems: Vec<String>,
    shards: ShardHistory,
}

/// Returns false if anything is missing or damaged and has no intact copy. An unreachable store is an error.
pub fn run(store: &Arc<Store>, timeline: &Timeline, keys: &KeyRing, json: bool) -> Result<bool> {
    let (first, shards) = verify_shard(store, timeline, keys)?;
    let mut reports = vec![first];
    for shard in shards.added_by(TimestampNs::MAX) {
        let report = match shards.open(store, keys, shard) {
            Ok(chain) => verify_shard(chain.store(), chain.timeline(), keys)?.0,
            Err(error)
                if error
                    .downcast_ref()
                    .is_some_and(|it: &ArchiveError| !it.is_damage()) =>
            {
                return Err(error);
            }
            Err(error) => json!({ "ok": false, "problem": format!("{error:#}") }),
        };
        reports.push(super::backup::with_shard(report, shard));
    }
    output::print(&reports, json)?;
    Ok(reports.iter().all(|report| report["ok"] == true))
}

fn verify_shard(store: &Arc<Store>, timeline: &Timeline, keys: &KeyRing) -> Result<(Value, ShardHistory)> {
    // The base backups are listed first, because a running node may add a later one meanwhile.
    let (backups, damaged_backups) = store.read_base_backups(&timeline.ledger)?;
    let chain = Chain::open(store.clone(), keys.clone(), timeline)?;
    let ScanResult {
        restorable_blocks: blocks,
        events,
        restorable_until: mut until,
        mut problems,
        shards,
    } = scan_blocks(&chain)?;
    if problems.is_empty() {
        until = until.max(chain.extent().recovery_point());
        for damage in chain.damage() {
            eprintln!("warning: {damage}. Another object has the same blocks");
        }
    }
    if chain.extent().has_damaged_record {
        eprintln!(
            "warning: the newest record in {}/complete/{} is damaged; using an earlier one",
            timeline.ledger, timeline.name
        );
    }
    problems.extend(damaged_backups.iter().map(ToString::to_string));
    problems.extend(check_base_backups(store, &chain, keys, &backups)?);
    let bundle = store.bundle_state(&timeline.ledger, keys)?;
    if let Some(object) = bundle.damaged_object {
        problems.push(format!(
            "ARC-0009: the recovery bundle {object} is damaged or missing; run `shanraq backup bundle` again"
        ));
    } else if bundle.created_at.is_none() && store.shard().0 == 0 {
        problems.push(
            "ARC-0008: this archive has no recovery bundle, so it is lost with the key file; run `shanraq backup bundle`".to_owned(),
        );
    } else if bundle.created_at.is_some() && !bundle.missing_keys.is_empty() {
        eprintln!(
            "warning: the newest recovery bundle may not contain all of these keys; run `shanraq backup bundle` again"
        );
    }
    if bundle.created_at.is_some() && store.lacks_key_copy(&timeline.ledger)? {
        problems.push(format!("ARC-0008: {NO_KEY_COPY}"));
    }
    problems
        .iter()
        .skip(1)
        .for_each(|problem| eprintln!("shanraq: {problem}"));
    let end = chain.extent().last_readable;
    let report = json!({
        "ok": problems.is_empty(),
        "blocks": blocks,
        "events": events,
        "points": backups.len(),
        "height": chain.head().0.to_string(),
        "hash": end.map(|end| hex(&end.hash.0)),
        "last_block": end.map(|end| format_timestamp(end.timestamp)),
        "restorable_until": until.map(format_timestamp),
        "problem": problems.first(),
    });
    Ok((report, shards))
}

fn scan_blocks(chain: &Chain) -> Result<ScanResult> {
    let (bar, mut scanned) = (progress_bar("checking", chain.head()), ScanResult::default());
    for block in chain.blocks_skipping_damage(Height(1)) {
        block.iter().for_each(|block| scanned.shards.add(block));
        match block {
            Ok(block) if scanned.problems.is_empty() => {
                scanned.restorable_blocks += 1;
                scanned.events += block
                    .entries
                    .iter()
                    .map(|entry| entry.results.event_count() as u64)
                    .sum::<u64>();
                scanned.restorable_until = Some(block.last_event_timestamp());
                bar.set_position(block.height.0);
            }
            Ok(block) => bar.set_position(block.height.0),
            Err(
                error @ ArchiveError::Damaged {
                    height: Height(1),
                    damage: Damage::DecryptionFailed(_),
                    ..
                },
            ) => {
                scanned
                    .problems
                    .push(format!("{error}. The key file may belong to another ledger"));
                break;
            }
            Err(error) if error.is_damage() => scanned.problems.push(error.to_string()),
            Err(error) => return Err(error.into()),
        }
        if scanned.problems.len() >= PROBLEMS_MAX {
            break;
        }
    }
    bar.finish_and_clear();
    scanned.problems.dedup();
    Ok(scanned)
}

/// Each base backup must have intact files and match a block on some timeline.
fn check_base_backups(
    store: &Arc<Store>,
    chain: &Chain,
    keys: &KeyRing,
    backups: &[BaseBackup],
) -> Result<Vec<String>> {
    let ledger = &chain.timeline().ledger;
    let mut other_chains = Vec::new();
    for (timeline, _) in non_empty_timelines(store, ledger)?
        .iter()
        .filter(|(timeline, _)| timeline != chain.timeline() && !backups.is_empty())
    {
        other_chains.push(Chain::open(store.clone(), keys.clone(), timeline)?);
    }
    let (mut checker, mut problems) = (BackupChecker::new(store, ledger)?, Vec::new());
    for backup in backups {
        problems.extend(checker.check(backup)?.map(|damage| damage.to_string()));
        let has_backup_block = |chain: &Chain| {
            chain
                .block(backup.height)
                .is_ok_and(|block| backup.is_at_block(block.hash))
        };
        if !has_backup_block(chain) && !other_chains.iter().any(has_backup_block) {
            let (object, height) = (backup.manifest_object(ledger), backup.height);
            problems.push(format!(
                "ARC-0010: {object}: block {height} of this base backup is missing from the archive"
            ));
        }
    }
    Ok(problems)
}
