//! The proof of a clearing account's balance, with the balance that the ledger reports.

use super::bank::{Bank, transfer};
use super::payment_files::send_file;
use serde_json::json;

#[tokio::test(flavor = "multi_thread")]
async fn an_opening_difference_a_late_transfer_and_an_undone_match_show() {
    let bank = Bank::with_accounts().await;
    let (key, path) = (&bank.root_key, |rest: &str| {
        format!("/v1/reconciliations/1{rest}")
    });
    bank.put(
        key,
        "/v1/ledgers/978",
        json!({ "name": "Euro", "currency": "EUR", "scale": 2 }),
    )
    .await
    .ok();
    let day = jiff::Timestamp::now().strftime("%y%m%d").to_string();
    let statement = format!(
        ":20:D\n:25:DE89370400440532013000\n:28C:1/1\n:60F:C{day}EUR9,00\n:61:{day}C1,00NTRFNONREF\n:62F:C{day}EUR10,00\n-\n"
    );
    let import = async || {
        send_file(&bank.server, key, &path("/statements"), statement.as_bytes())
            .await
            .ok()
    };
    bank.book(key, &[transfer(1, 1, 2, 100, json!({}))]).await;
    assert_eq!(import().await["balance"]["unexplained_difference"], "-900");
    let explained = bank
        .post(
            key,
            &path("/opening"),
            json!({ "amount": "-900", "note": "Not migrated" }),
        )
        .await
        .ok();
    assert_eq!(explained["balance"]["unexplained_difference"], "0");

    bank.book(key, &[transfer(2, 1, 2, 100, json!({}))]).await;
    let proof = bank.get(key, &path("/balances")).await.ok();
    assert_eq!(proof["balances"][0]["unexplained_difference"], "0");
    assert_eq!(proof["balances"][0]["in_transit"], "100");
    assert_eq!(import().await["breaks_opened"], 1);

    let found = bank.get(key, &path("/matches?transfer_id=1")).await.ok();
    let undo = json!({ "match_id": found["matches"][0]["id"] });
    assert_eq!(
        bank.post(key, &path("/unmatch"), undo.clone()).await.ok()["summary"]["open_breaks"],
        3
    );
    bank.post(key, &path("/unmatch"), undo).await.problem(422);
    let group = json!({ "break_id": "1", "group_with": ["2", "3"], "note": "Booked twice" });
    let grouped = bank.post(key, &path("/resolutions"), group).await.ok();
    assert_eq!(grouped["balance"]["accepted_difference"], "-800");
}

#[tokio::test(flavor = "multi_thread")]
async fn an_import_that_is_journaled_in_parts_is_read_back_whole() {
    let bank = Bank::with_accounts().await;
    let key = &bank.root_key;
    bank.put(
        key,
        "/v1/ledgers/978",
        json!({ "name": "Euro", "currency": "EUR", "scale": 2 }),
    )
    .await
    .ok();
    // These breaks need more than the 1 MiB of one part.
    let entries = format!(":61:260310C1,00NTRFNONREF\n:86:{}\n", "語".repeat(200)).repeat(1_500);
    let file = format!(":20:D\n:25:1\n:60F:C260310EUR0,00\n{entries}:62F:C260310EUR1500,00\n-\n");
    send_file(
        &bank.server,
        key,
        "/v1/reconciliations/1/statements",
        file.as_bytes(),
    )
    .await
    .ok();
    let resolution = json!({ "break_id": "1500", "note": "Interest" });
    let book = bank
        .post(key, "/v1/reconciliations/1/resolutions", resolution)
        .await
        .ok();
    assert_eq!(book["summary"]["open_breaks"], 1_499);
    assert_eq!(book["balance"]["unexplained_difference"], "0");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_transfer_matches_on_its_accounting_date_however_late_it_was_booked() {
    let bank = Bank::with_accounts().await;
    let key = &bank.root_key;
    bank.put(
        key,
        "/v1/ledgers/978",
        json!({ "name": "Euro", "currency": "EUR", "scale": 2 }),
    )
    .await
    .ok();
    let posting =
        |id: &str, side: &str| json!({ "account_id": id, "ledger": 978, "side": side, "amount": "100" });
    let entry = json!({ "id": "7", "code": 1, "accounting_date": "2020-03-10", "postings": [posting("1", "debit"), posting("2", "credit")] });
    bank.post(key, "/v1/transactions", entry).await.ok();
    let file = b":20:D\n:25:1\n:60F:C200310EUR0,00\n:61:200310C1,00NTRFNONREF\n:62F:C200310EUR1,00\n-\n";
    let import = send_file(&bank.server, key, "/v1/reconciliations/1/statements", file)
        .await
        .ok();
    assert_eq!(import["matched_by_amount"], 1, "{import}");
    assert_eq!(import["balance"]["unexplained_difference"], "0");
}
