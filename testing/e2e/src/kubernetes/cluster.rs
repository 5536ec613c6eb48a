//! The Kubernetes test's cluster, as its operator and clients access it: deploys the topology and finds the
//! pod that holds each role.

use super::machine::Machine;
use crate::operator::Operator;
use crate::steady::{SteadyLoad, Workload};
use anyhow::{Context, Result, bail, ensure};
use serde_json::{Value, json};
use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::{Duration, Instant};
use tooling::process::{capture, run};

/// The clients' address: the topology's `virtual_ip` and the client port.
const SERVICE_ADDRESS: &str = "10.96.0.100:7410";
/// The user id in the image.
pub const IMAGE_UID: u32 = 65_532;
/// A busy machine is slow to start nine pods.
const TIMEOUT: Duration = Duration::from_secs(300);

/// A role that one pod holds at a time.
#[derive(Clone, Copy)]
pub enum LeaderRole {
    /// The ledger's writer.
    Writer,
    /// The PostgreSQL primary.
    Primary,
}

/// How a pod is terminated.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Termination {
    /// A graceful deletion.
    Deleted,
    /// The pod's processes are killed at once, as in a machine failure, and a new pod replaces it.
    Killed,
}

/// A host entry of the topology.
struct Host {
    name: String,
    address: String,
    roles: Vec<String>,
    disk_gb: Option<i64>,
}

pub struct Cluster<'a> {
    machine: &'a Machine,
    shanraq: &'a Path,
    namespace: &'a str,
    topology: String,
    hosts: Vec<Host>,
    folder: PathBuf,
    operator: Operator<'a>,
}

impl Host {
    fn from_toml(host: &toml::Value) -> Option<Self> {
        let text = |value: &toml::Value| value.as_str().map(str::to_owned);
        Some(Self {
            name: text(host.get("name")?)?,
            address: text(host.get("address")?)?,
            roles: host.get("roles")?.as_array()?.iter().filter_map(text).collect(),
            disk_gb: host.get("disk_gb").and_then(toml::Value::as_integer),
        })
    }
}

impl<'a> Cluster<'a> {
    pub fn new(machine: &'a Machine, shanraq: &'a Path, topology: String) -> Result<Self> {
        Self::in_namespace(machine, shanraq, "default", topology)
    }

    pub fn in_namespace(
        machine: &'a Machine,
        shanraq: &'a Path,
        namespace: &'a str,
        topology: String,
    ) -> Result<Self> {
        let table: toml::Table = topology.parse()?;
        let hosts = table["hosts"].as_array().context("the topology has no hosts")?;
        let hosts: Option<Vec<Host>> = hosts.iter().map(Host::from_toml).collect();
        let folder = Self::operator_directory(machine, namespace);
        Ok(Self {
            machine,
            shanraq,
            namespace,
            topology,
            hosts: hosts.context("a host lacks a name, an address or roles")?,
            operator: Operator {
                secrets: folder.join("secrets"),
                make_command: Box::new(|program| machine.command_inside(program)),
            },
            folder,
        })
    }

    /// The operator's directory, with `cluster.toml` and `secrets`.
    pub fn operator_directory(machine: &Machine, namespace: &str) -> PathBuf {
        machine.folder().join("clusters").join(namespace)
    }

    pub fn kubectl(&self) -> Command {
        let mut command = self.machine.kubectl();
        command.args(["--namespace", self.namespace]);
        command
    }

    pub fn topology(&self) -> &str {
        &self.topology
    }

    /// Renders the manifests as an operator would, and returns their directory.
    pub fn render(&self, topology: &str) -> Result<PathBuf> {
        fs::create_dir_all(&self.folder)?;
        fs::write(self.folder.join("cluster.toml"), topology)?;
        let mut render = tooling::binary::isolated(self.shanraq);
        render.args(["cluster", "render", "--packed", "--out", "rendered"]);
        run(render.current_dir(&self.folder))?;
        Ok(self.folder.join("rendered"))
    }

    /// Deploys the cluster, waits until it is healthy, and enables authentication in etcd.
    pub fn apply(&self, topology: &str, rendered: &Path) -> Result<()> {
        self.create_volumes()?;
        let started = Instant::now();
        capture(self.kubectl().args(["apply", "--filename"]).arg(rendered))?;
        self.wait_until_healthy()?;
        println!(
            "the cluster is healthy after {:.0} s",
            started.elapsed().as_secs_f64()
        );
        run(&mut self.rollout_command(topology, "apply")?)
    }

