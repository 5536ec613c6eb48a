//! Tests the Helm chart. Each scenario gets a new Kubernetes with an empty namespace.

mod adoption;
mod archive_access;
mod autoscaling;
mod cards;
mod external;
mod failover;
mod gitops;
mod lifecycle;
mod overload;
mod platform;
mod previous_release;
mod provisioner;
mod reference;
mod reference_restore;
mod restore;
mod shards;

use super::machine::{ADDRESS, Machine};
use super::programs::{MICROMAMBA_REQUIRED, helm_binary};
use crate::operator::Operator;
use crate::steady::{SteadyLoad, Workload};
use crate::suite::{SETTLE_PERIOD, TestBinaries, WRITE_CLIENTS, recreate_directory};
use anyhow::{Context, Result, ensure};
use serde_json::{Value, json};
use std::collections::BTreeSet;
use std::fs::File;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Instant;
use tooling::process::{capture, workspace_root};
use tooling::{conda, earlier_release};

const NAMESPACE: &str = "ledger";
/// The image that the chart's default values name.
const DEFAULT_IMAGE: &str = "localhost/shanraq-postgres:0.6.0";
/// Another tag of the same image, which exercises the same upgrade sequence.
const NEXT_IMAGE: &str = "localhost/shanraq-postgres:next";
/// The image with the binary of an earlier release.
const OLD_IMAGE: &str = "localhost/shanraq-postgres:old";
/// The trial balance of the ledger in which the clients book.
const TRIAL_BALANCE: &str = "/v1/ledgers/978/trial-balance";
const SHORT_WATCH: &str = "--set=rollout.watchSeconds=3";
/// The smallest cluster, of which two fit on the machine. Further values may follow after a comma.
const SMALL: &str = "--set=rollout.watchSeconds=1,rollout.timeoutSeconds=240,etcd.cpuMillicores=50,etcd.memoryMi=256,\
    postgres.cpuMillicores=100,postgres.memoryMi=768,postgres.storage.sizeGi=4,\
    node.replicas=2,node.cpuMillicores=100,node.memoryMi=512,node.storage.sizeGi=8";

#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum)]
pub enum Scenario {
    /// Install, upgrade, roll back and reinstall.
    Lifecycle,
    /// Delete and kill the pods of the writer and the primary.
    Failover,
    /// Replace lost volumes, and revert an upgrade without pruning.
    Volumes,
    /// Rotate the passwords and the data key, with a killed job and a revert.
    Rotation,
    /// With every control on, add a shard, upgrade, roll back, delete the namespace and restore.
    Restore,
    /// Replace the archive's access key, and then archive by web identity.
    ArchiveAccess,
    /// Take over a cluster from the rendered manifests of release 0.5.0.
    Adoption,
    /// Promote the standbys of an external PostgreSQL.
    External,
    /// Tokenize a card with the card vault's chart.
    Cards,
    /// Scale the readers by the load, and read the vertical autoscaler's recommendations.
    Autoscaling,
    /// Scale the readers by the planner, through a load ramp.
    Ramp,
    /// Offer twice the capacity in real payments.
    Overload,
    /// Upgrade the previous release in place, roll it back, and move it to PostgreSQL 17.
    PreviousRelease,
    /// Upgrade from the chart of release 0.4.0, and add the pooler, log shipping and autoscaling.
    Platform,
    /// The first part of `cargo xtask reference`: a lost region and an upgrade. It runs only when it is named.
    Reference,
    /// Its second part: a key rotation, a restore and a replay. It runs only when it is named.
    ReferenceRestore,
}

#[derive(Clone)]
struct Release<'a> {
    machine: &'a Machine,
    binaries: &'a TestBinaries,
    helm: PathBuf,
    chart: PathBuf,
    namespace: &'static str,
    /// The operator's directory, with `cluster.toml` and `secrets`.
    folder: PathBuf,
}

/// The scenarios of `cargo xtask reference`.
pub const REFERENCE_SCENARIOS: [Scenario; 2] = [Scenario::Reference, Scenario::ReferenceRestore];

