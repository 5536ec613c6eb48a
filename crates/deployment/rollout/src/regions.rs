//! Observes one region of a cluster, and replaces its data.

use crate::health_check::{HealthChecker, REQUEST_TIMEOUT};
use crate::host_manager::{start_services, stop_services};
use crate::{ClusterError, HostManager, http};
use serde_json::Value;
use std::path::Path;
use std::time::{SystemTime, UNIX_EPOCH};
use topology::{Host, ProcessKind, Role, Topology};

/// The services that hold or read the ledger's data, in the order in which they start.
const DATA_SERVICES: [ProcessKind; 3] = [ProcessKind::Patroni, ProcessKind::Node, ProcessKind::Projection];

/// Moves PostgreSQL's data `$2`, the node's data `$3` and the WAL directory `$4`, if there is one, to new places
/// named `$1`. The directories themselves stay, because they may be mount points. The node keeps its unsent audit
/// records and its reports.
const SET_ASIDE: &str = r#"set -eu
umask 077
if [ -f "$2/postmaster.pid" ] && kill -0 "$(head -n 1 "$2/postmaster.pid")" 2> /dev/null; then
    echo "PostgreSQL is still running" >&2; exit 1
fi
for directory in "$2" "$3"; do
    [ -d "$directory" ] || continue
    aside="$(dirname "$directory")/$1/$(basename "$directory")"
    mkdir -p "$aside"
    find "$directory" -mindepth 1 -maxdepth 1 ! -name lost+found ! -name audit-spool ! -name reports \
        ! -name instance -exec mv -t "$aside" {} +
done
[ ! -d "${4:-}" ] || mv "$4" "$4.$1""#;

/// What a region's services report.
#[derive(Clone, Debug)]
pub struct RegionObservation {
    /// The `/cluster/regions` document of each node that responds.
    pub region_maps: Vec<Value>,
    pub are_all_nodes_ready: bool,
    /// How many of its members of the global etcd are not healthy.
    pub global_etcd_down: usize,
}

/// Asks all hosts of a site concurrently.
///
/// # Errors
/// The certificates in the secrets directory cannot be used.
pub fn observe_region(site: &Topology, secrets_dir: &Path) -> Result<RegionObservation, ClusterError> {
    let (checker, tls) = HealthChecker::open(site, secrets_dir)?;
    let observe = |host: &Host| {
        let is_down = |role, kind| host.has(role) && checker.is_healthy(host, kind, &tls) == Some(false);
        let endpoint = checker.endpoint(host, site.ports.node, &tls);
        let map = host
            .has(Role::Node)
            .then(|| http::get(&endpoint, "/cluster/regions", REQUEST_TIMEOUT));
        let map = map.and_then(|response| response.ok().filter(|it| it.status == 200)?.json(&endpoint).ok());
        let is_ready = !host.has(Role::Node) || map.is_some() && !is_down(Role::Node, ProcessKind::Node);
        (map, is_ready, is_down(Role::GlobalEtcd, ProcessKind::GlobalEtcd))
    };
    let hosts: Vec<_> = std::thread::scope(|scope| {
        let threads: Vec<_> = site
            .hosts
            .iter()
            .map(|host| scope.spawn(|| observe(host)))
            .collect();
        threads
            .into_iter()
            .map(|it| it.join().expect("a health check does not panic"))
            .collect()
    });
    Ok(RegionObservation {
        are_all_nodes_ready: hosts.iter().all(|(_, is_ready, _)| *is_ready),
        global_etcd_down: hosts.iter().filter(|(.., is_down)| *is_down).count(),
        region_maps: hosts.into_iter().filter_map(|(map, ..)| map).collect(),
    })
}

/// Checks that scripts can be run on every host of a site.
///
/// # Errors
/// A host cannot be reached.
pub fn require_reachable(site: &Topology, manager: &dyn HostManager) -> Result<(), ClusterError> {
    site.hosts
        .iter()
        .try_for_each(|host| manager.run(host, "true", &[], &[]).map(drop))
}

/// Stops a site's PostgreSQL servers and nodes, and moves their data aside. Nothing is deleted.
///
/// # Errors
/// A host cannot be reached, or a service does not stop.
pub fn set_data_aside(site: &Topology, manager: &dyn HostManager) -> Result<(), ClusterError> {
    stop_services(site, manager, &DATA_SERVICES)?;
    let seconds = SystemTime::now()
        .duration_since(UNIX_EPOCH)
        .unwrap_or_default()
        .as_secs();
    for host in &site.hosts {
        let directories = [host.directories.postgres(), host.directories.node()];
        let directories = directories.into_iter().chain(host.directories.postgres_wal());
        let mut args = vec![format!("deposed-{seconds}")];
        args.extend(directories.map(|directory| directory.display().to_string()));
        manager.run(host, SET_ASIDE, &args, &[])?;
    }
    Ok(())
}

/// Starts the services that [`set_data_aside`] stops. Those that are running are left alone.
///
/// # Errors
/// A host cannot be reached.
pub fn start_data_services(site: &Topology, manager: &dyn HostManager) -> Result<(), ClusterError> {
    start_services(site, manager, &DATA_SERVICES)
}
