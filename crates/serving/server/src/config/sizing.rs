//! The defaults that depend on the cores and memory that this process may use.

use super::Config;
use anyhow::{Result, ensure};
use budget::LIMIT_BYTES_MIN;
use rustix::process::{Resource, getrlimit};
use std::sync::LazyLock;

const THREADS_MAX: usize = 1_024;

/// The limit of a process that cannot find out its own.
const ASSUMED_MEMORY_BYTES: u64 = 2 << 30;

/// The lowest of the machine's memory, the cgroup's limit and the process limits.
fn detected_memory_bytes() -> u64 {
    static MEMORY_BYTES: LazyLock<u64> = LazyLock::new(|| {
        // Process limits also count address space that is reserved but unused, such as most of each thread's stack.
        let data = getrlimit(Resource::Data).current.map(|it| it / 4 * 3);
        let address_space = getrlimit(Resource::As).current.map(|it| it / 2);
        data.into_iter().chain(address_space).fold(
            topology::available_memory_bytes().unwrap_or(ASSUMED_MEMORY_BYTES),
            u64::min,
        )
    });
    *MEMORY_BYTES
}

impl Config {
    /// The memory that this process may use.
    pub fn memory_bytes(&self) -> u64 {
        detected_memory_bytes().min(self.node.memory_bytes_max.unwrap_or(u64::MAX))
    }

    pub(super) fn block_cache_bytes(&self) -> usize {
        let memory = self.memory_bytes();
        self.node
            .block_cache_bytes
            .unwrap_or((memory / 256).clamp(32 << 20, 1 << 30).min(memory / 64) as usize)
    }

    pub(super) fn check_sizing(&self) -> Result<()> {
        ensure!(
            self.node.memory_bytes_max.is_none_or(|it| it >= LIMIT_BYTES_MIN),
            "node.memory_bytes_max: must be at least {LIMIT_BYTES_MIN} (256 MiB)"
        );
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
