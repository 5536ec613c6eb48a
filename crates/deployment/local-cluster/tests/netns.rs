//! Tests a cluster with one network namespace per host: partitions the primary's host and moves the virtual
//! IP.

use crate::support;

use local_cluster::{ControlAction, HostMode};
use std::process::Command;
use support::running::RunningCluster;
use topology::{HostName, ProcessKind};

#[test]
#[ignore = "needs root and the cluster's services"]
fn partitioned_primary_is_demoted_and_returns_as_a_replica() {
    let running = RunningCluster::start(HostMode::Netns);
    let (directory, topology) = (running.cluster.directory(), running.cluster.topology());
    let ports = topology.ports;
    let status = running.wait_for("healthy", |status| status.healthy);
    let first_primary = status.primary.clone().unwrap();

    // Once partitioned from both others, the primary must stop accepting writes and another server must take
    // over.
    let others = topology
        .hosts
        .iter()
        .map(|host| &host.name)
        .filter(|name| **name != first_primary);
    for other in others.clone() {
        local_cluster::partition(directory, topology, &first_primary, other, true, false).unwrap();
    }
    let is_primary = |status: &local_cluster::Status, name: &HostName| {
        let host = status.hosts.iter().find(|host| host.name == *name).unwrap();
        host.postgres
            .as_ref()
            .is_some_and(|server| server.role == "primary" && server.state == "running")
    };
    let has_new_primary =
        |status: &local_cluster::Status| others.clone().any(|name| is_primary(status, name));
    let status = running.wait_for("a new primary after the partition", has_new_primary);
    assert_eq!(status.cuts.len(), 4);
    assert!(!status.healthy);
    let is_demoted =
        |status: &local_cluster::Status| has_new_primary(status) && !is_primary(status, &first_primary);
    running.wait_for("the old primary demoted", is_demoted);
    local_cluster::heal(directory, topology).unwrap();
    running.wait_for("healthy after the partition ends", |status| {
        status.healthy && status.primary.as_ref() != Some(&first_primary)
    });

    // A one-way partition of new connections only appears in the status and can be healed.
    let (a, b) = (&topology.hosts[0].name, &topology.hosts[1].name);
    local_cluster::partition(directory, topology, a, b, false, true).unwrap();
    let status = local_cluster::observe(&running.cluster).unwrap();
    assert_eq!(status.cuts.len(), 1);
    assert!(status.cuts[0].from == *a && status.cuts[0].to == *b && status.cuts[0].new_only);
    assert!(!can_connect(&running, b, a, ports.patroni) || !can_connect(&running, a, b, ports.patroni));
    assert!(
        can_connect(&running, b, a, ports.patroni),
        "the other direction is open"
    );
    local_cluster::heal(directory, topology).unwrap();
    assert!(can_connect(&running, a, b, ports.patroni));

    // The virtual IP keeps accepting connections when the balancer that holds it is lost.
    let virtual_ip = topology.virtual_ip.unwrap().address;
    let accepts_connections = |_: &local_cluster::Status| {
        let address = (virtual_ip, ports.balancer_primary).into();
        std::net::TcpStream::connect_timeout(&address, std::time::Duration::from_millis(500)).is_ok()
    };
    running.wait_for("the virtual IP reachable", accepts_connections);
    virtual_ip_moves(&running);
    running.control(ControlAction::Kill, "h1");
    running.wait_for("the virtual IP reachable after its host was lost", |status| {
        !status.healthy && virtual_ip_holder(status) == Some("h2") && accepts_connections(status)
    });
    running.control(ControlAction::Start, "h1");
    running.wait_for("healthy after the host is back", |status| status.healthy);
    running.shut_down();
}

fn virtual_ip_holder(status: &local_cluster::Status) -> Option<&str> {
    status.address_holder.as_ref().map(|name| name.0.as_str())
}

/// The first balancer holds the virtual IP while its HAProxy is healthy, and takes it back after recovering.
fn virtual_ip_moves(running: &RunningCluster) {
    running.wait_for("healthy with the virtual IP on h1", |status| {
        status.healthy && virtual_ip_holder(status) == Some("h1")
    });
    for (verb, target) in [
        (ControlAction::Freeze, "h1/haproxy"),
        (ControlAction::Stop, "h1/haproxy"),
    ] {
        running.control(verb, target);
        let what = format!("the virtual IP on h2 after {verb:?} {target}");
        running.wait_for(&what, |status| virtual_ip_holder(status) == Some("h2"));
        running.control(ControlAction::Start, target);
        running.wait_for("the virtual IP back on h1", |status| {
            virtual_ip_holder(status) == Some("h1")
        });
    }
    let keepalived_pid = |status: &local_cluster::Status| {
        let host = &status.hosts[0];
        let mut keepalived = host
            .processes
            .iter()
            .filter(|it| it.process == ProcessKind::Keepalived);
        keepalived.next().and_then(|it| it.process_id)
    };
    let old_pid = keepalived_pid(&running.wait_for("healthy", |status| status.healthy));
    running.control(ControlAction::Kill, "h1/keepalived");
    running.wait_for("healthy after keepalived was killed", |status| {
        status.healthy && keepalived_pid(status) != old_pid
    });
}

/// Whether one host can open a TCP connection to another.
fn can_connect(running: &RunningCluster, from: &HostName, to: &HostName, port: u16) -> bool {
    let address = &running.cluster.topology().host(to).unwrap().address;
    let namespace = local_cluster::namespace(running.cluster.directory(), from);
    let script = format!("exec 3<>/dev/tcp/{address}/{port}");
    let status = Command::new("ip")
        .args(["netns", "exec", &namespace, "timeout", "2", "bash", "-c", &script])
        .stderr(std::process::Stdio::null())
        .status();
    status.unwrap().success()
}
