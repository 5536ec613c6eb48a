//! The mapping of payment files, and the receipts of uploads, as the caller may see them.

use crate::StoredMapping;
use crate::documents::decrypt;
use crate::writes::file_reviews::single_reviews;
use crate::writes::payment_files::NEEDS_ALL_ACCOUNTS;
use crate::{AuthError, Filtered, PaymentOutcome, Reads, Receipt, ReceiptEntry, Request, VisibleTransfer};
use boxed_async::boxed;
use controls_state::ProposalStatus;
use ledger::{ActorId, EVENTS_PER_REQUEST_MAX, TimestampNs, TransferId};
use node::{Node, ReadError, TransferRecord};
use records::Document;
use serde::de::DeserializeOwned;
use std::collections::{BTreeMap, HashMap};

/// One page of a receipt.
#[derive(Debug)]
pub struct ReceiptPage {
    /// `None` if the caller may read only some of the payments.
    pub receipt: Option<VisibleReceipt>,
    pub payments: Vec<VisiblePayment>,
    pub has_more: bool,
}

/// A payment that the caller may know of.
#[derive(Debug)]
pub struct VisiblePayment {
    /// Its position in the file, from 1.
    pub number: u32,
    pub entry: ReceiptEntry,
    /// Its transfer, if that is booked and the caller may read it.
    pub transfer: Option<VisibleTransfer>,
}

/// Selects the payments of a receipt.
#[derive(Clone, Copy, Debug)]
pub struct ReceiptQuery {
    pub id: u128,
    /// The number of the last payment of the previous page, or 0.
    pub after: u32,
    pub limit: usize,
    pub only_refused: bool,
}

/// Returns `None` if the receipt is not from `only_from`.
pub(crate) fn read_receipt(
    node: &Node,
    id: u128,
    document: &Document,
    only_from: Option<ActorId>,
) -> Result<Option<VisibleReceipt>, ReadError> {
    let receipt: Receipt = parse(&decrypt(node, &document.value)?)?;
    let actor = ActorId(receipt.actor);
    Ok(only_from
        .is_none_or(|only| only == actor)
        .then(|| VisibleReceipt {
            id,
            receipt,
            written_at: document.timestamp,
            uploader: node.access().actor(actor).map(|user| user.name.clone()),
        }))
}

/// A receipt that the caller may read in full.
#[derive(Debug)]
pub struct VisibleReceipt {
    pub id: u128,
    pub receipt: Receipt,
    pub written_at: TimestampNs,
    /// `None` for an anonymous client.
    pub uploader: Option<String>,
}

fn parse<T: DeserializeOwned>(json: &[u8]) -> Result<T, ReadError> {
    serde_json::from_slice(json).map_err(|_| ReadError::HistoryUnreadable)
}

impl Reads {
    /// Updates a receipt's counts, and returns what has become of each payment that waited.
    pub(crate) async fn resolve_waiting(
        &self,
        request: Request<'_>,
        VisibleReceipt {
            receipt, written_at, ..
        }: &mut VisibleReceipt,
    ) -> Result<BTreeMap<u128, PaymentOutcome>, AuthError> {
        let mut outcomes = BTreeMap::new();
        if receipt.counts.remove(&PaymentOutcome::Waiting).is_none() {
            return Ok(outcomes);
        }
        // A review ends after its booking, so it must be read first.
        let (controls, now) = (self.node.controls(), self.node.ledger_time());
        let reviews: BTreeMap<_, _> = single_reviews(&controls)
            .filter(|(it, ..)| it.created_at < written_at.0)
            .map(|(review, transfer, _)| (transfer.id, review))
            .collect();
        let ids: Vec<TransferId> = receipt.waiting.iter().copied().map(TransferId).collect();
        for (id, record) in ids
            .iter()
            .zip(self.transfer_records(request.deadline, &ids).await?)
        {
            let outcome = match (reviews.get(id), record) {
                (Some(review), TransferRecord::Unused) if review.is_open(now) => PaymentOutcome::Waiting,
                // A corrected row may have used the id since.
                (Some(review), _)
                    if !review.is_open(now)
                        && (review.status(now) != ProposalStatus::Approved || !review.refused.is_empty()) =>
                {
                    PaymentOutcome::Refused
                }
                (_, TransferRecord::Applied(..)) => PaymentOutcome::Paid,
                (_, TransferRecord::Scheduled(_)) => PaymentOutcome::Scheduled,
                (_, TransferRecord::Unused | TransferRecord::Failed { .. }) => PaymentOutcome::Refused,
            };
            *receipt.counts.entry(outcome).or_default() += 1;
            outcomes.insert(id.0, outcome);
        }
        Ok(outcomes)
    }

