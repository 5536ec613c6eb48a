//! Measures a host's memory and disk, and derives PostgreSQL's settings from them with a pure function.
//!
//! The journal is written sequentially and read from other processes' memory, so the settings favour the WAL.
//! Segments are recycled, because creating one during a commit ruins tail latency.

use crate::{Host, TopologyError};
use std::path::Path;

const MIB: u64 = 1 << 20;
const GIB: u64 = 1 << 30;
/// Set at initdb; the WAL sizes below are multiples of it. Large segments slow a failover: a promoted standby
/// writes a whole segment before accepting writes, and a repointed standby streams its segment from the
/// start.
pub const WAL_SEGMENT_MIB: u64 = 16;

/// The resources of a host.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Machine {
    /// Total memory, in bytes.
    pub memory_bytes: u64,
    /// The size of the data disk, in bytes.
    pub disk_bytes: u64,
}

/// PostgreSQL's size settings, in MiB.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct PostgresSizes {
    /// A quarter of the memory, from 128 MiB to 8 GiB. More does not help an append-only workload.
    pub shared_buffers_mib: u64,
    /// The assumed size of the kernel's page cache: half of the memory.
    pub effective_cache_size_mib: u64,
    /// A sixteenth of the memory, 32 MiB to 1 GiB.
    pub maintenance_work_mem_mib: u64,
    /// 16 or 64 MiB, enough for the WAL written between two flushes.
    pub wal_buffers_mib: u64,
    /// WAL retained for recycling: a thirtieth of the disk, from 512 MiB to 8 GiB.
    pub min_wal_size_mib: u64,
    /// WAL between two checkpoints: a tenth of the disk, at least twice `min_wal_size` and at most 32 GiB.
    pub max_wal_size_mib: u64,
    /// WAL that is always retained: a tenth of the disk, from 256 MiB to 32 GiB. On all but the smallest
    /// disks this covers a checkpoint interval. A rewound former primary replays from the start of the last
    /// checkpoint that it shares with the new primary, and still has that WAL even if it runs crash recovery
    /// first. All servers use the value for the smallest disk.
    pub wal_keep_size_mib: u64,
    /// WAL retained for an absent standby: a third of the disk, at most 256 GiB. Beyond that, the standby is
    /// cloned again instead of filling the primary's disk.
    pub max_slot_wal_keep_size_mib: u64,
}

impl Machine {
    /// Measures this machine, using the disk that holds `path` or its nearest existing ancestor.
    ///
    /// # Errors
    /// The memory or disk size cannot be read from the kernel.
    pub fn measure(path: &Path) -> Result<Self, TopologyError> {
        let existing_ancestor = path.ancestors().find(|p| p.exists()).unwrap_or(Path::new("/"));
        Ok(Self {
            memory_bytes: available_memory_bytes()?,
            disk_bytes: measure_disk(existing_ancestor)?.total_bytes,
        })
    }

    /// The sizes that the topology states for a host, with `measured` as the fallback.
    pub fn for_host(host: &Host, measured: Self) -> Self {
        Self {
            memory_bytes: host.memory_mb.map_or(measured.memory_bytes, |mb| mb * MIB),
            disk_bytes: host.disk_gb.map_or(measured.disk_bytes, |gb| gb * GIB),
        }
    }

    /// Derives PostgreSQL's settings.
    pub fn postgres_sizes(self) -> PostgresSizes {
        let memory_mib = self.memory_bytes / MIB;
        let disk_mib = self.disk_bytes / MIB;
        let whole_segments = |mib: u64| mib / WAL_SEGMENT_MIB * WAL_SEGMENT_MIB;
        let min_wal = whole_segments((disk_mib / 30).clamp(512, 8 * 1024));
        PostgresSizes {
            shared_buffers_mib: (memory_mib / 4).clamp(128, 8 * 1024),
            effective_cache_size_mib: (memory_mib / 2).max(256),
            maintenance_work_mem_mib: (memory_mib / 16).clamp(32, 1024),
            wal_buffers_mib: if memory_mib < 2048 { 16 } else { 64 },
            min_wal_size_mib: min_wal,
            max_wal_size_mib: whole_segments((disk_mib / 10).clamp(2 * min_wal, 32 * 1024)),
            wal_keep_size_mib: whole_segments((disk_mib / 10).clamp(256, 32 * 1024)),
            max_slot_wal_keep_size_mib: whole_segments((disk_mib / 3).min(256 * 1024)),
        }
    }
}

