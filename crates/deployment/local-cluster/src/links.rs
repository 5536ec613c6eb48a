//! Creates one network namespace per host, joined by a bridge, and injects network partitions between them.
//!
//! Names begin with `shq` and a tag derived from the cluster's directory, so clusters do not collide and
//! nothing else is ever removed. A partition drops packets silently, like a lost host or a broken switch.

use crate::{impair, wan};
use aws_lc_rs::digest;
use data_encoding::HEXLOWER;
use rollout::ClusterError;
use rollout::system::run;
use serde::{Deserialize, Serialize};
use std::net::{IpAddr, Ipv4Addr};
use std::path::Path;
use topology::{Host, HostName, Role, Topology};

/// The MTU of a veth.
pub(crate) const MTU_BYTES: usize = 1500;

/// A one-way network partition between two hosts.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
pub struct Partition {
    /// The sending host.
    pub from: HostName,
    /// The host that does not receive the packets.
    pub to: HostName,
    /// Whether only new TCP connections are blocked.
    pub new_only: bool,
}

/// Four hexadecimal digits of a hash of the directory's path.
fn directory_tag(directory: &Path) -> String {
    let path = directory.canonicalize().unwrap_or_else(|_| directory.to_owned());
    let hash = digest::digest(&digest::SHA256, path.as_os_str().as_encoded_bytes());
    HEXLOWER.encode(&hash.as_ref()[..2])
}

/// The name of a host's network namespace.
pub fn namespace(directory: &Path, host: &HostName) -> String {
    format!("shq-{}-{host}", directory_tag(directory))
}

/// Finds a /24 that neither a route on this machine nor one of `other_hosts` uses. Hosts get `.1`, `.2` and so on, this machine `.254`,
/// and the virtual IP `.100`.
pub fn find_free_network(other_hosts: &[Host]) -> Result<[u8; 3], ClusterError> {
    let mut routes = run("ip", &["-4", "route", "show", "table", "all"])?;
    routes.extend(other_hosts.iter().map(|host| format!(" {}", host.address)));
    let mut seed = [0_u8; 2];
    for _ in 0..64 {
        aws_lc_rs::rand::fill(&mut seed)
            .map_err(|e| ClusterError::io("read", Path::new("/dev/urandom"), std::io::Error::other(e)))?;
        let network = [10, 128 + seed[0] % 64, seed[1]];
        if !routes.contains(&format!("{}.{}.{}.", network[0], network[1], network[2])) {
            return Ok(network);
        }
    }
    Err(ClusterError::Refused(
        "no free network was found within 10.128.0.0/10".to_owned(),
    ))
}

/// An address in a site's /24.
pub(crate) fn address_in(site: &Topology, number: u8) -> Ipv4Addr {
    let Some(IpAddr::V4(first_address)) = site.hosts[0].address.ip() else {
        unreachable!("`LocalCluster::open` checked that hosts in namespaces have IPv4 addresses");
    };
    let [a, b, c, _] = first_address.octets();
    Ipv4Addr::new(a, b, c, number)
}

/// The names of a site's bridge, and of one link to it.
pub(crate) struct LinkNames {
    bridge: String,
    veth: String,
}

impl LinkNames {
    pub(crate) fn new(directory: &Path, site_index: usize, link: &str) -> Self {
        let tag = directory_tag(directory);
        let bridge = match site_index {
            0 => format!("shq{tag}br"),
            index => format!("shq{tag}b{index}"),
        };
        let veth = format!("shq{tag}{link}");
        Self { bridge, veth }
    }
}

fn link_exists(name: &str) -> bool {
    Path::new("/sys/class/net").join(name).exists()
}

fn namespace_exists(name: &str) -> Result<bool, ClusterError> {
    Ok(run("ip", &["netns", "list"])?
        .split_whitespace()
        .any(|word| word == name))
}

pub(crate) fn add_namespace(name: &str) -> Result<(), ClusterError> {
    if !namespace_exists(name)? {
        run("ip", &["netns", "add", name])?;
    }
    run("ip", &["-n", name, "link", "set", "lo", "up"]).map(drop)
}

