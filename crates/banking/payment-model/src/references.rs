//! The payer's references, in the forms in which they are compared, and the id that marks a payment as cancelled.

use crate::uetr::normalize_uetr;
use crate::{StoredTransfer, ids};
use ledger::{Transfer, TransferId};

/// The payer's references for a payment. A missing reference is empty.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct References {
    /// `MsgId`. A CSV file has none.
    pub message: Option<String>,
    pub batch: String,
    pub instruction: String,
    pub end_to_end: String,
    pub uetr: String,
}

impl References {
    pub fn from_metadata(fields: &serde_json::Value) -> Self {
        Self {
            message: fields["message_id"].as_str().map(str::to_owned),
            batch: fields["payment_information_id"].as_str().unwrap_or("").to_owned(),
            instruction: reference_or_empty(fields["instruction_id"].as_str()),
            end_to_end: reference_or_empty(fields["end_to_end_id"].as_str()),
            uetr: uetr_or_empty(fields["uetr"].as_str()),
        }
    }

    /// The `MsgId`, or the `batch_id` of a CSV row.
    pub fn message_id(&self) -> &str {
        self.message.as_deref().unwrap_or(&self.batch)
    }

    /// The `payment_id` of a CSV row. In a message, the `EndToEndId`, or else the `InstrId`.
    pub fn payment_id(&self) -> &str {
        match self.message.is_some() && !self.end_to_end.is_empty() {
            true => without_leading_zeros(&self.end_to_end),
            false => without_leading_zeros(&self.instruction),
        }
    }
}

/// Strips leading zeros, because a spreadsheet turns `0001` into `1`.
pub fn without_leading_zeros(id: &str) -> &str {
    match id.trim_start_matches('0') {
        "" => &id[..id.len().min(1)],
        rest => rest,
    }
}

/// A reference as it is compared.
pub fn reference_or_empty(text: Option<&str>) -> String {
    provided_id(text).unwrap_or("").to_owned()
}

/// A UETR as it is compared.
pub fn uetr_or_empty(text: Option<&str>) -> String {
    text.and_then(normalize_uetr)
        .unwrap_or_else(|| reference_or_empty(text))
}

/// The id, unless it is a placeholder for a missing one.
pub fn provided_id(id: Option<&str>) -> Option<&str> {
    id.filter(|id| !matches!(*id, "" | "NOTPROVIDED" | "NOT PROVIDED"))
}

/// The form in which entry numbers are compared: in capitals, and without the leading zeros that spreadsheets drop.
#[must_use]
pub fn canonical_entry_number(number: &str) -> String {
    let characters = Vec::from_iter(number.to_uppercase().chars());
    let runs = characters.chunk_by(|one, next| one.is_ascii_digit() && next.is_ascii_digit());
    runs.flat_map(|run| &run[run.iter().position(|it| *it != '0').unwrap_or(run.len() - 1)..])
        .collect()
}

/// The id of [`cancellation_marker`]. The layout must never change.
pub fn marker_id(transfer: &Transfer, references: &References, creditor: &str) -> Option<TransferId> {
    (transfer.user_data_64 != 0 && !references.message_id().is_empty()).then(|| {
        ids::transfer_id(&[
            "cancelled",
            &transfer.user_data_64.to_string(),
            references.payment_id(),
            &transfer.debit_account_id.0.to_string(),
            creditor,
            &transfer.amount.0.to_string(),
        ])
    })
}

/// The id that records the cancellation of a scheduled transfer. `None` unless it is a payment with a message id.
#[must_use]
pub fn cancellation_marker(scheduled: &StoredTransfer) -> Option<TransferId> {
    let fields = scheduled.metadata_json();
    let creditor = match fields["creditor_account"].as_str() {
        Some(account) => account.to_owned(),
        None => format!("proxy:{}", fields["creditor_proxy"]["id"].as_str()?),
    };
    marker_id(
        &scheduled.transfer,
        &References::from_metadata(&fields),
        &creditor,
    )
}
