//! `shanraq monitor logs prepare`: sets up Elasticsearch or OpenSearch to receive logs.

use anyhow::{Result, bail, ensure};
use clap::Args;
use connect::http::{HttpRequest, HttpResponse};
use logs::store::{INDEX_TEMPLATE, LIFECYCLE_ELASTICSEARCH, LIFECYCLE_OPENSEARCH, SEARCHES};
use monitor::log_store::{LogStore, LogStoreArgs};
use serde_json::{Value, json};

/// The name of the index template and the lifecycle policy.
const TEMPLATE_NAME: &str = "shanraq-logs";

/// Install the index template, retention policy and saved searches in a log store. Run it again to update
/// them.
#[derive(Debug, Args)]
pub struct PrepareArgs {
    #[command(flatten)]
    store: LogStoreArgs,
    /// Log retention in days.
    #[arg(long, default_value_t = 30, value_parser = clap::value_parser!(u32).range(3..=3650))]
    retention_days: u32,
}

/// Runs the command.
pub fn run(args: &PrepareArgs) -> Result<()> {
    let store = LogStore::open(&args.store)?;
    let store_info = parse_success("/", store.request("/", HttpRequest::Get)?)?;
    let is_opensearch = store_info["version"]["distribution"] == "opensearch";
    let mut template: Value = serde_json::from_str(INDEX_TEMPLATE)?;
    let has_lifecycle = match is_opensearch {
        true => put_opensearch_lifecycle(&store, args.retention_days)?,
        false => put_elasticsearch_lifecycle(&store, args.retention_days)?,
    };
    if has_lifecycle && !is_opensearch {
        template["template"]["settings"]["index"]["lifecycle"] = json!({ "name": TEMPLATE_NAME });
    }
    put(&store, &format!("/_index_template/{TEMPLATE_NAME}"), &template)?;
    println!("indexes {TEMPLATE_NAME}-*: one per day");
    match has_lifecycle {
        true => println!("kept for {} days", args.retention_days),
        false => println!("kept until deleted manually: this store has no index lifecycle management"),
    }
    let searches: Value = serde_json::from_str(SEARCHES)?;
    for (name, source) in searches.as_object().into_iter().flatten() {
        // A template with placeholders must be sent as a string.
        let script = json!({ "script": { "lang": "mustache", "source": source.to_string() } });
        put(&store, &format!("/_scripts/{name}"), &script)?;
        println!("search {name}");
    }
    Ok(())
}

/// Reads the retention period from the policy in a topology's log store, and describes it.
pub(super) fn describe_retention(topology_file: &std::path::Path) -> Result<String> {
    let Some(logs) = topology::Topology::read(topology_file)?.logs else {
        return Ok("no log store; each host's own settings apply".to_owned());
    };
    let store = LogStore::open(&LogStoreArgs {
        to: logs.to,
        credentials_file: logs.credentials_file,
        ca_file: logs.ca_file,
        proxy: logs.proxy,
        allow_tls12: logs.allow_tls12,
    })?;
    let store_info = parse_success("/", store.request("/", HttpRequest::Get)?)?;
    let (path, pointer) = match store_info["version"]["distribution"] == "opensearch" {
        true => (
            format!("/_plugins/_ism/policies/{TEMPLATE_NAME}"),
            "/policy/states/0/transitions/0/conditions/min_index_age".to_owned(),
        ),
        false => (
            format!("/_ilm/policy/{TEMPLATE_NAME}"),
            format!("/{TEMPLATE_NAME}/policy/phases/delete/min_age"),
        ),
    };
    let response = store.request(&path, HttpRequest::Get)?;
    let policy = match response.status {
        400 | 404 | 405 => Value::Null,
        _ => parse_success(&path, response)?,
    };
    Ok(match policy.pointer(&pointer).and_then(Value::as_str) {
        Some(age) => format!("the log store deletes them after {age}"),
        None => "the log store has no period from `shanraq monitor logs prepare`".to_owned(),
    })
}

/// Installs the ILM policy. Returns false if the store does not support it.
fn put_elasticsearch_lifecycle(store: &LogStore, days: u32) -> Result<bool> {
    let mut policy: Value = serde_json::from_str(LIFECYCLE_ELASTICSEARCH)?;
    policy["policy"]["phases"]["delete"]["min_age"] = format!("{days}d").into();
    let path = format!("/_ilm/policy/{TEMPLATE_NAME}");
    let response = store.request(&path, HttpRequest::Put(&policy.to_string()))?;
    supports_lifecycle(&path, response)
}

/// Installs the ISM policy. Updating an existing one requires its sequence number and primary term.
fn put_opensearch_lifecycle(store: &LogStore, days: u32) -> Result<bool> {
    let mut policy: Value = serde_json::from_str(LIFECYCLE_OPENSEARCH)?;
    policy["policy"]["states"][0]["transitions"][0]["conditions"]["min_index_age"] =
        format!("{days}d").into();
    let mut path = format!("/_plugins/_ism/policies/{TEMPLATE_NAME}");
    let existing = store.request(&path, HttpRequest::Get)?;
    if existing.status == 200 {
        let existing: Value = serde_json::from_slice(&existing.body)?;
        path += &format!(
            "?if_seq_no={}&if_primary_term={}",
            existing["_seq_no"], existing["_primary_term"]
        );
    }
    let response = store.request(&path, HttpRequest::Put(&policy.to_string()))?;
    supports_lifecycle(&path, response)
}

/// A store without lifecycle management has no handler for the path.
fn supports_lifecycle(path: &str, response: HttpResponse) -> Result<bool> {
    let text = String::from_utf8_lossy(&response.body);
    if matches!(response.status, 400 | 404 | 405) && text.contains("no handler found") {
        return Ok(false);
    }
    parse_success(path, response).map(|_| true)
}

fn put(store: &LogStore, path: &str, value: &Value) -> Result<()> {
    parse_success(path, store.request(path, HttpRequest::Put(&value.to_string()))?).map(drop)
}

fn parse_success(path: &str, response: HttpResponse) -> Result<Value> {
    let text = String::from_utf8_lossy(&response.body);
    ensure!(
        matches!(response.status, 200 | 201),
        "the store returned HTTP {} for {path}: {}",
        response.status,
        text.chars().take(500).collect::<String>()
    );
    match serde_json::from_str(&text) {
        Ok(value) => Ok(value),
        Err(_) => bail!("{path}: the response is not from Elasticsearch or OpenSearch"),
    }
}
