//! Transfers that the package tests create and later check for. The README's example opens their accounts, and books
//! the first one.

use anyhow::{Context, Result, ensure};
use serde_json::Value;
use std::path::Path;
use std::process::Command;

/// Runs `shanraq` with the given arguments next to the node, and returns its output.
pub type ShanraqRunner<'a> = &'a dyn Fn(&[&str]) -> Result<String>;

/// Where the package and the image write their administrator's key.
pub const KEY_FILE: &str = "/var/lib/shanraq/administrator";

/// Runs the README's example with the key that is in `key_file`.
pub fn run_readme(bash: &mut Command, address: &str, key_file: &Path) -> Result<()> {
    let (home, key) = (tempfile::tempdir()?, std::fs::read_to_string(key_file)?);
    let header = format!("header = \"Authorization: Bearer {}\"\n", key.trim());
    std::fs::write(home.path().join(".curlrc"), header)?;
    e2e::guide::run_readme(bash.env("CURL_HOME", home.path()), address)
}

/// Creates a transfer of 12.50 EUR with the given id.
pub fn create_transfer(shanraq: ShanraqRunner, id: u32) -> Result<()> {
    let id = id.to_string();
    let accounts = ["--debit", "1", "--credit", "2", "--ledger", "978"];
    let transfer = [
        "transfer", "create", "--id", &id, "--amount", "1250", "--code", "1",
    ];
    shanraq(&[&transfer[..], &accounts].concat()).map(drop)
}

/// Checks that the balance reflects exactly `transfer_count` transfers.
pub fn check_balance(shanraq: ShanraqRunner, transfer_count: u32) -> Result<()> {
    let output = shanraq(&["account", "get", "2", "--json"])?;
    let accounts: Value = serde_json::from_str(&output).with_context(|| format!("invalid JSON: {output}"))?;
    let expected = (1250 * transfer_count).to_string();
    ensure!(
        accounts[0]["credits_posted"] == expected.as_str(),
        "{transfer_count} transfers of 1250 were created, but the account is {output}"
    );
    Ok(())
}
