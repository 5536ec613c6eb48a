//! `shanraq status`: a node's state, its controls and the work that waits, as far as the caller may read them.

use crate::output::{self, print_line};
use anyhow::{Context, Result};
use api_types::approvals::ProposalList;
use api_types::cases::CaseList;
use api_types::compliance::cases::ComplianceCaseList;
use api_types::ledgers::LedgerList;
use api_types::problems::{ActiveProblem, ActiveProblems};
use clap::Args;
use cli_client::admin_client::AdminClient;
use cli_client::grpc::RemoteArgs;
use connect::http::{self, HttpRequest};
use serde::Deserialize;
use serde_json::{Value, json};

/// Show whether a node is ready, what is wrong, which controls are on, and what work waits.
///
/// Leaves out what you may not read. Exits with 2 if the node is not ready, or has a problem.
#[derive(Debug, Args)]
pub struct StatusArgs {
    #[command(flatten)]
    remote: RemoteArgs,
}

#[derive(Deserialize)]
struct Caller {
    name: Option<String>,
    operations: Vec<String>,
    /// Whether authentication is on.
    closed: bool,
}

#[derive(Deserialize)]
struct Control {
    enabled: bool,
}

/// Runs the command. Returns false if the node is not ready, or has a problem.
pub fn run(args: &StatusArgs) -> Result<bool> {
    let (address, options) = AdminClient::unauthenticated(&args.remote)?.into_parts();
    let response = http::send(&address, "/readyz", HttpRequest::Get, &options)
        .with_context(|| format!("no response from a node at {address}"))?;
    let is_ready = response.status == 200;
    let mut status = json!({ "address": address.to_string(), "ready": is_ready });
    let problems = AdminClient::new(&args.remote).and_then(|it| problems(&it));
    // A node that is not ready may be unable to tell who is calling.
    let problems = if is_ready {
        problems?
    } else {
        problems.unwrap_or_default()
    };
    let is_well = is_ready && problems.is_empty();
    if is_ready {
        match details(&AdminClient::new(&args.remote)?) {
            Err(_) if !is_well => {}
            details => output::merge(&mut status, details?),
        }
    } else if let Ok(problem) = serde_json::from_slice::<Value>(&response.body) {
        status["reason"] = problem["detail"].clone();
    }
    let mut status = output::without_nulls(status);
    if args.remote.json {
        if !problems.is_empty() {
            status["problems"] = json!(problems);
        }
        println!("{status:#}");
        return Ok(is_well);
    }
    for (name, value) in status.as_object().into_iter().flatten() {
        let text = match value {
            Value::Bool(true) => "yes".to_owned(),
            Value::Bool(false) => "no".to_owned(),
            Value::String(text) => text.clone(),
            other => other.to_string(),
        };
        print_line(&format!("{:<22} {text}", name.replace('_', " ")));
    }
    for problem in &problems {
        print_line(&format!("{:<22} {}", "problem", problem.describe()));
        print_line(&format!("{:<22} {}", "  remedy", problem.remedy));
    }
    Ok(is_well)
}

/// A client for each added shard.
pub(super) fn added_shards(client: &AdminClient) -> Result<Vec<AdminClient>> {
    let count = client.get("/v1/placement")?["shards"]
        .as_array()
        .map_or(0, Vec::len);
    Ok((1..count)
        .map(|shard| client.clone().on_shard(Some(shard as u8)))
        .collect())
}

/// The problems of the node, and of the added shards that answer.
fn problems(client: &AdminClient) -> Result<Vec<ActiveProblem>> {
    let caller = client.get_as::<Caller>("/v1/access/me");
    if caller.is_ok_and(|it| it.operations.iter().all(|it| it != "status")) {
        return Ok(Vec::new());
    }
    let mut problems = client.get_as::<ActiveProblems>("/status")?.body.problems;
    for (client, shard) in added_shards(client).unwrap_or_default().iter().zip(1..) {
        let own = client
            .get_as::<ActiveProblems>("/status")
            .map(|it| it.body.problems)
            .unwrap_or_default();
        problems.extend(own.into_iter().map(|it| ActiveProblem {
            cause: format!("on shard {shard}, {}", it.cause),
            ..it
        }));
    }
    Ok(problems)
}

/// The age of the oldest block that the archive lacks, and that of the newest base backup.
fn backup_ages(backups: &Value) -> Value {
    let made_ns = backups["base_backups"][0]["time"]
        .as_str()
        .and_then(|it| it.parse::<u64>().ok());
    json!({
    "archive": !backups["archive"].is_null(),
    "backup_age_seconds": backups["archive"]["lag_seconds"].as_f64().map(|it| it as u64),
    "base_backup_age_hours": made_ns.map(|it| node::SystemClock::wall_clock_now().0.saturating_sub(it) / 3_600_000_000_000),
    })
}

fn details(client: &AdminClient) -> Result<Value> {
    let caller = client.get_as::<Caller>("/v1/access/me")?.body;
    // Refused requests would count toward the detection of intrusions.
    let may = |operation: &str| caller.operations.iter().any(|it| it == operation);
    let mut details = json!({ "user": caller.name });
    if may("status") {
        let node = client.get("/status")?;
        for field in ["role", "writer", "height"] {
            details[field] = node[field].clone();
        }
        let mebibytes = |field: &str| Some(node["memory"][field].as_str()?.parse::<u64>().ok()? >> 20);
        details["memory_limit_mib"] = mebibytes("limit_bytes").into();
        details["memory_allocated_mib"] = mebibytes("allocated_bytes").into();
        details["memory_state_percent"] = node["memory"]["state_percent"].clone();
    }
    if may("getBackups") {
        output::merge(&mut details, backup_ages(&client.get("/v1/backups")?));
    }
    if may("listLedgers") {
        details["ledgers"] = client.get_as::<LedgerList>("/v1/ledgers")?.ledgers.len().into();
    }
    details["authentication"] = caller.closed.into();
    for (field, operation, path) in [
        ("audit", "getAudit", "/v1/audit"),
        ("approval", "getApprovalRules", "/v1/approval-rules"),
        ("screening", "getScreening", "/v1/screening"),
    ] {
        if may(operation) {
            details[field] = client.get_as::<Control>(path)?.enabled.into();
        }
    }
    if may("listProposals") {
        let list = client.get_as::<ProposalList>("/v1/proposals?pending=true")?;
        details["pending_proposals"] = list.proposals.len().into();
    }
    if may("listCases") {
        let list = client.get_as::<CaseList>("/v1/cases?open=true")?;
        details["open_security_cases"] = list.cases.len().into();
    }
    if may("listComplianceCases") {
        let list = client.get_all::<ComplianceCaseList>("/v1/compliance/cases?open=true")?;
        details["open_compliance_cases"] = list.cases.len().into();
    }
    Ok(details)
}