    /// Creates the persistent volumes, because this machine has no dynamic provisioner.
    pub fn create_volumes(&self) -> Result<()> {
        let mut volumes = Vec::new();
        for Host { name, disk_gb, .. } in &self.hosts {
            let Some(disk_gb) = disk_gb else { continue };
            let path = self.folder.join("volumes").join(name);
            fs::create_dir_all(&path)?;
            std::os::unix::fs::chown(&path, Some(IMAGE_UID), Some(IMAGE_UID))?;
            volumes.push(json!({
                "apiVersion": "v1",
                "kind": "PersistentVolume",
                "metadata": { "name": format!("{}-{name}", self.namespace) },
                "spec": {
                    "storageClassName": "trial",
                    "claimRef": { "namespace": self.namespace, "name": format!("data-{name}") },
                    "capacity": { "storage": format!("{disk_gb}Gi") },
                    "accessModes": ["ReadWriteOnce"],
                    "hostPath": { "path": path },
                },
            }));
        }
        self.machine.apply("volumes", &volumes)
    }

    /// Waits until all desired pods are ready and the cluster reports that it is healthy.
    pub fn wait_until_healthy(&self) -> Result<()> {
        self.retry(|| {
            for set in self.list("statefulsets")? {
                let ready = set["status"]["readyReplicas"].as_u64().unwrap_or(0);
                let (name, desired) = (&set["metadata"]["name"], &set["spec"]["replicas"]);
                ensure!(*desired == ready, "{name}: {ready} of {desired} pods are ready");
            }
            // A terminating pod still counts as ready.
            for pod in self.list("pods")? {
                let metadata = &pod["metadata"];
                ensure!(
                    metadata["deletionTimestamp"].is_null(),
                    "{} is terminating",
                    metadata["name"]
                );
            }
            let mut status = self.machine.command_inside(self.shanraq);
            status.args(["cluster", "status", "--topology"]);
            let output = status.arg(self.folder.join("cluster.toml")).output()?;
            ensure!(
                output.status.success(),
                "{}",
                String::from_utf8_lossy(&output.stdout)
            );
            Ok(())
        })
    }

    fn list(&self, kind: &str) -> Result<Vec<Value>> {
        Ok(serde_json::from_value(self.get(&[kind])?["items"].take())?)
    }

    fn get(&self, args: &[&str]) -> Result<Value> {
        let output = capture(self.kubectl().arg("get").args(args).args(["--output", "json"]))?;
        Ok(serde_json::from_str(&output)?)
    }

    pub fn terminate(&self, pod: &str, termination: Termination) -> Result<()> {
        let mut delete = self.kubectl();
        delete.args(["delete", "pod", pod, "--wait=false"]);
        if termination == Termination::Killed {
            let status = self.get(&["pod", pod])?["status"].take();
            for container in status["containerStatuses"].as_array().into_iter().flatten() {
                let id = container["containerID"].as_str().unwrap_or_default();
                let kill = [
                    "tasks",
                    "kill",
                    "--signal=KILL",
                    id.trim_start_matches("containerd://"),
                ];
                capture(self.machine.ctr().args(kill))?;
            }
            delete.args(["--grace-period=0", "--force"]);
        }
        capture(&mut delete).map(drop)
    }

    /// Changes the pods' template without `shanraq cluster`, as a plain `kubectl apply` does, and waits until
    /// Kubernetes has replaced them.
    pub fn rolling_restart(&self, set: &str) -> Result<()> {
        let set = format!("statefulset/{set}");
        capture(self.kubectl().args(["rollout", "restart", &set]))?;
        let status = ["rollout", "status", &set, "--timeout=600s"];
        capture(self.kubectl().args(status)).map(drop)
    }

