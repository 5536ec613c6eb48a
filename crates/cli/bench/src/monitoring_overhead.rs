//! Measures the overhead of logs, traces and metrics by alternating runs with all of them on and off.
//! Provides both configurations, a stub trace collector and a metrics scraper.

use super::{BenchArgs, BenchReport};
use crate::rounds::{Figure, ROUNDS, alternate};
use anyhow::{Context, Result};
use clap::ValueEnum;
use connect::Address;
use connect::http::{HttpRequest, Options, send};
use std::fs::File;
use std::net::TcpListener;
use std::path::PathBuf;
use std::sync::mpsc::{RecvTimeoutError, Sender, channel};
use std::time::Duration;
use tempfile::TempDir;

/// The scrape interval of a cluster's Prometheus.
const SCRAPE_INTERVAL: Duration = Duration::from_secs(5);

/// Whether the server under test is monitored.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum MonitoringMode {
    /// Log errors only; no tracing and no metrics scraping.
    Off,
    /// Log and trace as in a cluster, to a collector that never responds, and scrape metrics every 5 seconds.
    On,
    /// Alternate between off and on, three runs each, and report the overhead.
    Turns,
}

/// The monitoring setup of one server. Dropping it stops the collector and the scraper.
pub struct Monitoring {
    directory: TempDir,
    /// Accepts connections and never responds, like a hung collector.
    _collector: TcpListener,
    stop_scraper: Option<Sender<()>>,
}

impl Monitoring {
    /// Writes the configuration for a server.
    pub fn prepare(is_on: bool) -> Result<Self> {
        let directory = tempfile::tempdir().context("cannot make a temporary directory")?;
        let collector = TcpListener::bind("127.0.0.1:0").context("cannot listen")?;
        let config = match is_on {
            true => format!(
                "[log]\nformat = \"ecs\"\n[traces]\ncollector = \"http://{}\"\n",
                collector.local_addr()?
            ),
            // One-hour thresholds disable the slow-request logs.
            false => "[log]\nlevel = \"error\"\n[server]\nslow_write_ms = 3600000\nslow_read_ms = 3600000\n\
                      [node]\nslow_block_ms = 3600000\n"
                .to_owned(),
        };
        std::fs::write(directory.path().join("node.toml"), config)?;
        Ok(Self {
            directory,
            _collector: collector,
            stop_scraper: None,
        })
    }

    pub fn config_path(&self) -> PathBuf {
        self.directory.path().join("node.toml")
    }

    /// Creates the server's log file.
    pub fn create_log_file(&self) -> Result<File> {
        File::create(self.directory.path().join("log")).context("cannot create the log file")
    }

    /// Starts scraping the server's metrics in the background.
    pub fn start_scraping(&mut self, address: &str) -> Result<()> {
        let address = Address::parse("address", address)?;
        let (stop_scraper, stop_receiver) = channel();
        self.stop_scraper = Some(stop_scraper);
        std::thread::Builder::new()
            .name("metrics".to_owned())
            .spawn(move || {
                let options = Options::new(SCRAPE_INTERVAL);
                while stop_receiver.recv_timeout(SCRAPE_INTERVAL) == Err(RecvTimeoutError::Timeout) {
                    if let Err(error) = send(&address, "/metrics", HttpRequest::Get, &options) {
                        tracing::warn!(%error, "failed to scrape the server's metrics");
                    }
                }
            })?;
        Ok(())
    }
}

/// Alternates unmonitored and monitored runs. Returns the report of the last monitored run, extended with the
/// comparison.
pub async fn compare(args: &BenchArgs) -> Result<BenchReport> {
    let variants = [MonitoringMode::Off, MonitoringMode::On].map(|mode| BenchArgs {
        monitoring: Some(mode),
        ..args.clone()
    });
    let cpu = [
        "unwatched_cpu_seconds_per_million",
        "watched_cpu_seconds_per_million",
        "watched_cpu_over_unwatched",
    ];
    let latency = ["unwatched_p99_us", "watched_p99_us", "watched_p99_over_unwatched"];
    let figures: [Figure; 2] = [
        (|it| it.cpu_seconds_per_million, cpu),
        (|it| it.latency.p99_us, latency),
    ];
    alternate(args, variants, ROUNDS, &figures).await
}
