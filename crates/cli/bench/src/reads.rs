//! The `reads` workload: times every read operation of the REST API on a long history.
//!
//! The operations come from the server's OpenAPI document, so a new one is measured without a change here.

use crate::large_history::start_with_history;
use crate::target::ServerEndpoint;
use crate::workloads::Bench;
use crate::{BenchArgs, BenchReport};
use anyhow::{Context, Result};
use connect::http::{self, HttpRequest};
use serde_json::{Map, Value, json};
use std::time::{Duration, Instant};

/// The slowest of these requests counts.
const REPETITIONS: usize = 3;

pub async fn run(args: &BenchArgs) -> Result<BenchReport> {
    let (mut bench, outcome, elapsed) = start_with_history(args).await?;
    let timings = tokio::task::block_in_place(|| time_reads(bench.server.endpoint()))?;
    timings.add_to(&mut bench);
    bench.into_report(&outcome, elapsed)
}

#[derive(Default)]
pub struct Timings {
    slowest_ms: Map<String, Value>,
    /// The status of each operation that needs something that this ledger lacks, such as a cluster or a case.
    failed: Map<String, Value>,
}

impl Timings {
    pub fn add_to(self, bench: &mut Bench<'_>) {
        let slowest_ms = self
            .slowest_ms
            .values()
            .filter_map(Value::as_f64)
            .fold(0.0, f64::max);
        bench.add_result("slowest_read_ms", slowest_ms);
        bench.add_result("read_ms", self.slowest_ms);
        bench.add_result("not_measured", self.failed);
    }
}

/// Sends a `GET`, or a `POST` if there is a body. Returns the status and the response's body.
pub fn send(endpoint: &ServerEndpoint, path: &str, body: Option<&str>) -> Result<(u16, Vec<u8>)> {
    let options = http::Options {
        tls: endpoint.tls.clone(),
        token: endpoint.token.clone(),
        answer_bytes_max: 1 << 30,
        ..http::Options::new(Duration::from_secs(300))
    };
    let request = body.map_or(HttpRequest::Get, HttpRequest::Post);
    let response = http::send(&endpoint.address.parse()?, path, request, &options)
        .with_context(|| format!("no response to {path}"))?;
    Ok((response.status, response.body))
}

fn time_reads(endpoint: &ServerEndpoint) -> Result<Timings> {
    let get = |path| -> Result<Value> { Ok(serde_json::from_slice(&send(endpoint, path, None)?.1)?) };
    let page = get("/v1/accounts/1/transfers?limit=8190")?;
    let transfers = page["transfers"]
        .as_array()
        .context("account 1 has no transfers")?;
    let transfer_ids: Vec<&str> = transfers.iter().filter_map(|it| it["id"].as_str()).collect();

    let mut requests = get_requests(&get("/openapi.json")?, transfer_ids.first().unwrap_or(&"1"));
    requests.extend(post_requests(&transfer_ids));
    time_requests(endpoint, requests)
}

pub fn time_requests(endpoint: &ServerEndpoint, requests: Vec<Request>) -> Result<Timings> {
    let mut timings = Timings::default();
    for (name, path, body) in requests {
        let (mut slowest, mut status) = (Duration::ZERO, 0);
        for _ in 0..REPETITIONS {
            let sent_at = Instant::now();
            status = send(endpoint, &path, body.as_deref())?.0;
            slowest = slowest.max(sent_at.elapsed());
        }
        match status {
            200 => timings
                .slowest_ms
                .insert(name, (slowest.as_micros() as f64 / 1e3).into()),
            _ => timings.failed.insert(name, status.into()),
        };
    }
    Ok(timings)
}

/// A name, a path and the body of a POST.
type Request = (String, String, Option<String>);

fn get_requests(openapi: &Value, transfer_id: &str) -> Vec<Request> {
    let paths = openapi["paths"].as_object().into_iter().flatten();
    let request = |(template, methods): (&String, &Value)| {
        let id = if template.starts_with("/v1/transfers/") {
            transfer_id
        } else {
            "1"
        };
        let name = methods["get"]["operationId"].as_str()?;
        let path = template
            .replace("{id}", id)
            .replace("{ledger}", "1")
            .replace(['{', '}'], "");
        Some((name.to_owned(), path + query_of(name), None))
    };
    paths.filter_map(request).collect()
}

/// The query string that an operation requires, or that makes it read the most.
fn query_of(operation: &str) -> &'static str {
    match operation {
        "getAccountTransfers" => "?limit=8190",
        "getPerson" | "exportPerson" => "?account_ids=1",
        "getStatement" => "?format=csv",
        "getInclusionProof" => "?index=0&size=2",
        "getConsistencyProof" => "?old_size=1&size=2",
        "exportBlocks" => "?first=1&last=20",
        _ => "",
    }
}

/// Full pages, and filters that match nothing.
fn post_requests(transfer_ids: &[&str]) -> Vec<Request> {
    let account_ids: Vec<String> = (1..=ledger::EVENTS_PER_REQUEST_MAX)
        .map(|id| id.to_string())
        .collect();
    let transfer = json!({
        "id": "1", "debit_account_id": "1", "credit_account_id": "2", "amount": "1", "ledger": 1, "code": 1,
    });
    let requests = [
        (
            "lookupAccounts",
            "/v1/accounts/lookup",
            json!({ "ids": account_ids }),
        ),
        (
            "lookupTransfers",
            "/v1/transfers/lookup",
            json!({ "ids": transfer_ids }),
        ),
        (
            "transferStates",
            "/v1/transfers/states",
            json!({ "ids": transfer_ids }),
        ),
        ("queryAccounts", "/v1/accounts/query", json!({ "limit": 8190 })),
        ("queryTransfers", "/v1/transfers/query", json!({ "limit": 8190 })),
        (
            "queryTransfers without a match",
            "/v1/transfers/query",
            json!({ "ledger": 1, "code": 2 }),
        ),
        ("searchAccounts", "/v1/accounts/search", json!({ "query": "1" })),
        ("previewTransfer", "/v1/transfers/preview", transfer),
    ];
    requests
        .map(|(name, path, body)| (name.to_owned(), path.to_owned(), Some(body.to_string())))
        .into()
}
