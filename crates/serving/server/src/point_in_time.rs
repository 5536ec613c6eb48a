//! `shanraq backup restore --serve`: serves read-only queries on the ledger at a past point in time. It writes
//! nothing but its audit records, which wait in the archive for the ledger's writer.

use crate::journal::with_progress;
use crate::{bind_for_setting, build_runtime};
use anyhow::{Context, Result, bail};
use api::{ApiConfig, ShardsConfig};
use archive::{BackupChecker, Chain, Overlay};
use backup::copying::Cut;
use backup::timestamp::format_timestamp;
use journal::{Block, BlockReader, BlockScan, JournalError};
use ledger::Height;
use node::{Node, NodeOptions, RecoverySource};
use runtime::signals::{remove_on_stop_signal, stop_signal};
use std::net::SocketAddr;
use std::path::Path;
use std::sync::Arc;
use storage::{FileSystem, KeyRing, Storage};

/// A base backup up to this size is verified before it is used. The pages of a larger one are checked as they
/// are read.
const VERIFIED_BYTES_MAX: u64 = 256 << 20;

/// An archived chain, truncated at the restore target.
struct TruncatedChain {
    chain: Chain,
    /// The last block, without the entries after the restore target.
    last_block: Block,
}

impl BlockReader for TruncatedChain {
    fn head(&self) -> Height {
        self.last_block.height
    }

    fn read(&self, height: Height) -> Result<Block, JournalError> {
        let head = self.head();
        match height {
            height if height == head => Ok(self.last_block.clone()),
            height if height > head => Err(JournalError::NoBlock { height, head }),
            height => self.chain.read(height),
        }
    }

    fn scan(&self, from: Height) -> BlockScan<'_> {
        let from = Height(from.0.max(1));
        let Some(earlier_blocks) = self.last_block.height.0.checked_sub(from.0) else {
            return Box::new(std::iter::empty());
        };
        let earlier_blocks = usize::try_from(earlier_blocks).expect("the block count fits in usize");
        let last = std::iter::once_with(|| Ok(self.last_block.clone()));
        Box::new(self.chain.scan(from).take(earlier_blocks).chain(last))
    }
}

/// Returns the node's storage, overlaid with the newest base backup before the restore target, if any, so
/// that only later blocks are replayed.
fn starting_storage(chain: &Chain, cut: &Cut, directory: &Path) -> Result<Arc<dyn Storage>> {
    // A truncated block no longer matches a base backup taken at its height.
    let last_whole_height = Height(cut.height.0 - u64::from(!cut.is_whole_block));
    let (store, ledger) = (chain.store(), &chain.timeline().ledger);
    let mut checker = BackupChecker::new(store, ledger)?;
    for base_backup in store
        .base_backups(ledger)?
        .iter()
        .rev()
        .filter(|point| point.height <= last_whole_height)
    {
        if !chain
            .block(base_backup.height)
            .is_ok_and(|block| base_backup.is_at_block(block.hash))
        {
            continue;
        }
        let damage = match base_backup.total_bytes() <= VERIFIED_BYTES_MAX {
            true => checker.check(base_backup)?,
            false => checker.check_sizes(base_backup),
        };
        if let Some(damage) = damage {
            eprintln!("warning: skipping a damaged base backup: {damage}");
            continue;
        }
        eprintln!(
            "shanraq: starting from the base backup at block {}",
            base_backup.height
        );
        return Ok(Arc::new(Overlay::new(store.clone(), base_backup, directory)));
    }
    Ok(Arc::new(FileSystem))
}

/// Replays one shard up to its cut, with its index in `options.directory`.
fn follow(chain: Chain, cut: &Cut, keys: &KeyRing, options: &NodeOptions) -> Result<Node> {
    let storage = starting_storage(&chain, cut, &options.directory)?;
    let mut last_block = chain.read(cut.height)?;
    last_block.entries.truncate(cut.entry_count);
    let source = RecoverySource::from_reader(Arc::new(TruncatedChain { chain, last_block }), keys.clone())?;
    let node = with_progress(|progress| {
        Ok(Node::follow_with_storage(
            storage,
            options,
            &source,
            Arc::new(|| ()),
            progress,
        )?)
    })?;
    crate::data_keys::load_account_keys(&node);
    node.stop_waiting_for_chains();
    Ok(node)
}

/// Serves queries until a stop signal arrives. `parts` has the chain and the cut of each shard.
pub fn serve(
    parts: Vec<(Chain, Cut)>,
    (keys, key_store): (KeyRing, Option<Arc<dyn account_keys::KeyStore>>),
    listen: SocketAddr,
    announce: impl FnOnce(SocketAddr, &Node) -> Result<()>,
) -> Result<()> {
    if !listen.ip().is_loopback() {
        bail!("--listen: {listen} is not a loopback address");
    }
    let scratch = tempfile::tempdir().context("cannot create a directory for the index")?;
    let startup_cleanup = remove_on_stop_signal(scratch.path())?;
    let (first_chain, first_cut) = &parts[0];
    let (height, last_block) = (first_cut.height, first_chain.read(first_cut.height)?);
    let last_entry = first_cut.entries_before(&last_block).last();
    let time =
        format_timestamp(last_entry.map_or(last_block.timestamp, journal::Entry::last_event_timestamp));
    let dropbox = crate::offline_audit::start_view(first_chain, &keys)?;
    let mut nodes = Vec::new();
    for (shard, (chain, cut)) in (0..).zip(parts) {
        let directory = scratch.path().join(format!("shard-{shard}"));
        std::fs::create_dir(&directory).context("cannot create a directory for the index")?;
        let options = NodeOptions {
            shard,
            key_store: key_store.clone(),
            ..NodeOptions::new(directory)
        };
        nodes.push(follow(chain, &cut, &keys, &options)?);
    }
    let (first, shards) = (&nodes[0], ShardsConfig::Embedded(Arc::default()));
    if first.shard_count() as usize > nodes.len() {
        bail!("--from: the archive has no blocks of shard {}", nodes.len());
    }
    let api = || ApiConfig {
        is_read_only: true,
        audit_dropbox: dropbox.clone(),
        console: Some(web_console::router()),
        shards: Some(shards.clone()),
        ..ApiConfig::default()
    };
    build_runtime()?.block_on(async {
        for node in &nodes[1..] {
            let task = tokio::spawn(api::serve_embedded(
                admin_api::complete_api(),
                node.clone(),
                api(),
                std::future::pending(),
            ));
            while !shards.serves(node.shard().0) && !task.is_finished() {
                tokio::task::yield_now().await;
            }
        }
        let listener = bind_for_setting("--listen", listen).await?;
        eprintln!("shanraq: the ledger as of {time}, block {height}: read only");
        let stop = stop_signal()?;
        startup_cleanup.shutdown_background();
        announce(listener.local_addr()?, first)?;
        api::serve(admin_api::complete_api(), first.clone(), listener, api(), stop).await?;
        anyhow::Ok(())
    })?;
    nodes.iter().for_each(Node::stop);
    Ok(())
}