/// Changes settings, given as `name=value`, in one namespace.
pub(crate) fn set_kernel_settings<'a>(
    namespace: &str,
    settings: impl IntoIterator<Item = &'a str>,
) -> Result<(), ClusterError> {
    let script = r#"set -e; for it; do echo "${it#*=}" > "/proc/sys/$(echo "${it%%=*}" | tr . /)"; done"#;
    let mut args = vec!["netns", "exec", namespace, "sh", "-c", script, "sh"];
    settings.into_iter().for_each(|setting| args.push(setting));
    run("ip", &args).map(drop)
}

/// Connects a namespace to a bridge. Returns false if it was connected already.
pub(crate) fn attach(
    names: &LinkNames,
    namespace: &str,
    interface: &str,
    address: &str,
) -> Result<bool, ClusterError> {
    let LinkNames { bridge, veth } = names;
    if link_exists(veth) {
        return Ok(false);
    }
    run(
        "ip",
        &[
            "link", "add", veth, "type", "veth", "peer", "name", interface, "netns", namespace,
        ],
    )?;
    run("ip", &["link", "set", veth, "master", bridge, "up"])?;
    run(
        "ip",
        &[
            "-n",
            namespace,
            "address",
            "add",
            &format!("{address}/24"),
            "dev",
            interface,
        ],
    )?;
    run("ip", &["-n", namespace, "link", "set", interface, "up"])?;
    Ok(true)
}

/// Creates the bridges, namespaces and links that do not exist yet. Each region has its own bridge.
pub fn extend(directory: &Path, topology: &Topology) -> Result<(), ClusterError> {
    let sites = match topology.has_regions() {
        true => topology.sites(),
        false => vec![topology.clone()],
    };
    for (index, host) in topology.hosts.iter().enumerate() {
        let site_index = sites
            .iter()
            .position(|site| site.hosts.contains(host))
            .unwrap_or(0);
        let names = LinkNames::new(directory, site_index, &format!("v{index}"));
        if !link_exists(&names.bridge) {
            let own_address = format!("{}/24", address_in(&sites[site_index], 254));
            run("ip", &["link", "add", &names.bridge, "type", "bridge"])?;
            run("ip", &["address", "add", &own_address, "dev", &names.bridge])?;
            run("ip", &["link", "set", &names.bridge, "up"])?;
        }
        let namespace = namespace(directory, &host.name);
        add_namespace(&namespace)?;
        attach(&names, &namespace, &host.interface, &host.address.to_string())?;
    }
    Ok(())
}

/// Whether a host holds the virtual IP; `None` if the host is not a candidate for it.
pub fn holds_virtual_ip(directory: &Path, topology: &Topology, host: &Host) -> Option<bool> {
    let virtual_ip = topology
        .site_of(host)
        .virtual_ip
        .filter(|_| host.has(Role::Balancer) && !topology.is_loopback())?;
    let namespace = namespace(directory, &host.name);
    let address = format!("{}/32", virtual_ip.address);
    let output = run("ip", &["-n", &namespace, "-o", "address", "show", "to", &address]);
    // If the namespace is missing, the host has no address.
    Some(output.is_ok_and(|text| !text.trim().is_empty()))
}

/// Removes everything that `extend` made, including all partitions and impairments.
pub fn remove(directory: &Path, topology: &Topology) -> Result<(), ClusterError> {
    impair::clear_impairments(directory)?;
    wan::stop_relay(directory);
    let site_count = topology.sites().len();
    // The kernel removes a namespace's veth asynchronously, and its name stays in use until then.
    for index in 0..topology.hosts.len() {
        remove_link(&LinkNames::new(directory, 0, &format!("v{index}")).veth)?;
    }
    for index in 0..site_count {
        let names = LinkNames::new(directory, index, &format!("r{index}"));
        remove_link(&names.veth).and(remove_link(&names.bridge))?;
    }
    let namespaces = topology.hosts.iter().map(|host| namespace(directory, &host.name));
    for namespace in namespaces.chain([wan::namespace(directory)]) {
        if namespace_exists(&namespace)? {
            run("ip", &["netns", "delete", &namespace])?;
        }
    }
    write_partitions(directory, &[])
}

