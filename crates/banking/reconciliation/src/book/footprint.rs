//! Estimates the memory that a book keeps, so that a change can be refused before it is stored.
//!
//! Matches and closed breaks do not count, because they leave memory.

use super::record::{Change, Finding, Item, Notice, StatementHeader};
use super::{Book, Record};

/// What a map needs for one element, including the unused slots of its nodes.
const SLOT_BYTES: usize = 128;

impl Book {
    /// The bytes of the open breaks, the recent notifications and the statements' headers.
    #[must_use]
    pub fn resident_bytes(&self) -> usize {
        let breaks = self.open.values().map(|it| break_bytes(&it.finding));
        let notices = self.notices.values().map(|it| notice_bytes(it));
        let headers = self.statements.iter().map(header_bytes);
        breaks.chain(notices).chain(headers).sum::<usize>() + self.contents.len() * SLOT_BYTES
    }

    /// What applying the record adds to [`Book::resident_bytes`], or zero if it frees more than it adds.
    #[must_use]
    pub fn growth_bytes(&self, record: &Record) -> usize {
        let import = match &record.change {
            Change::Import(import) => import,
            Change::Unmatch { opened, .. } => return opened.iter().map(break_bytes).sum(),
            Change::Match { .. } | Change::Resolve { .. } | Change::Group { .. } | Change::Opening { .. } => {
                return 0;
            }
        };
        let breaks = import.opened.iter().map(break_bytes);
        let notices = import.notices.values().map(|it| notice_bytes(it));
        let headers = import.statements.iter().map(header_bytes);
        let contents = (import.statements.len() + import.notifications.len()) * SLOT_BYTES;
        let added = breaks.chain(notices).chain(headers).sum::<usize>() + contents;
        let cleared = import.cleared.iter().filter_map(|id| self.open.get(id));
        let expired = self
            .notices
            .values()
            .filter(|it| Some(it.entry.date) < import.notices_kept_from);
        let freed = cleared
            .map(|it| break_bytes(&it.finding))
            .chain(expired.map(|it| notice_bytes(it)));
        added.saturating_sub(freed.sum())
    }
}

fn item_bytes(item: &Item) -> usize {
    size_of::<Item>()
        + item.references.heap_bytes()
        + item.members.heap_bytes()
        + item.description.len()
        + item.stated.as_deref().map_or(0, |it| {
            size_of_val(it) + it.description.len() + it.outline.references.heap_bytes()
        })
        + item.counterparty.heap_bytes()
        + item.notified_party.as_ref().map_or(0, |it| it.heap_bytes())
        + item.bank_reference.as_deref().map_or(0, str::len)
}

fn break_bytes(finding: &Finding) -> usize {
    SLOT_BYTES + item_bytes(&finding.item)
}

fn notice_bytes(notice: &Notice) -> usize {
    2 * SLOT_BYTES + item_bytes(&notice.entry) + notice.payments.iter().map(item_bytes).sum::<usize>()
}

fn header_bytes(header: &StatementHeader) -> usize {
    // The list of headers doubles as it grows.
    2 * size_of::<StatementHeader>() + header.id.len() + 3 * header.content.len()
}
