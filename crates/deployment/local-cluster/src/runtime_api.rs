//! A client for HAProxy's runtime API, on its socket in the host's run directory.

use rollout::ClusterError;
use std::io::{Read, Write};
use std::os::unix::net::UnixStream;
use std::path::{Path, PathBuf};
use std::time::Duration;
use topology::{Host, HostName, Role, TlsMode, Topology};

pub fn socket_path(host: &Host) -> PathBuf {
    host.directories.run.join("haproxy.sock")
}

/// The servers of a pool that pass their health checks, excluding backup servers.
pub fn servers_up(socket: &Path, pool: &str) -> Result<Vec<HostName>, ClusterError> {
    // Filtering by name would select the frontend with that name instead.
    let table = send_command(socket, "show stat -1 4 -1")?;
    let mut lines = table.lines();
    let heading: Vec<&str> = lines
        .next()
        .unwrap_or_default()
        .trim_start_matches("# ")
        .split(',')
        .collect();
    let column = |name: &str| heading.iter().position(|field| *field == name);
    let columns = (
        column("pxname"),
        column("svname"),
        column("status"),
        column("bck"),
    );
    let (Some(proxy), Some(server), Some(status), Some(backup)) = columns else {
        return Err(ClusterError::Endpoint {
            endpoint: socket.display().to_string(),
            problem: format!(
                "the response is not a statistics table: {}",
                table.lines().next().unwrap_or_default()
            ),
        });
    };
    let rows = lines.map(|line| line.split(',').collect::<Vec<_>>());
    Ok(rows
        .filter(|row| row.get(proxy) == Some(&pool))
        .filter(|row| row.get(backup) == Some(&"0"))
        .filter(|row| row.get(status).is_some_and(|status| status.starts_with("UP")))
        .filter_map(|row| row.get(server).map(|name| HostName((*name).to_owned())))
        .collect())
}

/// Drains a host from every balancer's node and replica pools, or returns it to them. A drained host gets no
/// new connections but keeps existing ones. The primary's pool is not changed, because it has no alternative
/// server.
///
/// # Errors
/// The host is unknown, or a balancer does not respond. Balancers before that one have already been updated.
pub fn drain(topology: &Topology, name: &HostName, drained: bool) -> Result<(), ClusterError> {
    let target = topology.host(name)?;
    let topology = &topology.shard(target.shard)?;
    let state = if drained { "state drain" } else { "state ready" };
    let mut changes = Vec::new();
    if target.has(Role::Postgres) {
        changes.push(("replicas", state));
    }
    if target.has(Role::Node) && topology.nodes {
        // The writer pool's backup servers track the state in the `nodes` pool.
        if topology.tls != Some(TlsMode::On) {
            changes.push(("nodes", state));
        }
        changes.push(("writer", state));
        // The backup servers of all pools track the `patient` backend.
        changes.push(("patient", state));
        changes.extend(topology.ports.balancer_readers.map(|_| ("readers", state)));
        // Connections are routed to the writer regardless of its state, unless its weight is 0.
        changes.push(("http2", if drained { "weight 0%" } else { "weight 100%" }));
    }
    for balancer in topology.hosts_with(Role::Balancer) {
        for (pool, change) in &changes {
            let path = socket_path(balancer);
            let response = send_command(&path, &format!("set server {pool}/{name} {change}"))?;
            if !response.trim().is_empty() {
                return Err(ClusterError::Endpoint {
                    endpoint: path.display().to_string(),
                    problem: response.trim().to_owned(),
                });
            }
        }
    }
    Ok(())
}

fn send_command(socket: &Path, text: &str) -> Result<String, ClusterError> {
    let exchange = || -> std::io::Result<String> {
        let mut stream = UnixStream::connect(socket)?;
        stream.set_read_timeout(Some(Duration::from_secs(1)))?;
        stream.set_write_timeout(Some(Duration::from_secs(1)))?;
        writeln!(stream, "{text}")?;
        let mut response = String::new();
        stream.read_to_string(&mut response)?;
        Ok(response)
    };
    exchange().map_err(|e| ClusterError::io("send a command to", socket, e))
}
