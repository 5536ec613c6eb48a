//! A PostgreSQL that the operator runs, instead of hosts with Patroni. See docs/design/failover.md.

use crate::{Durability, Host, Role, Topology, TopologyError};
use serde::{Deserialize, Serialize};
use std::net::SocketAddr;
use std::num::{NonZeroU16, NonZeroU32};
use std::path::Path;

/// The CA bundle that verifies the server, in the secrets directory and in a host's configuration directory.
pub const POSTGRES_CA_FILE: &str = "postgres-ca.pem";
/// The password with which a host maintains the journal's tables.
pub(crate) const OWNER_PASSWORD_FILE: &str = "owner.password";

/// The `[postgres]` table.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
pub struct PostgresTable {
    pub external: ExternalPostgres,
}

/// The `[postgres.external]` table.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
pub struct ExternalPostgres {
    /// `host:port` of an endpoint that follows the primary, or of every server.
    pub hosts: Vec<String>,
    /// The name that the server's certificate must have instead of the one in `hosts`. It may be its common name.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub server_name: Option<String>,
    pub durability: ExternalDurability,
    /// The `application_name` of each eligible standby. A final `*` matches any ending.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub standbys: Vec<String>,
    /// How many of them must have flushed a block. Default: 1.
    #[serde(default = "one")]
    pub flushed: NonZeroU32,
}

fn one() -> NonZeroU32 {
    NonZeroU32::MIN
}

/// What keeps a commit when the primary is lost.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum ExternalDurability {
    /// Synchronous standbys, which the writer verifies for each block.
    Standbys,
    /// Replicated storage, which the writer cannot verify.
    Provider,
    /// Nothing.
    Local,
}

impl ExternalDurability {
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Standbys => "standbys",
            Self::Provider => "provider",
            Self::Local => "local",
        }
    }
}

impl ExternalPostgres {
    /// The URL of a shard's database. `directory` has the [`POSTGRES_CA_FILE`].
    pub fn url(&self, user: &str, shard: u8, directory: &Path) -> String {
        let database = crate::shard_database(shard);
        let server_name = self.server_name.as_ref();
        let server_name = server_name.map_or(String::new(), |it| format!("&sslservername={it}"));
        format!(
            "postgresql://{user}@{}/{database}?sslmode=verify-full&sslrootcert={}{server_name}",
            self.hosts.join(","),
            directory.join(POSTGRES_CA_FILE).display()
        )
    }

    /// The durability as options of a command.
    pub fn durability_args(&self) -> Vec<String> {
        let mut args = vec![
            format!("--durability={}", self.durability.as_str()),
            format!("--flushed={}", self.flushed),
        ];
        args.extend(self.standbys.iter().map(|name| format!("--standbys={name}")));
        args
    }

    /// The durability as lines of `[journal.postgres]`.
    pub(crate) fn durability_settings(&self) -> String {
        format!(
            "durability = \"{}\"\nstandbys = {:?}\nflushed = {}\n",
            self.durability.as_str(),
            self.standbys,
            self.flushed
        )
    }

    /// The arguments of `shanraq node journal maintain` that select a host's database.
    pub(crate) fn maintenance_args(&self, host: &Host) -> Vec<String> {
        let config = &host.directories.config;
        vec![
            format!("--url={}", self.url("shanraq_owner", host.shard, config)),
            format!("--password-file={}", config.join(OWNER_PASSWORD_FILE).display()),
        ]
    }

    fn check(&self) -> Result<(), TopologyError> {
        let reject =
            |key: &str, problem: &str| Err(TopologyError::field(format!("postgres.external.{key}"), problem));
        if self.hosts.is_empty() || !self.hosts.iter().all(|it| is_address(it)) {
            return reject("hosts", "must list at least one server, each as host:port");
        }
        if self
            .server_name
            .as_ref()
            .is_some_and(|it| !it.split(':').all(is_plain))
        {
            return reject("server_name", "must consist of letters, digits and - _ . :");
        }
        if !self
            .standbys
            .iter()
            .all(|it| is_plain(it.strip_suffix('*').unwrap_or(it)))
        {
            return reject(
                "standbys",
                "must be names of letters, digits and - _ . with an optional final *",
            );
        }
        let has_pattern = self.standbys.iter().any(|it| it.ends_with('*'));
        match self.durability {
            ExternalDurability::Standbys
                if !has_pattern && self.standbys.len() < self.flushed.get() as usize =>
            {
                reject("standbys", "must name at least `flushed` standbys")
            }
            ExternalDurability::Provider | ExternalDurability::Local if !self.standbys.is_empty() => {
                reject("standbys", "needs durability = \"standbys\"")
            }
            _ => Ok(()),
        }
    }
}

fn is_plain(name: &str) -> bool {
    !name.is_empty()
        && name
            .chars()
            .all(|c| c.is_ascii_alphanumeric() || "-_.".contains(c))
}

fn is_address(text: &str) -> bool {
    text.parse::<SocketAddr>().is_ok()
        || text
            .rsplit_once(':')
            .is_some_and(|(host, port)| is_plain(host) && port.parse::<NonZeroU16>().is_ok())
}

impl Topology {
    /// The operator's own PostgreSQL, if the cluster runs none.
    pub fn external_postgres(&self) -> Option<&ExternalPostgres> {
        self.postgres.as_ref().map(|it| &it.external)
    }

    /// Refuses `feature` with an external PostgreSQL.
    ///
    /// # Errors
    /// The topology has one.
    pub fn require_own_postgres(&self, feature: &str) -> Result<(), TopologyError> {
        match self.postgres {
            Some(_) => Err(TopologyError::field(
                "postgres.external",
                format!("is not supported with {feature}"),
            )),
            None => Ok(()),
        }
    }

    /// Whether a host maintains the journal's tables. For an external PostgreSQL, the chart has a job instead.
    pub(crate) fn runs_maintenance(&self, host: &Host) -> bool {
        match self.postgres {
            Some(_) => host.may_write() && !self.is_pod(host),
            None => host.has(Role::Postgres) && self.nodes,
        }
    }
}

pub(crate) fn check(topology: &Topology) -> Result<(), TopologyError> {
    let Some(external) = topology.external_postgres() else {
        return Ok(());
    };
    let has_role = |role| topology.hosts_with(role).next().is_some();
    let conflicts = [
        (
            !topology.regions.is_empty(),
            "regions, whose failover drives Patroni",
        ),
        (has_role(Role::Postgres), "the role postgres"),
        (has_role(Role::Pooler), "the role pooler"),
        (topology.pgbackrest.is_some(), "pgbackrest"),
        (topology.pre_promote.is_some(), "pre_promote"),
        (!topology.nodes, "nodes = false"),
        (
            topology.durability != Durability::default(),
            "[durability]; use postgres.external.durability",
        ),
        (
            topology.shard_count() > 1 && !topology.shares_postgres(),
            "separate shards; set shard_layout = \"shared\"",
        ),
    ];
    match conflicts.into_iter().find(|(holds, _)| *holds) {
        Some((_, feature)) => topology.require_own_postgres(feature),
        None => external.check(),
    }
}
