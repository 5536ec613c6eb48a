//! `shanraq ledger export`: writes a running node's accounts and transfers as a data set for analysis.

use anyhow::{Context, Result};
use aws_lc_rs::hmac;
use aws_lc_rs::rand::SystemRandom;
use clap::Args;
use classification::export::{
    self, HistoryEntry, Options, Order, Page, Progress, Source, SourceError, Summary, TimeUnit,
};
use cli_client::grpc::{GrpcClient, RemoteArgs};
use ledger::{Account, EVENTS_PER_REQUEST_MAX, LedgerDescription};
use serde_json::json;
use std::num::NonZeroU8;
use std::path::PathBuf;
use std::time::{Duration, Instant};
use wire::{convert, v1 as proto};

const PROGRESS_INTERVAL: Duration = Duration::from_secs(2);

/// Export accounts and transfers for analysis, without names or original ids.
#[derive(Debug, Args)]
pub struct ExportArgs {
    #[command(flatten)]
    remote: RemoteArgs,
    /// Replace ids, drop metadata, names and user data, and round times. The result can still identify people.
    #[arg(long, required = true)]
    anonymized: bool,
    /// The directory to create. It must not exist.
    #[arg(long = "out", value_name = "DIR")]
    to: PathBuf,
    /// Round times down to the hour, day or month, in UTC.
    #[arg(long, value_name = "UNIT", default_value = "day")]
    round_times: TimeUnit,
    /// Round amounts to this many significant digits. Default: exact amounts.
    #[arg(long, value_name = "DIGITS", value_parser = clap::value_parser!(u8).range(1..=38))]
    round_amounts: Option<u8>,
}

/// Runs the command. It succeeds only if the export is complete.
pub fn run(args: &ExportArgs) -> Result<()> {
    assert!(args.anonymized, "the parser requires --anonymized");
    let mut source = NodeSource(args.remote.connect()?);
    // The key exists only in this process, so nobody can recompute the ids afterwards.
    let key = hmac::Key::generate(hmac::HMAC_SHA256, &SystemRandom::new())
        .context("cannot generate a random key")?;
    let keyed_hash = |message: &[u8]| -> [u8; 16] {
        let mut truncated = [0; 16];
        truncated.copy_from_slice(&hmac::sign(&key, message).as_ref()[..16]);
        truncated
    };
    let options = Options {
        time_unit: args.round_times,
        amount_digits: args.round_amounts.and_then(NonZeroU8::new),
        sort_memory_bytes: export::SORT_MEMORY_BYTES,
    };
    let mut last_report = Instant::now();
    let mut report = |progress: Progress| {
        if last_report.elapsed() >= PROGRESS_INTERVAL {
            eprintln!("{}: {}", progress.stage, progress.rows);
            last_report = Instant::now();
        }
    };
    let summary = export::export(&mut source, &keyed_hash, options, &args.to, &mut report)?;
    print_summary(args, &summary)
}

fn print_summary(args: &ExportArgs, summary: &Summary) -> Result<()> {
    if args.remote.json {
        let value = json!({
            "directory": args.to.display().to_string(),
            "as_of": summary.as_of.to_string(),
            "round_times": args.round_times.name(),
            "round_amounts": args.round_amounts,
            "accounts": summary.accounts,
            "unique_accounts": summary.unique_accounts,
            "transfers": summary.transfers,
            "unique_transfers": summary.unique_transfers,
            "accounts_with_unique_transfer": summary.accounts_with_unique_transfer,
        });
        println!("{}", serde_json::to_string_pretty(&value)?);
        return Ok(());
    }
    println!(
        "Exported {} accounts and {} transfers to {}.",
        summary.accounts,
        summary.transfers,
        args.to.display()
    );
    println!(
        "{} accounts and {} transfers are unique without their ids. Those transfers involve {} accounts.",
        summary.unique_accounts, summary.unique_transfers, summary.accounts_with_unique_transfer
    );
    println!("Treat the files as personal data. Their README.md states the re-identification limits.");
    Ok(())
}

/// Reads a node through gRPC, with the caller's rights.
struct NodeSource(GrpcClient);

impl Source for NodeSource {
    fn accounts(&mut self, order: Order, token: &str) -> Result<Page<Account>, SourceError> {
        let page = self.0.call(query(order, token), async |client, request| {
            client.query_accounts(request).await
        })?;
        let mut items = Vec::with_capacity(page.accounts.len());
        for account in &page.accounts {
            items.push(convert::account_from_wire(account)?);
        }
        Ok(Page {
            items,
            next_token: page.next_page,
        })
    }

    fn transfers(&mut self, order: Order, token: &str) -> Result<Page<HistoryEntry>, SourceError> {
        let page = self.0.call(query(order, token), async |client, request| {
            client.query_transfers(request).await
        })?;
        let mut items = Vec::with_capacity(page.transfers.len());
        for stored in &page.transfers {
            let transfer = stored.transfer.as_ref();
            let transfer = transfer.context("the node returned a row without a transfer")?;
            items.push(HistoryEntry {
                transfer: convert::transfer_from_wire(transfer)?,
                expired: stored.expired,
            });
        }
        Ok(Page {
            items,
            next_token: page.next_page,
        })
    }

    fn ledgers(&mut self) -> Result<Vec<LedgerDescription>, SourceError> {
        let mut ledgers = Vec::new();
        for description in self.0.list_ledgers()? {
            ledgers.push(convert::description_from_wire(description)?);
        }
        Ok(ledgers)
    }
}

fn query(order: Order, token: &str) -> proto::QueryRequest {
    let (order, limit) = match order {
        Order::OldestFirst => (proto::Order::OldestFirst, EVENTS_PER_REQUEST_MAX as u32),
        Order::NewestFirst => (proto::Order::NewestFirst, 1),
    };
    proto::QueryRequest {
        limit,
        order: order.into(),
        page: token.to_owned(),
        ..proto::QueryRequest::default()
    }
}
