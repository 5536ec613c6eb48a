//! Shards: their validation, and the view of one shard as a cluster of its own.
//!
//! A shard's view has only its own hosts. In the shared layout, [`Topology::database_site`] has its etcd and PostgreSQL.
//! See docs/design/shards.md.

use crate::render::{LEDGER, NODE_FILE};
use crate::{Host, RenderedFile, Role, Topology, TopologyError, View};
use serde::{Deserialize, Serialize};
use std::borrow::Cow;
use std::path::Path;
use std::sync::Arc;

/// The part of `limits.postgres_connections` that each shard of the shared layout needs.
const CONNECTIONS_PER_SHARD: usize = 50;

/// Where added shards keep their journals.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum ShardLayout {
    /// Each shard has its own etcd and PostgreSQL.
    #[default]
    Separate,
    /// Shard 0's etcd and PostgreSQL serve all shards, with one database for each.
    Shared,
}

impl ShardLayout {
    #[allow(clippy::trivially_copy_pass_by_ref, reason = "serde requires a reference")]
    pub(crate) fn is_separate(&self) -> bool {
        *self == Self::Separate
    }
}

/// The name of a shard's database in the shared layout.
pub fn shard_database(shard: u8) -> String {
    match shard {
        0 => "shanraq".to_owned(),
        _ => format!("shanraq_{shard}"),
    }
}

impl Topology {
    /// The number of shards in the whole cluster, which is 1 without added ones.
    pub fn shard_count(&self) -> usize {
        self.whole()
            .hosts
            .iter()
            .map(|host| usize::from(host.shard) + 1)
            .max()
            .unwrap_or(1)
    }

    /// The shard that this topology is a view of, or 0.
    pub fn own_shard(&self) -> u8 {
        self.selected_shard().unwrap_or(0)
    }

    pub(crate) fn selected_shard(&self) -> Option<u8> {
        match self.view {
            View::Shard(_, shard) | View::ShardInSite(_, _, shard) => Some(shard),
            View::Whole | View::Site(..) | View::GlobalEtcd(_) => None,
        }
    }

    /// Whether shard 0's etcd and PostgreSQL serve all shards.
    pub fn shares_postgres(&self) -> bool {
        self.shard_layout == ShardLayout::Shared
    }

    /// Whether this is the view of an added shard that uses shard 0's etcd and PostgreSQL.
    pub fn borrows_postgres(&self) -> bool {
        self.shares_postgres() && self.own_shard() > 0
    }

    /// The view with the etcd and PostgreSQL hosts that this shard uses. Its name is Patroni's scope.
    pub fn database_site(&self) -> Cow<'_, Self> {
        match self.borrows_postgres() {
            true => Cow::Owned(self.shard_view(0)),
            false => Cow::Borrowed(self),
        }
    }

    /// The view with the hosts of all shards that use the same etcd and PostgreSQL as this one.
    pub(crate) fn with_sharing_shards(&self) -> Cow<'_, Self> {
        match &self.view {
            View::ShardInSite(whole, region, _) => Cow::Owned(whole.site(region)),
            View::Shard(..) if self.shares_postgres() => Cow::Borrowed(self.whole()),
            _ => Cow::Borrowed(self),
        }
    }

    /// The added shards that have a database in shard 0's PostgreSQL.
    pub fn borrowing_shards(&self) -> Vec<u8> {
        let added = (1..=u8::MAX).take(self.shard_count() - 1);
        added.filter(|_| self.shares_postgres()).collect()
    }

    /// The database with this shard's journal.
    pub fn database_name(&self) -> String {
        shard_database(if self.shares_postgres() {
            self.own_shard()
        } else {
            0
        })
    }

    /// All of the ledger's databases in one PostgreSQL cluster.
    pub fn database_names(&self) -> Vec<String> {
        std::iter::once(0)
            .chain(self.borrowing_shards())
            .map(shard_database)
            .collect()
    }

    /// The name under which this shard's nodes keep their keys in etcd.
    pub fn ledger_name(&self) -> String {
        match self.borrows_postgres() {
            true => format!("{LEDGER}-{}", self.own_shard()),
            false => LEDGER.to_owned(),
        }
    }

    /// One shard, as a cluster of its own. Without added shards, shard 0 is this topology.
    ///
    /// # Errors
    /// The cluster has no such shard.
    pub fn shard(&self, shard: u8) -> Result<Self, TopologyError> {
        match self.shard_count() {
            count if usize::from(shard) >= count => Err(TopologyError::field(
                "shard",
                format!("must be below {count}, the number of shards"),
            )),
            1 => Ok(self.clone()),
            _ => Ok(self.shard_view(shard)),
        }
    }

    /// Each shard as a cluster of its own. The shards of a region have only that region's hosts.
    pub fn shards(&self) -> Vec<Self> {
        match self.shard_count() {
            count @ 2.. if matches!(self.view, View::Whole | View::Site(..)) => {
                (0..=u8::MAX).take(count).map(|it| self.shard_view(it)).collect()
            }
            _ => vec![self.clone()],
        }
    }

    pub(crate) fn shard_view(&self, shard: u8) -> Self {
        let whole = self.whole();
        let mut view = match self.own_region() {
            Some(region) => Self {
                view: View::ShardInSite(Arc::new(whole.clone()), region.clone(), shard),
                ..whole.site(region)
            },
            None => Self {
                view: View::Shard(Arc::new(whole.clone()), shard),
                ..whole.clone()
            },
        };
        view.hosts.retain(|host| host.shard == shard);
        if shard > 0 {
            (view.name, view.virtual_ip) = (format!("{}-{shard}", whole.name), None);
        }
        if view.borrows_postgres() {
            // A second group of voters could depose a primary that shard 0's nodes still reach.
            view.sentinel = false;
            view.pgbackrest = None;
            if let Some(kubernetes) = &mut view.kubernetes {
                // The shard has a Service of its own.
                let prefix = format!("{}.", whole.name);
                let domains = kubernetes
                    .dns_names
                    .iter()
                    .filter_map(|it| it.strip_prefix(&prefix));
                let names: Vec<_> = domains
                    .map(|domain| format!("{}-{shard}.{domain}", whole.name))
                    .collect();
                kubernetes.dns_names.extend(names);
            }
        }
        view
    }
}

