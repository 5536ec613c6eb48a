//! Renders NetworkPolicies from the firewall's table of ports, selecting pods by label instead of by address.

use super::super::nftables::port_access;
use super::{common_labels, labels, object, role_selector};
use crate::{AddressRange, Kubernetes, Network, Role, Topology};
use serde_json::{Value, json};

/// The policy for the pods of one role. All other ingress is denied, provided that the network plugin
/// enforces policies.
pub fn network_policy(topology: &Topology, kubernetes: &Kubernetes, set_name: &str, role: Role) -> Value {
    let empty_network = Network::default();
    let network = topology.network.as_ref().unwrap_or(&empty_network);
    let host = topology.stateful_set(role).map(|(_, hosts)| hosts[0]);
    let services = host.map(|host| port_access(topology, host, network));
    let mut rules: Vec<Value> = services
        .into_iter()
        .flatten()
        .map(|service| {
            let pod_labels = match service.allowed_role {
                Some(role) => role_selector(topology, role),
                None => common_labels(topology),
            };
            let mut from = vec![json!({ "podSelector": { "matchLabels": pod_labels } })];
            from.extend(service.external_ranges.iter().map(ip_block_peer));
            // Ports that only one role may reach carry replication.
            if service.allowed_role.is_none() {
                from.extend(kubernetes.operators.iter().map(ip_block_peer));
                if service.port != topology.ports.postgres {
                    from.extend(
                        kubernetes
                            .monitoring_namespaces
                            .iter()
                            .map(|it| namespace_peer(it)),
                    );
                }
            }
            json!({ "ports": tcp_ports(service.port), "from": from })
        })
        .collect();
    if matches!(role, Role::Node | Role::Reader) {
        rules.extend(client_rule(topology, kubernetes));
    }
    let spec = json!({
        "podSelector": { "matchLabels": labels(topology, role.into()) },
        "policyTypes": ["Ingress"],
        "ingress": rules,
    });
    object(
        "networking.k8s.io/v1",
        "NetworkPolicy",
        set_name,
        &labels(topology, role.into()),
        spec,
    )
}

fn ip_block_peer(range: &AddressRange) -> Value {
    json!({ "ipBlock": { "cidr": range.network().to_string() } })
}

fn namespace_peer(name: &str) -> Value {
    json!({ "namespaceSelector": { "matchLabels": { "kubernetes.io/metadata.name": name } } })
}

fn tcp_ports(port: u16) -> Value {
    json!([{ "port": port, "protocol": "TCP" }])
}

/// The rule for clients, which connect to nodes directly. `None` if no client is allowed, because an empty
/// `from` matches every source.
fn client_rule(topology: &Topology, kubernetes: &Kubernetes) -> Option<Value> {
    let ports = tcp_ports(topology.ports.node);
    if topology.network.is_none() && kubernetes.client_namespaces.is_none() {
        return Some(json!({ "ports": ports }));
    }
    let networks = topology.network.iter();
    let ranges = networks.flat_map(|network| network.applications.iter().chain(&network.administrators));
    let namespaces = kubernetes
        .client_namespaces
        .iter()
        .flatten()
        .map(|it| namespace_peer(it));
    let from: Vec<Value> = ranges.map(ip_block_peer).chain(namespaces).collect();
    (!from.is_empty()).then(|| json!({ "ports": ports, "from": from }))
}
