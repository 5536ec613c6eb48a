//! References and transaction ids: their storage, the search, retries and erasure.

use crate::authorization::bank::{Bank, FAR_FUTURE, result_names, transfer};
use crate::single_transfers::put;
use history::{Filter, Order};
use ledger::TransferId;
use serde_json::{Value, json};

/// The ids of the transfers with a reference, read in pages of one.
async fn find(bank: &Bank, reference: &str) -> Vec<u128> {
    let mut filter = Filter {
        limit: 1,
        order: Order::OldestFirst,
        ..Filter::default()
    };
    let (node, mut ids) = (&bank.server.node, Vec::new());
    loop {
        let page = node
            .transfers_with_reference(reference.to_owned(), filter)
            .await
            .unwrap();
        ids.extend(page.items.iter().map(|it| it.row.transfer.id.0));
        filter.after = page.next_cursor;
        if filter.after.is_none() {
            return ids;
        }
    }
}

async fn stored(bank: &Bank, id: u128) -> node::TransferView {
    let found = bank.server.node.transfers(vec![TransferId(id)]).await;
    found.unwrap().remove(0)
}

fn pay(id: u128, extra_fields: Value) -> Value {
    transfer(id, 1, 2, 5, extra_fields)
}

/// Accounts 1, 2 and 4 share a ledger.
async fn bank_with_privacy() -> Bank {
    let bank = Bank::with_accounts().await;
    let accounts = json!({ "accounts": [{ "id": 4, "ledger": 978, "code": 1 }] });
    bank.post(&bank.root_key, "/v1/privacy/enable", json!({}))
        .await
        .ok();
    bank.post(&bank.root_key, "/v1/accounts", accounts).await.ok();
    bank
}

/// Books a transaction in which account 1 pays 5 to account 2, and 5 to account 4.
async fn book_sale(bank: &Bank, id: u32, reference: Option<&str>) -> Value {
    let postings = [(1, "debit", 10), (2, "credit", 5), (4, "credit", 5)].map(|(account, side, amount)| {
        json!({ "account_id": account, "ledger": 978, "side": side, "amount": amount })
    });
    let mut body = json!({ "id": id, "code": 1, "postings": postings });
    if let Some(reference) = reference {
        body["reference"] = reference.into();
    }
    bank.post(&bank.root_key, "/v1/transactions", body).await.ok()["result"].take()
}

#[tokio::test(flavor = "multi_thread")]
async fn a_reference_finds_its_transfers_and_is_compared_in_a_retry() {
    let bank = Bank::with_accounts().await;
    let key = &bank.root_key;
    let batch = [
        pay(10, json!({ "reference": "B-42" })),
        pay(11, json!({ "reference": "b-42" })),
        pay(12, json!({ "reference": "B-42", "metadata": { "a": 1 } })),
        pay(13, json!({ "reference": "B-42", "not_before": FAR_FUTURE })),
    ];
    assert_eq!(bank.book(key, &batch).await, "created created created created");
    assert_eq!(bank.book(key, &batch).await, "exists exists exists exists");
    assert_eq!(find(&bank, "B-42").await, [10, 12]);
    assert_eq!(stored(&bank, 10).await.metadata, None);
    assert_eq!(stored(&bank, 12).await.metadata.unwrap(), br#"{"a":1}"#);
    let schedule = bank.get(key, "/v1/transfers/scheduled").await.ok();
    assert_eq!(schedule["transfers"][0]["reference"], "B-42");
    for other in [json!({ "reference": "B-43" }), json!({})] {
        assert_eq!(
            bank.book(key, &[pay(10, other)]).await,
            "exists_with_different_metadata"
        );
    }
    for invalid in [String::new(), "a\nb".to_owned(), "é".repeat(141)] {
        assert_eq!(
            put(&bank, pay(14, json!({ "reference": invalid }))).await,
            "400 /reference"
        );
    }
    let longest = json!({ "reference": "é".repeat(140) });
    assert_eq!(put(&bank, pay(14, longest)).await, "201 booked");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_transaction_and_its_plain_legs_are_retries_of_each_other() {
    let bank = bank_with_privacy().await;
    let legs = |id| {
        [
            pay(
                wire::derive_leg_id(id, 0),
                json!({ "code": 1, "flags": ["linked"] }),
            ),
            transfer(wire::derive_leg_id(id, 1), 1, 4, 5, json!({ "code": 1 })),
        ]
    };
    assert_eq!(bank.book(&bank.root_key, &legs(70)).await, "created created");
    assert_eq!(book_sale(&bank, 70, None).await, "already_committed");
    assert_eq!(book_sale(&bank, 71, None).await, "committed");
    assert!(bank.book(&bank.root_key, &legs(71)).await.starts_with("exists "));
}

#[tokio::test(flavor = "multi_thread")]
async fn an_erasure_removes_the_reference_and_keeps_the_transaction_id() {
    let bank = bank_with_privacy().await;
    let key = &bank.root_key;
    let legs = [0, 1].map(|index| wire::derive_leg_id(70, index));
    assert_eq!(book_sale(&bank, 70, Some("B-42")).await, "committed");
    assert_eq!(find(&bank, "B-42").await, [legs[0]]);
    let closing = [
        transfer(20, 4, 1, 5, json!({})),
        transfer(21, 4, 1, 0, json!({ "flags": ["pending", "closing_debit"] })),
    ];
    assert_eq!(bank.book(key, &closing).await, "created created");
    let erasure = json!({ "account_ids": ["4"], "reference": "R-1", "immediately": true });
    bank.post(key, "/v1/persons/erase", erasure).await.ok();
    assert!(find(&bank, "B-42").await.is_empty());
    for (id, withheld) in [(legs[0], Some(node::Withheld::Erased)), (legs[1], None)] {
        let leg = stored(&bank, id).await;
        assert_eq!(
            (leg.transaction_id, leg.reference, leg.withheld),
            (Some(70), None, withheld)
        );
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn an_idempotency_key_compares_the_reference_and_the_decoded_metadata() {
    let bank = Bank::with_accounts().await;
    let bearer = format!("Bearer {}", bank.root_key);
    let headers = [
        ("content-type", "application/json"),
        ("authorization", bearer.as_str()),
        ("idempotency-key", "sale"),
    ];
    let send = async |reference: &str, number: Value| {
        let text = json!({ "reference": reference, "metadata": { "a": number } });
        let body = json!({ "transfers": [pay(10, text)] }).to_string();
        bank.server
            .send("POST", "/v1/transfers", &headers, body.as_bytes())
            .await
    };
    assert_eq!(result_names(&send("B-42", json!(1.0)).await), "created");
    assert_eq!(result_names(&send("B-42", json!(1)).await), "exists");
    assert_eq!(send("B-43", json!(1)).await.problem(422)["code"], "API-0015");
}
