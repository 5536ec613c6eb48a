//! The operations that the client sends over REST.

use super::{items, new_transaction, new_transfer, number};
use serde_json::{Value, json};
use shanraq_client::ledger::{AccountId, Amount, TransferId};
use shanraq_client::money::{
    AccountKey, Adjustment, Booking, Details, FollowUp, Held, LegAmount, NamedPosting, NamedTransaction,
    Portion, Preview, Remainder,
};
use shanraq_client::webhooks::{ReplayFrom, WebhookSettings};
use shanraq_client::{Client, Request, RequestError, Secret, webhooks};

/// Whether an operation that both protocols offer must use REST.
pub fn is_needed(fields: &Value) -> bool {
    std::env::var_os("CONFORMANCE_REST").is_some() || fields["idempotency_key"].is_string()
}

pub fn with_options(client: &Client, request: &Value) -> Client {
    match request["review"] == true {
        true => client.with_review(),
        false => client.clone(),
    }
}

pub fn details(fields: &Value) -> Details {
    Details {
        payment: serde_json::from_value(fields.clone()).expect("the details are well formed"),
        accounting_date: fields["accounting_date"].as_str().map(str::to_owned),
        reference: fields["reference"].as_str().map(str::to_owned),
        metadata: fields.get("metadata").cloned(),
        idempotency_key: fields["idempotency_key"].as_str().map(str::to_owned),
    }
}

pub fn outcome(result: Result<Value, RequestError>) -> Value {
    let is_conflict = matches!(result, Err(RequestError::Conflict(_)));
    match result {
        Ok(mut fields) => {
            fields["outcome"] = "done".into();
            fields
        }
        Err(RequestError::Refused(problem) | RequestError::Conflict(problem)) => json!({
            "outcome": "not_done",
            "result": problem.result,
            "conflict": is_conflict,
            "new_id_required": problem.new_id_required,
        }),
        Err(RequestError::Invalid(problem)) => {
            json!({"outcome": "not_done", "status": problem.status, "error": problem.detail})
        }
        Err(RequestError::NotDone(reason)) => json!({"outcome": "not_done", "error": reason}),
        Err(RequestError::Waiting(problem)) => json!({"outcome": "unknown", "proposal": problem.proposal}),
        Err(error) => json!({"outcome": "unknown", "error": error.to_string()}),
    }
}

pub async fn execute(client: &Client, request: &Value) -> Result<Value, RequestError> {
    let previewed = |it: Preview| json!({"accepted": it.accepted, "result": it.result});
    Ok(match text(&request["op"]) {
        "transaction_totals" => {
            let status = client.transaction_status(number(&request["id"])).await?;
            let totals = status.totals[0];
            json!({"state": status.state, "held": totals.held.to_string(), "refundable": totals.refundable.to_string()})
        }
        "set_overdraft" => set_overdraft(client, request).await?,
        "preview" => {
            let fields = &request["transfer"];
            previewed(client.preview(&new_transfer(fields), &details(fields)).await?)
        }
        "preview_transaction" => previewed(client.preview_transaction(&new_transaction(request)).await?),
        "balance" => {
            let path = format!("/v1/accounts/{}/balance", text(&request["account_id"]));
            client.request::<Value>(&Request::new("GET", path)).await?
        }
        "payments" => payments(client, text(&request["reference"])).await?,
        "transaction_state" => {
            let legs = client.transaction_legs(number(&request["id"])).await?;
            let payment = client.payment(legs[0].id).await?;
            json!({"state": payment.state})
        }
        "manage_webhook" => manage_webhook(client, text(&request["url"])).await?,
        "request" => {
            let mut call = Request::new(text(&request["method"]), text(&request["path"]));
            if let Some(body) = request.get("body") {
                call = call.body(body.clone());
            }
            if let Some(key) = request["idempotency_key"].as_str() {
                call = call.idempotency_key(key).idempotent();
            }
            let body: Value = client.request(&call).await?;
            json!({"body": body})
        }
        "events" => events(client, request).await?,
        "verify_webhook" => verify_webhook(request),
        _ => {
            let booking = follow_up(client, request).await?;
            json!({"id": booking.id.to_string()})
        }
    })
}

