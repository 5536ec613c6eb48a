//! What a node keeps about uploaded payment files: the mapping, and a receipt of each upload.
//!
//! A receipt holds no text from the file. Its uploader and unrestricted readers see all of it. Anybody else
//! sees only the payments whose transfers they may read.

use super::documents::decrypt;
use super::{Filtered, VisibleTransfer};
use crate::{AuthError, Gateway, Request};
use boxed_async::boxed;
use controls::contract::ChangeKind;
use ledger::{ActorId, EVENTS_PER_REQUEST_MAX, TimestampNs, Transfer, TransferId};
use node::{Node, ReadError};
use payments::{Mapping, PaymentsError};
use records::{Collection, Document, PutDocument};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, HashMap};
use std::sync::PoisonError;

pub(super) const MAPPING_KEY: u128 = 0;
const NEEDS_ALL_ACCOUNTS: &str = "the mapping concerns every account, but your policies cover only some";

/// The mapping with which uploads are imported.
#[derive(Debug)]
pub struct StoredMapping {
    /// TOML.
    pub text: String,
    pub changed_at: TimestampNs,
}

/// What became of a payment. The names are stored in the journal.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum PaymentOutcome {
    Paid,
    AlreadyPaid,
    Scheduled,
    AlreadyScheduled,
    NotDue,
    Refused,
    Unknown,
    /// It is in review. A read of the receipt shows its outcome instead, once it has one.
    Waiting,
}

/// How far an upload got. The names are stored in the journal.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum UploadStatus {
    Running,
    Complete,
    /// It stopped before it booked anything.
    Failed,
    /// It stopped, and may have booked some payments.
    Interrupted,
}

/// The summary of an upload. Its JSON form is stored in the journal.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Receipt {
    pub status: UploadStatus,
    /// The uploader's actor id.
    pub actor: u128,
    /// When the upload started, in nanoseconds since 1970.
    pub started_at: u64,
    /// When it will have stopped at the latest. A node that crashes leaves the status at `Running`.
    pub deadline_at: u64,
    pub is_csv: bool,
    /// The hash of the file, in hexadecimal.
    pub sha256: String,
    pub payment_count: u32,
    /// Empty while the upload is running.
    pub counts: BTreeMap<PaymentOutcome, u32>,
    /// The ids of the payments that were in review when the upload ended.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub waiting: Vec<u128>,
}

/// One payment of a receipt: its line in the file, its outcome, its transfer's id or 0, and the ISO 20022 code
/// of a refusal or the due date of a future payment. It is a tuple to keep the stored JSON small.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct ReceiptEntry(pub u32, pub PaymentOutcome, pub u128, pub Option<String>);

