//! Member errors and their stable codes.

/// Why a member failed to start or to carry out a request.
#[derive(Debug, thiserror::Error)]
pub enum MemberError {
    #[error("MEM-0001: {0}")]
    Election(#[from] election::ElectionError),
    #[error("MEM-0002: {0}")]
    Node(#[from] node::NodeError),
    /// The file with this data directory's instance id cannot be read or written.
    #[error("MEM-0004: {path}: {source}")]
    InstanceFile {
        /// The file.
        path: std::path::PathBuf,
        source: std::io::Error,
    },
    /// The reports in the data directory cannot be used.
    #[error("MEM-0005: {path}: {source}")]
    ReportStorage {
        /// The file or directory.
        path: std::path::PathBuf,
        source: std::io::Error,
    },
    #[error(transparent)]
    Region(#[from] crate::StoreError),
    /// A thread cannot be started.
    #[error("MEM-0003: cannot start a thread: {0}")]
    Thread(#[source] std::io::Error),
}
