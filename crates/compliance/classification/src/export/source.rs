//! Where an export reads from, and how it reads as of one time.
//!
//! History is append-only and ordered by timestamp. The events up to the newest timestamp at the start are
//! therefore a consistent state, however long reading them takes.

use super::ExportError;
use ledger::{Account, LedgerDescription, TimestampNs, Transfer};

/// A failure of a [`Source`].
pub type SourceError = Box<dyn std::error::Error + Send + Sync>;

/// The order of a query's results, by timestamp.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Order {
    /// Ascending.
    OldestFirst,
    /// Descending. An export uses only the first result.
    NewestFirst,
}

/// Part of a query's results.
#[derive(Clone, Debug)]
pub struct Page<T> {
    /// May be empty although more pages follow.
    pub items: Vec<T>,
    /// The token of the next page. Empty on the last page.
    pub next_token: String,
}

/// An applied transfer, or the expiry of a hold.
#[derive(Clone, Copy, Debug)]
pub struct HistoryEntry {
    /// For an expiry, the id is 0 and `pending_id` names the hold.
    pub transfer: Transfer,
    /// Whether this is an expiry.
    pub expired: bool,
}

/// A ledger as its caller may read it. An empty token selects the first page. Every error ends the export.
pub trait Source {
    /// A page of all accounts.
    fn accounts(&mut self, order: Order, token: &str) -> Result<Page<Account>, SourceError>;
    /// A page of all transfers and expiries.
    fn transfers(&mut self, order: Order, token: &str) -> Result<Page<HistoryEntry>, SourceError>;
    /// All ledgers.
    fn ledgers(&mut self) -> Result<Vec<LedgerDescription>, SourceError>;
}

pub(super) trait Event {
    fn timestamp(&self) -> TimestampNs;
}

impl Event for Account {
    fn timestamp(&self) -> TimestampNs {
        self.timestamp
    }
}

impl Event for HistoryEntry {
    fn timestamp(&self) -> TimestampNs {
        self.transfer.timestamp
    }
}

/// The time of the newest account or transfer, or 0 if there is none.
pub(super) fn newest_timestamp(source: &mut dyn Source) -> Result<TimestampNs, ExportError> {
    let account = first_timestamp(|token| source.accounts(Order::NewestFirst, token))?;
    let transfer = first_timestamp(|token| source.transfers(Order::NewestFirst, token))?;
    Ok(account.max(transfer))
}

fn first_timestamp<T: Event>(
    mut fetch: impl FnMut(&str) -> Result<Page<T>, SourceError>,
) -> Result<TimestampNs, ExportError> {
    let mut page = fetch("").map_err(ExportError::Read)?;
    while page.items.is_empty() && !page.next_token.is_empty() {
        page = fetch(&page.next_token).map_err(ExportError::Read)?;
    }
    Ok(page.items.first().map(T::timestamp).unwrap_or_default())
}

/// Visits the events of an ascending query up to and including `as_of`.
pub(super) fn read_until<T: Event>(
    as_of: TimestampNs,
    mut fetch: impl FnMut(&str) -> Result<Page<T>, SourceError>,
    mut visit: impl FnMut(&T) -> Result<(), ExportError>,
) -> Result<(), ExportError> {
    let mut token = String::new();
    let mut previous = TimestampNs(0);
    loop {
        let page = fetch(&token).map_err(ExportError::Read)?;
        for event in &page.items {
            if event.timestamp() > as_of {
                return Ok(());
            }
            if event.timestamp() <= previous {
                return Err(ExportError::Read("the node returned events out of order".into()));
            }
            previous = event.timestamp();
            visit(event)?;
        }
        if page.next_token.is_empty() {
            return Ok(());
        }
        token = page.next_token;
    }
}
