//! Executes queries against a view: maps each query to keys and record ranges, and verifies every hit against
//! its record.

use crate::hash::{KeyHasher, KeyKind};
use crate::postings::{Candidates, PostingCursor, PostingUnion};
use crate::run::IdRange;
use crate::view::{RecordKind, RecordReader, View};
use crate::{Filter, HistoryError, Matches, Order, StoredRow};
use ledger::{
    Account, AccountNumber, Balances, Resolution, Row, RowKind, RowNumber, TimestampNs, TransferFlags,
    TransferId,
};

/// The row that used an id, among the rows below `before_row`.
pub(crate) fn find_id(
    view: &View,
    id: TransferId,
    before_row: u64,
) -> Result<Option<StoredRow>, HistoryError> {
    if is_outside_all_runs(view, id, before_row) {
        return Ok(None);
    }
    let key = view.hasher.key(KeyKind::Id, id.0);
    let is_match = |row: &Row| row.transfer.id == id && row.kind != RowKind::Expired;
    find_unique(view, key, before_row, |ids, _| ids.contains(id.0), is_match)
}

/// Whether the id ranges of the runs alone show that no row below `before_row` has this id.
#[inline]
fn is_outside_all_runs(view: &View, id: TransferId, before_row: u64) -> bool {
    let runs = view.durable.row_runs.iter().map(|run| &run.meta);
    before_row <= view.durable.position.next_row.0
        && !runs
            .take_while(|run| run.first_record < before_row)
            .any(|run| run.id_range.contains(id.0))
}

/// Starts loading the filter blocks that [`find_id`] reads first.
pub(crate) fn prefetch_id(view: &View, id: TransferId) {
    let key = view.hasher.key(KeyKind::Id, id.0);
    view.covers.iter().for_each(|cover| cover.prefetch(key));
}

/// The row that resolved a pending transfer, among the rows below `before_row`.
pub(crate) fn find_resolving_row(
    view: &View,
    pending_id: TransferId,
    before_row: u64,
) -> Result<Option<StoredRow>, HistoryError> {
    let key = view.hasher.key(KeyKind::Resolution, pending_id.0);
    let is_match = |row: &Row| row.transfer.pending_id == pending_id && resolution_of(row).is_some();
    let in_bounds = |_: &IdRange, pendings: &IdRange| pendings.contains(pending_id.0);
    find_unique(view, key, before_row, in_bounds, is_match)
}

pub(crate) fn resolution_of(row: &Row) -> Option<Resolution> {
    let flags = row.transfer.flags;
    match row.kind {
        RowKind::Expired => Some(Resolution::Expired),
        RowKind::Applied if flags.contains(TransferFlags::POST_PENDING_TRANSFER) => Some(Resolution::Posted),
        RowKind::Applied if flags.contains(TransferFlags::VOID_PENDING_TRANSFER) => Some(Resolution::Voided),
        RowKind::Applied | RowKind::Burnt => None,
    }
}

/// Finds the row with a unique key. This runs for every new transfer. A miss costs one cache line per cover,
/// plus one per run older than the covers.
#[inline]
fn find_unique(
    view: &View,
    key: u64,
    before_row: u64,
    in_bounds: impl Fn(&IdRange, &IdRange) -> bool,
    is_match: impl Fn(&Row) -> bool,
) -> Result<Option<StoredRow>, HistoryError> {
    let before_row = before_row.min(view.end(RecordKind::Rows));
    let load_if_match = |number: u64| -> Result<Option<StoredRow>, HistoryError> {
        if number >= before_row {
            return Ok(None);
        }
        let (row, blob) = RecordReader::new(view, RecordKind::Rows).row(number)?;
        if !is_match(&row) {
            return Ok(None);
        }
        let metadata = blob.map(|blob| view.read_blob(blob)).transpose()?;
        Ok(Some(StoredRow {
            number: RowNumber(number),
            row,
            metadata,
        }))
    };
    // Check every cover without short-circuiting, so that their cache lines are fetched in parallel.
    let covers = view
        .covers
        .iter()
        .take_while(|cover| cover.first_row < before_row);
    let any_cover_matches = covers.fold(false, |any_cover_matches, cover| {
        any_cover_matches | cover.may_contain(key, &in_bounds)
    });
    let search_below = match any_cover_matches {
        true => before_row,
        false => before_row.min(view.covers.first().map_or(u64::MAX, |oldest| oldest.first_row)),
    };
    for buffer in view
        .write_buffers
        .iter()
        .rev()
        .filter(|memory| memory.rows.first_record < search_below)
    {
        if let Some(found) = buffer.rows.find_unique(key, load_if_match)? {
            return Ok(Some(found));
        }
    }
    for run in view.durable.row_runs.iter().rev() {
        if run.meta.first_record < search_below
            && in_bounds(&run.meta.id_range, &run.meta.pending_id_range)
            && run.may_contain(key)
            && let Some(found) = ::metrics::Cache::IndexFilters.count(run.find(key, load_if_match)?)
        {
            return Ok(Some(found));
        }
    }
    Ok(None)
}

