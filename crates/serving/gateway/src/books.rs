//! Clients' reads and writes of accounts, transfers and ledgers.

mod account_numbers;
mod accounting_dates;
mod accounts;
mod cancelled_payments;
mod customer_text;
mod details;
mod documents;
mod effects;
mod event_cursor;
mod events;
mod feed;
mod file_reviews;
mod financial_reports;
mod follow_up;
mod held_transactions;
mod idempotency;
mod imports;
mod labels;
mod party_changes;
mod payment_facts;
mod payment_files;
mod payment_search;
mod payments;
mod preview;
mod proposal_effects;
mod query_batches;
mod read_filter;
mod reads;
mod refunds;
mod results;
mod retried_chains;
mod retried_metadata;
mod reviews;
mod schedule;
mod search;
mod stated_texts;
mod statements;
mod transactions;
mod unreadable_metadata;
mod versions;
mod write_path;
mod writes;

pub use account_numbers::{NumberRefusal, Twin, is_opened_by_import};
pub(crate) use accounts::AccountCache;
pub use customer_text::{HasAccounts, PaymentText};
pub use details::{HoldState, RefundState, TransferDetails};
pub(crate) use documents::decrypt;
pub use event_cursor::EventCursor;
pub use events::{EVENT_TYPES, Event, EventPage, EventQuery, EventSubject, FailedTransfer};
pub use feed::{Feed, FeedBlock, FeedBody, FeedEntry, FeedEvent, FeedOptions};
pub use financial_reports::{
    ClosingEntry, DatedEntry, LedgerFigures, Movement, ReportCursor, ReportPage, ReportScope,
};
pub use follow_up::{FollowUp, LegAmount};
pub use idempotency::RequestKey;
pub use labels::{AccountLabel, LabeledAccount};
pub use payment_files::{
    PaymentOutcome, Receipt, ReceiptEntry, ReceiptPage, ReceiptQuery, StoredMapping, UploadStatus,
    VisiblePayment, VisibleReceipt,
};
pub use payment_search::PaymentQuery;
pub use payment_view::{Party, PaymentFacts, StatedPayment};
pub use payments::Payment;
pub use preview::Preview;
pub use query_batches::QueryKey;
pub use read_filter::{Filtered, VisibleTransfer};
pub use reads::{Page, PageToken, VisibleTrialBalance};
pub use results::{ResultNotes, TransferResults};
pub use schedule::{SchedulePage, VisibleScheduledTransfer};
pub(crate) use search::SearchIndex;
pub use search::{AccountQuery, SearchResults};
pub use stated_texts::Payments;
pub(crate) use stated_texts::{StatedText, text_at};
pub use statements::StatementPage;
pub use versions::Version;
pub use writes::{PendingWrite, TransactionResult, Write, WriteResult};
