//! Adds inherited texts and parties, which only REST provides, to the entries of a statement.
//!
//! The entries themselves come from gRPC, so a statement is complete even if a policy or a proxy restricts the REST operation.

use crate::admin_client::AdminClient;
use anyhow::Result;
use api_types::transfers::TransferPage;
use ledger::AccountId;
use payments::EntryRow;

/// Bounds the memory for decoded JSON.
const ROWS_PER_REQUEST: usize = 1_000;

/// `rows` are consecutive entries of the account, oldest first.
pub(super) fn add_to(rows: &mut [EntryRow], account: AccountId, rest: &AdminClient) -> Result<()> {
    for rows in rows.chunks_mut(ROWS_PER_REQUEST) {
        let (from, to) = (
            rows[0].transfer.timestamp.0,
            rows[rows.len() - 1].transfer.timestamp.0,
        );
        let query = format!("timestamp_min={from}&timestamp_max={to}&limit={ROWS_PER_REQUEST}");
        let page = rest.get_all::<TransferPage>(&format!("/v1/accounts/{account}/transfers?{query}"))?;
        for stored in page.body.transfers {
            let position =
                rows.binary_search_by_key(&stored.timestamp.0, |it| u128::from(it.transfer.timestamp.0));
            if let Ok(position) = position {
                rows[position].pooled_in = stored.facts.pooled_in();
                let own = rows[position].metadata.as_deref().map(str::as_bytes);
                rows[position].metadata = Some(stored.facts.into_statement_metadata(own));
            }
        }
    }
    Ok(())
}
