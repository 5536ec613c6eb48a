//! Renders the fence's configuration and the password files that the fence and the standbys use.

use super::HEADER;
use super::etcd::endpoints;
use super::tls::ServiceTls;
use crate::{DurabilityMode, Host, Role, Secrets, Topology};
use std::fmt::Write;

/// The fence's configuration file.
pub const FILE: &str = "fence.toml";
/// The password of the role that inspects servers and repoints standbys.
pub const PASSWORD_FILE: &str = "fence.password";
/// The password file that standbys use when the fence points them at a candidate.
pub const STANDBY_PGPASS_FILE: &str = "standby.pgpass";

/// Patroni's `pre_promote` command: the fence, unless the topology overrides it. Local durability needs no
/// fence.
pub fn pre_promote_command(topology: &Topology, host: &Host) -> Option<String> {
    let config = host.directories.config.join(FILE);
    let fence = format!(
        "{} fence --config {}",
        topology.programs.shanraq.display(),
        config.display()
    );
    match (&topology.pre_promote, topology.durability.mode) {
        (Some(command), _) => Some(command.clone()),
        (None, DurabilityMode::Quorum) => Some(fence),
        (None, DurabilityMode::Local) => None,
    }
}

/// The fence configuration of a host.
pub fn config(topology: &Topology, host: &Host) -> String {
    let etcd: Vec<String> = endpoints(topology, host)
        .iter()
        .map(|url| format!("\"{url}\""))
        .collect();
    let mut text = format!(
        "# {HEADER}
scope = \"{scope}\"
name = \"{name}\"
etcd = [{etcd}]
psql = \"{psql}\"
user = \"shanraq_fence\"
password_file = \"{password}\"
replication_user = \"shanraq_replication\"
",
        scope = topology.name,
        name = host.name,
        etcd = etcd.join(", "),
        psql = topology.programs.postgres_directory.join("psql").display(),
        password = host.directories.config.join(PASSWORD_FILE).display(),
    );
    if topology.has_regions() {
        let _ = writeln!(text, "region_copies = {}", topology.copies_in_region());
    }
    // The fence uses PostgreSQL's certificate, because Patroni's does not map to an etcd user.
    text +=
        &ServiceTls::new(topology, host, pki::Role::Postgres).map_or(String::new(), |tls| tls.config_table());
    for server in topology.hosts_with(Role::Postgres) {
        let _ = write!(
            text,
            "
[[servers]]
name = \"{name}\"
host = \"{address}\"
port = {port}
passfile = \"{passfile}\"
",
            name = server.name,
            address = server.address,
            port = topology.ports.postgres,
            passfile = server.directories.config.join(STANDBY_PGPASS_FILE).display(),
        );
    }
    text
}

/// A `.pgpass` entry that matches every server.
pub fn standby_pgpass(secrets: &Secrets) -> String {
    format!("*:*:*:shanraq_replication:{}\n", secrets.replication)
}
