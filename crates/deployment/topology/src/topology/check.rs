//! Validates the topology beyond what its types can express.

use super::{DurabilityMode, Host, HostName, Role, Topology};
use crate::{HostAddress, LogStore, PgBackRest, RegionKind, TopologyError, Traces};
use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::path::Path;

/// A Unix socket path is limited to 107 bytes, and PostgreSQL appends `/.s.PGSQL.65535`.
const SOCKET_DIRECTORY_BYTES_MAX: usize = 107 - 15;

impl Topology {
    /// Validates every field.
    ///
    /// # Errors
    /// A field is invalid. The error names the first such field by its path in the file.
    pub fn check(&self) -> Result<(), TopologyError> {
        check_name("name", &self.name, 24)?;
        if self.hosts.is_empty() {
            return Err(TopologyError::field("hosts", "at least one host is required"));
        }
        // A pod's name then starts with its region's.
        let name_length_max = if self.release_region().is_some() { 31 } else { 15 };
        for (index, host) in self.hosts.iter().enumerate() {
            check_host(index, host, name_length_max)?;
        }
        self.check_distinct()?;
        self.check_address_families()?;
        crate::external_postgres::check(self)?;
        crate::shards::check(self)?;
        crate::pod_sites::check(self)?;
        crate::regions::check(self)?;
        self.check_no_unresolved_names()?;
        for site in self.sites().iter().flat_map(Self::shards) {
            site.check_site()?;
        }
        crate::dns::check(self)?;
        self.check_host_roles()?;
        self.check_ports()?;
        self.check_programs()?;
        self.check_public_url()?;
        self.limits.check()?;
        if !(1..=10).contains(&self.balance.check_slowdown.unwrap_or(1)) {
            return Err(TopologyError::field(
                "balance.check_slowdown",
                "must be from 1 to 10",
            ));
        }
        self.pgbackrest.iter().try_for_each(PgBackRest::check)?;
        crate::monitor::check(self)?;
        self.archive.iter().try_for_each(|it| it.check_table("archive"))?;
        crate::second_archive::check(self)?;
        crate::parquet::check(self)?;
        crate::etcd_snapshots::check(self)?;
        crate::check_tls12_issuers("tls12_issuers", &self.tls12_issuers)?;
        self.webhooks.as_ref().map(crate::Webhooks::check).transpose()?;
        self.witnesses
            .iter()
            .try_for_each(|it| it.check("witnesses", "https://"))?;
        self.identity_providers
            .iter()
            .try_for_each(|it| it.check("identity_providers", "https://"))?;
        self.privacy.iter().try_for_each(crate::Privacy::check)?;
        self.logs.iter().try_for_each(LogStore::check)?;
        self.traces.iter().try_for_each(Traces::check)?;
        crate::autoscale::check(self)?;
        crate::network::check(self)?;
        crate::isolation::check(self)?;
        crate::projection_server::check(self)?;
        crate::kubernetes::check(self)
    }

    /// Validates what each region or shard must satisfy by itself.
    fn check_site(&self) -> Result<(), TopologyError> {
        let region = self.own_region();
        if self.borrows_postgres() || region.is_some_and(|region| region.kind == RegionKind::Witness) {
            return Ok(());
        }
        let checks = [
            Self::check_roles,
            Self::check_durability,
            Self::check_virtual_ip,
            crate::regions::check_zones,
        ];
        match (checks.iter().try_for_each(|check| check(self)), region) {
            (Err(TopologyError::Field { field, problem }), Some(region)) => Err(TopologyError::field(
                field,
                format!("in region {}, {problem}", region.name),
            )),
            (Err(TopologyError::Field { field, problem }), None) if self.shard_count() > 1 => Err(
                TopologyError::field(field, format!("in shard {}, {problem}", self.own_shard())),
            ),
            (result, _) => result,
        }
    }

    fn check_distinct(&self) -> Result<(), TopologyError> {
        let mut names = BTreeSet::new();
        let mut addresses = BTreeSet::new();
        let mut data_dirs = BTreeSet::new();
        for (index, host) in self.hosts.iter().enumerate() {
            if !names.insert(&host.name) {
                let problem = format!("{} is already another host's name", host.name);
                return Err(TopologyError::field(format!("hosts[{index}].name"), problem));
            }
            if !addresses.insert(&host.address) {
                let problem = format!("{} is already another host's address", host.address);
                return Err(TopologyError::field(format!("hosts[{index}].address"), problem));
            }
            let is_unique = data_dirs.insert(&host.directories.data);
            if !is_unique && self.is_loopback() {
                let problem = "another host on this machine has the same directory";
                return Err(TopologyError::field(
                    format!("hosts[{index}].directories.data"),
                    problem,
                ));
            }
        }
        let loopback_count = self.hosts.iter().filter(|h| h.address.is_loopback()).count();
        if loopback_count != 0 && loopback_count != self.hosts.len() {
            let index = self
                .hosts
                .iter()
                .position(|h| h.address.is_loopback())
                .unwrap_or(0);
            let problem = "is a loopback address, which the other hosts cannot reach";
            return Err(TopologyError::field(format!("hosts[{index}].address"), problem));
        }
        Ok(())
    }

