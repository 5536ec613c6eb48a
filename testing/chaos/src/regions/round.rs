//! One round: load, fault, the checks during the fault, recovery, and the checks of the history.

use super::api::RegionApi;
use super::cluster::{RegionCluster, eventually};
use super::fault::{self, Fault};
use super::load::{self, History, Kind, Load, now};
use super::{checker, runbook};
use crate::history::{CallOutcome, Consistency, check, check_across_shards, ensure_none};
use crate::state_reader::{StateReader, connect, transfers_of};
use anyhow::{Result, ensure};
use ledger::AccountId;
use serde_json::{Value, json};
use std::collections::BTreeSet;
use std::fmt;
use std::time::Duration;

pub(super) const TABLE_HEAD: &str = "| Fault | Longest pause of `local` writes | Acknowledged | Lost and rebooked | Period of the loss | Recovery |\n| --- | --- | --- | --- | --- | --- |";
/// An operation counts as not working after this long without a success.
const SILENCE: Duration = Duration::from_secs(5);
const LOOKUP_IDS_MAX: usize = 1_000;

pub(super) struct Report {
    pause: Duration,
    acknowledged: usize,
    lost: usize,
    /// From the first lost write to the last.
    loss_period: Duration,
    /// From the end of the fault until the regions were paired and healthy.
    recovery: Duration,
}

impl fmt::Display for Report {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let [pause, period, recovery] =
            [self.pause, self.loss_period, self.recovery].map(|it| it.as_secs_f64());
        write!(
            f,
            "{pause:.1} s | {} | {} | {period:.1} s | {recovery:.0} s",
            self.acknowledged, self.lost
        )
    }
}

impl Report {
    pub(super) fn missed_targets(&self, fault: Fault) -> impl Iterator<Item = String> {
        let (pause_max_s, loss_max_s) = match fault {
            Fault::Switchover => (8, 0),
            Fault::ZoneKill => (10, 0),
            Fault::HomeKill | Fault::HomeFreeze => (35, 1),
            Fault::NoMajority | Fault::Forced => (u64::MAX, u64::MAX),
            _ => (35, 10),
        };
        let targets = [
            ("the pause", self.pause, pause_max_s),
            ("the loss", self.loss_period, loss_max_s),
        ];
        let missed = targets
            .into_iter()
            .filter(|(_, time, max_s)| *time > Duration::from_secs(*max_s));
        missed.map(|(name, time, max_s)| format!("{name} of {time:.1?} exceeds {max_s} s"))
    }
}

