//! What a recovery procedure tells its operator while it runs.

/// A message that cannot wait for the final report, because the procedure may take long or fail later.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Notice {
    /// What the procedure is doing, or has done.
    Progress(String),
    /// The result may not be what the operator expects.
    Warning(String),
    /// What remains to be done.
    Note(String),
    /// A replayed item was refused, or its outcome differs from the original.
    Mismatch(String),
}

/// Receives notices. Their text may quote the ledger or a file, so escape it before it reaches a terminal.
pub type Notify<'a> = &'a dyn Fn(Notice);