/// This machine's memory, or the limit of this process's cgroup if that is lower.
///
/// # Errors
/// The memory size cannot be read from the kernel.
pub fn available_memory_bytes() -> Result<u64, TopologyError> {
    let file = Path::new("/proc/meminfo");
    let text = std::fs::read_to_string(file).map_err(|e| TopologyError::io("read", file, e))?;
    let total_kib = text
        .lines()
        .find_map(|line| line.strip_prefix("MemTotal:"))
        .and_then(|rest| rest.trim().strip_suffix("kB"))
        .and_then(|number| number.trim().parse::<u64>().ok());
    let Some(total_kib) = total_kib else {
        return Err(TopologyError::damaged(file, "there is no MemTotal line in kB"));
    };
    let memberships = std::fs::read_to_string("/proc/self/cgroup").unwrap_or_default();
    let limit = cgroup_memory_limit(Path::new("/sys/fs/cgroup"), &memberships);
    Ok(limit.unwrap_or(u64::MAX).min(total_kib * 1024))
}

/// The lowest limit of a cgroup and its ancestors, in version 2 or 1. `memberships` is the text of `/proc/self/cgroup`.
fn cgroup_memory_limit(mount: &Path, memberships: &str) -> Option<u64> {
    let lowest_limit = |line: &str| {
        let (controllers, group) = line.split_once(':')?.1.split_once(':')?;
        let (root, file) = match controllers {
            "" => (mount.to_owned(), "memory.max"),
            "memory" => (mount.join("memory"), "memory.limit_in_bytes"),
            _ => return None,
        };
        let limit = |group: &Path| {
            std::fs::read_to_string(root.join(group).join(file))
                .ok()?
                .trim()
                .parse()
                .ok()
        };
        Path::new(group.trim_start_matches('/'))
            .ancestors()
            .filter_map(limit)
            .min()
    };
    memberships.lines().filter_map(lowest_limit).min()
}

/// The size and free space of a disk.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct DiskSpace {
    /// Total size.
    pub total_bytes: u64,
    /// Space available to users other than root.
    pub free_bytes: u64,
}

/// Measures the disk that holds a path.
///
/// # Errors
/// The `statvfs` call fails.
pub fn measure_disk(path: &Path) -> Result<DiskSpace, TopologyError> {
    let stat = rustix::fs::statvfs(path).map_err(|e| TopologyError::io("measure", path, e.into()))?;
    Ok(DiskSpace {
        total_bytes: stat.f_blocks * stat.f_frsize,
        free_bytes: stat.f_bavail * stat.f_frsize,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn sizes(memory_gib: u64, disk_gib: u64) -> PostgresSizes {
        Machine {
            memory_bytes: memory_gib * GIB,
            disk_bytes: disk_gib * GIB,
        }
        .postgres_sizes()
    }

    #[test]
    fn the_lowest_memory_limit_of_a_cgroup_and_its_ancestors_counts() {
        let mount = tempfile::tempdir().unwrap();
        for (file, text) in [
            ("a/memory.max", "4096\n"),
            ("a/b/memory.max", "max\n"),
            ("a/b/c/memory.max", "8192\n"),
            ("memory/memory.limit_in_bytes", "1024\n"),
        ] {
            let path = mount.path().join(file);
            std::fs::create_dir_all(path.parent().unwrap()).unwrap();
            std::fs::write(path, text).unwrap();
        }
        for (memberships, expected) in [
            ("0::/a/b/c\n", Some(4096)),
            ("0::/unlimited\n", None),
            ("5:cpu:/a\n4:memory:/outside/the/container\n", Some(1024)),
            ("", None),
        ] {
            assert_eq!(
                cgroup_memory_limit(mount.path(), memberships),
                expected,
                "{memberships}"
            );
        }
    }

    #[test]
    fn a_small_host_gets_small_settings_that_still_recycle_segments() {
        let small = sizes(1, 4);
        assert_eq!(small.shared_buffers_mib, 256);
        assert_eq!(small.min_wal_size_mib, 512);
        assert_eq!(small.max_wal_size_mib, 1024);
        assert_eq!(small.wal_buffers_mib, 16);
        assert_eq!(small.wal_keep_size_mib, 400);
    }

    #[test]
    fn settings_of_a_large_host_are_capped() {
        let large = sizes(512, 4096);
        assert_eq!(large.shared_buffers_mib, 8192);
        assert_eq!(large.min_wal_size_mib, 8192);
        assert_eq!(large.max_wal_size_mib, 32 * 1024);
        assert_eq!(large.wal_keep_size_mib, 32 * 1024);
        assert_eq!(large.max_slot_wal_keep_size_mib, 256 * 1024);
    }

    #[test]
    fn wal_always_fits_the_disk_with_room_for_data() {
        for disk_gib in 4..2000 {
            let sizes = sizes(8, disk_gib);
            let max_wal_mib = sizes.max_wal_size_mib.max(sizes.max_slot_wal_keep_size_mib);
            assert!(
                max_wal_mib + sizes.min_wal_size_mib <= disk_gib * 1024 * 2 / 3,
                "{disk_gib} GiB: {sizes:?}"
            );
            assert_eq!(sizes.min_wal_size_mib % WAL_SEGMENT_MIB, 0);
        }
    }
}
