//! Whole payments: the legs with which one began, and every capture, void, expiry and refund since. Hidden transfers are left out.

use super::read_filter::ReadFilter;
use super::reads::Pager;
use super::{Filtered, HoldState, Page, PageToken, TransferDetails, VisibleTransfer};
use crate::{AuthError, Gateway, Request};
use evidence::record::SubjectKind;
use history::Filter;
use ledger::{Transfer, TransferFlags, TransferId};
use payment_view::Completeness;
use std::collections::HashSet;

/// A page of payments ends with the payment that brings it to this many transfers.
const PAGE_TRANSFERS_MAX: usize = 10_000;

/// A payment, as far as the caller may read it.
#[derive(Debug)]
pub struct Payment {
    /// One transfer or hold, or the legs of a transaction in order. Never empty.
    pub legs: Vec<TransferDetails>,
    /// Oldest first.
    pub follow_ups: Vec<TransferDetails>,
}

impl Payment {
    fn transfers(&self) -> impl Iterator<Item = &TransferDetails> {
        self.legs.iter().chain(&self.follow_ups)
    }

    /// The name of its current state in the API.
    #[must_use]
    pub fn state(&self) -> &'static str {
        let posted = || {
            self.transfers()
                .filter_map(|it| Some((it.transfer.transfer.amount, it.refunds.as_ref()?.total)))
        };
        let is_held = |leg: &TransferDetails| {
            leg.transfer.transfer.flags.contains(TransferFlags::PENDING)
                && !matches!(leg.hold, Some(HoldState::Resolved(_)))
        };
        let has_posted = self
            .transfers()
            .any(|it| records::is_refundable(&it.transfer.transfer) && !it.transfer.is_expiry);
        match () {
            () if self.legs.iter().any(is_held) => "held",
            () if !has_posted && self.follow_ups.iter().any(|it| it.transfer.is_expiry) => "expired",
            () if !has_posted => "voided",
            () if posted().all(|(_, refunded)| refunded.0 == 0) => "booked",
            () if posted().all(|(amount, refunded)| amount == refunded) => "refunded",
            () => "partly_refunded",
        }
    }
}

impl Gateway {
    /// The payment to which a transfer belongs.
    pub async fn payment(
        &self,
        request: Request<'_>,
        id: TransferId,
    ) -> Result<Filtered<Payment>, AuthError> {
        let found = self.lookup_transfers(request, vec![id]).await?.into_inner();
        let mut page = self
            .payments_of(request, &self.read_filter(request, None)?, found)
            .await?;
        page.items
            .pop()
            .map(Filtered)
            .ok_or(AuthError::NotFound("transfer"))
    }

    /// The payments in which a transfer has this reference.
    pub async fn payments_with_reference(
        &self,
        request: Request<'_>,
        reference: &str,
        query: Filter,
    ) -> Result<Filtered<Page<Payment>>, AuthError> {
        let filter = self.read_filter(request, None)?;
        // Without the account keys, payments would merely be missing.
        self.node.key_set()?;
        let mut pager = Pager::new(query, &filter)?;
        while let Some(query) = pager.next_query() {
            let page = self
                .await_read(
                    request.deadline,
                    self.node.transfers_with_reference(reference.to_owned(), query),
                )
                .await?;
            let visible = self.filter_rows(request.deadline, &filter, page.items).await?;
            pager.add(visible.into_iter().flatten(), page.next_cursor);
        }
        let found = pager.finish(|it| it.transfer.timestamp).into_inner();
        self.payments_of(request, &filter, found).await.map(Filtered)
    }

    /// The linked chain that contains a transfer. It is reported as not found unless the caller may read all of it.
    pub(crate) async fn whole_chain(
        &self,
        request: Request<'_>,
        id: TransferId,
    ) -> Result<Vec<Transfer>, AuthError> {
        let ids = self.await_read(request.deadline, self.node.chain(id)).await?;
        let legs = self
            .visible_transfers(request, &self.read_filter(request, None)?, ids.clone())
            .await?;
        let is_whole = !legs.is_empty() && legs.len() == ids.len();
        self.abuse.record_lookup(request.caller, 1, is_whole.into());
        is_whole
            .then(|| legs.iter().map(|it| it.transfer).collect())
            .ok_or(AuthError::NotFound("transfer"))
    }

    async fn payments_of(
        &self,
        request: Request<'_>,
        filter: &ReadFilter,
        found: Page<VisibleTransfer>,
    ) -> Result<Page<Payment>, AuthError> {
        let ancestry = self
            .visible_ancestry(request, &[filter], &found.items, Completeness::Required)
            .await?;
        let mut page = Page {
            items: Vec::new(),
            next: found.next,
        };
        let (mut listed, mut last_time) = (HashSet::new(), None);
        for row in &found.items {
            if listed.contains(&row.transfer.id) {
                last_time = Some(row.transfer.timestamp);
                continue;
            }
            if listed.len() >= PAGE_TRANSFERS_MAX && last_time != Some(row.transfer.timestamp) {
                page.next = last_time.map(PageToken::Time);
                break;
            }
            last_time = Some(row.transfer.timestamp);
            let payment = self
                .payment_from(request, filter, ancestry.root_of(row.as_member()))
                .await?;
            let transfers = || {
                payment
                    .transfers()
                    .filter(|it| !it.transfer.is_expiry)
                    .map(|it| &it.transfer.transfer)
            };
            listed.extend(transfers().map(|it| it.id));
            request.note(SubjectKind::Transfer, transfers().map(|it| it.id.0));
            self.note_read_ledgers(request.caller, transfers().map(|it| it.ledger));
            page.items.push(payment);
        }
        Ok(page)
    }

    async fn payment_from(
        &self,
        request: Request<'_>,
        filter: &ReadFilter,
        root: TransferId,
    ) -> Result<Payment, AuthError> {
        let ids = self.await_read(request.deadline, self.node.chain(root)).await?;
        let rows = self.visible_transfers(request, filter, ids.clone()).await?;
        let legs = self
            .details_of(request, filter, rows, Completeness::Required)
            .await?;
        if legs.is_empty() {
            return Err(AuthError::NotFound("transfer"));
        }
        let (mut follow_ups, mut rows) = (Vec::new(), follow_ups_of(&legs));
        // A chain may capture its own hold.
        let leg_ids: HashSet<TransferId> = ids.into_iter().collect();
        rows.retain(|it| it.is_expiry || !leg_ids.contains(&it.transfer.id));
        while !rows.is_empty() {
            let details = self
                .details_of(request, filter, rows, Completeness::Required)
                .await?;
            rows = follow_ups_of(&details);
            follow_ups.extend(details);
        }
        follow_ups.sort_by_key(|it| it.transfer.transfer.timestamp);
        Ok(Payment { legs, follow_ups })
    }
}

fn follow_ups_of(transfers: &[TransferDetails]) -> Vec<VisibleTransfer> {
    let mut rows = Vec::new();
    for details in transfers {
        if let Some(HoldState::Resolved(resolution)) = &details.hold {
            rows.push((**resolution).clone());
        }
        rows.extend(details.refunds.iter().flat_map(|it| &it.transfers).cloned());
    }
    rows
}
