//! Moves etcd's leadership to a chosen host of a local cluster.

use crate::LocalCluster;
use rollout::ClusterError;
use rollout::etcd_leader::{REQUEST_TIMEOUT, member_status, transfer_leadership};
use topology::{HostName, Role};

/// Makes a host's etcd member the leader. Does nothing if it already is.
///
/// # Errors
/// The host is unknown, its member does not respond or is a learner, there is no leader, or the leader
/// rejects the transfer.
pub fn move_etcd_leader(cluster: &LocalCluster, to: &HostName) -> Result<(), ClusterError> {
    let topology = &*cluster.topology().site_of(cluster.topology().host(to)?);
    let port = topology.ports.etcd_client;
    let target = member_status(&cluster.endpoint(topology.host(to)?, port), REQUEST_TIMEOUT)?;
    if target.is_leader() {
        return Ok(());
    }
    if target.is_learner {
        let problem = format!("the etcd member on {to} is a non-voting learner; promote it first");
        return Err(ClusterError::Refused(problem));
    }
    let mut members = topology
        .hosts_with(Role::Etcd)
        .map(|host| cluster.endpoint(host, port));
    let leader =
        members.find(|member| member_status(member, REQUEST_TIMEOUT).is_ok_and(|status| status.is_leader()));
    let leader = leader.ok_or_else(|| ClusterError::Refused("etcd currently has no leader".to_owned()))?;
    transfer_leadership(&leader, &target)
}
