//! Rolls out a change to a running cluster: renders its topology, secrets and certificates, and reloads or
//! restarts the affected services one at a time.
//!
//! A rollout may be interrupted at any point and is then run again from the start. No service is restarted
//! while another of its kind is unhealthy.

use crate::announcement::Announcement;
use crate::credentials::operator_token;
use crate::data_keys::wait_until_loaded;
use crate::etcd_access::{EtcdAccess, endpoint_error, requires_auth};
use crate::health_check::{HealthChecker, REQUEST_TIMEOUT};
use crate::http::{self, Endpoint};
use crate::mail::MailProblems;
use crate::patroni_config::{self, Mode};
use crate::plan::{self, Observed, Step};
use crate::polling::wait_until;
use crate::{ClusterError, HostManager, firewall, operator_credentials};
use connect::Tls;
use serde_json::{Value, json};
use std::fs::File;
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime};
use storage::KeyFile;
use topology::{
    Host, KEYS_FILE, Machine, PASSWORDS_FILE, ProcessKind, ReloadAction, Role, Secrets, TlsMode, Topology,
    host_port, render, sole_reader,
};

/// A restarted service catches up before it becomes healthy.
const HEALTH_TIMEOUT: Duration = Duration::from_secs(120);

/// Receives a progress message for each action of a rollout.
pub type ProgressCallback<'a> = &'a mut dyn FnMut(&str);

/// The state of one rollout.
pub(crate) struct Rollout<'a> {
    topology: &'a Topology,
    host_manager: &'a dyn HostManager,
    tls_mode: TlsMode,
    /// TLS settings for services that may not have changed yet.
    tls_before: Tls,
    /// TLS settings for services that have changed.
    tls_after: Tls,
    checker: HealthChecker<'a>,
    /// A root session with each etcd cluster that requires authentication.
    etcd: Vec<EtcdAccess<'a>>,
    /// Whether this rollout enables etcd authentication.
    enables_etcd_auth: bool,
    /// Each host with its changed files.
    staged_files: Vec<(&'a Host, Vec<PathBuf>)>,
}

/// Renders a cluster's files and makes its services pick up the changes, host by host, reporting each step to
/// `progress`. Returns false if nothing changed.
///
/// # Errors
/// The topology has pods, the secrets are missing, another change must come first, a host is unreachable, or a service does not
/// become healthy in time.
pub fn roll_out(
    topology: &Topology,
    secrets_dir: &Path,
    host_manager: &dyn HostManager,
    progress: ProgressCallback<'_>,
) -> Result<bool, ClusterError> {
    topology.require_no_pods()?;
    let _lock = lock_secrets_dir(secrets_dir)?;
    let mut topology = topology.clone();
    let (secrets, _) = Secrets::open_for(&mut topology, secrets_dir, SystemTime::now())?;
    let mut announcement =
        Announcement::prepare(&topology, secrets_dir, "A change of the configuration", progress);
    let mut staged_files = Vec::new();
    for host in topology.machines() {
        let machine = Machine::measure(secrets_dir)?;
        let files = render(&topology, host, machine, &secrets);
        host_manager.check_change(&topology, host, &files)?;
        let staged = host_manager.stage(host, &files, secrets_dir)?;
        let mail = MailProblems::find(&topology, host, |script, args| {
            host_manager.run(host, script, args, &[])
        })?;
        // Broken mail must not block an unrelated change, such as a renewal of certificates.
        if staged.iter().any(|file| file.ends_with("alertmanager.yml")) {
            mail.require_login()?;
        }
        for warning in mail.warnings() {
            progress(&warning);
        }
        staged_files.push((host, staged));
    }
    let etcd_clusters = topology.etcd_clusters();
    let rollout = Rollout::observe(
        &topology,
        &etcd_clusters,
        secrets_dir,
        &secrets,
        host_manager,
        staged_files,
    )?;
    rollout.etcd.iter().try_for_each(EtcdAccess::sync_users)?;
    let has_pending_changes =
        rollout.enables_etcd_auth || rollout.staged_files.iter().any(|(_, files)| !files.is_empty());
    let is_changed = rollout.install_shared_files(progress)? || has_pending_changes;
    if has_pending_changes {
        announcement.begin();
        rollout.set_passwords(progress)?;
        // That file names every database and schema.
        if plan::changes_file(&rollout.staged_files, "bootstrap.sh") {
            crate::shard_databases::create(&topology, host_manager, progress)?;
        }
        for step in rollout.steps() {
            rollout.run(&step, progress)?;
        }
        rollout.wait_for_data_keys(&secrets)?;
    }
    for (host, _) in &rollout.staged_files {
        host_manager.finish(host)?;
    }
    if requires_auth(&topology) {
        if rollout.enables_etcd_auth {
            progress("enabling etcd authentication");
        }
        for cluster in &etcd_clusters {
            EtcdAccess::open(cluster, secrets_dir, secrets.etcd.as_ref())?.enforce_auth()?;
        }
    }
    let comparison = patroni_config::reconcile(&topology, secrets_dir, &secrets, Mode::Correct)?;
    for line in &comparison.skipped {
        eprintln!("warning: {line}");
    }
    let corrected = comparison.differences;
    for line in &corrected {
        progress(&format!("{line}; corrected"));
    }
    if corrected
        .iter()
        .any(|line| line.contains("postgresql.parameters."))
    {
        progress(
            "some of PostgreSQL's parameters take effect only after its restart; `shanraq node doctor` says whether one is due",
        );
    }
    Ok(is_changed || !corrected.is_empty())
}

