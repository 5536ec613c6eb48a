//! `shanraq cluster activate`: activates the latest rules version, after checking that every service that
//! reads the journal supports it.

use crate::commands::etcd_connection::operator_tls;
use anyhow::{Context, Result, bail, ensure};
use clap::Args;
use connect::Address;
use connect::http::{self, HttpRequest, Options};
use local_cluster::LocalCluster;
use rollout::operator_token;
use runtime::tls_config::TlsArgs;
use serde_json::Value;
use std::path::{Path, PathBuf};
use std::time::Duration;
use topology::{Role, Topology, host_port};

/// Timeout for a node or projection to respond, and for the writer to commit the block.
const TIMEOUT: Duration = Duration::from_secs(10);
const PROJECTION_RULES_METRIC: &str = "shanraq_projection_rules_known ";

/// Selects the cluster.
#[derive(Debug, Args)]
pub struct ActivateArgs {
    /// The directory of a local cluster.
    #[arg(long, default_value = "/var/lib/shanraq/cluster")]
    dir: PathBuf,
    /// The topology file of a cluster on dedicated hosts. Overrides --dir.
    #[arg(long)]
    topology: Option<PathBuf>,
    #[command(flatten)]
    tls: TlsArgs,
}

/// Checks every node and projection, then has the writer activate the latest rules that this binary supports.
pub fn run(args: &ActivateArgs) -> Result<()> {
    let (topology, base_dir) = match &args.topology {
        Some(file) => (Topology::read(file)?, file.parent().unwrap_or(Path::new(""))),
        None => (
            LocalCluster::open(&args.dir)?.topology().clone(),
            args.dir.as_path(),
        ),
    };
    rollout::credentials::require_key_provider(&base_dir.join("secrets"))?;
    let options = Options {
        tls: operator_tls(&args.tls, &topology, base_dir)?,
        token: operator_token(&base_dir.join("secrets")),
        ..Options::new(TIMEOUT)
    };
    let target_version = ledger::RULES_VERSION;
    let mut problems = Vec::new();
    let mut check = |service: String, supported_version: Result<u64>| match supported_version {
        Ok(supported_version) if supported_version >= u64::from(target_version) => {}
        Ok(supported_version) => problems.push(format!(
            "{service} only supports rules up to version {supported_version}: upgrade it"
        )),
        Err(error) => problems.push(format!("{service} did not report its rules version: {error:#}")),
    };
    let mut node_addresses = std::collections::BTreeMap::new();
    for host in &topology.hosts {
        if host.has(Role::Node) {
            let address = host_port(host, topology.ports.node);
            let supported_version = node_rules_version(&address, &options);
            // An autoscaled node that is not running will start with the same version as the others.
            if supported_version.is_ok() || !topology.is_autoscaled(host) {
                check(format!("the node on {}", host.name.0), supported_version);
                node_addresses.entry(host.shard).or_insert(address);
            }
        }
        if topology.runs_projection(host) {
            let address = host_port(host, topology.ports.projection);
            let service = format!("the projection on {}", host.name.0);
            check(service, projection_rules_version(&address, &options));
        }
    }
    if !problems.is_empty() {
        bail!("nothing was changed: {}", problems.join("; "));
    }
    ensure!(!node_addresses.is_empty(), "the topology has no nodes");
    let (path, mut status) = (format!("/cluster/activate?version={target_version}"), Value::Null);
    // Shard 0 goes last, because the others apply what it sends them.
    for node in node_addresses.values().rev() {
        status = fetch_json(node, &path, HttpRequest::Post(""), &options)?;
    }
    println!("rules version {} is active", status["rules_version"]);
    Ok(())
}

fn node_rules_version(address: &str, options: &Options) -> Result<u64> {
    let status = fetch_json(address, "/status", HttpRequest::Get, options)?;
    status["rules_known"]
        .as_u64()
        .context("its status lacks rules_known")
}

fn projection_rules_version(address: &str, options: &Options) -> Result<u64> {
    let text = fetch(address, "/metrics", HttpRequest::Get, options)?;
    let text = String::from_utf8_lossy(&text);
    let line = text
        .lines()
        .find_map(|line| line.strip_prefix(PROJECTION_RULES_METRIC));
    Ok(line.context("its metrics lack the version")?.parse()?)
}

fn fetch_json(address: &str, path: &str, request: HttpRequest<'_>, options: &Options) -> Result<Value> {
    serde_json::from_slice(&fetch(address, path, request, options)?).context("the response is not JSON")
}

fn fetch(address: &str, path: &str, request: HttpRequest<'_>, options: &Options) -> Result<Vec<u8>> {
    let to = Address::parse("address", address)?;
    let response = http::send(&to, path, request, options)?;
    let body = String::from_utf8_lossy(&response.body);
    ensure!(
        response.status == 200,
        "{address} returned HTTP {}: {body}",
        response.status
    );
    Ok(response.body)
}
