//! Renders the SQL projection's configuration and names its password file.

use super::HEADER;
use super::node::{KEYS_FILE, durability_settings, optional_table, plain_network_line, postgres_hosts};
use super::tls::ServiceTls;
use crate::address::{host_port, listen_address};
use crate::{Archive, Host, ProjectionServer, Role, Topology};

/// The projection's configuration file.
pub const FILE: &str = "projection.toml";
/// The password of the PostgreSQL role that updates the tables.
pub const PASSWORD_FILE: &str = "projector.password";

/// The projection configuration of a host. If the tables are in the journal's database, one login reads the
/// journal and writes the tables.
pub fn config(topology: &Topology, host: &Host) -> String {
    let server = journal_login(topology, host);
    let target = topology
        .projection_server
        .as_ref()
        .map_or_else(|| server.clone(), |it| separate_target(topology, it, host));
    // Without a separate server, the partner gets the tables by replication.
    let region = topology
        .own_region()
        .filter(|_| topology.projection_server.is_some());
    let mut journal = region.map_or(String::new(), |it| format!("region = \"{}\"\n", it.name));
    if topology.own_region().is_some() {
        let nodes = topology.hosts_with(Role::Node);
        let addresses = Vec::from_iter(nodes.map(|it| host_port(it, topology.ports.node)));
        journal += &format!("nodes = {addresses:?}\n");
    }
    if host.shard > 0 {
        journal += &format!("shard = {}\n", host.shard);
    }
    let partner = region.and_then(|own| topology.full_regions().find(|it| it.name != own.name));
    let partner = partner.map_or(String::new(), |region| {
        let site = topology.site(region);
        format!(
            "\n[journal.partner]\n{}{}",
            journal_login(&site, host),
            durability_settings(&site)
        )
    });
    let archive = topology.archive_of_pruned_blocks();
    format!(
        "# {HEADER}
key_file = \"{keys}\"
metrics = \"{metrics}\"
{retention}{plain}{journal}
[journal.postgres]
{server}{durability}{partner}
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
        journal = match journal.is_empty() {
            true => journal,
            false => format!("\n[journal]\n{journal}"),
        },
        durability = durability_settings(topology),
        tls = ServiceTls::new(topology, host, pki::Role::Projection)
            .map_or(String::new(), |tls| tls.config_table()),
    )
}

/// The keys that connect a host to the journal's servers of a site.
fn journal_login(site: &Topology, host: &Host) -> String {
    format!(
        "hosts = [{servers}]
database = \"{database}\"
user = \"shanraq_projector\"
password_file = \"{password}\"
{ca}",
        database = site.database_name(),
        servers = postgres_hosts(site, host),
        password = host.directories.config.join(PASSWORD_FILE).display(),
        ca = super::external_postgres::verification_lines(site, host),
    )
}

/// The body of `[target]`, which has the keys of `[projection_server]`, except for the name of the CA bundle.
fn separate_target(topology: &Topology, server: &ProjectionServer, host: &Host) -> String {
    let mut server = match topology.is_pod(host) {
        true => super::kubernetes::projection_server::mounted(server),
        false => server.clone(),
    };
    if let Some(region) = topology.own_region().filter(|it| !it.projection_hosts.is_empty()) {
        server.hosts.clone_from(&region.projection_hosts);
    }
    if host.shard > 0 {
        server.database += &format!("_{}", host.shard);
    }
    server.automatic_rebuild.get_or_insert(true);
    optional_table("target", Some(&server))
        .replacen("\nauthorities = ", "\nca_file = ", 1)
        .replacen("\n[target]\n", "separate_server = true\n", 1)
}
