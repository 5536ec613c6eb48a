//! Regions: their part of the topology file, its validation, and the view of one region as a cluster of its own.
//!
//! Each region runs its own etcd, Patroni, HAProxy and monitoring. [`Topology::site`] therefore returns a topology
//! with only that region's hosts, and everything that is rendered for a host uses that view.

use crate::topology::check_name;
use crate::{
    AddressRange, Durability, DurabilityMode, Host, Ports, Role, Topology, TopologyError, VirtualIp,
};
use serde::{Deserialize, Serialize};
use std::borrow::Cow;
use std::collections::BTreeSet;
use std::sync::Arc;

/// A data centre.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
pub struct Region {
    /// At most 15 lower-case letters, digits and `-`, starting with a letter.
    pub name: String,
    /// Default: `full`. The first full region is the home of a new cluster.
    #[serde(default)]
    pub kind: RegionKind,
    /// The virtual IP of this region's balancers. Default: none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub virtual_ip: Option<VirtualIp>,
    /// The networks of clients and resolvers that DNS sends to this region while it is healthy. Default: none.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub client_networks: Vec<AddressRange>,
    /// Where this region reaches the archive's object store. Default: `archive.endpoint`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub archive_endpoint: Option<String>,
    /// Where this region reaches the key store. Default: `privacy.key_store`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub key_store: Option<String>,
    /// The separate server that holds this region's SQL tables. Default: `projection_server.hosts`, which only one region may use.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub projection_hosts: Vec<String>,
}

/// What a region is for.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum RegionKind {
    /// A complete cluster, which is either the home or its partner. There are exactly two.
    #[default]
    Full,
    /// Holds no ledger data, and breaks ties in the global etcd.
    Witness,
    /// One PostgreSQL standby with read-only nodes. It never becomes the home.
    Edge,
}

/// The network between the regions.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(deny_unknown_fields, default)]
pub struct Link {
    /// The longest round-trip time between two regions, in ms. A local cluster simulates it. Default: 100.
    pub round_trip_ms: u32,
    /// The link's bandwidth in each direction, in Mbit/s. A local cluster simulates it. Default: 1,000.
    pub bandwidth_mbit: u32,
    /// How long a node serves requests without contact with the writer, in seconds. A revoked right can be used
    /// there for this long. Default: 60.
    pub isolation_limit_s: u32,
    /// The most that a PostgreSQL server sends to other regions, in Mbit/s. Default: no limit.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub replication_cap_mbit: Option<u32>,
    /// Whether large blocks are compressed. Their sizes then reveal something about their content. Default: false.
    pub compression: bool,
    /// Whether a region that an automatic failover has deposed rejoins by itself. Default: true for a new cluster with an archive.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub automatic_rejoin: Option<bool>,
}

/// What a topology is a view of. It is not part of the file.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum View {
    /// The topology as it was read.
    #[default]
    Whole,
    /// One region of this topology.
    Site(Arc<Topology>, Region),
    /// One shard of this topology.
    Shard(Arc<Topology>, u8),
    /// One shard's hosts in one region of this topology.
    ShardInSite(Arc<Topology>, Region, u8),
    /// The global etcd of this topology, presented as if it were a cluster's only etcd.
    GlobalEtcd(Arc<Topology>),
}

impl Default for Link {
    fn default() -> Self {
        Self {
            round_trip_ms: 100,
            bandwidth_mbit: 1_000,
            isolation_limit_s: 60,
            replication_cap_mbit: None,
            compression: false,
            automatic_rejoin: None,
        }
    }
}

impl RegionKind {
    /// The name used in the topology file.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Full => "full",
            Self::Witness => "witness",
            Self::Edge => "edge",
        }
    }
}

impl Topology {
    /// The topology with the hosts of all regions and shards.
    pub fn whole(&self) -> &Self {
        match &self.view {
            View::Whole => self,
            View::Site(whole, _)
            | View::Shard(whole, _)
            | View::ShardInSite(whole, ..)
            | View::GlobalEtcd(whole) => whole,
        }
    }

    /// Whether the cluster spans regions.
    pub fn has_regions(&self) -> bool {
        !self.regions.is_empty()
    }

    /// The region that this topology is a view of.
    pub fn own_region(&self) -> Option<&Region> {
        match &self.view {
            View::Site(_, region) | View::ShardInSite(_, region, _) => Some(region),
            View::Whole | View::Shard(..) | View::GlobalEtcd(_) => None,
        }
    }

    /// The settings of the link between the regions.
    pub fn link(&self) -> Link {
        self.link.unwrap_or_default()
    }

    /// Finds a region by name.
    ///
    /// # Errors
    /// No region has that name.
    pub fn region(&self, name: &str) -> Result<&Region, TopologyError> {
        self.regions.iter().find(|it| it.name == name).ok_or_else(|| {
            let names: Vec<&str> = self.regions.iter().map(|it| it.name.as_str()).collect();
            let problem = match names.is_empty() {
                true => format!("{name:?} not found; the topology has no [[regions]]"),
                false => format!("{name:?} not found; the regions are {}", names.join(", ")),
            };
            TopologyError::field("region", problem)
        })
    }