pub async fn transaction(client: &Client, request: &Value) -> Result<Value, RequestError> {
    let plain = new_transaction(request);
    let committed = match request["currency"].as_str() {
        None => client.book_transaction(&plain).await?,
        Some(currency) => {
            let postings = items(&request["postings"])
                .zip(&plain.postings)
                .map(|(fields, posting)| NamedPosting {
                    account: account_key(fields),
                    currency: fields["currency"].as_str().unwrap_or(currency).to_owned(),
                    side: posting.side,
                    amount: posting.amount,
                });
            let named = NamedTransaction {
                head: plain.head,
                postings: postings.collect(),
                hold_timeout_s: plain.hold_timeout_s,
                details: plain.details,
            };
            client.book_named_transaction(&named).await?
        }
    };
    Ok(json!({"id": committed.id.to_string()}))
}

fn account_key(fields: &Value) -> AccountKey {
    match fields["account_number"].as_str() {
        Some(text) => AccountKey::Number(text.to_owned()),
        None => AccountKey::Id(AccountId(number(&fields["account_id"]))),
    }
}

fn account_amounts(list: &Value) -> Option<Vec<(AccountKey, Amount)>> {
    let item = |it: &Value| (account_key(it), Amount(number(&it["amount"])));
    Some(list.as_array()?.iter().map(item).collect())
}

async fn set_overdraft(client: &Client, request: &Value) -> Result<Value, RequestError> {
    let client = with_options(client, request);
    let account = AccountId(number(&request["account_id"]));
    client
        .set_overdraft(account, Amount(number(&request["amount"])))
        .await?;
    Ok(json!({"available_with_overdraft": client.overdraft(account).await?.available}))
}

async fn payments(client: &Client, reference: &str) -> Result<Value, RequestError> {
    let mut page = client.payments_with_reference(reference, None).await?;
    let mut found = std::mem::take(&mut page.items);
    while let Some(next) = page.next_page.take() {
        page = client.payments_with_reference(reference, Some(&next)).await?;
        found.append(&mut page.items);
    }
    let states: Vec<_> = found.iter().map(|it| &it.state).collect();
    let ids: Vec<_> = found.iter().map(|it| it.legs[0].id.to_string()).collect();
    Ok(json!({"states": states, "ids": ids}))
}

async fn manage_webhook(client: &Client, url: &str) -> Result<Value, RequestError> {
    let settings = WebhookSettings {
        url: Some(url.to_owned()),
        types: Some(vec!["hold.placed".to_owned()]),
        batch_max: None,
    };
    let created = client.create_webhook(&settings).await?;
    let id = created.id;
    let changes = WebhookSettings {
        url: None,
        types: Some(Vec::new()),
        batch_max: Some(7),
    };
    client.update_webhook(id, &changes).await?;
    client.replay_webhook(id, ReplayFrom::Cursor("now")).await?;
    let rotated = client.rotate_webhook_secret(id, 0).await?;
    let secrets = [&created, &rotated].map(|it| it.secret.as_ref().map(Secret::reveal));
    let tested = client.test_webhook(id).await?;
    let stored = client.webhook(id).await?;
    let batch_maxes: Vec<_> = client.webhooks().await?.iter().map(|it| it.batch_max).collect();
    let removed = client.remove_webhook(id).await?;
    Ok(json!({
        "secrets": secrets,
        "test_error": tested.error,
        "types": stored.types,
        "batch_maxes": batch_maxes,
        "state": removed.state,
    }))
}

