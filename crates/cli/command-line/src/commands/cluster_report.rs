//! `shanraq cluster report`: fetches the failover reports from the nodes and prints them.

use crate::commands::etcd_connection::operator_tls;
use anyhow::{Context, Result, bail};
use clap::Args;
use connect::{Token, grpc};
use local_cluster::LocalCluster;
use rollout::operator_token;
use runtime::tls_config::TlsArgs;
use serde_json::Value;
use std::collections::BTreeMap;
use std::path::PathBuf;
use std::time::Duration;
use topology::{Role, host_port};
use wire::members::ReportsRequest;
use wire::members::members_client::MembersClient;

/// Timeout for each node's response.
const TIMEOUT: Duration = Duration::from_secs(2);

/// Selects the cluster and the output format.
#[derive(Debug, Args)]
pub struct ReportArgs {
    /// The directory of a local cluster.
    #[arg(long, default_value = "/var/lib/shanraq/cluster")]
    dir: PathBuf,
    /// Query this node (host:port) instead of the local cluster. May be repeated.
    #[arg(long)]
    address: Vec<String>,
    /// With --address: the cluster's secrets directory, whose data keys authenticate the request.
    #[arg(long, value_name = "DIR", requires = "address")]
    secrets: Option<PathBuf>,
    #[command(flatten)]
    tls: TlsArgs,
    /// With shards: the one whose nodes are asked.
    #[arg(long, default_value_t = 0, conflicts_with = "address")]
    shard: u8,
    /// Number of most recent reports to show.
    #[arg(long, default_value_t = 1)]
    last: usize,
    /// Print one JSON array, newest first.
    #[arg(long)]
    json: bool,
}

/// Queries every node and prints the latest reports. Returns false if the newest found a problem.
pub fn run(args: &ReportArgs) -> Result<bool> {
    let mut addresses = args.address.clone();
    let (mut tls, mut token) = (
        args.tls.tls()?,
        args.secrets.as_deref().map_or(Token::None, operator_token),
    );
    if addresses.is_empty() {
        let cluster = LocalCluster::open(&args.dir)?;
        let topology = &cluster.topology().shard(args.shard)?;
        let port = topology.ports.node;
        let hosts = topology.hosts_with(Role::Node);
        addresses.extend(hosts.map(|host| host_port(host, port)));
        tls = operator_tls(&args.tls, topology, cluster.directory())?;
        rollout::credentials::require_key_provider(&cluster.secrets_dir())?;
        token = operator_token(&cluster.directory().join("secrets"));
    }
    let options = grpc::Options {
        tls,
        token,
        connect_timeout: Some(TIMEOUT),
        ..grpc::Options::default()
    };
    let mut reports: Vec<Value> = collect_reports(&addresses, &options)?
        .into_values()
        .rev()
        .take(args.last)
        .collect();
    for older_report in reports.iter_mut().skip(1) {
        // Its writer was replaced before the cluster had fully recovered.
        if older_report["outcome"] == "open" {
            older_report["outcome"] = "left_open".into();
        }
    }
    if args.json {
        println!("{}", serde_json::to_string_pretty(&reports)?);
    } else if reports.is_empty() {
        println!("no writer change has been reported yet");
    } else {
        for report in &reports {
            print!("{}", format_report(report));
        }
    }
    let newest_outcome = reports.first().map(|report| &report["outcome"]);
    Ok(newest_outcome.is_none_or(|outcome| outcome == "completed" || outcome == "open"))
}

/// Collects the nodes' reports by term and height. If several nodes have the same report, its author's copy wins.
fn collect_reports(
    addresses: &[String],
    options: &grpc::Options,
) -> Result<BTreeMap<(u64, Option<u64>), Value>> {
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()?;
    let (mut reports_by_term, mut failures) = (BTreeMap::new(), Vec::new());
    for address in addresses {
        match runtime.block_on(fetch_reports(address, options)) {
            Ok((name, texts)) => {
                for text in texts {
                    let report: Value = serde_json::from_str(&text)
                        .with_context(|| format!("{address} returned a report that is not JSON"))?;
                    let epoch = report["epoch"].as_u64();
                    let epoch =
                        epoch.with_context(|| format!("{address} returned a report without a term"))?;
                    let key = (epoch, report["after"]["height"].as_u64());
                    if report["node"] == *name || !reports_by_term.contains_key(&key) {
                        reports_by_term.insert(key, report);
                    }
                }
            }
            Err(error) => failures.push(format!("{address}: {error:#}")),
        }
    }
    if failures.len() == addresses.len() {
        bail!("no node responded: {}", failures.join("; "));
    }
    for failure in failures {
        eprintln!("skipped {failure}");
    }
    Ok(reports_by_term)
}

