//! Lists the addresses at which users and applications reach a local cluster.

use crate::LocalCluster;
use rollout::http;
use rollout::schema::socket_address;
use std::net::{Ipv4Addr, SocketAddr};
use std::time::Duration;
use topology::{Host, Role, TlsMode};

/// Generous, because the alerts page queries Prometheus before it responds.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);

/// A page that a host serves: its name, its port and its path.
type Page = (&'static str, u16, &'static str);

fn pages(cluster: &LocalCluster, host: &Host) -> Vec<Page> {
    let (topology, mut pages) = (cluster.topology(), Vec::new());
    if host.has(Role::Monitor) {
        let ports = topology.monitor().ports;
        pages.push(("alerts", ports.logs, "/alerts"));
        pages.push(("Prometheus", ports.prometheus, "/"));
    }
    if host.has(Role::Balancer) {
        pages.push(("metrics", topology.ports.balancer_health, "/metrics"));
    }
    pages
}

/// Describes the first page in [`addresses`] that does not respond yet. The cluster's health check covers the
/// other addresses.
pub fn unresponsive_page(cluster: &LocalCluster) -> Option<String> {
    cluster.topology().hosts.iter().find_map(|host| {
        let is_unresponsive = |(_, port, path): &Page| {
            let response = http::get(&cluster.endpoint(host, *port), path, REQUEST_TIMEOUT);
            !response.is_ok_and(|response| response.status < 500)
        };
        let (name, ..) = pages(cluster, host).into_iter().find(is_unresponsive)?;
        Some(format!("{}: the {name} page is not responding", host.name))
    })
}

/// The cluster's addresses, as tuples of host, purpose and address.
pub fn addresses(cluster: &LocalCluster) -> Vec<(String, &'static str, String)> {
    let topology = cluster.topology();
    let ports = topology.ports;
    let (api_scheme, web_scheme) = match topology.tls {
        Some(TlsMode::On) => ("https://", "https://"),
        _ => ("", "http://"),
    };
    let mut entries = Vec::new();
    for host in &topology.hosts {
        let mut add = |purpose, address| entries.push((host.name.to_string(), purpose, address));
        if host.has(Role::Balancer) && topology.nodes {
            add(
                "API",
                format!("{api_scheme}{}", socket_address(host, ports.balancer_api)),
            );
        }
        if host.has(Role::Balancer) && !topology.site_of(host).borrows_postgres() {
            add(
                "primary",
                socket_address(host, ports.balancer_primary).to_string(),
            );
            add(
                "replicas",
                socket_address(host, ports.balancer_replicas).to_string(),
            );
        }
        if host.has(Role::Pooler) {
            let password_file = cluster.secrets_dir().join("reader");
            let login = format!(
                "user shanraq_reader, database shanraq, password in {}",
                password_file.display()
            );
            add(
                "pooled reads",
                format!("{} ({login})", socket_address(host, ports.pooler)),
            );
        }
        for (name, port, path) in pages(cluster, host) {
            add(name, format!("{web_scheme}{}{path}", socket_address(host, port)));
        }
    }
    for site in topology.sites() {
        let Some(virtual_ip) = site.virtual_ip else {
            continue;
        };
        let owner = site.own_region().map_or("shared", |region| &region.name);
        let virtual_ip_address = |port| SocketAddr::new(virtual_ip.address, port);
        if topology.nodes {
            entries.push((
                owner.to_owned(),
                "API",
                format!("{api_scheme}{}", virtual_ip_address(ports.balancer_api)),
            ));
        }
        entries.push((
            owner.to_owned(),
            "primary",
            virtual_ip_address(ports.balancer_primary).to_string(),
        ));
    }
    entries
}

/// The `localhost` address in `public_url`, unless a service of the cluster already listens there. Browsers
/// accept passkeys only for a host name, so the supervisor forwards this address to the [`api_addresses`].
pub fn localhost_address(cluster: &LocalCluster) -> Option<SocketAddr> {
    let topology = cluster.topology();
    let (_, port) = topology.public_url.as_ref()?.split_once("://localhost:")?;
    let address = SocketAddr::from((Ipv4Addr::LOCALHOST, port.parse().ok()?));
    let listens_there = |host| {
        topology
            .all_ports()
            .into_iter()
            .any(|port| socket_address(host, port) == address)
    };
    let is_free = !topology.hosts.iter().any(listens_there);
    (is_free && !api_addresses(cluster).is_empty()).then_some(address)
}

/// The addresses at which the load balancers serve the API.
pub fn api_addresses(cluster: &LocalCluster) -> Vec<SocketAddr> {
    let topology = cluster.topology();
    let balancers = topology.hosts_with(Role::Balancer).filter(|_| topology.nodes);
    balancers
        .map(|host| socket_address(host, topology.ports.balancer_api))
        .collect()
}
