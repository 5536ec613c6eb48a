//! Measures the CPU time that shard 0 spends on the payments of shard 1, which limits how far shards can scale them.

use super::payments::catch_up;
use super::processes::ShardedLedger;
use crate::BenchArgs;
use crate::real_payments::Population;
use crate::real_payments::unary::UnaryLoad;
use crate::stream::LoadResult;
use crate::traffic::{AccountDistribution, IdOrder};
use anyhow::{Result, ensure};
use serde_json::{Map, Value, json};
use std::fmt::Write as _;
use std::sync::Arc;
use std::time::{Duration, Instant};

const REQUESTS_DURATION: Duration = Duration::from_secs(10);
/// Above the streams of the batches.
const STREAM: u64 = 1 << 20;
const IMPORT_ACCOUNTS: u64 = 1_000;
const IMPORT_ROWS: u64 = 20_000;
const MAPPING: &str = "[bank]\nname = 'Bank'\n[[currency]]\ncode = 'EUR'\n[[own]]\nid_prefix = 'C'\ncode = 1\nopened_by_payments = true\n";

/// Runs `work`, which returns its number of payments, until the background work has caught up.
async fn timed(ledger: &ShardedLedger, work: impl AsyncFnOnce() -> Result<u64>) -> Result<Value> {
    let cpu_seconds = || [0, 1].map(|shard| ledger.servers[shard].cpu_seconds());
    let (started, before) = (Instant::now(), cpu_seconds());
    let payments = work().await? as f64;
    let per_second = payments / started.elapsed().as_secs_f64();
    catch_up(ledger).await?;
    let after = cpu_seconds();
    let [first, home] = [0, 1].map(|shard| ((after[shard] - before[shard]) * 1e6 / payments).round());
    Ok(json!({ "per_second": per_second.round(), "first_shard_cpu_us": first, "home_shard_cpu_us": home }))
}

/// Sends single payments without and with idempotency keys, and imports a file. No CPU quota may be in force.
pub async fn measure(
    args: &BenchArgs,
    ledger: &ShardedLedger,
    population: &Arc<Population>,
    total: &mut LoadResult,
) -> Result<Map<String, Value>> {
    let mut figures = Map::new();
    let traffic = args.traffic(STREAM, AccountDistribution::Uniform, IdOrder::Random);
    let mut load = UnaryLoad::connect(
        ledger.servers[1].endpoint(),
        traffic.with_population(population.clone()),
        1,
    )
    .await?;
    for (name, has_keys) in [("single_payments", false), ("single_payments_with_keys", true)] {
        load.has_keys = has_keys;
        let send = async || {
            let before = load.result.transfers;
            load.saturate(REQUESTS_DURATION).await?;
            Ok(load.result.transfers - before)
        };
        figures.insert(name.to_owned(), timed(ledger, send).await?);
    }
    total.merge(load.result);

    let file = prepare_import(ledger, population)?;
    let admin = ledger.servers[0].endpoint().admin_client()?;
    let import = async || {
        let receipt = admin.post_file("/v1/payment-files", file.as_bytes())?;
        let payments = receipt["payments"].as_array().into_iter().flatten();
        ensure!(
            payments.clone().any(|it| it["outcome"] == "paid"),
            "the import booked no payment"
        );
        Ok(IMPORT_ROWS)
    };
    figures.insert("imported_payments".to_owned(), timed(ledger, import).await?);
    Ok(figures)
}

/// Opens numbered accounts on shard 1, and returns a file of payments among them.
fn prepare_import(ledger: &ShardedLedger, population: &Population) -> Result<String> {
    let admin = ledger.servers[0].endpoint().admin_client()?;
    admin.put("/v1/ledgers/978", &json!({ "currency": "EUR" }))?;
    admin.put("/v1/payment-mapping", &json!({ "mapping": MAPPING }))?;
    for number in 0..IMPORT_ACCOUNTS {
        let id = (u128::from(ledger.bases[1] + 1) << 64 | u128::from(number)).to_string();
        admin.post(
            "/v1/accounts",
            &json!({ "accounts": [{ "id": id, "ledger": 978, "code": 1 }] }),
        )?;
        admin.put(
            &format!("/v1/accounts/{id}/number"),
            &json!({ "account_number": format!("C{number}") }),
        )?;
    }
    let mut file =
        "payment_id,debtor_account,debtor_name,creditor_account,creditor_name,amount,currency\n".to_owned();
    for row in 0..IMPORT_ROWS {
        // Half of the accounts pay, and the others are paid.
        let [debtor, creditor] = [row, row / 7].map(|it| it % (IMPORT_ACCOUNTS / 2) * 2);
        let [debtor_name, creditor_name] = [debtor, creditor + 1].map(|it| population.name(it));
        writeln!(
            file,
            "P{row},C{debtor},{debtor_name},C{},{creditor_name},{}.50,EUR",
            creditor + 1,
            1 + row % 900
        )?;
    }
    Ok(file)
}
