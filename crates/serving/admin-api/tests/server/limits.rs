//! Fairness between callers of an overloaded node, and detection of brute-force and enumeration attempts.

use crate::access::{accounts_body, create_service_account, enable_authentication, send_as, transfer_body};
use crate::support::Server;
use api::ApiConfig;
use serde_json::{Value, json};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

/// The number of transfers in each flooding request. The queue fills only if requests decode faster than they commit.
const FLOOD_BATCH_SIZE: u32 = 100;
/// The number of rejections after which the flood stops.
const REJECTIONS_TO_STOP: usize = 10;

#[tokio::test(flavor = "multi_thread", worker_threads = 12)]
async fn a_flooding_key_is_rejected_and_a_light_client_never_is() {
    let limit_queue = |options: &mut node::NodeOptions| options.queue_events_max = FLOOD_BATCH_SIZE as usize;
    let server = Arc::new(Server::start_with(ApiConfig::default(), limit_queue).await);
    let root_key = enable_authentication(&server).await;
    send_as(&server, &root_key, "POST", "/v1/accounts", accounts_body(1))
        .await
        .ok();
    let flooding_key = create_service_account(&server, &root_key, "heavy", &["teller"]).await;
    let light_key = create_service_account(&server, &root_key, "light", &["teller"]).await;
    let rejections = Arc::new(AtomicUsize::new(0));
    let floods: Vec<_> = (1..=12)
        .map(|flood| {
            let (server, flooding_key, rejections) =
                (server.clone(), flooding_key.clone(), rejections.clone());
            let event_at = |index| transfer_body(flood * 100_000 + index, 1, 1)["transfers"][0].clone();
            let batch = json!({ "transfers": (0..FLOOD_BATCH_SIZE).map(event_at).collect::<Vec<Value>>() });
            tokio::spawn(async move {
                while rejections.load(Ordering::Relaxed) < REJECTIONS_TO_STOP {
                    let response =
                        send_as(&server, &flooding_key, "POST", "/v1/transfers", batch.clone()).await;
                    match response.status {
                        429 => rejections.fetch_add(1, Ordering::Relaxed),
                        _ => response.ok().as_object().map_or(0, |_| 0),
                    };
                }
            })
        })
        .collect();
    let mut transfer_id = 0;
    while rejections.load(Ordering::Relaxed) < REJECTIONS_TO_STOP {
        transfer_id += 1;
        let response = send_as(
            &server,
            &light_key,
            "POST",
            "/v1/transfers",
            transfer_body(transfer_id, 1, 1),
        )
        .await;
        assert_eq!(response.ok()["results"][0]["result"], "created");
    }
    for flood in floods {
        flood.await.unwrap();
    }
}

/// A rule's metrics: the number of detections and the number of rejected requests.
async fn abuse_counts(server: &Server, root_key: &str, rule: &str) -> (u64, u64) {
    let metrics = send_as(server, root_key, "GET", "/metrics", Value::Null).await;
    let count = |name: &str| {
        let series = format!("shanraq_guard_{name}_total{{what=\"{rule}\"}} ");
        let value = metrics.text().lines().find_map(|line| line.strip_prefix(&series));
        value.expect("the series is always exported").parse().unwrap()
    };
    (count("noticed"), count("refused"))
}

#[tokio::test(flavor = "multi_thread")]
async fn key_brute_force_is_blocked_but_valid_keys_from_that_network_work() {
    let server = Server::start().await;
    let root_key = enable_authentication(&server).await;
    // Change one character, so that no guess is the real key.
    let changed_digit = if root_key.as_bytes()[root_key.len() - 4] == b'0' {
        1
    } else {
        0
    };
    let guess = |number: usize| format!("{}{changed_digit}{number:03}", &root_key[..root_key.len() - 4]);
    for _ in 0..50 {
        let response = send_as(&server, &guess(0), "GET", "/v1/ledgers", Value::Null).await;
        assert_eq!(
            response.problem(401)["code"],
            "API-0018",
            "retrying one old key is not brute force"
        );
    }
    let mut statuses = Vec::new();
    for number in 0..30 {
        let response = send_as(&server, &guess(number), "GET", "/v1/ledgers", Value::Null).await;
        statuses.push(response.status);
    }
    assert_eq!(statuses.iter().filter(|status| **status == 401).count(), 20);
    assert_eq!(statuses[20..], [429; 10]);
    send_as(&server, &root_key, "GET", "/v1/ledgers", Value::Null)
        .await
        .ok();
    assert_eq!(abuse_counts(&server, &root_key, "key_guessing").await, (1, 10));
}

#[tokio::test(flavor = "multi_thread")]
async fn id_probing_blocks_reads_but_a_migration_continues() {
    let server = Server::start().await;
    let root_key = enable_authentication(&server).await;
    let prober_key = create_service_account(&server, &root_key, "prober", &["viewer"]).await;
    let ids = |batch: u32| (0..8_000).map(move |index| (batch * 8_000 + index + 1_000).to_string());
    let mut statuses = Vec::new();
    for batch in 0..5 {
        let lookup = json!({ "ids": ids(batch).collect::<Vec<_>>() });
        let response = send_as(
            &server,
            &prober_key,
            "POST",
            "/v1/accounts/lookup",
            lookup.clone(),
        )
        .await;
        statuses.push(response.status);
        send_as(&server, &root_key, "POST", "/v1/accounts/lookup", lookup)
            .await
            .ok();
        let account = |id| json!({ "id": id, "ledger": 1, "code": 1 });
        let new_accounts = json!({ "accounts": ids(batch + 10).map(account).collect::<Vec<_>>() });
        send_as(&server, &root_key, "POST", "/v1/accounts", new_accounts)
            .await
            .ok();
    }
    assert_eq!(statuses, [200, 200, 200, 429, 429]);
    assert_eq!(abuse_counts(&server, &root_key, "id_probing").await, (1, 2));
}
