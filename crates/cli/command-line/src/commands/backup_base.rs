//! `shanraq backup base-backups|name|expire|status`: manages base backups and reports the archive's storage
//! usage.

use crate::output;
use anyhow::{Result, bail};
use archive::{BackupChecker, Retention, Store, Usage};
use backup::archive_store::StoreArgs;
use backup::archive_timeline::non_empty_timelines;
use backup::timestamp::format_timestamp;
use clap::{Args, Subcommand};
use serde_json::{Value, json};

/// The period that the usage report covers.
const USAGE_PERIOD_DAYS: u64 = 30;

/// Subcommands for base backups.
#[derive(Debug, Subcommand)]
pub enum BaseBackupAction {
    /// List base backups. A restore or a new node starts from one instead of replaying all earlier blocks.
    ///
    /// The writer creates one every day.
    BaseBackups(ArchivedLedgerArgs),
    /// Name the newest base backup, or the one at --height. A named backup is retained until its name is
    /// removed.
    Name(NameArgs),
    /// Remove base backups past their retention, and small objects that have a merged copy.
    ///
    /// An object is removed only after its replacement was read back and checked. No key is needed.
    Expire {
        #[command(flatten)]
        place: ArchivedLedgerArgs,
        #[command(flatten)]
        retention: RetentionArgs,
        /// Also check every base backup, and remove the damaged ones with their names. Blocks are not affected.
        #[arg(long)]
        remove_damaged: bool,
    },
    /// Show an archive's size and the amount uploaded in the last 30 days, for estimating storage costs.
    Status(ArchivedLedgerArgs),
}

/// Selects a ledger in an archive.
#[derive(Debug, Args)]
pub struct ArchivedLedgerArgs {
    /// Archive URL.
    #[arg(long)]
    from: String,
    /// The ledger to use, if the archive holds several.
    #[arg(long)]
    ledger: Option<String>,
    /// The shard whose base backups are meant.
    #[arg(long, default_value_t = 0)]
    shard: u8,
}

#[derive(Debug, Args)]
pub struct NameArgs {
    /// The name: letters, digits, `-` and `_`, such as `audit-2026`.
    #[arg(value_parser = parse_name)]
    name: String,
    #[command(flatten)]
    place: ArchivedLedgerArgs,
    /// Block height of the base backup. Default: the newest.
    #[arg(long, conflicts_with = "remove")]
    height: Option<u64>,
    /// Remove the name.
    #[arg(long)]
    remove: bool,
}

/// The number of days, weeks and months for which the last base backup of each is retained.
#[derive(Debug, Args)]
pub struct RetentionArgs {
    /// For how many days to keep one base backup each.
    #[arg(long, default_value_t = Retention::default().daily)]
    daily: u32,
    /// For how many weeks to keep one base backup each.
    #[arg(long, default_value_t = Retention::default().weekly)]
    weekly: u32,
    /// For how many months to keep one base backup each.
    #[arg(long, default_value_t = Retention::default().monthly)]
    monthly: u32,
}

fn parse_name(text: &str) -> Result<String, String> {
    match archive::is_valid_backup_name(text) {
        true => Ok(text.to_owned()),
        false => Err("must be 1 to 64 letters, digits, - or _".to_owned()),
    }
}

