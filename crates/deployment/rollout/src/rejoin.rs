//! Rejoins a host that lost its disk and returns with an empty one. This module replaces its etcd members, and
//! refuses a host that still has data. PostgreSQL and the node fetch what they need by themselves.

use crate::ClusterError;
use crate::etcd_access::EtcdAccess;
use crate::health_check::HealthChecker;
use crate::polling::wait_until;
use serde_json::{Value, json};
use std::fs;
use std::path::Path;
use std::time::{Duration, SystemTime};
use topology::{Host, Role, Secrets, TlsMode, Topology, host_port};

/// A new member copies all of etcd's data before it responds.
const HEALTH_TIMEOUT: Duration = Duration::from_secs(120);
const CLUSTER_STATE_NEW: &str = "initial-cluster-state: new";
const CLUSTER_STATE_EXISTING: &str = "initial-cluster-state: existing";

/// Adds the host, whose configuration is already installed, back to the cluster. `start_services` then starts its
/// services.
///
/// # Errors
/// The host still has data, the cluster rejects it, or its etcd member does not become healthy in time.
pub fn rejoin<E: From<ClusterError>>(
    topology: &Topology,
    secrets_dir: &Path,
    host: &Host,
    start_services: impl FnOnce() -> Result<(), E>,
) -> Result<(), E> {
    require_empty(host)?;
    let site = topology.site_of(host);
    let global = topology.global_etcd();
    let mut memberships = Vec::new();
    if host.has(Role::Etcd) {
        memberships.push(Membership {
            cluster: &site,
            file: "etcd.yml",
        });
    }
    if let Some(cluster) = global.as_ref().filter(|_| host.has(Role::GlobalEtcd)) {
        memberships.push(Membership {
            cluster,
            file: "global-etcd.yml",
        });
    }
    for membership in &memberships {
        replace_etcd_member(membership.cluster, secrets_dir, host)?;
        // etcd reads this setting only on its first start.
        membership.change_setting(host, CLUSTER_STATE_NEW, CLUSTER_STATE_EXISTING)?;
    }
    start_services()?;
    for membership in &memberships {
        wait_for_member(membership.cluster, secrets_dir, host)?;
        membership.change_setting(host, CLUSTER_STATE_EXISTING, CLUSTER_STATE_NEW)?;
    }
    Ok(())
}

/// An etcd cluster of which the host is a member.
struct Membership<'a> {
    cluster: &'a Topology,
    file: &'static str,
}

impl Membership<'_> {
    fn change_setting(&self, host: &Host, from: &str, to: &str) -> Result<(), ClusterError> {
        let file = host.directories.config.join(self.file);
        let text = fs::read_to_string(&file).map_err(|e| ClusterError::io("read", &file, e))?;
        fs::write(&file, text.replace(from, to)).map_err(|e| ClusterError::io("write", &file, e))
    }
}

fn wait_for_member(topology: &Topology, secrets_dir: &Path, host: &Host) -> Result<(), ClusterError> {
    let (checker, tls) = HealthChecker::open(topology, secrets_dir)?;
    let member = checker.endpoint(host, topology.ports.etcd_client, &tls);
    let problem = format!("{}/etcd is not serving", host.name);
    wait_until(HEALTH_TIMEOUT, &problem, || member.has_quorum())
}

/// Fails if the host has any data, which could be the last remaining copy.
fn require_empty(host: &Host) -> Result<(), ClusterError> {
    let dirs = &host.directories;
    for directory in [dirs.etcd(), dirs.global_etcd(), dirs.postgres(), dirs.node()] {
        let has_files = fs::read_dir(&directory).is_ok_and(|mut files| files.next().is_some());
        if has_files {
            let problem = format!(
                "{} has not lost its data: {} is not empty",
                host.name,
                directory.display()
            );
            return Err(ClusterError::Refused(problem));
        }
    }
    Ok(())
}

/// Replaces the member that was lost with the disk by a new one with the same name and address. Idempotent.
/// Returns the new member's id.
pub(crate) fn replace_etcd_member(
    topology: &Topology,
    secrets_dir: &Path,
    host: &Host,
) -> Result<u64, ClusterError> {
    let mut topology_copy = topology.whole().clone();
    let (loaded_secrets, _) = Secrets::open_for(&mut topology_copy, secrets_dir, SystemTime::now())?;
    let etcd = EtcdAccess::open(topology, secrets_dir, loaded_secrets.etcd.as_ref())?;
    let scheme = match topology.tls {
        Some(TlsMode::On) => "https",
        _ => "http",
    };
    let peer_url = format!("{scheme}://{}", host_port(host, topology.ports.etcd_peer));
    let list = etcd.request("cluster/member/list", &json!({}))?;
    let members = list["members"].as_array().into_iter().flatten();
    let is_this_host =
        |member: &&Value| member["name"] == host.name.0 || member["peerURLs"] == json!([peer_url]);
    if let Some(member) = members.into_iter().find(is_this_host) {
        // A member that has never started has no name yet.
        if member["name"].as_str().is_none_or(str::is_empty) {
            return member_id(member);
        }
        etcd.request("cluster/member/remove", &json!({ "ID": member["ID"] }))?;
    }
    let added = etcd.request("cluster/member/add", &json!({ "peerURLs": [peer_url] }))?;
    member_id(&added["member"])
}

fn member_id(member: &Value) -> Result<u64, ClusterError> {
    let id = member["ID"].as_str().and_then(|id| id.parse().ok());
    id.ok_or_else(|| ClusterError::Refused(format!("etcd reports a member without an id: {member}")))
}
