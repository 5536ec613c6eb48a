//! `shanraq backup bundle|unpack`: writes and opens recovery bundles.

use crate::output;
use anyhow::{Context, Result, anyhow, bail};
use archive::{Chain, KeyShares, RecoveryBundle, RecoveryKey, Store, ledger_name};
use backup::archive_store::StoreArgs;
use backup::archive_timeline::non_empty_timelines;
use backup::key_store_copy::{self, KeyStoreCopies};
use backup::restore_target::read_keys;
use backup::settings::BackupSettings;
use clap::Args;
use node::Node;
use serde_json::json;
use server::offline_audit::{OfflineCommand, record_in_archive};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use storage::{FileSystem, KeyRing, Storage};

/// Size limit for a bundle, which should hold only settings and secrets.
const BUNDLE_BYTES_MAX: u64 = 64 << 20;
const BUNDLE_ENTRIES_MAX: usize = 100_000;
/// The name of the key file in a bundle.
const KEY_FILE_NAME: &str = "keys";
pub(super) const NO_KEY_COPY: &str = "the newest recovery key does not open the account keys, so it restores no names. A running node adds \
                                      them within a minute; otherwise run `shanraq backup bundle` with the node's own key file";

#[derive(Debug, Args)]
pub struct CreateBundleArgs {
    /// Archive URL.
    #[arg(long)]
    to: String,
    /// The ledger to use, if the archive holds several.
    #[arg(long)]
    ledger: Option<String>,
    /// The ledger's data key file. The keys must decrypt the archive.
    #[arg(long)]
    key_file: PathBuf,
    /// A directory whose files are included, such as the one with `cluster.toml` and `secrets/`. Symbolic links are followed.
    #[arg(long)]
    include: Option<PathBuf>,
    /// Number of shares to split the recovery key into, one per person.
    #[arg(long, default_value_t = 1, value_parser = clap::value_parser!(u8).range(1..=99))]
    shares: u8,
    /// Number of shares required to decrypt the bundle. Default: all.
    #[arg(long, value_parser = clap::value_parser!(u8).range(1..=99))]
    threshold: Option<u8>,
}

#[derive(Debug, Args)]
pub struct UnpackArgs {
    /// Archive URL.
    #[arg(long)]
    from: String,
    /// The ledger to use, if the archive holds several.
    #[arg(long)]
    ledger: Option<String>,
    /// A file with the recovery key, or with the required number of its shares, one per line.
    #[arg(long)]
    recovery_key_file: PathBuf,
    /// The directory to create. The data keys are written to `keys` inside it, and the account keys to `account-keys`.
    #[arg(long)]
    out: PathBuf,
}

/// The keys are stored unwrapped, so that a recovery does not depend on the key provider.
fn bundle_of(keys: &KeyRing) -> RecoveryBundle {
    RecoveryBundle::from([(
        KEY_FILE_NAME.to_owned(),
        keys.to_plain_file().to_text().into_bytes(),
    )])
}

/// Stores a bundle of a running node's keys, unless a recovery key already opens its archive. Returns the new recovery key.
pub fn create_first(settings: &BackupSettings, node: &Node) -> Result<Option<String>> {
    let (copies, set) = (
        KeyStoreCopies::new(settings, node),
        node.controls().privacy().keys().map(|it| it.id),
    );
    if copies.update(set)? {
        return Ok(None);
    }
    let (ledger, recovery_key) = (ledger_name(&*node.journal_reader())?, RecoveryKey::generate());
    for location in settings.archive.locations() {
        Store::open(location)?.upload_bundle(&ledger, &recovery_key, &bundle_of(node.keys()), node.keys())?;
    }
    // The key must be shown even if this fails, and the node tries again.
    if let Err(error) = copies.update(set) {
        eprintln!("warning: the archive has no copy of the account keys yet: {error:#}");
    }
    Ok(recovery_key.split(1, 1).pop())
}

pub fn create(args: &CreateBundleArgs, store_args: &StoreArgs, json: bool) -> Result<()> {
    let threshold = args.threshold.unwrap_or(args.shares);
    if threshold > args.shares {
        bail!("--threshold: {threshold} exceeds --shares {}", args.shares);
    }
    let keys = read_keys(&args.key_file)?;
    let mut collector = FileCollector {
        bundle: bundle_of(&keys),
        ..FileCollector::default()
    };
    if let Some(directory) = &args.include {
        collector.add_directory(directory, "files").context("--include")?;
    }
    let store = store_args.open(&args.to)?;
    let ledger = store.select_ledger(args.ledger.as_deref())?;
    require_keys_of_archive(&store, &ledger, &keys)?;
    let recovery_key = RecoveryKey::generate();
    store.upload_bundle(&ledger, &recovery_key, &collector.bundle, &keys)?;
    let (shares, file_count) = (recovery_key.split(args.shares, threshold), collector.bundle.len());
    if json {
        println!(
            "{:#}",
            json!({ "files": file_count, "needed": threshold, "recovery_key": shares })
        );
    } else {
        shares.iter().for_each(|line| println!("{line}"));
        eprintln!("stored {file_count} files; {threshold} of these key shares are needed to decrypt them");
    }
    key_store_copy::update_beside(&store, &ledger, &args.key_file, &keys)?;
    if store.lacks_key_copy(&ledger)? {
        eprintln!("warning: {NO_KEY_COPY}");
    }
    Ok(())
}

