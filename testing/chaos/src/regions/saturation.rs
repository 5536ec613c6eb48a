//! Saturates a capped link with `bulk` writes. Every `critical` write must reach both regions, which must stay paired.

use super::cluster::{RegionCluster, eventually};
use super::load::{self, Kind};
use crate::history::Consistency;
use crate::load::RestClient;
use anyhow::{Context, Result, anyhow, bail, ensure};
use serde_json::{Value, json};
use std::time::{Duration, Instant};
use tokio::task::JoinSet;

pub(super) const CAP_MBIT: u32 = 8;
const DURATION: Duration = Duration::from_secs(40);
const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);
const PAUSE: Duration = Duration::from_millis(100);
const BULK_CLIENTS: u128 = 4;
const BULK_TRANSFERS: u128 = 500;
/// With this text, about 3,000 transfers a second fill the link. Plain ones would fill a small machine's CPUs first.
const TEXT_BYTES: usize = 250;

#[derive(Default)]
struct BulkCounts {
    booked: u128,
    refused: u128,
}

fn account_of(kind: Kind) -> u128 {
    10 * u128::from(kind.ledger())
}

fn transfers(kind: Kind, first_id: u128, count: u128) -> String {
    let transfer = |id| {
        let mut transfer =
            crate::load::transfer_json(&load::transfer(id, account_of(kind), account_of(kind) + 1, kind));
        transfer["metadata"] = json!({ "note": "x".repeat(TEXT_BYTES) });
        transfer
    };
    let transfers: Vec<Value> = (first_id..first_id + count).map(transfer).collect();
    json!({ "transfers": transfers }).to_string()
}

fn client(cluster: &RegionCluster, region: &str, key: &str) -> Result<RestClient> {
    let client = cluster.client(region, REQUEST_TIMEOUT)?;
    Ok(client.with_key(key))
}

async fn call(client: &mut RestClient, method: &str, path: &str, body: &str) -> Result<Value> {
    let response = client.send(method, path, Consistency::Linearizable, body).await;
    let response = response.map_err(|failure| anyhow!("{method} {path}: {failure:?}"))?;
    ensure!(response.status < 300, "{method} {path}: {}", response.body);
    Ok(response.body)
}

fn key_in(response: &Value) -> Result<String> {
    Ok(response["key"]
        .as_str()
        .context("the response has no key")?
        .to_owned())
}

/// Creates a service account with a priority, and returns its key.
async fn add_user(administrator: &mut RestClient, priority: &str) -> Result<String> {
    let user = json!({ "name": priority, "kind": "program", "roles": ["teller"], "attributes": { "priority": priority } });
    call(administrator, "POST", "/v1/access/actors", &user.to_string()).await?;
    let owner = json!({ "name": priority }).to_string();
    key_in(&call(administrator, "POST", "/v1/access/keys", &owner).await?)
}

async fn flood(mut client: RestClient, first_id: u128, until: Instant) -> Result<BulkCounts> {
    let mut counts = BulkCounts::default();
    while Instant::now() < until {
        let body = transfers(Kind::Local, first_id + counts.booked, BULK_TRANSFERS);
        let response = client
            .send("POST", "/v1/transfers", Consistency::Linearizable, &body)
            .await;
        let response = response.map_err(|failure| anyhow!("a bulk write: {failure:?}"))?;
        match response.status {
            200 if response.body["results"][0]["result"] == "created" => counts.booked += BULK_TRANSFERS,
            429 => {
                counts.refused += BULK_TRANSFERS;
                tokio::time::sleep(PAUSE).await;
            }
            _ => bail!("a bulk write: {}", response.body),
        }
    }
    Ok(counts)
}

/// Priorities need users, so this enables authentication for good.
pub(super) async fn run(cluster: &RegionCluster) -> Result<()> {
    let (home, _) = cluster.wait_until_paired().await?;
    load::set_durability(cluster, &home, Kind::Local, "local").await?;
    load::set_durability(cluster, &home, Kind::Region, "region").await?;
    for kind in [Kind::Local, Kind::Region] {
        load::create_accounts(cluster, &home, [account_of(kind), account_of(kind) + 1], kind).await?;
    }
    let mut administrator = cluster.client(&home, REQUEST_TIMEOUT)?;
    let bulk_key = add_user(&mut administrator, "bulk").await?;
    let critical_key = add_user(&mut administrator, "critical").await?;
    // With this header, a write fails unless the regions are paired and both hold it.
    let mut critical = client(cluster, &home, &critical_key)?.with_header(wire::DURABILITY, "region");
    let mut book = async |id: u128| -> Result<()> {
        let response = call(
            &mut critical,
            "POST",
            "/v1/transfers",
            &transfers(Kind::Region, id, 1),
        )
        .await?;
        let result = &response["results"][0]["result"];
        ensure!(result == "created" || result == "exists", "{response}");
        Ok(())
    };
    eventually("the first critical write", async || book(1).await).await?;

    let until = Instant::now() + DURATION;
    let mut floods = JoinSet::new();
    for number in 1..=BULK_CLIENTS {
        floods.spawn(flood(client(cluster, &home, &bulk_key)?, number << 64, until));
    }
    let mut slowest = Duration::ZERO;
    for id in (2..).take_while(|_| Instant::now() < until) {
        let sent_at = Instant::now();
        book(id).await.context("a critical write failed")?;
        slowest = slowest.max(sent_at.elapsed());
        tokio::time::sleep(PAUSE).await;
    }
    let mut total = BulkCounts::default();
    while let Some(counts) = floods.join_next().await {
        let counts = counts??;
        total.booked += counts.booked;
        total.refused += counts.refused;
    }
    let BulkCounts { booked, refused } = total;
    println!(
        "at {CAP_MBIT} Mbit/s: {booked} bulk transfers booked, {refused} refused; slowest critical write {slowest:.1?}"
    );
    ensure!(
        booked > 0 && refused > booked / 4,
        "the bulk writes did not saturate the link"
    );
    Ok(())
}