/// Removes a network device if it exists. Removing a veth removes both ends.
fn remove_link(name: &str) -> Result<(), ClusterError> {
    let exists = || link_exists(name);
    if !exists() {
        return Ok(());
    }
    match run("ip", &["link", "delete", name]) {
        // The kernel removed it in the meantime.
        Err(_) if !exists() => Ok(()),
        result => result.map(|_| ()),
    }
}

/// Drops the packets from `from` to `to`, and in the other direction too if `bidirectional` is set.
///
/// # Errors
/// The hosts have no network namespaces, or are not two distinct known hosts.
pub fn partition(
    directory: &Path,
    topology: &Topology,
    from: &HostName,
    to: &HostName,
    bidirectional: bool,
    new_only: bool,
) -> Result<(), ClusterError> {
    require_namespaces(topology)?;
    let (from, to) = (topology.host(from)?, topology.host(to)?);
    if from.name == to.name {
        return Err(ClusterError::Refused(format!(
            "{} cannot be partitioned from itself; name two different hosts",
            to.name
        )));
    }
    let mut partitions = read_partitions(directory)?;
    let mut directions = vec![(from, to)];
    if bidirectional {
        directions.push((to, from));
    }
    for (from, to) in directions {
        drop_packets(directory, from, to, new_only)?;
        partitions.push(Partition {
            from: from.name.clone(),
            to: to.name.clone(),
            new_only,
        });
    }
    write_partitions(directory, &partitions)
}

/// Removes all partitions and impairments.
///
/// # Errors
/// The hosts have no network namespaces, or a rule cannot be removed.
pub fn heal(directory: &Path, topology: &Topology) -> Result<(), ClusterError> {
    require_namespaces(topology)?;
    impair::clear_impairments(directory)?;
    for host in &topology.hosts {
        // Adding the table first makes the deletion succeed if it does not exist.
        run_nft(
            directory,
            host,
            "add table inet shanraq; delete table inet shanraq",
        )?;
    }
    write_partitions(directory, &[])
}

/// The active partitions.
pub fn read_partitions(directory: &Path) -> Result<Vec<Partition>, ClusterError> {
    let path = directory.join("run").join("cuts.json");
    match std::fs::read_to_string(&path) {
        Ok(text) => {
            serde_json::from_str(&text).map_err(|error| ClusterError::damaged(&path, error.to_string()))
        }
        Err(error) if error.kind() == std::io::ErrorKind::NotFound => Ok(Vec::new()),
        Err(error) => Err(ClusterError::io("read", &path, error)),
    }
}

fn write_partitions(directory: &Path, partitions: &[Partition]) -> Result<(), ClusterError> {
    let path = directory.join("run").join("cuts.json");
    let text = serde_json::to_string(partitions).expect("partitions serialize to JSON");
    std::fs::write(&path, text).map_err(|e| ClusterError::io("write", &path, e))
}

fn drop_packets(directory: &Path, from: &Host, to: &Host, new_only: bool) -> Result<(), ClusterError> {
    let packet_filter = if new_only {
        "tcp flags & (syn | ack) == syn "
    } else {
        ""
    };
    let script = format!(
        "add table inet shanraq
add chain inet shanraq cut {{ type filter hook input priority 0; policy accept; }}
add rule inet shanraq cut ip saddr {} {packet_filter}drop",
        from.address
    );
    run_nft(directory, to, &script)
}

fn run_nft(directory: &Path, host: &Host, script: &str) -> Result<(), ClusterError> {
    let namespace = namespace(directory, &host.name);
    run("ip", &["netns", "exec", &namespace, "nft", script]).map(|_| ())
}

pub fn require_namespaces(topology: &Topology) -> Result<(), ClusterError> {
    if topology.is_loopback() {
        let problem =
            "network faults need network namespaces, but these hosts are on loopback; use `up --hosts netns`";
        return Err(ClusterError::Refused(problem.to_owned()));
    }
    Ok(())
}
