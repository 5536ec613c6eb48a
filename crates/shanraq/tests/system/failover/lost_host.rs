//! Measures the time until another server accepts a commit after the primary's host is lost (refusing or
//! silent), with and without the sentinel. Run it manually: `cargo test -p shanraq manual_lost_host --
//! --ignored --nocapture`.

use crate::system::failover::support::{TIMEOUT, TestCluster};
use local_cluster::ControlAction;
use postgres_failover::{Sentinel, SentinelOptions};
use std::process::{Child, Command};
use std::time::{Duration, Instant};
use topology::HostName;

const ROUNDS: usize = 3;
/// The environment variable that makes a child process act as a host's sentinel.
const HOST_NAME_VAR: &str = "SHANRAQ_TEST_SENTINEL";
const ETCD_ENDPOINTS_VAR: &str = "SHANRAQ_TEST_ETCD";

#[derive(Clone, Copy, Debug)]
enum HostFailure {
    /// All processes are killed, and connections are refused.
    Refusing,
    /// The host is frozen and partitioned.
    Silent,
}

#[test]
#[ignore = "a measurement that takes minutes"]
fn manual_lost_host_with_and_without_the_sentinel() {
    let cluster = TestCluster::start();
    let mut worst = Duration::ZERO;
    for with_sentinel in [true, false] {
        for loss in [HostFailure::Silent, HostFailure::Refusing] {
            let rounds = if with_sentinel { ROUNDS } else { 1 };
            for _ in 0..rounds {
                let failover_time = measure_failover(&cluster, loss, with_sentinel);
                eprintln!(
                    "{loss:?}, sentinel {with_sentinel}: {:.2} s",
                    failover_time.as_secs_f64()
                );
                if with_sentinel {
                    worst = worst.max(failover_time);
                }
            }
        }
    }
    assert!(worst < Duration::from_millis(4_500), "{worst:?}");
}

/// Loses the primary's host once. Returns the time until another server accepts a commit.
fn measure_failover(cluster: &TestCluster, loss: HostFailure, with_sentinel: bool) -> Duration {
    let status = cluster.wait_for_status("healthy", |status| status.healthy);
    cluster.wait_for_quorum();
    cluster.with_etcd(async |etcd| {
        let request = etcd::proto::TxnRequest {
            compare: Vec::new(),
            success: vec![etcd::delete("/shanraq/shanraq/sentinel/damping")],
        };
        etcd.txn("undo the damping", request).await.unwrap();
    });
    let lost_host = status.primary.clone().unwrap();
    let names: Vec<HostName> = status.hosts.iter().map(|host| host.name.clone()).collect();
    let survivors: Vec<&HostName> = names.iter().filter(|name| **name != lost_host).collect();
    eprintln!("lost: {lost_host}, etcd led by {:?}", status.etcd_leader);
    let sentinels = with_sentinel.then(|| Sentinels::start(cluster, &survivors));
    let (directory, topology) = (cluster.local.directory(), cluster.local.topology());
    let started = Instant::now();
    match loss {
        HostFailure::Refusing => cluster.control(ControlAction::Kill, &lost_host.0),
        HostFailure::Silent => {
            for other in &survivors {
                local_cluster::partition(directory, topology, &lost_host, other, true, false).unwrap();
            }
            cluster.control(ControlAction::Freeze, &lost_host.0);
        }
    }
    let failover_time = loop {
        assert!(started.elapsed() < TIMEOUT, "a new primary{}", cluster.logs());
        let promoted = survivors
            .iter()
            .find(|host| cluster.sql(host, "select pg_is_in_recovery()") == "f");
        if let Some(host) = promoted {
            let promotion_time = started.elapsed();
            cluster.sql(host, "create table taken (); drop table taken");
            eprintln!(
                "promoted after {} ms{}",
                promotion_time.as_millis(),
                cluster.log_tail(host, 25)
            );
            break started.elapsed();
        }
        std::thread::sleep(Duration::from_millis(20));
    };
    drop(sentinels);
    local_cluster::heal(directory, topology).unwrap();
    cluster.control(ControlAction::Start, &lost_host.0);
    failover_time
}

/// A sentinel process in the namespace of each surviving host.
struct Sentinels(Vec<Child>);

impl Sentinels {
    fn start(cluster: &TestCluster, hosts: &[&HostName]) -> Self {
        let topology = cluster.local.topology();
        let port = topology.ports.etcd_client;
        let endpoints: Vec<_> = topology
            .hosts
            .iter()
            .map(|it| format!("http://{}:{port}", it.address))
            .collect();
        let processes = hosts.iter().map(|host| {
            let mut command = Command::new("ip");
            command
                .args([
                    "netns",
                    "exec",
                    &local_cluster::namespace(cluster.local.directory(), host),
                ])
                .arg(std::env::current_exe().unwrap())
                .args([
                    "--ignored",
                    "--exact",
                    "--nocapture",
                    "system::failover::lost_host::subprocess_sentinel",
                ])
                .env(HOST_NAME_VAR, &host.0)
                .env(ETCD_ENDPOINTS_VAR, endpoints.join(","));
            command.spawn().unwrap()
        });
        Self(processes.collect())
    }
}

impl Drop for Sentinels {
    fn drop(&mut self) {
        for child in &mut self.0 {
            let _ = child.kill();
            let _ = child.wait();
        }
    }
}

/// Not a test: the entry point of the sentinel processes, which run until killed.
#[test]
#[ignore = "another test starts it as a child process"]
fn subprocess_sentinel() {
    let (Ok(name), Ok(etcd)) = (std::env::var(HOST_NAME_VAR), std::env::var(ETCD_ENDPOINTS_VAR)) else {
        return;
    };
    let nodes = ["h1", "h2", "h3"].map(Into::into).into();
    let etcd = etcd.split(',').map(str::to_owned).collect();
    let options = SentinelOptions::new("shanraq", name.as_str().into(), nodes, etcd);
    let sentinel = Sentinel::start(options, || None).unwrap();
    let mut previous = sentinel.report();
    let started = Instant::now();
    loop {
        let report = sentinel.report();
        if (report.inaction_reason, report.keys_removed) != (previous.inaction_reason, previous.keys_removed)
            || report.last_error != previous.last_error
        {
            eprintln!(
                "{} ms: sentinel of {name}: {report:?}",
                started.elapsed().as_millis()
            );
        }
        previous = report;
        std::thread::sleep(Duration::from_millis(20));
    }
}
