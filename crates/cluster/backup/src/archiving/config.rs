//! The `[archive]` table of a node's configuration.

use anyhow::{Context as _, ensure};
use archive::{ArchiveLocation, ArchiveSet, Retention};
use jiff::SignedDuration;
use journal::PrunedBlocks;
use serde::de::Error as _;
use serde::{Deserialize, Deserializer};
use std::num::NonZeroU64;
use std::sync::Arc;
use std::time::Duration;
use topology::{ArchiveAddress, DrillPlan, Interval};

/// A node's archive settings.
#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ArchiveConfig {
    /// The location of the archive.
    #[serde(flatten)]
    pub place: ArchiveLocation,
    /// The time between two uploads.
    #[serde(default = "default_upload_interval", deserialize_with = "upload_interval")]
    pub interval: Duration,
    /// How fast the node reads the archive back to check it.
    #[serde(default = "default_scrub_rate")]
    pub scrub_bytes_per_second: NonZeroU64,
    /// Whether a new ledger may be added to an archive that already holds another one.
    #[serde(default)]
    pub allow_other_ledgers: bool,
    /// Retention policy for base backups.
    #[serde(default)]
    #[serde(alias = "keep")]
    pub retention: Retention,
    /// Schedule for restore drills. No drills run if unset.
    pub drill: Option<DrillPlan>,
    /// An independent archive that receives the same blocks and base backups.
    pub second: Option<ArchiveLocation>,
    /// The age at which blocks leave PostgreSQL. They stay forever if unset.
    pub prune_after: Option<Interval>,
}

impl ArchiveConfig {
    /// The first archive, and the second if there is one.
    pub fn locations(&self) -> impl Iterator<Item = &ArchiveLocation> {
        std::iter::once(&self.place).chain(&self.second)
    }

    /// A reader of the blocks that have left PostgreSQL.
    pub fn pruned_blocks(&self) -> Arc<dyn PrunedBlocks> {
        Arc::new(ArchiveSet::new(self.locations().cloned()))
    }

    /// Validates the settings without contacting a store.
    pub fn check(&self) -> anyhow::Result<()> {
        self.place.check().context("archive")?;
        let Some(second) = &self.second else {
            ensure!(
                self.prune_after.is_none(),
                "archive.prune_after: needs [archive.second]"
            );
            return Ok(());
        };
        second.check().context("archive.second")?;
        let [first, second] = [&self.place, second].map(|it| ArchiveAddress { url: &it.url });
        Ok(first.check_independent(&second)?)
    }
}

fn default_upload_interval() -> Duration {
    Duration::from_millis(500)
}

fn default_scrub_rate() -> NonZeroU64 {
    NonZeroU64::new(4 << 20).expect("the default rate is nonzero")
}

fn upload_interval<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Duration, D::Error> {
    let text = String::deserialize(deserializer).unwrap_or_default();
    let interval = text
        .parse::<SignedDuration>()
        .ok()
        .and_then(|interval| Duration::try_from(interval).ok());
    let allowed = Duration::from_millis(10)..=Duration::from_hours(1);
    let interval = interval.filter(|interval| allowed.contains(interval));
    interval.ok_or_else(|| {
        D::Error::custom("archive.interval must be a duration from \"10ms\" to \"1h\", such as \"5s\"")
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_key_names_of_rendered_files_and_of_the_manual_are_both_read() {
        for (ca_file, retention) in [("authorities", "keep"), ("ca_file", "retention")] {
            let table =
                serde_json::json!({ "url": "s3://bank", ca_file: "/ca.pem", retention: { "daily": 4 } });
            let config: ArchiveConfig = serde_json::from_value(table).unwrap();
            assert_eq!(config.place.ca_file, Some("/ca.pem".into()));
            assert_eq!(config.retention.daily, 4);
        }
    }
}
