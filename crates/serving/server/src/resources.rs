//! Divides the memory and the file descriptors of a node's process.

use crate::config::Config;
use api::service::spool::SpoolDirectory;
use budget::resident::PressureGauge;
use budget::{Budget, Pool, Shares};
use runtime::tasks::{BackgroundTask, NextRun, Shutdown};
use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
use std::time::Duration;

/// The open-file limit is raised to this, or to what the configured connections need.
const DESIRED_FILES: u64 = 65_536;
/// A stalled upload keeps a part of this in buffers.
const MEMORY_BYTES_PER_CONNECTION: u64 = 512 << 10;
const SAMPLE_INTERVAL: Duration = Duration::from_millis(50);

/// Tells the budget how much memory is resident.
#[derive(Default)]
pub(crate) struct MemoryTask(PressureGauge);

impl BackgroundTask for MemoryTask {
    const NAME: &'static str = "memory";

    fn start(&mut self) {
        node::Priority::Critical.apply();
    }

    fn run_once(&mut self, _: &Shutdown) -> NextRun {
        let text = std::fs::read_to_string("/proc/self/status").unwrap_or_default();
        let field = text
            .split_once("RssAnon:")
            .and_then(|(_, rest)| rest.split_whitespace().next());
        if let Some(kibibytes) = field.and_then(|it| it.parse::<u64>().ok()) {
            self.0.observe(kibibytes << 10);
        }
        NextRun::After(SAMPLE_INTERVAL)
    }
}

/// Sets up the budget of the process, and returns how many connections each listener may accept.
pub(crate) fn prepare(config: &Config) -> usize {
    let cores = std::thread::available_parallelism().map_or(2, usize::from);
    Budget::install(Shares::new(config.memory_bytes(), cores as u64));
    let configured = config.server.connections_max as u64;
    let files = raise_file_limit(DESIRED_FILES.max(configured.saturating_mul(4)));
    SpoolDirectory {
        path: config.node.directory.clone(),
        free_bytes_min: config.node.disk_reserve_bytes.saturating_mul(4),
        descriptors: Pool::new("descriptors", files / 8),
    }
    .install();
    // Connections get half, and the rest is for the journal, the index and outbound connections.
    let listeners = if config.cluster.is_some() { 2 } else { 1 };
    let connections = configured.min(files / 2 / listeners).max(1);
    if connections < configured {
        tracing::warn!(
            "the limit of {files} open files allows only {connections} connections; raise it with `ulimit -n` or LimitNOFILE"
        );
    }
    connections.min(config.memory_bytes() / MEMORY_BYTES_PER_CONNECTION) as usize
}

/// Returns the limit that is in force afterwards.
fn raise_file_limit(desired: u64) -> u64 {
    let limit = getrlimit(Resource::Nofile);
    let current = limit.current.unwrap_or(u64::MAX);
    let raised = desired.min(limit.maximum.unwrap_or(u64::MAX)).max(current);
    setrlimit(
        Resource::Nofile,
        Rlimit {
            current: Some(raised),
            ..limit
        },
    )
    .map_or(current, |()| raised)
}
