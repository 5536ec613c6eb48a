//! A capture does the same work however many came before it.

use crate::orders::get;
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
    let (mut queries, mut event_queries) = (Vec::new(), Vec::new());
    for id in 100..350 {
        let is_watched = !(102..345).contains(&id);
        let cursor = match is_watched {
            true => Some(get(&bank, "events?cursor=now").await["cursor"].take()),
            false => None,
        };
        let before = bank.server.node.history_query_count();
        assert_eq!(capture(id).await, "201 booked");
        let after = bank.server.node.history_query_count();
        queries.push(after - before);
        if let Some(cursor) = cursor {
            let cursor = cursor.as_str().unwrap();
            let path = format!("events?types=transaction.updated&wait=10&cursor={cursor}");
            let page = get(&bank, &path).await;
            event_queries.push(bank.server.node.history_query_count() - after);
            let last = page["events"].as_array().unwrap().last().unwrap();
            let (totals, captured) = (&last["data"]["transaction"]["totals"][0], 3 * (id - 99));
            assert_eq!(totals["captured"], captured.to_string());
            assert_eq!(totals["held"], (3_000 - captured).to_string());
        }
    }
    // A background job can add queries of its own to any one capture.
    let late = *queries[240..].iter().min().unwrap();
    assert!(2 * late <= 3 * queries[0], "{queries:?}");
    // The second capture is the first that posts a renewal.
    let late = *event_queries[2..].iter().min().unwrap();
    assert!(2 * late <= 3 * event_queries[1], "{event_queries:?}");

    assert_eq!(capture(350).await, "400 /final");
    assert_eq!(capture(101).await, "200 booked");
    assert_eq!(bank.credits_posted(2).await, 250);
}
