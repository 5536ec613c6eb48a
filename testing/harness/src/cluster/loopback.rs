//! A topology of three hosts on 127.0.0.1 to 127.0.0.3, with free ports. The first host also balances and monitors.

use std::path::Path;

/// The names of the topology's ports, which are numbered consecutively.
pub const PORTS: [&str; 21] = [
    "etcd_client",
    "etcd_peer",
    "postgres",
    "patroni",
    "node",
    "members",
    "balancer_api",
    "balancer_readers",
    "balancer_primary",
    "balancer_replicas",
    "balancer_health",
    "pooler",
    "projection",
    "monitor.host",
    "monitor.postgres",
    "monitor.pooler",
    "monitor.prometheus",
    "monitor.history",
    "monitor.alertmanager",
    "monitor.probe",
    "monitor.logs",
];

pub struct LoopbackTopology {
    first_port: u16,
}

impl LoopbackTopology {
    pub fn reserve() -> Self {
        Self {
            first_port: crate::ports::reserve(PORTS.len() as u16),
        }
    }

    /// The address of one of [`PORTS`] on a host.
    pub fn address_of(&self, host: u8, port: &str) -> String {
        let offset = PORTS
            .iter()
            .position(|name| *name == port)
            .expect("the topology has this port");
        format!("127.0.0.{host}:{}", self.first_port + offset as u16)
    }

    /// Writes `cluster.toml` with this TLS mode and further tables. The hosts' files go into the same folder.
    pub fn write(&self, folder: &Path, tls: &str, tables: &str) {
        self.write_sized(folder, tls, tables, "memory_mb = 1024\ndisk_gb = 8");
    }

    /// Like [`Self::write`], with these keys for the size of each host.
    pub fn write_sized(&self, folder: &Path, tls: &str, tables: &str, size: &str) {
        let directory = folder.display();
        let mut text = format!(
            "name = \"books\"\ntls = \"{tls}\"\nprojection = true\n[programs]\nshanraq = \"{directory}/bin/shanraq\"\n[ports]\n"
        );
        let mut monitor_ports = "[monitor.ports]\n".to_owned();
        for (name, port) in PORTS.into_iter().zip(self.first_port..) {
            match name.strip_prefix("monitor.") {
                Some(name) => monitor_ports += &format!("{name} = {port}\n"),
                None => text += &format!("{name} = {port}\n"),
            }
        }
        text += &monitor_ports;
        for number in 1..=3 {
            let extra_roles = if number == 1 {
                ", \"balancer\", \"pooler\", \"monitor\""
            } else {
                ""
            };
            text += &format!(
                "[[hosts]]\nname = \"h{number}\"\naddress = \"127.0.0.{number}\"\nroles = [\"etcd\", \"postgres\", \"node\"{extra_roles}]\n\
             {size}\n[hosts.directories]\n"
            );
            for name in ["etc", "data", "run", "log"] {
                let field = if name == "etc" { "config" } else { name };
                text += &format!("{field} = \"{directory}/h{number}/{name}\"\n");
            }
        }
        std::fs::write(folder.join("cluster.toml"), text + tables).expect("the topology is written");
    }
}
