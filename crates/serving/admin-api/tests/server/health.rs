//! Deep health checks against a real node: each component is broken in turn and must be named in the
//! response.

use crate::connections::start_member_with_unknown_lag;
use crate::support::Server;
use ledger::TimestampNs;
use node::{MemberAddress, SystemClock, WriterLocation};
use std::os::unix::fs::FileExt;
use std::time::{Duration, Instant};
use tonic::transport::Channel;
use tonic_health::pb::HealthCheckRequest;
use tonic_health::pb::health_check_response::ServingStatus;
use tonic_health::pb::health_client::HealthClient;

const TEST_TIMEOUT: Duration = Duration::from_secs(60);

/// Waits until the deep health detail differs from `previous_detail`, and returns it. It is empty if the node is
/// healthy.
async fn wait_for_change(server: &Server, previous_detail: &str) -> String {
    let deadline = Instant::now() + TEST_TIMEOUT;
    loop {
        let response = server.get("/healthz/deep").await;
        let detail = match response.status {
            200 => String::new(),
            _ => {
                let problem = response.problem(503);
                assert_eq!(problem["code"], "API-0027", "{problem}");
                problem["detail"].as_str().unwrap().to_owned()
            }
        };
        if detail != previous_detail {
            return detail;
        }
        assert!(
            Instant::now() < deadline,
            "the health detail is still: {previous_detail}"
        );
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
}

/// Toggles a bit in the header of the journal's last block, which occupies exactly one page. A second call
/// restores it.
fn flip_last_block_bit(server: &Server) {
    let segments = std::fs::read_dir(server.directory().join("journal")).unwrap();
    let mut segments: Vec<_> = segments.map(|entry| entry.unwrap().path()).collect();
    segments.retain(|path| path.extension().is_some_and(|it| it == "segment"));
    segments.sort();
    let target = segments.iter().rev().find_map(|path| {
        let bytes = std::fs::read(path).unwrap();
        let last_nonzero = bytes.iter().rposition(|byte| *byte != 0)?;
        let offset = last_nonzero - last_nonzero % 4_096 + 40;
        Some((path, offset, bytes[offset]))
    });
    let (path, offset, byte) = target.expect("the journal is not empty");
    let file = std::fs::OpenOptions::new().write(true).open(path).unwrap();
    file.write_all_at(&[byte ^ 0x80], offset as u64).unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn deep_health_names_a_failed_disk_clock_chain_or_key_file() {
    let server = Server::start().await;
    let account = r#"{"accounts":[{"id":1,"ledger":7,"code":1}]}"#;
    server.post("/v1/accounts", account).await.ok();
    assert_eq!(wait_for_change(&server, "nothing yet").await, "");
    let endpoint = Channel::from_shared(format!("http://{}", server.address)).unwrap();
    let mut grpc = HealthClient::new(endpoint.connect().await.unwrap());
    let deep_request = || HealthCheckRequest {
        service: "deep".to_owned(),
    };
    let mut statuses = grpc.watch(deep_request()).await.unwrap().into_inner();
    assert_eq!(
        statuses.message().await.unwrap().unwrap().status(),
        ServingStatus::Serving
    );

    let probe_path = server.directory().join("health-probe");
    std::fs::create_dir(&probe_path).unwrap();
    let detail = wait_for_change(&server, "").await;
    assert!(detail.contains("disk: "), "{detail}");
    assert_eq!(
        grpc.check(deep_request()).await.unwrap().get_ref().status(),
        ServingStatus::NotServing
    );
    assert_eq!(
        statuses.message().await.unwrap().unwrap().status(),
        ServingStatus::NotServing
    );
    std::fs::remove_dir(&probe_path).unwrap();
    assert_eq!(wait_for_change(&server, &detail).await, "");

    let key_file = server.directory().join("keys");
    let original = std::fs::read(&key_file).unwrap();
    std::fs::write(&key_file, "nonsense").unwrap();
    let detail = wait_for_change(&server, "").await;
    assert!(detail.contains("keys: "), "{detail}");
    std::fs::write(&key_file, original).unwrap();
    assert_eq!(wait_for_change(&server, &detail).await, "");

    // The two checks notice the damage, and its repair, at different times.
    flip_last_block_bit(&server);
    let mut detail = String::new();
    while !(detail.contains("chain: ") && detail.contains("journal: ")) {
        detail = wait_for_change(&server, &detail).await;
    }
    flip_last_block_bit(&server);
    while !detail.is_empty() {
        detail = wait_for_change(&server, &detail).await;
    }

    let hour_ns = 3_600_000_000_000;
    let an_hour_ago = TimestampNs(SystemClock::wall_clock_now().0 - hour_ns);
    server.node.clock().reset(Some(an_hour_ago));
    let detail = wait_for_change(&server, "").await;
    assert!(detail.contains("clock: "), "{detail}");
}

#[tokio::test(flavor = "multi_thread")]
async fn deep_health_of_a_follower_reports_an_unknown_lag() {
    let unreachable = MemberAddress {
        name: "writer".to_owned(),
        api: "127.0.0.1:1".to_owned(),
        peer: None,
    };
    let follower = start_member_with_unknown_lag(WriterLocation::Remote(unreachable)).await;
    let detail = wait_for_change(&follower, "").await;
    assert!(detail.contains("lag: ") && detail.contains("unknown"), "{detail}");
}
