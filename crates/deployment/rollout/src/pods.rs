//! Rolls out a change to a cluster on Kubernetes: applies its objects and replaces pods one at a time, and
//! rolls back if the cluster becomes unhealthy or requests degrade. The Kubernetes objects are defined only
//! in the `topology` crate; this module applies them.
//!
//! Kubernetes' own rolling update considers each pod in isolation, may replace the writer at any point, and
//! never rolls back, so it is paused during the change. An interrupted change can be resumed, but then no
//! longer rolled back. See docs/design/deployment.md.

mod kubectl;
pub(crate) mod objects;
pub(crate) mod replacement;
pub(crate) mod sets;

use crate::apply::{ProgressCallback, roll_out_with};
use crate::remote_status::{observe_remote, wait_until_healthy};
use crate::request_stats::RequestStats;
use crate::schema::psql;
use crate::{ClusterError, Systemd};
use kubectl::Kubectl;
use objects::Objects;
use replacement::{Pods, poll_until};
use sets::{Pod, StatefulSets};
use std::path::Path;
use std::time::Duration;
use topology::{Role, Secrets, Topology};

/// Generous, so that a rollback does not give up early.
const ROLLBACK_TIMEOUT: Duration = Duration::from_secs(300);

/// A rollout to the pods of a cluster, with its timeouts.
pub struct PodRollout<'a> {
    pub topology: &'a Topology,
    pub secrets_dir: &'a Path,
    /// `None` uses the namespace of the current `kubectl` context.
    pub namespace: Option<&'a str>,
    /// How long request metrics are observed before the first pod and after each one.
    pub watch_duration: Duration,
    /// How soon the cluster must be healthy again after a pod is replaced.
    pub health_timeout: Duration,
}

/// The state to roll back to.
struct PreviousState {
    objects: Objects,
    /// The topology without the hosts that the change adds.
    topology: Topology,
}

/// The state to roll back to, or the reason why a rollback is impossible.
type Rollback = Result<PreviousState, &'static str>;