    /// Requires one address family. PostgreSQL and the nodes admit hosts by address, and a connection in the
    /// other family has another source address.
    fn check_address_families(&self) -> Result<(), TopologyError> {
        let families = self
            .hosts
            .iter()
            .map(|host| host.address.ip().map(|ip| ip.is_ipv4()));
        let mut first_family = None;
        for (index, family) in families.enumerate() {
            if family.is_some() && first_family.is_some() && family != first_family {
                let problem =
                    "addresses must be all IPv4 or all IPv6, because hosts identify each other by them";
                return Err(TopologyError::field(format!("hosts[{index}].address"), problem));
            }
            first_family = first_family.or(family);
        }
        Ok(())
    }

    fn check_roles(&self) -> Result<(), TopologyError> {
        let count = |role| self.hosts_with(role).count();
        let etcd_count = count(Role::Etcd);
        if etcd_count.is_multiple_of(2) {
            let problem = format!("{etcd_count} hosts have the role etcd; the number must be odd: 1, 3 or 5");
            return Err(TopologyError::field("hosts[].roles", problem));
        }
        if count(Role::Postgres) == 0 && self.postgres.is_none() {
            return Err(TopologyError::field(
                "hosts[].roles",
                "no host has the role postgres",
            ));
        }
        if self
            .own_region()
            .is_some_and(|region| region.kind == RegionKind::Edge)
        {
            let problem = "an edge needs one host with the role postgres, and one with the role reader";
            return match count(Role::Postgres) == 1 && count(Role::Reader) > 0 {
                true => Ok(()),
                false => Err(TopologyError::field("hosts[].roles", problem)),
            };
        }
        if self.nodes && self.writer_candidates().next().is_none() {
            return Err(TopologyError::field(
                "nodes",
                "is true, but no host has the role node",
            ));
        }
        if self.projection && !self.nodes {
            let problem = "is true, but nodes is false: there is no ledger to project";
            return Err(TopologyError::field("projection", problem));
        }
        Ok(())
    }

    fn check_host_roles(&self) -> Result<(), TopologyError> {
        for (index, host) in self.hosts.iter().enumerate() {
            let problems = [
                (
                    host.has(Role::Pooler) && !host.has(Role::Balancer) && !self.is_pod(host),
                    "a pooler reaches PostgreSQL through its host's balancer: add the role balancer",
                ),
                (
                    host.has(Role::Reader) && host.may_write(),
                    "a host runs one node: use either the role node (may write) or reader (read-only)",
                ),
                (
                    host.has(Role::Projection) && !self.projection,
                    "the role projection needs projection = true",
                ),
            ];
            if let Some((_, problem)) = problems.into_iter().find(|(holds, _)| *holds) {
                return Err(TopologyError::field(format!("hosts[{index}].roles"), problem));
            }
        }
        Ok(())
    }

    /// Rejects a host name where an IP address is required. Reading a file resolves such names, but a
    /// topology built in code may still contain them.
    fn check_no_unresolved_names(&self) -> Result<(), TopologyError> {
        for (index, host) in self.hosts.iter().enumerate() {
            if let HostAddress::Name(name) = &host.address
                && let Some(reason) = self.reason_ip_is_required(host)
            {
                let problem = format!("{name} is a host name, but this host needs an IP address: {reason}");
                return Err(TopologyError::field(format!("hosts[{index}].address"), problem));
            }
        }
        Ok(())
    }

    fn check_durability(&self) -> Result<(), TopologyError> {
        if self.postgres.is_some() {
            return Ok(());
        }
        let servers = self.hosts_with(Role::Postgres).count();
        match self.durability.mode {
            DurabilityMode::Quorum => {
                let copies = self.durability.copies as usize;
                if copies == 0 || copies >= servers {
                    let problem =
                        format!("{copies} standby copies are not possible with {servers} PostgreSQL servers");
                    return Err(TopologyError::field("durability.copies", problem));
                }
            }
            DurabilityMode::Local if servers > 1 => {
                let problem =
                    format!("local requires a single PostgreSQL server, but there are {servers}; use quorum");
                return Err(TopologyError::field("durability.mode", problem));
            }
            DurabilityMode::Local => {}
        }
        Ok(())
    }