    /// Like [`Self::rolling_restart`], for a StatefulSet with a quorum: Kubernetes must leave its pods alone,
    /// and `cluster apply` must replace all of them.
    pub fn restart_quorum_set(&self, set: &str) -> Result<()> {
        let running_pod_uids = || -> Result<BTreeSet<String>> {
            let pods = self
                .list("pods")?
                .into_iter()
                .map(|mut pod| pod["metadata"].take());
            let running = pods
                .filter(|it| it["ownerReferences"][0]["name"] == set && it["deletionTimestamp"].is_null());
            Ok(running.map(|it| it["uid"].to_string()).collect())
        };
        let previous_uids = running_pod_uids()?;
        capture(self.kubectl().args(["rollout", "restart", "statefulset", set]))?;
        self.retry(|| {
            let stateful_set = self.get(&["statefulset", set])?;
            let is_observed =
                stateful_set["status"]["observedGeneration"] == stateful_set["metadata"]["generation"];
            ensure!(is_observed, "Kubernetes has not observed the change to {set}");
            Ok(())
        })?;
        ensure!(
            running_pod_uids()? == previous_uids,
            "Kubernetes replaced a pod of {set} by itself"
        );
        let topology = fs::read_to_string(self.folder.join("cluster.toml"))?;
        run(&mut self.rollout_command(&topology, "apply --watch 3")?)?;
        ensure!(
            running_pod_uids()?.is_disjoint(&previous_uids),
            "`cluster apply` did not replace every pod of {set}"
        );
        Ok(())
    }

    /// Like [`Self::cluster_command`], for the commands that replace pods.
    pub fn rollout_command(&self, topology: &str, args: &str) -> Result<Command> {
        self.cluster_command(topology, &format!("{args} --namespace {}", self.namespace))
    }

    /// Writes the topology file and builds a `shanraq cluster` command with the given arguments.
    pub fn cluster_command(&self, topology: &str, args: &str) -> Result<Command> {
        let file = self.folder.join("cluster.toml");
        fs::write(&file, topology)?;
        let mut command = self.machine.command_with_kubectl(self.shanraq);
        command
            .arg("cluster")
            .args(args.split(' '))
            .arg("--topology")
            .arg(file);
        Ok(command)
    }

    /// Deletes the stored passwords, so that new ones are generated.
    pub fn delete_passwords(&self) -> Result<()> {
        let roles = [
            "owner",
            "writer",
            "projector",
            "reader",
            "fence",
            "replication",
            "rewind",
            "etcd-patroni",
        ];
        let delete = |role: &&str| fs::remove_file(self.operator.secrets.join(role));
        Ok(roles.iter().try_for_each(delete)?)
    }

    /// The images that the pods of all StatefulSets run.
    pub fn images(&self) -> Result<BTreeSet<String>> {
        let pods = self.list("pods")?;
        let set_pods = pods
            .iter()
            .filter(|pod| pod["metadata"]["ownerReferences"][0]["kind"] == "StatefulSet");
        let images = set_pods.filter_map(|pod| pod["spec"]["containers"][0]["image"].as_str());
        Ok(images.map(str::to_owned).collect())
    }

    /// Whether a StatefulSet with this name exists.
    pub fn has_stateful_set(&self, name: &str) -> Result<bool> {
        let sets = self.list("statefulsets")?;
        Ok(sets.iter().any(|set| set["metadata"]["name"] == name))
    }

    /// The name of the host that currently holds the role.
    pub fn find_leader(&self, role: LeaderRole) -> Result<String> {
        match role {
            LeaderRole::Writer => self.find_by_probe("node", "7400/readyz?role=writer"),
            LeaderRole::Primary => self.find_by_probe("postgres", "8008/primary"),
        }
    }

    /// Finds the host with `role` whose health endpoint returns success.
    fn find_by_probe(&self, role: &str, endpoint: &str) -> Result<String> {
        self.retry(|| {
            let succeeds = |host: &&Host| self.operator.get(&format!("{}:{endpoint}", host.address)).is_ok();
            let found = self.hosts_with(role).find(succeeds);
            Ok(found
                .with_context(|| format!("no {role} returns success for {endpoint}"))?
                .name
                .clone())
        })
    }

    fn hosts_with(&self, role: &str) -> impl Iterator<Item = &Host> {
        self.hosts
            .iter()
            .filter(move |host| host.roles.iter().any(|it| it == role))
    }