impl PodRollout<'_> {
    /// Updates machines, then pods, to the images, files and passwords in the current topology and secrets,
    /// and reports each action to `progress`. Returns false if everything was up to date.
    ///
    /// # Errors
    /// The cluster is missing or unhealthy, and nothing was changed. Or the change degraded the cluster; the
    /// error says whether it was rolled back.
    pub fn run(&self, progress: ProgressCallback<'_>) -> Result<bool, ClusterError> {
        self.topology
            .require_own_postgres("plain manifests; use the Helm chart")?;
        let update_pods = |topology: &Topology, secrets: &Secrets, progress: ProgressCallback<'_>| {
            self.update_pods(topology, secrets, progress)
        };
        roll_out_with(self.topology, self.secrets_dir, &Systemd, &update_pods, progress)
    }

    fn update_pods(
        &self,
        topology: &Topology,
        secrets: &Secrets,
        progress: ProgressCallback<'_>,
    ) -> Result<bool, ClusterError> {
        let Some(desired) = topology::objects(topology, secrets).map(Objects::from) else {
            return Ok(false);
        };
        let sets = self.kubectl().stateful_sets(&topology.name)?;
        if sets.is_empty() {
            let problem = "this namespace has no pods of the cluster; select another with --namespace, or create them with `kubectl apply`";
            return Err(ClusterError::Refused(problem.to_owned()));
        }
        let applied = self.kubectl().last_applied(&desired)?;
        applied.require_data_keys_kept(&desired)?;
        let is_in_progress = sets.outdated().next().is_some();
        if !is_in_progress && applied.includes(&desired) {
            return Ok(false);
        }
        let (mut rollback, baseline) = match is_in_progress {
            true => (
                Err("an earlier change was already in progress"),
                RequestStats::default(),
            ),
            false => {
                let previous = self.current_state(&sets, applied)?;
                let baseline =
                    RequestStats::measure(&previous.topology, self.secrets_dir, self.watch_duration)?;
                (self.plan_rollback(previous, &desired), baseline)
            }
        };
        let result = self
            .set_passwords(&desired)
            .and_then(|()| self.migrate(&desired, &mut rollback, progress))
            .and_then(|()| self.replace_and_verify_pods(&desired, &baseline, progress));
        match result {
            Ok(()) => Ok(true),
            Err(error) => Err(self.abort(&desired, &error, rollback, progress)),
        }
    }

    fn kubectl(&self) -> Kubectl<'_> {
        Kubectl {
            namespace: self.namespace,
        }
    }

    /// Captures the cluster's current state, which must be healthy.
    fn current_state(&self, sets: &StatefulSets, objects: Objects) -> Result<PreviousState, ClusterError> {
        let mut topology = self.topology.clone();
        let hosts = &mut topology.hosts;
        hosts.retain(|host| !self.topology.is_pod(host) || sets.has_pod(&host.name));
        let mut problems = sets.problems();
        problems.extend(observe_remote(&topology, self.secrets_dir)?.problems);
        match problems.is_empty() {
            true => Ok(PreviousState {
                objects: objects.without_claims(),
                topology,
            }),
            false => Err(ClusterError::Refused(format!(
                "no pod was changed because the cluster is unhealthy: {}",
                problems.join("; ")
            ))),
        }
    }

    fn plan_rollback(&self, previous: PreviousState, desired: &Objects) -> Rollback {
        let mut machines = self.topology.machines();
        if machines.any(|host| host.has(Role::Postgres)) && !previous.objects.has_same_passwords(desired) {
            return Err("the PostgreSQL machines already have the new passwords");
        }
        match previous.objects.is_complete() {
            true => Ok(previous),
            false => Err("the previous objects were not created with `kubectl apply`"),
        }
    }

    /// Changes all passwords in one transaction, before any pod gets a new one. Services keep their sessions
    /// until they are replaced.
    fn set_passwords(&self, objects: &Objects) -> Result<(), ClusterError> {
        let mut servers = self.topology.hosts_with(Role::Postgres);
        let Some(sql) = servers.find_map(|host| objects.passwords_sql(&host.name)) else {
            return Ok(());
        };
        let primary = poll_until(self.health_timeout, || {
            let primary = observe_remote(self.topology, self.secrets_dir)?.primary;
            Ok(primary.ok_or_else(|| "the passwords cannot be set: PostgreSQL has no primary".to_owned()))
        })?;
        let mut args = psql(self.topology, self.topology.host(&primary)?);
        args.push("--file=-".to_owned());
        self.kubectl().exec_in_patroni(&primary, &args, &sql)
    }

    /// Runs the schema migration job, before any pod is replaced. Services of the old version keep working on
    /// their open connections but reject the newer schema when they reconnect, so a migration disables rollback.
    fn migrate(
        &self,
        desired: &Objects,
        rollback: &mut Rollback,
        progress: ProgressCallback<'_>,
    ) -> Result<(), ClusterError> {
        let kubectl = self.kubectl();
        let job_name = match desired.job_name() {
            Some(job_name) if !kubectl.has_job_succeeded(job_name)? => job_name,
            _ => return Ok(()),
        };
        kubectl.apply(&desired.schema_objects())?;
        let job_result = poll_until(self.health_timeout, || {
            Ok(match kubectl.has_job_succeeded(job_name)? {
                true => Ok(()),
                false => Err(format!("the schema migration job {job_name} has not completed")),
            })
        });
        let output = kubectl.job_logs(job_name);
        for line in output.lines().filter(|line| line.starts_with("migrated ")) {
            *rollback = Err("the schemas are newer than the previous version supports");
            progress(line);
        }
        if job_result.is_err() {
            output.lines().next_back().into_iter().for_each(progress);
            // Otherwise the job would keep retrying, and might later migrate under the previous version.
            kubectl.delete("job", job_name)?;
        }
        job_result
    }

    fn replace_and_verify_pods(
        &self,
        desired: &Objects,
        baseline: &RequestStats,
        progress: ProgressCallback<'_>,
    ) -> Result<(), ClusterError> {
        self.replace_pods(desired, &mut |pod| {
            wait_until_healthy(self.topology, self.secrets_dir, self.health_timeout)?;
            let current = RequestStats::measure(self.topology, self.secrets_dir, self.watch_duration)?;
            if let Some(degradation) = current.degradation_from(baseline) {
                return Err(ClusterError::Refused(format!(
                    "after replacing {pod}, {degradation}"
                )));
            }
            progress(&format!("{pod} was replaced"));
            Ok(())
        })?;
        wait_until_healthy(self.topology, self.secrets_dir, self.health_timeout)
    }

    /// Applies the objects and deletes each outdated pod once all others are ready. `verify` runs after each
    /// pod is back.
    fn replace_pods(
        &self,
        objects: &Objects,
        verify: &mut dyn FnMut(&str) -> Result<(), ClusterError>,
    ) -> Result<(), ClusterError> {
        self.kubectl().apply(&objects.with_updates_paused())?;
        self.replace_unready_pods(&mut |_| ())?;
        let observe = || observe_remote(self.topology, self.secrets_dir).map(Some);
        self.replace_in_turn(observe, |pod, _| {
            self.remove(pod)?;
            self.wait_for_pods(StatefulSets::problems)?;
            verify(&pod.name)
        })?;
        self.kubectl().apply(&objects.with_updates_resumed())
    }

    /// Rolls back if possible, and returns an error that describes the outcome.
    fn abort(
        &self,
        desired: &Objects,
        error: &ClusterError,
        rollback: Rollback,
        progress: ProgressCallback<'_>,
    ) -> ClusterError {
        progress(&error.to_string());
        let retry_hint = "fix the problem and run this command again";
        ClusterError::Refused(
            match rollback.map(|previous| self.roll_back(desired, &previous, progress)) {
                Ok(Ok(())) => format!("rolled back, so all pods are as they were. Cause: {error}"),
                Ok(Err(rollback_error)) => format!(
                    "the rollout stopped: {error}. The rollback also failed: {rollback_error}; {retry_hint}"
                ),
                Err(reason) => {
                    format!(
                        "the rollout stopped: {error}. It cannot be rolled back because {reason}; {retry_hint}"
                    )
                }
            },
        )
    }

    fn roll_back(
        &self,
        desired: &Objects,
        previous: &PreviousState,
        progress: ProgressCallback<'_>,
    ) -> Result<(), ClusterError> {
        self.set_passwords(&previous.objects)?;
        for set in desired.sets_missing_from(&previous.objects) {
            self.kubectl().delete("statefulset", set)?;
        }
        let patient = Self {
            health_timeout: ROLLBACK_TIMEOUT,
            ..*self
        };
        patient.replace_pods(&previous.objects, &mut |pod| {
            progress(&format!("{pod} is rolled back"));
            Ok(())
        })?;
        wait_until_healthy(&previous.topology, self.secrets_dir, ROLLBACK_TIMEOUT)
    }
}

impl Pods for PodRollout<'_> {
    fn timeout(&self) -> Duration {
        self.health_timeout
    }

    fn list_sets(&self) -> Result<Result<StatefulSets, ClusterError>, ClusterError> {
        self.kubectl().stateful_sets(&self.topology.name).map(Ok)
    }

    fn remove(&self, pod: &Pod) -> Result<(), ClusterError> {
        self.kubectl().delete("pod", &pod.name)
    }
}
