//! The entries of a statement, which must be complete or not be shown at all.

use crate::action::GET_ACCOUNT_TRANSFERS;
use crate::{Action, AuthError, Filtered, Reads, Request, VisibleTransfer};
use boxed_async::boxed;
use history::Filter;
use ledger::{AccountId, RowKind, RowNumber, TransferFlags};
use node::AccountEntryFilter;
use payment_view::Completeness;

/// One page of an account's entries.
#[derive(Debug)]
pub struct StatementPage {
    pub entries: Vec<VisibleTransfer>,
    /// Continues the query. It counts hidden rows too, so it must not reach the client.
    pub next: Option<RowNumber>,
}

impl Reads {
    /// Reads the entries that both the request's operation and `statement` show. Returns `None` if an entry
    /// that the statement would list is hidden, which the account's totals reveal anyway. Holds count only
    /// `with_pending`.
    #[boxed]
    pub async fn statement_page(
        &self,
        request: Request<'_>,
        statement: &'static Action,
        account: AccountId,
        query: Filter,
        with_pending: bool,
    ) -> Result<Option<Filtered<StatementPage>>, AuthError> {
        let filter = self.read_filter(request, Some(&GET_ACCOUNT_TRANSFERS))?;
        let statement_filter = self.read_filter(
            Request {
                action: statement,
                ..request
            },
            None,
        )?;
        self.require_account(request, &filter, account).await?;
        // A statement cannot mark text as missing.
        self.node.key_set()?;
        let sides = AccountEntryFilter {
            account,
            debits: true,
            credits: true,
        };
        let page = self
            .await_read(request.deadline, self.node.query_transfers(Some(sides), query))
            .await?;
        let not_posted = TransferFlags::PENDING | TransferFlags::VOID_PENDING_TRANSFER;
        let mut rows = page.items;
        rows.retain(|view| {
            with_pending
                || view.row.kind == RowKind::Applied && !view.row.transfer.flags.intersects(not_posted)
        });
        if !statement_filter.shows_all_records() {
            let shown = self
                .filter_rows(request.deadline, &statement_filter, rows.clone())
                .await?;
            if shown.iter().any(Option::is_none) {
                return Ok(None);
            }
        }
        let shown = self.filter_rows(request.deadline, &filter, rows).await?;
        let Some(mut entries) = shown.into_iter().collect::<Option<Vec<_>>>() else {
            return Ok(None);
        };
        self.add_payment_facts(
            request,
            &[&filter, &statement_filter],
            &mut entries,
            Completeness::BestEffort,
        )
        .await?;
        request.note_rows(&entries);
        Ok(Some(Filtered(StatementPage {
            entries,
            next: page.next_cursor,
        })))
    }
}
