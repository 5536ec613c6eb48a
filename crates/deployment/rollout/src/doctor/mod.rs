//! Checks whether a running node or cluster is ready for production.
//!
//! A check passes only on evidence: what cannot be observed is unknown. Nothing here may change a host or the ledger,
//! and only the test page notifies anyone.

mod alerts;
mod cluster;
mod external_postgres;
mod host;
mod node;
mod patroni;
mod samples;
mod software;

pub use alerts::check_alert_delivery;
pub use cluster::ClusterDoctor;
pub use node::NodeDoctor;
pub use software::version_warnings;

use serde::{Serialize, Serializer};
use std::time::Duration;

const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);
/// The threshold of the alert `CertificateEnds`.
const CERTIFICATE_DAYS_MIN: u32 = 14;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Check {
    Health,
    Versions,
    Clocks,
    FlushLatency,
    OpenFiles,
    Certificates,
    KeyProvider,
    Archive,
    AlertDelivery,
    PatroniSettings,
    VolumeEncryption,
    ExternalPostgres,
    Customers,
}

impl Check {
    pub const ALL: [Self; 13] = [
        Self::Health,
        Self::Versions,
        Self::Clocks,
        Self::FlushLatency,
        Self::OpenFiles,
        Self::Certificates,
        Self::KeyProvider,
        Self::Archive,
        Self::AlertDelivery,
        Self::PatroniSettings,
        Self::VolumeEncryption,
        Self::ExternalPostgres,
        Self::Customers,
    ];

    pub fn as_str(self) -> &'static str {
        match self {
            Self::Health => "health",
            Self::Versions => "versions",
            Self::Clocks => "clocks",
            Self::FlushLatency => "flush_latency",
            Self::OpenFiles => "open_files",
            Self::Certificates => "certificates",
            Self::KeyProvider => "key_provider",
            Self::Archive => "archive",
            Self::AlertDelivery => "alert_delivery",
            Self::PatroniSettings => "patroni_settings",
            Self::VolumeEncryption => "volume_encryption",
            Self::ExternalPostgres => "external_postgres",
            Self::Customers => "customers",
        }
    }

    fn finding(self, subject: &str, outcome: Outcome) -> Finding {
        Finding {
            check: self,
            subject: subject.to_owned(),
            outcome,
        }
    }
}

impl Serialize for Check {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(self.as_str())
    }
}

#[derive(Clone, Debug, Serialize)]
pub struct Finding {
    pub check: Check,
    /// The cluster, shard, host or service that was checked.
    pub subject: String,
    #[serde(flatten)]
    pub outcome: Outcome,
}

impl Finding {
    /// Whether it stands in the way of production. A failure always does.
    pub fn is_blocking(&self, accepted_unknowns: &[String]) -> bool {
        match self.outcome {
            Outcome::Pass { .. } => false,
            Outcome::Fail { .. } => true,
            Outcome::Unknown { .. } => !accepted_unknowns.iter().any(|name| name == self.check.as_str()),
        }
    }
}

#[derive(Clone, Debug, Serialize)]
#[serde(tag = "status", rename_all = "snake_case")]
pub enum Outcome {
    Pass { detail: String },
    Fail { detail: String, remedy: String },
    Unknown { detail: String, remedy: &'static str },
}

fn pass(detail: impl Into<String>) -> Outcome {
    Outcome::Pass {
        detail: detail.into(),
    }
}

fn fail(detail: impl Into<String>, remedy: &str) -> Outcome {
    Outcome::Fail {
        detail: detail.into(),
        remedy: remedy.to_owned(),
    }
}

fn unknown(detail: impl Into<String>, remedy: &'static str) -> Outcome {
    Outcome::Unknown {
        detail: detail.into(),
        remedy,
    }
}

fn pass_if(condition: bool, detail: String, remedy: &'static str) -> Outcome {
    if condition {
        pass(detail)
    } else {
        fail(detail, remedy)
    }
}

/// The outcome of a check whose service gave no usable response.
fn unobserved(reason: String) -> Outcome {
    unknown(
        reason,
        "Check that the service runs, is up to date, and accepts this machine and its credentials.",
    )
}

/// Checks all items at once, and returns their findings in order.
fn concurrently<T: Sync>(items: &[T], check: impl Fn(&T) -> Vec<Finding> + Sync) -> Vec<Finding> {
    let check = &check;
    std::thread::scope(|scope| {
        let threads: Vec<_> = items
            .iter()
            .map(|item| scope.spawn(move || check(item)))
            .collect();
        threads
            .into_iter()
            .flat_map(|it| it.join().expect("a check does not panic"))
            .collect()
    })
}
