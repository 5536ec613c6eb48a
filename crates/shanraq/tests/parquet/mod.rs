//! Tests the Parquet export with the real binary, DuckDB, PostgreSQL and an object store.

mod agreement;
mod failover;
mod faults;
mod settings;

use archive::ArchiveLocation;
use harness::client::Client;
use harness::environment::{Control, Environment, Layout};
use harness::wait::wait_until;
use parquet_export::{Dataset, ExportError, Objects, ShardManifest, exported_shards};
use serde_json::{Value, json};
use std::path::Path;

/// A ledger that exports to `history` without a pause.
fn start(layout: Layout, controls: &[Control]) -> Environment {
    Environment::start_with(layout, controls, |directory| {
        std::fs::create_dir(directory.join("history")).unwrap();
        table(&directory.join("history"))
    })
}

fn table(directory: &Path) -> String {
    format!(
        "[parquet]\nurl = \"file://{}\"\ninterval = \"50ms\"\n",
        directory.display()
    )
}

fn open(directory: &Path) -> Dataset {
    Dataset::open(&ArchiveLocation::from_url(&format!(
        "file://{}",
        directory.display()
    )))
    .unwrap()
}

/// The number of accounts and of transfers, if every file matches the manifest.
fn count_rows(objects: &dyn Objects) -> Result<[u64; 2], ExportError> {
    let mut rows = [0; 2];
    for shard in exported_shards(objects)? {
        let [accounts, transfers] = ShardManifest::read(objects, shard)?.verify(None, &mut |_, _| ())?;
        rows = [rows[0] + accounts.rows, rows[1] + transfers.rows];
    }
    Ok(rows)
}

#[track_caller]
fn wait_for_rows(objects: &dyn Objects, rows: [u64; 2]) {
    wait_until(
        &format!("the dataset has {rows:?} accounts and transfers"),
        || count_rows(objects).ok() == Some(rows),
    );
}

fn open_accounts(client: &Client, ledger: u32, ids: &[u128]) {
    let account = |id: &u128| json!({ "id": id.to_string(), "ledger": ledger, "code": 1 });
    let body = json!({ "accounts": Vec::from_iter(ids.iter().map(account)) });
    client.post("/v1/accounts", &body.to_string());
}

fn transfer(id: u128, [debit, credit]: [u128; 2], amount: u128) -> Value {
    json!({
        "id": id.to_string(), "debit_account_id": debit.to_string(), "credit_account_id": credit.to_string(),
        "amount": amount.to_string(), "ledger": 1, "code": 1,
    })
}

/// Returns the transfer's result.
fn send(client: &Client, transfer: Value) -> String {
    let (status, reply) =
        client.request_when_available("POST", "/v1/transfers", &json!({ "transfers": [transfer] }));
    assert_eq!(status, 200, "{reply}");
    reply["results"][0]["result"].as_str().unwrap().to_owned()
}
