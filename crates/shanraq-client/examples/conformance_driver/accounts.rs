//! The operations on accounts and customers.

use super::number;
use super::rest::{outcome, with_options};
use serde_json::{Value, json};
use shanraq_client::accounts::{Correction, Opening, StatementQuery};
use shanraq_client::ledger::{AccountId, Amount};
use shanraq_client::{Client, RequestError};

fn text(value: &Value) -> Option<String> {
    value.as_str().map(str::to_owned)
}

pub async fn open(client: &Client, request: &Value) -> Value {
    let kind = request.get("kind").cloned().map(serde_json::from_value);
    let opening = Opening {
        id: AccountId(number(&request["id"])),
        name: text(&request["name"]).unwrap_or_default(),
        currency: text(&request["currency"]).unwrap_or_default(),
        kind: kind.transpose().expect("the kind exists").unwrap_or_default(),
        account_number: text(&request["account_number"]),
        customer: request.get("customer").map(number),
        overdraft_limit: request.get("overdraft_limit").map(|it| Amount(number(it))),
        metadata: request.get("metadata").cloned(),
        idempotency_key: text(&request["idempotency_key"]),
    };
    let opened = with_options(client, request).open_account(&opening).await;
    let id = *opened.as_ref().unwrap_or(&opening.id);
    let mut response = outcome(opened.map(|_| json!({})));
    response["id"] = id.to_string().into();
    response
}

pub async fn correct(client: &Client, request: &Value) -> Result<Value, RequestError> {
    let client = with_options(client, request);
    let correction = Correction {
        name: text(&request["name"]),
        address: text(&request["address"]),
        date_of_birth: text(&request["date_of_birth"]),
    };
    let Some(customer) = request.get("customer") else {
        let account = AccountId(number(&request["account_id"]));
        return client
            .correct_account(account, &correction)
            .await
            .map(|()| json!({}));
    };
    let ids = client.correct_customer(number(customer), &correction).await?;
    let ids: Vec<_> = ids.iter().map(AccountId::to_string).collect();
    Ok(json!({"account_ids": ids}))
}

pub async fn totals(client: &Client, request: &Value) -> Result<Value, RequestError> {
    let totals = client.customer_totals(number(&request["customer"])).await?;
    let rows: Vec<_> = totals
        .iter()
        .map(|it| [&it.currency, &it.balance, &it.available])
        .collect();
    Ok(json!({"totals": rows}))
}

pub async fn statement(client: &Client, request: &Value) -> Result<Value, RequestError> {
    let query = StatementQuery {
        from: text(&request["from"]),
        to: text(&request["to"]),
        time_zone: text(&request["time_zone"]),
        pending: request["pending"] == true,
    };
    let found = client
        .statement(AccountId(number(&request["account_id"])), &query)
        .await?;
    let entries = found.entries.iter().map(|it| {
        let id = it.transfer_id.to_string();
        json!([
            id,
            it.status,
            it.direction,
            it.amount,
            it.remittance,
            it.end_to_end_id
        ])
    });
    Ok(json!({
        "owner": found.owner,
        "closing_balance": found.closing_balance,
        "from": found.from,
        "entries": entries.collect::<Vec<_>>(),
    }))
}
