//! Projection errors, with stable `PRJ-00xx` codes. The messages are for operators, never for clients.

use connect::postgres::OptionError;
use journal::JournalError;
use journal_postgres::PostgresError;
use ledger::{ArchiveFault, Height, RestoreError};
use std::io;

/// A failure that stops the current projection attempt.
#[derive(Debug, thiserror::Error)]
pub enum ProjectionError {
    /// Connecting to the projection's or the journal's database failed.
    #[error(
        "PRJ-0001: cannot connect to {target}: {}",
        journal_postgres::server_message(source)
    )]
    Connect {
        /// Hosts and database.
        target: String,
        #[source]
        source: tokio_postgres::Error,
    },
    /// The server rejected a statement, or the connection was lost. A step in flight is applied either
    /// completely or not at all.
    #[error("PRJ-0002: cannot {action}: {}", journal_postgres::server_message(source))]
    Database {
        /// The attempted action, as a verb phrase.
        action: &'static str,
        #[source]
        source: tokio_postgres::Error,
    },
    /// The schema version is not the one that this binary supports.
    #[error(
        "PRJ-0003: the projection's schema has version {found}, but this binary requires {known}; {}",
        if found < known { "run the migration" } else { "upgrade this binary" }
    )]
    SchemaVersion {
        /// The version in the database; 0 if there is no schema.
        found: i32,
        /// The version that this binary requires.
        known: i32,
    },
    /// An earlier release has created the schema, which has this binary's version.
    #[error("PRJ-0003: the projection's tables lack the columns of the accounting date; run the migration")]
    MissingColumns,
    /// A configured value cannot be used.
    #[error("PRJ-0004: `{field}` {reason}")]
    InvalidOption { field: &'static str, reason: String },
    /// The journal is not the one from which the tables were built. Nothing is overwritten.
    #[error(
        "PRJ-0005: the tables are at block {height} with hash {projected_hash}, but the journal has {found} there; \
         the journal was replaced or restored: investigate, then rebuild the projection"
    )]
    JournalMismatch {
        /// The height of the tables.
        height: Height,
        /// The hash of the projected block at that height, in hexadecimal.
        projected_hash: String,
        /// What the journal has there.
        found: String,
    },
    /// The tables changed after they were read: another projector is running, or they were reset.
    #[error("PRJ-0006: the tables are no longer at block {height}: another process has changed them")]
    ConcurrentChange {
        /// The height at which the tables were expected.
        height: Height,
    },
    /// The journal cannot be read.
    #[error("PRJ-0007: the journal cannot be read: {0}")]
    Journal(#[from] JournalError),
    /// The journal's database returned an error.
    #[error("PRJ-0008: the journal's database: {0}")]
    JournalDatabase(#[from] PostgresError),
    /// Replaying a block produced a result that differs from the recorded one.
    #[error("PRJ-0009: replay of block {height}, entry {entry} differs from the recorded result: {detail}")]
    ReplayDiffers {
        /// The block's height.
        height: Height,
        /// Zero-based index of the entry in the block.
        entry: usize,
        /// What differs.
        detail: String,
    },
    /// A block was written under a rules version that this binary does not support.
    #[error("PRJ-0010: block {height} uses rules version {found}; this binary supports up to {supported}")]
    UnknownRules {
        /// The block's height.
        height: Height,
        /// The block's rules version.
        found: u32,
        supported: u32,
    },
    /// The tables do not form a valid ledger state.
    #[error("PRJ-0011: the tables are inconsistent ({0}); rebuild the projection")]
    InconsistentTables(String),
    /// A server did not respond while a session was being opened: it is frozen or unreachable.
    #[error("PRJ-0013: {server} is not responding")]
    Unresponsive {
        /// The server's `host:port`, or the URL with all hosts if no single server can be named.
        server: String,
    },
    /// An operating system call failed.
    #[error("PRJ-0012: cannot {action}: {source}")]
    System {
        /// The attempted action, as a verb phrase.
        action: &'static str,
        #[source]
        source: io::Error,
    },
}

impl ProjectionError {
    /// The stable code.
    #[must_use]
    pub fn code(&self) -> &'static str {
        match self {
            Self::Connect { .. } => "PRJ-0001",
            Self::Database { .. } => "PRJ-0002",
            Self::SchemaVersion { .. } | Self::MissingColumns => "PRJ-0003",
            Self::InvalidOption { .. } => "PRJ-0004",
            Self::JournalMismatch { .. } => "PRJ-0005",
            Self::ConcurrentChange { .. } => "PRJ-0006",
            Self::Journal(_) => "PRJ-0007",
            Self::JournalDatabase(_) => "PRJ-0008",
            Self::ReplayDiffers { .. } => "PRJ-0009",
            Self::UnknownRules { .. } => "PRJ-0010",
            Self::InconsistentTables(_) => "PRJ-0011",
            Self::System { .. } => "PRJ-0012",
            Self::Unresponsive { .. } => "PRJ-0013",
        }
    }

    /// Whether the error may resolve itself, as after a failover. Other errors need an operator.
    #[must_use]
    pub fn is_transient(&self) -> bool {
        match self {
            Self::Connect { .. } | Self::Unresponsive { .. } => true,
            // Data, constraint and schema errors (SQLSTATE classes 22, 23 and 42) do not go away on retry.
            Self::Database { source, .. } => source
                .code()
                .is_none_or(|state| !["22", "23", "42"].contains(&&state.code()[..2])),
            Self::Journal(error) => matches!(error, JournalError::Io { .. }),
            Self::JournalDatabase(error) => !matches!(
                error,
                PostgresError::Block(_)
                    | PostgresError::SchemaVersion { .. }
                    | PostgresError::InvalidOption { .. }
            ),
            _ => false,
        }
    }
}

