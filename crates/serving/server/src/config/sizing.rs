//! The defaults that depend on the cores and memory that this process may use.

use super::Config;
use anyhow::{Result, ensure};
use std::sync::LazyLock;

const THREADS_MAX: usize = 1_024;

/// Without a measurement, this is 0, which gives the smallest sizes.
pub(super) fn memory_bytes() -> u64 {
    static MEMORY_BYTES: LazyLock<u64> = LazyLock::new(|| topology::available_memory_bytes().unwrap_or(0));
    *MEMORY_BYTES
}

pub(super) fn block_cache_bytes() -> usize {
    (memory_bytes() / 256).clamp(32 << 20, 1 << 30) as usize
}

impl Config {
    pub(super) fn check_threads(&self) -> Result<()> {
        let is_valid = self
            .server
            .threads
            .is_none_or(|threads| (1..=THREADS_MAX).contains(&threads));
        ensure!(is_valid, "server.threads: must be from 1 to {THREADS_MAX}");
        Ok(())
    }

    /// The number of threads that serve the API. A node that may become the writer leaves half of the cores to the
    /// sequencer, the journal and the index.
    pub fn api_threads(&self) -> usize {
        let cores = std::thread::available_parallelism().map_or(2, usize::from);
        let is_reader = self.cluster.as_ref().is_some_and(|cluster| cluster.only_reads);
        self.server
            .threads
            .unwrap_or(if is_reader { cores } else { (cores / 2).max(1) })
    }
}