    /// The two regions that can be the home, in the file's order.
    pub fn full_regions(&self) -> impl Iterator<Item = &Region> {
        self.regions.iter().filter(|it| it.kind == RegionKind::Full)
    }

    /// The hosts of a region.
    pub fn hosts_in<'a>(&'a self, region: &'a str) -> impl Iterator<Item = &'a Host> {
        let hosts = self.whole().hosts.iter();
        hosts.filter(move |host| host.region.as_deref() == Some(region))
    }

    /// One region, as a cluster of its own. It has the hosts of all shards, unless this is the view of one.
    pub fn site(&self, region: &Region) -> Self {
        let whole = self.whole();
        let mut site = Self {
            hosts: whole.hosts_in(&region.name).cloned().collect(),
            virtual_ip: region.virtual_ip,
            view: View::Site(Arc::new(whole.clone()), region.clone()),
            ..whole.clone()
        };
        crate::region_stores::localize(&mut site, region);
        if region.kind != RegionKind::Full {
            site.nodes &= region.kind == RegionKind::Edge;
            site.autoscale = None;
            (site.projection, site.sentinel) = (false, false);
            (site.archive, site.pgbackrest, site.parquet) = (None, None, None);
            site.durability = Durability {
                mode: DurabilityMode::Local,
                copies: 1,
            };
        }
        if !site.has_monitors() {
            site.monitor = None;
        }
        match self.selected_shard() {
            Some(shard) => site.shard_view(shard),
            None => site,
        }
    }

    /// Each region, or without regions each shard, as a cluster of its own. A cluster without either is one site.
    pub fn sites(&self) -> Vec<Self> {
        match self.has_regions() && matches!(self.view, View::Whole | View::Shard(..)) {
            true => self.regions.iter().map(|region| self.site(region)).collect(),
            false => self.shards(),
        }
    }

    /// The hosts of the same region and shard as a host.
    pub fn site_of(&self, host: &Host) -> Cow<'_, Self> {
        let region = self
            .regions
            .iter()
            .find(|it| Some(&it.name) == host.region.as_ref());
        let site = match region {
            Some(region) if self.own_region() != Some(region) => Cow::Owned(self.site(region)),
            _ => Cow::Borrowed(self),
        };
        match self.shard_count() > 1 && site.selected_shard() != Some(host.shard) {
            true => Cow::Owned(site.shard_view(host.shard)),
            false => site,
        }
    }

    /// The client URLs of this topology's etcd members, for operators.
    pub fn etcd_urls(&self) -> Vec<String> {
        let (scheme, members) = (crate::render::scheme(self), self.hosts_with(Role::Etcd));
        let url = |host| format!("{scheme}://{}", crate::host_port(host, self.ports.etcd_client));
        members.map(url).collect()
    }

    /// The global etcd, presented so that the code for a region's etcd configures and manages it too. `None`
    /// without regions.
    pub fn global_etcd(&self) -> Option<Self> {
        let whole = self.whole();
        let mut hosts = whole.hosts.clone();
        for host in &mut hosts {
            host.roles.retain(|role| *role != Role::Etcd);
            host.roles
                .extend(host.has(Role::GlobalEtcd).then_some(Role::Etcd));
        }
        whole.has_regions().then(|| Self {
            hosts,
            ports: Ports {
                etcd_client: whole.ports.global_etcd_client,
                etcd_peer: whole.ports.global_etcd_peer,
                ..whole.ports
            },
            view: View::GlobalEtcd(Arc::new(whole.clone())),
            ..whole.clone()
        })
    }

    /// Every etcd cluster, each as a topology in which its members have the role `etcd`.
    pub fn etcd_clusters(&self) -> Vec<Self> {
        let mut clusters = self.sites();
        clusters.retain(|site| site.hosts_with(Role::Etcd).next().is_some());
        clusters.extend(self.global_etcd());
        clusters
    }

    /// How many of a region's PostgreSQL servers must hold a block before it counts as copied: as many as hold a
    /// commit in the home region.
    pub fn copies_in_region(&self) -> usize {
        match self.durability.mode {
            DurabilityMode::Quorum => self.durability.copies as usize + 1,
            DurabilityMode::Local => 1,
        }
    }
}

