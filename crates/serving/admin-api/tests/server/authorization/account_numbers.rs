//! The directory of account numbers, the files that it routes, and the exact search.

use super::bank::Bank;
use super::payment_files::{MAPPING, outcomes, send_file, upload};
use crate::support::HttpResponse;
use payments::{AccountNumber, AccountRef};
use serde_json::{Value, json};

const IBAN: &str = "DE89370400440532013000";
const SALARY: &str = "S,CFUND,DE89370400440532013000,9.00,EUR\n";

/// Accounts 1 and 2 hold euros, and 3 dollars.
async fn bank() -> Bank {
    let bank = Bank::empty().await;
    let key = &bank.root_key;
    let mapping =
        format!("{MAPPING}[[own]]\niban_prefix = \"DE??3704\"\ncode = 2010\nopened_by_payments = true\n");
    bank.put(key, "/v1/payment-mapping", json!({ "mapping": mapping }))
        .await
        .ok();
    for (id, ledger, currency) in [(1, 978, "EUR"), (2, 978, "EUR"), (3, 840, "USD")] {
        bank.put(
            key,
            &format!("/v1/ledgers/{ledger}"),
            json!({ "currency": currency, "scale": 2 }),
        )
        .await
        .ok();
        let account = json!({ "id": id, "ledger": ledger, "code": 1 });
        bank.post(key, "/v1/accounts", json!({ "accounts": [account] }))
            .await
            .ok();
    }
    bank
}

async fn set_number(bank: &Bank, id: u32, number: &str) -> HttpResponse {
    bank.put(
        &bank.root_key,
        &format!("/v1/accounts/{id}/number"),
        json!({ "account_number": number }),
    )
    .await
}

async fn set_label(bank: &Bank, id: u32, label: Value) {
    bank.put(&bank.root_key, &format!("/v1/accounts/{id}/label"), label)
        .await
        .ok();
}

async fn find_exact(bank: &Bank, text: &str) -> Vec<Value> {
    let body = json!({ "query": text, "exact": true });
    let page = bank.post(&bank.root_key, "/v1/accounts/search", body).await.ok();
    page["accounts"].as_array().unwrap().clone()
}

