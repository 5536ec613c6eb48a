//! `shanraq node keys`: argument parsing and output for managing data keys. The work is done in the `key-rotation`
//! crate.

use crate::commands::keys_provider::ProviderArgs;
use anyhow::{Context, Result, ensure};
use clap::{ArgGroup, Args, Subcommand};
use cli_client::admin_client::AdminClient;
use cli_client::grpc::RemoteArgs;
use connect::Token;
use key_rotation::{Cluster, Deployment, DeploymentStatus, KeyChange, Standalone};
use local_cluster::{LocalCluster, SupervisedHosts};
use rollout::Systemd;
use rollout::http::Endpoint;
use serde_json::{Value, json};
use std::path::{Path, PathBuf};
use std::time::Duration;
use storage::{KeyFile, KeyState, StoredKey};
use topology::{Secrets, Topology};

const BUNDLE_ADVICE: &str = "upload a new bundle with `shanraq backup bundle` or `shanraq cluster bundle`";

/// Rotate, rewrap and inspect the data keys that encrypt the ledger.
///
/// For API keys, see `shanraq access key`.
#[derive(Debug, Args)]
pub struct KeysArgs {
    #[command(flatten)]
    remote: RemoteArgs,
    #[command(subcommand)]
    action: Action,
}

#[derive(Debug, Subcommand)]
enum Action {
    /// Show the data keys, their provider, and whether every process has loaded them.
    ///
    /// Exits with 2 if one has not, or if the provider cannot be used.
    Status(LedgerArgs),
    /// Encrypt new data with a new key, and mark the earlier keys decrypt-only, without downtime.
    ///
    /// Run the command again to resume after an interruption. Afterwards, upload a new recovery bundle.
    Rotate {
        #[command(flatten)]
        ledger: LedgerArgs,
        /// Stop once every process has the new key, so that it can be backed up before it is used.
        #[arg(long)]
        stage_only: bool,
    },
    /// Protect the same data keys with another provider, or with the newest version of the provider's key.
    Rewrap {
        #[command(flatten)]
        ledger: LedgerArgs,
        #[command(flatten)]
        provider: Box<ProviderArgs>,
    },
}

/// Selects the key file and the processes that read it.
#[derive(Debug, Args)]
#[command(group(ArgGroup::new("ledger").required(true)))]
struct LedgerArgs {
    /// The key file of a standalone node, which is reached at --address.
    #[arg(long, value_name = "FILE", group = "ledger")]
    key_file: Option<PathBuf>,
    /// The directory of a local cluster, or the data directory of a standalone node.
    #[arg(long, group = "ledger")]
    dir: Option<PathBuf>,
    /// The `cluster.toml` of a cluster on dedicated hosts, with `secrets` next to it.
    #[arg(long, group = "ledger")]
    topology: Option<PathBuf>,
    /// The metrics address of a projection that reads a standalone node's key file. Can be repeated.
    #[arg(long, value_name = "ADDRESS", conflicts_with_all = ["topology", "offline"])]
    projection: Vec<String>,
    /// Use only the key file and contact no process, because the ledger is stopped.
    #[arg(long)]
    offline: bool,
    /// Seconds to wait for a standalone node at each step.
    #[arg(long, default_value_t = 120, value_parser = clap::value_parser!(u64).range(1..=3_600))]
    within_seconds: u64,
}

/// Runs the command. Returns false if the status shows a problem.
pub fn run(args: &KeysArgs) -> Result<bool> {
    let (Action::Status(ledger) | Action::Rotate { ledger, .. } | Action::Rewrap { ledger, .. }) =
        &args.action;
    let run_cluster = |topology: &Topology, secrets_dir: &Path, host_manager: &dyn rollout::HostManager| {
        if !ledger.offline && !matches!(args.action, Action::Status(_)) {
            topology.require_no_pods()?;
        }
        let cluster = Cluster {
            topology,
            secrets_dir,
            host_manager,
        };
        match ledger.offline {
            true => run_action(args, ledger, &standalone(args, ledger, cluster.key_file())?),
            false => run_action(args, ledger, &cluster),
        }
    };
    match (&ledger.topology, &ledger.dir, &ledger.key_file) {
        (Some(path), ..) => run_cluster(&Topology::read(path)?, &Secrets::directory_for(path), &Systemd),
        (_, Some(directory), _) if directory.join("cluster.toml").exists() => {
            ensure!(
                ledger.projection.is_empty(),
                "--projection: a cluster knows its projections"
            );
            let cluster = LocalCluster::open(directory)?;
            let hosts = SupervisedHosts(cluster.directory().to_owned());
            run_cluster(cluster.topology(), &cluster.secrets_dir(), &hosts)
        }
        (_, directory, key_file) => {
            let key_file = key_file
                .clone()
                .or_else(|| Some(directory.as_ref()?.join("keys")));
            let key_file = key_file.context("--key-file: is missing")?;
            let option = if directory.is_some() {
                "--dir"
            } else {
                "--key-file"
            };
            ensure!(
                key_file.exists(),
                "{option}: {} does not exist",
                key_file.display()
            );
            run_action(args, ledger, &standalone(args, ledger, key_file)?)
        }
    }
}

