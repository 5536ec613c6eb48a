//! An account's statement.

use crate::money::responses::decimal;
use crate::{Client, Request, RequestError};
use ledger::{AccountId, TransferId};
use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};
use serde::Deserialize;
use serde_json::{Map, Value};

/// The period of a statement. Both ends are inclusive. Each is a day such as `2026-11-30`, or a time in RFC 3339 or in
/// nanoseconds since 1970.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct StatementQuery {
    /// Default: the beginning.
    pub from: Option<String>,
    /// Default: now.
    pub to: Option<String>,
    /// The zone of the days. Default: the bank's.
    pub time_zone: Option<String>,
    /// Adds the open holds.
    pub pending: bool,
}

/// Amounts are exact text in major units, such as `12.50`, and times follow RFC 3339. A balance is credits minus debits.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
#[non_exhaustive]
pub struct Statement {
    /// The IBAN or other number.
    pub account: Option<String>,
    /// The holder's name.
    pub owner: Option<String>,
    /// A code such as `EUR`.
    pub currency: String,
    /// The start of the period.
    pub from: String,
    /// The end of the period.
    pub to: String,
    /// The balance before the first entry.
    pub opening_balance: String,
    /// The balance after the last booked entry.
    pub closing_balance: String,
    /// The sum of the booked credits.
    pub total_credits: String,
    /// The sum of the booked debits.
    pub total_debits: String,
    /// The transfers, and the open holds if they were requested.
    pub entries: Vec<StatementEntry>,
}

/// One transfer or open hold.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
#[non_exhaustive]
pub struct StatementEntry {
    /// The transfer.
    #[serde(deserialize_with = "decimal")]
    pub transfer_id: TransferId,
    /// When it was applied.
    pub timestamp: String,
    /// `booked` or `pending`.
    pub status: String,
    /// `credit` for money that came into the account, or `debit`.
    pub direction: String,
    /// In major units.
    pub amount: String,
    /// The other party's name.
    pub other_name: Option<String>,
    /// The other party's account number.
    pub other_account: Option<String>,
    /// The text for the payee.
    pub remittance: Option<String>,
    /// The payer's own id of the payment.
    pub end_to_end_id: Option<String>,
    /// Its other fields in the API, such as `code`, `purpose` and `references`.
    #[serde(flatten)]
    pub other: Map<String, Value>,
}

impl Client {
    /// Returns an account's entries and balances for a period.
    pub async fn statement(
        &self,
        account: AccountId,
        query: &StatementQuery,
    ) -> Result<Statement, RequestError> {
        let mut path = format!(
            "/v1/accounts/{account}/statement?format=json&pending={}",
            query.pending
        );
        for (name, value) in [
            ("&from=", &query.from),
            ("&to=", &query.to),
            ("&time_zone=", &query.time_zone),
        ] {
            if let Some(value) = value {
                path.push_str(name);
                path.extend(utf8_percent_encode(value, NON_ALPHANUMERIC));
            }
        }
        self.request(&Request::new("GET", path)).await
    }
}
