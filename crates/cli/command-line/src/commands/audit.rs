//! `shanraq audit`: controls the audit trail, searches it, and exports and verifies evidence.

use crate::output;
use crate::time_arg::{DayBound, expand_date};
use anyhow::{Context, Result, ensure};
use api_types::cases::CaseList;
use clap::{Args, Subcommand};
use cli_client::account_lookup::AccountArg;
use cli_client::admin_client::AdminClient;
use cli_client::audit::{self, query_string};
use cli_client::grpc::RemoteArgs;
use cli_client::id::parse as parse_id;
use serde_json::{Value, json};
use std::io::{IsTerminal, Write};
use std::path::PathBuf;
use std::time::{Duration, Instant};

const PROGRESS_INTERVAL: Duration = Duration::from_secs(5);

/// Search the audit trail, and export and verify proof of the ledger's history.
#[derive(Debug, Args)]
pub struct AuditArgs {
    #[command(flatten)]
    remote: RemoteArgs,
    /// Each shard has its own log. This selects one for `status`, `key`, `checkpoint` and `export`. Default: 0.
    #[arg(long, global = true)]
    shard: Option<u8>,
    #[command(subcommand)]
    action: Action,
}

#[derive(Debug, Subcommand)]
enum Action {
    /// Show whether the audit trail is on, and the state of its witnesses.
    Status,
    /// Start recording requests and signing checkpoints.
    Enable {
        /// Continue the log under a new origin and signing key.
        #[arg(long)]
        new_key: bool,
    },
    /// Stop recording requests and signing checkpoints. This opens a case.
    Disable,
    /// Set for how long the intrusion rules suspend a credential or a network.
    AutoSuspend {
        /// Suspend a credential that probes for permissions or reads in bulk. 0 is off.
        #[arg(long, value_name = "SECONDS", required_unless_present = "network_s")]
        credential_s: Option<u32>,
        /// Suspend logins from a network that guesses passwords. 0 is off.
        #[arg(long, value_name = "SECONDS")]
        network_s: Option<u32>,
    },
    /// Set when records become durable, and how long the search finds them.
    Records {
        /// Answer a read only once its record is on a disk.
        #[arg(long, value_name = "BOOL", required_unless_present = "search_days")]
        durable_reads: Option<bool>,
        /// Leave older records out of the search, unless a legal hold covers them. 0 keeps all. Exports keep all.
        #[arg(long, value_name = "DAYS")]
        search_days: Option<u32>,
    },
    /// List the suspensions in force. `shanraq compliance case close` lifts those of a case.
    Suspensions,
    /// Print the log's public keys, one per line. The last one is current.
    Key,
    /// Add or remove a server that cosigns checkpoints.
    #[command(subcommand)]
    Witness(WitnessAction),
    /// Print a signed checkpoint that covers every block so far.
    Checkpoint,
    /// List the audit records that match all filters, newest first.
    Search(Box<SearchArgs>),
    /// Write the whole history to a directory, for an auditor.
    Export {
        /// A new or empty directory.
        #[arg(long = "out", value_name = "DIRECTORY")]
        to: PathBuf,
    },
    /// Write the proof that a transfer is in the log. It shows up to 127 other transfers, so it is for auditors.
    Prove {
        /// The transfer's id.
        #[arg(value_parser = parse_id)]
        id: u128,
        /// Make the proof lead to this checkpoint, which the auditor already has.
        #[arg(long, value_name = "FILE")]
        checkpoint: Option<PathBuf>,
        /// A new file. Default: standard output.
        #[arg(long, value_name = "FILE")]
        out: Option<PathBuf>,
    },
    /// Write an account's statement, and a receipt with which the customer can prove that the ledger issued it.
    Receipt(Box<ReceiptArgs>),
    /// Verify an export, a proof or a receipt offline, as `shanraq-verify` does.
    Verify(Box<evidence::command::Arguments>),
}

#[derive(Debug, Subcommand)]
enum WitnessAction {
    /// Ask a witness to cosign every checkpoint.
    Add {
        /// The URL prefix of its `add-checkpoint` endpoint.
        url: String,
        /// Its verifier key, NAME+ID+KEY.
        #[arg(value_name = "KEY")]
        verifier_key: String,
    },
    /// Stop asking a witness.
    Remove {
        /// Its URL.
        url: String,
    },
}

