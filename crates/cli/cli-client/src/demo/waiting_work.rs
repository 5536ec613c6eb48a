//! Gives the demo bank's staff something to do: a payment file's receipt, monitoring cases and a break.

use crate::admin_client::AdminClient;
use anyhow::{Context, Result, ensure};
use api_types::accounts::Balance;
use api_types::compliance::cases::ComplianceCaseList;
use api_types::compliance::reconciliation::ReconciliationList;
use api_types::payment_files::PaymentFileOutcome;
use payments::Mapping;
use payments::demo::{self, Activity};
use serde_json::json;
use std::time::{Duration, Instant};

const MONITORING: &str = "/v1/aml/rules";
/// After this, the demo continues without its cases.
const CASE_TIMEOUT: Duration = Duration::from_secs(10);

/// Uploads payments that look like structuring. Monitoring is on only meanwhile, so the demo leaves no control on.
pub(super) fn upload_suspicious_file(client: &AdminClient) -> Result<()> {
    let off = json!({ "enabled": false });
    let rules = json!({
        "ledgers": [978],
        "structuring": { "thresholds": [{ "ledger": 978, "amount": "1000000" }] },
        "fan_in": off, "fan_out": off, "pass_through": off, "cycle": off,
    });
    client.put(MONITORING, &json!({ "enabled": true, "rules": rules }))?;
    let outcome = client.post_file_as::<PaymentFileOutcome>("/v1/payment-files", demo::INVOICES_CSV)?;
    ensure!(outcome.counts.refused == 0, "an invoice of the demo was refused");
    let deadline = Instant::now() + CASE_TIMEOUT;
    while client
        .get_as::<ComplianceCaseList>("/v1/compliance/cases")?
        .cases
        .is_empty()
        && Instant::now() < deadline
    {
        std::thread::sleep(Duration::from_millis(50));
    }
    client.put(MONITORING, &off).map(drop)
}

/// Imports the statement of the New York correspondent, unless an interrupted run already did.
pub(super) fn reconcile(client: &AdminClient, mapping: &Mapping, activity: &Activity) -> Result<()> {
    if !client
        .get_as::<ReconciliationList>("/v1/reconciliations")?
        .reconciliations
        .is_empty()
    {
        return Ok(());
    }
    let statement =
        demo::CorrespondentStatement::new(mapping, activity).context("the demo has no correspondent")?;
    let account = statement.account.0;
    let opening = client.get_as::<Balance>(&format!(
        "/v1/accounts/{account}/balance?at={}",
        statement.opens_at.0
    ))?;
    let cents =
        i128::try_from(opening.totals.debits_posted.0)? - i128::try_from(opening.totals.credits_posted.0)?;
    let path = format!("/v1/reconciliations/{account}/statements");
    client
        .post_file(&path, statement.to_mt940(cents).as_bytes())
        .map(drop)
}
