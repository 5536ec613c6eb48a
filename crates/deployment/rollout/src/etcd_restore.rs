//! Restores a site's etcd from a snapshot, without letting Patroni promote a server that lacks acknowledged commits.
//!
//! A snapshot names the primary and the voters of its time. Patroni and the fence would trust both, although any server may
//! have been the primary since. Patroni therefore starts only after those keys say that the last primary is unknown.

use crate::etcd_access::EtcdAccess;
use crate::health_check::{HealthChecker, REQUEST_TIMEOUT};
use crate::host_manager::{concurrently, start_services, stop_services};
use crate::patroni_config::patroni_key;
use crate::polling::wait_until;
use crate::regions::require_reachable;
use crate::{ClusterError, HostManager, http};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::path::Path;
use std::time::{Duration, SystemTime, UNIX_EPOCH};
use topology::{DurabilityMode, Host, ProcessKind, Role, Secrets, Topology};

/// A running Patroni or node remembers etcd's later state, and would ignore the restored one.
const ETCD_CLIENTS: [ProcessKind; 2] = [ProcessKind::Patroni, ProcessKind::Node];
/// Stands for the last primary in Patroni's `sync` key. No host can have this name.
const UNKNOWN_PRIMARY: &str = "unknown_primary";
const TIMEOUT: Duration = Duration::from_secs(120);

/// Unpacks the snapshot on standard input beside the data directory `$1`, for the member that the file `$2` configures.
/// `etcdctl` verifies the snapshot's checksum.
const UNPACK: &str = r#"set -eu
umask 077
config="$2" unpacked="$1.restored"
option() { sed -n "s/^$1: /--$1=/p" "$config"; }
rm -rf "$unpacked" && mkdir "$unpacked"
cat > "$unpacked/snapshot"
ETCDCTL_API=3 etcdctl snapshot restore "$unpacked/snapshot" --data-dir "$unpacked/data" $(option name) $(option initial-cluster) \
    $(option initial-cluster-token) $(option initial-advertise-peer-urls) || { rm -rf "$unpacked"; exit 1; }
chown -R --reference "$1" "$unpacked/data""#;

/// Moves the data in `$1` to `$1.$2`, and the unpacked data into its place. The directory stays, because it may be a mount point.
const REPLACE: &str = r#"set -eu
[ ! -d "$1/member" ] || mv "$1/member" "$1.$2"
mv "$1.restored/data/member" "$1/member"
rm -rf "$1.restored""#;

/// Prints the history file of the latest timeline that the PostgreSQL data directory `$1` knows. Their names sort by timeline.
const LATEST_TIMELINE: &str = r#"ls "$1/pg_wal/" 2> /dev/null | grep '\.history$' | tail -n 1"#;

