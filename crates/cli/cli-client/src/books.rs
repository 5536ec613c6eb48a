//! The ledger operations that exist only in the REST API: labels, search, holds, previews and refunds.

use crate::admin_client::AdminClient;
use crate::amount::AmountArg;
use crate::grpc::RemoteArgs;
use anyhow::{Context, Result};
use connect::http::HttpRequest;
use ledger::{Transfer, TransferFlags};
use payments::InitialLabel;
use serde_json::{Value, json};
use std::collections::HashSet;
use wire::flags;
use wire::v1::LedgerDescription;

/// The most accounts that one request may label.
const LABELS_PER_REQUEST_MAX: usize = 1_000;

/// A client whose results are the node's JSON objects, with the currency and scale of their ledger.
pub struct BooksClient {
    pub(crate) client: AdminClient,
}

/// What to refund.
#[derive(Clone, Copy, Debug)]
pub enum Refund {
    /// Part of the transfer with this id.
    Part(u128, AmountArg),
    /// What remains of the transfer with this id.
    Transfer(u128),
    /// What remains of the transaction with this id.
    Transaction(u128),
}

fn items(mut response: Value, name: &str) -> Result<Vec<Value>> {
    serde_json::from_value(response[name].take())
        .with_context(|| format!("the response has no list of {name}"))
}

/// Whether a problem document says that the ledger refused a refund, or does not have the transfer.
fn is_refusal(problem: &Value) -> bool {
    problem["result"].is_string() || problem["code"] == "API-0016"
}

impl BooksClient {
    /// Creates an authenticated client. Does not connect yet.
    pub fn new(remote: &RemoteArgs) -> Result<Self> {
        AdminClient::new(remote).map(|client| Self { client })
    }

    /// Adds `currency` and `scale` to each value whose ledger is described and readable.
    fn with_currency(&self, mut values: Vec<Value>) -> Vec<Value> {
        let ledgers = self
            .client
            .get("/v1/ledgers")
            .and_then(|list| items(list, "ledgers"));
        for ledger in ledgers
            .unwrap_or_default()
            .iter()
            .filter(|ledger| ledger["currency"] != "")
        {
            for value in values
                .iter_mut()
                .filter(|value| value["ledger"] == ledger["ledger"])
            {
                value["currency"] = ledger["currency"].clone();
                value["scale"] = ledger["scale"].clone();
            }
        }
        values
    }

    /// Replaces an account's name, its aliases or both, and keeps the other. Returns the new label.
    pub fn describe_account(
        &self,
        id: u128,
        name: Option<&str>,
        aliases: Option<&[String]>,
    ) -> Result<Value> {
        let stored = match (name, aliases) {
            (Some(_), Some(_)) => Value::Null,
            _ => self.client.get(&format!("/v1/accounts/{id}"))?,
        };
        let label = json!({
            "name": name.or(stored["name"].as_str()).unwrap_or_default(),
            "aliases": aliases.map(Value::from).or_else(|| stored.get("aliases").cloned()).unwrap_or(json!([])),
        });
        self.client.put(&format!("/v1/accounts/{id}/label"), &label)?;
        Ok(label)
    }

    /// Labels those of the accounts that exist and have neither a name nor an alias, so that later edits are
    /// kept.
    pub fn set_initial_labels(&self, labels: &[InitialLabel]) -> Result<()> {
        for labels in labels.chunks(LABELS_PER_REQUEST_MAX) {
            let ids: Vec<String> = labels.iter().map(|label| label.account.to_string()).collect();
            let stored = items(
                self.client.query("/v1/accounts/lookup", &json!({ "ids": ids }))?,
                "accounts",
            )?;
            let has_label = |account: &Value| {
                account["name"].as_str().is_some_and(|name| !name.is_empty())
                    || account["aliases"][0].is_string()
            };
            let unlabeled: HashSet<&str> = stored
                .iter()
                .filter(|account| !has_label(account))
                .filter_map(|account| account["id"].as_str())
                .collect();
            let accounts: Vec<Value> = ids
                .iter()
                .zip(labels)
                .filter(|(id, _)| unlabeled.contains(id.as_str()))
                .map(|(id, label)| json!({ "id": id, "name": label.name, "aliases": label.alias.as_slice() }))
                .collect();
            if !accounts.is_empty() {
                self.client
                    .post("/v1/accounts/labels", &json!({ "accounts": accounts }))?;
            }
        }
        Ok(())
    }

    /// The best matches, and whether there are more.
    pub fn search(&self, query: &str, ledger: Option<u32>, limit: u32) -> Result<(Vec<Value>, bool)> {
        let body = json!({ "query": query, "ledger": ledger, "limit": limit });
        let page = self.client.query("/v1/accounts/search", &body)?;
        let has_more = page["has_more"] == true;
        Ok((self.with_currency(items(page, "accounts")?), has_more))
    }

