//! Turns rows into transfers, and finds those that the ledger already has. It only reads the ledger.

pub(crate) mod branches;
pub(crate) mod cancellations;
pub(crate) mod corrected_rows;
pub(crate) mod corrections;
pub(crate) mod directory_reader;
pub(crate) mod duplicates;
pub(crate) mod existing;
pub(crate) mod findings;
pub(crate) mod fingerprint;
pub(crate) mod history;
pub(crate) mod holds;
pub(crate) mod id_prefix;
pub(crate) mod identity;
pub(crate) mod metadata;
pub(crate) mod options;
pub(crate) mod outline;
pub(crate) mod plan;
pub(crate) mod resolve;
pub(crate) mod reversals;
pub(crate) mod rows;
pub(crate) mod schedule_ids;
pub(crate) mod sorter;

pub use options::{FuturePaymentPolicy, ImportOptions};
