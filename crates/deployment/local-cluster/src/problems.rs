//! Derives the problems of a local cluster from its status.

use crate::status::REQUEST_TIMEOUT;
use crate::{HostStatus, LocalCluster, NodeStatus, PostgresStatus, ProcessState, Status, wan};
use rollout::http::get;
use rollout::remote_status::LAG_BYTES_MAX;
use topology::{DurabilityMode, HostName, ProcessKind, Role};

/// A few seconds of blocks. A node that lags further would have to catch up before it could write.
const LAG_BLOCKS_MAX: u64 = 2_000;

/// The problems of the supervisor, the secrets and the network, which all shards share.
pub(crate) fn machine_problems(cluster: &LocalCluster, status: &Status) -> Vec<String> {
    let mut problems = Vec::new();
    if !status.supervised {
        problems.push("no supervisor is running".to_owned());
    }
    if let Err(error) = rollout::credentials::require_key_provider(&cluster.secrets_dir()) {
        problems.push(error.to_string());
    }
    for partition in &status.cuts {
        let dropped_traffic = if partition.new_only {
            "new connections"
        } else {
            "packets"
        };
        problems.push(format!(
            "{} gets no {dropped_traffic} from {}",
            partition.to, partition.from
        ));
    }
    for link in &status.bad_lines {
        let state = match link.is_active() {
            true => link.impairment.to_string(),
            false => "no longer impaired, because its relay process exited unexpectedly".to_owned(),
        };
        problems.push(format!("the link from {} to {}: {state}", link.from, link.to));
    }
    problems
}

/// The problems of one shard's services, in the order in which an operator would investigate them.
pub(crate) fn cluster_problems(cluster: &LocalCluster, status: &Status) -> Vec<String> {
    let mut problems = Vec::new();
    let is_standby = |name| {
        cluster
            .topology()
            .host(name)
            .is_ok_and(|it| cluster.topology().is_autoscaled(it))
    };
    for host in status.hosts.iter().filter(|host| !is_standby(&host.name)) {
        problems.extend(host_problems(cluster, status, host));
    }
    if status.etcd_leader.is_none() && !cluster.topology().borrows_postgres() {
        problems.push("etcd has no leader".to_owned());
    }
    let topology = cluster.topology();
    if topology.nodes && status.writer.is_none() {
        problems.push("the ledger has no writer".to_owned());
    }
    for site in topology.sites().iter().filter(|site| site.virtual_ip.is_some()) {
        let hosts = status.hosts.iter().filter(|host| site.host(&host.name).is_ok());
        let count = hosts.filter(|host| host.holds_address == Some(true)).count();
        problems.extend((count != 1).then(|| format!("the virtual IP is held by {count} hosts")));
    }
    if topology.has_regions() {
        problems.extend(region_problems(cluster, status));
    }
    if topology.projection && status.projection.is_none() {
        problems.push("no SQL projection is active, or more than one is".to_owned());
    }
    match &status.primary {
        None if topology.borrows_postgres() => {}
        None => problems.push("PostgreSQL has no primary".to_owned()),
        Some(_) if topology.durability.mode == DurabilityMode::Quorum => {
            let servers = status
                .hosts
                .iter()
                .filter(|host| host.region == status.home_region)
                .filter_map(|host| host.postgres.as_ref());
            let streaming = servers.filter(|p| p.streaming);
            let copies = streaming.clone().filter(|p| p.synchronous).count();
            let (required_copies, streaming) = (topology.durability.copies as usize, streaming.count());
            if copies < required_copies {
                let hint = match streaming >= required_copies {
                    true => {
                        ", although enough are streaming: `synchronous_standby_names` may have been changed"
                    }
                    false => "",
                };
                problems.push(format!(
                    "{copies} of {required_copies} synchronous standbys{hint}"
                ));
            }
        }
        Some(_) => {}
    }
    problems
}

/// The problems of the link, the global etcd and the pairing.
fn region_problems(cluster: &LocalCluster, status: &Status) -> Vec<String> {
    let (topology, mut problems) = (cluster.topology(), Vec::new());
    if wan::relay_process(cluster.directory()).is_none() {
        problems
            .push("the link between the regions is down, because its relay process has exited".to_owned());
    }
    for host in topology.hosts_with(Role::GlobalEtcd) {
        let response = get(
            &cluster.endpoint(host, topology.ports.global_etcd_client),
            "/health",
            REQUEST_TIMEOUT,
        );
        if !response.is_ok_and(|response| response.status == 200) {
            problems.push(format!("{}: the global etcd is not healthy", host.name));
        }
    }
    if let Some(writer) = status.writer.as_ref().and_then(|name| topology.host(name).ok()) {
        let endpoint = cluster.endpoint(writer, topology.ports.node);
        let map =
            get(&endpoint, "/cluster/regions", REQUEST_TIMEOUT).and_then(|response| response.json(&endpoint));
        if !map.is_ok_and(|map| map["state"]["pairing"] == "paired") {
            problems.push("the regions are not paired; see `shanraq cluster region status`".to_owned());
        }
    }
    problems
}