fn standalone(args: &KeysArgs, ledger: &LedgerArgs, key_file: PathBuf) -> Result<Standalone> {
    let endpoint = |option: &str, address: &String| -> Result<Endpoint> {
        let remote = RemoteArgs {
            address: address.clone(),
            ..args.remote.clone()
        };
        let client = AdminClient::unauthenticated(&remote).with_context(|| format!("{option} {address}"))?;
        ensure!(
            client.is_private_connection(&remote),
            "{option}: refusing to connect in plaintext to {address}; use https:// with --ca-file"
        );
        let (address, options) = client.into_parts();
        let (tls, token) = (options.tls, Token::None);
        Ok(Endpoint { address, tls, token })
    };
    let node = (!ledger.offline).then(|| endpoint("--address", &args.remote.address));
    let projections = ledger
        .projection
        .iter()
        .map(|address| endpoint("--projection", address));
    Ok(Standalone {
        key_file,
        node: node.transpose()?,
        projections: projections.collect::<Result<_>>()?,
    })
}

fn run_action(args: &KeysArgs, ledger: &LedgerArgs, deployment: &dyn Deployment) -> Result<bool> {
    let (is_json, timeout) = (args.remote.json, Duration::from_secs(ledger.within_seconds));
    let mut print_step = |step: &str| eprintln!("{step}");
    match &args.action {
        Action::Status(_) => {
            let status = key_rotation::status(deployment)?;
            print_status(&status, is_json);
            return Ok(status.is_healthy());
        }
        Action::Rotate { stage_only, .. } => {
            let mut change = KeyChange::begin(deployment, timeout, &mut print_step)?;
            let outcome = change.rotate(*stage_only)?;
            let details = json!({ "new_key": outcome.key.0, "resumed": outcome.was_resumed });
            print_file(change.file(), details, is_json);
            if outcome.was_resumed {
                eprintln!("continued the unfinished rotation to data key {}", outcome.key.0);
            }
            eprintln!(
                "copies of the key file and recovery bundles from before this rotation lack data key {}; \
                 update the copies, and {BUNDLE_ADVICE}",
                outcome.key.0
            );
        }
        Action::Rewrap { provider, .. } => {
            let provider = provider.settings()?;
            let mut change = KeyChange::begin(deployment, timeout, &mut print_step)?;
            change.rewrap(provider)?;
            print_file(change.file(), json!({}), is_json);
        }
    }
    Ok(true)
}

/// Prints a key file without its key material. JSON output also has the fields of `details`.
fn print_file(file: &KeyFile, mut details: Value, is_json: bool) {
    let is_rotating = file.is_rotating || file.keys_in(KeyState::Staged).next().is_some();
    if is_json {
        let key_json = |key: &StoredKey| json!({ "id": key.id.0, "state": key.state.as_str(), "fingerprint": key.fingerprint });
        details["provider"] = json!(file.provider.name);
        details["settings"] = json!(file.provider.values);
        details["keys"] = file.keys.iter().map(key_json).collect();
        details["rotating"] = json!(is_rotating);
        return println!("{details:#}");
    }
    println!("provider: {}", file.provider.name);
    for (name, value) in &file.provider.values {
        println!("  {name}: {value}");
    }
    for key in &file.keys {
        println!(
            "key {}: {:<12}  {}",
            key.id.0,
            key.state.as_str(),
            key.fingerprint
        );
    }
    if is_rotating {
        println!("a rotation is unfinished; `shanraq node keys rotate` continues it");
    }
}

fn print_status(status: &DeploymentStatus, is_json: bool) {
    let processes = status.processes.iter().map(|process| {
        let current_key = process.current_key.map(|id| id.0);
        json!({ "name": process.name, "current_key": current_key, "problem": process.problem })
    });
    let missing_keys = status.keys_missing_from_bundle();
    let details = json!({
        "healthy": status.is_healthy(),
        "provider_error": status.provider_error.as_ref().map(ToString::to_string),
        "processes": processes.collect::<Value>(),
        "keys_missing_from_bundle": missing_keys,
    });
    print_file(&status.file, details, is_json);
    if is_json {
        return;
    }
    if let Some(error) = &status.provider_error {
        println!("{error}");
    }
    for process in &status.processes {
        let state = process.problem.as_deref().unwrap_or("has loaded the key file");
        println!("{} {state}", process.name);
    }
    if missing_keys > 0 {
        println!("{missing_keys} of these keys are not in the newest recovery bundle; {BUNDLE_ADVICE}");
    }
}
