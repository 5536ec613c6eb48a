//! History for analytics: a node's accounts and transfers as Parquet files, in one dataset for all shards.
//!
//! Each shard appends numbered files to each table. A file appears whole, and only if its number is free, so any number
//! of exporters agree on one sequence. The files hold no metadata. `docs/reference/parquet-export.md` has the layout.
//!
//! Every call blocks the calling thread and must not be made from within an async runtime.
//!
//! # File map
//!
//! - Exporting from the index: `exporter.rs`. Verifying against the journal: `verify.rs`.
//! - The files: `file.rs`. Their columns: `columns.rs`. The manifest: `manifest.rs`.

mod columns;
mod exporter;
mod file;
mod manifest;
mod objects;
mod verify;

pub use columns::Table;
pub use exporter::{Exporter, Progress, RECORDS_PER_FILE};
pub use manifest::{check_layout, expected_shards, exported_shards};
pub use objects::{Dataset, Objects};
pub use verify::{ShardManifest, TableReport};

/// Why an export or a verification failed. The codes are stable.
#[derive(Debug, thiserror::Error)]
pub enum ExportError {
    /// The store is unreachable, misconfigured or full.
    #[error("PQT-0001: {0}")]
    Store(#[source] Box<dyn std::error::Error + Send + Sync>),
    /// The node's index or journal cannot be read.
    #[error("PQT-0002: cannot read the ledger: {0}")]
    Ledger(#[source] Box<dyn std::error::Error + Send + Sync>),
    /// The dataset belongs to another ledger.
    #[error(
        "PQT-0003: the dataset belongs to ledger {found}, and this is ledger {own}; use an empty location"
    )]
    OtherLedger { found: String, own: String },
    /// Shard 0 has not confirmed that this shard belongs in the dataset.
    #[error(
        "PQT-0004: shard 0 has not added this shard to the dataset yet; give all shards the same [parquet] table"
    )]
    NotAdmitted,
    /// Another node may have taken over, so this one changes nothing.
    #[error("PQT-0005: the node cannot confirm that it is still the writer")]
    NotWriter,
    /// An object is damaged, or differs from the manifest or the ledger.
    #[error("PQT-0006: {object}: {problem}")]
    Invalid { object: String, problem: String },
}

impl ExportError {
    fn store(error: impl std::error::Error + Send + Sync + 'static) -> Self {
        Self::Store(error.into())
    }

    fn ledger(error: impl std::error::Error + Send + Sync + 'static) -> Self {
        Self::Ledger(error.into())
    }

    fn invalid(object: &str, problem: impl ToString) -> Self {
        Self::Invalid {
            object: object.to_owned(),
            problem: problem.to_string(),
        }
    }
}

type Result<T, E = ExportError> = std::result::Result<T, E>;