async fn follow_up(client: &Client, request: &Value) -> Result<Booking, RequestError> {
    let own = FollowUp {
        prefers_transfer: request["prefer_transfer"] == true,
        accounting_date: details(request).accounting_date,
        payment: details(request).payment,
        idempotency_key: details(request).idempotency_key,
        ..FollowUp::new(number(&request["id"]))
    };
    let transfer = TransferId(number(&request["transfer_id"]));
    let transaction: u128 = number(&request["transaction_id"]);
    let leg_amount = |it: &Value| LegAmount {
        leg: TransferId(number(&it["transfer_id"])),
        amount: Amount(number(&it["amount"])),
    };
    let amounts: Option<Vec<_>> = request
        .get("transfers")
        .map(|all| items(all).map(leg_amount).collect());
    let total = request.get("amount").map(|it| Portion::Total(Amount(number(it))));
    let portion = total.or(account_amounts(&request["accounts"]).map(Portion::Accounts));
    let amounts = amounts.as_deref();
    let held = match transaction {
        0 => Held::Transfer(transfer),
        _ => Held::Transaction(transaction),
    };
    let remainder = match request["final"] == false {
        true => Remainder::Keep,
        false => Remainder::Release,
    };
    let is_plain = transaction != 0 && portion.is_none() && remainder == Remainder::Release;
    let portion = portion
        .or(amounts.map(|it| Portion::Legs(it.to_vec())))
        .unwrap_or(Portion::All);
    match text(&request["op"]) {
        "capture_transaction" | "capture_transfer" if !is_plain => {
            client.capture_portion(held, &portion, remainder, &own).await
        }
        "refund_transaction" if !is_plain => client.refund_portion(transaction, &portion, &own).await,
        "void_transfer" => client.void_transfer(transfer, &own).await,
        "adjust_transaction" | "adjust_transfer" => {
            let adjustment = Adjustment {
                add_amount: request.get("add_amount").map(|it| Amount(number(it))),
                add_accounts: account_amounts(&request["add_accounts"]),
                timeout_s: request.get("timeout").map(number),
            };
            client.adjust(held, &adjustment, &own).await
        }
        "refund" => {
            client
                .refund(transfer, Amount(number(&request["amount"])), &own)
                .await
        }
        "reverse" => client.reverse(transfer, &own).await,
        "capture_transaction" => client.capture_transaction(transaction, amounts, &own).await,
        "void_transaction" => client.void_transaction(transaction, &own).await,
        "refund_transaction" => client.refund_transaction(transaction, amounts, &own).await,
        "reverse_transaction" => client.reverse_transaction(transaction, &own).await,
        op => panic!("the Rust client has no operation {op}"),
    }
}

async fn events(client: &Client, request: &Value) -> Result<Value, RequestError> {
    let types: Vec<_> = items(&request["types"]).map(text).collect();
    let mut stream = client.events(request["cursor"].as_str(), &types).await?;
    if let Some(fields) = request.get("transfer") {
        client.book(&new_transfer(fields), &details(fields)).await?;
    }
    let mut events = Vec::new();
    for _ in 0..number::<u32>(&request["count"]) {
        let event = stream.next().await?;
        let transfer_id = event.data.transfer.map(|it| it.id.to_string());
        let mut entry =
            json!({"id": event.id, "type": event.kind, "cursor": event.cursor, "transfer_id": transfer_id});
        if let Some(transaction) = event.data.transaction {
            entry["state"] = json!(transaction.state);
        }
        events.push(entry);
    }
    Ok(json!({"events": events}))
}

fn verify_webhook(request: &Value) -> Value {
    let headers = request["headers"].as_object().expect("the headers are an object");
    let header = |wanted: &str| {
        let found = headers.iter().find(|(name, _)| name.eq_ignore_ascii_case(wanted));
        found.map(|(_, value)| text(value))
    };
    let secret = Secret::new(text(&request["secret"]));
    match webhooks::verify(&secret, header, text(&request["body"]).as_bytes()) {
        Ok(events) => json!({"valid": true, "ids": events.iter().map(|it| &it.id).collect::<Vec<_>>()}),
        Err(_) => json!({"valid": false}),
    }
}

fn text(value: &Value) -> &str {
    value.as_str().expect("the field is a string")
}
