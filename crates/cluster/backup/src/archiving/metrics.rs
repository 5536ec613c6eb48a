//! The archive's metrics. They report what could be restored, so a gap that the scrubber found counts as lag.
//! With two archives, each gauge reports the worse one.

use super::lock;
use jiff::Timestamp;
use ledger::{Height, TimestampNs};
use metrics::{Collector, Exposition};
use std::sync::atomic::{AtomicI64, AtomicU64, Ordering::Relaxed};
use std::sync::{Arc, Mutex, OnceLock};
use std::time::Instant;

#[derive(Debug, Default)]
pub struct ArchiveMetrics {
    /// The last uploaded block.
    pub uploaded_height: AtomicU64,
    pub objects: AtomicU64,
    pub bytes: AtomicU64,
    pub failures: AtomicU64,
    pub repaired_blocks: AtomicU64,
    /// When the last upload that reached the store started. This field and the next two are Unix times in
    /// seconds, or 0.
    pub uploaded_at: AtomicI64,
    pub scrubbed_at: AtomicI64,
    pub base_backup_at: AtomicI64,
    pub bundle_missing_keys: AtomicU64,
    /// Since when blocks have been waiting for upload.
    pub behind_since: Mutex<Option<Instant>>,
    /// The height and timestamp of the first block known to have no intact copy.
    pub first_gap: Mutex<Option<(Height, TimestampNs)>>,
    /// The metrics of the second archive, if there is one.
    pub second: OnceLock<Arc<ArchiveMetrics>>,
}

impl ArchiveMetrics {
    pub fn count_object(&self, bytes: u64) {
        self.objects.fetch_add(1, Relaxed);
        self.bytes.fetch_add(bytes, Relaxed);
    }

    /// The sum of a counter over both archives.
    fn total(&self, counter: fn(&Self) -> &AtomicU64) -> u64 {
        counter(self).load(Relaxed) + self.second.get().map_or(0, |second| second.total(counter))
    }

    /// The earlier of a time in both archives.
    fn earliest(&self, time: fn(&Self) -> &AtomicI64) -> i64 {
        let second = self.second.get().map_or(i64::MAX, |second| second.earliest(time));
        time(self).load(Relaxed).min(second)
    }

    pub fn most_missing_keys(&self) -> u64 {
        let second = self.second.get().map_or(0, |second| second.most_missing_keys());
        self.bundle_missing_keys.load(Relaxed).max(second)
    }

    /// The last restorable block, its Unix time in seconds, and the archive's lag in seconds.
    pub fn recovery_point(&self) -> (u64, i64, f64) {
        let mut height = self.uploaded_height.load(Relaxed);
        let mut recovery_point = self.uploaded_at.load(Relaxed);
        let mut lag_s = lock(&self.behind_since).map_or(0.0, |since| since.elapsed().as_secs_f64());
        if let Some((gap_height, gap_timestamp)) = *lock(&self.first_gap) {
            height = height.min(gap_height.0 - 1);
            recovery_point = i64::try_from(gap_timestamp.0 / 1_000_000_000).unwrap_or(0);
            lag_s = lag_s.max(Timestamp::now().as_duration().as_secs_f64() - gap_timestamp.0 as f64 / 1e9);
        }
        if let Some(second) = self.second.get() {
            let (second_height, second_point, second_lag_s) = second.recovery_point();
            height = height.min(second_height);
            recovery_point = recovery_point.min(second_point);
            lag_s = lag_s.max(second_lag_s);
        }
        (height, recovery_point, lag_s)
    }

    fn write_recovery_point(&self, exposition: &mut Exposition) {
        let (height, recovery_point, lag_s) = self.recovery_point();
        exposition
            .gauge(
                "shanraq_archive_height",
                "Last block up to which the archive has no known gap.",
            )
            .value(height);
        exposition
            .gauge(
                "shanraq_archive_lag_seconds",
                "Age of the oldest block that is missing or damaged in the archive; 0 on non-writer nodes.",
            )
            .value(lag_s);
        exposition
            .gauge(
                "shanraq_archive_recovery_point_timestamp_seconds",
                "Latest time to which this node knows a restore would succeed; 0 on non-writer nodes.",
            )
            .value(recovery_point);
    }
}

impl Collector for ArchiveMetrics {
    fn write(&self, exposition: &mut Exposition) {
        self.write_recovery_point(exposition);
        exposition
            .counter(
                "shanraq_archive_objects_total",
                "Block objects that this node wrote to the archive.",
            )
            .value(self.total(|it| &it.objects));
        exposition
            .counter(
                "shanraq_archive_bytes_total",
                "Bytes of block objects that this node wrote to the archive.",
            )
            .value(self.total(|it| &it.bytes));
        exposition
            .counter(
                "shanraq_archive_failures_total",
                "Uploads, merges and scrubs that failed.",
            )
            .value(self.total(|it| &it.failures));
        exposition
            .counter(
                "shanraq_archive_repaired_blocks_total",
                "Missing or damaged blocks that this node uploaded again.",
            )
            .value(self.total(|it| &it.repaired_blocks));
        exposition
            .gauge(
                "shanraq_archive_scrub_timestamp_seconds",
                "When this node last finished reading the whole archive; 0 until then.",
            )
            .value(self.earliest(|it| &it.scrubbed_at));
        exposition
            .gauge(
                "shanraq_archive_point_timestamp_seconds",
                "Creation time of the newest intact base backup; 0 on non-writer nodes.",
            )
            .value(self.earliest(|it| &it.base_backup_at));
        exposition.gauge(
            "shanraq_archive_bundle_missing_keys",
            "Data keys of this node that are missing from the newest recovery bundle; 0 on non-writer nodes.",
        )
        .value(self.most_missing_keys());
    }
}
