//! Who reaches which port of a pod: the firewall's table, by what pods are instead of by their addresses.

use super::super::nftables::services;
use super::{all_labels, labels, object, playing};
use crate::{AddressRange, Network, Role, Topology};
use serde_json::{Value, json};

/// For the pods of one role. Whoever no rule names is kept out, where the cluster's network looks at policies.
pub fn of(topology: &Topology, set: &str, role: Role) -> Value {
    let nobody = Network::default();
    let network = topology.network.as_ref().unwrap_or(&nobody);
    let host = topology.pods(role).map(|(_, hosts)| hosts[0]);
    let services = host.map(|host| services(topology, host, network));
    let mut rules: Vec<Value> = services
        .into_iter()
        .flatten()
        .map(|service| {
            let inside = match service.hosts {
                Some(role) => playing(topology, role),
                None => all_labels(topology),
            };
            let mut from = vec![json!({ "podSelector": { "matchLabels": inside } })];
            from.extend(service.outside.iter().map(range));
            rule(service.port, Some(from))
        })
        .collect();
    if matches!(role, Role::Node | Role::Reader) {
        // Clients come to the node itself: no balancer is between.
        let from = topology.network.as_ref().map(|network| {
            let ranges = network.applications.iter().chain(&network.administrators);
            ranges.map(range).collect()
        });
        rules.push(rule(topology.ports.node, from));
    }
    let spec = json!({
        "podSelector": { "matchLabels": labels(topology, role.into()) },
        "policyTypes": ["Ingress"],
        "ingress": rules,
    });
    object(
        "networking.k8s.io/v1",
        "NetworkPolicy",
        set,
        &labels(topology, role.into()),
        spec,
    )
}

fn range(range: &AddressRange) -> Value {
    json!({ "ipBlock": { "cidr": range.network().to_string() } })
}

/// Without `from` everybody may come.
fn rule(port: u16, from: Option<Vec<Value>>) -> Value {
    let ports = json!([{ "port": port, "protocol": "TCP" }]);
    match from {
        Some(from) => json!({ "ports": ports, "from": from }),
        None => json!({ "ports": ports }),
    }
}
