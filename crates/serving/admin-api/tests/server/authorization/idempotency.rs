//! A retry gets the ids of its first attempt, regardless of what other users book.

use super::bank::{Bank, transfer};
use crate::access::enable_authentication;
use crate::support::Server;
use ledger::ActorId;
use serde_json::{Value, json};
use wire::keys::{RequestKind, mark_of_key};
use wire::{derive_id, derive_leg_id};

/// The payer's actor id. Ids 1 and 2 belong to the administrator and the probe.
const PAYER: ActorId = ActorId(3);

async fn pay(server: &Server, credential: Option<&str>, idempotency_key: &str) -> Value {
    let postings = [("1", "debit"), ("2", "credit")]
        .map(|(account, side)| json!({ "account_id": account, "ledger": 978, "side": side, "amount": 250 }));
    let bearer = credential.map(|key| format!("Bearer {key}"));
    let mut headers = vec![
        ("content-type", "application/json"),
        ("idempotency-key", idempotency_key),
    ];
    headers.extend(bearer.as_deref().map(|bearer| ("authorization", bearer)));
    let body = json!({ "code": 1, "postings": postings }).to_string();
    server
        .send("POST", "/v1/transactions", &headers, body.as_bytes())
        .await
        .ok()
}

/// Uses up every id that any derivation of the key `salary` could check. Half of them are applied and half of
/// them fail.
async fn occupy_ids(bank: &Bank, clients: &[ActorId]) {
    let mut transfers = Vec::new();
    for (client, spelling) in clients
        .iter()
        .flat_map(|client| [(*client, &b"salary"[..]), (*client, b"\"salary\"")])
    {
        transfers.push(transfer(
            mark_of_key(client, spelling, RequestKind::Transaction),
            11,
            19,
            0,
            Value::Null,
        ));
        transfers.push(transfer(
            derive_leg_id(derive_id(client, spelling, 0), 1),
            11,
            12,
            0,
            Value::Null,
        ));
    }
    assert_ne!(bank.book(&bank.root_key, &transfers).await, "403");
}

#[tokio::test(flavor = "multi_thread")]
async fn ids_that_others_book_never_change_those_of_a_retry() {
    for idempotency_key in ["salary", "\"salary\""] {
        let bank = Bank::with_accounts().await;
        let payer_key = bank.create_service_account("payroll", &["teller"]).await;
        assert_eq!(
            pay(&bank.server, Some(&payer_key), idempotency_key).await["result"],
            "committed"
        );
        occupy_ids(&bank, &[ActorId(0), PAYER]).await;
        assert_eq!(
            pay(&bank.server, Some(&payer_key), idempotency_key).await["result"],
            "already_committed",
            "{idempotency_key}"
        );
        assert_eq!(bank.credits_posted(2).await, 250);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn anonymous_ids_that_are_booked_after_authentication_was_enabled_claim_no_key() {
    let bank = Bank::with_accounts().await;
    let payer_key = bank.create_service_account("payroll", &["teller"]).await;
    bank.book(&bank.root_key, &[transfer(1, 11, 12, 1, Value::Null)])
        .await;
    occupy_ids(&bank, &[ActorId(0)]).await;
    let payment = pay(&bank.server, Some(&payer_key), "salary").await;
    assert_eq!(
        (&payment["result"], &payment["id"]),
        (
            &json!("committed"),
            &json!(derive_id(PAYER, b"salary", 0).to_string())
        )
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn a_retry_that_straddles_enabling_authentication_books_once_whatever_others_book() {
    let server = Server::start().await;
    let accounts = [(1, 978), (2, 978), (11, 840), (12, 840)]
        .map(|(id, ledger)| json!({ "id": id, "ledger": ledger, "code": 1 }));
    server
        .post("/v1/accounts", &json!({ "accounts": accounts }).to_string())
        .await
        .ok();
    assert_eq!(pay(&server, None, "\"salary\"").await["result"], "committed");
    let root_key = enable_authentication(&server).await;
    let bank = Bank { server, root_key };
    let payer_key = bank.create_service_account("payroll", &["teller"]).await;
    let quoted_mark = mark_of_key(ActorId(0), b"\"salary\"", RequestKind::Transaction);
    bank.book(&bank.root_key, &[transfer(quoted_mark, 11, 19, 0, Value::Null)])
        .await;
    occupy_ids(&bank, &[PAYER]).await;
    assert_eq!(
        pay(&bank.server, Some(&payer_key), "\"salary\"").await["result"],
        "already_committed"
    );
    assert_eq!(bank.credits_posted(2).await, 250);
}