    /// The mapping, for a caller who may read every account.
    ///
    /// # Errors
    /// [`AuthError::Forbidden`] for any other caller.
    pub fn visible_mapping(
        &self,
        request: Request<'_>,
    ) -> Result<Filtered<Option<StoredMapping>>, AuthError> {
        match self.read_filter(request, None)?.shows_all_records() {
            true => self.mapping_for_import().map(Filtered),
            false => Err(AuthError::Forbidden(NEEDS_ALL_ACCOUNTS)),
        }
    }

    /// Up to `limit` receipts that were last written before `before`, newest first. A restricted reader gets
    /// only their own.
    #[boxed]
    pub async fn receipts(
        &self,
        request: Request<'_>,
        before: TimestampNs,
        limit: usize,
    ) -> Result<Filtered<Vec<VisibleReceipt>>, AuthError> {
        let is_restricted = !self.read_filter(request, None)?.shows_all_records();
        let (node, only_from) = (
            self.node.clone(),
            is_restricted.then(|| request.caller.actor_id()),
        );
        let read = node::run_query(move || {
            let records = node.records();
            records
                .receipts_before(before)
                .filter_map(|(id, document)| read_receipt(&node, id, &document, only_from).transpose())
                .take(limit)
                .collect::<Result<Vec<_>, _>>()
        });
        let mut receipts = self.await_read(request.deadline, read).await?;
        for it in &mut receipts {
            self.resolve_waiting(request, it).await?;
        }
        Ok(Filtered(receipts))
    }

    /// A page of a receipt's payments, with their transfers. A receipt of which the caller may read nothing is
    /// reported as not found.
    #[boxed]
    pub async fn receipt(
        &self,
        request: Request<'_>,
        query: ReceiptQuery,
    ) -> Result<Filtered<ReceiptPage>, AuthError> {
        let filter = self.read_filter(request, None)?;
        let document = self.node.records().receipt(query.id);
        let document = document.ok_or(AuthError::NotFound("receipt"))?;
        let only_from = (!filter.shows_all_records()).then(|| request.caller.actor_id());
        let mut receipt = read_receipt(&self.node, query.id, &document, None)?.ok_or(AuthError::Internal)?;
        let outcomes = self.resolve_waiting(request, &mut receipt).await?;
        let receipt = Some(receipt).filter(|it| only_from.is_none_or(|only| only.0 == it.receipt.actor));
        let attachment = self
            .await_read(request.deadline, self.node.attachment(document.timestamp))
            .await?;
        let node = self.node.clone();
        let read = node::run_query(move || parse::<Vec<ReceiptEntry>>(&decrypt(&node, &attachment)?));
        let mut candidates: Vec<(u32, ReceiptEntry)> = (1..)
            .zip(self.await_read(request.deadline, read).await?)
            .collect();
        for (_, ReceiptEntry(_, outcome, id, _)) in &mut candidates {
            if *outcome == PaymentOutcome::Waiting {
                *outcome = outcomes.get(id).copied().unwrap_or(*outcome);
            }
        }
        candidates.retain(|(number, ReceiptEntry(_, outcome, ..))| match outcome {
            _ if *number <= query.after => false,
            PaymentOutcome::Refused => receipt.is_some(),
            _ => !query.only_refused,
        });
        let chunk_size = if receipt.is_some() {
            query.limit + 1
        } else {
            usize::MAX
        };
        let mut payments = Vec::new();
        for chunk in candidates.chunks(chunk_size.min(EVENTS_PER_REQUEST_MAX)) {
            let ids: Vec<TransferId> = chunk
                .iter()
                .map(|(_, entry)| TransferId(entry.2))
                .filter(|id| id.0 != 0)
                .collect();
            let found = match ids.is_empty() {
                true => Vec::new(),
                false => self.visible_transfers(request, &filter, ids).await?,
            };
            let found: HashMap<u128, VisibleTransfer> =
                found.into_iter().map(|it| (it.transfer.id.0, it)).collect();
            let joined = chunk.iter().map(|(number, entry)| VisiblePayment {
                number: *number,
                entry: entry.clone(),
                transfer: found.get(&entry.2).cloned(),
            });
            payments.extend(joined.filter(|payment| receipt.is_some() || payment.transfer.is_some()));
            if payments.len() > query.limit {
                break;
            }
        }
        if receipt.is_none() && payments.is_empty() {
            return Err(AuthError::NotFound("receipt"));
        }
        let has_more = payments.len() > query.limit;
        payments.truncate(query.limit);
        Ok(Filtered(ReceiptPage {
            receipt,
            payments,
            has_more,
        }))
    }
}
