//! Everything that clients read of accounts, transfers and ledgers. Each result passes `read_filter`.

pub(crate) mod account_events;
pub(crate) mod account_numbers;
pub(crate) mod customers;
pub(crate) mod details;
pub(crate) mod entry_authors;
pub(crate) mod event_cursor;
pub(crate) mod events;
pub(crate) mod feed;
pub(crate) mod financial_reports;
pub(crate) mod general_ledger;
pub(crate) mod hold_bookmarks;
pub(crate) mod hold_history;
pub(crate) mod labels;
pub(crate) mod order_events;
pub(crate) mod payment_facts;
pub(crate) mod payment_files;
pub(crate) mod payment_ids;
pub(crate) mod payment_search;
pub(crate) mod payments;
pub(crate) mod queries;
pub(crate) mod query_batches;
pub(crate) mod read_filter;
pub(crate) mod results;
pub(crate) mod schedule;
pub(crate) mod search;
pub(crate) mod statements;
pub(crate) mod versions;

pub use account_events::AccountUpdate;
pub use account_numbers::Twin;
pub use details::{HoldState, RefundState, TransferDetails};
pub use entry_authors::Authors;
pub use event_cursor::EventCursor;
pub use events::{EVENT_TYPES, Event, EventPage, EventQuery, EventSubject, FailedTransfer};
pub use feed::{Feed, FeedBlock, FeedBody, FeedEntry, FeedEvent, FeedOptions};
pub use financial_reports::{ClosingEntry, LedgerFigures, Movement, ReportCursor, ReportPage, ReportScope};
pub use general_ledger::DatedEntry;
pub use labels::LabeledAccount;
pub use order_events::OrderUpdate;
pub use payment_files::{ReceiptPage, ReceiptQuery, VisiblePayment, VisibleReceipt};
pub use payment_search::PaymentQuery;
pub use payments::{LedgerTotals, Payment, PaymentSummary};
pub use queries::{Page, PageToken, VisibleTrialBalance};
pub use query_batches::QueryKey;
pub use read_filter::{Filtered, VisibleTransfer};
pub use results::{ResultNotes, TransferResults};
pub use schedule::{SchedulePage, VisibleScheduledTransfer};
pub use search::{AccountQuery, SearchResults};
pub use statements::StatementPage;
pub use versions::Version;

use crate::Enforcer;
use std::sync::Arc;

/// The operations that read the books. They cannot reach [`crate::Writes`].
#[derive(Clone)]
pub struct Reads {
    pub(crate) enforcer: Arc<Enforcer>,
    pub(crate) search_index: Arc<std::sync::Mutex<search::SearchIndex>>,
    pub(crate) hold_bookmarks: Arc<hold_bookmarks::HoldBookmarks>,
}
