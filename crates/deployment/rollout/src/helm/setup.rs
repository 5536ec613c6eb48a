//! The setup job: brings a cluster to the state of one Helm release. Every step may be interrupted and repeated.

mod autoscaling;
mod lost_volume;
mod origin;
mod replacement;
mod rotation;
mod shards;
mod site;
mod witness;

use super::Release;
use super::api::{Api, JOBS, SECRETS, SERVICES, STATEFUL_SETS};
use super::keys::Entries;
use super::objects::{self, KEYS};
use super::operations::Procedures;
use super::pod_edits::{self, JoiningMember};
use super::record::Record;
use super::sets::StatefulSets;
use crate::announcement::Announcement;
use crate::apply::ProgressCallback;
use crate::etcd_access::EtcdAccess;
use crate::host_manager::run_to_completion;
use crate::polling::poll_until;
use crate::remote_status::wait_until_healthy;
use crate::renew::PatroniClient;
use crate::request_stats::RequestStats;
use crate::schema::{SetupKind, migration_args};
use crate::{ActiveRules, ClusterError, enable_etcd_auth, observe_remote};
use serde_json::{Map, Value};
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::{Duration, SystemTime};
use topology::{Secrets, Topology, VirtualIp, chart};

/// The annotation with which the chart tells which release a StatefulSet belongs to.
const REVISION_ANNOTATION: &str = "shanraq/revision";
/// Requests must be degraded in this many periods in a row. One bad period may have another cause, and the job that
/// it would stop may be a rollback.
const BAD_PERIODS_MAX: u32 = 3;

/// The settings of a setup job.
pub struct Setup {
    pub release: Release,
    pub procedures: &'static dyn Procedures,
    /// Identifies the release's values.
    pub revision: String,
    /// Whether the job only renews certificates, and must not continue a rollout that has stopped.
    pub is_renewal: bool,
    /// The name of the job's pod.
    pub pod: String,
    /// An empty directory in memory.
    pub work_directory: PathBuf,
    /// Secrets that a new cluster uses instead of generated ones. The directory may be missing.
    pub initial_secrets: PathBuf,
    /// The certificate for the public name, as `certificate.pem` and `key.pem`. The directory may be missing.
    pub public_certificate: PathBuf,
    /// The labels by which Prometheus selects the rules.
    pub rule_labels: Map<String, Value>,
    /// How long requests are observed before the first pod is replaced, and after each one.
    pub watch_duration: Duration,
    /// How long each step may take.
    pub timeout: Duration,
}

/// A running job.
struct Job<'a> {
    setup: &'a Setup,
    api: Api,
    /// The release's topology, with the addresses of the Services.
    topology: Topology,
    secrets_dir: PathBuf,
    record: Record,
    /// The digest of each pod's current files.
    digests: BTreeMap<String, String>,
    joining_member: Option<JoiningMember>,
}

