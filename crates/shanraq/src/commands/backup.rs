//! `shanraq backup`: what an archive holds, and a stopped node's ledger brought into one.

use super::backup_points::{self, PointAction};
use crate::archive_line::LineArgs;
use crate::archive_points;
use crate::archive_store::StoreArgs;
use crate::commands::verify::hex;
use crate::data_directory::require_ledger;
use crate::filling::{lock, open_local, read_keys};
use crate::output;
use anyhow::{Context, Result, anyhow, bail};
use archive::{Archiver, Chain, Kit, RecoveryKey};
use clap::{Args, Subcommand};
use indicatif::{ProgressBar, ProgressStyle};
use journal::{BlockReader, Journal};
use ledger::{Height, TimestampNs};
use node::{Layout, NodeOptions};
use serde_json::json;
use std::path::{Path, PathBuf};
use storage::{FileSystem, Storage};

/// The ledger's copy in an object store, from which `shanraq restore` makes it anew.
///
/// `[archive]` in a node's configuration keeps it up to date all the time. An archive is `file:///path` or `s3://bucket/path`.
#[derive(Debug, Args)]
pub struct BackupArgs {
    #[command(subcommand)]
    action: Action,
    #[command(flatten)]
    store: StoreArgs,
    /// Print JSON.
    #[arg(long, global = true)]
    json: bool,
}

#[derive(Debug, Subcommand)]
enum Action {
    /// Bring the ledger of a stopped node into an archive; what is there already stays.
    Create {
        /// The node's data directory.
        #[arg(long, default_value = "shanraq-data")]
        dir: PathBuf,
        /// Where its data keys are. Default: `keys` in the directory.
        #[arg(long)]
        key_file: Option<PathBuf>,
        /// The archive.
        #[arg(long)]
        to: String,
    },
    /// Show the ledgers in an archive, and how far they go.
    List {
        /// The archive.
        #[arg(long)]
        from: String,
    },
    #[command(flatten)]
    Point(PointAction),
    /// Put what a bare machine needs beside the ledger, and print the recovery key that opens it.
    ///
    /// Write the key on paper, or give each of several people a line of it. Whoever has it and can read the archive has the ledger.
    Keep(Keep),
    /// Take it out again, with the recovery key.
    Unpack(Unpack),
    /// Read every block and check that it is what was acknowledged. Exits with 2 when something is missing or damaged.
    Verify {
        /// The archive.
        #[arg(long)]
        from: String,
        /// The ledger's data keys.
        #[arg(long)]
        key_file: PathBuf,
        #[command(flatten)]
        line: LineArgs,
    },
}

#[derive(Debug, Args)]
struct Keep {
    /// The archive.
    #[arg(long)]
    to: String,
    /// Which ledger, where the archive has several.
    #[arg(long)]
    ledger: Option<String>,
    /// The ledger's data keys.
    #[arg(long)]
    key_file: PathBuf,
    /// A directory whose files are kept, too, such as that with `cluster.toml` and `secrets/`.
    #[arg(long)]
    with: Option<PathBuf>,
    /// Among how many people the recovery key is split.
    #[arg(long, default_value_t = 1, value_parser = clap::value_parser!(u8).range(1..=99))]
    people: u8,
    /// How many of them can use it. Default: all.
    #[arg(long, value_parser = clap::value_parser!(u8).range(1..=99))]
    needed: Option<u8>,
}

#[derive(Debug, Args)]
struct Unpack {
    /// The archive.
    #[arg(long)]
    from: String,
    /// Which ledger, where the archive has several.
    #[arg(long)]
    ledger: Option<String>,
    /// A file with the recovery key, or with as many lines of it as are needed.
    #[arg(long)]
    recovery_key_file: PathBuf,
    /// A directory to be made: the data keys are its file `keys`.
    #[arg(long)]
    out: PathBuf,
}

/// What is kept beside a ledger at most: it is for settings and secrets.
const KIT_BYTES_MAX: u64 = 64 << 20;
/// What the data keys are called in it.
const KEYS: &str = "keys";

/// Runs the command; false when the archive is not as it must be.
pub fn run(args: &BackupArgs) -> Result<bool> {
    match &args.action {
        Action::Create { dir, key_file, to } => {
            create(args, dir.clone(), key_file.clone(), to).map(|()| true)
        }
        Action::Keep(keep) => keep_kit(args, keep).map(|()| true),
        Action::Unpack(unpack) => unpack_kit(args, unpack).map(|()| true),
        Action::List { from } => list(args, from).map(|()| true),
        Action::Point(action) => backup_points::run(action, &args.store, args.json).map(|()| true),
        Action::Verify { from, key_file, line } => {
            let store = args.store.open(from)?;
            let chain = Chain::open(store.clone(), read_keys(key_file)?, &line.find(&store)?)?;
            verify(args, &chain)
        }
    }
}

fn create(args: &BackupArgs, directory: PathBuf, key_file: Option<PathBuf>, to: &str) -> Result<()> {
    require_ledger(&directory)?;
    let _lock = lock(&directory)?;
    let keys = key_file.unwrap_or_else(|| Layout::new(&NodeOptions::new(&directory)).keys);
    let keys = read_keys(&keys)?;
    let blocks = open_local(&directory, &keys)?.reader();
    let store = args.store.open(to).context("--to")?;
    let done = Archiver::new(store.clone()).archive(&*blocks)?;
    let point = archive_points::keep(&store, &*blocks, &NodeOptions::new(&directory), &keys)?;
    let made = json!({
        "height": done.height.0.to_string(),
        "objects": done.objects,
        "bytes": done.bytes,
        "point": point.map(|point| point.height.0.to_string()),
    });
    output::print(&[made], args.json)
}

