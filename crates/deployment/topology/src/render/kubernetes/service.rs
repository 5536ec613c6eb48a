//! Renders the Service that gives a pod a stable IP address across rescheduling.

use crate::{Host, Role, Topology};
use serde_json::{Value, json};

/// The `spec` of a pod's Service, without an address. It includes an unready pod, because members must find each other
/// to become ready.
#[must_use]
pub fn service_spec(topology: &Topology, host: &Host) -> Value {
    let ports: Vec<Value> = ports(topology, host)
        .iter()
        .map(|(name, port)| json!({ "name": name, "port": port }))
        .collect();
    json!({
        "publishNotReadyAddresses": true,
        "selector": { "statefulset.kubernetes.io/pod-name": host.name.0 },
        "ports": ports,
    })
}

/// The named ports of a pod.
fn ports(topology: &Topology, host: &Host) -> Vec<(&'static str, u16)> {
    let ports = &topology.ports;
    match host.roles[0] {
        Role::Etcd => vec![("client", ports.etcd_client), ("peer", ports.etcd_peer)],
        Role::Postgres => vec![("postgres", ports.postgres), ("patroni", ports.patroni)],
        Role::Projection => vec![("projection", ports.projection)],
        Role::Pooler => vec![
            ("sql", ports.pooler),
            ("metrics", topology.monitor().ports.pooler),
        ],
        Role::Monitor => {
            let ports = topology.monitor().ports;
            vec![("probe", ports.probe), ("incidents", ports.logs)]
        }
        _ => {
            let members = ports.members.map(|port| ("members", port));
            let projection = topology
                .runs_projection(host)
                .then_some(("projection", ports.projection));
            let api = [("api", ports.node)];
            let planner = topology
                .has_monitor_service(host)
                .then(|| ("planner", topology.monitor().ports.logs));
            api.into_iter()
                .chain(members)
                .chain(projection)
                .chain(planner)
                .collect()
        }
    }
}