impl Setup {
    /// Runs the job, and reports each action to `progress`.
    ///
    /// # Errors
    /// The release cannot run the cluster, a step does not finish in time, or requests degrade. No further pod is
    /// replaced then.
    pub fn run(&self, progress: ProgressCallback<'_>) -> Result<(), ClusterError> {
        let mut job = Job {
            setup: self,
            api: Api::from_pod()?,
            topology: self.release.topology.clone(),
            secrets_dir: self.work_directory.join("secrets"),
            record: Record::default(),
            digests: BTreeMap::new(),
            joining_member: None,
        };
        // Helm may have failed to apply this release. Its job must then not lock out the job of the next one.
        progress("waiting for this release's StatefulSets");
        poll_until(self.timeout, || job.own_sets())?;
        progress("waiting until no other job changes the cluster");
        poll_until(self.timeout, || objects::try_lock(&job.api, &self.pod))?;
        // Listed first, so that the job of a later release is not among them.
        let jobs = job.api.list(JOBS)?;
        let sets = job.own_sets()?.map_err(ClusterError::Refused)?;
        objects::expire_other_jobs(&job.api, &jobs, &self.revision)?;
        if super::sites::is_witness(&job.topology) {
            return job.run_witness(progress);
        }
        job.load_keys()?;
        job.assign_addresses()?;
        let secrets = job.publish_files(&sets)?;
        progress("the keys and the pods' files are stored");
        job.pause_or_resume_autoscaling()?;
        // New nodes need their etcd users to become ready.
        let own_site = job.topology.release_site().into_owned();
        for cluster in std::iter::once(own_site).chain(job.topology.global_etcd()) {
            if let Ok(etcd) = EtcdAccess::open(&cluster, &job.secrets_dir, secrets.etcd.as_ref())
                && etcd.is_auth_enabled()
            {
                etcd.sync_users()?;
            }
        }
        job.replace_unready_pods(progress)?;
        job.join_global_etcd(&|job| job.publish_again().map(drop), progress)?;
        job.replace_lost_etcd_member(progress)?;
        // This comes before any wait, because a full volume may be why the cluster is unhealthy.
        objects::update_claims(&job.api, &job.topology)?;
        job.set_next_passwords(progress)?;
        job.fetch_ledger(progress)?;
        let hosts = job.leave_out_new_shards();
        job.migrate(progress)?;
        job.migrate_added_shards(progress)?;
        let pods = job.wait_until_healthy()?;
        objects::update_claims(&job.api, &job.topology)?;
        job.replace_outdated_pods(pods, &secrets, progress)?;
        job.add_new_shards(hosts, &secrets, progress)?;
        job.rotate_passwords(progress)?;
        match job.topology.global_etcd() {
            Some(global) => job.enable_auth_with_regions(&global, &secrets)?,
            None => enable_etcd_auth(&job.topology, &job.secrets_dir)?,
        }
        job.rotate_data_key(progress)?;
        job.activate_rules(progress)?;
        objects::publish_rules(&job.api, &job.topology, &sets, &self.rule_labels)?;
        job.wait_until_healthy()?;
        job.await_pairing(progress)?;
        job.record.completed_revision.clone_from(&self.revision);
        job.record.completed_image = self.release.image().to_owned();
        job.record.operations.inherited_settings.clear();
        job.store()
    }
}

