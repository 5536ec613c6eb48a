//! Replaces the etcd member of a pod that has a new volume. PostgreSQL and the nodes refill theirs by themselves.

use super::Job;
use crate::ClusterError;
use crate::apply::ProgressCallback;
use crate::health_check::HealthChecker;
use crate::helm::objects;
use crate::helm::pod_edits::JoiningMember;
use crate::polling::poll_until;
use crate::rejoin::replace_etcd_member;
use topology::{Host, Role};

impl Job<'_> {
    /// Must run before the claims are marked, because a missing mark is what shows a new volume.
    pub(super) fn replace_lost_etcd_member(
        &mut self,
        progress: ProgressCallback<'_>,
    ) -> Result<(), ClusterError> {
        if self.record.completed_revision.is_empty() {
            return Ok(());
        }
        let site = self.topology.release_site().into_owned();
        let members: Vec<Host> = site.hosts_with(Role::Etcd).cloned().collect();
        for host in &members {
            if objects::has_marked_claim(&self.api, host)? || self.require_etcd(host).is_ok() {
                continue;
            }
            progress(&format!(
                "{} has a new volume, and joins etcd as a new member",
                host.name
            ));
            let id = poll_until(self.setup.timeout, || {
                let mut others = members.iter().filter(|it| it.name != host.name);
                others.try_for_each(|other| self.require_etcd(other))?;
                replace_etcd_member(&site, &self.secrets_dir, host).map(Ok)
            })?;
            self.joining_member = Some(JoiningMember {
                pod: host.name.0.clone(),
                id,
            });
            self.publish_again()?;
            poll_until(self.setup.timeout, || {
                // A pod that was just starting may have installed the previous files.
                self.replace_unready_pods(&mut |_| ())?;
                self.require_etcd(host).map(Ok)
            })?;
            // With those files, the pod would rejoin under this identity after another loss, having forgotten its votes.
            self.joining_member = None;
            self.publish_again()?;
        }
        Ok(())
    }

    fn require_etcd(&self, host: &Host) -> Result<(), ClusterError> {
        let (checker, tls) = HealthChecker::open(&self.topology, &self.secrets_dir)?;
        match checker
            .endpoint(host, self.topology.ports.etcd_client, &tls)
            .has_quorum()
        {
            true => Ok(()),
            false => Err(ClusterError::Refused(format!(
                "{}/etcd is not serving",
                host.name
            ))),
        }
    }
}
