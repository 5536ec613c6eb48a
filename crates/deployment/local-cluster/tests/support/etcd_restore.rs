//! Restores an etcd snapshot that names a primary which has since missed a commit.

use super::running::RunningCluster;
use local_cluster::{ControlAction, SupervisedHosts};
use rollout::{ClusterError, HostManager};
use std::process::Command;
use topology::{Host, HostName, ProcessKind};

/// What Patroni logs once it has won or lost an election.
const VERDICTS: [&str; 3] = [
    "i am not the healthiest node",
    "promoted self to leader",
    "the leader with the lock",
];

/// Starts the other hosts' Patroni only after that of `first` has stood for election alone.
struct HeadStart<'a> {
    hosts: SupervisedHosts,
    running: &'a RunningCluster,
    first: &'a Host,
    verdicts_before: usize,
}

fn verdicts(host: &Host) -> usize {
    let log = std::fs::read_to_string(host.directories.log.join("patroni.log")).unwrap();
    VERDICTS.iter().map(|verdict| log.matches(verdict).count()).sum()
}

impl HostManager for HeadStart<'_> {
    fn start(&self, host: &Host, kind: ProcessKind) -> Result<(), ClusterError> {
        if kind == ProcessKind::Patroni && host.name != self.first.name {
            self.running.wait_for("the outdated server stood alone", |_| {
                verdicts(self.first) > self.verdicts_before
            });
        }
        self.hosts.start(host, kind)
    }

    fn run(&self, host: &Host, script: &str, args: &[String], input: &[u8]) -> Result<String, ClusterError> {
        self.hosts.run(host, script, args, input)
    }

    fn stop(&self, host: &Host, kind: ProcessKind) -> Result<(), ClusterError> {
        self.hosts.stop(host, kind)
    }

    fn reload(&self, _: &Host, _: ProcessKind) -> Result<(), ClusterError> {
        unreachable!("a restore reloads nothing")
    }

    fn restart(&self, _: &Host, _: ProcessKind) -> Result<(), ClusterError> {
        unreachable!("a restore stops and starts")
    }

    fn services_with_replaced_binary(
        &self,
        _: &Host,
        _: &[ProcessKind],
    ) -> Result<Vec<ProcessKind>, ClusterError> {
        unreachable!("a restore replaces no binary")
    }

    fn manages_firewall(&self) -> bool {
        false
    }
}

pub fn take_snapshot(running: &RunningCluster) -> Vec<u8> {
    let topology = running.cluster.topology();
    let file = running.cluster.directory().join("etcd.snapshot");
    let endpoint = topology::host_port(&topology.hosts[0], topology.ports.etcd_client);
    let mut command = Command::new("etcdctl");
    harness::binary::run_checked(
        command
            .args(["--endpoints", &endpoint, "snapshot", "save"])
            .arg(&file),
    );
    std::fs::read(file).unwrap()
}

/// `snapshot` names `outdated` as the primary, which is a standby by now.
pub fn keeps_a_commit_that_the_former_primary_lacks(
    running: &RunningCluster,
    snapshot: &[u8],
    outdated: &HostName,
) {
    let (topology, secrets) = (running.cluster.topology(), running.cluster.secrets_dir());
    let hosts = SupervisedHosts(running.cluster.directory().to_owned());
    let mut damaged = snapshot.to_vec();
    *damaged.last_mut().unwrap() ^= 1;
    for file in [&damaged[..], b"name = 1"] {
        let mut steps = 0;
        let result = rollout::restore_etcd(topology, &secrets, &hosts, file, &mut |_| steps += 1);
        assert!(result.is_err() && steps <= 1, "{result:?} after {steps} steps");
    }

    let first = topology.host(outdated).unwrap();
    hosts.stop(first, ProcessKind::Patroni).unwrap();
    let on_primary = |sql| {
        let primary = running.wait_for("a primary", |it| it.primary.is_some()).primary;
        running.query(&primary.unwrap(), topology.ports.postgres, "shanraq_writer", sql)
    };
    on_primary("alter role current_user set work_mem = '7MB'").unwrap();
    let head_start = HeadStart {
        hosts,
        running,
        first,
        verdicts_before: verdicts(first),
    };
    rollout::restore_etcd(topology, &secrets, &head_start, snapshot, &mut |_| {}).unwrap();
    assert_eq!(on_primary("show work_mem").as_deref(), Ok("7MB"));
    running.wait_for("healthy after the restore", |status| status.healthy);
    on_primary("alter role current_user reset work_mem").unwrap();
}

/// The primary dies with more WAL than its successor will have, and is still down when etcd is restored.
pub fn elects_a_primary_despite_an_abandoned_timeline(running: &RunningCluster) {
    let (topology, secrets) = (running.cluster.topology(), running.cluster.secrets_dir());
    let snapshot = take_snapshot(running);
    let former = running.wait_for("healthy", |it| it.healthy).primary.unwrap();
    let query = |host: &HostName, sql| running.query(host, topology.ports.postgres, "shanraq_writer", sql);
    let standbys = || topology.hosts.iter().filter(|it| it.name != former);
    let hosts = SupervisedHosts(running.cluster.directory().to_owned());
    standbys().for_each(|host| running.control(ControlAction::Freeze, &format!("{}/postgres", host.name)));
    let unreplicated =
        "set synchronous_commit = local; select pg_logical_emit_message(true, '', repeat('x', 20000000))";
    query(&former, unreplicated).unwrap();
    running.control(ControlAction::Kill, &former.0);
    standbys().for_each(|host| running.control(ControlAction::Start, &format!("{}/postgres", host.name)));
    let successor = running.wait_for("a successor", |it| {
        it.primary.as_ref().is_some_and(|it| *it != former)
    });
    query(
        &successor.primary.unwrap(),
        "alter role current_user set work_mem = '9MB'",
    )
    .unwrap();

    rollout::restore_etcd(topology, &secrets, &hosts, &snapshot, &mut |_| {}).unwrap();
    running.control(ControlAction::Start, &former.0);
    let primary = running
        .wait_for("healthy with the former primary", |it| it.healthy)
        .primary;
    assert_eq!(query(&primary.unwrap(), "show work_mem").as_deref(), Ok("9MB"));
}
