//! `shanraq restore`: a ledger made anew from its archive, as it was at a chosen moment. Owns: where the old chain ends, and that the new
//! ledger goes its own way from there.

use crate::address;
use crate::archive_line::LineArgs;
use crate::archive_store::StoreArgs;
use crate::commands::backup::moment;
use crate::commands::past;
use crate::commands::serve::removing_at_stop;
use crate::commands::verify::hex;
use crate::copying::{Cut, copy, progress, room_for};
use crate::filling::{DurabilityArgs, JournalPlace, Target, fresh, read_keys, unfinished};
use crate::id;
use crate::left_out::LeftOut;
use anyhow::{Context, Result, bail};
use archive::{Archiver, Chain, Store};
use clap::Args;
use journal::{BlockReader, Entry, Head, Results};
use ledger::{CommandBody, CreateTransferResult, Height, TimestampNs, TransferId};
use node::MetadataSealer;
use serde_json::json;
use std::io::{BufWriter, IntoInnerError, Write as _};
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Instant, SystemTime, UNIX_EPOCH};
use storage::{FileSystem, KeyRing, Storage};
use tempfile::NamedTempFile;

/// Make a ledger anew from its archive, as it was at any moment.
///
/// Every block is checked on the way. The target must be empty; in PostgreSQL its schema is made by `shanraq journal migrate`. The new
/// ledger goes its own way from there: in the archive it has a line of its own, and the old one stays. An interrupted command goes on when
/// it is repeated.
#[derive(Debug, Args)]
pub struct RestoreArgs {
    /// The archive: `file:///path` or `s3://bucket/path`.
    #[arg(long)]
    from: String,
    #[command(flatten)]
    store: StoreArgs,
    #[command(flatten)]
    line: LineArgs,
    #[command(flatten)]
    until: UntilArgs,
    /// The ledger's data keys. They are copied beside the new ledger.
    #[arg(long)]
    key_file: PathBuf,
    /// A directory, or `postgresql://user@host:port/database` of a member of `shanraq_writer`.
    #[arg(long, required_unless_present_any = ["left_out", "serve"])]
    to: Option<String>,
    /// A file with the password of the user in `--to`.
    #[arg(long)]
    to_password_file: Option<PathBuf>,
    #[command(flatten)]
    durability: DurabilityArgs,
    /// A file to be made: a list of what was booked after that moment, from which `shanraq transfer repeat` books it again. Without `--to`
    /// nothing else is made.
    #[arg(long, value_name = "FILE")]
    left_out: Option<PathBuf>,
    /// Make no ledger: answer questions as of that moment, until SIGTERM or SIGINT. Nothing can be booked.
    #[arg(long, conflicts_with_all = ["to", "left_out"])]
    serve: bool,
    /// With `--serve`: an address of this machine; port 0 takes a free one.
    #[arg(long, requires = "serve", value_parser = address::to_listen, default_value = "127.0.0.1:0")]
    listen: SocketAddr,
    /// Print JSON.
    #[arg(long)]
    json: bool,
}

/// The last moment that is restored. Default: all that is in the archive.
#[derive(Debug, Args)]
#[group(multiple = false)]
pub struct UntilArgs {
    /// What was booked up to then, such as 2026-01-31T14:03:07Z.
    #[arg(long, value_parser = moment_with_zone)]
    at: Option<jiff::Timestamp>,
    /// Up to this block.
    #[arg(long)]
    height: Option<u64>,
    /// Up to the request that created this transfer.
    #[arg(long, value_parser = id::parse)]
    after_transfer: Option<u128>,
}

/// A moment as people type it. Without its zone it could be another one.
pub fn moment_with_zone(text: &str) -> Result<jiff::Timestamp, String> {
    text.parse()
        .map_err(|error| format!("{error}. A moment ends with its zone: 2026-01-31T14:03:07Z"))
}

