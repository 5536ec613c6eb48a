//! Audit records, proofs and receipts, and who may read them.

use super::bank::{Bank, transfer, wire_transfer};
use crate::login::{json_str, log_in};
use evidence::proof::{Claim, open_excerpt};
use serde_json::{Value, json};
use std::time::{Duration, Instant};
use transparency::{ProofFile, VerifierKey};

async fn audited_bank() -> (Bank, VerifierKey) {
    let bank = Bank::with_accounts().await;
    let status = bank
        .put(&bank.root_key, "/v1/audit", json!({ "enabled": true }))
        .await
        .ok();
    (bank, json_str(&status["key"]).parse().unwrap())
}

/// Polls a list until it has at least `count` items.
async fn wait_for_items(bank: &Bank, key: &str, path: &str, field: &str, count: usize) -> Vec<Value> {
    let started = Instant::now();
    loop {
        let items = bank.get(key, path).await.ok()[field].as_array().unwrap().clone();
        if items.len() >= count {
            return items;
        }
        assert!(started.elapsed() < Duration::from_secs(60), "{path}: {items:?}");
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
}

async fn records(bank: &Bank, filters: &str, count: usize) -> Vec<Value> {
    wait_for_items(
        bank,
        &bank.root_key,
        &format!("/v1/audit/records?{filters}"),
        "records",
        count,
    )
    .await
}

fn brief(record: &Value) -> String {
    let subjects = record["subjects"].as_array().unwrap().iter();
    let subjects: String = subjects
        .map(|it| format!(" {}:{}", json_str(&it["kind"]), json_str(&it["id"])))
        .collect();
    format!(
        "{} {}{subjects}",
        json_str(&record["operation"]),
        json_str(&record["outcome"])
    )
}

#[tokio::test(flavor = "multi_thread")]
async fn writes_reads_and_refusals_are_recorded_with_ids_but_without_search_terms() {
    let (bank, _) = audited_bank().await;
    let key = bank.create_service_account("till", &["teller"]).await;
    bank.put(
        &bank.root_key,
        "/v1/accounts/3/label",
        json!({ "name": "Marked Name" }),
    )
    .await
    .ok();
    bank.book(&key, &[transfer(7, 1, 2, 5, json!({}))]).await;
    let mut stream = bank.open_submit_stream(&key).await.unwrap();
    stream.book(wire_transfer(8, 1, 2, 5)).await;
    bank.get(&key, "/v1/accounts/2").await.ok();
    bank.get(&key, "/v1/accounts/99").await.problem(404);
    bank.post(&key, "/v1/accounts/search", json!({ "query": "Marked" }))
        .await
        .ok();
    bank.get(&key, "/healthz").await.ok();
    bank.get(&key, "/status").await.problem(403);

    let found = records(&bank, &format!("credential={}", &key[4..16]), 6).await;
    let expected = [
        "status API-0019",
        "searchAccounts ok account:3",
        "getAccount API-0007 account:99",
        "getAccount ok account:2",
        "submit ok transfer:8 account:1 account:2",
        "createTransfers ok transfer:7 account:1 account:2",
    ];
    assert_eq!(found.iter().map(brief).collect::<Vec<_>>(), expected);
    assert!(
        found
            .iter()
            .all(|it| it["user"] == "till" && it["address"] == "127.0.0.1")
    );
    assert_eq!(records(&bank, "user=till&refused=true", 2).await.len(), 2);
    let about_till = records(&bank, "user=till&operation=createActor", 1).await;
    assert_eq!(
        (&about_till[0]["user"], brief(&about_till[0])),
        (&json!("root"), "createActor ok user:till".into())
    );

    let (mut paged, mut page) = (Vec::new(), Some(String::new()));
    while let Some(token) = page {
        let path = format!(
            "/v1/audit/records?credential={}&limit=4&page={token}",
            &key[4..16]
        );
        let response = bank.get(&bank.root_key, &path).await.ok();
        paged.extend(response["records"].as_array().unwrap().clone());
        page = response["next"].as_str().map(str::to_owned);
    }
    assert_eq!(paged, found);

    for filter in ["transfer", "account", "user", "operation", "from", "refused"] {
        let path = format!("/v1/audit/records?{filter}=");
        let response = bank.get(&bank.root_key, &path).await;
        assert_eq!(response.status, 400, "an empty `{filter}` is refused");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn failed_logins_are_counted_without_their_names_and_open_a_case() {
    let (bank, _) = audited_bank().await;
    for attempt in 0..20 {
        assert_ne!(
            log_in(
                &bank.server,
                &format!("guess{attempt}"),
                "wrong password",
                json!({})
            )
            .await
            .status,
            200
        );
        bank.server.get("/v1/accounts/1").await;
    }
    let found = records(&bank, "operation=getAccount", 1).await;
    assert!(
        found[0]["user"].is_null() && found[0]["outcome"] == "API-0018",
        "{found:?}"
    );
    let cases = wait_for_items(&bank, &bank.root_key, "/v1/cases", "cases", 1).await;
    assert_eq!(
        [&cases[0]["kind"], &cases[0]["subject"]],
        ["password_guessing", "127.0.0.1/32"]
    );
    assert!(
        records(&bank, "operation=login", 1)
            .await
            .iter()
            .all(|it| it["subjects"] == json!([]))
    );
    let metrics = bank.get(&bank.root_key, "/metrics").await;
    assert!(
        metrics
            .text()
            .contains("shanraq_open_cases{kind=\"password_guessing\"} 1")
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn every_position_in_a_request_and_an_imported_transfer_can_be_proved() {
    let bank = Bank::with_accounts().await;
    let accounts = [21, 22].map(|id| json!({ "id": id, "ledger": 840, "code": 10 }));
    bank.post(&bank.root_key, "/v1/accounts", json!({ "accounts": accounts }))
        .await
        .ok();
    let imported_at = node::SystemClock::wall_clock_now().0;
    for id in 1..=6 {
        bank.put(
            &bank.root_key,
            "/v1/ledgers/1",
            json!({ "scale": 0, "name": format!("a block without transfers, {id}") }),
        )
        .await
        .ok();
        let fields = json!({ "flags": ["imported"], "timestamp": (imported_at + id as u64).to_string() });
        assert_eq!(
            bank.book(&bank.root_key, &[transfer(id, 21, 22, id, fields)])
                .await,
            "created"
        );
    }
    let status = bank
        .put(&bank.root_key, "/v1/audit", json!({ "enabled": true }))
        .await
        .ok();
    let key: VerifierKey = json_str(&status["key"]).parse().unwrap();
    let batch: Vec<Value> = (100..300).map(|id| transfer(id, 1, 2, id, json!({}))).collect();
    bank.book(&bank.root_key, &batch).await;
    for id in (1..=6).chain([100, 163, 164, 291, 292, 299]) {
        let response = bank
            .get(&bank.root_key, &format!("/v1/transfers/{id}/proof"))
            .await;
        let proof: ProofFile = response
            .text()
            .parse()
            .unwrap_or_else(|_| panic!("{id}: {}", response.text()));
        let (header, Claim::Transfer(booked)) = open_excerpt(&proof.extra).unwrap() else {
            panic!("the proof of {id} is for a statement");
        };
        assert!(
            proof.includes(&header.hash.0) && proof.checkpoint.is_signed_by(&key),
            "{id}"
        );
        assert_eq!(
            (booked.transfer.id.0, booked.transfer.amount.0, booked.actor.0),
            (id, id, 1)
        );
        for offset in (0..proof.extra.len()).step_by(7) {
            let mut changed = proof.extra.clone();
            changed[offset] ^= 1;
            let opened = open_excerpt(&changed).filter(|(header, _)| proof.includes(&header.hash.0));
            // Only the position of the transfer is not hashed.
            assert!(
                opened.is_none() || (95..104).contains(&offset),
                "byte {offset} of {id}"
            );
        }
    }
    let found = records(&bank, "transfer=250&operation=createTransfers", 1).await;
    assert_eq!(
        (brief(&found[0]), &found[0]["more_subjects"]),
        ("createTransfers ok transfer:100".into(), &json!(199))
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn a_receipt_is_alone_in_its_block_while_others_book() {
    let (bank, key) = audited_bank().await;
    bank.put(
        &bank.root_key,
        "/v1/ledgers/978",
        json!({ "currency": "EUR", "scale": 2 }),
    )
    .await
    .ok();
    let viewer = bank.create_service_account("viewer", &["viewer"]).await;
    let bookings = (1..50).map(async |id| {
        bank.book(&bank.root_key, &[transfer(id, 2, 3, 1, json!({}))])
            .await
    });
    let issue = bank.post(
        &viewer,
        "/v1/accounts/1/statement/receipt?format=csv",
        Value::Null,
    );
    let issued = tokio::join!(futures::future::join_all(bookings), issue).1.ok();
    let proof: ProofFile = json_str(&issued["receipt"]).parse().unwrap();
    let (header, Claim::Statement { digest, salt }) = open_excerpt(&proof.extra).unwrap() else {
        panic!("the receipt is for a transfer");
    };
    assert!(proof.includes(&header.hash.0) && proof.checkpoint.is_signed_by(&key));
    assert_eq!(
        digest,
        evidence::proof::statement_digest(&salt, json_str(&issued["statement"]).as_bytes())
    );
    assert_eq!((header.entry_count, header.event_count), (1, 0));
}

#[tokio::test(flavor = "multi_thread")]
async fn whoever_cannot_read_all_books_gets_no_blocks_proofs_or_ids() {
    let (bank, _) = audited_bank().await;
    bank.book(&bank.root_key, &[transfer(7, 1, 2, 5, json!({}))])
        .await;
    bank.set_policies(r#"forbid (principal == User::"partial", action, resource == Ledger::"840");"#)
        .await;
    let paths = [
        "/v1/audit/blocks?first=1&last=2",
        "/v1/transfers/7/proof",
        "/v1/audit/records?account=1",
        "/v1/audit/records?transfer=7",
    ];
    for (name, role, status) in [
        ("auditor", "auditor", 200),
        ("partial", "auditor", 403),
        ("officer", "security_officer", 403),
        ("teller", "teller", 403),
    ] {
        let key = bank.create_service_account(name, &[role]).await;
        for path in paths {
            assert_eq!(bank.get(&key, path).await.status, status, "{name}: {path}");
        }
        if role != "teller" {
            let found = wait_for_items(
                &bank,
                &key,
                "/v1/audit/records?operation=createTransfers",
                "records",
                1,
            )
            .await;
            assert_eq!(brief(&found[0]).contains("transfer:7"), status == 200, "{name}");
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn records_stay_in_the_spool_until_the_partner_region_holds_them() {
    let (bank, _) = audited_bank().await;
    let node = &bank.server.node;
    node.enable_regions(|| Duration::ZERO);
    let gate = node.release_gate().unwrap();
    let copy_up_to = |copied_height| {
        gate.update(regions::ReleaseState {
            permit_until: Duration::MAX,
            local_until: Duration::MAX,
            copied_height,
            ..Default::default()
        })
    };
    let is_spool_empty = async || {
        bank.get(&bank.root_key, "/metrics")
            .await
            .text()
            .contains("\nshanraq_audit_backlog_bytes 0\n")
    };
    copy_up_to(node.written_head().height.0);
    bank.get(&bank.root_key, "/v1/accounts/2").await.ok();
    harness::wait::eventually_async(async || gate.has_waiters()).await;
    assert!(!is_spool_empty().await);
    copy_up_to(u32::MAX.into());
    harness::wait::eventually_async(is_spool_empty).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_search_by_account_finds_batches_reads_and_events_and_a_revoked_key_keeps_its_owner() {
    let (bank, _) = audited_bank().await;
    let key = bank.create_service_account("till", &["teller"]).await;
    // The second batch begins with a transfer that exists. The third does not touch account 3.
    for (first, rest, last_payee) in [(100, 101, 3), (100, 201, 3), (300, 301, 2)] {
        let ids = std::iter::once(first).chain(rest..rest + 70);
        let mut batch: Vec<Value> = ids.map(|id| transfer(id, 1, 2, 1, json!({}))).collect();
        batch.push(transfer(rest + 70, 1, last_payee, 1, json!({})));
        bank.book(&key, &batch).await;
    }
    for path in ["/v1/transfers/171", "/v1/transfers/170", "/v1/events"] {
        bank.get(&bank.root_key, path).await.ok();
    }
    let id = key[4..16].to_owned();
    bank.apply_access_changes(vec![access_state::Change::EndKey {
        id: id.clone(),
        at: 0,
    }])
    .await;
    assert_eq!(bank.get(&key, "/v1/accounts/1").await.status, 401);

    let refused = records(&bank, "user=till&refused=true", 1).await;
    assert_eq!(json_str(&refused[0]["credential"]), id);
    let found = records(&bank, "account=3", 5).await;
    let operations: Vec<_> = found.iter().map(|it| json_str(&it["operation"])).collect();
    assert_eq!(
        operations,
        [
            "listEvents",
            "getTransfer",
            "createTransfers",
            "createTransfers",
            "createAccounts"
        ]
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn a_search_by_account_finds_requests_that_booked_nothing_or_did_not_name_it() {
    let (bank, _) = audited_bank().await;
    let root = &bank.root_key;
    let hold = transfer(7, 1, 3, 5, json!({ "flags": ["pending"] }));
    let capture = transfer(
        8,
        0,
        0,
        5,
        json!({ "flags": ["post_pending_transfer"], "pending_id": "7" }),
    );
    for it in [hold, capture] {
        assert_eq!(bank.book(root, &[it]).await, "created");
    }
    // Account 13 is in another ledger.
    let mut batch: Vec<Value> = (100..170).map(|id| transfer(id, 1, 2, 1, json!({}))).collect();
    batch.push(transfer(170, 1, 13, 1, json!({})));
    bank.book(root, &batch).await;
    bank.put(root, "/v1/ledgers/978", json!({ "currency": "EUR", "scale": 2 }))
        .await
        .ok();
    assert_eq!(
        bank.get(root, "/v1/accounts/1/statement?format=csv").await.status,
        200
    );
    let legal_hold = json!({ "name": "inquiry", "reason": "A court order", "owner": "112" });
    bank.post(root, "/v1/legal-holds", legal_hold).await.ok();
    let head = bank.server.node.written_head().height.0;
    let mut feed = bank.open_feed(root).await.unwrap();
    while feed.message().await.unwrap().unwrap().height < head {}

    for (filters, count) in [
        ("account=3&operation=createTransfers", 2),
        ("account=2&operation=createTransfers", 1),
        ("account=13&transfer=170&operation=createTransfers", 1),
        ("account=3&operation=getStatement", 1),
        ("account=12&operation=placeLegalHold", 1),
        ("account=3&transfer=8&operation=feed", 1),
        ("account=13&transfer=170&operation=feed", 1),
    ] {
        assert_eq!(records(&bank, filters, count).await.len(), count, "{filters}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn old_records_leave_the_search_unless_a_legal_hold_covers_them() {
    use evidence::record::{Record, SubjectKind};
    let (bank, _) = audited_bank().await;
    let key = &bank.root_key;
    bank.book(key, &[transfer(7, 2, 3, 5, json!({}))]).await;
    let day_ns = 86_400_000_000_000;
    let mut encoded = Vec::new();
    let reads = [
        (31, SubjectKind::Account, 1),
        (31, SubjectKind::Transfer, 7),
        (29, SubjectKind::Account, 11),
    ];
    for (age_days, kind, id) in reads {
        let record = Record {
            time: bank.server.node.ledger_time().0 - age_days * day_ns,
            operation: "viewPast",
            outcome: "ok",
            subjects: vec![(kind, id)].into(),
            ..Record::default()
        };
        record.encode(&mut encoded);
    }
    let dropbox = std::sync::Arc::new(audit::DirectoryDropbox::new(bank.server.node.directory()));
    audit::OfflineLog::new(bank.server.node.keys().clone(), dropbox)
        .store(&encoded)
        .unwrap();
    let height = records(&bank, "operation=viewPast", 3).await[0]["height"].clone();
    let found = async || {
        let records = records(&bank, "operation=viewPast", 0).await;
        records
            .iter()
            .map(|it| json_str(&it["subjects"][0]["id"]))
            .collect::<Vec<_>>()
            .join(" ")
    };
    let block = format!("/v1/audit/blocks?first={0}&last={0}", json_str(&height));
    let exported = bank.get(key, &block).await;
    assert_eq!(exported.status, 200);

    bank.put(key, "/v1/audit", json!({ "search_days": 36_501 }))
        .await
        .problem(400);
    bank.put(key, "/v1/audit", json!({ "search_days": 30 }))
        .await
        .ok();
    assert_eq!(found().await, "11");
    for (mut hold, expected) in [
        (json!({ "account_ids": ["1"] }), "11 1"),
        (json!({ "owner": "103" }), "11 7"),
        (json!({ "everything": true }), "11 7 1"),
    ] {
        (hold["name"], hold["reason"]) = (json!("suit"), json!("order"));
        bank.post(key, "/v1/legal-holds", hold).await.ok();
        assert_eq!(found().await, expected);
        bank.post(key, "/v1/legal-holds/end", json!({ "name": "suit" }))
            .await
            .ok();
    }
    assert_eq!(found().await, "11");
    assert_eq!(bank.get(key, &block).await.body, exported.body);
    bank.put(key, "/v1/audit", json!({ "search_days": 0 })).await.ok();
    assert_eq!(found().await, "11 7 1");
}
