//! Payments: what transfers belong to, and their reference, text and parties.

use crate::transfers::StoredTransfer;
use crate::values::{Decimal, Metadata, MinorUnits, Uint64};
use payment_model::details::{Field, Part};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value, json};

pub use payment_model::details::{Party, PaymentDetails};

/// The fields of a stored transfer that describe its payment.
#[derive(Clone, Debug, Default, Serialize, Deserialize, JsonSchema)]
pub struct PaymentFacts {
    /// The transaction of which it is a leg. Absent if that was booked before rules version 9.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub transaction_id: Option<Decimal>,
    /// The transfer that this one refunds.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub refund_of: Option<Decimal>,
    /// For a hold that continues another after a capture with `final: false` or an adjustment: the first hold.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub renewal_of: Option<Decimal>,
    /// Its own reference, or that of its transaction, hold or refunded original.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub reference: Option<String>,
    /// Its `remittance`, or else the `description` of its own or its inherited metadata.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub description: Option<String>,
    #[serde(flatten)]
    pub details: PaymentDetails,
    /// What the metadata of its transaction, hold and refunded original adds to its own.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(with = "Option<Metadata>")]
    pub inherited_metadata: Option<Map<String, Value>>,
    /// True if what it inherits is missing, because another shard could not be reached.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub incomplete: bool,
    /// True if its transaction debits several accounts and credits several. Its two accounts were paired by position, so
    /// `debtor` and `creditor` are only what the text states.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub pooled: bool,
    /// The day that it states for the financial reports, such as 2026-11-30.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub accounting_date: Option<String>,
    /// True if it is marked as closing a year.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub closing_entry: bool,
}

impl PaymentFacts {
    /// The transaction whose transfers on one side of an account add up to one posting.
    #[must_use]
    pub fn pooled_in(&self) -> Option<u128> {
        self.transaction_id.filter(|_| self.pooled).map(|id| id.0)
    }

    /// The transfer's `own` metadata together with these facts, under the canonical keys that statements read.
    #[must_use]
    pub fn into_statement_metadata(self, own: Option<&[u8]>) -> String {
        let mut fields: Map<String, Value> = own
            .and_then(|json| serde_json::from_slice(json).ok())
            .unwrap_or_default();
        fields.extend(self.inherited_metadata.unwrap_or_default());
        for (field, text) in self.details.texts() {
            // A structured account says more than its number.
            if let Field::Party(role, Part::AccountNumber) = field
                && ["account_other", "proxy"]
                    .iter()
                    .any(|key| fields.contains_key(&format!("{}_{key}", role.name())))
            {
                continue;
            }
            fields.insert(field.key(), text.into());
        }
        if let Some(reference) = &self.reference {
            fields
                .entry("references")
                .or_insert_with(|| json!([{ "reference": reference }]));
        }
        fields.extend(
            self.description
                .or(self.reference)
                .map(|text| ("remittance".to_owned(), text.into())),
        );
        Value::Object(fields).to_string()
    }
}

/// A payment with everything that has happened to it, as far as you may read its transfers.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "Payment")]
pub struct Payment<T = StoredTransfer> {
    /// `held` while any leg is reserved. `refunded` once all that was posted has been refunded.
    pub state: PaymentState,
    /// The transfer or hold with which it began, or the legs of that transaction in order.
    pub legs: Vec<T>,
    /// Its captures, voids, renewals, expiries and refunds, oldest first, with up to 1,000 refunds of each leg.
    pub follow_ups: Vec<T>,
    /// With `author=true`: the user who submitted the requested transfer, if that is known.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub booked_by: Option<String>,
}

/// Selects payments. One of a payment's transfers must meet all conditions on ledger, time and amount. Bounds are inclusive.
#[derive(Clone, Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct QueryPayments {
    /// The whole reference, exactly as it was booked.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub reference: Option<String>,
    /// Part of the reference, or of a party's name or account number that the payment states. Case, accents, spaces and
    /// punctuation are ignored. It has no index.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub text: Option<String>,
    /// The ledger's number.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub ledger: Option<u32>,
    /// The earliest time, in nanoseconds since 1970.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub timestamp_min: Option<Uint64>,
    /// The latest time, in nanoseconds since 1970.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub timestamp_max: Option<Uint64>,
    /// The smallest amount, in minor units.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub amount_min: Option<MinorUnits>,
    /// The largest amount, in minor units.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub amount_max: Option<MinorUnits>,
    /// The current state. Unless it is `booked`, the other conditions apply to the hold or to the refunded transfer.
    #[schemars(with = "Option<PaymentState>")]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub state: Option<String>,
    /// The most payments to return, from 1 to 100. The default is 20.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub limit: Option<u32>,
    /// The `next_page` of the previous page.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub page: Option<String>,
}

/// A page of payments.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "PaymentPage")]
pub struct PaymentPage<T = StoredTransfer> {
    /// Newest first, by the first transfer of each that matches.
    pub payments: Vec<Payment<T>>,
    /// Present if the search reached its work limit before the page was full: the time back to which it looked, in
    /// nanoseconds since 1970. The page may then be empty, and `next_page` continues the search.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub searched_back_to: Option<Uint64>,
    /// Pass it as `page` to continue. Absent on the last page.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub next_page: Option<String>,
}

named_enum! {
    /// What has become of a payment.
    PaymentState {
        Held = "held",
        Booked = "booked",
        Voided = "voided",
        Expired = "expired",
        PartlyRefunded = "partly_refunded",
        Refunded = "refunded",
    }
}
