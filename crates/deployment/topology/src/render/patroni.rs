//! Renders Patroni's configuration.
//!
//! Any change to the file's bytes restarts Patroni, and on Kubernetes replaces the PostgreSQL pods. The types
//! here therefore fix the order of the keys and the style of the values.

use super::fence::pre_promote_command;
use super::patroni_etcd::Login;
use super::postgres::{cluster_settings, local_settings};
use super::tls::{RSA_ONLY_CIPHER, ServiceTls, tls_mode};
use super::{basebackup, patroni_etcd, pgaudit, rewind, stop, yaml};
use crate::address::{host_port, listen_address, patroni_published_address, source_network};
use crate::sizing::WAL_SEGMENT_MIB;
use crate::{DurabilityMode, Host, Machine, Role, Secrets, TlsMode, Topology};
use serde::{Serialize, Serializer};
use serde_json::{Value, json};
use serde_saphyr::{DoubleQuoted, SingleQuoted};
use std::collections::BTreeSet;
use std::path::PathBuf;

/// How long WAL is retained for an absent standby: one day, in seconds, unless `max_slot_wal_keep_size` is
/// reached first. Patroni's default drops the slot after half an hour. A longer time would be harmful: while
/// the slot exists, vacuum keeps the rows that the standby's queries last saw.
const MEMBER_SLOTS_TTL_S: u32 = 24 * 3600;

#[derive(Serialize)]
struct Config<'a> {
    scope: &'a str,
    name: &'a str,
    etcd3: patroni_etcd::Section,
    restapi: RestApi,
    #[serde(skip_serializing_if = "Option::is_none")]
    ctl: Option<Value>,
    bootstrap: Bootstrap,
    postgresql: Postgresql,
    watchdog: Value,
}

#[derive(Serialize)]
struct RestApi {
    listen: String,
    connect_address: String,
    authentication: Login,
    #[serde(flatten)]
    tls: Option<Value>,
}

#[derive(Serialize)]
struct Bootstrap {
    dcs: Dcs,
    initdb: Vec<Value>,
    post_bootstrap: PathBuf,
}

#[derive(Serialize)]
struct Dcs {
    #[serde(flatten)]
    failover: Value,
    postgresql: DcsPostgresql,
}

#[derive(Serialize)]
struct DcsPostgresql {
    use_pg_rewind: bool,
    use_slots: bool,
    parameters: Parameters,
}

#[derive(Serialize)]
struct Postgresql {
    #[serde(flatten)]
    server: Value,
    #[serde(skip_serializing_if = "Option::is_none")]
    pre_promote: Option<ShellCommand>,
    authentication: Authentication,
    basebackup: Vec<Value>,
    parameters: Parameters,
    pg_hba: Vec<String>,
}

#[derive(Serialize)]
struct Authentication {
    superuser: Login,
    replication: Login,
    rewind: Login,
}

/// PostgreSQL settings, as a map whose values are always quoted.
struct Parameters(Vec<(&'static str, String)>);

impl Serialize for Parameters {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_map(self.0.iter().map(|(name, value)| (name, DoubleQuoted(value))))
    }
}

/// A command in single quotes, or in double quotes if it may need escapes, as a tab does.
struct ShellCommand(String);

impl Serialize for ShellCommand {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        match self.0.chars().all(|c| matches!(c, ' '..='~')) {
            true => SingleQuoted(&self.0).serialize(serializer),
            false => DoubleQuoted(&self.0).serialize(serializer),
        }
    }
}

/// The Patroni configuration of a host.
pub fn config(topology: &Topology, host: &Host, measured: Machine, secrets: &Secrets) -> String {
    let ctl = ServiceTls::new(topology, host, pki::Role::Patroni)
        .map(|tls| json!({ "cacert": tls.ca_bundle(), "certfile": tls.certificate(), "keyfile": tls.key() }));
    yaml::file(&Config {
        scope: &topology.name,
        name: &host.name.0,
        etcd3: patroni_etcd::section(topology, host, secrets.etcd.as_ref()),
        restapi: RestApi {
            listen: rest_listen_address(topology, host),
            connect_address: patroni_published_address(topology, host),
            authentication: Login::new("shanraq", &secrets.patroni_rest),
            tls: rest_tls_settings(topology, host),
        },
        ctl,
        bootstrap: bootstrap(topology, host, measured),
        postgresql: postgresql_section(topology, host, measured, secrets),
        watchdog: json!({ "mode": "off" }),
    })
}

