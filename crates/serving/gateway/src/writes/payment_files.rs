//! What a node keeps about uploaded payment files: the mapping, and a receipt of each upload.
//!
//! A receipt holds no text from the file. Its uploader and unrestricted readers see all of it. Anybody else
//! sees only the payments whose transfers they may read.

use crate::{AuthError, Request, Writes};
use boxed_async::boxed;
use controls_state::contract::ChangeKind;
use ledger::Transfer;
use records::{Collection, PutDocument};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

pub(crate) const MAPPING_KEY: u128 = 0;
pub(crate) const NEEDS_ALL_ACCOUNTS: &str =
    "the mapping concerns every account, but your policies cover only some";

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

impl Writes {
    /// Replaces the mapping with a valid one, for a caller who may manage every account.
    #[boxed]
    pub async fn set_mapping(&self, request: Request<'_>, text: &str) -> Result<(), AuthError> {
        let permissions =
            self.authorizer
                .permissions(&self.node.access(), request.caller, request.action, None)?;
        if !permissions.is_all() {
            return Err(AuthError::Forbidden(NEEDS_ALL_ACCOUNTS));
        }
        self.check_for_card_number("mapping", text)?;
        let document = self.document(Collection::PaymentMapping, MAPPING_KEY, text.as_bytes());
        let before = self.mapping_for_import()?.map(|it| it.text).unwrap_or_default();
        let difference = (before != text).then(|| controls_state::Difference {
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
                .authorize_transfer_effects(request.deadline, &permissions, transfers, &[])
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
}