pub(super) async fn run(cluster: &RegionCluster, fault: Fault, has_local_failover: bool) -> Result<Report> {
    let (home, partner) = cluster.wait_until_paired().await?;
    let load = Load::start(cluster, &home, &partner).await?;
    wait_for_state(&load, "Paired").await?;
    let map = eventually("the regions", async || cluster.map(&home).await).await?;
    let generation = load::number(&map["state"]["generation"])?;
    let (survivor, other) = if fault.moves_home() {
        (&partner, &home)
    } else {
        (&home, &partner)
    };

    let mut frozen = Vec::new();
    match fault {
        Fault::HomeCut => frozen = inject_between_freezes(cluster, fault, &home, &partner).await?,
        _ => fault.inject(cluster, &home, &partner)?,
    }
    if fault == Fault::Forced {
        wait_for_state(&load, "Alone").await?;
        cluster.run(&format!("cluster kill {home}"))?;
        cluster.run(&format!("cluster start {partner}"))?;
        let promote =
            async || cluster.follow_runbook("Promote a partner that was not paired", &[("REGION", &partner)]);
        eventually("the forced failover", promote).await?;
    }
    let expected_generation = generation + u128::from(fault.moves_home());
    if fault.moves_home() {
        wait_for_generation(cluster, survivor, expected_generation).await?;
    }
    if has_local_failover {
        let leader = eventually("a leader", async || cluster.postgres_leader(survivor)).await?;
        for process in ["postgres", "node"] {
            cluster.run(&format!("cluster kill {leader}/{process}"))?;
        }
    }
    if fault == Fault::PartnerAhead {
        let primary = cluster.postgres_leader(&home)?;
        eventually("another primary", async || {
            ensure!(
                cluster.postgres_leader(&home)? != primary,
                "{primary} is still the primary"
            );
            Ok(())
        })
        .await?;
    }
    wait_for_state(&load, fault.state()).await?;
    check_frozen(cluster, survivor, &frozen).await?;
    let mut degraded_at = Duration::MAX;
    if matches!(fault.state(), "Alone" | "Failed over") {
        degraded_at = now();
        repeat_runbook(cluster, "Let region ledgers write without the partner", &[]).await?;
        wait_for_state(&load, "Degraded").await?;
    }
    if fault.state() == "Failed over" && fault != Fault::Forced {
        for region in cluster.edges().chain([survivor.as_str()]) {
            expect_route(cluster, region, region).await?;
        }
        expect_announcement(cluster, survivor).await?;
    }
    if fault == Fault::HomeCut && !has_local_failover {
        change_settings_in_both(cluster, other, survivor)?;
    }

    match fault {
        Fault::AutomaticRejoin => drop(cluster.run(&format!("cluster kill {home}"))?),
        // This command needs a quorum of the global etcd.
        Fault::GlobalEtcdReplace => {
            drop(eventually("a quorum", async || cluster.run("cluster region resume")).await?)
        }
        _ => {}
    }
    fault::heal(cluster)?;
    let healed_at = now();
    let file = format!("lost-writes-{expected_generation}.jsonl");
    let close_gap = format!("close-gap {expected_generation}");
    let values = [
        ("REGION", other.as_str()),
        ("FILE", &file),
        ("close-gap 2", &close_gap),
        ("ADDRESS", &cluster.url_of(survivor)),
    ];
    let mut gap = None;
    if fault.state() == "Failed over" {
        // The deposed region is running again, and DNS must not send anyone there.
        expect_route(cluster, other, survivor).await?;
        let failover =
            wait_for_generation(cluster, survivor, expected_generation).await?["failovers"][0].take();
        ensure!(
            failover["validated"] == true,
            "the failover is not validated: {failover}"
        );
        gap = Some(load::time(&failover["gap"]["after_time"])?..=load::time(&failover["time"])?);
        if fault == Fault::AutomaticRejoin {
            await_automatic_rejoin(cluster, survivor, expected_generation).await?;
        }
        eventually("the rejoin", async || rejoin(cluster, &values, &file)).await?;
    }
    wait_for_state(&load, "Paired").await?;
    let history = load.stop().await?;
    let lost = find_lost(cluster, survivor, &history).await?;
    checker::check(&history, &lost, gap.as_ref(), degraded_at)?;
    let mut with_default = history.acks.iter().filter(|it| it.kind == Kind::MayDegrade);
    ensure!(
        fault == Fault::Forced || !with_default.any(|it| lost.contains(&it.id)),
        "a write with the default durability is lost, although the regions were paired"
    );
    if gap.is_some() {
        check_conservation(cluster, survivor, &history).await?;
        // The second time must book nothing.
        for _ in 0..2 {
            repeat_runbook(cluster, "Book the lost writes", &values).await?;
        }
    }
    check_history(cluster, survivor, &history, &lost).await?;
    let (last_home, _) = cluster.wait_until_paired().await?;
    let recovery = now() - healed_at;
    ensure!(last_home == *survivor, "the home is {last_home}");
    wait_for_generation(cluster, survivor, expected_generation).await?;
    cluster.verify_archive(survivor).await?;
    eventually("equal settings", async || have_equal_settings(cluster)).await?;
    let lost_times = || {
        history
            .acks
            .iter()
            .filter(|ack| lost.contains(&ack.id))
            .map(|ack| ack.booked)
    };
    Ok(Report {
        pause: checker::longest_pause(&history),
        acknowledged: history.acks.len(),
        lost: lost.len(),
        loss_period: lost_times().max().unwrap_or_default() - lost_times().min().unwrap_or_default(),
        recovery,
    })
}

/// Repeats idempotent commands until they succeed, because a busy machine can cause a local failover at any time.
async fn repeat_runbook(cluster: &RegionCluster, heading: &str, values: &[(&str, &str)]) -> Result<()> {
    eventually(&format!("the runbook's step {heading:?}"), async || {
        let result = cluster.follow_runbook(heading, values);
        result.inspect_err(|error| eprintln!("repeating after: {error:#}"))
    })
    .await
}

/// Freezes one account before the fault and one after it. Returns those whose freeze was acknowledged.
async fn inject_between_freezes(
    cluster: &RegionCluster,
    fault: Fault,
    home: &str,
    partner: &str,
) -> Result<Vec<u128>> {
    let before = now().as_millis() << 40;
    let after = before + 1;
    load::create_accounts(cluster, home, [before, after], Kind::Local).await?;
    let body = json!({ "reason": "court order" });
    let paths = [before, after].map(|id| format!("/v1/accounts/{id}/freeze"));
    eventually("a freeze", async || {
        cluster.request(home, "POST", &paths[0], &body).await
    })
    .await?;
    fault.inject(cluster, home, partner)?;
    Ok(match cluster.request(home, "POST", &paths[1], &body).await {
        Ok(_) => vec![before, after],
        Err(_) => vec![before],
    })
}

