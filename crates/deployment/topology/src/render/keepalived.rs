//! Renders keepalived's configuration, which manages the load balancers' virtual IP.

use super::HEADER;
use super::tls::tls_mode;
use crate::address::single_host_cidr;
use crate::{Host, Role, TlsMode, Topology};
use std::collections::BTreeSet;
use std::fmt::Write;
use std::net::Ipv4Addr;

/// The VRRP instance of a balancer. The first balancer in the topology is preferred. The virtual IP moves
/// when its HAProxy stops responding or its host is partitioned ([`check_script`]). Peers are listed for unicast,
/// because clouds do not support multicast.
///
/// After a partition both balancers have held the address, and neighbours may have cached the one that
/// releases it. That balancer therefore sends an advertisement first (`vrrp_higher_prio_send_advert`), which
/// makes the other announce the address again. The address has a host prefix (`/32` or `/128`). Otherwise the
/// holder's outgoing connections would use it as their source, and PostgreSQL would reject them.
pub fn config(topology: &Topology, host: &Host) -> Option<String> {
    let virtual_ip = topology.virtual_ip.as_ref()?;
    let balancers: Vec<&Host> = topology.hosts_with(Role::Balancer).collect();
    let position = balancers.iter().position(|b| b.name == host.name)?;
    let mut peers = String::new();
    for peer in balancers.iter().filter(|b| b.name != host.name) {
        let _ = writeln!(peers, "        {}", peer.address);
    }
    Some(format!(
        "! {HEADER}
global_defs {{
    router_id {name}
    vrrp_version 3
    enable_script_security
    script_user nobody
    vrrp_garp_master_repeat 3
    vrrp_higher_prio_send_advert true
}}

vrrp_script balancer {{
    script \"{check}\"
    interval 1
    timeout 1
    fall 2
    rise 2
}}

vrrp_instance shanraq {{
    state BACKUP
    interface {interface}
    virtual_router_id {router}
    priority {priority}
    advert_int 0.5
    unicast_src_ip {address}
    unicast_peer {{
{peers}    }}
    virtual_ipaddress {{
        {shared}
    }}
    track_script {{
        balancer
    }}
}}
",
        name = host.name,
        check = host.directories.config.join("check-balancer.sh").display(),
        interface = host.interface,
        router = virtual_ip.router,
        priority = 150 - position.min(100),
        address = host.address,
        shared = single_host_cidr(virtual_ip.address),
    ))
}

/// The address at which the local HAProxy serves its health check in plaintext.
fn local_health_address(topology: &Topology, host: &Host) -> String {
    match tls_mode(topology) {
        TlsMode::On => Ipv4Addr::LOCALHOST.to_string(),
        _ => host.address.to_string(),
    }
}

/// The script that decides whether a host may hold the virtual IP: its HAProxy must respond, and the host
/// must not be partitioned. An isolated balancer would otherwise attract clients that a working one could
/// serve.
///
/// A host is not partitioned if it reaches a majority of etcd hosts, or all other balancers, with which it
/// then agrees on one holder. Only host reachability counts: a refused connection is a response too, so the
/// address does not move while the ledger has no writer. The script uses only bash and Debian's coreutils,
/// because a balancer may have nothing else.
pub fn check_script(topology: &Topology, host: &Host) -> String {
    let other_addresses = |role| {
        let others = topology.hosts_with(role).filter(|other| other.name != host.name);
        others.map(|other| other.address.to_string()).collect::<Vec<_>>()
    };
    let (etcd, balancers) = (other_addresses(Role::Etcd), other_addresses(Role::Balancer));
    let all: BTreeSet<&String> = etcd.iter().chain(&balancers).collect();
    let all: Vec<&str> = all.into_iter().map(String::as_str).collect();
    let etcd_count = topology.hosts_with(Role::Etcd).count();
    format!(
        "#!/bin/bash
# {HEADER}
exec 3<>/dev/tcp/{address}/{health} || exit 1
printf 'GET /healthz HTTP/1.0\\r\\n\\r\\n' >&3
read -r -t 1 line <&3
[[ $line == *' 200 '* ]] || exit 1

# Cut off is who reaches neither most hosts of etcd nor every other balancer. A refused connection is an answer, silence is none.
export LC_ALL=C
reach() {{
    said=$(timeout 0.6 bash -c \"exec 3<>/dev/tcp/$1/{port}\" 2>&1) || [[ $said == *refused* ]]
}}
etcd={own} balancers=0
while ((etcd < {most} && balancers < {other_balancers})); do
    read -r host || exit 1
    [[ ' {etcd} ' == *\" $host \"* ]] && ((etcd += 1))
    [[ ' {balancers} ' == *\" $host \"* ]] && ((balancers += 1))
done < <(for host in {all}; do reach \"$host\" && echo \"$host\" & done; wait)
exit 0
",
        address = local_health_address(topology, host),
        health = topology.ports.balancer_health,
        port = topology.ports.etcd_client,
        own = u8::from(host.has(Role::Etcd)),
        most = etcd_count / 2 + 1,
        other_balancers = balancers.len(),
        etcd = etcd.join(" "),
        balancers = balancers.join(" "),
        all = all.join(" "),
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    /// This topology would fail validation, but `::1` is the only IPv6 address that is safe to use in a test.
    const BALANCERS: &str = r#"
name = "shanraq"
virtual_ip = { address = "::1" }

[[hosts]]
name = "h1"
address = "::1"
roles = ["balancer"]

[[hosts]]
name = "h2"
address = "::1"
roles = ["balancer"]
"#;

    #[test]
    fn ipv6_addresses_are_unbracketed_and_the_virtual_ip_has_a_host_prefix() {
        let topology: Topology = toml::from_str(BALANCERS).unwrap();
        let text = config(&topology, &topology.hosts[0]).unwrap();
        for part in [
            "unicast_src_ip ::1\n",
            "unicast_peer {\n        ::1\n",
            "virtual_ipaddress {\n        ::1/128\n",
        ] {
            assert!(text.contains(part), "{part}{text}");
        }
    }
}