impl UntilArgs {
    /// Finds the last that belongs to what is restored, before anything is written.
    fn cut(&self, chain: &Chain) -> Result<Cut> {
        let head = chain.head();
        if let Some(at) = self.at {
            let at = u64::try_from(at.as_nanosecond()).context("--at: is before 1970")?;
            return last_at(chain, TimestampNs(at));
        }
        if let Some(id) = self.after_transfer {
            return with_transfer(chain, TransferId(id));
        }
        let height = self.height.map_or(head, Height);
        if height == Height(0) || height > head {
            bail!("--height: the archive has blocks 1 to {head}");
        }
        Ok(Cut::behind(&chain.read(height)?))
    }
}

/// Behind the last request that was booked whole by then.
fn last_at(chain: &Chain, moment: TimestampNs) -> Result<Cut> {
    let Some(height) = chain.last_begun_by(moment)? else {
        bail!("--at: the ledger began later than that");
    };
    let block = chain.read(height)?;
    let is_before = |entry: &Entry| entry.last_event_timestamp() <= moment;
    match block.entries.partition_point(is_before) {
        // Its first request had begun, and was not through.
        0 if height == Height(1) => bail!("--at: the ledger began later than that"),
        0 => Ok(Cut::behind(&chain.read(Height(height.0 - 1))?)),
        entries => Ok(Cut::within(&block, entries)),
    }
}

/// Behind the request that created a transfer.
fn with_transfer(chain: &Chain, id: TransferId) -> Result<Cut> {
    let bar = progress("searching", chain.head());
    for block in chain.scan(Height(1)) {
        let block = block?;
        bar.set_position(block.height.0);
        if let Some(index) = block.entries.iter().position(|entry| creates(entry, id)) {
            bar.finish_and_clear();
            return Ok(Cut::within(&block, index + 1));
        }
    }
    bar.finish_and_clear();
    bail!("--after-transfer: the archive has no transfer {}", id.0)
}

fn creates(entry: &Entry, id: TransferId) -> bool {
    let (
        Some(CommandBody::CreateTransfers(events) | CommandBody::ApplyScheduled(events)),
        Results::Transfers(results),
    ) = (entry.command.ledger(), &entry.results)
    else {
        return false;
    };
    let mut booked = events.events.iter().zip(results);
    booked.any(|(transfer, result)| transfer.id == id && *result == CreateTransferResult::Created)
}

/// Runs the command.
pub fn run(args: &RestoreArgs) -> Result<()> {
    let started = Instant::now();
    let to = args.to.as_deref().map(|to| {
        let place = args.durability.place(to, args.to_password_file.as_deref());
        place.map(|place| (to, place)).context("--to")
    });
    let to = to.transpose()?;
    let keys = read_keys(&args.key_file)?;
    let store = args.store.open(&args.from).context("--from")?;
    let line = args.line.find(&store)?;
    let chain = Chain::open(store.clone(), keys.clone(), &line).context("--from")?;
    // With other keys nothing opens.
    let cut = args.until.cut(&chain).context("--from")?;
    if args.serve {
        return past::serve(store, chain, &cut, keys, args.listen, args.json);
    }
    if let Some((_, JournalPlace::Directory(directory))) = &to {
        require_room(directory, &chain, &cut)?;
    }
    if let Some(file) = args.left_out.as_deref().filter(|file| file.exists()) {
        bail!("--left-out: {} is there already", file.display());
    }
    let last = match &to {
        Some((name, place)) => make(args, name, place, &chain, &cut, &keys, store)?,
        None => Head::of(&chain.read(cut.height)?),
    };
    let listed = args.left_out.as_deref().map(|file| {
        let listed = list_left_out(&chain, &cut, &keys, file);
        listed.context("--left-out: the ledger is restored; without --to the list alone is made")
    });
    let listed = listed.transpose()?;
    report(args, &chain, &last, listed, started)
}

