//! Renders a ledger node's configuration and names its secret files.

use super::HEADER;
use super::etcd::endpoints;
use super::tls::{ServiceTls, scheme, tls_mode};
use crate::address::{host_port, hosts_local_first, listen_address};
use crate::{Archive, DurabilityMode, Host, Role, Secrets, TlsMode, Topology};
use serde::Serialize;
use std::collections::BTreeMap;
use storage::{KeyRing, StoredAccessKey};

/// The ledger's name, which is part of its keys in etcd.
pub const LEDGER: &str = "main";
/// The node's configuration file.
pub const FILE: &str = "node.toml";
/// The ledger's data keys.
pub const KEYS_FILE: &str = "ledger-keys";
/// The password of the PostgreSQL role that appends to the journal.
pub const PASSWORD_FILE: &str = "writer.password";

/// Headroom for other nodes, health checks and direct clients.
const OTHER_CONNECTIONS_MAX: usize = 1_000;

/// The node configuration of a host. It lists all PostgreSQL servers and etcd members, because any server can
/// become the primary.
pub fn config(topology: &Topology, host: &Host, secrets: &Secrets) -> String {
    let directories = &host.directories;
    let listen = listen_address(topology, host, topology.ports.node);
    let plain = plain_network_line(topology, host);
    let balancers = balancer_settings(topology);
    let durability = durability_settings(topology);
    let postgres_ca = super::external_postgres::verification_lines(topology, host);
    let tls = ServiceTls::new(topology, host, pki::Role::Node);
    let has_public = secrets
        .certificates
        .as_ref()
        .is_some_and(|it| it.public_pair.is_some());
    let members = topology.ports.members;
    let members = members.map(|port| format!("members_port = {port}\n"));
    format!(
        "# {HEADER}
[server]
listen = \"{listen}\"
{plain}{balancers}{public}{for_clients}
[node]
directory = \"{data}\"
key_file = \"{keys}\"
# A cluster books more slowly than one node, and must empty a full queue within the default deadline.
queue_events_max = 262144

[journal.postgres]
hosts = [{servers}]
database = \"{database}\"
user = \"shanraq_writer\"
password_file = \"{password}\"
{postgres_ca}{durability}{compression}
[cluster]
ledger = \"{ledger}\"
name = \"{name}\"
etcd = [{etcd}]
advertise = \"{advertise}\"
{members}{only_reads}lease_s = 5
silent_after_ms = 1200
{monitors}{sentinel}{regions}{shard}
[log]
level = \"info\"
format = \"ecs\"
{access}{archive}{parquet}{privacy}{outbound}{traces}{tls}",
        database = topology.database_name(),
        ledger = topology.ledger_name(),
        advertise = host_port(host, topology.ports.node),
        compression = if topology.link().compression {
            "compression = true\n"
        } else {
            ""
        },
        access = access_table(topology, secrets),
        archive = optional_table("archive", node_archive(topology).as_ref()),
        parquet = optional_table("parquet", topology.parquet.as_ref()),
        privacy = optional_table("privacy", topology.privacy.as_ref()),
        outbound = outbound_tables(topology),
        traces = optional_table("traces", topology.traces.as_ref()),
        public = public_url_line(topology),
        data = directories.node().display(),
        keys = directories.config.join(KEYS_FILE).display(),
        password = directories.config.join(PASSWORD_FILE).display(),
        servers = postgres_hosts(topology, host),
        etcd = quoted_list(endpoints(&topology.database_site(), host).into_iter()),
        name = host.name,
        members = members.unwrap_or_default(),
        only_reads = if host.may_write() {
            ""
        } else {
            "only_reads = true\n"
        },
        monitors = monitors_line(topology, host),
        sentinel = sentinel_table(topology, host),
        regions = super::regions::node_table(topology, host, secrets),
        shard = shard_table(topology, host),
        for_clients = tls
            .as_ref()
            .filter(|_| has_public)
            .map_or(String::new(), ServiceTls::public_certificate_settings),
        tls = tls.as_ref().map_or(String::new(), ServiceTls::config_table),
    )
}

/// An added shard finds the others through shard 0, whose own files therefore stay the same when one is added.
fn shard_table(topology: &Topology, host: &Host) -> String {
    if host.shard == 0 {
        return String::new();
    }
    let port = topology.ports.members.unwrap_or(topology.ports.node);
    let first = topology.whole().writer_candidates().filter(|it| it.shard == 0);
    let first = quoted_list(first.map(|it| host_port(it, port)));
    format!("\n[shard]\nnumber = {}\nfirst = [{first}]\n", host.shard)
}

fn public_url_line(topology: &Topology) -> String {
    let url = topology.public_url.as_ref();
    url.map_or_else(String::new, |url| format!("public_url = \"{url}\"\n"))
}

/// The log readers that the node asks for alerts and logs, its own host's first.
fn monitors_line(topology: &Topology, host: &Host) -> String {
    // Monitor pods serve all shards.
    let has_monitor_pods = topology.kubernetes.is_some() && topology.whole().has_monitors();
    let all_shards = topology.with_sharing_shards();
    let topology = if has_monitor_pods { &*all_shards } else { topology };
    if !topology.has_monitors() {
        let planner = super::log_reader::planner_url(topology);
        return planner.map_or_else(String::new, |url| format!("monitors = [\"{url}\"]\n"));
    }
    let port = topology.monitor().ports.logs;
    let monitors = hosts_local_first(topology, host, Role::Monitor);
    let urls = monitors.map(|monitor| format!("{}://{}", scheme(topology), host_port(monitor, port)));
    format!("monitors = [{}]\n", quoted_list(urls))
}

