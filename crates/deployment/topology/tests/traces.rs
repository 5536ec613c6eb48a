//! Tests that the topology's tracing settings reach every node's configuration.

use crate::support;

use support::{fixed_secrets, three_hosts};
use topology::{Machine, Topology, render};

#[test]
fn every_node_gets_the_tracing_settings() {
    let machine = Machine {
        memory_bytes: 32 << 30,
        disk_bytes: 512 << 30,
    };
    let mut topology = three_hosts();
    let traces = "collector = \"http://127.0.0.1:4317\"\nshare = 0.01\n";
    topology.traces = Some(toml::from_str(traces).unwrap());
    let reparsed: Topology = toml::from_str(&toml::to_string(&topology).unwrap()).unwrap();
    assert_eq!(reparsed.traces, topology.traces);
    for host in &topology.hosts {
        let files = render(&topology, host, machine, &fixed_secrets());
        let node = files.iter().find(|file| file.path.ends_with("node.toml"));
        let text = &node.unwrap().text;
        assert!(text.contains(&format!("\n[traces]\n{traces}")), "{text}");
    }
}