async fn fetch_reports(address: &str, options: &grpc::Options) -> Result<(String, Vec<String>)> {
    let endpoint = grpc::endpoint(address, options)
        .with_context(|| format!("--address: {address} is not a valid host:port"))?;
    let request = tokio::time::timeout(TIMEOUT, async {
        let channel = endpoint.connect().await?;
        let response = MembersClient::new(channel).reports(ReportsRequest {}).await?;
        let response = response.into_inner();
        Ok((response.name, response.reports))
    });
    request.await.context("the request timed out")?
}

/// Formats a report as text.
fn format_report(report: &Value) -> String {
    let humanize = |value: &Value| match value {
        Value::String(text) => text.replace('_', " "),
        Value::Null => "-".to_owned(),
        other => other.to_string(),
    };
    let text_of = |value: &Value| value.as_str().unwrap_or("-").to_owned();
    let mut lines = vec![format!(
        "term {}: {} is the writer since {}: {}, {}",
        report["epoch"],
        text_of(&report["node"]),
        format_millis(&report["writes_since_ms"]),
        humanize(&report["reason"]),
        humanize(&report["outcome"]),
    )];
    let (before, after) = (&report["before"], &report["after"]);
    let is_resumed = before["epoch"] == report["epoch"];
    let start = if is_resumed {
        "it was first sent"
    } else {
        "the election"
    };
    if before.is_object() && !is_resumed {
        lines.push(format!(
            "  before   term {} of {} ended at height {}, timestamp {}",
            before["epoch"],
            text_of(&before["node"]),
            before["height"],
            format_millis(&before["stamped_at_ms"]),
        ));
    }
    lines.push(format!(
        "  after    height {}, {} ms after the last block, {} ms after {start}",
        after["height"],
        humanize(&report["gap_ms"]),
        report["took_ms"],
    ));
    for (label, check) in [("chain", &report["chain"]), ("books", &report["books"])] {
        let detail = check.get("seen").or_else(|| check.get("problem"));
        let detail = text_of(detail.unwrap_or(&Value::Null));
        lines.push(format!("  {label}    {}: {detail}", humanize(&check["result"])));
    }
    let primary = &report["primary"];
    if primary.is_object() {
        let previous_primary = primary["before"]
            .as_str()
            .filter(|before| primary["server"] != **before);
        let previous_note = previous_primary.map_or(String::new(), |before| format!(", was {before}"));
        let synchronous_count = primary["synchronous"].as_array().map_or(0, Vec::len);
        lines.push(format!(
            "  primary  {}{previous_note}; {synchronous_count} synchronous standbys, {} needed",
            text_of(&primary["server"]),
            primary["needed"],
        ));
    }
    for follower in report["followers"].as_array().into_iter().flatten() {
        lines.push(format!(
            "  node     {}: height {}, {} behind, last seen {} ms earlier",
            text_of(&follower["name"]),
            humanize(&follower["height"]),
            humanize(&follower["behind_blocks"]),
            humanize(&follower["heard_ms_ago"]),
        ));
    }
    for degraded in report["degraded"].as_array().into_iter().flatten() {
        lines.push(format!("  !        {}", text_of(degraded)));
    }
    lines.push(format!("  observed {} ms", report["watched_ms"]));
    lines.join("\n") + "\n"
}

fn format_millis(ms: &Value) -> String {
    let ms = ms
        .as_i64()
        .and_then(|ms| jiff::Timestamp::from_millisecond(ms).ok());
    ms.map_or("-".to_owned(), |timestamp| timestamp.to_string())
}
