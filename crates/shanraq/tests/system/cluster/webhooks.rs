//! Webhook delivery across failovers.

use super::{Acknowledgements, Cluster, post_with_retry, send_transfers};
use crate::support::endpoint::Endpoint;
use crate::support::mail::wait_until;
use serde_json::json;
use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};
use std::sync::Mutex;
use std::sync::atomic::{AtomicBool, Ordering};

#[test]
#[ignore = "needs root and the cluster's services"]
fn no_event_is_missed_across_a_killed_writer_a_killed_primary_and_a_dead_endpoint() {
    let (cluster, steady, failing) = (Cluster::start(), Endpoint::listen(), Endpoint::listen());
    let file = cluster.path().join("cluster.toml");
    let table = format!("\n[webhooks]\nallow = {:?}\n", [&steady.origin, &failing.origin]);
    std::fs::write(&file, std::fs::read_to_string(&file).unwrap() + &table).unwrap();
    let applied = cluster.command("apply", &[]);
    assert!(applied.status.success(), "{applied:?}");
    let accounts = [1, 2].map(|id| json!({ "id": id, "ledger": 1, "code": 10 }));
    post_with_retry(&cluster, "/v1/accounts", &json!({ "accounts": accounts }));
    for endpoint in [&steady, &failing] {
        post_with_retry(&cluster, "/v1/webhooks", &json!({ "url": endpoint.origin }));
    }
    let (acks, stop) = (Mutex::new(Acknowledgements::default()), AtomicBool::new(false));
    let wait_for_deliveries = || {
        let before = steady.transfer_ids().len();
        wait_until("delivery continues", || {
            (steady.transfer_ids().len() > before + 50).then_some(())
        });
    };
    std::thread::scope(|scope| {
        scope.spawn(|| send_transfers(&cluster, 0, &acks, &stop));
        let faults_result = catch_unwind(AssertUnwindSafe(|| {
            wait_for_deliveries();
            failing.respond_with("502 Bad Gateway");
            for (role, process) in [("writer", "node"), ("primary", "postgres")] {
                cluster.kill_on_role(role, process);
                wait_for_deliveries();
            }
        }));
        stop.store(true, Ordering::Release);
        faults_result.unwrap_or_else(|panic| resume_unwind(panic));
    });
    failing.respond_with("200 OK");
    post_with_retry(&cluster, "/v1/webhooks/2/test", &json!({}));
    let acknowledged: Vec<u128> = acks
        .into_inner()
        .unwrap()
        .ids
        .into_iter()
        .map(u128::from)
        .collect();
    for endpoint in [steady, failing] {
        assert_eq!(
            endpoint.wait_for_transfer(*acknowledged.last().unwrap()),
            acknowledged
        );
        let repeats = endpoint.transfer_ids().len() - acknowledged.len();
        eprintln!("{} events arrived, and {repeats} repeats", acknowledged.len());
    }
}