    /// Waits until exactly `count` readers are ready.
    pub fn wait_for_readers(&self, count: u64) -> Result<()> {
        self.retry(|| {
            let set = self.get(&["statefulset", "reader"])?;
            match set["status"]["readyReplicas"].as_u64().unwrap_or(0) {
                ready if ready == count => Ok(()),
                ready => bail!("{ready} readers are ready, not {count}"),
            }
        })
    }

    /// Waits until reads are evenly balanced across all nodes and readers.
    pub fn wait_until_reads_balanced(&self) -> Result<()> {
        let nodes = self.hosts_with("node").chain(self.hosts_with("reader"));
        let addresses: Vec<String> = nodes.map(|node| node.address.clone()).collect();
        self.operator.wait_until_reads_balanced(&addresses)
    }

    /// Waits until the writer reports that the archive holds every block that it has now.
    pub fn wait_until_archived(&self) -> Result<()> {
        let writer = self.find_leader(LeaderRole::Writer)?;
        let writer = self.hosts.iter().find(|host| host.name == writer);
        let metric = |name| {
            self.operator.metric(
                &writer.context("the writer is not in the topology")?.address,
                name,
            )
        };
        let height = self.retry(|| metric("shanraq_height"))?;
        self.retry(|| {
            let archived = metric("shanraq_archive_height")?;
            ensure!(archived >= height, "{archived} of {height} blocks are archived");
            Ok(())
        })
    }

    /// The trial balance of the ledger that the clients write to.
    pub fn trial_balance(&self) -> Result<Value> {
        let response = self.retry(|| {
            self.operator
                .get(&format!("{SERVICE_ADDRESS}/v1/ledgers/978/trial-balance"))
        })?;
        let mut balance: Value = serde_json::from_str(&response)?;
        // A restored ledger begins a new term, which adds a block.
        balance
            .as_object_mut()
            .context("the trial balance is not a JSON object")?
            .retain(|name, _| name != "height" && name != "timestamp");
        Ok(balance)
    }

    /// The current writer term.
    pub fn term(&self) -> Result<f64> {
        let node = self
            .hosts_with("node")
            .next()
            .context("the topology has no nodes")?;
        self.operator.term(&node.address)
    }

    /// Makes idle readers scale down immediately, instead of after the usual ten minutes.
    pub fn speed_up_scale_down(&self) -> Result<()> {
        let scale_down = json!({
            "stabilizationWindowSeconds": 15,
            "policies": [{ "type": "Pods", "value": 1, "periodSeconds": 15 }],
        });
        let advanced =
            json!({ "horizontalPodAutoscalerConfig": { "behavior": { "scaleDown": scale_down } } });
        let patch = json!({ "spec": { "cooldownPeriod": 30, "advanced": advanced } }).to_string();
        let patch_args = [
            "patch",
            "scaledobject",
            "reader",
            "--type=merge",
            "--patch",
            &patch,
        ];
        capture(self.kubectl().args(patch_args)).map(drop)
    }

    /// Prints the vertical autoscaler's recommended resource requests for each container.
    pub fn print_recommendations(&self) -> Result<()> {
        for autoscaler in self.list("verticalpodautoscalers")? {
            let name = &autoscaler["metadata"]["name"];
            let recommendations =
                autoscaler["status"]["recommendation"]["containerRecommendations"].as_array();
            for recommendation in
                recommendations.with_context(|| format!("there is no recommendation for {name}"))?
            {
                println!(
                    "{} of {name} should request {}",
                    recommendation["containerName"], recommendation["target"]
                );
            }
        }
        Ok(())
    }

    /// Starts clients that connect through the service.
    pub fn start_clients(&self, checks_binary: &Path, count: u16, workload: Workload) -> Result<SteadyLoad> {
        self.operator.start_clients(
            checks_binary,
            &format!("https://{SERVICE_ADDRESS}"),
            count,
            workload,
        )
    }

    /// Retries until `attempt` succeeds or the timeout expires.
    fn retry<T>(&self, mut attempt: impl FnMut() -> Result<T>) -> Result<T> {
        let deadline = Instant::now() + TIMEOUT;
        loop {
            match attempt() {
                // Each attempt starts `kubectl`, which competes with the pods for CPU.
                Err(_) if Instant::now() < deadline => std::thread::sleep(Duration::from_secs(1)),
                result => return result.with_context(|| format!("timed out after {} s", TIMEOUT.as_secs())),
            }
        }
    }
}
