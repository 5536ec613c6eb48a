//! Takes the manual's screenshots of the console, from the demo bank of `shanraq up`.

use anyhow::{Context, Result};
use serde_json::{Value, json};
use std::path::{Path, PathBuf};
use std::process::Command;
use tooling::binary;
use tooling::node::Node;
use tooling::process::{apt_install, capture, find_program, workspace_root};

const CHROMIUM: &str = "chromium-headless-shell";
/// The account that the screenshots show.
const ACCOUNT_NAME: &str = "Tulpar Card Settlement";
/// Transfers per second, for five seconds each.
const TRAFFIC_RATES: [u32; 12] = [200, 250, 500, 330, 500, 1_000, 500, 330, 500, 1_000, 1_000, 500];

const DESKTOP: &str = "--window-size=1280,860";
const PHONE: &str = "--window-size=390,844";
const DARK: &str = "--blink-settings=preferredColorScheme=0";

/// Options of the screenshot command.
#[derive(clap::Args)]
pub struct Options {
    /// The directory for the images. Default: `docs/images`.
    #[arg(long)]
    out: Option<PathBuf>,
}

/// Books the demo, and saves one image of each page that the manual shows.
pub fn run(options: &Options) -> Result<()> {
    if find_program(CHROMIUM).is_none() {
        apt_install(&[CHROMIUM])?;
    }
    let out = options
        .out
        .clone()
        .unwrap_or_else(|| workspace_root().join("docs/images"));
    std::fs::create_dir_all(&out).with_context(|| format!("--out: cannot create {}", out.display()))?;
    let binary = binary::candidate()?;
    let node = Node::start_demo(&binary)?;
    let origin = format!("http://{}", node.address);
    let save_page = |name: &str, path: &str, browser_args: &[&str]| {
        let file = out.join(format!("console-{name}.png"));
        println!("{}", file.display());
        save(&format!("{origin}/console/{path}"), browser_args, &file)
    };
    let account = find_account(&origin)?;
    save_page("account", &format!("accounts/{account}"), &[DESKTOP])?;
    save_page(
        "account-phone",
        &format!("accounts/{account}"),
        &[PHONE, "--accept-lang=kk"],
    )?;
    save_page("transfers-dark", "transfers", &[DESKTOP, DARK])?;
    upload_sample(&origin)?;
    save_page("payment-files", "payment-files", &[DESKTOP])?;
    send_traffic(&origin, &account)?;
    save_page("overview", "", &[DESKTOP])?;
    node.stop()
}

fn curl(args: &[&str]) -> Result<String> {
    capture(Command::new("curl").args(["-sS", "--fail"]).args(args))
}

fn find_account(origin: &str) -> Result<String> {
    let query = json!({ "query": ACCOUNT_NAME }).to_string();
    let found: Value = serde_json::from_str(&curl(&[
        "--json",
        &query,
        &format!("{origin}/v1/accounts/search"),
    ])?)?;
    let id = found["accounts"][0]["id"].as_str();
    Ok(id
        .with_context(|| format!("the demo has no account named {ACCOUNT_NAME}"))?
        .to_owned())
}

fn upload_sample(origin: &str) -> Result<()> {
    let sample = curl(&[&format!("{origin}/console/payment-files/sample.csv")])?;
    let url = format!("{origin}/v1/payment-files");
    curl(&["--header", "content-type: text/csv", "--data-raw", &sample, &url]).map(drop)
}

/// Gives the overview a minute of activity to draw: small repeats of the account's latest transfers, and at the
/// end each of those transfers in full.
fn send_traffic(origin: &str, account: &str) -> Result<()> {
    let url = format!(
        "{origin}/v1/accounts/{account}/transfers?limit={}",
        TRAFFIC_RATES.len()
    );
    let latest: Value = serde_json::from_str(&curl(&[&url])?)?;
    let latest = latest["transfers"]
        .as_array()
        .context("the account has no transfers")?;
    let mut next_id = 1;
    let mut repeat = |original: &Value, amount: &Value, count: u32, rate: u32| {
        let mut transfer = json!({ "amount": amount });
        for field in ["debit_account_id", "credit_account_id", "ledger", "code"] {
            transfer[field] = original[field].clone();
        }
        let urls = format!("{origin}/v1/transfers/[{next_id}-{}]", next_id + count - 1);
        next_id += count;
        curl(&[
            "--request",
            "PUT",
            "--rate",
            &format!("{rate}/s"),
            "--json",
            &transfer.to_string(),
            &urls,
        ])
    };
    for (original, rate) in latest.iter().zip(TRAFFIC_RATES) {
        repeat(original, &json!("1"), 5 * rate, rate)?;
    }
    for original in latest {
        repeat(original, &original["amount"], 1, 1)?;
    }
    Ok(())
}

fn save(url: &str, browser_args: &[&str], file: &Path) -> Result<()> {
    // Chromium would save an error page without complaint.
    curl(&[url])?;
    let profile = tempfile::tempdir()?;
    let mut chromium = Command::new(CHROMIUM);
    // Chromium's sandbox does not run as root, and the only page is our own.
    chromium
        .args([
            "--no-sandbox",
            "--hide-scrollbars",
            "--disable-background-networking",
        ])
        .args(browser_args);
    chromium.arg(format!("--user-data-dir={}", profile.path().display()));
    capture(chromium.arg(format!("--screenshot={}", file.display())).arg(url)).map(drop)
}