/// The listen address of Patroni's REST API. A pod uses its name, which resolves to its own address, because
/// listening on all addresses would conflict with the relays on loopback.
fn rest_listen_address(topology: &Topology, host: &Host) -> String {
    match topology.is_pod(host) {
        true => format!("{}:{}", host.name, topology.ports.patroni),
        false => host_port(host, topology.ports.patroni),
    }
}

/// TLS settings of the REST API, which serves either plaintext or TLS. Clients learn which from the URL that
/// Patroni publishes in etcd.
fn rest_tls_settings(topology: &Topology, host: &Host) -> Option<Value> {
    let tls = ServiceTls::new(topology, host, pki::Role::Patroni).filter(|tls| !tls.accepts_plaintext())?;
    Some(json!({
        "certfile": tls.certificate(),
        "keyfile": tls.key(),
        "cafile": tls.ca_bundle(),
        "verify_client": "required",
        "ciphers": RSA_ONLY_CIPHER[1],
    }))
}

/// TLS settings for connections between PostgreSQL servers.
fn replication_tls_settings(topology: &Topology, host: &Host) -> Option<Value> {
    let tls = ServiceTls::new(topology, host, pki::Role::Postgres)?;
    Some(match tls.accepts_plaintext() {
        true => json!({ "sslmode": "prefer" }),
        false => json!({ "sslmode": "verify-full", "sslrootcert": tls.ca_bundle() }),
    })
}

/// The settings that Patroni writes to etcd when it bootstraps the cluster. Later changes go through etcd,
/// not this file.
///
/// Replication lag does not disqualify a standby. Patroni measures lag against what the primary has flushed
/// locally, acknowledged or not, so two briefly disconnected standbys would both be disqualified forever if
/// the primary were then lost. Patroni's quorum vote and the fence ensure that no acknowledged commit is
/// missing.
///
/// Patroni demotes a primary that cannot read etcd for `retry_timeout`, and gives each of three members a
/// third of that time. 4 s outlasts an etcd election: 3 s demotes healthy primaries, and 6 s adds two seconds
/// when a host is unresponsive. `ttl` must be at least `loop_wait` plus twice `retry_timeout`.
fn bootstrap(topology: &Topology, host: &Host, measured: Machine) -> Bootstrap {
    let (mode, strict) = match topology.durability.mode {
        DurabilityMode::Quorum => ("quorum", true),
        DurabilityMode::Local => ("off", false),
    };
    let mut failover = json!({
        "ttl": 20,
        "loop_wait": 1,
        "retry_timeout": 4,
        "primary_start_timeout": 0,
        "maximum_lag_on_failover": 1_u64 << 40,
        "synchronous_mode": mode,
        "synchronous_mode_strict": strict,
        "synchronous_node_count": topology.durability.copies.max(1),
        "member_slots_ttl": MEMBER_SLOTS_TTL_S,
    });
    if let Some(standby_cluster) = super::regions::initial_standby_cluster(topology) {
        failover["standby_cluster"] = standby_cluster;
    }
    let postgresql = DcsPostgresql {
        use_pg_rewind: true,
        use_slots: true,
        parameters: Parameters(cluster_settings(topology, measured)),
    };
    let option =
        |(name, value): (&str, Option<String>)| value.map_or(json!(name), |value| json!({ name: value }));
    let mut initdb = initdb_settings().map(option).to_vec();
    initdb.extend(waldir_option(host));
    Bootstrap {
        dcs: Dcs { failover, postgresql },
        initdb,
        post_bootstrap: host.directories.config.join("bootstrap.sh"),
    }
}

/// The dynamic configuration that a host's Patroni should have. A setting that the topology does not determine is
/// `null`.
#[must_use]
pub fn patroni_settings(topology: &Topology, host: &Host) -> Value {
    let site = &*topology.site_of(host);
    let unmeasured = Machine {
        memory_bytes: 0,
        disk_bytes: 0,
    };
    let mut settings = json!(bootstrap(site, host, unmeasured).dcs);
    settings["slots"] = Value::Null;
    if site.hosts_with(Role::Postgres).any(|it| it.disk_gb.is_none()) {
        settings["postgresql"]["parameters"]["wal_keep_size"] = Value::Null;
    }
    if topology.has_regions() {
        // The nodes change these when the home region moves.
        settings["standby_cluster"] = Value::Null;
        settings["primary_start_timeout"] = Value::Null;
    }
    settings
}