#[derive(Debug, Args)]
struct SearchArgs {
    /// The earliest date or time (RFC 3339).
    #[arg(long, value_name = "TIME")]
    from: Option<String>,
    /// Only records before this time, or up to the end of this date.
    #[arg(long, value_name = "TIME")]
    to: Option<String>,
    /// The caller, or the user whom the request was about.
    #[arg(long, value_name = "NAME")]
    user: Option<String>,
    /// An operation id, such as getAccount or login.
    #[arg(long)]
    operation: Option<String>,
    /// The public id of a key or session.
    #[arg(long, value_name = "ID")]
    credential: Option<String>,
    /// Only requests that did not succeed.
    #[arg(long)]
    refused: bool,
    /// The client's address, or a network in CIDR notation.
    #[arg(long)]
    network: Option<String>,
    /// A trace id.
    #[arg(long, value_name = "ID")]
    trace_id: Option<String>,
    /// The id or IBAN of an account that the request named or returned.
    #[arg(long)]
    account: Option<String>,
    /// A transfer that the request named or returned.
    #[arg(long, value_name = "ID")]
    transfer: Option<String>,
    /// The maximum number of records.
    #[arg(long, default_value_t = 100, value_parser = clap::value_parser!(u32).range(1..=1_000_000))]
    limit: u32,
}

#[derive(Debug, Args)]
struct ReceiptArgs {
    /// The account's id or IBAN.
    #[arg(long)]
    account: AccountArg,
    /// The first day or time of the statement.
    #[arg(long)]
    from: Option<String>,
    /// Its last day or time.
    #[arg(long)]
    to: Option<String>,
    /// camt053, camt053-v02, camt052, camt052-v02, csv or json. Default: camt053.
    #[arg(long)]
    format: Option<String>,
    /// The IANA time zone of the days.
    #[arg(long, value_name = "ZONE")]
    time_zone: Option<String>,
    /// A new file for the statement. The receipt gets the same name with `.tlog-proof` appended.
    #[arg(long, value_name = "FILE")]
    out: PathBuf,
}

/// Runs the command. Returns `false` if a verification failed.
pub fn run(args: &AuditArgs) -> Result<bool> {
    match &args.action {
        Action::Verify(arguments) => Ok(evidence::command::run(arguments)?),
        _ => run_against_node(args).map(|()| true),
    }
}

fn run_against_node(args: &AuditArgs) -> Result<()> {
    let (client, json) = (
        AdminClient::new(&args.remote)?.on_shard(args.shard),
        args.remote.json,
    );
    let change = |body: Value| output::print(&[client.put("/v1/audit", &body)?], json);
    match &args.action {
        Action::Status => output::print(&[client.get("/v1/audit")?], json),
        Action::Enable { new_key } => change(json!({ "enabled": true, "new_key": new_key })),
        Action::Disable => change(json!({ "enabled": false })),
        Action::AutoSuspend {
            credential_s,
            network_s,
        } => change(output::without_nulls(
            json!({ "suspend_credential_s": credential_s, "suspend_network_s": network_s }),
        )),
        Action::Records {
            durable_reads,
            search_days,
        } => change(output::without_nulls(
            json!({ "durable_reads": durable_reads, "search_days": search_days }),
        )),
        Action::Suspensions => list_suspensions(&client, json),
        Action::Witness(action) => change(json!({ "witnesses": changed_witnesses(&client, action)? })),
        Action::Key => {
            let status = client.get("/v1/audit")?;
            ensure!(
                status["key"].is_string(),
                "the log has no key yet; see `shanraq audit enable`"
            );
            let keys = status["earlier_keys"]
                .as_array()
                .into_iter()
                .flatten()
                .chain([&status["key"]]);
            keys.filter_map(Value::as_str).for_each(output::print_line);
            Ok(())
        }
        Action::Checkpoint => Ok(write!(std::io::stdout(), "{}", audit::checkpoint(&client)?)?),
        Action::Search(search_args) => search(&client, search_args, &args.remote),
        Action::Export { to } => {
            let count = client
                .get("/v1/placement")
                .map_or(1, |it| output::items(&it["shards"]).len());
            ensure!(
                count == 1 || args.shard.is_some(),
                "--shard: is required, because each of the ledger's {count} shards is exported separately"
            );
            export(&client, to, json)
        }
        Action::Prove { id, checkpoint, out } => {
            let proof = audit::prove(&client, *id, checkpoint.as_deref())?;
            match out {
                Some(path) => audit::save(path, &proof).context("--out"),
                None => Ok(std::io::stdout().write_all(&proof)?),
            }
        }
        Action::Receipt(it) => {
            let parameters = [
                ("from", &it.from),
                ("to", &it.to),
                ("format", &it.format),
                ("time_zone", &it.time_zone),
            ];
            let parameters = query_string(&parameters.map(|(name, value)| (name, value.clone())));
            let receipt = it.out.with_added_extension("tlog-proof");
            audit::save_statement(
                &client,
                it.account.id(&args.remote, None)?,
                &parameters,
                [&it.out, &receipt],
            )?;
            output::print(&[json!({ "statement": it.out, "receipt": receipt })], json)
        }
        Action::Verify(_) => unreachable!("it needs no node"),
    }
}

