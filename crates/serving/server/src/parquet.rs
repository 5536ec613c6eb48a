//! The `[parquet]` table, and the background task with which a shard's writer exports its history.

use crate::config::Config;
use anyhow::{Context, Result, ensure};
use api::ApiConfig;
use archive::ArchiveLocation;
use backup::archiving::is_confirmed_writer;
use backup::data_directory::absolute_path;
use backup::lost_history::VisibleBlocks;
use jiff::SignedDuration;
use journal::BlockReader;
use journal_postgres::{PostgresOptions, PostgresReader};
use member::Member;
use metrics::{Collector, Exposition};
use node::{ClusterView, Node, Priority};
use parquet_export::{Dataset, ExportError, Exporter, Progress, RECORDS_PER_FILE};
use runtime::tasks::{BackgroundTask, NextRun, Shutdown, TaskRunner, lock};
use serde::Deserialize;
use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};
use storage::KeyRing;

/// How soon a promotion or a new shard is noticed.
const POLL_INTERVAL: Duration = Duration::from_secs(1);
const RETRY_DELAY: Duration = Duration::from_secs(5);
/// How often the whole dataset is listed, to find missing files.
const FULL_LISTING_INTERVAL: Duration = Duration::from_hours(24);

/// Where and how often history is exported.
#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ParquetConfig {
    /// The dataset's location, which all shards share.
    #[serde(flatten)]
    pub place: ArchiveLocation,
    /// The time between two exports, unless the last one has left rows. Default: 5 minutes.
    #[serde(default = "default_interval")]
    pub interval: SignedDuration,
}

fn default_interval() -> SignedDuration {
    SignedDuration::from_mins(5)
}

impl ParquetConfig {
    /// The settings of `shanraq up --parquet`, whose user waits to see the result.
    pub fn in_directory(directory: &Path) -> Self {
        Self {
            place: ArchiveLocation::from_url(&format!("file://{}", absolute_path(directory).display())),
            interval: SignedDuration::from_secs(10),
        }
    }

    pub(crate) fn check(&self, config: &Config) -> Result<()> {
        self.place.check().context("parquet")?;
        ensure!(
            (SignedDuration::from_millis(10)..=SignedDuration::from_hours(1)).contains(&self.interval),
            "parquet.interval: must be a duration from \"10ms\" to \"1h\", such as \"5m\""
        );
        let archives = config.archive.iter().flat_map(|it| it.locations());
        topology::check_parquet_url(&self.place.url, archives.map(|it| it.url.as_str()))?;
        let data = absolute_path(&config.node.directory);
        let directory = self.place.url.strip_prefix("file://").map(Path::new);
        ensure!(
            directory.is_none_or(|it| !it.starts_with(&data) && !data.starts_with(it)),
            "parquet.url: must not overlap with the data directory, {}",
            data.display()
        );
        Ok(())
    }
}

/// Starts the export, if the node has one.
pub(crate) fn start(
    config: &Config,
    node: &Node,
    member: Option<&Arc<Member>>,
    api_config: &mut ApiConfig,
    tasks: &mut TaskRunner,
) -> Result<()> {
    let Some(settings) = config.parquet.clone() else {
        return Ok(());
    };
    // A rehearsal would remove the newest files of the ledger in use.
    if crate::shard_copy::is_test_restore(config) {
        tracing::warn!("this ledger is a test restore, so it is not exported as Parquet");
        return Ok(());
    }
    // A weak reference lets the member be dropped on the main thread.
    let members = member.map(|it| Arc::downgrade(&(it.clone() as Arc<dyn ClusterView>)));
    let (postgres, writer) = (config.postgres_options()?, node.clone());
    let confirm_writer = move || match (&members, &postgres) {
        (Some(members), _) => is_confirmed_writer(members),
        (None, Some(postgres)) => holds_newest_term(&writer, postgres).unwrap_or(false),
        (None, None) => writer.status().writable,
    };
    tracing::info!(
        url = settings.place.url,
        "history is exported as unencrypted Parquet files"
    );
    let task = ExportTask {
        exporter: Exporter::new(node.clone(), RECORDS_PER_FILE, confirm_writer)?,
        settings,
        node: node.clone(),
        is_audited: Arc::default(),
        dataset: None,
        totals: Arc::default(),
        last_run: None,
        listed_at: Instant::now(),
        last_error: None,
    };
    api_config.is_export_audited = Some(task.is_audited.clone());
    api_config.collectors.push(task.totals.clone());
    Ok(tasks.spawn(task)?)
}

