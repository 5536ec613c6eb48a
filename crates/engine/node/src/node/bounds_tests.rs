//! Tests for changing limits while requests are blocked by them.

use super::Node;
use crate::{BackpressureLimits, NodeOptions, Request, RequestBody};
use ledger::{AccountId, ActorId};
use std::sync::atomic::Ordering;
use std::time::Duration;

/// A request too large to be admitted while the index is behind.
fn large_create_accounts_request() -> Request {
    let account = fixtures::account;
    Request {
        actor: ActorId(0),
        body: RequestBody::CreateAccounts(fixtures::events((7..5_007).map(account).collect())),
        deadline: None,
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn raising_a_limit_releases_deferred_writes_immediately() {
    let directory = tempfile::tempdir().unwrap();
    let options = NodeOptions {
        disk_reserve_bytes: 0,
        ..NodeOptions::new(directory.path())
    };
    let node = Node::open(&options, |_, _| {}).unwrap();
    let lag = options.index_lag_rows_max + 5;
    node.inner.shared.index_lag_rows.fetch_add(lag, Ordering::Relaxed);
    let mut text = metrics::Exposition::default();
    node.write_metrics(&mut text);
    let line = format!("\nshanraq_index_lag_rows {lag}\n");
    assert!(text.into_text().contains(&line));
    let deferred_reply = node.submit(large_create_accounts_request()).unwrap();
    // The second reply comes from a sequencer step after the one that collected the write.
    for _ in 0..2 {
        assert!(node.accounts(vec![AccountId(7)]).await.unwrap().is_empty());
    }
    node.set_limits(&BackpressureLimits {
        index_lag_rows_max: u64::MAX,
        slow_block_ms: 100,
        ..BackpressureLimits::from_options(&options)
    });
    let reply = tokio::time::timeout(Duration::from_secs(60), deferred_reply).await;
    reply.expect("the deferred write is retried").unwrap().unwrap();
    tokio::task::block_in_place(|| node.stop());
}