/// An edge region has no archive of its own, but reads pruned blocks like any other.
fn node_archive(topology: &Topology) -> Option<Archive> {
    let archive = topology.archive.as_ref().or(topology.archive_of_pruned_blocks());
    archive.map(Archive::for_node)
}

fn outbound_tables(topology: &Topology) -> String {
    optional_table("webhooks", topology.webhooks.as_ref())
        + &optional_table("witnesses", topology.witnesses.as_ref())
        + &optional_table("identity_providers", topology.identity_providers.as_ref())
}

/// Copies an optional table from the topology into the node's configuration.
pub(super) fn optional_table(name: &str, settings: Option<&impl Serialize>) -> String {
    let Some(settings) = settings else {
        return String::new();
    };
    // Serialized under its name, so that nested tables get qualified headers.
    let table = toml::to_string(&BTreeMap::from([(name, settings)]));
    format!("\n{}", table.expect("strings and paths serialize to TOML"))
}

/// The verifier of the first administrator's key, and the identity providers that may use TLS 1.2.
fn access_table(topology: &Topology, secrets: &Secrets) -> String {
    let verifier = secrets.administrator_key.as_ref().and_then(|key| {
        let keys = KeyRing::parse(&secrets.ledger_keys).ok()?;
        // The oldest key keeps this file the same across rotations, which therefore restart no node.
        StoredAccessKey::under_data_key(key, &keys.oldest())
    });
    let mut lines = verifier.map_or(String::new(), |StoredAccessKey { id, data_key, mac }| {
        format!("administrator = \"{id} {data_key} {mac}\"\n")
    });
    if !topology.tls12_issuers.is_empty() {
        let urls = toml::Value::from(topology.tls12_issuers.clone());
        lines += &format!("tls12_issuers = {urls}\n");
    }
    match lines.is_empty() {
        true => lines,
        false => format!("\n[access]\n{lines}"),
    }
}

/// The trusted load balancers, and a connection limit high enough for all their traffic to reach one node.
fn balancer_settings(topology: &Topology) -> String {
    let addresses: Vec<String> = topology
        .hosts_with(Role::Balancer)
        .map(|host| host.address.to_string())
        .collect();
    if addresses.is_empty() {
        return String::new();
    }
    let connections = addresses.len() * topology.limits.api_connections_max() + OTHER_CONNECTIONS_MAX;
    let addresses = quoted_list(addresses.into_iter());
    format!("balancers = [{addresses}]\nconnections_max = {connections}\n")
}

/// Without TLS, a Shanraq service listens on a non-loopback address only if `plain_network` declares the
/// network private.
pub(super) fn plain_network_line(topology: &Topology, host: &Host) -> &'static str {
    match host.address.is_loopback() || tls_mode(topology) != TlsMode::Off {
        true => "",
        false => "plain_network = true\n",
    }
}

/// The PostgreSQL servers as the items of a TOML array, the host's own first. The parser splits at the last
/// colon, so IPv6 has no brackets.
pub(super) fn postgres_hosts(topology: &Topology, host: &Host) -> String {
    if let Some(external) = topology.external_postgres() {
        return quoted_list(external.hosts.iter().cloned());
    }
    let topology = &*topology.database_site();
    let servers = hosts_local_first(topology, host, Role::Postgres);
    quoted_list(servers.map(|server| format!("{}:{}", server.address, topology.ports.postgres)))
}

/// The settings that define where a block must be stored before it is final.
pub(super) fn durability_settings(topology: &Topology) -> String {
    if let Some(external) = topology.external_postgres() {
        return external.durability_settings();
    }
    let topology = &*topology.database_site();
    let standbys = topology.hosts_with(Role::Postgres);
    match topology.durability.mode {
        DurabilityMode::Local => "durability = \"local\"\n".to_owned(),
        DurabilityMode::Quorum => format!(
            "durability = \"standbys\"\nstandbys = [{}]\nflushed = {}\n",
            quoted_list(standbys.map(|host| host.name.to_string())),
            topology.durability.copies
        ),
    }
}

/// The number of writer-eligible nodes, taken from the start of the topology, that vote on whether the
/// primary is lost. A node after them needs their agreement, and adding one does not change their
/// configuration.
const SENTINEL_VOTERS: usize = 3;

/// The sentinel's settings. With local durability there is no standby to fail over to, so there are none.
fn sentinel_table(topology: &Topology, host: &Host) -> String {
    if !topology.sentinel || topology.postgres.is_some() || topology.durability.mode == DurabilityMode::Local
    {
        return String::new();
    }
    let mut local_postgres_line = match host.has(Role::Postgres) {
        true => format!("local_postgres = \"{}\"\n", host.directories.postgres().display()),
        false => String::new(),
    };
    if topology.isolate_nodes && host.has(Role::Postgres) {
        let socket = host.directories.run.join(crate::POSTMASTER_SOCKET);
        local_postgres_line += &format!("postmaster_socket = \"{}\"\n", socket.display());
    }
    let mut voters: Vec<&Host> = topology.writer_candidates().take(SENTINEL_VOTERS).collect();
    if !voters.contains(&host) {
        voters.push(host);
    }
    format!(
        "\n[cluster.sentinel]\nscope = \"{}\"\nnodes = [{}]\n{local_postgres_line}",
        topology.name,
        quoted_list(voters.iter().map(|host| host.name.to_string())),
    )
}

pub(super) fn quoted_list(words: impl Iterator<Item = String>) -> String {
    let words: Vec<String> = words.map(|word| format!("\"{word}\"")).collect();
    words.join(", ")
}
