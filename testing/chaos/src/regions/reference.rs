//! Runs the campaign's clients and the whole-bank test against a deployment that another process disrupts.
//!
//! Each line of input names a state of the runbook, and is echoed once the clients see that state and the bank has
//! worked in it. The end of the input starts the last checks, which expect one automatic failover and one switchover back.

use super::api::RegionApi;
use super::load::{self, History, Kind, Load};
use super::{checker, round};
use crate::polling::eventually;
use crate::remote_controls::{administrator, enable_controls_except};
use anyhow::{Result, ensure};
use harness::bank::model::Bank;
use harness::bank::{HISTORY_CHECKS, LOCAL_STEPS, ROUTINE_STEPS, STATE_CHECKS, STEPS, Step};
use harness::client::Client;
use harness::endpoint::Endpoint;
use harness::environment::{Control, Environment};
use rand::SeedableRng;
use rand::rngs::StdRng;
use serde_json::json;
use std::collections::BTreeSet;
use std::net::{SocketAddr, TcpListener};
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::PathBuf;
use std::time::{Duration, Instant};

const HOME: &str = "home";
const PARTNER: &str = "partner";
const SHARD_COUNT: usize = 2;
const REQUEST_TIMEOUT: Duration = Duration::from_secs(60);
/// Above every id of the steps, which unfreeze the lowest account first.
const FROZEN_ACCOUNT: u128 = 1_000_000;

/// Where the deployment is. It must be new, and have two shards.
#[derive(clap::Args)]
pub struct Options {
    /// The API of the initial home.
    #[arg(long)]
    home: SocketAddr,
    /// The API of its partner.
    #[arg(long)]
    partner: SocketAddr,
    /// The cluster's secrets directory.
    #[arg(long)]
    secrets: PathBuf,
    /// Where to listen for webhooks.
    #[arg(long)]
    webhook: SocketAddr,
}

/// Runs until standard input ends.
///
/// # Errors
/// A state is not reached, or a guarantee was violated.
pub fn run(options: &Options) -> Result<()> {
    let key = std::fs::read_to_string(options.secrets.join("administrator"))?;
    let ca_file = options.secrets.join("pki/authorities.pem");
    let admin = administrator(options.home, &options.secrets)?.with_timeout(REQUEST_TIMEOUT);
    let api = RegionApi {
        sites: vec![
            (HOME.to_owned(), options.home.to_string()),
            (PARTNER.to_owned(), options.partner.to_string()),
        ],
        ca_file: Some(ca_file),
        key: Some(key.trim().to_owned()),
        has_added_shard: true,
    };
    let runtime = tokio::runtime::Runtime::new()?;
    // The bank reads the placement only once.
    runtime.block_on(api.shard_prefix(HOME))?;
    let mut runner = BankRunner::open(admin, Endpoint::serve(TcpListener::bind(options.webhook)?));
    let load = runtime.block_on(Load::start(&api, HOME, PARTNER))?;
    runner.bank.environment.enable(Control::Approval);
    runner.bank.model.other_payers = payers_in_bank_ledger(&load.history());
    let mut steps = STEPS.to_vec();
    steps.retain(|step| LOCAL_STEPS.iter().all(|local| local.name != step.name));
    for (number, state) in (1..).zip(std::io::stdin().lines()) {
        let state = state?;
        let stage = format!("state {number} ({state})");
        runtime.block_on(round::wait_for_state(&load, &state))?;
        runtime.block_on(wait_for_partner(&load, &state))?;
        runner.run(&format!("the steps in {stage}"), &steps);
        steps = ROUTINE_STEPS.to_vec();
        // The partner is never lost.
        runner.bank.connect_to(&api.address_of(PARTNER));
        runner.run(&format!("the checks in {stage}"), STATE_CHECKS);
        // The bank's ledger is `local`, but its model allows no loss.
        runtime.block_on(wait_for_partner(&load, &state))?;
        println!("{state}");
    }
    if let Err(error) = runtime.block_on(check_load(&api, load, &runner.bank.environment.webhook)) {
        runner.failures.push(format!("the load: {error:#}"));
    }
    let map = runtime.block_on(eventually("the regions' map", async || api.map(HOME).await))?;
    runner.bank.model.salvaged_transfers =
        load::number(&map["failovers"][1]["gap"]["salvaged_transfers"]).ok();
    runner.bank.connect_to(&api.address_of(HOME));
    runner.run("the last checks", &[STATE_CHECKS, HISTORY_CHECKS].concat());
    ensure!(
        runner.failures.is_empty(),
        "these failed:\n{}",
        runner.failures.join("\n")
    );
    Ok(())
}

