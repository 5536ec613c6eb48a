//! Finds payments by time, amount, reference and state.
//!
//! Amounts, texts and states have no index, so a request scans a bounded number of transfers and returns where it stopped.
//! Only readable transfers count toward the bounds, so that position reveals no hidden one. A payment is listed at its
//! first matching transfer, and therefore on one page only.

use crate::action::QUERY_TRANSFERS;
use crate::reads::queries::Pager;
use crate::reads::read_filter::ReadFilter;
use crate::reads::search::normalize;
use crate::{
    AuthError, Filtered, Page, PageToken, Payment, Reads, Request, TransferDetails, VisibleTransfer,
};
use api_types::payments::PaymentState;
use boxed_async::boxed;
use history::{Filter, Order};
use ledger::{LedgerId, TimestampNs, TransferFlags, TransferId};
use payment_view::{Role, StatedPayment};
use std::collections::{HashMap, HashSet};
use std::ops::RangeInclusive;

/// The number of transfers in each read of one request.
const BATCH_SIZES: [u32; 6] = [128, 872, 3_000, 4_000, 4_000, 4_000];
/// One request assembles at most this many payments, and no further one once they have that many transfers.
const ASSEMBLED_PAYMENTS_MAX: usize = 200;
const ASSEMBLED_TRANSFERS_MAX: usize = 10_000;

/// What to search for.
#[derive(Clone, Debug)]
pub struct PaymentQuery {
    pub reference: Option<String>,
    /// Part of the reference, or of a stated name or account number.
    pub text: Option<String>,
    /// 0 matches all.
    pub ledger: LedgerId,
    pub times: RangeInclusive<TimestampNs>,
    /// In minor units.
    pub amounts: RangeInclusive<u128>,
    pub state: Option<PaymentState>,
    pub limit: usize,
    pub after: Option<PageToken>,
}

fn mentions(row: &VisibleTransfer, text: &str) -> bool {
    let stated = row
        .metadata
        .as_deref()
        .map(|json| StatedPayment::read(String::from_utf8_lossy(json).into_owned()));
    let parties = stated
        .iter()
        .flat_map(|it| [it.party(Role::Debtor), it.party(Role::Creditor)]);
    let mut fields = parties
        .flat_map(|it| [it.name, it.account_number])
        .flatten()
        .chain(row.reference.clone());
    let wanted = String::from_iter(normalize(text));
    !wanted.is_empty() && fields.any(|field| String::from_iter(normalize(&field)).contains(&wanted))
}

impl PaymentQuery {
    fn needs_refund(&self) -> bool {
        matches!(
            self.state,
            Some(PaymentState::Refunded | PaymentState::PartlyRefunded)
        )
    }

    fn matches_row(&self, row: &VisibleTransfer) -> bool {
        let transfer = &row.transfer;
        let needs_hold = matches!(
            self.state,
            Some(PaymentState::Held | PaymentState::Voided | PaymentState::Expired)
        );
        let only_closes = transfer.amount.0 == 0
            && transfer
                .flags
                .intersects(TransferFlags::CLOSING_DEBIT | TransferFlags::CLOSING_CREDIT);
        !row.is_expiry
            && [LedgerId(0), transfer.ledger].contains(&self.ledger)
            && self.times.contains(&transfer.timestamp)
            && self.amounts.contains(&transfer.amount.0)
            && (!needs_hold || transfer.flags.contains(TransferFlags::PENDING) && !only_closes)
            && self.text.as_deref().is_none_or(|text| mentions(row, text))
    }

    fn matches(&self, details: &TransferDetails) -> bool {
        let has_refund = details.refunds.as_ref().is_some_and(|it| it.total.0 > 0);
        self.matches_row(&details.transfer) && (has_refund || !self.needs_refund())
    }

    /// The transfer at which a payment is listed, if it matches. The scan reached it through `found_at`.
    fn anchor(&self, payment: &Payment, found_at: TransferId) -> Option<TransferId> {
        if self.state.is_some_and(|it| it != payment.summary().state) {
            return None;
        }
        let first_match = payment.transfers().find(|it| self.matches(it))?;
        let anchor = match self.reference {
            Some(_) => payment
                .transfers()
                .find(|it| it.transfer.reference == self.reference),
            None => Some(first_match),
        };
        Some(anchor.map_or(found_at, |it| it.transfer.transfer.id))
    }

