//! The scenarios that time a whole command instead of a workload of `shanraq tools bench`. Each returns transfers per second.

use anyhow::{Result, ensure};
use std::fmt::Write as _;
use std::fs;
use std::path::Path;
use std::process::Command;
use std::time::Instant;
use tooling::node::Node;
use tooling::process::capture;

const IMPORTED_PAYMENTS: u32 = 50_000;
const RESTORED_TRANSFERS: u32 = 1_000_000;
const MAPPING: &str = r#"
bank = { name = "Tulpar Bank", bics = ["TULPKZKA"] }
currency = [{ code = "EUR" }]
own = [{ iban_prefix = "KZ??998", code = 2010, opened_by_payments = true }]
clearing = [{ account = "TARGET-EUR", code = 1110 }]
"#;

/// Imports a CSV file of payments with names into a new node.
pub fn import(shanraq: &Path, folder: &Path) -> Result<f64> {
    let mut file =
        "payment_id,debtor_account,creditor_account,amount,currency,creditor_name,remittance\n".to_owned();
    for id in 1..=IMPORTED_PAYMENTS {
        writeln!(
            file,
            "{id},KZ719980000000009001,DE89370400440532013000,{id}.00,EUR,Anna Schmidt,Invoice {id}"
        )?;
    }
    fs::write(folder.join("payments.csv"), file)?;
    fs::write(folder.join("bank.toml"), MAPPING)?;
    let node = Node::start_under(shanraq, folder)?;
    let mut import = command(
        shanraq,
        folder,
        "payment-file import --mapping bank.toml payments.csv --address",
    );
    let started = Instant::now();
    let summary = capture(import.arg(&node.address))?;
    let rate = f64::from(IMPORTED_PAYMENTS) / started.elapsed().as_secs_f64();
    ensure!(
        summary
            .replace(',', "")
            .contains(&format!(": {IMPORTED_PAYMENTS} settled")),
        "the import is incomplete: {summary}"
    );
    node.stop()?;
    Ok(rate)
}

/// Restores an archive without a base backup. The binary `load` generates its transfers.
pub fn restore(shanraq: &Path, load: &Path, folder: &Path) -> Result<f64> {
    let mut node = Node::start_under(shanraq, folder)?;
    let workload = format!("tools bench --workload batch --transfers {RESTORED_TRANSFERS} --address");
    capture(command(load, folder, &workload).arg(&node.address))?;
    node.terminate()?;
    node.ensure_no_logged_errors()?;
    let folder = node.data_directory.join("..").canonicalize()?;
    fs::create_dir(folder.join("archive"))?;
    let archive = format!("file://{}/archive", folder.display());
    capture(command(shanraq, &folder, "backup create --dir data --to").arg(&archive))?;
    let mut restore = command(
        shanraq,
        &folder,
        "backup restore --key-file data/keys --to restored --full-replay --from",
    );
    let started = Instant::now();
    capture(restore.arg(&archive))?;
    Ok(f64::from(RESTORED_TRANSFERS) / started.elapsed().as_secs_f64())
}

fn command(shanraq: &Path, folder: &Path, arguments: &str) -> Command {
    let mut command = tooling::binary::isolated(shanraq);
    command.args(arguments.split(' ')).current_dir(folder);
    command
}
