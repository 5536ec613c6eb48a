//! Describes a topology's hosts as an Ansible inventory.

use crate::{Topology, TopologyError};
use serde_json::{Map, Value, json};

/// The inventory, with the group `shanraq` and one group per role. It has no addresses: Ansible then reaches a host
/// by its name, as `shanraq cluster apply` does, and one SSH configuration serves both.
///
/// # Errors
/// The topology has pods, or a host's files would depend on the machine that renders them.
pub fn ansible_inventory(topology: &Topology) -> Result<Value, TopologyError> {
    if topology.kubernetes.is_some() {
        return Err(TopologyError::field(
            "kubernetes",
            "Ansible deploys only clusters on dedicated hosts",
        ));
    }
    let (mut hosts, mut groups) = (Map::new(), json!({}));
    for (index, host) in topology.hosts.iter().enumerate() {
        if host.memory_mb.is_none() || host.disk_gb.is_none() {
            let problem =
                "is required, and so is disk_gb, because the control machine renders this host's files";
            return Err(TopologyError::field(format!("hosts[{index}].memory_mb"), problem));
        }
        let variables = json!({
            "shanraq_config_directory": host.directories.config,
            "shanraq_program": topology.programs.shanraq,
        });
        hosts.insert(host.name.0.clone(), variables);
        for role in &host.roles {
            let role = json!(role).as_str().unwrap_or_default().replace('-', "_");
            groups[format!("shanraq_{role}")]["hosts"][&host.name.0] = json!({});
        }
    }
    groups["shanraq"] = json!({ "hosts": hosts });
    Ok(groups)
}