    /// The part of the query that the index answers, or `None` if nothing is left to read.
    fn index_filter(&self, after: Option<PageToken>, limit: u32) -> Option<Filter> {
        let mut filter = Filter {
            limit,
            order: Order::NewestFirst,
            ..Filter::default()
        };
        // The reference may be on another transfer than the one that meets the other conditions.
        if self.reference.is_none() {
            filter.ledger = self.ledger;
            filter.timestamp_min = *self.times.start();
            if self.times.end().0 != u64::MAX {
                filter.timestamp_max = *self.times.end();
            }
        }
        if let Some(after) = after {
            after.apply_to(&mut filter);
        }
        (filter.timestamp_max.0 == 0 || filter.timestamp_min <= filter.timestamp_max).then_some(filter)
    }
}

impl Reads {
    /// The matching payments, newest first. A short or empty page may still have a next one.
    #[boxed]
    pub async fn search_payments(
        &self,
        request: Request<'_>,
        query: &PaymentQuery,
    ) -> Result<Filtered<Page<Payment>>, AuthError> {
        // Without a reference this lists transfers, so a policy against listing them applies.
        let filter = self.read_filter(request, query.reference.is_none().then_some(&QUERY_TRANSFERS))?;
        if query.reference.is_some() {
            // Without the account keys, payments would merely be missing.
            self.node.key_set()?;
        }
        let mut page = Page {
            items: Vec::new(),
            next: query.after,
        };
        let mut assembled_count = 0;
        let mut assembled_ids: HashSet<TransferId> = HashSet::new();
        let mut by_anchor: HashMap<TransferId, Payment> = HashMap::new();
        for size in BATCH_SIZES {
            let batch = self
                .payment_candidates(request, &filter, query, page.next, size)
                .await?;
            for row in &batch.items {
                let position = Some(PageToken::Time(row.transfer.timestamp));
                let is_new = !assembled_ids.contains(&row.transfer.id);
                let is_spent = assembled_count >= ASSEMBLED_PAYMENTS_MAX
                    || assembled_ids.len() >= ASSEMBLED_TRANSFERS_MAX;
                // Transfers of different shards can have the same time, and a token cannot separate them.
                if (page.items.len() >= query.limit || (is_new && is_spent)) && page.next != position {
                    return Ok(Filtered(page));
                }
                page.next = position;
                if is_new {
                    let payment = self.payment_of(request, &filter, row).await?;
                    assembled_count += 1;
                    assembled_ids.extend(payment.transfers().map(|it| it.transfer.transfer.id));
                    if let Some(anchor) = query.anchor(&payment, row.transfer.id) {
                        by_anchor.insert(anchor, payment);
                    }
                }
                if let Some(payment) = by_anchor.remove(&row.transfer.id) {
                    self.note_payment(request, &payment);
                    page.items.push(payment);
                }
            }
            page.next = batch.next;
            if page.next.is_none() || page.items.len() >= query.limit {
                break;
            }
        }
        Ok(Filtered(page))
    }

    /// Reads `size` readable transfers, and keeps those whose payments may match.
    async fn payment_candidates(
        &self,
        request: Request<'_>,
        filter: &ReadFilter,
        query: &PaymentQuery,
        after: Option<PageToken>,
        size: u32,
    ) -> Result<Page<VisibleTransfer>, AuthError> {
        let Some(index_filter) = query.index_filter(after, size) else {
            return Ok(Page {
                items: Vec::new(),
                next: None,
            });
        };
        let mut pager: Pager<VisibleTransfer> = Pager::new(index_filter, filter)?;
        while let Some(next) = pager.next_query() {
            let page = match query.reference.clone() {
                Some(reference) => {
                    self.await_read(
                        request.deadline,
                        self.node.transfers_with_reference(reference, next),
                    )
                    .await?
                }
                None => {
                    self.await_read(request.deadline, self.node.query_transfers(None, next))
                        .await?
                }
            };
            let visible = self.filter_rows(request.deadline, filter, page.items).await?;
            pager.add(visible.into_iter().flatten(), page.next_cursor);
        }
        let mut batch = pager.finish(|it| it.transfer.timestamp).into_inner();
        if let Some(last) = batch.next.and(batch.items.last()) {
            batch.next = Some(PageToken::Time(last.transfer.timestamp));
        }
        if query.reference.is_some() {
            return Ok(batch);
        }
        let (mut rows, conditions) = (batch.items, query.clone());
        let select = node::run_query(move || {
            rows.retain(|it| conditions.matches_row(it));
            Ok(rows)
        });
        batch.items = self.await_read(request.deadline, select).await?;
        // This shortcut counts hidden refunds too.
        if query.needs_refund() && filter.shows_all_records() {
            let ids: Vec<TransferId> = batch.items.iter().map(|it| it.transfer.id).collect();
            let refunded = self
                .await_read(request.deadline, self.node.refunded_transfers(ids))
                .await?;
            batch.items.retain(|it| refunded.contains(&it.transfer.id));
        }
        Ok(batch)
    }
}
