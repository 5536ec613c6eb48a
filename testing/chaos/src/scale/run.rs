//! Runs the scale test: loads the node, replays its change feed into the reference and compares queries, then
//! kills and restarts the node and compares again.

use super::load::{RequestGenerator, accounts, metadata_of};
use super::queries::{QueryStats, run_queries};
use super::reference::Reference;
use anyhow::{Context, Result, ensure};
use client::{Client, Feed};
use ledger::{Height, LedgerId, Transfer};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};
use tokio::task::JoinSet;
use tooling::node::Node;

/// The number of concurrent request streams.
const STREAMS: u64 = 4;
/// The timeout for a call, and for the next block of the feed.
const TIMEOUT: Duration = Duration::from_secs(60);

/// Options of the scale test.
pub struct Options {
    /// The `shanraq` binary.
    pub binary: PathBuf,
    /// The number of transfers to create.
    pub transfers: u64,
    /// The number of queries of each kind, before and again after the restart.
    pub queries: u64,
    /// Seeds the load and the queries.
    pub seed: u64,
}

/// The results of a successful scale test.
pub struct Report {
    /// History rows: transfers and expiries.
    pub rows: u64,
    /// The time taken to load the history.
    pub load_duration: Duration,
    /// The node's startup time after it was killed.
    pub restart_duration: Duration,
    /// Query statistics before the node was killed.
    pub before_restart: Vec<QueryStats>,
    /// Query statistics after the restart.
    pub after_restart: Vec<QueryStats>,
}

/// Runs the scale test in `folder`.
///
/// # Errors
/// If a result differs from the reference or the node misbehaves.
pub async fn run(options: &Options, folder: &Path, progress: impl Fn(&str)) -> Result<Report> {
    let mut node = Node::new(&options.binary, folder);
    // Produce index runs of many sizes, and merges of them, for any length of history.
    let flush_rows = (options.transfers / 64).clamp(256, 131_072);
    node.configure(&format!("[node]\nindex_flush_rows = {flush_rows}\n"))?;
    node.spawn()?;
    tokio::task::block_in_place(|| node.wait_until_ready())?;
    let client = connect(&node).await?;
    client.submit_accounts(accounts()).await?;
    let feed = client.feed(Height(1)).await?;
    let started = Instant::now();
    let mut streams = start_streams(options, &client);
    let (reference, load_duration) = consume_feed(feed, &client, &mut streams, started, &progress).await?;
    let rows = reference.rows().len() as u64;
    ensure!(
        rows >= options.transfers * 8 / 10,
        "only {rows} rows resulted from {} transfers",
        options.transfers
    );
    progress(&format!(
        "{rows} rows; the model agrees with every result in the feed; running queries"
    ));
    let before_restart = run_queries(&client, &reference, options.seed, options.queries).await?;
    node.kill()?;
    node.spawn()?;
    let restart_duration = tokio::task::block_in_place(|| node.wait_until_ready())?;
    progress("killed and restarted the node; running queries");
    let after_restart = run_queries(&client, &reference, !options.seed, options.queries).await?;
    node.terminate()?;
    node.ensure_no_logged_errors()?;
    Ok(Report {
        rows,
        load_duration,
        restart_duration,
        before_restart,
        after_restart,
    })
}

/// Starts the streams, which together submit the requested number of transfers.
fn start_streams(options: &Options, client: &Client) -> JoinSet<Result<()>> {
    let remaining = Arc::new(AtomicU64::new(options.transfers));
    let mut streams = JoinSet::new();
    for stream in 0..STREAMS {
        let (client, remaining) = (client.clone(), remaining.clone());
        let mut generator = RequestGenerator::new(options.seed, stream);
        streams.spawn(async move {
            while remaining.load(Ordering::Relaxed) > 0 {
                let request = generator.next_request();
                let count = request.len() as u64;
                submit(&client, request).await?;
                let subtract_count = |remaining: u64| Some(remaining.saturating_sub(count));
                remaining
                    .try_update(Ordering::Relaxed, Ordering::Relaxed, subtract_count)
                    .expect("the update closure always returns a value");
            }
            submit(&client, generator.last_request()).await
        });
    }
    streams
}

async fn submit(client: &Client, transfers: Vec<Transfer>) -> Result<()> {
    if transfers.is_empty() {
        return Ok(());
    }
    let count = transfers.len();
    let metadata = transfers
        .iter()
        .enumerate()
        .filter_map(|(index, transfer)| Some((index, metadata_of(transfer)?)))
        .collect();
    let replies = client.submit_transfers_with_metadata(transfers, metadata).await?;
    ensure!(
        replies.len() == count,
        "{count} transfers got {} replies",
        replies.len()
    );
    Ok(())
}

/// Consumes blocks until the streams have finished, all their writes have appeared and no transfer is
/// pending. Also returns the load time.
async fn consume_feed(
    mut feed: Feed,
    client: &Client,
    streams: &mut JoinSet<Result<()>>,
    started: Instant,
    progress: &impl Fn(&str),
) -> Result<(Reference, Duration)> {
    let mut reference = Reference::default();
    let mut load_end: Option<(Height, Duration)> = None;
    let mut progress_reported = 0;
    loop {
        while let Some(stream) = streams.try_join_next() {
            stream??;
        }
        if streams.is_empty() && load_end.is_none() {
            let height = client.trial_balance(LedgerId(1)).await?.height;
            load_end = Some((height, started.elapsed()));
        }
        let block = tokio::time::timeout(TIMEOUT, feed.next())
            .await
            .context("the feed stalled while pending transfers are open")??;
        let height = block.height;
        reference.apply_block(block)?;
        if reference.rows().len() / 100_000 > progress_reported {
            progress_reported = reference.rows().len() / 100_000;
            progress(&format!("{} rows", reference.rows().len()));
        }
        if let Some((end_height, load_duration)) = load_end
            && height >= end_height
            && reference.is_settled()
        {
            return Ok((reference, load_duration));
        }
    }
}

async fn connect(node: &Node) -> Result<Client> {
    let options = client::Options {
        timeout: TIMEOUT,
        ..client::Options::default()
    };
    Ok(Client::connect_with(&node.endpoint(), options).await?)
}