/// Locks the secrets directory, so that only one rollout runs at a time. Fails if the directory has no
/// secrets.
pub(crate) fn lock_secrets_dir(secrets_dir: &Path) -> Result<File, ClusterError> {
    if !secrets_dir.join("superuser").exists() {
        let problem = format!(
            "{} has no secrets for this cluster, and newly generated ones would not match it",
            secrets_dir.display()
        );
        return Err(ClusterError::Refused(problem));
    }
    let lock = File::open(secrets_dir).map_err(|e| ClusterError::io("open", secrets_dir, e))?;
    lock.lock()
        .map_err(|e| ClusterError::io("lock", secrets_dir, e))?;
    Ok(lock)
}

impl Observed for Rollout<'_> {
    fn is_writer(&self, host: &Host) -> bool {
        self.checker.is_writer(host, &self.tls_before)
    }

    fn needs_restart(&self, host: &Host, kind: ProcessKind) -> bool {
        // A running Patroni may not have loaded its password, and would be locked out.
        kind == ProcessKind::Patroni && self.enables_etcd_auth && self.etcd_of(host).is_none()
    }
}

impl<'a> Rollout<'a> {
    /// Connects to the cluster. It must change nothing, because previews use it too.
    pub(crate) fn observe(
        topology: &'a Topology,
        etcd_clusters: &'a [Topology],
        secrets_dir: &Path,
        secrets: &'a Secrets,
        host_manager: &'a dyn HostManager,
        staged_files: Vec<(&'a Host, Vec<PathBuf>)>,
    ) -> Result<Self, ClusterError> {
        let tls_mode = topology.tls.unwrap_or(TlsMode::Off);
        let tls_for_mode = |tls| -> Result<Tls, ClusterError> {
            let with_mode = Topology {
                tls: Some(tls),
                ..topology.clone()
            };
            let credentials = operator_credentials(secrets_dir, &with_mode);
            let credentials = credentials.map_err(|error| ClusterError::Refused(error.to_string()))?;
            Ok(credentials.map_or(Tls::Off, Tls::On))
        };
        let mut etcd = Vec::new();
        for cluster in etcd_clusters.iter().filter(|_| requires_auth(topology)) {
            match EtcdAccess::open(cluster, secrets_dir, secrets.etcd.as_ref()) {
                Ok(access) => etcd.extend(Some(access).filter(EtcdAccess::is_auth_enabled)),
                // Stop, because Patroni would also get a password that etcd does not know.
                Err(error @ ClusterError::Refused(_)) => return Err(error),
                // etcd still uses plaintext, is not running yet, or its certificates have expired.
                Err(_) => {}
            }
        }
        let enables_etcd_auth = requires_auth(topology) && etcd.len() < etcd_clusters.len();
        Ok(Self {
            topology,
            host_manager,
            tls_mode,
            tls_before: tls_for_mode(if tls_mode == TlsMode::On {
                TlsMode::Both
            } else {
                tls_mode
            })?,
            tls_after: tls_for_mode(tls_mode)?,
            checker: HealthChecker {
                topology,
                token: operator_token(secrets_dir),
            },
            etcd,
            enables_etcd_auth,
            staged_files,
        })
    }

    pub(crate) fn steps(&self) -> impl Iterator<Item = Step<'_>> {
        plan::configuration(self.topology, &self.staged_files, self)
    }

