//! Tests the validation and rendering of `[network]`. The `firewall` integration test checks that the rules
//! really block traffic.

use crate::support;

use support::{fixed_secrets, three_hosts, with_host_name};
use topology::{Machine, Network, Topology, render};

/// The paths of the first host's files.
fn rendered_paths(topology: &Topology) -> Vec<String> {
    let machine = Machine {
        memory_bytes: 1 << 30,
        disk_bytes: 1 << 30,
    };
    let files = render(topology, &topology.hosts[0], machine, &fixed_secrets());
    files.iter().map(|file| file.path.display().to_string()).collect()
}

#[test]
fn firewall_is_rendered_when_the_topology_has_a_network_table() {
    let mut topology = three_hosts();
    let without_firewall = rendered_paths(&topology);
    topology.network = Some(Network::default());
    topology.check().unwrap();
    let mut added_files = rendered_paths(&topology);
    added_files.retain(|name| !without_firewall.contains(name));
    assert_eq!(added_files, ["nftables.conf", "systemd/shanraq-firewall.service"]);
}

#[test]
fn empty_lists_admit_only_the_other_hosts() {
    let mut topology = support::monitored();
    topology.network = Some(Network::default());
    let machine = Machine {
        memory_bytes: 1 << 30,
        disk_bytes: 1 << 30,
    };
    let files = render(&topology, &topology.hosts[0], machine, &fixed_secrets());
    let rules = files.iter().find(|file| file.path.ends_with("nftables.conf"));
    let (_, ports) = rules.unwrap().text.split_once("chain ports {\n").unwrap();
    let (accepted, _) = ports.split_once("        counter drop\n").unwrap();
    assert!(accepted.contains("dport 7410 "), "{ports}");
    for rule in accepted.lines() {
        assert!(rule.ends_with(" ip saddr { 192.0.2.2/31 } accept"), "{rule}");
    }
}

#[test]
fn invalid_range_is_rejected_with_its_line() {
    let text = |range: &str| {
        let table = format!("[network]\napplications = [\"{range}\"]\n\n[[hosts]]");
        support::THREE_HOSTS_TOML.replacen("[[hosts]]", &table, 1)
    };
    let read = |range| toml::from_str::<Topology>(&text(range));
    assert_eq!(
        read("198.51.100.0/24")
            .unwrap()
            .network
            .unwrap()
            .applications
            .len(),
        1
    );
    let error = read("198.51.100.7/24").unwrap_err().to_string();
    assert!(
        error.contains("applications = ") && error.contains("write 198.51.100.0/24"),
        "{error}"
    );
}

#[test]
fn hosts_that_a_firewall_cannot_distinguish_are_rejected() {
    let mut topology = with_host_name();
    topology.network = Some(Network::default());
    let error = topology.check().unwrap_err().to_string();
    assert!(
        error.starts_with("CLU-0003: network: ") && error.contains("loopback"),
        "{error}"
    );

    let mut topology = three_hosts();
    topology.nodes = false;
    topology.projection = false;
    topology.virtual_ip = None;
    topology.hosts[1].roles = vec![topology::Role::Balancer];
    topology.hosts.truncate(2);
    topology.durability.mode = topology::DurabilityMode::Local;
    topology.hosts[1].address = "balancer".parse().unwrap();
    topology.check().unwrap();
    topology.network = Some(Network::default());
    let error = topology.check().unwrap_err().to_string();
    assert!(
        error.starts_with("CLU-0003: hosts[1].address: balancer is a host name"),
        "{error}"
    );
}
