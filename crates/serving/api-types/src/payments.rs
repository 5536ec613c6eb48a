//! Payments: what transfers belong to, and their reference, text and parties.

use crate::transfers::StoredTransfer;
use crate::values::{Decimal, MinorUnits, Uint64};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value, json};

/// Who pays or is paid: the party that the payment's metadata states, or else the holder of the account, if you may read that.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Party {
    /// The name of the person or company.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub name: Option<String>,
    /// An IBAN or another account number.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub account_number: Option<String>,
    /// The BIC or clearing system member id that the payment states.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub bank: Option<String>,
    /// The town of the address that the payment states.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub town: Option<String>,
    /// The country of that address, as stated.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub country: Option<String>,
}

/// The fields of a stored transfer that describe its payment.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[cfg_attr(test, derive(JsonSchema))]
pub struct PaymentFacts {
    #[serde(skip_serializing_if = "Option::is_none")]
    pub transaction_id: Option<Decimal>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub refund_of: Option<Decimal>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub renewal_of: Option<Decimal>,
    /// Its own reference, or the one that it inherits.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub reference: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub description: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub debtor: Option<Party>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub creditor: Option<Party>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub inherited_metadata: Option<Map<String, Value>>,
    /// Whether what it inherits is missing, because its home shard could not be reached.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub incomplete: bool,
    /// Whether its two accounts were paired by position, so that neither is the other's counterparty.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub pooled: bool,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub accounting_date: Option<String>,
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub closing_entry: bool,
}

impl PaymentFacts {
    /// The transaction whose transfers on one side of an account add up to one posting.
    #[must_use]
    pub fn pooled_in(&self) -> Option<u128> {
        self.transaction_id.filter(|_| self.pooled).map(|id| id.0)
    }

    /// The transfer's `own` metadata together with these facts, under the keys that statements read.
    #[must_use]
    pub fn into_statement_metadata(self, own: Option<&[u8]>) -> String {
        let mut fields: Map<String, Value> = own
            .and_then(|json| serde_json::from_slice(json).ok())
            .unwrap_or_default();
        fields.extend(self.inherited_metadata.unwrap_or_default());
        for (side, party) in [("debtor", self.debtor), ("creditor", self.creditor)] {
            let party = party.unwrap_or_default();
            fields.extend(party.name.map(|name| (format!("{side}_name"), name.into())));
            // A structured account says more than its number.
            if !["account_other", "proxy"]
                .iter()
                .any(|key| fields.contains_key(&format!("{side}_{key}")))
            {
                fields.extend(
                    party
                        .account_number
                        .map(|number| (format!("{side}_account"), number.into())),
                );
            }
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
    #[schemars(extend("enum" = ["held", "booked", "voided", "expired", "partly_refunded", "refunded"]))]
    pub state: String,
    /// The transfer or hold with which it began, or the legs of that transaction in order.
    pub legs: Vec<T>,
    /// Its captures, voids, renewals, expiries and refunds, oldest first, with up to 1,000 refunds of each leg.
    pub follow_ups: Vec<T>,
    /// With `author=true`: the user who submitted the requested transfer, if that is known.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub booked_by: Option<String>,
}

/// The values of [`Payment::state`].
pub const PAYMENT_STATES: [&str; 6] = [
    "held",
    "booked",
    "voided",
    "expired",
    "partly_refunded",
    "refunded",
];

/// Selects payments. One of a payment's transfers must meet all conditions on ledger, time and amount. Bounds are inclusive.
#[derive(Clone, Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct QueryPayments {
    /// The whole reference, exactly as it was booked.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub reference: Option<String>,
    /// Part of the reference, or of a party's name or account number that the metadata states. Case, accents, spaces and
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
    #[schemars(extend("enum" = ["held", "booked", "voided", "expired", "partly_refunded", "refunded"]))]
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