    /// Installs the files that do not belong to a single service and loads the firewalls, so that a service
    /// that starts on a new port is both reachable and protected. Returns true if a firewall changed, which
    /// can happen without any new file.
    fn install_shared_files(&self, progress: ProgressCallback<'_>) -> Result<bool, ClusterError> {
        let mut is_changed = false;
        for (host, files) in &self.staged_files {
            let shared: Vec<_> = files.iter().filter(|file| sole_reader(file).is_none()).collect();
            self.host_manager.install(host, &shared, self.tls_mode)?;
            let unit_changed = files
                .iter()
                .any(|file| file.ends_with("shanraq-firewall.service"));
            if let Some(change) = firewall::apply(self.host_manager, self.topology, host, unit_changed)? {
                progress(&change);
                is_changed = true;
            }
        }
        Ok(is_changed)
    }

    /// Waits until every service has loaded a changed key file, because the next change may rely on its keys.
    fn wait_for_data_keys(&self, secrets: &Secrets) -> Result<(), ClusterError> {
        if !plan::changes_file(&self.staged_files, KEYS_FILE) {
            return Ok(());
        }
        let file = KeyFile::parse(&secrets.ledger_keys);
        let file = file.map_err(|problem| ClusterError::damaged(Path::new(KEYS_FILE), problem))?;
        let holders = self.checker.key_holders(&self.tls_after);
        wait_until_loaded(&holders, &file, HEALTH_TIMEOUT)
    }

    /// Sets the passwords before any service gets a new one, so a failure leaves all with the old ones.
    /// Services keep their sessions until their turn.
    fn set_passwords(&self, progress: &mut dyn FnMut(&str)) -> Result<(), ClusterError> {
        if !plan::changes_file(&self.staged_files, PASSWORDS_FILE) {
            return Ok(());
        }
        self.topology
            .shards()
            .iter()
            .filter(|shard| !shard.borrows_postgres())
            .try_for_each(|shard| self.set_passwords_in(shard))?;
        progress("the PostgreSQL role passwords now match the secrets");
        Ok(())
    }

    fn set_passwords_in(&self, shard: &Topology) -> Result<(), ClusterError> {
        for host in shard.hosts_with(Role::Postgres) {
            if self.host_manager.set_passwords(shard, host)? {
                return Ok(());
            }
        }
        let problem =
            "the passwords cannot be set: PostgreSQL has no primary. No service was reloaded or restarted";
        Err(ClusterError::Refused(problem.to_owned()))
    }

