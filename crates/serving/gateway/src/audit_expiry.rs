//! Decides which audit records have left the search. They stay in the journal, so exports and proofs are unaffected.

use audit::SearchQuery;
use evidence::record::{Record, SubjectKind};
use ledger::{AccountId, EVENTS_PER_REQUEST_MAX, TimestampNs, TransferId};
use node::{Node, ReadError, TransferRecord};
use std::collections::BTreeSet;

/// Limits a search to the period that the audit trail's settings give.
pub(crate) fn limit(node: &Node, query: &mut SearchQuery) {
    let controls = node.controls();
    let (days, privacy) = (controls.audit_settings().search_days, controls.privacy());
    if days == 0 || privacy.holds_everything() {
        return;
    }
    let end = TimestampNs(
        node.ledger_time()
            .0
            .saturating_sub(controls_state::privacy::days_after(0, days)),
    );
    match privacy.holds().len() {
        0 => query.from = query.from.max(Some(end)),
        _ => query.expires_before = Some(end),
    }
}

/// Whether a record names an account under a legal hold, or one of its transfers.
pub(crate) async fn is_held(node: &Node, record: &Record<'_>) -> Result<bool, ReadError> {
    // A record that stands for a whole batch does not name its transfers, any of which may be held.
    if record.batch_start().is_some() {
        return Ok(true);
    }
    let mut accounts: BTreeSet<AccountId> = record.ids(SubjectKind::Account).map(AccountId).collect();
    let transfers: Vec<TransferId> = record.ids(SubjectKind::Transfer).map(TransferId).collect();
    for ids in transfers.chunks(EVENTS_PER_REQUEST_MAX) {
        let found = node.transfer_records(ids.to_vec()).await?;
        let found = found.iter().filter_map(TransferRecord::transfer);
        accounts.extend(found.flat_map(|it| [it.debit_account_id, it.credit_account_id]));
    }
    let controls = node.controls();
    for ids in Vec::from_iter(accounts).chunks(EVENTS_PER_REQUEST_MAX) {
        let mut found = node
            .accounts(ids.to_vec())
            .await?
            .into_iter()
            .map(|view| view.account);
        if found.any(|it| controls.privacy().hold_on(it.id.0, it.user_data_128).is_some()) {
            return Ok(true);
        }
    }
    Ok(false)
}
