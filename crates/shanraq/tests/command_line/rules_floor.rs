//! Tests that both kinds of upgrade refuse a running cluster below the rules floor.

use harness::binary::{CommandOutput, shanraq};
use ledger::RULES_FLOOR;
use serde_json::json;
use std::io::{BufRead as _, BufReader, Write as _};
use std::net::TcpListener;

/// Answers every request with a node's status, and returns its port. No real node of this release serves below the floor.
fn node_under_rules(version: u32) -> u16 {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let port = listener.local_addr().unwrap().port();
    let body = json!({ "height": "7", "rules_version": version }).to_string();
    let length = body.len();
    let response = format!("HTTP/1.1 200 OK\r\nconnection: close\r\ncontent-length: {length}\r\n\r\n{body}");
    std::thread::spawn(move || {
        for stream in listener.incoming().flatten() {
            let mut head = BufReader::new(&stream).lines().map_while(Result::ok);
            if head.any(|line| line.is_empty()) {
                _ = (&stream).write_all(response.as_bytes());
            }
        }
    });
    port
}

#[track_caller]
fn assert_refused(output: &CommandOutput, step: &str) {
    assert_ne!(output.code, 0, "{output:?}");
    for part in ["CLU-0007", &format!("needs version {RULES_FLOOR}"), step] {
        assert!(output.stderr.contains(part), "{part:?} is not in {output:?}");
    }
}

#[test]
#[ignore = "slow: runs the binary"]
fn cluster_upgrade_refuses_a_cluster_below_the_floor() {
    let folder = tempfile::tempdir().unwrap();
    let (file, port) = (
        folder.path().join("cluster.toml"),
        node_under_rules(RULES_FLOOR - 1),
    );
    let topology = format!(
        "name = 'bank'\n[durability]\nmode = 'local'\n[ports]\nnode = {port}\n\
         [[hosts]]\nname = 'h1'\naddress = '127.0.0.1'\nroles = ['etcd', 'postgres', 'node']\n"
    );
    std::fs::write(&file, topology).unwrap();
    let mut upgrade = shanraq();
    upgrade.args(["cluster", "upgrade", "--dry-run", "--accept-changes"]);
    upgrade
        .args(["--program", harness::binary::path(), "--topology"])
        .arg(file);
    assert_refused(
        &CommandOutput::capture(&mut upgrade),
        "`shanraq cluster activate`",
    );
}

#[test]
#[ignore = "slow: runs the binary"]
fn the_helm_hook_refuses_only_a_cluster_below_the_floor() {
    let check = |version: u32| {
        let (keys, work) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
        // The hook asks only the pods whose address is recorded.
        let record = json!({ "addresses": { "node-0": "127.0.0.1" } });
        std::fs::write(keys.path().join("record.json"), record.to_string()).unwrap();
        let pods = ["etcd", "postgres", "node"].into_iter().flat_map(|role| {
            (0..3).map(move |number| json!({ "name": format!("{role}-{number}"), "roles": [role], "memory_mb": 512, "disk_gb": 8 }))
        });
        let topology = json!({
            "name": "shanraq",
            "kubernetes": { "image": "shanraq:1" },
            "ports": { "node": node_under_rules(version) },
            "hosts": Vec::from_iter(pods),
        });
        let mut hook = shanraq();
        hook.args([
            "cluster",
            "helm",
            "check",
            "--accept-changes",
            "--topology",
            &topology.to_string(),
        ]);
        hook.arg("--keys").arg(keys.path());
        CommandOutput::capture(hook.arg("--work-directory").arg(work.path()))
    };
    assert_refused(
        &check(RULES_FLOOR - 1),
        &format!("set rulesVersion to {RULES_FLOOR}"),
    );
    let accepted = check(RULES_FLOOR);
    assert_eq!(accepted.code, 0, "{accepted:?}");
}