/// Makes the ledger, and gives the last block that it shares with the old one, or has of it.
fn make(
    args: &RestoreArgs,
    name: &str,
    place: &JournalPlace,
    chain: &Chain,
    cut: &Cut,
    keys: &KeyRing,
    store: Arc<Store>,
) -> Result<Head> {
    let mut target = Target::open(place, &args.key_file, keys, None).context("--to")?;
    require_beginning(chain, cut, &target.journal.head(), name)?;
    let last = copy(chain, cut, &mut *target.journal)?;
    let now = SystemTime::now().duration_since(UNIX_EPOCH)?;
    target
        .journal
        .begin_term(fresh()?, TimestampNs(u64::try_from(now.as_nanos())?))
        .context("--to")?;
    let (blocks, _lock) = target.finish(keys)?;
    // A block that was cut is another one.
    let shared = Height(last.height.0 - u64::from(!cut.is_whole));
    let branched = Archiver::branching(store, &*blocks, shared).and_then(|mut line| line.archive(&*blocks));
    if let Err(error) = branched {
        eprintln!(
            "shanraq: the archive takes no line for the new ledger, so let its node archive elsewhere: {error}"
        );
    }
    Ok(last)
}

/// Writes what is behind the cut into a file, which is there when it is whole. Gives how many transfers it has.
fn list_left_out(chain: &Chain, cut: &Cut, keys: &KeyRing, file: &Path) -> Result<u64> {
    let name = file.display();
    let above = file.parent().filter(|above| !above.as_os_str().is_empty());
    let unfinished = NamedTempFile::new_in(above.unwrap_or(Path::new(".")))
        .with_context(|| format!("cannot make {name}"))?;
    // It has customers' data.
    let until_it_is_whole = removing_at_stop(unfinished.path())?;
    let mut list = BufWriter::new(unfinished);
    let sealer = MetadataSealer::new(keys.clone());
    let (bar, mut transfers) = (progress("listing", chain.head()), 0);
    for block in chain.scan(cut.height) {
        let block = block.context("--from")?;
        for entry in cut.behind_it(&block) {
            if let Some(left_out) = LeftOut::of(entry, &sealer)? {
                transfers += left_out.transfers.len() as u64;
                serde_json::to_writer(&mut list, &left_out)?;
                list.write_all(b"\n")?;
            }
        }
        bar.set_position(block.height.0);
    }
    bar.finish_and_clear();
    let whole = list.into_inner().map_err(IntoInnerError::into_error)?;
    whole.as_file().sync_all()?;
    whole
        .persist(file)
        .with_context(|| format!("cannot make {name}"))?;
    until_it_is_whole.shutdown_background();
    Ok(transfers)
}

/// What an interrupted command left has its room already.
fn require_room(directory: &Path, chain: &Chain, cut: &Cut) -> Result<()> {
    if cut.height < chain.head() || unfinished(directory).exists() {
        return Ok(());
    }
    let above = directory.ancestors().skip(1).find(|path| path.exists());
    let available = FileSystem.available_bytes(above.unwrap_or(Path::new(".")))?;
    let needed = room_for(chain);
    if available < needed {
        bail!("--to: {needed} bytes are to be restored, and the disk has room for {available}");
    }
    Ok(())
}

/// What an interrupted command left must be the beginning of the same.
fn require_beginning(chain: &Chain, cut: &Cut, there: &Head, to: &str) -> Result<()> {
    let is_before = there.height < cut.height || there.height == cut.height && cut.is_whole;
    if there.height == Height(0) || is_before && chain.read(there.height)?.hash == there.hash {
        return Ok(());
    }
    bail!(
        "--to: an interrupted command left something else there: remove {to}.migrating, or empty the database"
    )
}

fn report(
    args: &RestoreArgs,
    chain: &Chain,
    last: &Head,
    listed: Option<u64>,
    started: Instant,
) -> Result<()> {
    let mut report = json!({
        "height": last.height.0.to_string(),
        "hash": hex(&last.hash.0),
        "last_block": moment(last.timestamp),
        "left_out_blocks": chain.head().0.saturating_sub(last.height.0),
        "seconds": started.elapsed().as_secs_f64(),
    });
    if let Some(transfers) = listed {
        report["left_out_transfers"] = json!(transfers);
    }
    if args.to.is_some() && last.height < chain.head() {
        eprintln!(
            "warning: users, keys, sessions and policies are restored too. Revoke again whatever was revoked after this point, \
             before clients connect"
        );
    }
    crate::output::print(&[report], args.json)
}
