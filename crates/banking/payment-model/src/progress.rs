//! Progress callbacks for long operations. The binary draws the progress bars.

/// The current stage of an operation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Stage {
    /// Reading a file; counted in bytes.
    Reading,
    /// Comparing payments with the ledger; counted in payments.
    Planning,
    /// Booking payments; counted in payments.
    Booking,
    /// Writing a statement; counted in entries, with an unknown total (0).
    Writing,
}

/// A progress update.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Progress {
    pub stage: Stage,
    /// The units completed.
    pub done: u64,
    /// The total number of units; 0 if unknown.
    pub total: u64,
}
