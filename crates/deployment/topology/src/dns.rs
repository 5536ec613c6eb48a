//! The `[dns]` table of the topology: the name that leads clients to the nearest healthy region.

use crate::{Region, Role, Topology, TopologyError};
use ipnet::IpNet;
use serde::{Deserialize, Serialize};
use std::collections::HashSet;
use std::net::IpAddr;

/// The DNS zone that every balancer serves.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
pub struct Dns {
    /// The name that clients use, such as `ledger.bank.example`. Its parent zone delegates it to the balancers.
    pub name: String,
    /// How long resolvers may cache an address, in seconds. Default: 5.
    #[serde(default = "default_ttl_s")]
    pub ttl_s: u32,
}

fn default_ttl_s() -> u32 {
    5
}

impl Topology {
    /// Where clients reach a region's API: at its virtual IP, or else at each of its balancers.
    pub fn client_addresses(&self, region: &Region) -> Vec<IpAddr> {
        let balancers = self
            .hosts_in(&region.name)
            .filter(|host| host.has(Role::Balancer));
        match region.virtual_ip {
            Some(virtual_ip) => vec![virtual_ip.address],
            None => balancers.filter_map(|host| host.address.ip()).collect(),
        }
    }
}

/// gdnsd refuses the ranges in which it finds IPv4 addresses: compatible, mapped, translated, NAT64, Teredo and 6to4.
fn is_routable(network: IpNet) -> bool {
    let embedding = [
        "::/96",
        "::ffff:0:0/96",
        "::ffff:0:0:0/96",
        "64:ff9b::/96",
        "2001::/32",
        "2002::/16",
    ];
    let mut ranges = embedding.iter().filter_map(|range| range.parse::<IpNet>().ok());
    !ranges.any(|range| range.contains(&network))
}

pub(crate) fn check(topology: &Topology) -> Result<(), TopologyError> {
    let mut networks = HashSet::new();
    for (index, region) in topology.regions.iter().enumerate() {
        for range in &region.client_networks {
            let problem = if topology.dns.is_none() {
                "needs [dns]".to_owned()
            } else if topology.client_addresses(region).is_empty() {
                format!("{} has no balancer", region.name)
            } else if !is_routable(range.network()) {
                format!("{range} is an IPv6 range that embeds IPv4 addresses; write the IPv4 network")
            } else if !networks.insert(range.network()) {
                format!("{range} is listed twice")
            } else {
                continue;
            };
            return Err(TopologyError::field(
                format!("regions[{index}].client_networks"),
                problem,
            ));
        }
    }
    let Some(dns) = &topology.dns else {
        return Ok(());
    };
    let is_label = |label: &str| {
        let is_allowed = |byte: u8| byte.is_ascii_lowercase() || byte.is_ascii_digit() || byte == b'-';
        (1..=63).contains(&label.len()) && label.bytes().all(is_allowed) && label.trim_matches('-') == label
    };
    let lacks_balancer = |region| topology.client_addresses(region).is_empty();
    let (field, problem) = if !topology.has_regions() {
        ("dns", "needs [[regions]]")
    } else if topology.full_regions().any(lacks_balancer) {
        ("dns", "needs a host with the role balancer in each full region")
    } else if dns.name.len() > 200 || !dns.name.contains('.') || !dns.name.split('.').all(is_label) {
        (
            "dns.name",
            "must be a lower-case domain name without a final dot, such as ledger.bank.example",
        )
    } else if !(5..=3_600).contains(&dns.ttl_s) {
        ("dns.ttl_s", "must be from 5 to 3600")
    } else {
        return Ok(());
    };
    Err(TopologyError::field(field, problem))
}