/// Compares a host's installed `node.toml`, which may be empty, with its new files.
///
/// # Errors
/// The node of an added shard would move to another database, which lacks its journal.
pub fn require_shard_layout_kept(
    installed: &str,
    host: &Host,
    files: &[RenderedFile],
) -> Result<(), TopologyError> {
    let database = |text: &str| {
        let config: toml::Table = toml::from_str(text).ok()?;
        config.get("shard")?;
        config.get("journal")?.get("postgres")?.get("database").cloned()
    };
    let rendered = files.iter().find(|file| file.path == Path::new(NODE_FILE));
    match (
        database(installed),
        rendered.and_then(|file| database(&file.text)),
    ) {
        (Some(old), Some(new)) if old != new => Err(TopologyError::field(
            "shard_layout",
            format!(
                "the node on {} has its journal in the database {old}, not in {new}; to change the layout, restore into a new cluster",
                host.name
            ),
        )),
        _ => Ok(()),
    }
}

/// Validates how the hosts are spread over shards. Each shard is validated separately.
pub(crate) fn check(topology: &Topology) -> Result<(), TopologyError> {
    if topology.shard_count() == 1 {
        return Ok(());
    }
    if topology.shares_postgres() {
        check_shared(topology)?;
    } else if topology.has_regions() || topology.kubernetes.is_some() {
        // After a region's failover, separate clusters could hold a credit without its debit.
        let field = if topology.has_regions() {
            "regions"
        } else {
            "kubernetes"
        };
        return Err(TopologyError::field(
            field,
            "needs shard_layout = \"shared\" with shards",
        ));
    }
    if !topology.nodes {
        return Err(TopologyError::field("nodes", "must be true with shards"));
    }
    // The writers of all shards compete for one record in the global etcd.
    if topology.has_regions() && topology.shard_count() > 8 {
        return Err(TopologyError::field(
            "hosts[].shard",
            "must be below 8 with regions",
        ));
    }
    for shard in topology.shards() {
        let number = shard.own_shard();
        if shard.hosts.is_empty() {
            let problem = format!("no host has shard {number}; shards are numbered from 0 without gaps");
            return Err(TopologyError::field("hosts[].shard", problem));
        }
        if topology.is_monitored() && shard.hosts_with(Role::Monitor).next().is_none() {
            let problem = format!(
                "shard {number} has no host with the role monitor; each shard monitors its own hosts"
            );
            return Err(TopologyError::field("hosts[].roles", problem));
        }
    }
    Ok(())
}

fn check_shared(topology: &Topology) -> Result<(), TopologyError> {
    let shared_roles = [Role::Etcd, Role::GlobalEtcd, Role::Postgres, Role::Pooler];
    let is_misplaced = |host: &Host| host.shard > 0 && shared_roles.iter().any(|role| host.has(*role));
    if let Some(index) = topology.hosts.iter().position(is_misplaced) {
        let problem = "with shard_layout = \"shared\", only shard 0 has the roles etcd, global-etcd, postgres and pooler";
        return Err(TopologyError::field(format!("hosts[{index}].roles"), problem));
    }
    let count = topology.shard_count();
    let connections = count * CONNECTIONS_PER_SHARD;
    if topology.limits.postgres_connections_max() < connections {
        let problem = format!("must be at least {connections} for {count} shards");
        return Err(TopologyError::field("limits.postgres_connections", problem));
    }
    for shard in topology.shards() {
        let lacks_writer = |view: &Topology| view.writer_candidates().next().is_none();
        let region = topology.full_regions().find(|it| lacks_writer(&shard.site(it)));
        if region.is_some() || lacks_writer(&shard) {
            let place = region
                .map(|it| format!(" in region {}", it.name))
                .unwrap_or_default();
            let problem = format!(
                "shard {} has no host with the role node{place}",
                shard.own_shard()
            );
            return Err(TopologyError::field("hosts[].roles", problem));
        }
    }
    Ok(())
}