    /// All open holds of an account, newest first.
    pub fn holds(&self, id: u128) -> Result<Vec<Value>> {
        let (mut holds, mut query) = (Vec::new(), String::new());
        loop {
            let page = self
                .client
                .get(&format!("/v1/accounts/{id}/holds?limit=1000{query}"))?;
            let next_query = page["next_page"].as_str().map(|token| format!("&page={token}"));
            holds.extend(items(page, "transfers")?);
            match next_query {
                Some(next_query) => query = next_query,
                None => return Ok(self.with_currency(holds)),
            }
        }
    }

    /// An account's balance at evenly spaced times. `period` is in nanoseconds since 1970.
    pub fn balance_series(&self, id: u128, period: [Option<u64>; 2], points: u32) -> Result<Vec<Value>> {
        let bounds = ["from", "to"].into_iter().zip(period);
        let bounds: String = bounds
            .filter_map(|(name, at)| Some(format!("&{name}={}", at?)))
            .collect();
        let series = self
            .client
            .get(&format!("/v1/accounts/{id}/balances?points={points}{bounds}"))?;
        let ledger = self.client.get(&format!("/v1/accounts/{id}")).unwrap_or_default()["ledger"].take();
        let mut points = items(series, "points")?;
        points
            .iter_mut()
            .for_each(|point| point["ledger"] = ledger.clone());
        Ok(self.with_currency(points))
    }

    /// A transfer with its refunds, or with what became of the hold.
    pub fn transfer_details(&self, id: u128) -> Result<Value> {
        let transfer = self.client.get(&format!("/v1/transfers/{id}"))?;
        Ok(self.with_currency(vec![transfer]).remove(0))
    }

    /// What the ledger would answer to a transfer.
    pub fn preview(&self, transfer: &Transfer) -> Result<Value> {
        let not_before = transfer
            .flags
            .contains(TransferFlags::SCHEDULED)
            .then_some(transfer.timestamp);
        let body = json!({
            "id": transfer.id.to_string(),
            "debit_account_id": transfer.debit_account_id.to_string(),
            "credit_account_id": transfer.credit_account_id.to_string(),
            "amount": transfer.amount.to_string(),
            "pending_id": transfer.pending_id.to_string(),
            "timeout": transfer.timeout,
            "ledger": transfer.ledger.0,
            "code": transfer.code.0,
            "flags": flags::names_of(transfer.flags.bits(), flags::transfer_names()).collect::<Vec<_>>(),
            "not_before": not_before.map(|at| at.to_string()),
        });
        self.client.query("/v1/transfers/preview", &body)
    }

    /// What the ledger would answer to a transaction, given in its REST form.
    pub fn preview_transaction(&self, transaction: &Value) -> Result<Value> {
        self.client.query("/v1/transactions/preview", transaction)
    }

    /// Books a refund with the id `id`. If the ledger refuses it, the inner error has the `result`.
    pub fn refund(
        &self,
        id: u128,
        refund: Refund,
        metadata_json: Option<&str>,
    ) -> Result<Result<Value, Value>> {
        let (path, amount) = match refund {
            Refund::Part(original, amount) => (
                format!("/v1/transfers/{original}/refunds"),
                Some(self.minor_units(original, amount)?),
            ),
            Refund::Transfer(original) => (format!("/v1/transfers/{original}/reversal"), None),
            Refund::Transaction(original) => (format!("/v1/transactions/{original}/reversal"), None),
        };
        // The metadata stays text, because parsing it would round large numbers.
        let amount = amount
            .map(|amount| format!(r#","amount":"{amount}""#))
            .unwrap_or_default();
        let body = format!(
            r#"{{"id":"{id}"{amount},"metadata":{}}}"#,
            metadata_json.unwrap_or("null")
        );
        match self.client.send(&path, HttpRequest::Post(&body)) {
            Ok(booking) => Ok(Ok(booking)),
            Err(error) => match AdminClient::problem(&error).filter(|problem| is_refusal(problem)) {
                Some(problem) => Ok(Err(json!({
                    "result": problem["result"].as_str().unwrap_or("not_found"),
                    "detail": problem["detail"],
                    "new_id_required": problem["new_id_required"] == true,
                }))),
                None => Err(error),
            },
        }
    }

    /// Converts an amount with the scale of the transfer's ledger.
    fn minor_units(&self, transfer: u128, amount: AmountArg) -> Result<u128> {
        if let AmountArg::Minor(minor) = amount {
            return Ok(minor);
        }
        let transfer = self.transfer_details(transfer)?;
        let ledger = transfer["ledger"].as_u64().unwrap_or_default() as u32;
        let description = transfer["scale"].as_u64().map(|scale| LedgerDescription {
            currency: transfer["currency"].as_str().unwrap_or_default().to_owned(),
            scale: scale as u32,
            ..LedgerDescription::default()
        });
        amount.to_minor(ledger, description.as_ref())
    }
}
