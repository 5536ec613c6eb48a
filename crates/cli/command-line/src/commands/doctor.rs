//! `shanraq node doctor`: argument parsing and output. The checks are in the `rollout` crate.

use anyhow::Result;
use clap::Args;
use clap::builder::PossibleValuesParser;
use cli_client::admin_client::AdminClient;
use cli_client::grpc::RemoteArgs;
use connect::http::{self, HttpRequest};
use local_cluster::{LocalCluster, SupervisedHosts};
use rollout::doctor::{Check, ClusterDoctor, Finding, NodeDoctor, Outcome, version_warnings};
use rollout::http::HttpResponse;
use rollout::{HostManager, Systemd};
use serde_json::json;
use std::path::{Path, PathBuf};
use std::thread::JoinHandle;
use topology::{Secrets, Topology};

/// Check whether a running node or cluster is ready for production.
///
/// Changes nothing. Exits with 2 if a check fails, or if its result is unknown and not accepted.
#[derive(Debug, Args)]
pub struct DoctorArgs {
    /// Check the cluster with this `cluster.toml`, instead of the standalone node at --address. Also connects to
    /// each host over `ssh`, as root or as a user with `sudo`.
    #[arg(long, group = "cluster")]
    topology: Option<PathBuf>,
    /// Check the local cluster in this directory.
    #[arg(long, group = "cluster")]
    dir: Option<PathBuf>,
    /// Page every receiver of pages, once for each shard or region, and watch 30 seconds for failures.
    #[arg(long)]
    send_test_page: bool,
    /// The standalone node runs on this machine: also check its operating system and time synchronization.
    #[arg(long, conflicts_with_all = ["topology", "dir"])]
    local: bool,
    /// The data directory of the PostgreSQL server that holds a standalone node's SQL projection.
    #[arg(long, requires = "local", conflicts_with_all = ["topology", "dir"])]
    postgres_dir: Option<PathBuf>,
    /// Checks whose unknown results you have verified yourself, separated by commas. Their failures still count.
    #[arg(long, value_name = "CHECK", value_delimiter = ',', value_parser = check_names())]
    accept_unknown: Vec<String>,
    #[command(flatten)]
    remote: RemoteArgs,
}

fn check_names() -> PossibleValuesParser {
    PossibleValuesParser::new(Check::ALL.map(Check::as_str))
}

/// Runs the command. Returns false unless every finding has passed or is an accepted unknown.
pub fn run(args: &DoctorArgs) -> Result<bool> {
    let mut findings = if let Some(file) = &args.topology {
        check_cluster(
            args,
            &Topology::read(file)?,
            &Secrets::directory_for(file),
            &Systemd,
        )?
    } else if let Some(directory) = &args.dir {
        let cluster = LocalCluster::open(directory)?;
        let hosts = SupervisedHosts(cluster.directory().to_owned());
        check_cluster(args, cluster.topology(), &cluster.secrets_dir(), &hosts)?
    } else {
        check_node(args)?
    };
    findings.sort_by_key(|finding| finding.check);
    let blocking = findings
        .iter()
        .filter(|it| it.is_blocking(&args.accept_unknown))
        .count();
    if args.remote.json {
        let report =
            json!({ "ready": blocking == 0, "accepted_unknown": args.accept_unknown, "findings": findings });
        println!("{report}");
    } else {
        findings.iter().for_each(print_finding);
        match blocking {
            0 => println!("ready"),
            _ => println!(
                "not ready: {blocking} of {} findings need attention",
                findings.len()
            ),
        }
    }
    Ok(blocking == 0)
}

fn check_cluster(
    args: &DoctorArgs,
    topology: &Topology,
    secrets_dir: &Path,
    host_manager: &dyn HostManager,
) -> Result<Vec<Finding>> {
    eprintln!("checking {} hosts", topology.hosts.len());
    let doctor = ClusterDoctor {
        topology,
        secrets_dir,
        host_manager,
        sends_test_page: args.send_test_page,
        month: &current_month(),
    };
    Ok(doctor.run()?)
}

fn check_node(args: &DoctorArgs) -> Result<Vec<Finding>> {
    anyhow::ensure!(
        !args.send_test_page,
        "--send-test-page needs a cluster; add --topology or --dir"
    );
    let (address, options) = AdminClient::new(&args.remote)?.into_parts();
    let get = |shard: Option<u32>, path: &str| -> Result<HttpResponse, String> {
        let response = match shard.map(|shard| shard.to_string()) {
            Some(shard) => {
                http::send_with_header(&address, path, HttpRequest::Get, (wire::SHARD, &shard), &options)
            }
            None => http::send(&address, path, HttpRequest::Get, &options),
        };
        let response = response.map_err(|error| format!("no response from a node at {address}: {error}"))?;
        Ok(HttpResponse {
            status: response.status,
            body: response.body,
        })
    };
    let doctor = NodeDoctor {
        get: &get,
        is_local: args.local,
        postgres_dir: args.postgres_dir.as_deref(),
        month: &current_month(),
    };
    Ok(doctor.run())
}

fn print_finding(finding: &Finding) {
    let label = format!("{:<18} {}", finding.check.as_str(), finding.subject);
    match &finding.outcome {
        Outcome::Pass { detail } => println!("pass     {label}: {detail}"),
        Outcome::Fail { detail, remedy } => println!("FAIL     {label}: {detail}\n{:28}{remedy}", ""),
        Outcome::Unknown { detail, remedy } => println!("unknown  {label}: {detail}\n{:28}{remedy}", ""),
    }
}

/// Looks for unsupported versions in the background, so that `cluster status` waits for a lost host only once.
pub fn spawn_version_check(topology: Topology, secrets_dir: PathBuf) -> JoinHandle<Vec<String>> {
    std::thread::spawn(move || version_warnings(&topology, &secrets_dir, &current_month()))
}

fn current_month() -> String {
    jiff::Timestamp::now().strftime("%Y-%m").to_string()
}
