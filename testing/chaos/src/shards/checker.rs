//! Compares what the clients were told with what all shards hold.

use super::load::{Api, History, TRIAL_BALANCE};
use crate::polling::{eventually, number};
use anyhow::{Result, ensure};
use serde_json::{Value, json};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

/// A shard's clock may run this far ahead of the machine's, to stay after a message's sender.
const CLOCK_LEAD_MAX: Duration = Duration::from_millis(250);
const PAGE_SIZE: usize = 500;

fn items(list: &Value) -> impl Iterator<Item = &Value> {
    list.as_array().into_iter().flatten()
}

/// Waits until no chain is open and every hold has ended. Returns the trial balance.
async fn wait_until_settled(api: &mut Api) -> Result<Value> {
    eventually("the shards to settle", async || {
        let report = api.call(TRIAL_BALANCE, &Value::Null).await?;
        ensure!(
            report["totals"]["debits_pending"] == "0",
            "holds remain: {report}"
        );
        let list = api.call("/v1/shards", &Value::Null).await?;
        let is_idle = |shard: &Value| {
            ["in_doubt", "open_chains", "backlog"]
                .iter()
                .all(|it| shard["progress"][it] == "0")
        };
        ensure!(items(&list["shards"]).all(is_idle), "{list}");
        api.call(TRIAL_BALANCE, &Value::Null).await
    })
    .await
}

/// Lists the ids of all transfers, each of which must appear once.
async fn stored_transfers(api: &mut Api) -> Result<BTreeSet<u128>> {
    let (mut ids, mut query) = (BTreeSet::new(), json!({ "ledger": 1, "limit": PAGE_SIZE }));
    loop {
        let mut page = api.call("/v1/transfers/query", &query).await?;
        for row in items(&page["transfers"]).filter(|it| it["kind"] == "transfer") {
            ensure!(
                ids.insert(number(&row["id"])?),
                "a transfer is listed twice: {row}"
            );
        }
        match page["next_page"].take() {
            Value::Null => return Ok(ids),
            next => query["page"] = next,
        }
    }
}

/// Checks a ledger that holds the history up to `time`, and returns the number of its transfers. A chain that was
/// in progress at that time may be present or absent, but never partial.
pub(super) async fn check(api: &mut Api, history: &History, time: Duration) -> Result<usize> {
    let report = wait_until_settled(api).await?;
    let mut stored = stored_transfers(api).await?;
    let (count, mut totals) = (stored.len(), BTreeMap::<u128, [u128; 2]>::new());
    for chain in &history.chains {
        let present = chain.legs.iter().filter(|leg| stored.remove(&leg.id)).count();
        ensure!(
            present == 0 || present == chain.legs.len(),
            "a chain is booked in part: {chain:?}"
        );
        if chain.answered + CLOCK_LEAD_MAX < time {
            ensure!(
                (present > 0) == chain.is_booked,
                "the ledger contradicts the answer: {chain:?}"
            );
        }
        ensure!(
            present == 0 || chain.sent <= time,
            "a later chain is booked: {chain:?}"
        );
        for leg in &chain.legs[..present] {
            totals.entry(leg.debit).or_default()[0] += leg.posted;
            totals.entry(leg.credit).or_default()[1] += leg.posted;
        }
    }
    ensure!(stored.is_empty(), "no client sent {stored:?}");
    let moved: u128 = totals.values().map(|[debits, _]| debits).sum();
    for side in ["debits_posted", "credits_posted"] {
        ensure!(
            number(&report["totals"][side])? == moved,
            "{moved} was moved: {report}"
        );
    }
    for ids in history.accounts.chunks(PAGE_SIZE) {
        let ids: Vec<_> = ids.iter().map(u128::to_string).collect();
        for account in items(&api.call("/v1/accounts/lookup", &json!({ "ids": ids })).await?["accounts"]) {
            let [debits, credits] = totals.remove(&number(&account["id"])?).unwrap_or_default();
            let actual = [
                "debits_posted",
                "credits_posted",
                "debits_pending",
                "credits_pending",
            ];
            let actual = actual.map(|name| number(&account[name]).ok());
            ensure!(
                actual == [debits, credits, 0, 0].map(Some),
                "expected {debits} and {credits}: {account}"
            );
            ensure!(
                debits <= credits || account["code"] == 1,
                "a limit is exceeded: {account}"
            );
        }
    }
    ensure!(totals.is_empty(), "accounts are missing: {totals:?}");
    Ok(count)
}