/// Whether a transfer or expiry row below `before_row` has exactly this timestamp.
pub(crate) fn has_row_at_time(view: &View, time: TimestampNs, before_row: u64) -> Result<bool, HistoryError> {
    let mut rows = RecordReader::new(view, RecordKind::Rows);
    let first = view.count_before(RecordKind::Rows, time, false)?;
    for number in first..before_row.min(view.end(RecordKind::Rows)) {
        let (row, _) = rows.row(number)?;
        if row.transfer.timestamp != time {
            break;
        }
        if row.kind != RowKind::Burnt {
            return Ok(true);
        }
    }
    Ok(false)
}

/// Returns the applied and expired rows that match the filter. The caller must verify a match of `reference_hash`.
pub(crate) fn query_rows(
    view: &View,
    filter: &Filter,
    reference_hash: Option<u32>,
) -> Result<Matches<StoredRow>, HistoryError> {
    matching_rows(view, filter, reference_hash, |number, row, blob| {
        let metadata = blob.map(|blob| view.read_blob(blob)).transpose()?;
        Ok(StoredRow {
            number,
            row,
            metadata,
        })
    })
}

pub(crate) fn matching_rows<T>(
    view: &View,
    filter: &Filter,
    reference_hash: Option<u32>,
    item: impl Fn(RowNumber, Row, Option<crate::codec::BlobRef>) -> Result<T, HistoryError>,
) -> Result<Matches<T>, HistoryError> {
    filter.validate()?;
    let mut groups = filter_postings(view, RecordKind::Rows, filter);
    if let Some(side) = filter.account {
        groups.insert(
            0,
            account_postings(
                view,
                side.account,
                side.include_debits,
                side.include_credits,
                filter.order,
            ),
        );
    }
    if let Some(hash) = reference_hash {
        let key = view.hasher.key(KeyKind::Reference, u128::from(hash));
        let postings = PostingCursor::new(view, RecordKind::Rows, key, filter.order);
        groups.insert(0, PostingUnion(vec![postings]));
    }
    let (low, high) = record_range(view, RecordKind::Rows, filter)?;
    let mut candidates = Candidates::new(groups, filter.order, low, high);
    let mut rows = RecordReader::new(view, RecordKind::Rows);
    let mut items = Vec::new();
    while let Some(number) = candidates.next()? {
        let (row, blob) = rows.row(number)?;
        if !row_matches(&row, filter) {
            continue;
        }
        if items.len() == filter.limit as usize {
            return Ok(Matches {
                items,
                has_more: true,
            });
        }
        items.push(item(RowNumber(number), row, blob)?);
    }
    Ok(Matches {
        items,
        has_more: false,
    })
}

/// Numbers of the accounts that match.
pub(crate) fn query_accounts(view: &View, filter: &Filter) -> Result<Matches<AccountNumber>, HistoryError> {
    filter.validate()?;
    let groups = filter_postings(view, RecordKind::Accounts, filter);
    let (low, high) = record_range(view, RecordKind::Accounts, filter)?;
    let mut candidates = Candidates::new(groups, filter.order, low, high);
    let mut accounts = RecordReader::new(view, RecordKind::Accounts);
    let mut items = Vec::new();
    while let Some(number) = candidates.next()? {
        let (account, _) = accounts.account(number)?;
        if !account_matches(&account, filter) {
            continue;
        }
        if items.len() == filter.limit as usize {
            return Ok(Matches {
                items,
                has_more: true,
            });
        }
        items.push(AccountNumber(
            u32::try_from(number).expect("account numbers have 32 bits"),
        ));
    }
    Ok(Matches {
        items,
        has_more: false,
    })
}