/// A receipt that the caller may read in full.
#[derive(Debug)]
pub struct VisibleReceipt {
    pub id: u128,
    pub receipt: Receipt,
    pub written_at: TimestampNs,
    /// `None` for an anonymous client.
    pub uploader: Option<String>,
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

/// One page of a receipt.
#[derive(Debug)]
pub struct ReceiptPage {
    /// `None` if the caller may read only some of the payments.
    pub receipt: Option<VisibleReceipt>,
    pub payments: Vec<VisiblePayment>,
    pub has_more: bool,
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

fn parse<T: DeserializeOwned>(json: &[u8]) -> Result<T, ReadError> {
    serde_json::from_slice(json).map_err(|_| ReadError::HistoryUnreadable)
}

/// Returns `None` if the receipt is not from `only_from`.
pub(super) fn read_receipt(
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

impl Gateway {
    /// The mapping for the node's own use in imports and statements. It may name accounts, so clients get it
    /// only from [`Self::visible_mapping`].
    ///
    /// # Errors
    /// [`AuthError::Read`] if it cannot be decrypted.
    pub fn mapping_for_import(&self) -> Result<Option<StoredMapping>, AuthError> {
        let records = self.node.records();
        let Some(document) = records.document(Collection::PaymentMapping, MAPPING_KEY) else {
            return Ok(None);
        };
        let text = String::from_utf8(decrypt(&self.node, &document.value)?);
        Ok(Some(StoredMapping {
            text: text.map_err(|_| ReadError::HistoryUnreadable)?,
            changed_at: document.timestamp,
        }))
    }

    /// Like [`Self::mapping_for_import`], parsed. Each version is parsed once, because that takes far more memory than its text.
    ///
    /// # Errors
    /// The inner error says why this release cannot read the mapping.
    pub fn parsed_mapping(&self) -> Result<Option<Result<Mapping, PaymentsError>>, AuthError> {
        let mut cached = self.parsed_mapping.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some((changed_at, mapping)) = &*cached
            && Some(*changed_at) == self.mapping_changed_at()
        {
            return Ok(Some(Ok(mapping.clone())));
        }
        Ok(self.mapping_for_import()?.map(|stored| {
            let mapping = budget::outside_request(|| Mapping::parse(&stored.text, "mapping"))?;
            *cached = Some((stored.changed_at, mapping.clone()));
            Ok(mapping)
        }))
    }

    pub(crate) fn mapping_changed_at(&self) -> Option<TimestampNs> {
        let records = self.node.records();
        records
            .document(Collection::PaymentMapping, MAPPING_KEY)
            .map(|it| it.timestamp)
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

    /// Replaces the mapping with a valid one, for a caller who may manage every account.
    #[boxed]
    pub async fn set_mapping(&self, request: Request<'_>, text: &str) -> Result<(), AuthError> {
        let permissions =
            self.authorizer
                .permissions(&self.node.access(), request.caller, request.action, None)?;
        if !permissions.is_all() {
            return Err(AuthError::Forbidden(NEEDS_ALL_ACCOUNTS));
        }
        self.check_for_card_number("the mapping", text)?;
        let document = self.document(Collection::PaymentMapping, MAPPING_KEY, text.as_bytes());
        let before = self.mapping_for_import()?.map(|it| it.text).unwrap_or_default();
        let difference = (before != text).then(|| controls::Difference {
            item: "payment mapping".to_owned(),
            before,
            after: text.to_owned(),
        });
        let write = async {
            self.keep_zone_before_mapping(request, text).await?;
            self.put_documents(request, vec![document]).await
        };
        self.with_second_person(request, ChangeKind::PaymentMapping, difference, write)
            .await?;
        self.replicate_mapping_zone(request).await
    }

    /// Rejects transfers that the request's operation may not book. An upload books through other operations,
    /// and this applies the policies that name the upload itself.
    #[boxed]
    pub async fn require_may_book(
        &self,
        request: Request<'_>,
        transfers: &[Transfer],
    ) -> Result<(), AuthError> {
        let permissions =
            self.authorizer
                .permissions(&self.node.access(), request.caller, request.action, None)?;
        let is_allowed = permissions.is_all()
            || self
                .authorize_transfer_effects(request.deadline, &permissions, transfers)
                .await?
                .is_allowed;
        is_allowed
            .then_some(())
            .ok_or(AuthError::NotAllowed(request.action.name))
    }

    /// Stores the receipt of the caller's upload. The upload was admitted, so its outcome is recorded even if
    /// the policies have changed since.
    #[boxed]
    pub async fn put_receipt(
        &self,
        request: Request<'_>,
        id: u128,
        receipt: &Receipt,
        entries: &[ReceiptEntry],
    ) -> Result<(), AuthError> {
        let summary = serde_json::to_vec(receipt).expect("a receipt serializes to JSON");
        let entries = serde_json::to_vec(entries).expect("a receipt serializes to JSON");
        let document = PutDocument {
            attachment: self.node.encrypt_metadata(&entries),
            ..self.document(Collection::ImportReceipts, id, &summary)
        };
        self.put_documents(request, vec![document]).await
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
