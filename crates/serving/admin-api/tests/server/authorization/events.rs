//! `GET /v1/events`: its types, paging, waiting and filtering.

use super::approvals::{approve, enable_approval, proposal_of};
use super::bank::{Bank, transfer};
use super::compliance::{LISTED, import_list};
use super::payment_files::{bank_with_mapping, upload};
use crate::login::json_str;
use serde_json::{Value, json};
use std::time::{Duration, SystemTime};

/// Follows the events that a query selects until `count` have arrived.
async fn follow(bank: &Bank, key: &str, query: &str, count: usize) -> Vec<Value> {
    let (mut events, mut cursor) = (Vec::new(), String::new());
    let started = std::time::Instant::now();
    while events.len() < count {
        assert!(started.elapsed() < harness::deadlines::TIMEOUT, "{events:#?}");
        let page = bank
            .get(key, &format!("/v1/events?wait=30&cursor={cursor}&{query}"))
            .await
            .ok();
        events.extend(page["events"].as_array().unwrap().clone());
        cursor = json_str(&page["cursor"]).to_owned();
    }
    events
}

/// The events that exist now, after the start that a query names.
pub async fn existing(bank: &Bank, key: &str, start: &str) -> Vec<Value> {
    let (mut events, mut start) = (Vec::new(), start.to_owned());
    loop {
        let page = bank.get(key, &format!("/v1/events?{start}")).await.ok();
        events.extend(page["events"].as_array().unwrap().clone());
        if page["has_more"] == false {
            return events;
        }
        start = format!("cursor={}", json_str(&page["cursor"]));
    }
}

fn types(events: &[Value]) -> Vec<&str> {
    events.iter().map(|it| json_str(&it["type"])).collect()
}

/// Books what causes nine events.
async fn bank_with_every_kind_of_transfer() -> Bank {
    let bank = Bank::with_accounts().await;
    let limited = json!({ "id": 4, "ledger": 978, "code": 10, "flags": ["debits_must_not_exceed_credits"] });
    bank.post(&bank.root_key, "/v1/accounts", json!({ "accounts": [limited] }))
        .await
        .ok();
    let due = SystemTime::UNIX_EPOCH.elapsed().unwrap() + Duration::from_millis(100);
    let scheduled = json!({ "not_before": due.as_nanos().to_string() });
    let hold = |id, timeout| transfer(id, 1, 2, 50, json!({ "flags": ["pending"], "timeout": timeout }));
    let transfers = [
        transfer(1, 1, 2, 10, json!({ "metadata": { "order": 7 } })),
        transfer(2, 4, 2, 10, json!({})),
        hold(3, 0),
        json!({ "id": 4, "pending_id": 3, "amount": 20, "flags": ["post_pending_transfer"] }),
        hold(5, 0),
        json!({ "id": 6, "pending_id": 5, "flags": ["void_pending_transfer"] }),
        transfer(7, 1, 2, 10, scheduled.clone()),
        transfer(8, 4, 2, 10, scheduled),
        hold(9, 1),
    ];
    bank.book(&bank.root_key, &transfers).await;
    bank
}