/// Runs the command.
pub fn run(action: &BaseBackupAction, store_args: &StoreArgs, json: bool) -> Result<()> {
    let open_ledger = |source: &ArchivedLedgerArgs| -> Result<_> {
        let store = store_args.open(&source.from)?.for_shard(source.shard.into())?;
        let ledger = store.select_ledger(source.ledger.as_deref())?;
        Ok((store, ledger))
    };
    let rows = match action {
        BaseBackupAction::BaseBackups(source) => {
            let (store, ledger) = open_ledger(source)?;
            list_base_backups(&store, &ledger)?
        }
        BaseBackupAction::Name(name_args) => {
            let (store, ledger) = open_ledger(&name_args.place)?;
            name_base_backup(&store, &ledger, name_args)?;
            list_base_backups(&store, &ledger)?
        }
        BaseBackupAction::Expire {
            place,
            retention,
            remove_damaged,
        } => {
            let (store, ledger) = open_ledger(place)?;
            if *remove_damaged {
                store
                    .remove_damaged_backups(&ledger)?
                    .iter()
                    .for_each(|reason| eprintln!("removed: {reason}"));
            }
            let expired = store.expire(
                &ledger,
                Retention {
                    daily: retention.daily,
                    weekly: retention.weekly,
                    monthly: retention.monthly,
                },
            )?;
            if expired.is_under_legal_hold {
                eprintln!("a legal hold covers the whole ledger, so every base backup was kept");
            }
            for damage in &expired.damage {
                eprintln!("warning: objects were kept because of damage: {damage}");
            }
            vec![json!({
                "removed_points": expired.backups,
                "removed_objects": expired.objects,
                "removed_bytes": expired.bytes,
            })]
        }
        BaseBackupAction::Status(source) => {
            let (store, ledger) = open_ledger(source)?;
            vec![status_row(&store, &ledger)?]
        }
    };
    output::print(&rows, json)
}

fn list_base_backups(store: &Store, ledger: &str) -> Result<Vec<Value>> {
    let (backups, damage) = store.read_base_backups(ledger)?;
    let checker = BackupChecker::new(store, ledger)?;
    for damage in damage
        .into_iter()
        .chain(backups.iter().filter_map(|backup| checker.check_sizes(backup)))
    {
        eprintln!("warning: {damage}");
    }
    let backup = |backup: archive::BaseBackup| {
        json!({
            "made": backup.made.to_string(),
            "height": backup.height.0.to_string(),
            "bytes": backup.total_bytes(),
            "names": backup.names,
        })
    };
    Ok(backups.into_iter().map(backup).collect())
}

fn name_base_backup(store: &Store, ledger: &str, args: &NameArgs) -> Result<()> {
    if args.remove {
        let backups = store.base_backups(ledger)?;
        if !backups.iter().any(|backup| backup.names.contains(&args.name)) {
            bail!("no base backup is named {}", args.name);
        }
        return Ok(store.remove_backup_name(ledger, &args.name)?);
    }
    let mut backups = store.base_backups(ledger)?;
    if let Some(height) = args.height {
        backups.retain(|backup| backup.height.0 == height);
    }
    match (backups.pop(), args.height) {
        (Some(backup), _) => {
            BackupChecker::new(store, ledger)?
                .check(&backup)?
                .map_or(Ok(()), Err)?;
            Ok(store.name_backup(ledger, &backup, &args.name)?)
        }
        (None, Some(height)) => bail!("--height: there is no base backup at block {height}"),
        (None, None) => {
            bail!("there is no base backup yet; the first is created after the node takes a snapshot")
        }
    }
}

fn status_row(store: &Store, ledger: &str) -> Result<Value> {
    let extents = non_empty_timelines(store, ledger)?;
    let last_block_time = extents
        .iter()
        .filter_map(|(_, extent)| extent.last_readable)
        .map(|end| end.timestamp)
        .max();
    let complete_until = extents
        .iter()
        .filter_map(|(_, extent)| extent.recovery_point())
        .max();
    let backups = store.base_backups(ledger)?;
    let Usage {
        total: all,
        recent: new,
    } = store.usage(ledger, USAGE_PERIOD_DAYS)?;
    Ok(json!({
        "ledger": ledger,
        "last_block": last_block_time.map(format_timestamp),
        "complete_until": complete_until.map(format_timestamp),
        "points": backups.len(),
        "last_point": backups.last().map(|backup| backup.made.to_string()),
        "objects": all.objects,
        "bytes": all.bytes,
        "objects_in_30_days": new.objects,
        "bytes_in_30_days": new.bytes,
    }))
}