fn host_problems(cluster: &LocalCluster, status: &Status, host: &HostStatus) -> Vec<String> {
    let name = &host.name;
    let mut problems: Vec<String> = host
        .processes
        .iter()
        .filter(|process| process.state != ProcessState::Running)
        .map(|process| {
            let state = format!("{:?}", process.state).to_lowercase();
            let exit = process.last_exit.as_ref().map(|exit| format!(" ({exit})"));
            format!(
                "{name}/{} is {state}{}",
                process.process,
                exit.unwrap_or_default()
            )
        })
        .collect();
    let runs = |kind| host.processes.iter().any(|process| process.process == kind);
    match &host.etcd {
        None if runs(ProcessKind::Etcd) => problems.push(format!("{name}: etcd is not responding")),
        Some(etcd) if !etcd.has_quorum => problems.push(format!("{name}: etcd has no quorum")),
        _ => {}
    }
    match &host.postgres {
        None if runs(ProcessKind::Patroni) => problems.push(format!("{name}: Patroni is not responding")),
        Some(server) => problems.extend(postgres_problem(status, name, server)),
        None => {}
    }
    let topology = cluster.topology();
    let is_balancer = topology.host(name).is_ok_and(|host| host.has(Role::Balancer));
    let routes_to_primary =
        host.balancer_primary.as_deref() == status.primary.as_ref().map(std::slice::from_ref);
    let routes_to_writer =
        host.balancer_writer.as_deref() == status.writer.as_ref().map(std::slice::from_ref);
    // Outside the home region, HAProxy has neither a primary nor a writer to route to.
    let is_home = host.region == status.home_region;
    if is_balancer && is_home && !routes_to_primary && !topology.borrows_postgres() {
        problems.push(format!(
            "{name}: HAProxy is not routing SQL writes exclusively to the primary"
        ));
    }
    if topology.nodes && is_balancer && is_home && !routes_to_writer {
        problems.push(format!(
            "{name}: HAProxy is not routing requests exclusively to the writer"
        ));
    }
    if topology.nodes && is_balancer && host.balancer_http2.as_ref().is_none_or(Vec::is_empty) {
        problems.push(format!("{name}: HAProxy has no healthy node for HTTP/2"));
    }
    match &host.node {
        None if runs(ProcessKind::Node) => problems.push(format!("{name}: the node is not responding")),
        Some(node) => problems.extend(node_problem(status, name, node)),
        None => {}
    }
    if host.projection.is_none() && runs(ProcessKind::Projection) {
        problems.push(format!("{name}: the projection is not responding"));
    }
    if host.pooler_answers == Some(false) {
        problems.push(format!("{name}: PgBouncer is not responding"));
    }
    problems
}

fn postgres_problem(status: &Status, name: &HostName, server: &PostgresStatus) -> Option<String> {
    if server.paused {
        return Some(format!("{name}: Patroni is paused"));
    }
    if status.primary.as_ref() == Some(name) {
        return None;
    }
    if server.state != "running" && server.state != "streaming" {
        return Some(format!("{name}: PostgreSQL is {}", server.state));
    }
    if !server.streaming {
        return Some(format!("{name}: PostgreSQL is not streaming"));
    }
    // A former primary streams briefly before it finds that it must be rewound.
    let primary_host = status
        .hosts
        .iter()
        .find(|host| Some(&host.name) == status.primary.as_ref());
    let primary_timeline = primary_host.and_then(|host| host.postgres.as_ref()?.timeline);
    if let Some((timeline, expected_timeline)) = server
        .timeline
        .zip(primary_timeline)
        .filter(|(timeline, expected_timeline)| timeline != expected_timeline)
    {
        return Some(format!(
            "{name}: PostgreSQL is on timeline {timeline}, but the primary is on {expected_timeline}"
        ));
    }
    let lag = server.lag_bytes.filter(|lag| *lag > LAG_BYTES_MAX)?;
    Some(format!("{name}: PostgreSQL is {} MiB behind", lag >> 20))
}

fn node_problem(status: &Status, name: &HostName, node: &NodeStatus) -> Option<String> {
    if !node.serves {
        return Some(format!("{name}: the node cannot serve: {}", node.reason));
    }
    if status.writer.as_ref() == Some(name) {
        return None;
    }
    if status.writer.is_some() && node.writer != status.writer {
        return Some(format!("{name}: the node is not following the writer"));
    }
    let lag = node.lag_blocks.filter(|lag| *lag > LAG_BLOCKS_MAX)?;
    Some(format!("{name}: the node is {lag} blocks behind"))
}
