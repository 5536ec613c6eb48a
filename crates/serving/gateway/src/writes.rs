//! Everything that clients write to accounts, transfers and ledgers. Start at `write_path`, which lists a write's stages.

pub(crate) mod account_numbers;
pub(crate) mod account_openings;
pub(crate) mod accounting_dates;
pub(crate) mod cancelled_payments;
pub(crate) mod effects;
pub(crate) mod file_reviews;
pub(crate) mod follow_up;
pub(crate) mod held_transactions;
pub(crate) mod idempotency;
pub(crate) mod imports;
pub(crate) mod journal_entries;
pub(crate) mod labels;
pub(crate) mod named_postings;
pub(crate) mod operations;
pub(crate) mod party_changes;
pub(crate) mod payment_files;
pub(crate) mod preview;
pub(crate) mod refunds;
pub(crate) mod refused_text;
pub(crate) mod retried_chains;
pub(crate) mod retried_metadata;
pub(crate) mod reviews;
pub(crate) mod schedule;
pub(crate) mod stated_texts;
pub(crate) mod transactions;
pub(crate) mod unreadable_metadata;
pub(crate) mod write_path;

pub use account_numbers::NumberRefusal;
pub use account_openings::{AccountOpening, OpenedAccount};
pub use effects::resolves_hold;
pub use follow_up::FollowUp;
pub use idempotency::{KeyScope, RequestKey};
pub use journal_entries::{EntryOutcome, JournalEntry};
pub use labels::AccountLabel;
pub use named_postings::{OpenLedger, PostingNames};
pub use operations::{PendingWrite, TransactionResult, Write, WriteResult};
pub use payment_files::{PaymentOutcome, Receipt, ReceiptEntry, UploadStatus};
pub use payment_rules::{HoldChange, NamedAccount, Portion};
pub use preview::Preview;
pub use stated_texts::Payments;

use crate::{Enforcer, Reads};
use std::sync::Arc;

/// The operations that change the books.
#[derive(Clone)]
pub struct Writes {
    pub(crate) enforcer: Arc<Enforcer>,
    pub(crate) reads: Reads,
}