/// Runs the bank's steps and checks, and continues after a failure.
struct BankRunner {
    bank: Bank,
    next_seed: u64,
    failures: Vec<String>,
}

impl BankRunner {
    fn open(admin: Client, webhook: Endpoint) -> Self {
        let mut environment = Environment::attach(admin, SHARD_COUNT, webhook);
        // Approval would hold up the clients' setup.
        enable_controls_except(&mut environment, Control::Approval);
        let frozen = environment.id_on_last_shard(FROZEN_ACCOUNT);
        let mut bank = Bank::open(environment);
        bank.create_account(frozen, &[]);
        bank.freeze_account(frozen);
        Self {
            bank,
            next_seed: 0,
            failures: Vec::new(),
        }
    }

    fn run(&mut self, stage: &str, steps: &[Step]) {
        let started = Instant::now();
        for step in steps {
            self.bank.random = StdRng::seed_from_u64(self.next_seed);
            self.next_seed += 1;
            let outcome = catch_unwind(AssertUnwindSafe(|| {
                self.bank.environment.renew_approver_logins();
                (step.run)(&mut self.bank);
            }));
            if outcome.is_err() {
                eprintln!("bank: {} failed with the panic above", step.name);
                self.failures.push(format!("{stage}: {}", step.name));
            }
        }
        eprintln!("bank: {stage} took {:.1?}", started.elapsed());
    }
}

fn payers_in_bank_ledger(history: &History) -> Vec<u128> {
    let writers = history.accounts.iter().zip(Kind::ALL.into_iter().cycle());
    writers
        .filter(|(_, kind)| kind.ledger() == 1)
        .map(|(account, _)| *account)
        .collect()
}

/// Waits until the partner has served a new write across the shards. While the regions are paired, it must be a
/// `region` write, which proves that both hold all earlier WAL.
async fn wait_for_partner(load: &Load, state: &str) -> Result<()> {
    let started = load::now();
    eventually("a write through the partner", async || {
        let history = load.history();
        let payers = &history.accounts[Kind::ALL.len()..];
        let is_served = history.acks.iter().any(|ack| {
            ack.sent > started && payers.contains(&ack.account) && (ack.is_region || state != "Paired")
        });
        ensure!(is_served, "none was acknowledged");
        Ok(())
    })
    .await
}

async fn check_load(api: &RegionApi, load: Load, webhook: &Endpoint) -> Result<()> {
    let history = load.stop().await?;
    check_history(api, &history).await?;
    eventually("an event for every transfer", async || {
        let delivered = BTreeSet::from_iter(webhook.transfer_ids());
        let missing = history.acks.iter().find(|ack| !delivered.contains(&ack.id));
        ensure!(missing.is_none(), "{missing:?} has none");
        Ok(())
    })
    .await
}

async fn check_history(api: &RegionApi, history: &History) -> Result<()> {
    let map = round::wait_for_generation(api, HOME, 3).await?;
    let failover = &map["failovers"][1];
    ensure!(
        failover["kind"] == "automatic" && failover["validated"] == true,
        "{map}"
    );
    let gap = load::time(&failover["gap"]["after_time"])?..=load::time(&failover["time"])?;
    let lost = round::find_lost(api, HOME, history).await?;
    checker::check(history, &lost, Some(&gap), Duration::MAX)?;
    let salvaged = load::number(&failover["gap"]["salvaged_transfers"])?;
    ensure!(
        salvaged >= lost.len() as u128,
        "only {salvaged} of {lost:?} were salvaged"
    );
    round::check_conservation(api, HOME, history).await?;
    let prefix = api.shard_prefix(HOME).await?;
    for ack in history.acks.iter().filter(|ack| lost.contains(&ack.id)) {
        let transfer = load::transfer(ack.id, ack.account, load::payee_of(ack.account, prefix), ack.kind);
        let body = json!({ "transfers": [crate::load::transfer_json(&transfer)] });
        eventually("a resent transfer", async || {
            api.request(HOME, "POST", "/v1/transfers", &body).await
        })
        .await?;
    }
    round::check_history(api, HOME, history, &lost).await?;
    eprintln!(
        "{} transfers are booked once, {} of them after their loss; the longest pause was {:.1?}",
        history.acks.len(),
        lost.len(),
        checker::longest_pause(history)
    );
    Ok(())
}