/// The keys must decrypt the most recently written timeline. An abandoned timeline may use different keys.
fn require_keys_of_archive(store: &Arc<Store>, ledger: &str, keys: &KeyRing) -> Result<()> {
    let mut by_recency = non_empty_timelines(store, ledger)?;
    by_recency.sort_by_key(|(_, extent)| extent.recovery_point());
    let check_keys = |timeline| Chain::open(store.clone(), keys.clone(), timeline)?.check_keys();
    let ((current, _), others) = by_recency
        .split_last()
        .context("--to: the archive has no blocks to check the keys against")?;
    check_keys(current)
        .context("--key-file: these keys do not decrypt the archive, so no bundle was written")?;
    for (timeline, _) in others {
        if let Err(error) = check_keys(timeline) {
            eprintln!(
                "warning: these keys do not decrypt timeline {}: {error}",
                timeline.name
            );
        }
    }
    Ok(())
}

/// Gathers the files below a directory.
#[derive(Default)]
struct FileCollector {
    bundle: RecoveryBundle,
    total_bytes: u64,
    entry_count: usize,
    /// Canonical paths of the directories being read, to detect symlink cycles.
    ancestors: Vec<PathBuf>,
}

impl FileCollector {
    fn add_directory(&mut self, directory: &Path, bundle_path: &str) -> Result<()> {
        let cannot_read = |path: &Path| format!("cannot read {}", path.display());
        let resolved = directory.canonicalize().with_context(|| cannot_read(directory))?;
        if self.ancestors.contains(&resolved) {
            bail!("{} links to a directory that contains it", directory.display());
        }
        self.ancestors.push(resolved);
        for entry in std::fs::read_dir(directory).with_context(|| cannot_read(directory))? {
            let path = entry?.path();
            let file_name = path.file_name().and_then(|name| name.to_str());
            let file_name =
                file_name.with_context(|| format!("the name of {} is not valid UTF-8", path.display()))?;
            let entry_path = format!("{bundle_path}/{file_name}");
            let metadata = std::fs::metadata(&path).with_context(|| cannot_read(&path))?;
            self.entry_count += 1;
            self.total_bytes += if metadata.is_file() { metadata.len() } else { 0 };
            if self.total_bytes > BUNDLE_BYTES_MAX || self.entry_count > BUNDLE_ENTRIES_MAX {
                bail!(
                    "the directory has more than {} MiB or {BUNDLE_ENTRIES_MAX} files; choose a smaller directory",
                    BUNDLE_BYTES_MAX >> 20
                );
            }
            if metadata.is_dir() {
                self.add_directory(&path, &entry_path)?;
            } else if metadata.is_file() {
                self.bundle.insert(
                    entry_path,
                    std::fs::read(&path).with_context(|| cannot_read(&path))?,
                );
            } else {
                eprintln!(
                    "warning: skipping {}, which is not a regular file",
                    path.display()
                );
            }
        }
        self.ancestors.pop();
        Ok(())
    }
}

pub fn unpack(args: &UnpackArgs, store_args: &StoreArgs, json: bool) -> Result<()> {
    let text = toml_file::read_to_string(&args.recovery_key_file).context("--recovery-key-file")?;
    let shares = KeyShares::parse(&text).map_err(|reason| anyhow!("--recovery-key-file: {reason}"))?;
    let store = store_args.open(&args.from)?;
    let ledger = store.select_ledger(args.ledger.as_deref())?;
    let unpacked = store.decrypt_newest_bundle(&ledger, &shares)?;
    if args.out.exists() {
        bail!("--out: {} already exists", args.out.display());
    }
    for (name, bytes) in &unpacked.bundle {
        if name.split('/').any(|part| part.is_empty() || part == "..") {
            bail!("the bundle has a file with the invalid name {name:?}");
        }
        let path = args.out.join(name);
        FileSystem.create_directory(path.parent().unwrap_or(&args.out))?;
        FileSystem.replace(&path, bytes)?;
    }
    // A cluster is restored with the key file among its secrets, and looks for the account keys beside that one.
    let (secrets, account_keys) = (
        args.out.join("files/secrets"),
        args.out.join(account_keys::DEFAULT_DIRECTORY),
    );
    if secrets.join(topology::KEYS_FILE).exists() && account_keys.exists() {
        let target = std::path::Path::new("../..").join(account_keys::DEFAULT_DIRECTORY);
        std::os::unix::fs::symlink(target, secrets.join(account_keys::DEFAULT_DIRECTORY))?;
    }
    record_in_archive(
        OfflineCommand::UnpackBundle,
        &read_keys(&args.out.join(KEY_FILE_NAME))?,
        store,
        &ledger,
    );
    for line_number in &unpacked.unused_lines {
        eprintln!("warning: line {line_number} belongs to another recovery key and was not used");
    }
    if !unpacked.is_newest {
        eprintln!(
            "warning: the archive has a newer bundle that this key cannot decrypt, so these files may be outdated"
        );
    }
    output::print(
        &[json!({ "files": unpacked.bundle.len(), "keys": args.out.join(KEY_FILE_NAME) })],
        json,
    )
}
