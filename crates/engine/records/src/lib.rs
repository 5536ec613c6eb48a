//! The state machine for what the ledger keeps beside its accounts and transfers: replaceable documents, such
//! as account labels, the directory of account numbers, and the refunds of each transfer.
//!
//! Documents are encrypted before they get here, and this crate never reads them. It must not perform I/O,
//! read clocks or draw randomness.
//!
//! # File map
//!
//! - Encrypted documents: `documents.rs`. Account numbers: `numbers.rs`. The refund cap: `refunds.rs`.

#![deny(missing_docs)]

mod documents;
mod numbers;
mod receipts;
mod refund_table;
mod refunds;
mod snapshot;
mod versions;
mod webhook;

pub use documents::{
    Collection, Command, DOCUMENTS_PER_COMMAND_MAX, Document, PutDocument, SHARED_DURABILITY_SINCE,
};
pub use numbers::{ACCOUNT_NUMBERS_SINCE, NumberEntry};
pub use refunds::{DATED_REFUNDS_SINCE, RefundRefusal, is_refundable, refund_of};
pub use snapshot::RestoreError;
pub use versions::EarlierVersion;
pub use webhook::{Webhook, WebhookProgress};

use ledger::TimestampNs;
use rpds::RedBlackTreeMapSync;

/// All documents and refunds. A clone shares its memory with the original.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Records {
    /// All except the import receipts.
    documents: RedBlackTreeMapSync<(Collection, u128), Document>,
    /// The key of each document, by the time of its last change.
    keys_by_time: RedBlackTreeMapSync<(Collection, TimestampNs), u128>,
    document_bytes: usize,
    receipts: receipts::Receipts,
    refunds: refund_table::RefundTable,
    changed_at: TimestampNs,
}

impl Records {
    /// The time of the last change, or 0 if there was none. Equal times mean equal records.
    #[must_use]
    pub fn changed_at(&self) -> TimestampNs {
        self.changed_at
    }
}