fn keep_kit(args: &BackupArgs, keep: &Keep) -> Result<()> {
    let needed = keep.needed.unwrap_or(keep.people);
    if needed > keep.people {
        bail!("--needed: {needed} are more than --people {}", keep.people);
    }
    // It is one, and whole.
    read_keys(&keep.key_file)?;
    let mut kit = Kit::from([(KEYS.to_owned(), std::fs::read(&keep.key_file)?)]);
    if let Some(directory) = &keep.with {
        let mut room = KIT_BYTES_MAX;
        collect(directory, "files", &mut kit, &mut room).context("--with")?;
    }
    let store = args.store.open(&keep.to)?;
    let recovery = RecoveryKey::draw();
    store.keep_kit(&store.ledger(keep.ledger.as_deref())?, &recovery, &kit)?;
    let lines = recovery.lines(keep.people, needed);
    if args.json {
        println!(
            "{:#}",
            json!({ "files": kit.len(), "needed": needed, "recovery_key": lines })
        );
    } else {
        lines.iter().for_each(|line| println!("{line}"));
        eprintln!("{} files are kept; {needed} of these lines open them", kit.len());
    }
    Ok(())
}

/// All files below a directory, in order.
fn collect(directory: &Path, name: &str, kit: &mut Kit, room: &mut u64) -> Result<()> {
    let listed =
        std::fs::read_dir(directory).with_context(|| format!("cannot read {}", directory.display()))?;
    for entry in listed {
        let path = entry?.path();
        let own = path.file_name().and_then(|name| name.to_str());
        let own = own.with_context(|| format!("{} has a name that is no text", path.display()))?;
        let name = format!("{name}/{own}");
        let metadata = std::fs::symlink_metadata(&path)?;
        if metadata.is_dir() {
            collect(&path, &name, kit, room)?;
        } else if metadata.is_file() {
            let left = room.checked_sub(metadata.len());
            *room = left
                .with_context(|| format!("has more than {} MiB: name a smaller one", KIT_BYTES_MAX >> 20))?;
            kit.insert(name, std::fs::read(&path)?);
        }
    }
    Ok(())
}

fn unpack_kit(args: &BackupArgs, unpack: &Unpack) -> Result<()> {
    let text = toml_file::read_to_string(&unpack.recovery_key_file).context("--recovery-key-file")?;
    let recovery = RecoveryKey::read(&text).map_err(|reason| anyhow!("--recovery-key-file: {reason}"))?;
    let store = args.store.open(&unpack.from)?;
    let kit = store.kit(&store.ledger(unpack.ledger.as_deref())?, &recovery)?;
    if unpack.out.exists() {
        bail!("--out: {} is there already", unpack.out.display());
    }
    for (name, bytes) in &kit {
        if name.split('/').any(|part| part.is_empty() || part == "..") {
            bail!("the kit has a file with the name {name:?}");
        }
        let path = unpack.out.join(name);
        FileSystem.create_directory(path.parent().unwrap_or(&unpack.out))?;
        FileSystem.replace(&path, bytes)?;
    }
    let made = json!({ "files": kit.len(), "keys": unpack.out.join(KEYS) });
    output::print(&[made], args.json)
}

fn list(args: &BackupArgs, from: &str) -> Result<()> {
    let store = args.store.open(from)?;
    let mut lines = Vec::new();
    for ledger in store.ledgers()? {
        for line in store.lines(&ledger)? {
            let Some(end) = store.end(&line)? else {
                continue;
            };
            lines.push(json!({
                "ledger": ledger,
                "line": line.name,
                "from_height": line.first.0.to_string(),
                "height": end.height.0.to_string(),
                "hash": hex(&end.hash.0),
                "last_block": moment(end.timestamp),
            }));
        }
    }
    if lines.is_empty() {
        bail!("there is no ledger in {from}");
    }
    output::print(&lines, args.json)
}

fn verify(args: &BackupArgs, chain: &Chain) -> Result<bool> {
    let style = ProgressStyle::with_template("checking {bar:40} {human_pos}/{human_len} blocks {eta}")?;
    let bar = ProgressBar::new(chain.head().0).with_style(style);
    let (mut blocks, mut events, mut problem) = (0_u64, 0_u64, None);
    for block in chain.scan(Height(1)) {
        match block {
            Ok(block) => {
                blocks += 1;
                events += block
                    .entries
                    .iter()
                    .map(|entry| entry.results.events() as u64)
                    .sum::<u64>();
                bar.set_position(block.height.0);
            }
            Err(error) => problem = Some(error.to_string()),
        }
    }
    bar.finish_and_clear();
    // Nothing opens with keys that are another ledger's.
    let problem = match (problem, blocks) {
        (Some(problem), 0) => Some(format!("{problem}. Or the key file is another ledger's")),
        (problem, _) => problem,
    };
    let is_whole = problem.is_none() && blocks == chain.head().0;
    let report = json!({
        "ok": is_whole,
        "blocks": blocks,
        "events": events,
        "height": chain.head().0.to_string(),
        "hash": hex(&chain.end().hash.0),
        "last_block": moment(chain.end().timestamp),
        "problem": problem,
    });
    output::print(&[report], args.json)?;
    Ok(is_whole)
}

/// For people and scripts alike.
pub fn moment(at: TimestampNs) -> String {
    jiff::Timestamp::from_nanosecond(at.0.into()).map_or_else(|_| at.0.to_string(), |at| at.to_string())
}