fn initdb_settings() -> [(&'static str, Option<String>); 6] {
    [
        ("encoding", Some("UTF8".to_owned())),
        ("locale", Some("C.UTF-8".to_owned())),
        ("auth-local", Some("peer".to_owned())),
        ("auth-host", Some("scram-sha-256".to_owned())),
        ("wal-segsize", Some(WAL_SEGMENT_MIB.to_string())),
        ("data-checksums", None),
    ]
}

/// The arguments that Patroni passes to `initdb`, except for directories.
#[must_use]
pub fn initdb_options() -> Vec<String> {
    let option = |(name, value): (&str, Option<String>)| {
        value.map_or(format!("--{name}"), |value| format!("--{name}={value}"))
    };
    initdb_settings().map(option).to_vec()
}

/// The option of `initdb` and `pg_basebackup` for a dedicated WAL directory.
fn waldir_option(host: &Host) -> Option<Value> {
    host.directories
        .postgres_wal()
        .map(|wal| json!({ "waldir": wal }))
}

fn postgresql_section(topology: &Topology, host: &Host, measured: Machine, secrets: &Secrets) -> Postgresql {
    let mut server = json!({
        "listen": listen_address(topology, host, topology.ports.postgres),
        "connect_address": host_port(host, topology.ports.postgres),
        "use_unix_socket": true,
        "data_dir": host.directories.postgres(),
        "bin_dir": topology.programs.postgres_directory,
        "pgpass": host.directories.run.join("pgpass"),
        "remove_data_directory_on_rewind_failure": true,
    });
    if topology.is_pod(host) {
        // Otherwise Patroni queries the timeline at `localhost`, which no certificate names, and never
        // detects that it must rewind.
        server["use_unix_socket_repl"] = true.into();
    }
    server["bin_name"] = json!({ "pg_rewind": host.directories.config.join(rewind::FILE) });
    server["bin_name"]["postgres"] = json!(host.directories.config.join(pgaudit::FILE));
    server["bin_name"]["pg_basebackup"] = json!(host.directories.config.join(basebackup::FILE));
    server["before_stop"] = json!(host.directories.config.join(stop::FILE));
    let remote_login = |username, password| {
        let mut login = Login::new(username, password);
        login.options = replication_tls_settings(topology, host);
        login
    };
    let mut basebackup = vec![json!({ "checkpoint": "fast" })];
    basebackup.extend(waldir_option(host));
    Postgresql {
        server,
        pre_promote: pre_promote_command(topology, host).map(ShellCommand),
        authentication: Authentication {
            superuser: Login::new("postgres", &secrets.superuser),
            replication: remote_login("shanraq_replication", &secrets.replication),
            rewind: remote_login("shanraq_rewind", &secrets.rewind),
        },
        basebackup,
        parameters: Parameters(local_settings(topology, host, measured)),
        pg_hba: pg_hba_rules(topology, host),
    }
}

/// The `pg_hba.conf` rules. The superuser may log in only over the Unix socket, with peer authentication.
/// Every other role uses SCRAM from the topology's hosts, and only for its own database.
fn pg_hba_rules(topology: &Topology, host: &Host) -> Vec<String> {
    // Of another region, only the servers, the nodes and the projections of a separate server connect.
    let is_client = |other: &&Host| {
        let crosses_regions = other.has(Role::Postgres)
            || other.has(Role::Node)
            || other.has(Role::Projection) && topology.projection_server.is_some();
        (topology.shares_postgres() || other.shard == host.shard)
            && (other.region == host.region || crosses_regions)
    };
    let networks: BTreeSet<String> = match topology.kubernetes {
        // Pods have no stable addresses; network policies restrict access instead.
        Some(_) => ["all".to_owned()].into(),
        None => topology
            .whole()
            .hosts
            .iter()
            .filter(is_client)
            .map(source_network)
            .collect(),
    };
    let mut lines = vec!["local all postgres peer".to_owned()];
    if topology.is_monitored() {
        lines.push("local postgres prometheus peer".to_owned());
    }
    if topology.is_pod(host) {
        lines.push("local replication shanraq_replication scram-sha-256".to_owned());
    }
    let databases = topology.database_names().join(",");
    let roles = [
        ("replication", "shanraq_replication"),
        ("postgres", "shanraq_rewind,shanraq_fence"),
        (
            databases.as_str(),
            "shanraq_owner,shanraq_writer,shanraq_reader,shanraq_projector",
        ),
    ];
    let connection_type = if tls_mode(topology) == TlsMode::On {
        "hostssl"
    } else {
        "host"
    };
    for network in &networks {
        for (database, role) in roles {
            lines.push(format!(
                "{connection_type} {database} {role} {network} scram-sha-256"
            ));
        }
    }
    lines
}