/// A standalone node learns only from its next append that another process has taken over its journal in PostgreSQL.
fn holds_newest_term(node: &Node, postgres: &PostgresOptions) -> Result<bool> {
    let blocks = visible_blocks(postgres.clone(), node.keys().clone())?;
    Ok(blocks.read(blocks.head())?.epoch == node.status().epoch)
}

/// A journal in PostgreSQL, up to its very end.
pub fn visible_blocks(postgres: PostgresOptions, keys: KeyRing) -> Result<VisibleBlocks> {
    let reader = PostgresReader::open(postgres.connect, postgres.shard, keys)?;
    VisibleBlocks::new(Arc::new(reader.with_archives(postgres.archives)))
}

/// The sum of all steps.
#[derive(Debug, Default)]
struct Totals(Mutex<Progress>);

impl Totals {
    fn add(&self, step: &Progress) {
        let mut totals = lock(&self.0);
        totals.files += step.files;
        totals.rows += step.rows;
        totals.bytes += step.bytes;
        totals.removed_files += step.removed_files;
        totals.complete_height = step.complete_height.or(totals.complete_height);
    }
}

impl Collector for Totals {
    fn write(&self, text: &mut Exposition) {
        let totals = *lock(&self.0);
        text.counter("shanraq_parquet_files_total", "Parquet files written.")
            .value(totals.files);
        text.counter(
            "shanraq_parquet_rows_total",
            "Accounts and transfers written to Parquet files.",
        )
        .value(totals.rows);
        text.counter(
            "shanraq_parquet_bytes_total",
            "The size of the Parquet files written.",
        )
        .value(totals.bytes);
        text.counter(
            "shanraq_parquet_removed_files_total",
            "Parquet files removed, as after a restore.",
        )
        .value(totals.removed_files);
        text.gauge(
            "shanraq_parquet_height",
            "The block up to which this node last found the Parquet export complete.",
        )
        .value(totals.complete_height.map_or(0, |it| it.0));
    }
}

struct ExportTask {
    settings: ParquetConfig,
    node: Node,
    exporter: Exporter,
    is_audited: Arc<AtomicBool>,
    /// Opened on first use, because its disk may be mounted after the node starts.
    dataset: Option<Dataset>,
    totals: Arc<Totals>,
    /// `None` unless the last step has left the dataset complete.
    last_run: Option<CompleteRun>,
    listed_at: Instant,
    last_error: Option<String>,
}

struct CompleteRun {
    next_due_at: Instant,
    shard_count: u32,
}

impl ExportTask {
    fn step(&mut self) -> Result<Progress, ExportError> {
        if self.listed_at.elapsed() >= FULL_LISTING_INTERVAL {
            self.exporter.forget_position();
            self.listed_at = Instant::now();
        }
        let dataset = match self.dataset.take() {
            Some(dataset) => dataset,
            None => Dataset::open(&self.settings.place)?,
        };
        self.exporter.step(self.dataset.insert(dataset))
    }

    /// Logs a failure once for as long as it repeats.
    fn report(&mut self, error: &ExportError) {
        let text = error.to_string();
        if self.last_error.replace(text.clone()) == Some(text) || self.node.is_stopping() {
            return;
        }
        match error {
            ExportError::NotAdmitted => tracing::info!(%error, "the Parquet export is waiting"),
            _ => tracing::warn!(%error, "the Parquet export is failing; writes continue"),
        }
    }
}

impl BackgroundTask for ExportTask {
    const NAME: &'static str = "parquet";

    fn start(&mut self) {
        Priority::Background.apply();
    }

    fn run_once(&mut self, _: &Shutdown) -> NextRun {
        let interval = self.settings.interval.unsigned_abs();
        if !self.is_audited.load(Relaxed) || !self.node.status().writable {
            self.last_run = None;
            return NextRun::After(POLL_INTERVAL.min(interval));
        }
        let (now, shard_count) = (Instant::now(), self.node.shard_count());
        if let Some(last) = self
            .last_run
            .as_ref()
            .filter(|it| it.next_due_at > now && it.shard_count == shard_count)
        {
            return NextRun::After(POLL_INTERVAL.min(last.next_due_at - now));
        }
        self.last_run = None;
        match self.step() {
            Ok(progress) => {
                if self.last_error.take().is_some() {
                    tracing::info!("the Parquet export is working");
                }
                self.totals.add(&progress);
                self.last_run = progress.complete_height.map(|_| CompleteRun {
                    next_due_at: now + interval,
                    shard_count,
                });
                NextRun::After(Duration::ZERO)
            }
            Err(error) => {
                self.report(&error);
                NextRun::Retry(RETRY_DELAY.min(interval))
            }
        }
    }
}