impl From<OptionError> for ProjectionError {
    fn from(OptionError { field, reason }: OptionError) -> Self {
        Self::InvalidOption { field, reason }
    }
}

impl From<RestoreError> for ProjectionError {
    fn from(error: RestoreError) -> Self {
        Self::InconsistentTables(error.to_string())
    }
}

/// Reports an archive fault during replay, which should never consult the archive.
pub(crate) fn unexpected_archive_fault(
    height: Height,
    entry: usize,
    error: &ArchiveFault,
) -> ProjectionError {
    ProjectionError::ReplayDiffers {
        height,
        entry,
        detail: error.to_string(),
    }
}

/// Returns a function that wraps the error of a failed database request.
pub(crate) fn database_error(action: &'static str) -> impl FnOnce(tokio_postgres::Error) -> ProjectionError {
    move |source| ProjectionError::Database { action, source }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_message_starts_with_its_code() {
        let height = Height(7);
        let (empty, placeholder) = (String::new, "x");
        let errors = [
            ProjectionError::SchemaVersion { found: 0, known: 2 },
            ProjectionError::InvalidOption {
                field: placeholder,
                reason: empty(),
            },
            ProjectionError::JournalMismatch {
                height,
                projected_hash: empty(),
                found: empty(),
            },
            ProjectionError::ConcurrentChange { height },
            ProjectionError::Journal(JournalError::Stopped),
            ProjectionError::JournalDatabase(PostgresError::Superseded(placeholder)),
            ProjectionError::ReplayDiffers {
                height,
                entry: 0,
                detail: empty(),
            },
            ProjectionError::UnknownRules {
                height,
                found: 2,
                supported: 1,
            },
            ProjectionError::InconsistentTables(empty()),
            ProjectionError::System {
                action: placeholder,
                source: io::ErrorKind::Other.into(),
            },
            ProjectionError::Unresponsive { server: empty() },
        ];
        let codes: Vec<_> = errors.iter().map(ProjectionError::code).collect();
        let numbers = [3, 4, 5, 6, 7, 8, 9, 10, 11, 12, 13];
        assert_eq!(codes, numbers.map(|number| format!("PRJ-{number:04}")));
        for error in &errors {
            let text = error.to_string();
            assert!(text.starts_with(&format!("{}: ", error.code())), "{text}");
        }
        let transient = errors.iter().filter(|error| error.is_transient());
        let transient: Vec<_> = transient.map(ProjectionError::code).collect();
        assert_eq!(transient, ["PRJ-0008", "PRJ-0013"]);
    }
}
