//! Renders the SQL projection's configuration and names its password file.

use super::HEADER;
use super::node::{KEYS_FILE, durability_settings, optional_table, plain_network_line, postgres_hosts};
use super::tls::ServiceTls;
use crate::address::listen_address;
use crate::{Archive, Host, ProjectionServer, Topology};

/// The projection's configuration file.
pub const FILE: &str = "projection.toml";
/// The password of the PostgreSQL role that updates the tables.
pub const PASSWORD_FILE: &str = "projector.password";

/// The projection configuration of a host. If the tables are in the journal's database, one login reads the
/// journal and writes the tables.
pub fn config(topology: &Topology, host: &Host) -> String {
    let server = format!(
        "hosts = [{servers}]
database = \"{database}\"
user = \"shanraq_projector\"
password_file = \"{password}\"
",
        database = topology.database_name(),
        servers = postgres_hosts(topology, host),
        password = host.directories.config.join(PASSWORD_FILE).display(),
    );
    let server = server + &super::external_postgres::ca_line(topology, host);
    let target = topology
        .projection_server
        .as_ref()
        .map_or_else(|| server.clone(), |it| separate_target(it, host));
    let archive = topology.archive_of_pruned_blocks();
    format!(
        "# {HEADER}
key_file = \"{keys}\"
metrics = \"{metrics}\"
{retention}{plain}{shard}
[journal.postgres]
{server}{durability}
[target]
{target}
[log]
level = \"info\"
format = \"ecs\"
{archive}{tls}",
        archive = optional_table("archive", archive.map(Archive::for_node).as_ref()),
        keys = host.directories.config.join(KEYS_FILE).display(),
        metrics = listen_address(topology, host, topology.ports.projection),
        retention = topology
            .projection_retention_days
            .map_or(String::new(), |days| format!("retention_days = {days}\n")),
        plain = plain_network_line(topology, host),
        shard = match host.shard {
            0 => String::new(),
            shard => format!("\n[journal]\nshard = {shard}\n"),
        },
        durability = durability_settings(topology),
        tls = ServiceTls::new(topology, host, pki::Role::Projection)
            .map_or(String::new(), |tls| tls.config_table()),
    )
}

/// The body of `[target]`, which has the keys of `[projection_server]`.
fn separate_target(server: &ProjectionServer, host: &Host) -> String {
    let mut server = server.clone();
    if host.shard > 0 {
        server.database += &format!("_{}", host.shard);
    }
    optional_table("target", Some(&server)).replacen("\n[target]\n", "separate_server = true\n", 1)
}