#[tokio::test(flavor = "multi_thread")]
async fn a_number_is_given_once_per_currency_even_concurrently() {
    let bank = bank().await;
    assert_eq!(
        set_number(&bank, 1, "DE89370400440532013001").await.problem(400)["pointer"],
        "/account_number"
    );
    let (first, second) = tokio::join!(set_number(&bank, 1, IBAN), set_number(&bank, 2, IBAN));
    let (winner, refused) = if first.status == 200 {
        (1, second)
    } else {
        (2, first)
    };
    assert_eq!(refused.problem(409)["result"], "account_number_taken");
    assert_eq!(
        set_number(&bank, winner, "de89 3704 0044 0532 0130 00")
            .await
            .ok()["account_number"],
        IBAN
    );
    assert_eq!(
        set_number(&bank, winner, "C7").await.problem(409)["result"],
        "account_has_other_number"
    );
    set_number(&bank, 3, IBAN).await.ok();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_file_follows_the_number_but_neither_pays_an_alias_nor_opens_its_twin() {
    let bank = bank().await;
    let key = &bank.root_key;
    set_label(&bank, 1, json!({ "aliases": [IBAN] })).await;
    assert_eq!(outcomes(&upload(&bank, key, SALARY).await.ok()), ["refused"]);
    set_number(&bank, 1, IBAN).await.ok();
    let rows = format!("{SALARY}R,{IBAN},C1,2.00,EUR\n");
    for expected in ["paid", "already_paid"] {
        assert_eq!(outcomes(&upload(&bank, key, &rows).await.ok()), [expected; 2]);
    }
    let account = bank.get(key, "/v1/accounts/1").await.ok();
    assert_eq!(account["balance"], "700");
    assert_eq!(account["account_number"], IBAN);
}

#[tokio::test(flavor = "multi_thread")]
async fn an_account_that_a_file_opened_keeps_its_number_and_its_twin_is_listed() {
    let bank = bank().await;
    let key = &bank.root_key;
    upload(&bank, key, SALARY).await.ok();
    set_label(&bank, 1, json!({ "aliases": [IBAN] })).await;
    set_number(&bank, 1, IBAN).await.problem(409);
    upload(&bank, key, &format!("T,CFUND,{IBAN},1.00,EUR\n"))
        .await
        .ok();
    let holder = find_exact(&bank, IBAN).await.remove(0);
    assert_eq!(holder["balance"], "1000");
    let twin =
        json!({ "account_number": IBAN, "currency": "EUR", "account_id": holder["id"], "twin_id": "1" });
    assert_eq!(
        bank.get(key, "/v1/accounts/twins").await.ok()["twins"],
        json!([twin])
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn a_plan_announces_new_accounts_and_a_new_debtor_gets_its_name() {
    let bank = bank().await;
    let key = &bank.root_key;
    let file =
        b"payment_id,debtor_account,debtor_name,creditor_account,amount,currency\nA,CFUND,Acme,C1,1.00,EUR\n";
    let plan = send_file(&bank.server, key, "/v1/payment-files/plan", file)
        .await
        .ok();
    let notes = plan["notes"].to_string();
    assert!(
        notes.contains("CFUND in EUR") && notes.contains("C1 in EUR"),
        "{notes}"
    );
    send_file(&bank.server, key, "/v1/payment-files", file).await.ok();
    assert_eq!(find_exact(&bank, "CFUND").await[0]["metadata"]["name"], "Acme");
}

#[tokio::test(flavor = "multi_thread")]
async fn an_exact_search_finds_only_whole_identifiers_and_names() {
    let bank = bank().await;
    set_label(
        &bank,
        1,
        json!({ "name": "Joanna Leeds", "aliases": [IBAN, "users:17"] }),
    )
    .await;
    set_number(&bank, 2, "3").await.ok();
    for (text, count) in [
        ("joanna  LEEDS", 1),
        ("Ann Lee", 0),
        ("Jo Annaleeds", 0),
        ("users:1-7", 0),
        ("IBAN DE89 3704 0044 0532 0130 00", 1),
        ("DE89 3704 0044 0532 0130", 0),
        ("3", 2),
        ("#3", 1),
    ] {
        assert_eq!(find_exact(&bank, text).await.len(), count, "{text}");
    }
}

fn derived_id(number: &str) -> String {
    AccountNumber::new(&AccountRef::parse(number).unwrap(), "EUR")
        .derived_id()
        .to_string()
}

#[tokio::test(flavor = "multi_thread")]
async fn the_twin_of_a_numbered_account_cannot_be_created() {
    let bank = bank().await;
    set_number(&bank, 1, IBAN).await.ok();
    let body = json!({ "accounts": [{ "id": derived_id(IBAN), "ledger": 978, "code": 1 }] });
    let response = bank.post(&bank.root_key, "/v1/accounts", body).await;
    assert_eq!(response.problem(400)["pointer"], "/accounts/0/id");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_corrected_currency_or_debtor_is_recognized_for_numbered_accounts() {
    let bank = bank().await;
    for (id, number) in [(1, IBAN), (2, "C2"), (3, IBAN)] {
        set_number(&bank, id, number).await.ok();
    }
    let header = "batch_id,payment_id,debtor_account,creditor_account,amount,currency";
    for (debtor, currency) in [("C2", "EUR"), ("CFUND", "EUR"), ("CFUND", "USD")] {
        let file = format!("{header}\nB,P,{debtor},{IBAN},9.00,{currency}\n");
        send_file(&bank.server, &bank.root_key, "/v1/payment-files", file.as_bytes())
            .await
            .ok();
        assert_eq!(
            [bank.credits_posted(1).await, bank.credits_posted(3).await],
            [900, 0]
        );
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn rights_that_name_only_the_lookup_of_accounts_cover_their_numbers() {
    let bank = bank().await;
    set_number(&bank, 1, IBAN).await.ok();
    bank.create_service_account("importer", &[]).await;
    let key = bank
        .issue_key(json!({ "name": "importer", "scope": ["lookupAccounts"] }))
        .await;
    let path = "/v1/accounts/numbers/lookup";
    let body = json!({ "numbers": [{ "account_number": IBAN, "currency": "EUR" }] });
    bank.post(&key, path, body.clone()).await.problem(403);
    bank.set_policies(r#"permit (principal, action == Action::"lookupAccounts", resource);"#)
        .await;
    assert_eq!(
        bank.post(&key, path, body.clone()).await.ok()["routes"][0]["account_id"],
        "1"
    );
    bank.set_policies(r#"forbid (principal, action == Action::"lookupAccountNumbers", resource);"#)
        .await;
    bank.post(&bank.root_key, path, body).await.problem(403);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_transfer_names_the_holders_of_accounts_that_a_file_opened() {
    let bank = bank().await;
    let key = &bank.root_key;
    let file =
        b"payment_id,debtor_account,debtor_name,creditor_account,amount,currency\nA,CFUND,Acme,C1,1.00,EUR\n";
    send_file(&bank.server, key, "/v1/payment-files", file).await.ok();
    let transfer = json!({ "id": "9", "debit_account_id": derived_id("CFUND"), "credit_account_id": derived_id("C1"),
        "amount": "1", "ledger": 978, "code": 1 });
    assert_eq!(bank.book(key, &[transfer]).await, "created");
    let stored = bank.get(key, "/v1/transfers/9").await.ok();
    assert_eq!(
        stored["debtor"],
        json!({ "name": "Acme", "account_number": "CFUND" })
    );
    assert_eq!(stored["creditor"], json!({ "account_number": "C1" }));
}
