//! Compares what the clients were told with what all shards hold.

use super::load::{Api, History, LEDGER, TRIAL_BALANCE};
use crate::history::{CallOutcome, ClientTime, check_across_shards, check_timeouts, ensure_none};
use crate::polling::{eventually, number};
use crate::state_reader::{StateReader, connect};
use anyhow::{Result, ensure};
use client::Query;
use ledger::{AccountId, RowKind, TimestampNs};
use serde_json::Value;
use std::path::Path;
use std::time::Duration;

/// A shard's clock may run this far ahead of the machine's, to stay after a message's sender.
const CLOCK_LEAD_MAX: Duration = Duration::from_millis(250);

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

/// Checks a ledger that holds the history up to `time`, and returns the number of its transfers. A chain that was
/// in progress at that time may be present or absent, but never partial.
pub(super) async fn check(
    addresses: &[String],
    ca_file: Option<&Path>,
    history: &History,
    time: Duration,
) -> Result<usize> {
    let report = wait_until_settled(&mut Api::new(addresses, ca_file, 0)?).await?;
    let accounts: Vec<_> = history.accounts.iter().copied().map(AccountId).collect();
    let observed = eventually("the ledger's state", async || {
        let query = Query {
            ledger: LEDGER,
            ..Query::default()
        };
        StateReader(connect(&addresses[0], ca_file, None).await?)
            .read(vec![query], &accounts)
            .await
    })
    .await?;
    let since_epoch = |at: ClientTime| Duration::from_nanos(history.recorder.wall_clock_start().0 + at.0);
    let mut calls = history.recorder.calls_from(0);
    calls.retain(|call| since_epoch(call.started) <= time);
    for call in calls
        .iter_mut()
        .filter(|it| since_epoch(it.ended) + CLOCK_LEAD_MAX >= time)
    {
        call.outcome = CallOutcome::Unknown;
    }
    let mut violations = check_across_shards(&calls, &observed);
    violations.extend(check_timeouts(
        &observed,
        TimestampNs(number(&report["timestamp"])? as u64),
    ));
    ensure_none(&violations, &calls)?;
    let moved: u128 = observed
        .accounts
        .iter()
        .map(|it| it.balances.debits_posted.0)
        .sum();
    for side in ["debits_posted", "credits_posted"] {
        ensure!(
            number(&report["totals"][side])? == moved,
            "{moved} was moved: {report}"
        );
    }
    Ok(observed
        .rows
        .iter()
        .filter(|row| row.kind == RowKind::Applied)
        .count())
}