impl Job<'_> {
    /// The StatefulSets, once all of them are those of this job's release.
    fn own_sets(&self) -> Result<Result<Vec<Value>, String>, ClusterError> {
        let sets = self.api.list(STATEFUL_SETS)?;
        let is_own =
            |set: &&Value| set["metadata"]["annotations"][REVISION_ANNOTATION] == self.setup.revision;
        let sets: Vec<Value> = sets
            .iter()
            .filter(is_own)
            .filter(|set| self.covers(set))
            .cloned()
            .collect();
        let mut names = self
            .topology
            .hosts
            .iter()
            .filter(|host| self.runs(host))
            .filter_map(|host| host.name.0.strip_suffix("-0"));
        Ok(
            match names.find(|name| !sets.iter().any(|set| objects::name_of(set) == *name)) {
                Some(name) => Err(format!(
                    "the StatefulSet {name} is missing, or belongs to another release"
                )),
                None => Ok(sets),
            },
        )
    }

    fn load_keys(&mut self) -> Result<(), ClusterError> {
        let mut entries = match self.api.get(SECRETS, KEYS)? {
            Some(secret) => Entries::from_secret(&secret),
            None => {
                objects::require_no_volumes(&self.api)?;
                self.first_keys()?
            }
        };
        self.record = Record::take(&mut entries)?;
        self.record.admit(&self.setup.release)?;
        self.record
            .operations
            .note_ineffective_values(&self.setup.release.operations);
        if self.setup.is_renewal && self.record.completed_revision != self.setup.revision {
            let problem = "certificates are not renewed while a release is unfinished; upgrade or roll back";
            return Err(ClusterError::Refused(problem.to_owned()));
        }
        super::external::adopt_credentials(&self.topology, &mut entries)?;
        entries.write(&self.secrets_dir)?;
        // A renewal has no check hook, and must not hand out a password that the server rejects.
        if let Some(databases) = crate::ExternalDatabases::of(&self.topology, &self.secrets_dir) {
            databases.preflight()?;
        }
        self.setup
            .release
            .protect_data_keys(&self.secrets_dir, &self.record)?;
        Entries::read(&self.setup.public_certificate)?.write(&self.secrets_dir.join("public"))
    }

    fn assign_addresses(&mut self) -> Result<(), ClusterError> {
        let clients = self.api.get(SERVICES, &self.topology.name)?.unwrap_or_default();
        let api_address = VirtualIp::at(objects::service_address(&clients)?);
        if self.topology.has_regions() {
            return self.place_site(api_address);
        }
        let desired = &self.setup.release.topology;
        for host in &mut self.topology.hosts {
            let previous = self.record.addresses.get(&host.name.0).copied();
            let address = objects::ensure_service(&self.api, desired, host, previous)?;
            self.record.addresses.insert(host.name.0.clone(), address);
            host.address = address.into();
        }
        self.topology.virtual_ip = Some(api_address);
        Ok(self.topology.check()?)
    }

    /// Generates missing secrets and certificates. They are stored before any pod gets them.
    fn publish_files(&mut self, sets: &[Value]) -> Result<Secrets, ClusterError> {
        let (secrets, created) = Secrets::open_for(&mut self.topology, &self.secrets_dir, SystemTime::now())?;
        if !self.record.topology_file.is_empty() && !created.is_empty() {
            let missing = created.join(", ");
            return Err(ClusterError::Refused(format!(
                "the Secret {KEYS} lacks {missing}; restore it from your copy"
            )));
        }
        let mut pod_secrets = chart::pod_secrets(&self.topology, &secrets);
        let operations = &self.record.operations;
        // The preflight check has tried an external server's passwords.
        let may_change_passwords =
            operations.is_changing_passwords || self.topology.external_postgres().is_some();
        objects::require_compatible_secrets(&self.api, &pod_secrets, may_change_passwords)?;
        pod_edits::admit_replication_role(&mut pod_secrets);
        if operations.awaits_ledger {
            pod_edits::hold_back_clients(&mut pod_secrets, &self.topology);
        }
        if let Some(member) = &self.joining_member {
            pod_edits::join_etcd(&mut pod_secrets, member);
        }
        self.record.note_sizes(&self.setup.release);
        self.record.topology_file = chart::topology_file(&self.topology);
        self.store()?;
        self.digests = objects::store_pod_files(&self.api, &pod_secrets, sets)?;
        objects::publish_credentials(&self.api, &self.topology, &secrets, sets)?;
        Ok(secrets)
    }

    /// Fails if another release has taken over.
    fn publish_again(&mut self) -> Result<Secrets, ClusterError> {
        let sets = self.own_sets()?.map_err(ClusterError::Refused)?;
        self.publish_files(&sets)
    }

    fn store(&self) -> Result<(), ClusterError> {
        let mut entries = Entries::read(&self.secrets_dir)?;
        entries.remove_public_certificate();
        self.record.put(&mut entries);
        objects::store_keys(&self.api, &entries)
    }

    fn wait_until_healthy(&self) -> Result<StatefulSets, ClusterError> {
        self.wait_for_pods(StatefulSets::problems)?;
        match self.topology.has_regions() {
            true => self.wait_until_site_is_healthy().map(drop)?,
            false => wait_until_healthy(&self.topology, &self.secrets_dir, self.setup.timeout)?,
        }
        self.wait_for_pods(StatefulSets::problems)
    }

    fn migrate(&mut self, progress: ProgressCallback<'_>) -> Result<(), ClusterError> {
        let has_projection = self.topology.holds_projection_tables();
        if self.topology.projection_server.is_some() {
            // The projection or the operator migrates that server, and an older image could not use it afterwards.
            self.record.versions.projection_schema = self.setup.release.supported.projection_schema;
        }
        for kind in [SetupKind::Journal]
            .into_iter()
            .chain(has_projection.then_some(SetupKind::Projection))
        {
            let output = poll_until(self.setup.timeout, || {
                if let Some(databases) = crate::ExternalDatabases::of(&self.topology, &self.secrets_dir) {
                    return databases.migrate_schema(kind).map(Ok);
                }
                let Some(primary) = observe_remote(&self.topology, &self.secrets_dir)?.primary else {
                    let problems = self.wait_for_pods(StatefulSets::unobserved_changes)?.problems();
                    return Ok(Err(format!("PostgreSQL has no primary; {}", problems.join("; "))));
                };
                let args = migration_args(
                    &self.topology,
                    self.topology.host(&primary)?,
                    &self.secrets_dir,
                    kind,
                );
                run_own_binary(&args).map(Ok)
            })?;
            output.lines().for_each(&mut *progress);
            let (reached, supported) = (&mut self.record.versions, self.setup.release.supported);
            match kind {
                SetupKind::Projection => reached.projection_schema = supported.projection_schema,
                _ => reached.journal_schema = supported.journal_schema,
            }
            self.store()?;
        }
        Ok(())
    }

    fn replace_outdated_pods(
        &self,
        sets: StatefulSets,
        secrets: &Secrets,
        progress: ProgressCallback<'_>,
    ) -> Result<(), ClusterError> {
        if sets.outdated().next().is_none() {
            return Ok(());
        }
        let (topology, secrets_dir) = (&self.topology, self.secrets_dir.as_path());
        let mut announcement = Announcement::prepare(topology, secrets_dir, "A Helm release", progress);
        announcement.begin();
        let own_site = topology.release_site();
        let measure = || {
            poll_until(self.setup.timeout, || {
                RequestStats::measure(&own_site, secrets_dir, self.setup.watch_duration).map(Ok)
            })
        };
        let baseline = measure()?;
        // Only a healthy status names every leader. A primary that misses one check would be evicted like a standby.
        let observe = || self.wait_until_site_is_healthy().map(Some);
        self.replace_in_turn(observe, |pod, status| {
            let name = &pod.name;
            // A switchover has all servers available, unlike the failover that stopping the pod would cause.
            if let Some(primary) = status
                .and_then(|it| it.primary)
                .filter(|primary| primary.0 == *name)
            {
                let patroni = PatroniClient::open(topology, secrets_dir, &secrets.patroni_rest)?;
                patroni.switch_over(topology.host(&primary)?, progress)?;
                // With its former password, the server cannot follow the new primary.
                if !self.record.operations.is_changing_passwords {
                    self.wait_until_healthy()?;
                }
            }
            self.await_turn_of(name)?;
            progress(&format!("replacing {name}"));
            self.remove(pod)?;
            self.wait_until_healthy()?;
            let mut bad_periods = 0;
            while let Some(degradation) = measure()?.degradation_from(&baseline) {
                bad_periods += 1;
                if bad_periods == BAD_PERIODS_MAX {
                    return Err(ClusterError::Refused(format!(
                        "after replacing {name}, {degradation}"
                    )));
                }
            }
            self.wait_until_healthy().map(drop)
        })
    }

    fn activate_rules(&mut self, progress: ProgressCallback<'_>) -> Result<(), ClusterError> {
        let mut version = poll_until(self.setup.timeout, || {
            let version = ActiveRules::observe(&self.topology, &self.secrets_dir)?.highest();
            Ok(version.ok_or_else(|| "no node reports the rules version".to_owned()))
        })?;
        if let Some(wanted) = self
            .setup
            .release
            .rules_version
            .filter(|wanted| *wanted > version)
        {
            let file = self.setup.work_directory.join("cluster.toml");
            write_file(&file, &self.record.topology_file)?;
            let args = ["cluster", "activate", "--topology", &file.to_string_lossy()].map(str::to_owned);
            run_own_binary(&args)?;
            version = wanted;
        }
        let supported = self.setup.release.supported.rules;
        progress(&format!(
            "rules version {version} is active, and this image supports {supported}"
        ));
        self.record.versions.rules = version;
        self.store()
    }
}

pub(super) fn write_file(path: &Path, text: &str) -> Result<(), ClusterError> {
    std::fs::write(path, text).map_err(|error| ClusterError::io("write", path, error))
}

/// This crate knows neither the schemas nor the rules, so it leaves them to the commands that do.
pub(super) fn run_own_binary(args: &[String]) -> Result<String, ClusterError> {
    let words = args
        .iter()
        .map(String::as_str)
        .take_while(|word| !word.starts_with('-'));
    run_to_completion(
        Command::new("/proc/self/exe").args(args),
        &format!("shanraq {}", words.collect::<Vec<_>>().join(" ")),
        &[],
    )
}