    fn check_ports(&self) -> Result<(), TopologyError> {
        let mut used_ports: BTreeMap<u16, String> = BTreeMap::new();
        for (name, port) in self.named_ports() {
            if port < 1024 {
                let problem =
                    format!("{port} is a privileged port, which the services cannot bind; use 1024 or above");
                return Err(TopologyError::field(name, problem));
            }
            if let Some(other) = used_ports.insert(port, name.clone()) {
                let problem = format!("{port} is already used by {other}");
                return Err(TopologyError::field(name, problem));
            }
        }
        Ok(())
    }

    fn check_programs(&self) -> Result<(), TopologyError> {
        let programs = &self.programs;
        let named = [
            ("postgres_directory", &programs.postgres_directory),
            ("patroni", &programs.patroni),
            ("etcd", &programs.etcd),
            ("haproxy", &programs.haproxy),
            ("pgbouncer", &programs.pgbouncer),
            ("keepalived", &programs.keepalived),
            ("rsyslogd", &programs.rsyslogd),
            ("shanraq", &programs.shanraq),
        ];
        for (name, path) in named {
            check_path(&format!("programs.{name}"), path)?;
        }
        match &self.pre_promote {
            Some(command) if command.trim().is_empty() || command.contains(['\n', '\r']) => Err(
                TopologyError::field("pre_promote", "must be one command on one line"),
            ),
            _ => Ok(()),
        }
    }

    fn check_public_url(&self) -> Result<(), TopologyError> {
        let Some(url) = &self.public_url else {
            return Ok(());
        };
        // Browsers allow passkeys over plain HTTP only on localhost.
        let rest = url.strip_prefix("https://").or_else(|| {
            let rest = url.strip_prefix("http://")?;
            (rest.split(':').next() == Some("localhost")).then_some(rest)
        });
        let is_allowed =
            |byte: u8| byte.is_ascii_lowercase() || byte.is_ascii_digit() || b".:-".contains(&byte);
        let is_host_name = |rest: &str| {
            let (host, port) = rest.split_once(':').unwrap_or((rest, "443"));
            // Browsers bind passkeys to host names, never to IP addresses.
            let is_address = host
                .rsplit('.')
                .next()
                .is_some_and(|last| last.parse::<u32>().is_ok());
            !host.is_empty() && !is_address && port.parse::<u16>().is_ok_and(|port| port > 0)
        };
        match rest.is_some_and(|rest| is_host_name(rest) && rest.bytes().all(is_allowed)) {
            true => Ok(()),
            false => Err(TopologyError::field(
                "public_url",
                "must be https:// followed by a lower-case host name and, unless it is 443, a port",
            )),
        }
    }

    fn check_virtual_ip(&self) -> Result<(), TopologyError> {
        let Some(virtual_ip) = &self.virtual_ip else {
            return Ok(());
        };
        if self.kubernetes.is_none() && self.hosts_with(Role::Balancer).count() < 2 {
            let problem = "requires at least two hosts with the role balancer";
            return Err(TopologyError::field("virtual_ip", problem));
        }
        if virtual_ip.router == 0 {
            return Err(TopologyError::field("virtual_ip.router", "must be 1 to 255"));
        }
        let is_same_family = |host: &Host| {
            host.address
                .ip()
                .is_some_and(|ip| ip.is_ipv4() == virtual_ip.address.is_ipv4())
        };
        if !self.hosts_with(Role::Balancer).all(is_same_family) {
            let problem =
                "must be in the balancers' address family (IPv4 or IPv6): keepalived cannot mix them";
            return Err(TopologyError::field("virtual_ip.address", problem));
        }
        let is_taken = self
            .hosts
            .iter()
            .any(|h| h.address.ip() == Some(virtual_ip.address));
        if virtual_ip.address.is_loopback() || is_taken {
            let problem = "must be an unused, non-loopback address on the balancers' network";
            return Err(TopologyError::field("virtual_ip.address", problem));
        }
        Ok(())
    }
}

impl super::Ports {
    pub(crate) fn with_names(&self) -> impl Iterator<Item = (&'static str, u16)> {
        let required = [
            ("etcd_client", self.etcd_client),
            ("etcd_peer", self.etcd_peer),
            ("postgres", self.postgres),
            ("patroni", self.patroni),
            ("node", self.node),
            ("balancer_api", self.balancer_api),
            ("balancer_primary", self.balancer_primary),
            ("balancer_replicas", self.balancer_replicas),
            ("balancer_health", self.balancer_health),
            ("pooler", self.pooler),
            ("projection", self.projection),
        ];
        let readers = self.balancer_readers.map(|port| ("balancer_readers", port));
        let members = self.members.map(|port| ("members", port));
        required.into_iter().chain(readers).chain(members)
    }
}

