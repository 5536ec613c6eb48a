//! Limits the CPU time of a process with a control group of its own.

use anyhow::{Context, Result};
use std::fs;
use std::path::{Path, PathBuf};

const VERSION_1_ROOT: &str = "/sys/fs/cgroup/cpu";
const VERSION_2_ROOT: &str = "/sys/fs/cgroup";
/// A short period keeps the pauses of a throttled process short, like a slower host.
const PERIOD_US: u32 = 10_000;

/// Dropping it moves the process back, and removes the group.
pub struct CpuQuota {
    group: PathBuf,
    process_id: u32,
}

impl CpuQuota {
    /// Lets the process use this fraction of one core.
    pub fn apply(process_id: u32, cores: f64) -> Result<Self> {
        let quota_us = (cores * f64::from(PERIOD_US)) as u32;
        let (root, mut settings) = match Path::new(VERSION_1_ROOT).join("cpu.cfs_quota_us").exists() {
            true => (
                VERSION_1_ROOT,
                vec![
                    ("cpu.cfs_period_us", PERIOD_US.to_string()),
                    ("cpu.cfs_quota_us", quota_us.to_string()),
                ],
            ),
            false => (
                VERSION_2_ROOT,
                vec![("cpu.max", format!("{quota_us} {PERIOD_US}"))],
            ),
        };
        settings.push(("cgroup.procs", process_id.to_string()));
        let quota = Self {
            group: Path::new(root).join(format!("shanraq-bench-{process_id}")),
            process_id,
        };
        let write = |(name, value): &(&str, String)| fs::write(quota.group.join(name), value);
        fs::create_dir(&quota.group)
            .and_then(|()| settings.iter().try_for_each(write))
            .with_context(|| {
                format!("cannot set a CPU quota under {root}; this needs root and the cpu controller")
            })?;
        Ok(quota)
    }
}

impl Drop for CpuQuota {
    fn drop(&mut self) {
        let _ = fs::write(
            self.group.with_file_name("cgroup.procs"),
            self.process_id.to_string(),
        );
        let _ = fs::remove_dir(&self.group);
    }
}