/// Must run before the rejoin, which carries lost freezes over.
async fn check_frozen(cluster: &RegionApi, home: &str, accounts: &[u128]) -> Result<()> {
    for account in accounts {
        let path = format!("/v1/freezes?account_id={account}");
        let list = eventually("the freezes", async || {
            cluster.request(home, "GET", &path, &Value::Null).await
        })
        .await?;
        ensure!(
            list["freezes"][0]["frozen"] == true,
            "the acknowledged freeze of account {account} was undone"
        );
    }
    Ok(())
}

/// Waits until the regions are paired, and checks that the archive alone yields the lost writes.
async fn await_automatic_rejoin(cluster: &RegionCluster, home: &str, generation: u128) -> Result<()> {
    eventually("the deposed region to be salvaged and emptied", async || {
        let map = cluster.map(home).await?;
        ensure!(
            !map["failovers"][0]["gap"]["salvaged_transfers"].is_null(),
            "{map}"
        );
        Ok(())
    })
    .await?;
    let gap = eventually("the automatic rejoin", async || {
        let mut map = cluster.map(home).await?;
        ensure!(map["state"]["pairing"] == "paired", "{map}");
        Ok(map["failovers"][0]["gap"].take())
    })
    .await?;
    ensure!(
        gap["closed_because"].is_null() && load::number(&gap["salvaged_transfers"])? > 0,
        "the gap should be open and hold transfers: {gap}"
    );
    let archive = cluster.local().directory().join(crate::test_cluster::ARCHIVE);
    let options = format!(
        "--from file://{} --key-file secrets/ledger-keys",
        archive.display()
    );
    cluster
        .run(&format!(
            "backup lost-writes {generation} {options} --out archived-{generation}.jsonl"
        ))
        .map(drop)
}

/// Repeats the command as an operator would while the region's servers are still starting.
fn rejoin(cluster: &RegionCluster, values: &[(&str, &str)], file: &str) -> Result<()> {
    cluster.follow_runbook("Rejoin the lost region", values)?;
    ensure!(
        cluster.local().directory().join(file).exists(),
        "{file} was not written"
    );
    Ok(())
}

/// Waits until exactly those operations work that the runbook lists for a state.
pub(super) async fn wait_for_state(load: &Load, state: &str) -> Result<()> {
    let started = now();
    let columns = [
        (Kind::Local, runbook::works(state, "`local` writes")?),
        (Kind::Region, runbook::works(state, "`region` writes")?),
        (Kind::MayDegrade, runbook::works(state, "With `--may-degrade`")?),
        (Kind::Header, state == "Paired"),
    ];
    let levels = [
        (
            Consistency::Linearizable,
            runbook::works(state, "Linearizable reads")?,
        ),
        (Consistency::Any, runbook::works(state, "`any` reads")?),
    ];
    let matches = |last_sent: Option<Duration>, should_work| match should_work {
        true => last_sent.is_some_and(|sent| sent > started.max(now() - SILENCE)),
        false => now() > last_sent.unwrap_or_default().max(started) + SILENCE,
    };
    eventually(&format!("the state {state:?}"), async || {
        let history = load.history();
        for (kind, should_work) in columns {
            let last = history
                .acks
                .iter()
                .rfind(|ack| ack.kind == kind)
                .map(|ack| ack.sent);
            ensure!(
                matches(last, should_work),
                "{kind:?} writes should work: {should_work}"
            );
        }
        for (level, should_work) in levels {
            let last = history
                .reads
                .iter()
                .rfind(|read| read.consistency == level)
                .map(|read| read.sent);
            ensure!(
                matches(last, should_work),
                "{level:?} reads should work: {should_work}"
            );
        }
        Ok(())
    })
    .await
}

pub(super) async fn wait_for_generation(
    cluster: &RegionApi,
    region: &str,
    generation: u128,
) -> Result<Value> {
    eventually(&format!("generation {generation}"), async || {
        let map = cluster.map(region).await?;
        ensure!(
            load::number(&map["state"]["generation"])? == generation,
            "{}",
            map["state"]
        );
        Ok(map)
    })
    .await
}

/// Consumers must hear of the takeover while the former home is still lost, and only once.
async fn expect_announcement(cluster: &RegionCluster, home: &str) -> Result<()> {
    let map = eventually("the regions", async || cluster.map(home).await).await?;
    let path = format!(
        "/v1/events?types=history.lost&since={}",
        load::number(&map["failovers"][0]["gap"]["after_time"])?
    );
    eventually("one event `history.lost`", async || {
        let page = cluster.request(home, "GET", &path, &Value::Null).await?;
        let causes: Vec<&Value> = page["events"]
            .as_array()
            .into_iter()
            .flatten()
            .map(|it| &it["data"]["gap"]["cause"])
            .collect();
        ensure!(causes == ["failover"], "{page}");
        Ok(())
    })
    .await
}

