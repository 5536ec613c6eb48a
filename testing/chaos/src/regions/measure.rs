//! Measures what regions cost, as ratios within one run.

use super::cluster::RegionCluster;
use super::load::{self, Kind, now};
use crate::history::Consistency;
use crate::load::RestClient;
use anyhow::{Context, Result, ensure};
use client::Client;
use ledger::{AccountId, Amount, Code, CreateTransferResult, LedgerId, Transfer, TransferId};
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

const BATCH_TRANSFERS: u64 = 1_000;
const TURN: Duration = Duration::from_secs(4);
const TURNS: usize = 4;
const LAG_DURATION: Duration = Duration::from_secs(30);
const SINGLE_REQUESTS: usize = 60;
/// The pause between single requests, and between samples of the lag.
const PAUSE: Duration = Duration::from_millis(50);

struct Bench {
    client: Client,
    first_id: u128,
    transfers_sent: AtomicU64,
}

fn percentile(mut values: Vec<f64>, fraction: f64) -> f64 {
    values.sort_by(f64::total_cmp);
    values[((values.len() - 1) as f64 * fraction).round() as usize]
}

impl Bench {
    fn account(&self, kind: Kind) -> u128 {
        self.first_id + 2 * u128::from(kind.ledger())
    }

    /// Books one request, and returns its latency in seconds.
    async fn book(&self, kind: Kind, count: u64) -> Result<f64> {
        let first = self.transfers_sent.fetch_add(count, Ordering::Relaxed);
        let transfer = |number: u64| Transfer {
            id: TransferId(self.first_id + u128::from(number)),
            debit_account_id: AccountId(self.account(kind)),
            credit_account_id: AccountId(self.account(kind) + 1),
            amount: Amount(1),
            ledger: LedgerId(kind.ledger()),
            code: Code(1),
            ..Transfer::default()
        };
        let started = Instant::now();
        let replies = self
            .client
            .submit_transfers((first..first + count).map(transfer).collect())
            .await?;
        let is_booked = |result| {
            matches!(
                result,
                CreateTransferResult::Created | CreateTransferResult::Exists
            )
        };
        ensure!(
            replies.iter().all(|reply| is_booked(reply.result)),
            "a transfer was refused"
        );
        Ok(started.elapsed().as_secs_f64())
    }

    /// Sends `local` batches at no more than `rate_max` transfers a second, and returns the rate that was reached.
    async fn batches(&self, duration: Duration, rate_max: f64) -> Result<f64> {
        let (started, mut booked) = (Instant::now(), 0.0);
        while started.elapsed() < duration {
            self.book(Kind::Local, BATCH_TRANSFERS).await?;
            booked += BATCH_TRANSFERS as f64;
            tokio::time::sleep_until((started + Duration::from_secs_f64(booked / rate_max)).into()).await;
        }
        Ok(booked / started.elapsed().as_secs_f64())
    }

    /// The rate of `local` batches while another client books single transfers in the second ledger.
    async fn rate_beside_singles(&self) -> Result<f64> {
        let singles = async {
            let mut interval = tokio::time::interval(4 * PAUSE);
            loop {
                interval.tick().await;
                self.book(Kind::Region, 1).await?;
            }
        };
        tokio::select! {
            rate = self.batches(TURN, f64::MAX) => rate,
            failed = singles => failed,
        }
    }

    /// The median latencies of single `local` and `region` transfers, in turns.
    async fn median_latencies(&self) -> Result<[f64; 2]> {
        let mut latencies = [Vec::new(), Vec::new()];
        for _ in 0..SINGLE_REQUESTS {
            for (kind, latencies) in [Kind::Local, Kind::Region].into_iter().zip(&mut latencies) {
                latencies.push(self.book(kind, 1).await?);
                tokio::time::sleep(PAUSE).await;
            }
        }
        Ok(latencies.map(|latencies| percentile(latencies, 0.5)))
    }
}

/// A client of the writer itself, because only that node reports the lag.
fn writer_client(cluster: &RegionCluster) -> Result<RestClient> {
    let topology = cluster.local().topology();
    let writer = local_cluster::observe(cluster.local())?
        .writer
        .context("there is no writer")?;
    let address = topology::host_port(topology.host(&writer)?, topology.ports.node);
    Ok(RestClient::new(&[address], 0, LAG_DURATION))
}

async fn lag(writer: &mut RestClient) -> Result<f64> {
    let response = writer
        .send("GET", "/cluster/regions", Consistency::Any, "")
        .await
        .ok();
    let lag = response.and_then(|response| response.body["state"]["lag_seconds"].as_f64());
    lag.context("the writer reports no lag")
}

/// Prints the measurements, and returns the targets that were missed.
pub(super) async fn run(cluster: &RegionCluster) -> Result<Vec<String>> {
    let (home, _) = cluster.wait_until_paired().await?;
    let bench = Bench {
        client: Client::connect_with(
            &format!("http://{}", cluster.address_of(&home)),
            crate::test_cluster::client_options(),
        )
        .await?,
        first_id: now().as_millis() << 64,
        transfers_sent: AtomicU64::new(0),
    };
    for kind in [Kind::Local, Kind::Region] {
        let payer = bench.account(kind);
        load::create_accounts(cluster, &home, [payer, payer + 1], kind).await?;
    }
    load::set_durability(cluster, &home, Kind::Local, "local").await?;
    load::set_durability(cluster, &home, Kind::Region, "region").await?;
    let [local_s, region_s] = bench.median_latencies().await?;
    let round_trips = (region_s - local_s) * 1e3 / f64::from(cluster.local().topology().link().round_trip_ms);

    let mut rates = [0.0; 2];
    for turn in 0..2 * TURNS {
        // The order is ABBA, so that a drift affects both alike.
        let has_region_ledger = matches!(turn % 4, 1 | 2);
        let durability = if has_region_ledger { "region" } else { "local" };
        for kind in [Kind::Region, Kind::MayDegrade] {
            load::set_durability(cluster, &home, kind, durability).await?;
        }
        rates[usize::from(has_region_ledger)] += bench.rate_beside_singles().await? / TURNS as f64;
    }
    load::set_durability(cluster, &home, Kind::MayDegrade, "region").await?;
    let [peak_rate, share] = [rates[0], rates[1] / rates[0]];

    let (mut lags, mut writer) = (Vec::new(), writer_client(cluster)?);
    let sample = async {
        loop {
            lags.push(lag(&mut writer).await?);
            tokio::time::sleep(PAUSE).await;
        }
    };
    let half_rate = tokio::select! {
        rate = bench.batches(LAG_DURATION, peak_rate / 2.0) => rate,
        failed = sample => failed,
    }?;
    let lag_s = percentile(lags, 0.99);
    cluster.verify_archive(&home).await?;

    println!(
        "P50 of a single transfer: local {:.1} ms, region {:.1} ms, which is {round_trips:.2} round trips more",
        local_s * 1e3,
        region_s * 1e3
    );
    println!(
        "local throughput: {peak_rate:.0} a second, and {:.0} % of that beside a region ledger",
        share * 100.0
    );
    println!("P99 of the lag at {half_rate:.0} transfers a second: {lag_s:.2} s");
    let targets = [
        (round_trips <= 1.3, "the region latency"),
        (share >= 0.9, "the local throughput"),
        (lag_s < 1.0, "the lag"),
    ];
    Ok(targets
        .iter()
        .filter(|(is_met, _)| !is_met)
        .map(|(_, name)| (*name).to_owned())
        .collect())
}