/// Runs a scenario. Fails if a step fails, a request fails or data is lost.
pub fn run(
    machine: &Machine,
    binaries: &TestBinaries,
    image: &str,
    scenario: Scenario,
    old_binary: Option<&Path>,
) -> Result<()> {
    capture(
        machine
            .ctr()
            .args(["images", "tag", image, DEFAULT_IMAGE, NEXT_IMAGE]),
    )?;
    let release = Release {
        machine,
        binaries,
        helm: helm_binary()?.context(MICROMAMBA_REQUIRED)?,
        chart: workspace_root().join("deploy/helm/shanraq"),
        namespace: NAMESPACE,
        folder: machine.folder().join("operator"),
    };
    release.prepare_namespace()?;
    let binary_of =
        |commit: &str| old_binary.map_or_else(|| earlier_release::binary(commit), |it| Ok(it.to_owned()));
    let result = provisioner::provide_during(machine, || match scenario {
        Scenario::Lifecycle => lifecycle::run(&release),
        Scenario::Volumes => gitops::lose_volumes_and_revert(&release),
        Scenario::Rotation => gitops::rotate(&release),
        Scenario::Reference => reference::run(&release),
        Scenario::ReferenceRestore => reference_restore::run(&release),
        Scenario::Platform => platform::run(&release),
        Scenario::Restore => restore::run(&release),
        Scenario::Adoption => adoption::run(&release, image, &binary_of(adoption::COMMIT)?),
        Scenario::Failover => failover::run(&release),
        Scenario::ArchiveAccess => archive_access::run(&release),
        Scenario::External => external::run(&release),
        Scenario::Cards => cards::tokenize_a_card(&release),
        Scenario::Overload => overload::run(&release),
        Scenario::Autoscaling => autoscaling::follow_the_load(&release),
        Scenario::Ramp => autoscaling::follow_the_planner(&release),
        Scenario::PreviousRelease => {
            previous_release::run(&release, &binary_of(earlier_release::LAST_RELEASE)?)
        }
    });
    result.with_context(|| format!("the scenario {scenario:?} failed"))
}

/// Starts Vault on the machine, and stores a token for its transit key and key store in a Secret. Returns Helm's
/// option for the transit key.
fn start_vault(release: &Release) -> Result<String> {
    const SETUP: &str = r#"export VAULT_ADDR=$2 VAULT_CACERT=vault-ca.pem
cd "$HOME" && "$1" status && { "$1" read sys/mounts/transit || "$1" secrets enable transit; } &&
"$1" write -f transit/keys/ledger &&
{ "$1" read sys/mounts/account-keys || "$1" secrets enable -path=account-keys kv-v2; } &&
echo 'path "transit/+/ledger" { capabilities = ["update"] }
path "account-keys/*" { capabilities = ["create", "read", "update"] }' | "$1" policy write ledger - &&
"$1" token create -policy ledger -field token > token"#;
    let (machine, folder) = (release.machine, release.machine.folder().join("vault"));
    recreate_directory(&folder)?;
    let program = conda::VAULT
        .bin_directory()?
        .context(MICROMAMBA_REQUIRED)?
        .join("vault");
    let mut server = machine.command_inside(&program);
    server
        .env("HOME", &folder)
        .args(["server", "-dev-tls", "-dev-tls-cert-dir"])
        .arg(&folder);
    server.args([
        format!("-dev-listen-address={ADDRESS}:8200"),
        format!("-dev-tls-san={ADDRESS}"),
    ]);
    machine.spawn("vault", server)?;
    let url = format!("https://{ADDRESS}:8200");
    machine.wait_until("Vault", || {
        let mut shell = machine.command_inside("sh");
        shell.env("HOME", &folder).env("NO_PROXY", ADDRESS);
        capture(shell.args(["-c", SETUP, "sh"]).arg(&program).arg(&url)).map(drop)
    })?;
    create_vault_secret(release)?;
    Ok(format!(
        "--set=keyProvider.vault.address={url},keyProvider.vault.secret=vault,keyProvider.vault.privateCa=true"
    ))
}

fn create_vault_secret(release: &Release) -> Result<()> {
    let folder = release.machine.folder().join("vault");
    let folder = folder.display();
    release.kubectl(&format!(
        "create secret generic vault --from-file={folder}/token --from-file=authorities.pem={folder}/vault-ca.pem"
    ))?;
    Ok(())
}