    fn run(&self, step: &Step<'_>, progress: ProgressCallback<'_>) -> Result<(), ClusterError> {
        let (host, kind) = (step.host, step.kind);
        match step.action {
            ReloadAction::Automatic => {}
            ReloadAction::Reload => progress(&format!("{}/{kind} is reloading", host.name)),
            ReloadAction::Restart => progress(&format!("{}/{kind} is restarting", host.name)),
        }
        for peer in &step.peers {
            self.wait_until_healthy(peer, kind, &self.tls_before)?;
        }
        let is_own = |file: &&PathBuf| sole_reader(file) == Some(kind);
        let service_files: Vec<_> = step.files.iter().filter(is_own).collect();
        self.host_manager.install(host, &service_files, self.tls_mode)?;
        match step.action {
            ReloadAction::Automatic => return Ok(()),
            ReloadAction::Reload => self.host_manager.reload(host, kind)?,
            ReloadAction::Restart => {
                if kind == ProcessKind::Etcd {
                    self.update_peer_url(host)?;
                    if let Some(etcd) = self.etcd_of(host) {
                        etcd.move_leadership_from(host)?;
                    }
                }
                self.host_manager.restart(host, kind)?;
                if kind == ProcessKind::Patroni {
                    // A restarted Patroni does not pass new settings to a running standby without a reload.
                    self.wait_until_healthy(host, kind, &self.tls_after)?;
                    self.host_manager.reload(host, kind)?;
                }
            }
        }
        self.wait_until_healthy(host, kind, &self.tls_after)
    }

    /// The root session with the etcd of a host's own region.
    fn etcd_of(&self, host: &Host) -> Option<&EtcdAccess<'_>> {
        self.etcd.iter().find(|etcd| etcd.serves_region_of(host))
    }

    /// Updates a member's peer URL in etcd. Its scheme tells the other members whether to use TLS.
    fn update_peer_url(&self, host: &Host) -> Result<(), ClusterError> {
        let port = self.topology.ports.etcd_client;
        let scheme = match self.tls_mode {
            TlsMode::On => "https",
            TlsMode::Off | TlsMode::Both => "http",
        };
        let peer_url = format!("{scheme}://{}", host_port(host, self.topology.ports.etcd_peer));
        if let Some(etcd) = self.etcd_of(host) {
            return set_peer_url(
                &|endpoint_name, body| etcd.request(endpoint_name, body),
                &host.name.0,
                &peer_url,
            );
        }
        let mut problem = "the topology has no etcd member".to_owned();
        for member in self.topology.site_of(host).hosts_with(Role::Etcd) {
            let endpoint = self.checker.endpoint(member, port, &self.tls_before);
            match set_peer_url(
                &|endpoint_name, body| etcd_request(&endpoint, endpoint_name, body),
                &host.name.0,
                &peer_url,
            ) {
                Ok(()) => return Ok(()),
                Err(error) => problem = error.to_string(),
            }
        }
        Err(ClusterError::Refused(problem))
    }

    fn wait_until_healthy(&self, host: &Host, kind: ProcessKind, tls: &Tls) -> Result<(), ClusterError> {
        let problem = format!("{}/{kind} is not serving", host.name);
        wait_until(HEALTH_TIMEOUT, &problem, || {
            self.checker.is_healthy(host, kind, tls).unwrap_or(true)
        })
    }
}

/// Sends a request to an etcd member that does not require authentication.
fn etcd_request(member: &Endpoint, endpoint_name: &str, body: &Value) -> Result<Value, ClusterError> {
    let response = http::post(
        member,
        &format!("/v3/{endpoint_name}"),
        &body.to_string(),
        REQUEST_TIMEOUT,
    )?;
    match response.status {
        200 => response.json(member),
        _ => Err(endpoint_error(member, &response.body)),
    }
}

/// Sets a member's peer URL, unless it is already correct.
fn set_peer_url(
    request: &dyn Fn(&str, &Value) -> Result<Value, ClusterError>,
    name: &str,
    peer_url: &str,
) -> Result<(), ClusterError> {
    let list = request("cluster/member/list", &json!({}))?;
    let members = list["members"].as_array().into_iter().flatten();
    let Some(member) = members.into_iter().find(|member| member["name"] == name) else {
        return Err(ClusterError::Refused(format!("etcd has no member {name}")));
    };
    if member["peerURLs"] == json!([peer_url]) {
        return Ok(());
    }
    let change = json!({ "ID": member["ID"], "peerURLs": [peer_url] });
    request("cluster/member/update", &change).map(drop)
}