fn check_host(index: usize, host: &Host, name_length_max: usize) -> Result<(), TopologyError> {
    let field = |name: &str| format!("hosts[{index}].{name}");
    let HostName(name) = &host.name;
    check_name(&field("name"), name, name_length_max)?;
    check_interface(&field("interface"), &host.interface)?;
    if host.address.ip().is_some_and(|ip| !identifies_one_host(ip)) {
        let problem = format!("{} does not identify a single host", host.address);
        return Err(TopologyError::field(field("address"), problem));
    }
    if host.roles.is_empty() {
        return Err(TopologyError::field(
            field("roles"),
            "must list at least one role",
        ));
    }
    for (position, role) in host.roles.iter().enumerate() {
        if host.roles[..position].contains(role) {
            return Err(TopologyError::field(field("roles"), "lists a role twice"));
        }
    }
    if host.memory_mb.is_some_and(|mb| mb < 256) {
        return Err(TopologyError::field(field("memory_mb"), "must be at least 256"));
    }
    if host.cores == Some(0) {
        return Err(TopologyError::field(field("cores"), "must be at least 1"));
    }
    if host.disk_gb.is_some_and(|gb| gb < 4) {
        return Err(TopologyError::field(field("disk_gb"), "must be at least 4"));
    }
    let directories = &host.directories;
    check_path(&field("directories.config"), &directories.config)?;
    check_path(&field("directories.data"), &directories.data)?;
    check_path(&field("directories.run"), &directories.run)?;
    check_path(&field("directories.log"), &directories.log)?;
    if let Some(wal) = &directories.wal {
        check_path(&field("directories.wal"), wal)?;
    }
    if directories.run.as_os_str().len() > SOCKET_DIRECTORY_BYTES_MAX {
        let problem = format!("is too long for a socket: at most {SOCKET_DIRECTORY_BYTES_MAX} bytes");
        return Err(TopologyError::field(field("directories.run"), problem));
    }
    Ok(())
}

/// Whether an address identifies exactly one host. A link-local address is ambiguous without an interface,
/// which the file cannot specify.
fn identifies_one_host(ip: IpAddr) -> bool {
    let is_ambiguous = match ip {
        IpAddr::V4(ip) => ip.is_broadcast(),
        IpAddr::V6(ip) => ip.is_unicast_link_local(),
    };
    !(is_ambiguous || ip.is_unspecified() || ip.is_multicast())
}

/// Names appear in six configuration formats, so they may contain only characters that need no quoting in any
/// of them.
pub(crate) fn check_name(field: &str, name: &str, length_max: usize) -> Result<(), TopologyError> {
    let has_valid_start = name.starts_with(|c: char| c.is_ascii_lowercase());
    let is_allowed = |c: char| c.is_ascii_lowercase() || c.is_ascii_digit() || c == '-';
    if has_valid_start && name.len() <= length_max && name.chars().all(is_allowed) {
        return Ok(());
    }
    let problem = format!(
        "{name:?} is invalid: use at most {length_max} lower-case letters, digits and `-`, starting with a letter"
    );
    Err(TopologyError::field(field, problem))
}

/// The kernel accepts almost any name. This allows the forms used in practice: `enP4p65s0`, `bond0.12`,
/// `vlan_12`.
fn check_interface(field: &str, name: &str) -> Result<(), TopologyError> {
    let has_valid_start = name.starts_with(|c: char| c.is_ascii_alphanumeric());
    let is_allowed = |c: char| c.is_ascii_alphanumeric() || "-_.".contains(c);
    if has_valid_start && name.len() <= 15 && name.chars().all(is_allowed) {
        return Ok(());
    }
    let problem = format!(
        "{name:?} is invalid: use at most 15 letters, digits and - _ . starting with a letter or digit"
    );
    Err(TopologyError::field(field, problem))
}

/// A path must be absolute and contain no character that is special in any configuration format.
pub(crate) fn check_path(field: &str, path: &Path) -> Result<(), TopologyError> {
    let is_allowed = |c: char| c.is_ascii_alphanumeric() || "/-_.+".contains(c);
    match path.to_str() {
        Some(text) if path.is_absolute() && text.chars().all(is_allowed) => Ok(()),
        _ => {
            let problem = format!(
                "{} is invalid: use an absolute path of letters, digits and / - _ . +",
                path.display()
            );
            Err(TopologyError::field(field, problem))
        }
    }
}