impl Release<'_> {
    /// Creates the namespace, with the restricted Pod Security Standard.
    fn prepare_namespace(&self) -> Result<()> {
        let labels = json!({ "pod-security.kubernetes.io/enforce": "restricted" });
        let metadata = json!({ "name": self.namespace, "labels": labels });
        self.machine.apply(
            "namespace",
            &[json!({ "apiVersion": "v1", "kind": "Namespace", "metadata": metadata })],
        )
    }

    fn in_new_namespace(&self, namespace: &'static str) -> Result<Self> {
        let release = Self {
            namespace,
            folder: self.machine.folder().join(namespace),
            ..self.clone()
        };
        release.prepare_namespace()?;
        Ok(release)
    }

    /// The same release with the chart of an earlier commit.
    fn with_chart_of(&self, commit: &str) -> Result<Self> {
        let folder = self.machine.folder();
        let mut export = Command::new("git");
        export
            .args(["archive", "--output"])
            .arg(folder.join("old.tar"))
            .args([commit, "deploy"]);
        capture(export.current_dir(workspace_root()))?;
        capture(
            Command::new("tar")
                .args(["--extract", "--file=old.tar"])
                .current_dir(folder),
        )?;
        Ok(Self {
            chart: folder.join("deploy/helm/shanraq"),
            ..self.clone()
        })
    }

    /// Unpacks the keys, and starts clients that book transfers.
    fn start_writers(&self) -> Result<SteadyLoad> {
        self.unpack_keys()?;
        let mut clients = self.start_clients(WRITE_CLIENTS, Workload::Write)?;
        clients.report("baseline", SETTLE_PERIOD)?;
        Ok(clients)
    }

    fn start_clients(&self, count: u16, workload: Workload) -> Result<SteadyLoad> {
        let address = format!("https://{}", self.api_address()?);
        self.operator()
            .start_clients(&self.binaries.checks, &address, count, workload)
    }

    /// Waits until every pod is ready and the cluster is healthy, and returns its status.
    fn wait_until_healthy(&self) -> Result<Value> {
        let mut status = Value::Null;
        self.machine.wait_until("the cluster is healthy", || {
            self.kubectl(
                "wait pods --selector=controller-revision-hash --for=condition=Ready --timeout=20s",
            )?;
            status = self.require_healthy()?;
            Ok(())
        })?;
        Ok(status)
    }

    /// Returns the cluster's status.
    fn require_healthy(&self) -> Result<Value> {
        let mut command = self.machine.command_inside(&self.binaries.shanraq);
        command.args(["cluster", "status", "--json", "--topology"]);
        let output = command.arg(self.folder.join("cluster.toml")).output()?;
        let status: Value = serde_json::from_slice(&output.stdout)
            .with_context(|| format!("there is no status: {}", String::from_utf8_lossy(&output.stderr)))?;
        ensure!(
            status["healthy"] == true,
            "the cluster is not healthy: {}",
            status["problems"]
        );
        Ok(status)
    }

    fn totals(&self) -> Result<Value> {
        let text = self
            .operator()
            .get(&format!("{}{TRIAL_BALANCE}", self.api_address()?))?;
        let totals = serde_json::from_str::<Value>(&text)?["totals"].take();
        ensure!(totals.is_object(), "the trial balance has no totals");
        Ok(totals)
    }

    fn helm_command(&self) -> Command {
        let mut command = self.machine.command_with_kubectl(&self.helm);
        command.args(["--namespace", self.namespace]);
        command
    }

    /// Runs `install`, `upgrade` or `rollback` as the manual says, and prints how long it took.
    fn helm(&self, line: &str) -> Result<()> {
        let (mut command, mut words, started) = (self.helm_command(), line.split(' '), Instant::now());
        let verb = words.next().unwrap_or_default();
        command.args([verb, "shanraq"]);
        if verb != "rollback" {
            command.arg(&self.chart);
        }
        capture(
            command
                .args(words)
                .args(["--wait", "--wait-for-jobs", "--timeout=15m"]),
        )
        .with_context(|| {
            let logs = "logs --tail=20 --ignore-errors --selector=batch.kubernetes.io/job-name";
            format!("the jobs logged:\n{}", self.kubectl(logs).unwrap_or_default())
        })?;
        println!("helm {line}: done after {:.0} s", started.elapsed().as_secs_f64());
        Ok(())
    }

    /// Helm leaves such a rollback pending, and accepts no upgrade until it has rolled back to the deployed revision.
    fn clear_refused_rollback(&self) -> Result<()> {
        let history = capture(self.helm_command().args(["history", "shanraq", "--output=json"]))?;
        let history: Vec<Value> = serde_json::from_str(&history)?;
        let deployed = history.iter().rfind(|it| it["status"] == "deployed");
        self.helm(&format!(
            "rollback {}",
            deployed.context("no revision is deployed")?["revision"]
        ))
    }

    /// Checks that Helm fails, and that the log of the job of this kind gives the cause.
    fn expect_failure(&self, line: &str, job: &str, cause: &str) -> Result<()> {
        ensure!(self.helm(line).is_err(), "helm {line} succeeded");
        let log = self.kubectl(&format!("logs --selector=app.kubernetes.io/component={job}"))?;
        let found = log.lines().find(|line| line.contains(cause));
        println!(
            "helm {line}: {}",
            found.with_context(|| format!("the {job} job does not say {cause:?}: {log}"))?
        );
        Ok(())
    }

    fn kubectl_command(&self, line: &str) -> Command {
        let mut command = self.machine.kubectl();
        command
            .args(["--namespace", self.namespace])
            .args(line.split(' '));
        command
    }

    fn kubectl(&self, line: &str) -> Result<String> {
        capture(&mut self.kubectl_command(line))
    }

    /// The wait of `kubectl delete` can hang when a successor takes the pod's name, so this compares UIDs.
    fn delete_pods(&self, pods: &str, options: &[&str]) -> Result<()> {
        let uids = |selection: &str| {
            self.kubectl(&format!(
                "get {selection} --no-headers --output=custom-columns=UID:.metadata.uid"
            ))
        };
        let former = uids(pods)?;
        let mut delete = self.kubectl_command(&format!("delete {pods} --wait=false"));
        capture(delete.args(options))?;
        self.machine.wait_until("the deleted pods are gone", || {
            ensure!(
                !uids("pods")?.split_whitespace().any(|uid| former.contains(uid)),
                "one is left"
            );
            Ok(())
        })
    }

    /// The values of one field in the pods of the StatefulSets.
    fn pod_fields(&self, pointer: &str) -> Result<BTreeSet<String>> {
        let pods: Value = serde_json::from_str(
            &self.kubectl("get pods --selector=controller-revision-hash --output=json")?,
        )?;
        let pods = pods["items"].as_array().into_iter().flatten();
        Ok(pods
            .filter_map(|pod| Some(pod.pointer(pointer)?.as_str()?.to_owned()))
            .collect())
    }

    fn service_address(&self, name: &str) -> Result<String> {
        self.kubectl(&format!(
            "get service {name} --output=jsonpath={{.spec.clusterIP}}"
        ))
    }

    fn api_address(&self) -> Result<String> {
        Ok(format!("{}:7410", self.service_address("shanraq")?))
    }

    /// Saves and unpacks the keys as the manual says, and checks the cluster's health with them.
    fn unpack_keys(&self) -> Result<()> {
        recreate_directory(&self.folder)?;
        let keys = self.folder.join("keys.json");
        super::machine::write_private(&keys, &self.kubectl("get secret shanraq-keys --output=json")?)?;
        let mut unpack = tooling::binary::isolated(&self.binaries.shanraq);
        unpack
            .args(["cluster", "helm", "unpack", "--out"])
            .arg(&self.folder);
        ensure!(
            unpack.stdin(File::open(keys)?).status()?.success(),
            "the keys cannot be unpacked"
        );
        self.require_healthy().map(drop)
    }

    fn operator(&self) -> Operator<'_> {
        Operator {
            secrets: self.folder.join("secrets"),
            make_command: Box::new(|program| self.machine.command_inside(program)),
        }
    }

    /// Checks that the API wants a key, and that etcd wants a user even from a client with a certificate.
    fn check_authentication(&self) -> Result<()> {
        let files = self.folder.join("secrets/pki/issued/patroni/postgres-0");
        let request = |args: &[&str]| {
            let mut curl = self.machine.command_inside("curl");
            curl.args(["--silent", "--noproxy", "*", "--write-out", "%{http_code}"]);
            for (option, file) in [
                ("--cacert", "authorities.pem"),
                ("--cert", "certificate.pem"),
                ("--key", "key.pem"),
            ] {
                curl.arg(option).arg(files.join(file));
            }
            capture(curl.args(args))
        };
        let response = request(&[&format!("https://{}{TRIAL_BALANCE}", self.api_address()?)])?;
        ensure!(
            response.ends_with("401"),
            "the API answers without a key: {response}"
        );
        let url = format!("https://{}:2379/v3/kv/range", self.service_address("etcd-0")?);
        let response = request(&[&url, "--data", r#"{"key":"Lw=="}"#])?;
        ensure!(
            response.contains("user name is empty"),
            "etcd answers without a user: {response}"
        );
        Ok(())
    }
}