/// Replaces the data of every etcd member of a site with a snapshot, and waits until PostgreSQL has a leader again. The
/// former data is kept. An interrupted restore can be repeated.
///
/// # Errors
/// A host cannot be reached, or the snapshot is damaged or from another cluster; nothing has changed then. A service does
/// not stop or start in time.
pub fn restore_etcd(
    site: &Topology,
    secrets_dir: &Path,
    manager: &dyn HostManager,
    snapshot: &[u8],
    report: &mut dyn FnMut(&str),
) -> Result<(), ClusterError> {
    let config_key = patroni_key(site, "config");
    if !snapshot
        .windows(config_key.len())
        .any(|it| it == config_key.as_bytes())
    {
        return Err(ClusterError::Refused(format!(
            "the file is not an etcd snapshot of the cluster `{}`",
            site.name
        )));
    }
    let (secrets, _) = Secrets::open_for(&mut site.whole().clone(), secrets_dir, SystemTime::now())?;
    let (checker, tls) = HealthChecker::open(site, secrets_dir)?;
    require_reachable(site, manager)?;
    report("unpacking the snapshot on every etcd host");
    concurrently(site.hosts_with(Role::Etcd), |host| {
        let paths = [host.directories.etcd(), host.directories.config.join("etcd.yml")];
        let args = paths.map(|path| path.display().to_string());
        manager.run(host, UNPACK, &args, snapshot).map(drop)
    })?;

    report("stopping the nodes, Patroni and etcd");
    stop_services(site, manager, &ETCD_CLIENTS)?;
    stop_services(site, manager, &[ProcessKind::Etcd])?;
    let since_epoch = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    let suffix = format!("before-{}", since_epoch.as_secs());
    concurrently(site.hosts_with(Role::Etcd), |host| {
        let args = [host.directories.etcd().display().to_string(), suffix.clone()];
        manager.run(host, REPLACE, &args, &[]).map(drop)
    })?;

    report(&format!("starting etcd; its former data is in etcd.{suffix}"));
    start_services(site, manager, &[ProcessKind::Etcd])?;
    wait_until(TIMEOUT, "etcd has no quorum", || {
        site.hosts_with(Role::Etcd)
            .all(|host| checker.is_healthy(host, ProcessKind::Etcd, &tls) == Some(true))
    })?;
    EtcdAccess::open(site, secrets_dir, secrets.etcd.as_ref())?.request("kv/txn", &forget_primary(site))?;

    report("starting Patroni and the nodes");
    let first = first_candidates(site, manager)?;
    concurrently(first.iter().copied(), |host| {
        manager.start(host, ProcessKind::Patroni)
    })?;
    let is_leader = |host: &&Host| {
        let endpoint = checker.endpoint(host, site.ports.patroni, &tls);
        http::get(&endpoint, "/leader", REQUEST_TIMEOUT).is_ok_and(|it| it.is_promoted_leader())
    };
    wait_until(
        TIMEOUT,
        "PostgreSQL has no leader; see docs/runbooks/primary-lost.md",
        || first.is_empty() || first.iter().any(is_leader),
    )?;
    start_services(site, manager, &ETCD_CLIENTS)
}

/// The servers that hold the election: those on the latest timeline, if they are enough.
///
/// Patroni compares only WAL positions. A former primary with a longer, abandoned end would win every election, and the
/// fence would turn it down every time.
fn first_candidates<'a>(
    site: &'a Topology,
    manager: &dyn HostManager,
) -> Result<Vec<&'a Host>, ClusterError> {
    let mut by_timeline = BTreeMap::<String, Vec<&Host>>::new();
    for host in site.hosts_with(Role::Postgres) {
        let args = [host.directories.postgres().display().to_string()];
        let timeline = manager.run(host, LATEST_TIMELINE, &args, &[])?;
        by_timeline.entry(timeline).or_default().push(host);
    }
    let mut candidates = Vec::new();
    for hosts in by_timeline.into_values().rev() {
        if candidates.len() <= quorum(site) {
            candidates.extend(hosts);
        }
    }
    Ok(candidates)
}

/// How many servers can lack an acknowledged commit, which is on its primary and on at least one standby.
fn quorum(site: &Topology) -> usize {
    site.hosts_with(Role::Postgres).count().saturating_sub(2)
}

/// The transaction that makes every server a voter of a primary that is gone.
fn forget_primary(site: &Topology) -> Value {
    let key = |name| STANDARD.encode(patroni_key(site, name));
    let mut changes: Vec<Value> = ["leader", "failover"]
        .map(|name| json!({ "request_delete_range": { "key": key(name) } }))
        .into();
    if site.durability.mode == DurabilityMode::Quorum {
        let servers: Vec<&str> = site.hosts_with(Role::Postgres).map(|it| &*it.name.0).collect();
        let sync =
            json!({ "leader": UNKNOWN_PRIMARY, "sync_standby": servers.join(","), "quorum": quorum(site) });
        changes.push(
            json!({ "request_put": { "key": key("sync"), "value": STANDARD.encode(sync.to_string()) } }),
        );
    }
    json!({ "success": changes })
}