fn list_suspensions(client: &AdminClient, json: bool) -> Result<()> {
    let list = client.get_as::<CaseList>("/v1/cases?open=true")?;
    let mut rows = Vec::new();
    for case in &list.cases {
        for it in &case.suspensions {
            rows.push(
                json!({ "case": case.id, "subject": case.subject, "target": it.target, "until": it.until }),
            );
        }
    }
    if rows.is_empty() && !json {
        eprintln!("no suspensions");
    }
    output::print_with_times(&Value::Array(rows), &["until"], json)
}

fn changed_witnesses(client: &AdminClient, action: &WitnessAction) -> Result<Vec<Value>> {
    let (WitnessAction::Add { url, .. } | WitnessAction::Remove { url }) = action;
    let status = client.get("/v1/audit")?;
    let all = status["witnesses"].as_array().map_or(&[][..], Vec::as_slice);
    let others = all.iter().filter(|it| it["url"] != url.as_str());
    let mut witnesses: Vec<Value> = others
        .map(|it| json!({ "url": it["url"], "key": it["key"] }))
        .collect();
    match action {
        WitnessAction::Add { verifier_key, .. } => {
            witnesses.push(json!({ "url": url, "key": verifier_key.trim() }))
        }
        WitnessAction::Remove { .. } => ensure!(witnesses.len() < all.len(), "no witness has the URL {url}"),
    }
    Ok(witnesses)
}

fn export(client: &AdminClient, directory: &std::path::Path, json: bool) -> Result<()> {
    let mut reported_at = Instant::now();
    let interval = if std::io::stderr().is_terminal() {
        PROGRESS_INTERVAL
    } else {
        6 * PROGRESS_INTERVAL
    };
    let blocks = audit::export(client, directory, |height, size| {
        if reported_at.elapsed() >= interval {
            reported_at = Instant::now();
            eprintln!("exported {height} of {size} blocks");
        }
    })?;
    output::print(&[json!({ "directory": directory, "blocks": blocks })], json)
}

fn search(client: &AdminClient, args: &SearchArgs, remote: &RemoteArgs) -> Result<()> {
    let json = remote.json;
    let from = expand_date(args.from.as_deref(), DayBound::Start, remote)?;
    let to = expand_date(args.to.as_deref(), DayBound::NextStart, remote)?;
    let account = match args.account.as_deref().map(str::parse::<AccountArg>) {
        Some(Ok(account)) => Some(account.id(remote, None)?.to_string()),
        _ => args.account.clone(),
    };
    let refused = args.refused.then(|| "true".to_owned());
    let filters = [
        ("from", &from),
        ("to", &to),
        ("user", &args.user),
        ("operation", &args.operation),
        ("credential", &args.credential),
        ("refused", &refused),
        ("network", &args.network),
        ("trace_id", &args.trace_id),
        ("account", &account),
        ("transfer", &args.transfer),
    ];
    let filters = query_string(&filters.map(|(name, value)| (name, value.clone())));
    let (records, has_more) = audit::search(client, &filters, args.limit as usize)?;
    match json {
        true => output::print(&records, true)?,
        false if records.is_empty() => eprintln!("no records match"),
        false => records
            .iter()
            .for_each(|record| output::print_line(&record_line(record))),
    }
    if has_more {
        eprintln!("more records may match; raise --limit or narrow the filters");
    }
    Ok(())
}

fn record_line(record: &Value) -> String {
    const SUBJECTS_SHOWN: usize = 3;
    let text = |value: &Value| {
        value
            .as_str()
            .filter(|text| !text.is_empty())
            .unwrap_or("-")
            .to_owned()
    };
    let mut words = vec![output::time_text(&record["time"])];
    words.extend(["user", "credential", "address", "operation", "outcome"].map(|field| text(&record[field])));
    let subjects = record["subjects"].as_array().map_or(&[][..], Vec::as_slice);
    words.extend(
        subjects
            .iter()
            .take(SUBJECTS_SHOWN)
            .map(|it| format!("{}:{}", text(&it["kind"]), text(&it["id"]))),
    );
    let more =
        record["more_subjects"].as_u64().unwrap_or(0) + subjects.len().saturating_sub(SUBJECTS_SHOWN) as u64;
    words.extend((more > 0).then(|| format!("and {more} more")));
    words.extend((record["count"] != 1).then(|| format!("({} requests)", record["count"])));
    words.join("  ")
}