/// Returns the account's last row at or before `at`, with its timestamp and the resulting balances.
pub(crate) fn balance_at(
    view: &View,
    account: AccountNumber,
    at: TimestampNs,
) -> Result<Option<(RowNumber, TimestampNs, Balances)>, HistoryError> {
    let high = view.count_before(RecordKind::Rows, at, true)?;
    let group = account_postings(view, account, true, true, Order::NewestFirst);
    let mut candidates = Candidates::new(vec![group], Order::NewestFirst, 0, high);
    let mut rows = RecordReader::new(view, RecordKind::Rows);
    while let Some(number) = candidates.next()? {
        let (row, _) = rows.row(number)?;
        if let Some(balances) = entry_balances(&row, account) {
            return Ok(Some((RowNumber(number), row.transfer.timestamp, balances)));
        }
    }
    Ok(None)
}

/// The account's balances after a row, if the row is one of its entries.
pub(crate) fn entry_balances(row: &ledger::Row, account: AccountNumber) -> Option<Balances> {
    if row.kind == RowKind::Burnt {
        None
    } else if row.debit == account {
        Some(row.debit_balances)
    } else {
        (row.credit == account).then_some(row.credit_balances)
    }
}

fn account_postings(
    view: &View,
    account: AccountNumber,
    include_debits: bool,
    include_credits: bool,
    order: Order,
) -> PostingUnion<'_> {
    let postings = |tag| {
        PostingCursor::new(
            view,
            RecordKind::Rows,
            view.hasher.key(tag, u128::from(account.0)),
            order,
        )
    };
    let sides = [
        (include_debits, KeyKind::Debit),
        (include_credits, KeyKind::Credit),
    ];
    PostingUnion(
        sides
            .into_iter()
            .filter(|(wanted, _)| *wanted)
            .map(|(_, tag)| postings(tag))
            .collect(),
    )
}

/// Returns a posting list for each filter field that is set. The most selective keys come first, because they
/// determine how much of the other lists must be read.
fn filter_postings<'v>(view: &'v View, kind: RecordKind, filter: &Filter) -> Vec<PostingUnion<'v>> {
    let keys = filter_keys(view.hasher, filter);
    keys.map(|key| PostingUnion(vec![PostingCursor::new(view, kind, key, filter.order)]))
        .collect()
}

fn filter_keys(hasher: KeyHasher, filter: &Filter) -> impl Iterator<Item = u64> {
    let values = [
        (KeyKind::UserData128, filter.user_data_128),
        (KeyKind::UserData64, u128::from(filter.user_data_64)),
        (KeyKind::UserData32, u128::from(filter.user_data_32)),
        (KeyKind::Code, u128::from(filter.code.0)),
        (KeyKind::Ledger, u128::from(filter.ledger.0)),
    ];
    values
        .into_iter()
        .filter(|(_, value)| *value != 0)
        .map(move |(tag, value)| hasher.key(tag, value))
}

fn record_range(view: &View, kind: RecordKind, filter: &Filter) -> Result<(u64, u64), HistoryError> {
    let mut low = view.count_before(kind, filter.timestamp_min, false)?;
    let mut high = view.end(kind);
    if filter.timestamp_max.0 != 0 {
        high = high.min(view.count_before(kind, filter.timestamp_max, true)?);
    }
    if let Some(after) = filter.after {
        match filter.order {
            Order::NewestFirst => high = high.min(after.0),
            Order::OldestFirst => low = low.max(after.0.saturating_add(1)),
        }
    }
    Ok((low, high))
}

fn row_matches(row: &Row, filter: &Filter) -> bool {
    let transfer = &row.transfer;
    let side_matches = filter.account.is_none_or(|side| {
        (side.include_debits && row.debit == side.account)
            || (side.include_credits && row.credit == side.account)
    });
    row.kind != RowKind::Burnt
        && side_matches
        && (filter.user_data_128 == 0 || filter.user_data_128 == transfer.user_data_128)
        && (filter.user_data_64 == 0
            || filter.user_data_64 == transfer.user_data_64
            || row
                .day_attribute
                .is_some_and(|day| day.marker() == filter.user_data_64))
        && (filter.user_data_32 == 0 || filter.user_data_32 == transfer.user_data_32)
        && (filter.ledger.0 == 0 || filter.ledger == transfer.ledger)
        && (filter.code.0 == 0 || filter.code == transfer.code)
}

fn account_matches(account: &Account, filter: &Filter) -> bool {
    (filter.user_data_128 == 0 || filter.user_data_128 == account.user_data_128)
        && (filter.user_data_64 == 0 || filter.user_data_64 == account.user_data_64)
        && (filter.user_data_32 == 0 || filter.user_data_32 == account.user_data_32)
        && (filter.ledger.0 == 0 || filter.ledger == account.ledger)
        && (filter.code.0 == 0 || filter.code == account.code)
}
