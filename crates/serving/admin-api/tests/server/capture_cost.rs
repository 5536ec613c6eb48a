//! A capture does the same work however many came before it.

use crate::single_transfers::{WALLET, bank_with_wallet};
use crate::transactions::{post, transaction};
use serde_json::json;

#[tokio::test(flavor = "multi_thread")]
async fn the_last_allowed_capture_queries_the_index_about_as_often_as_the_first() {
    let bank = bank_with_wallet().await;
    let mut order = transaction(7, &[(1, -3_000), (2, 1_000), (3, 1_000), (WALLET, 1_000)]);
    order["pending"] = json!(true);
    assert_eq!(post(&bank, "transactions", order).await, "200 committed");
    let capture = |id: u32| {
        let body = json!({ "id": id, "amount": 3, "final": false });
        post(&bank, "transactions/7/capture", body)
    };
    let mut queries = Vec::new();
    for id in 100..350 {
        let before = bank.server.node.history_query_count();
        assert_eq!(capture(id).await, "201 booked");
        queries.push(bank.server.node.history_query_count() - before);
    }
    // A background job can add queries of its own to any one capture.
    let late = *queries[240..].iter().min().unwrap();
    assert!(2 * late <= 3 * queries[0], "{queries:?}");

    assert_eq!(capture(350).await, "400 /final");
    assert_eq!(capture(101).await, "200 booked");
    assert_eq!(bank.credits_posted(2).await, 250);
}
