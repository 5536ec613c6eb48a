//! Accounts and customers over REST: openings, corrections, totals and statements.
//!
//! Calls are retried, and fail, like those of [`crate::money`].

mod statement;

pub use statement::{Statement, StatementEntry, StatementQuery};

use crate::money::responses::{decimal, ledger_id};
use crate::rest::without_nulls;
use crate::{Client, Request, RequestError};
use ledger::{AccountId, Amount, LedgerId};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

/// An account with all its parts.
#[derive(Clone, Debug, Default)]
pub struct Opening {
    /// A repeat with the same id opens nothing more. With an idempotency key, 0 lets the node derive it.
    pub id: AccountId,
    /// The name of the account or of its holder.
    pub name: String,
    /// A code such as `EUR`. It needs no setup.
    pub currency: String,
    /// Decides the account's code and which balance it may not exceed.
    pub kind: AccountKind,
    /// A permanent IBAN or other number.
    pub account_number: Option<String>,
    /// Your id of the account's owner.
    pub customer: Option<u128>,
    /// How far its debits and holds may exceed its posted credits.
    pub overdraft_limit: Option<Amount>,
    /// A JSON object of at most 4 KiB.
    pub metadata: Option<Value>,
    /// Text that identifies the request. A different request with the same key is a conflict.
    pub idempotency_key: Option<String>,
}

/// What an account is in the bank's books.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum AccountKind {
    /// A customer's money. It cannot be overdrawn beyond its limit.
    #[default]
    Customer,
    /// What the bank owns. Its credits cannot exceed its debits.
    Asset,
    /// What else the bank owes.
    Liability,
    /// The bank's capital.
    Equity,
    /// What the bank earns.
    Income,
    /// What the bank spends. Its credits cannot exceed its debits.
    Expense,
}

/// The right details of an account's holder. At least one is required, and an omitted one is kept.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
pub struct Correction {
    /// Replaces the name of each account.
    pub name: Option<String>,
    /// The postal address on one line, ending in the country.
    pub address: Option<String>,
    /// As `YYYY-MM-DD`.
    pub date_of_birth: Option<String>,
}

/// The sum of a customer's accounts in one ledger. Balances are decimal text in minor units, because they can exceed an
/// `i128`.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
#[non_exhaustive]
pub struct CurrencyTotal {
    /// The ledger.
    #[serde(deserialize_with = "ledger_id")]
    pub ledger: LedgerId,
    /// Empty if the ledger has no description.
    pub currency: String,
    /// The number of decimal places to display.
    pub scale: u8,
    /// The number of accounts that were added up.
    #[serde(deserialize_with = "decimal")]
    pub account_count: u128,
    /// Credits minus debits.
    pub balance: String,
    /// The balance minus the holds that would reduce it.
    pub available: String,
}

#[derive(Deserialize)]
struct Id(#[serde(deserialize_with = "decimal")] AccountId);

#[derive(Deserialize)]
struct OpeningResults {
    results: [OpeningResult; 1],
}

#[derive(Deserialize)]
struct OpeningResult {
    id: Option<Id>,
    result: String,
}

#[derive(Deserialize)]
struct Corrected {
    account_ids: Vec<Id>,
}

#[derive(Deserialize)]
struct Totals {
    totals: Vec<CurrencyTotal>,
}

impl Client {
    /// Opens an account with all its parts, and returns its id.
    ///
    /// A part that needs approval is [`RequestError::Invalid`], or waits after [`Client::with_review`].
    pub async fn open_account(&self, opening: &Opening) -> Result<AccountId, RequestError> {
        let account = without_nulls(json!({
            "id": (opening.id.0 != 0).then(|| opening.id.to_string()),
            "name": opening.name,
            "currency": opening.currency,
            "kind": opening.kind,
            "account_number": opening.account_number,
            "customer": opening.customer.map(|it| it.to_string()),
            "overdraft_limit": opening.overdraft_limit.map(|it| it.to_string()),
            "metadata": opening.metadata,
        }));
        let mut request = Request::post("/v1/accounts", json!({ "accounts": [account] })).idempotent();
        request.idempotency_key.clone_from(&opening.idempotency_key);
        let [opened] = self.request::<OpeningResults>(&request).await?.results;
        match opened.result.as_str() {
            "created" | "exists" => Ok(opened.id.map_or(opening.id, |id| id.0)),
            refusal => Err(RequestError::from_result(refusal, None, false)),
        }
    }

    /// Corrects the holder of all of a customer's accounts, and returns their ids.
    ///
    /// A correction that needs approval is [`RequestError::Invalid`], or waits after [`Client::with_review`].
    pub async fn correct_customer(
        &self,
        customer: u128,
        correction: &Correction,
    ) -> Result<Vec<AccountId>, RequestError> {
        let path = format!("/v1/customers/{customer}/corrections");
        let request = Request::post(path, json!(correction)).idempotent();
        let corrected: Corrected = self.request(&request).await?;
        Ok(corrected.account_ids.iter().map(|id| id.0).collect())
    }

    /// [`Client::correct_customer`] for one account.
    pub async fn correct_account(
        &self,
        account: AccountId,
        correction: &Correction,
    ) -> Result<(), RequestError> {
        let path = format!("/v1/accounts/{account}/corrections");
        let request = Request::post(path, json!(correction)).idempotent();
        self.request::<Corrected>(&request).await.map(drop)
    }

    /// Adds up the accounts of a customer that you may read, for each currency.
    pub async fn customer_totals(&self, customer: u128) -> Result<Vec<CurrencyTotal>, RequestError> {
        let request = Request::new("GET", format!("/v1/customers/{customer}/totals"));
        Ok(self.request::<Totals>(&request).await?.totals)
    }
}
