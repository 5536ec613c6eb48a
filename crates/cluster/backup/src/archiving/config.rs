//! The `[archive]` table of a node's configuration.

use archive::{ArchiveLocation, Retention};
use jiff::SignedDuration;
use serde::de::Error as _;
use serde::{Deserialize, Deserializer};
use std::num::NonZeroU64;
use std::time::Duration;
use topology::DrillPlan;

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
    #[serde(alias = "retention")]
    pub keep: Retention,
    /// Schedule for restore drills. No drills run if unset.
    pub drill: Option<DrillPlan>,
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
