//! Measures the overhead of a limit on every account, and of privacy. Runs with and without the control alternate, so
//! that noise affects both equally.

use super::{BenchArgs, BenchReport, workloads};
use crate::rounds::{Figure, alternate};
use crate::target::ServerEndpoint;
use crate::traffic;
use anyhow::{Result, ensure};
use clap::ValueEnum;
use cli_client::admin_client::AdminClient;
use connect::grpc::Channel;
use serde_json::json;
use std::time::{Duration, Instant};
use wire::v1::ledger_client::LedgerClient;

const ROUNDS: usize = 5;

/// Whether the benchmark's accounts have limits.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum LimitMode {
    /// Every account has an hourly and a daily cap on its count and its sum, which it never reaches.
    On,
    /// Alternate between no limits and limits, five runs each, and report the ratio.
    Turns,
}

/// How the metadata of the benchmark's transfers is encrypted.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum PrivacyMode {
    /// Under the data key.
    Off,
    /// Under the keys of the transfer's accounts.
    On,
    /// Alternate between off and on, five runs each, and report the ratio.
    Turns,
}

/// Turns on the controls that the arguments name.
pub fn configure(args: &BenchArgs, endpoint: &ServerEndpoint) -> Result<()> {
    if args.limits.is_none() && !args.has_privacy() {
        return Ok(());
    }
    let (count, amount) = (u32::MAX, u64::MAX.to_string());
    let limit = json!({
        "owner": { "ledger": 1, "every": "account" },
        "hourly_count": count, "hourly_amount": amount, "daily_count": count, "daily_amount": amount,
    });
    let client = endpoint.admin_client()?;
    if args.limits.is_some() {
        client.put("/v1/limits", &limit)?;
    }
    if args.has_privacy() {
        client.post("/v1/privacy/enable", &json!({}))?;
    }
    if args.named_payments {
        enable_screening_and_monitoring(&client)?;
    }
    Ok(())
}

pub async fn open_overdraft_accounts(
    client: &mut LedgerClient<Channel>,
    endpoint: &ServerEndpoint,
) -> Result<()> {
    let flags = ledger::AccountFlags::DEBITS_MUST_NOT_EXCEED_CREDITS.bits().into();
    let ids = 1..=traffic::ACCOUNT_COUNT;
    let accounts = Vec::from_iter(ids.clone().map(|id| wire::v1::Account {
        flags,
        ..traffic::account(id)
    }));
    workloads::send_accounts(client, &accounts).await?;
    let (admin, limit) = (endpoint.admin_client()?, json!({ "limit": u64::MAX.to_string() }));
    for id in ids {
        admin.put(&format!("/v1/accounts/{id}/overdraft"), &limit)?;
    }
    Ok(())
}

pub fn wait_for_rescreen(client: &AdminClient) -> Result<()> {
    let deadline = Instant::now() + Duration::from_secs(120);
    while client.get("/v1/screening")?["rescreening"] == true {
        ensure!(
            Instant::now() < deadline,
            "the server did not screen its accounts within two minutes"
        );
        std::thread::sleep(Duration::from_millis(50));
    }
    Ok(())
}

fn enable_screening_and_monitoring(client: &AdminClient) -> Result<()> {
    client.post_file("/v1/screening/lists", crate::parties::sanctions_list().as_bytes())?;
    wait_for_rescreen(client)?;
    let exempt: Vec<String> = (1..=crate::traffic::LAST_MERCHANT)
        .map(|id| id.to_string())
        .collect();
    let rules = json!({
        "exempt_accounts": exempt,
        "structuring": { "thresholds": [{ "ledger": 1, "amount": "1000000" }] },
    });
    client.put("/v1/aml/rules", &json!({ "enabled": true, "rules": rules }))?;
    Ok(())
}

/// Returns the report of the last run with the control, extended with the comparison.
pub async fn compare(args: &BenchArgs) -> Result<BenchReport> {
    ensure!(
        args.address.is_none(),
        "--address: privacy cannot be turned off again, so use off and on with a new ledger each"
    );
    let (mut off, mut on) = (args.clone(), args.clone());
    let names = if args.limits == Some(LimitMode::Turns) {
        (off.limits, on.limits) = (None, Some(LimitMode::On));
        [
            "unlimited_transfers_per_second",
            "limited_transfers_per_second",
            "limited_over_unlimited",
        ]
    } else {
        (off.privacy, on.privacy) = (Some(PrivacyMode::Off), Some(PrivacyMode::On));
        [
            "privacy_off_transfers_per_second",
            "privacy_on_transfers_per_second",
            "privacy_on_over_privacy_off",
        ]
    };
    let throughput: Figure = (|it| it.transfers_per_second, names);
    alternate(args, [off, on], ROUNDS, &[throughput]).await
}