#[tokio::test(flavor = "multi_thread")]
async fn every_effect_is_one_event_and_a_refused_request_is_none() {
    let bank = bank_with_every_kind_of_transfer().await;
    let events = follow(&bank, &bank.root_key, "", 9).await;
    let expected = "transfer.booked hold.placed hold.posted hold.placed hold.voided hold.placed \
                    scheduled_transfer.applied scheduled_transfer.failed hold.expired";
    let mut found = types(&events);
    // A stalled machine may find the expiry and the schedule due at once.
    found[6..].sort_by_key(|name| *name == "hold.expired");
    assert_eq!(found.join(" "), expected);
    let data = |name: &str| &events.iter().find(|it| it["type"] == name).unwrap()["data"];
    assert_eq!(
        data("transfer.booked")["transfer"]["metadata"],
        json!({ "order": 7 })
    );
    let posted = &data("hold.posted")["transfer"];
    assert_eq!([&posted["amount"], &posted["credit_account_id"]], ["20", "2"]);
    assert_eq!(data("hold.expired")["transfer"]["pending_id"], "9");
    assert_eq!(
        *data("scheduled_transfer.failed"),
        json!({ "transfer_id": "8", "debit_account_id": "4", "credit_account_id": "2", "amount": "10", "ledger": 978, "result": "exceeds_credits" })
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn every_page_size_cursor_and_time_continues_exactly() {
    let bank = bank_with_every_kind_of_transfer().await;
    let key = &bank.root_key;
    let all = follow(&bank, key, "", 9).await;
    for limit in 1..=4 {
        assert_eq!(follow(&bank, key, &format!("limit={limit}"), 9).await, all);
    }
    for (index, event) in all.iter().enumerate() {
        let (cursor, time) = (json_str(&event["cursor"]), json_str(&event["timestamp"]));
        assert_eq!(
            existing(&bank, key, &format!("cursor={cursor}")).await,
            all[index + 1..]
        );
        assert_eq!(existing(&bank, key, &format!("since={time}")).await, all[index..]);
    }
    let holds = follow(&bank, key, "types=hold.placed,hold.expired&limit=1", 4).await;
    assert_eq!(
        types(&holds),
        ["hold.placed", "hold.placed", "hold.placed", "hold.expired"]
    );
    let now = bank.get(key, "/v1/events?cursor=now").await.ok();
    let future = bank.get(key, "/v1/events?since=2099-01-01T00:00:00Z").await.ok();
    bank.book(key, &[transfer(20, 1, 2, 1, json!({}))]).await;
    for (page, count) in [(now, 1), (future, 0)] {
        assert_eq!(page["events"], json!([]));
        let later = existing(&bank, key, &format!("cursor={}", json_str(&page["cursor"]))).await;
        assert_eq!(later.len(), count);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_cursor_of_another_ledger_and_invalid_parameters_are_refused() {
    let (bank, other) = (Bank::with_accounts().await, Bank::with_accounts().await);
    other
        .book(&other.root_key, &[transfer(1, 1, 2, 1, json!({}))])
        .await;
    let page = other.get(&other.root_key, "/v1/events").await.ok();
    for _ in 0..2 {
        for cursor in [&page["cursor"], &page["events"][0]["cursor"]] {
            let path = format!("/v1/events?cursor={}", json_str(cursor));
            let mut refused = bank.get(&bank.root_key, &path).await;
            // The audit trail may be writing the block at the cursor's height.
            while refused.status == 200 {
                assert_eq!(refused.ok()["events"], json!([]));
                refused = bank.get(&bank.root_key, &path).await;
            }
            assert_eq!(refused.problem(400)["parameter"], "cursor");
        }
        // The first round was beyond this journal's end, and the second is within it.
        for id in 1..5 {
            bank.book(&bank.root_key, &[transfer(id, 1, 2, 1, json!({}))])
                .await;
        }
    }
    for query in [
        "cursor=x",
        "cursor=now.now",
        "limit=0",
        "limit=1001",
        "wait=61",
        "types=hold",
        "since=today",
    ] {
        let problem = bank
            .get(&bank.root_key, &format!("/v1/events?{query}"))
            .await
            .problem(400);
        assert_eq!(problem["parameter"], query.split('=').next().unwrap());
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_wait_ends_when_the_reader_loses_permission() {
    let bank = Bank::with_accounts().await;
    let key = bank.create_service_account("shop", &["viewer"]).await;
    let revoke = bank.put(&bank.root_key, "/v1/access/actors/shop", json!({ "roles": [] }));
    let (waited, _) = tokio::join!(bank.get(&key, "/v1/events?wait=60"), revoke);
    waited.problem(403);
}

#[tokio::test(flavor = "multi_thread")]
async fn only_the_maker_and_reviewers_see_the_events_of_a_proposal() {
    let bank = Bank::with_accounts().await;
    let viewer = bank.create_service_account("viewer", &["viewer"]).await;
    let [first, second] = enable_approval(&bank).await;
    let mut ids = Vec::new();
    for id in [1, 2] {
        let body = json!({ "transfers": [transfer(id, 1, 2, 1_001, json!({}))] });
        ids.push(proposal_of(&bank.post(&first, "/v1/transfers", body).await));
    }
    approve(&bank, &second, &ids[0]).await.ok();
    let rejection = format!("/v1/proposals/{}/rejection", ids[1]);
    bank.post(&second, &rejection, json!({ "reason": "Not ordered." }))
        .await
        .ok();
    let events = existing(&bank, &second, "").await;
    let expected = "proposal.created proposal.created proposal.approved transfer.booked proposal.rejected";
    assert_eq!(types(&events).join(" "), expected);
    let numbers = [0, 1, 2, 4].map(|index| json_str(&events[index]["data"]["proposal_id"]));
    assert_eq!(numbers, [&ids[0], &ids[1], &ids[0], &ids[1]]);
    assert_eq!(types(&existing(&bank, &viewer, "").await), ["transfer.booked"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn an_upload_ends_with_one_event_that_a_restricted_reader_does_not_see() {
    let bank = bank_with_mapping().await;
    let reader = bank.create_service_account("reader", &[]).await;
    let policy =
        r#"permit (principal == User::"reader", action in Action::"read_books", resource == Ledger::"978");"#;
    bank.set_policies(policy).await;
    upload(
        &bank,
        &bank.root_key,
        "A,CFUND,C1,10.00,EUR\nB,CFUND,C2,20.00,USD\n",
    )
    .await
    .ok();
    let events = existing(&bank, &bank.root_key, "").await;
    assert_eq!(
        types(&events),
        ["transfer.booked", "transfer.booked", "import.finished"]
    );
    let data = &events[2]["data"];
    assert_eq!(
        (&data["status"], &data["counts"]),
        (&json!("complete"), &json!({ "paid": 2 }))
    );
    bank.get(
        &bank.root_key,
        &format!("/v1/payment-files/{}", json_str(&data["import_id"])),
    )
    .await
    .ok();
    assert_eq!(types(&existing(&bank, &reader, "").await), ["transfer.booked"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_scheduled_hold_is_not_reported_as_moved_money() {
    let bank = Bank::with_accounts().await;
    let due = SystemTime::UNIX_EPOCH.elapsed().unwrap() + Duration::from_millis(100);
    let fields = json!({ "flags": ["pending"], "not_before": due.as_nanos().to_string() });
    assert_eq!(
        bank.book(&bank.root_key, &[transfer(1, 1, 2, 5, fields)]).await,
        "created"
    );
    assert_eq!(
        types(&follow(&bank, &bank.root_key, "", 1).await),
        ["hold.placed"]
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn changes_of_accounts_are_events_for_those_who_ask_and_may_know() {
    const TYPES: &str = "types=account.opened,account.renamed,account.closed,account.frozen,hold.placed";
    let bank = Bank::empty().await;
    let key = &bank.root_key;
    import_list(&bank, LISTED).await;
    let accounts = json!({ "accounts": [
        { "id": 1, "currency": "EUR", "code": 10, "customer": 7 },
        { "id": 2, "currency": "EUR", "code": 10 },
        { "id": 3, "currency": "EUR", "code": 77 },
    ] });
    for _ in 0..2 {
        bank.post(key, "/v1/accounts", accounts.clone()).await.ok();
    }
    let closing = transfer(1, 2, 1, 0, json!({ "flags": ["pending", "closing_debit"] }));
    assert_eq!(bank.book(key, &[closing]).await, "created");
    for label in [
        json!({ "name": "Ann" }),
        json!({ "name": "Ann" }),
        json!({ "name": "Ann", "aliases": ["users:7"] }),
        json!({ "name": LISTED }),
    ] {
        bank.put(key, "/v1/accounts/1/label", label).await.ok();
    }
    for subject in ["accounts/3", "customers/7"] {
        let path = format!("/v1/{subject}/freeze");
        bank.post(key, &path, json!({ "reason": "order" })).await.ok();
    }
    assert_eq!(types(&existing(&bank, key, "").await), ["hold.placed"]);

    // Pages of one event put a cursor between the two events of the hold.
    let read = async |key: &str| {
        let (mut lines, mut cursor) = (Vec::new(), String::new());
        loop {
            let path = format!("/v1/events?{TYPES}&limit=1&cursor={cursor}");
            let page = bank.get(key, &path).await.ok();
            for event in page["events"].as_array().unwrap() {
                let (kind, data) = (json_str(&event["type"]), &event["data"]);
                let subject = data.get("customers").unwrap_or(&data["account_ids"]);
                lines.push(format!("{kind} {}", subject[0].as_str().unwrap_or("-")));
            }
            if page["has_more"] == false {
                return lines;
            }
            cursor = json_str(&page["cursor"]).to_owned();
        }
    };
    let mut expected = vec![
        "account.opened 1",
        "account.opened 2",
        "account.opened 3",
        "account.closed 2",
        "hold.placed -",
        "account.renamed 1",
        "account.renamed 1",
        "account.frozen 1",
        "account.frozen 3",
        "account.frozen 7",
    ];
    assert_eq!(read(key).await, expected);

    let freeze = bank.get(key, "/v1/freezes?account_id=1").await.ok();
    assert_ne!(freeze["freezes"][0]["cases"], json!([]));

    let clerk = bank.create_service_account("clerk", &["accountant"]).await;
    bank.set_policies(r#"forbid (principal, action == Action::"listComplianceCases", resource);"#)
        .await;
    let freeze = bank.get(key, "/v1/freezes?account_id=1").await.ok();
    assert_eq!(freeze["freezes"][0]["frozen"], true);
    assert_eq!(freeze["freezes"][0]["cases"], json!([]));
    let refused = bank
        .post(key, "/v1/accounts/1/unfreeze", json!({ "reason": "order" }))
        .await;
    assert_eq!(refused.status, 403);
    expected.retain(|it| *it != "account.frozen 1");
    assert_eq!(read(key).await, expected);
    expected.retain(|it| !it.contains("frozen"));
    assert_eq!(read(&clerk).await, expected);
    let policy =
        r#"forbid (principal == User::"clerk", action, resource) when { context.account.code == 77 };"#;
    bank.set_policies(policy).await;
    expected.retain(|it| *it != "account.opened 3");
    assert_eq!(read(&clerk).await, expected);
}