async fn expect_route(cluster: &RegionCluster, from: &str, to: &str) -> Result<()> {
    eventually(&format!("DNS in {from} to name {to}"), async || {
        let answer = cluster.resolve(from)?;
        ensure!(answer == to, "it names {answer}");
        Ok(())
    })
    .await
}

/// Gives two regions that cannot reach each other different settings.
fn change_settings_in_both(cluster: &RegionCluster, first: &str, second: &str) -> Result<()> {
    for (region, offset) in [(first, 1_000), (second, 2_000)] {
        let setting = format!("server.slow_read_ms={}", offset + now().as_secs() % 1_000);
        cluster.run(&format!(
            "cluster config set {setting} --reason test --wait-seconds 60 --region {region}"
        ))?;
    }
    Ok(())
}

fn have_equal_settings(cluster: &RegionCluster) -> Result<()> {
    let mut documents = BTreeSet::new();
    for (region, _) in &cluster.sites {
        let shown: Value =
            serde_json::from_str(&cluster.run(&format!("cluster config show --json --region {region}"))?)?;
        documents.insert(shown["document"]["settings"].to_string());
    }
    ensure!(documents.len() == 1, "{documents:?}");
    Ok(())
}

pub(super) async fn find_lost(cluster: &RegionApi, home: &str, history: &History) -> Result<BTreeSet<u128>> {
    let mut lost: BTreeSet<u128> = history.acks.iter().map(|ack| ack.id).collect();
    for acks in history.acks.chunks(LOOKUP_IDS_MAX) {
        let body = json!({ "ids": acks.iter().map(|ack| ack.id.to_string()).collect::<Vec<_>>() });
        let lookup = async || cluster.request(home, "POST", "/v1/transfers/lookup", &body).await;
        for transfer in eventually("a lookup", lookup).await?["transfers"]
            .as_array()
            .into_iter()
            .flatten()
        {
            lost.remove(&load::number(&transfer["id"])?);
        }
    }
    Ok(lost)
}

/// Checks that each payee has got exactly what its payer has paid, once the shards have finished their open transfers.
pub(super) async fn check_conservation(cluster: &RegionApi, home: &str, history: &History) -> Result<()> {
    let prefix = cluster.shard_prefix(home).await?;
    for &payer in &history.accounts {
        let paths = [payer, load::payee_of(payer, prefix)].map(|id| format!("/v1/accounts/{id}"));
        eventually("equal totals on both sides", async || {
            let debited = cluster.request(home, "GET", &paths[0], &Value::Null).await?;
            let credited = cluster.request(home, "GET", &paths[1], &Value::Null).await?;
            ensure!(
                load::number(&debited["debits_posted"])? == load::number(&credited["credits_posted"])?,
                "money was made or lost between {debited} and {credited}"
            );
            Ok(())
        })
        .await?;
    }
    Ok(())
}

/// Runs the history checker, once the `lost` transfers have been booked again. They must be there, but have a new timestamp.
pub(super) async fn check_history(
    cluster: &RegionApi,
    home: &str,
    history: &History,
    lost: &BTreeSet<u128>,
) -> Result<()> {
    check_conservation(cluster, home, history).await?;
    let prefix = cluster.shard_prefix(home).await?;
    let payers = history.accounts.iter().copied();
    let accounts: Vec<_> = payers
        .clone()
        .flat_map(|it| [it, load::payee_of(it, prefix)])
        .map(AccountId)
        .collect();
    let observed = eventually("the ledger's state", async || {
        let key = cluster.key.clone().map(client::Secret::new);
        let client = connect(&cluster.address_of(home), cluster.ca_file.as_deref(), key).await?;
        StateReader(client)
            .read(
                payers.clone().map(AccountId).map(transfers_of).collect(),
                &accounts,
            )
            .await
    })
    .await?;
    let mut calls = history.calls.clone();
    for call in calls.iter_mut().filter(|it| lost.contains(&it.transfer.id.0)) {
        call.outcome = CallOutcome::Unknown;
    }
    let check = if cluster.has_added_shard {
        check_across_shards
    } else {
        check
    };
    ensure_none(&check(&calls, &observed), &calls)?;
    let (booked, acknowledged) = (observed.rows.len(), history.acks.len());
    ensure!(
        booked == acknowledged,
        "{acknowledged} transfers were acknowledged, but the ledger has {booked}"
    );
    Ok(())
}
