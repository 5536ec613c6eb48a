//! The steps of a release that is one site of a cluster with regions. It changes only its own pods.

use super::Job;
use crate::apply::ProgressCallback;
use crate::etcd_access::EtcdAccess;
use crate::health_check::REQUEST_TIMEOUT;
use crate::helm::logins::Logins;
use crate::helm::pod_edits::JoiningMember;
use crate::helm::sites::{MEMBER_ENTRY, choose_initial_home, members_down};
use crate::polling::poll_until;
use crate::remote_status::{RemoteStatus, observe_requiring};
use crate::{ClusterError, observe_region};
use serde_json::Value;
use std::net::{SocketAddr, TcpStream};
use std::time::{Duration, UNIX_EPOCH};
use topology::{Host, Role, Secrets, Topology, VirtualIp};

/// The sites take turns of this length by the clock, because the witness has no login with which to take a lock.
const TURN_S: u64 = 20;
/// A member is evicted only this early in its turn, so that it is down when the next site checks.
const TURN_OPENING_S: u64 = 6;

impl Job<'_> {
    /// Whether a host is a pod of this release.
    pub(super) fn runs(&self, host: &Host) -> bool {
        host.region.as_ref() == self.topology.release_region().map(|it| &it.name)
    }

    /// Whether the values name this site first. Also true without regions.
    pub(super) fn is_first_region(&self) -> bool {
        let desired = &self.setup.release.topology;
        desired.full_regions().next() == desired.release_region()
    }

    /// This site's member of the global etcd.
    pub(super) fn global_member(&self) -> Option<&Host> {
        self.topology
            .hosts_with(Role::GlobalEtcd)
            .find(|host| self.runs(host))
    }

    /// Completes the topology. The pods' addresses come from the values, and Helm owns their Services.
    pub(super) fn place_site(&mut self, api_address: VirtualIp) -> Result<(), ClusterError> {
        choose_initial_home(&mut self.topology, &self.secrets_dir)?;
        let own = self.setup.release.topology.release_region();
        for region in &mut self.topology.regions {
            region.virtual_ip = own
                .is_some_and(|it| it.name == region.name)
                .then_some(api_address);
        }
        let address = |host: &Host| Some((host.name.0.clone(), host.address.ip()?));
        self.record.addresses = self.topology.hosts.iter().filter_map(address).collect();
        Ok(self.topology.check()?)
    }

    /// A site of the former cluster would keep the history that a restore discards, and could become the home.
    pub(super) fn require_no_other_site(&self) -> Result<(), ClusterError> {
        let members = self
            .topology
            .hosts_with(Role::GlobalEtcd)
            .filter(|host| !self.runs(host));
        for member in members {
            // A member without a quorum fails its health check, but still accepts connections.
            let address = member
                .address
                .ip()
                .map(|ip| SocketAddr::new(ip, self.topology.ports.global_etcd_client));
            if address.is_some_and(|it| TcpStream::connect_timeout(&it, REQUEST_TIMEOUT).is_ok()) {
                return Err(ClusterError::Refused(format!(
                    "restore: {} still runs; delete the releases and volumes of all sites first",
                    member.name
                )));
            }
        }
        Ok(())
    }

    /// Requires this site's services, and a primary and writers anywhere. Another site may be lost, or not upgraded yet.
    pub(super) fn wait_until_site_is_healthy(&self) -> Result<RemoteStatus, ClusterError> {
        poll_until(self.setup.timeout, || {
            let status = observe_requiring(&self.topology, &self.secrets_dir, &|host| self.runs(host))?;
            Ok(match status.healthy {
                true => Ok(status),
                false => Err(status.problems.join("; ")),
            })
        })
    }

    /// The partner's release is complete only when it could take over.
    pub(super) fn await_pairing(&self, progress: ProgressCallback<'_>) -> Result<(), ClusterError> {
        if !self.topology.has_regions() {
            return Ok(());
        }
        let is_paired = poll_until(self.setup.timeout, || {
            let maps = observe_region(&self.topology.release_site(), &self.secrets_dir)?.region_maps;
            let is_paired = maps.iter().any(|map| map["state"]["pairing"] == "paired");
            let mut regions = maps.iter().filter_map(|map| map["regions"].as_array()).flatten();
            let is_home = regions.any(|it: &Value| it["own"] == true && it["role"] == "home");
            Ok((is_paired || is_home)
                .then_some(is_paired)
                .ok_or_else(|| "the regions are not paired".to_owned()))
        })?;
        if !is_paired {
            progress("this region is alone: there is no automatic failover until its partner has caught up");
        }
        Ok(())
    }

    /// A shard whose database the partner does not admit could never pair.
    pub(super) fn await_databases_in_both_regions(
        &self,
        progress: ProgressCallback<'_>,
    ) -> Result<(), ClusterError> {
        if !self.topology.has_regions() {
            return Ok(());
        }
        progress("waiting until the other region's release has the same shards");
        let logins = Logins {
            topology: &self.topology,
            secrets_dir: &self.secrets_dir,
            programs: &self.topology.programs.postgres_directory,
        };
        for database in self.topology.database_names() {
            poll_until(self.setup.timeout, || logins.require_database(&database).map(Ok))?;
        }
        Ok(())
    }

    /// Only the first region secures the global etcd, and only once. Its values may lack the other's newest nodes,
    /// whose users must stay.
    pub(super) fn enable_auth_with_regions(
        &self,
        global: &Topology,
        secrets: &Secrets,
    ) -> Result<(), ClusterError> {
        let site = self.topology.release_site();
        EtcdAccess::open(&site, &self.secrets_dir, secrets.etcd.as_ref())?.enforce_auth()?;
        if !self.is_first_region() {
            return Ok(());
        }
        poll_until(self.setup.timeout, || {
            let mut etcd = EtcdAccess::open(global, &self.secrets_dir, secrets.etcd.as_ref())?;
            if !etcd.is_auth_enabled() {
                etcd.enforce_auth()?;
            }
            Ok(Ok(()))
        })
    }

    /// If a pod is a member of the global etcd, waits until that keeps its majority without it.
    pub(super) fn await_turn_of(&self, pod: &str) -> Result<(), ClusterError> {
        let members = || self.topology.hosts_with(Role::GlobalEtcd);
        let Some(position) = members().position(|it| it.name.0 == pod) else {
            return Ok(());
        };
        let round_s = TURN_S * members().count() as u64;
        let start_s = TURN_S * position as u64;
        poll_until(self.setup.timeout + Duration::from_secs(round_s), || {
            let down = members_down(&self.topology, &self.secrets_dir)?;
            if !down.is_empty() {
                return Ok(Err(format!(
                    "{pod} is not replaced while {} is down",
                    down.join(" and ")
                )));
            }
            let now_s = UNIX_EPOCH.elapsed().unwrap_or_default().as_secs() % round_s;
            let is_own_turn = (start_s..start_s + TURN_OPENING_S).contains(&now_s);
            Ok(is_own_turn
                .then_some(())
                .ok_or_else(|| format!("it is not the turn of {pod}")))
        })
    }

    /// Joins the global etcd, once, as the member that `cluster helm share --replace-member` has added. `publish`
    /// stores the record and the pods' files.
    pub(super) fn join_global_etcd(
        &mut self,
        publish: &dyn Fn(&mut Self) -> Result<(), ClusterError>,
        progress: ProgressCallback<'_>,
    ) -> Result<(), ClusterError> {
        let text = std::fs::read_to_string(self.setup.initial_secrets.join(MEMBER_ENTRY)).unwrap_or_default();
        let id = text
            .parse::<u64>()
            .ok()
            .filter(|id| self.record.global_member != Some(*id));
        let (Some(id), Some(pod)) = (id, self.global_member().map(|it| it.name.0.clone())) else {
            return Ok(());
        };
        progress(&format!("{pod} joins the global etcd as a new member"));
        self.joining_member = Some(JoiningMember { pod: pod.clone(), id });
        publish(self)?;
        poll_until(self.setup.timeout, || {
            self.replace_unready_pods(&mut |_| ())?;
            let is_serving = !members_down(&self.topology, &self.secrets_dir)?.contains(&pod);
            Ok(is_serving
                .then_some(())
                .ok_or_else(|| format!("{pod} is not serving")))
        })?;
        self.joining_member = None;
        self.record.global_member = Some(id);
        publish(self)
    }
}
