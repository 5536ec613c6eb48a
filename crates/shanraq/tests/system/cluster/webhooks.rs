//! Webhook delivery across failovers.

use super::Cluster;
use harness::endpoint::Endpoint;
use harness::load::post_with_retry;
use harness::wait::wait_with_backoff;
use serde_json::json;

#[test]
#[ignore = "needs root and the cluster's services"]
fn no_event_is_missed_across_a_killed_writer_a_killed_primary_and_a_dead_endpoint() {
    let (cluster, steady, failing) = (Cluster::start(), Endpoint::listen(), Endpoint::listen());
    let file = cluster.path().join("cluster.toml");
    let table = format!("\n[webhooks]\nallow = {:?}\n", [&steady.origin, &failing.origin]);
    std::fs::write(&file, std::fs::read_to_string(&file).unwrap() + &table).unwrap();
    let applied = cluster.run("apply", &[]);
    assert!(applied.status.success(), "{applied:?}");
    for endpoint in [&steady, &failing] {
        post_with_retry(
            &cluster.routes(),
            "/v1/webhooks",
            &json!({ "url": endpoint.origin }),
        );
    }
    let load = cluster.start_load(1);
    let wait_for_deliveries = || {
        let before = steady.transfer_ids().len();
        wait_with_backoff("delivery continues", || {
            (steady.transfer_ids().len() > before + 50).then_some(())
        });
    };
    wait_for_deliveries();
    failing.respond_with("502 Bad Gateway");
    for (role, process) in [("writer", "node"), ("primary", "postgres")] {
        cluster.kill_on_role(role, process);
        wait_for_deliveries();
    }
    let acknowledged = load.stop_and_verify();
    failing.respond_with("200 OK");
    post_with_retry(&cluster.routes(), "/v1/webhooks/2/test", &json!({}));
    for endpoint in [steady, failing] {
        assert_eq!(
            endpoint.wait_for_transfer(*acknowledged.last().unwrap()),
            acknowledged
        );
        let repeats = endpoint.transfer_ids().len() - acknowledged.len();
        eprintln!("{} events arrived, and {repeats} repeats", acknowledged.len());
    }
}
