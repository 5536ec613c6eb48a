//! Keeps the wall clock out of the code that decides, expires or dates money. That code asks `Node::now`, which ignores a
//! step of the clock that the ledger doubts.

use anyhow::{Result, ensure};
use std::process::Command;
use tooling::process::workspace_root;

const READINGS: &str = r"\b(wall_clock_now|(SystemTime|Timestamp|Zoned)::now)\b";

const MONEY_CODE: &[&str] = &[
    "crates/shanraq-ledger/src",
    "crates/engine/controls-state/src",
    "crates/engine/node/src/sequencer",
    "crates/engine/node/src/sequencer.rs",
    "crates/engine/records/src",
    "crates/engine/shards/src",
    "crates/engine/state/src",
    "crates/banking/payment-model/src",
    "crates/banking/payment-rules/src",
    "crates/banking/payment-view/src",
    "crates/banking/payments/src",
    "crates/banking/reconciliation/src",
    "crates/compliance/aml/src",
    "crates/compliance/compliance-jobs/src/books",
    "crates/compliance/compliance-jobs/src/screener/run.rs",
    "crates/compliance/policy/src",
    "crates/compliance/privacy/src",
    "crates/serving/admin-api/src/payment_files",
    "crates/serving/gateway/src/accounts.rs",
    "crates/serving/gateway/src/controls",
    "crates/serving/gateway/src/reads",
    "crates/serving/gateway/src/writes",
];

/// The lines of that code which read the wall clock.
pub(super) fn readings() -> Result<Vec<String>> {
    let mut grep = Command::new("grep");
    grep.current_dir(workspace_root());
    let output = grep
        .args(["-rnE", "--include=*.rs", READINGS])
        .args(MONEY_CODE)
        .output()?;
    ensure!(
        output.stderr.is_empty(),
        "{}",
        String::from_utf8_lossy(&output.stderr)
    );
    let lines = String::from_utf8(output.stdout)?;
    Ok(lines
        .lines()
        .map(|line| format!("{line}: this code handles money, and must use the ledger's time"))
        .collect())
}