/// Validates how the hosts are spread over regions and zones. Each site is validated separately.
pub(crate) fn check(topology: &Topology) -> Result<(), TopologyError> {
    let reject = |field: &str, problem: &str| Err(TopologyError::field(field, problem));
    for (index, host) in topology.hosts.iter().enumerate() {
        check_placement(topology, index, host)?;
    }
    if !topology.has_regions() {
        return match topology.link {
            Some(_) => reject("link", "needs [[regions]]"),
            None => Ok(()),
        };
    }
    let mut names = BTreeSet::new();
    for (index, region) in topology.regions.iter().enumerate() {
        let field = format!("regions[{index}].name");
        check_name(&field, &region.name, 15)?;
        if !names.insert(&region.name) || topology.hosts.iter().any(|host| host.name.0 == region.name) {
            return reject(&field, "is already the name of another region or of a host");
        }
        if topology.hosts_in(&region.name).next().is_none() {
            return reject(&field, "no host is in this region");
        }
    }
    let link = topology.link();
    let problems = [
        (
            topology.full_regions().count() != 2,
            "regions",
            "exactly two regions must have the kind full",
        ),
        (
            !topology.nodes,
            "nodes",
            "must be true with regions, because the nodes carry out a failover",
        ),
        (
            topology.virtual_ip.is_some(),
            "virtual_ip",
            "with regions, set it in each [[regions]] table instead",
        ),
        (
            topology.pre_promote.is_some(),
            "pre_promote",
            "cannot be replaced with regions",
        ),
        (
            link.round_trip_ms > 400,
            "link.round_trip_ms",
            "must be at most 400",
        ),
        (
            link.bandwidth_mbit == 0,
            "link.bandwidth_mbit",
            "must be at least 1",
        ),
        (
            link.replication_cap_mbit
                .is_some_and(|cap| cap == 0 || cap > link.bandwidth_mbit),
            "link.replication_cap_mbit",
            "must be from 1 to link.bandwidth_mbit",
        ),
        (
            link.isolation_limit_s < 5,
            "link.isolation_limit_s",
            "must be at least 5",
        ),
    ];
    if let Some((_, field, problem)) = problems.into_iter().find(|(holds, ..)| *holds) {
        return reject(field, problem);
    }
    crate::region_stores::check(topology)?;
    check_global_etcd(topology)
}

fn check_placement(topology: &Topology, index: usize, host: &Host) -> Result<(), TopologyError> {
    let field = |name: &str| format!("hosts[{index}].{name}");
    if let Some(zone) = &host.zone {
        check_name(&field("zone"), zone, 32)?;
    }
    let region = match &host.region {
        Some(name) => topology.regions.iter().find(|region| region.name == *name),
        None if topology.has_regions() => return Err(TopologyError::field(field("region"), "is missing")),
        None if host.has(Role::GlobalEtcd) => {
            return Err(TopologyError::field(
                field("roles"),
                "the role global-etcd needs [[regions]]",
            ));
        }
        None => return Ok(()),
    };
    let region =
        region.ok_or_else(|| TopologyError::field(field("region"), "is not one of the [[regions]]"))?;
    let problem = match region.kind {
        RegionKind::Witness if host.roles.iter().any(|role| !matches!(role, Role::GlobalEtcd)) => {
            "a witness host may have only the role global-etcd"
        }
        RegionKind::Full if host.has(Role::Postgres) && !host.has(Role::Node) && !topology.is_pod(host) => {
            "with regions, a PostgreSQL host needs the role node or reader, whose data keys salvage lost writes"
        }
        RegionKind::Edge if host.may_write() || host.has(Role::Projection) => {
            "an edge never writes: use the role reader, and neither node nor projection"
        }
        _ => return Ok(()),
    };
    Err(TopologyError::field(field("roles"), problem))
}

/// The global etcd must keep its majority when any one region is lost.
fn check_global_etcd(topology: &Topology) -> Result<(), TopologyError> {
    let total = topology.hosts_with(Role::GlobalEtcd).count();
    let is_indispensable = |region: &&Region| {
        let members = topology
            .hosts_in(&region.name)
            .filter(|host| host.has(Role::GlobalEtcd));
        2 * members.count() >= total
    };
    if total.is_multiple_of(2) || topology.regions.iter().any(|region| is_indispensable(&region)) {
        let problem = format!(
            "{total} hosts have the role global-etcd; give it to one host in each full region and to one at a witness site"
        );
        return Err(TopologyError::field("hosts[].roles", problem));
    }
    Ok(())
}

/// A site must survive the loss of any zone: neither etcd nor PostgreSQL may have half of its servers in one.
pub(crate) fn check_zones(site: &Topology) -> Result<(), TopologyError> {
    for (role, name) in [(Role::Etcd, "etcd"), (Role::Postgres, "postgres")] {
        let zones: Vec<Option<&String>> = site.hosts_with(role).map(|host| host.zone.as_ref()).collect();
        let count = |zone| zones.iter().filter(|other| **other == Some(zone)).count();
        let mut named = zones.iter().flatten();
        if let Some(zone) = named.find(|zone| count(**zone) > 1 && 2 * count(**zone) >= zones.len()) {
            let problem = format!(
                "zone {zone} holds {} of the {} hosts with the role {name}, so its loss would stop the region",
                count(*zone),
                zones.len()
            );
            return Err(TopologyError::field("hosts[].zone", problem));
        }
    }
    Ok(())
}
