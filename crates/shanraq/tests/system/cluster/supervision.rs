//! Checks the output of `cluster up`, and its supervision after a kill, on the cluster of `cluster.rs`.

use super::Cluster;
use harness::deadlines::OutputWithTimeout as _;
use serde_json::Value;
use std::fs::{self};
use std::process::Command;

/// Requests each address as its purpose suggests.
pub fn assert_every_address_responds(address_lines: &[String]) {
    for purpose in [
        " alerts ",
        " Prometheus ",
        " metrics ",
        " login ",
        " pooled reads ",
    ] {
        assert!(
            address_lines.iter().any(|line| line.contains(purpose)),
            "{purpose}: {address_lines:?}"
        );
    }
    for line in address_lines {
        let words: Vec<&str> = line.split_whitespace().collect();
        let address = *words.iter().find(|word| word.contains(':')).unwrap();
        let fetch = |url: &str| {
            let mut curl = Command::new("curl");
            // On a busy machine, a load balancer may briefly reject requests.
            curl.args([
                "-sS",
                "--fail",
                "--location",
                "--retry",
                "8",
                "--noproxy",
                "*",
                url,
            ]);
            curl.output_with_timeout()
        };
        let (output, expected) = match words[1] {
            "alerts" => (fetch(address), "/style.css"),
            "Prometheus" => (fetch(address), "<title>Prometheus"),
            "metrics" => (fetch(address), "haproxy_"),
            "login" => (fetch(address), "<form"),
            "API" => (fetch(&format!("http://{address}/openapi.json")), "/v1/transfers"),
            "primary" | "replicas" | "pooled" => {
                let (host, port) = address.split_once(':').unwrap();
                let script = "until pg_isready --host \"$0\" --port \"$1\"; do sleep 0.1; done";
                let ready = Command::new("sh")
                    .args(["-c", script, host, port])
                    .output_with_timeout();
                (ready, "accepting connections")
            }
            _ => panic!("this test does not know how to request {line}"),
        };
        let response = String::from_utf8_lossy(&output.stdout);
        assert!(
            output.status.success() && response.contains(expected),
            "{line}: {output:?}"
        );
    }
}

/// Returns the ids of the processes that only a supervisor restarts. A node or PostgreSQL may also restart on
/// a busy machine.
fn process_ids(status: &Value) -> Vec<i64> {
    let hosts = status["hosts"].as_array().unwrap().iter();
    let processes = hosts.flat_map(|host| host["processes"].as_array().unwrap());
    let supervised = processes.filter(|it| {
        ["etcd", "patroni", "pgbouncer"]
            .iter()
            .any(|kind| it["process"] == *kind)
    });
    supervised.map(|it| it["process_id"].as_i64().unwrap()).collect()
}

fn kill_supervisor(cluster: &Cluster) {
    let table = fs::read(cluster.path().join("run/processes.json")).unwrap();
    let table: Value = serde_json::from_slice(&table).unwrap();
    let id = table["supervisor"]["process_id"].as_i64().unwrap();
    let id = rustix::process::Pid::from_raw(id.try_into().unwrap()).unwrap();
    rustix::process::kill_process(id, rustix::process::Signal::KILL).unwrap();
    cluster.wait_for_status("without a supervisor", |status| status["supervised"] == false);
}

/// Asserts that each way of running `cluster up` adopts the processes of a killed supervisor, and restarts
/// them when they exit.
pub fn assert_resumes_after_kill(cluster: &mut Cluster) {
    let original_ids = process_ids(&cluster.status());
    kill_supervisor(cluster);
    cluster.running.close_supervisor();
    let timed_out = cluster.run("up", &["--detach", "--within-seconds", "0"]);
    let stderr = String::from_utf8_lossy(&timed_out.stderr);
    assert!(
        !timed_out.status.success() && stderr.contains("CLU-0009"),
        "{timed_out:?}"
    );
    let log = cluster.path().join("run/supervisor.log");
    cluster.wait_for_status("reported after the time limit", |_| {
        fs::read_to_string(&log).unwrap().contains("healthy after ")
    });

    kill_supervisor(cluster);
    let detached = cluster.run("up", &["--detach"]);
    let stdout = String::from_utf8_lossy(&detached.stdout);
    assert!(
        detached.status.success() && stdout.contains(" login "),
        "{detached:?}"
    );

    kill_supervisor(cluster);
    cluster.running.up(&[]);
    assert_eq!(
        process_ids(&cluster.status()),
        original_ids,
        "nothing was restarted"
    );
    cluster.kill_on_host("h1", "pgbouncer");
}
