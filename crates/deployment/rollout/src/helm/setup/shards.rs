//! Adds the shards that a release has and the ledger lacks.
//!
//! The job has no superuser. PostgreSQL's pods create and admit a shard's database once they run with the release's
//! files, so the rest of the cluster is rolled out first, while the new shard's pods wait.

use super::{Job, run_own_binary};
use crate::apply::ProgressCallback;
use crate::health_check::HealthChecker;
use crate::http::{self, Endpoint};
use crate::polling::poll_until;
use crate::schema::migration_args;
use crate::shard_databases::schemas;
use crate::{ClusterError, observe_remote};
use connect::http::HttpRequest;
use serde_json::Value;
use std::path::Path;
use std::time::{Duration, Instant};
use topology::{Host, Role, Secrets, Topology};

const PATH: &str = "/v1/shards";
const LIST_TIMEOUT: Duration = Duration::from_secs(10);
/// The ledger refuses a shard until its nodes have elected a writer.
const ELECTION_WAIT: Duration = Duration::from_secs(60);

impl Job<'_> {
    /// Whether a StatefulSet belongs to a shard that the job has not left out.
    pub(super) fn covers(&self, set: &Value) -> bool {
        let label = set["metadata"]["labels"]["shanraq/shard"].as_str();
        let shard: usize = label.and_then(|it| it.parse().ok()).unwrap_or(0);
        shard < self.topology.shard_count()
    }

    /// Limits the job to the shards that are known to work. Returns the hosts of all shards.
    pub(super) fn leave_out_new_shards(&mut self) -> Vec<Host> {
        let hosts = self.topology.hosts.clone();
        let last = self.record.shards.last_added;
        self.topology.hosts.retain(|host| host.shard <= last);
        hosts
    }

    pub(super) fn migrate_added_shards(&self, progress: ProgressCallback<'_>) -> Result<(), ClusterError> {
        if let Some(databases) = crate::ExternalDatabases::of(&self.topology, &self.secrets_dir) {
            return databases.migrate().map(drop);
        }
        // `migrate` covers all databases of an external PostgreSQL.
        if self.topology.hosts_with(Role::Postgres).next().is_none() {
            return Ok(());
        }
        for shard in self.topology.shards().iter().skip(1) {
            let servers = shard.database_site();
            progress(&format!("migrating the database {}", shard.database_name()));
            poll_until(self.setup.timeout, || {
                let Some(primary) = observe_remote(&servers, &self.secrets_dir)?.primary else {
                    return Ok(Err("PostgreSQL has no primary".to_owned()));
                };
                for kind in schemas(shard) {
                    run_own_binary(&migration_args(
                        shard,
                        servers.host(&primary)?,
                        &self.secrets_dir,
                        kind,
                    ))?;
                }
                Ok(Ok(()))
            })?;
        }
        Ok(())
    }

    /// Extends the job to all `hosts` again, and adds their shards to the ledger.
    pub(super) fn add_new_shards(
        &mut self,
        hosts: Vec<Host>,
        secrets: &Secrets,
        progress: ProgressCallback<'_>,
    ) -> Result<(), ClusterError> {
        if hosts.len() == self.topology.hosts.len() {
            return Ok(());
        }
        self.topology.hosts = hosts;
        self.await_databases_in_both_regions(progress)?;
        self.migrate(progress)?;
        self.migrate_added_shards(progress)?;
        for shard in self.topology.borrowing_shards() {
            if shard > self.record.shards.last_added {
                progress(&format!("adding shard {shard}"));
                self.add_shard(shard, progress)?;
            }
        }
        let pods = self.wait_until_healthy()?;
        super::objects::update_claims(&self.api, &self.topology)?;
        self.replace_outdated_pods(pods, secrets, progress)
    }

    fn add_shard(&mut self, shard: u8, progress: ProgressCallback<'_>) -> Result<(), ClusterError> {
        let is_in_ledger = poll_until(self.setup.timeout, || {
            let list = list_shards(&self.topology, &self.secrets_dir)?;
            let is_waiting = list["waiting"]
                .as_array()
                .is_some_and(|it| it.contains(&Value::from(shard)));
            Ok(match list["shards"].get(usize::from(shard)) {
                Some(_) => Ok(true),
                None if is_waiting => Ok(false),
                None => Err(format!("no node of shard {shard} reports to shard 0")),
            })
        })?;
        // A restored ledger has its shards already, and keeps their weights.
        if !is_in_ledger || self.record.shards.is_adding {
            self.record.shards.is_adding = true;
            self.store()?;
            if let Some(refusal) = self.request_addition(shard, progress)? {
                // Unless an earlier request has added the shard, the release can be rolled back.
                self.record.shards.is_adding = list_shards(&self.topology, &self.secrets_dir)?["shards"]
                    .get(usize::from(shard))
                    .is_some();
                self.store()?;
                return Err(ClusterError::Refused(format!(
                    "shard {shard} cannot be added: {refusal}"
                )));
            }
        }
        self.record.shards.last_added = shard;
        self.record.shards.is_adding = false;
        self.store()
    }

    /// Sends the request of `shanraq cluster shard add`. Returns the ledger's refusal, if it persists.
    fn request_addition(
        &self,
        shard: u8,
        progress: ProgressCallback<'_>,
    ) -> Result<Option<String>, ClusterError> {
        let started = Instant::now();
        let instruction = format!(
            "two-person approval is on, so an administrator must run `shanraq cluster shard add {shard}`, have it \
             approved, and run it again"
        );
        let mut is_announced = false;
        poll_until(self.setup.timeout, || {
            let request = HttpRequest::Put(r#"{"weight":1}"#);
            let response = http::request(
                &first_writer(&self.topology, &self.secrets_dir)?,
                &format!("{PATH}/{shard}"),
                request,
                self.setup.timeout,
            )?;
            let body = String::from_utf8_lossy(&response.body).into_owned();
            Ok(match response.status {
                200 => Ok(None),
                // The job is not a user, and so cannot make a proposal.
                401 if started.elapsed() > self.setup.timeout / 2 => Ok(Some(instruction.clone())),
                401 => {
                    if !is_announced {
                        progress(&instruction);
                        is_announced = true;
                    }
                    Err(instruction.clone())
                }
                400..500 if started.elapsed() > ELECTION_WAIT.min(self.setup.timeout / 2) => Ok(Some(body)),
                _ => Err(body),
            })
        })
    }
}

pub(super) fn list_shards(topology: &Topology, secrets_dir: &Path) -> Result<Value, ClusterError> {
    let writer = first_writer(topology, secrets_dir)?;
    let response = http::get(&writer, PATH, LIST_TIMEOUT)?;
    match response.status {
        200 => response.json(&writer),
        _ => Err(ClusterError::Endpoint {
            endpoint: writer.to_string(),
            problem: String::from_utf8_lossy(&response.body).into_owned(),
        }),
    }
}

fn first_writer(topology: &Topology, secrets_dir: &Path) -> Result<Endpoint, ClusterError> {
    let (checker, tls) = HealthChecker::open(topology, secrets_dir)?;
    let mut candidates = topology.writer_candidates();
    let writer = candidates.find(|host| host.shard == 0 && checker.is_writer(host, &tls));
    let writer = writer.ok_or_else(|| ClusterError::Refused("shard 0 has no writer".to_owned()))?;
    Ok(checker.endpoint(writer, topology.ports.node, &tls))
}
