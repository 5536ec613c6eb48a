//! `shanraq payment-file`: lets a node import payment files, and reads their receipts.

use super::import::FuturePayments;
use anyhow::Result;
use clap::{Args, Subcommand};
use logs::escape_for_terminal;
use remote::grpc::RemoteArgs;
use remote::payment_files::{PaymentFilesClient, UploadOptions};
use remote::status_reports;
use serde_json::Value;
use std::io::Write as _;
use std::path::{Path, PathBuf};

/// Upload payment files to a node, and read their receipts.
///
/// The node imports a pain.001 or CSV file of up to 8 MiB with its stored mapping, and keeps a receipt. Use
/// `shanraq import` for larger files and for opening balances.
#[derive(Debug, Args)]
pub struct PaymentFileArgs {
    #[command(flatten)]
    remote: RemoteArgs,
    #[command(subcommand)]
    command: PaymentFileCommand,
}

#[derive(Debug, Subcommand)]
enum PaymentFileCommand {
    /// Print the stored mapping, or replace it.
    Mapping {
        /// The new mapping. See docs/reference/payment-files.md.
        file: Option<PathBuf>,
    },
    /// Print the outcome that every payment would have, without changing anything.
    Plan(FileArgs),
    /// Pay a file. Uploading it again pays nothing twice. Exits with 2 if any payment was refused.
    Upload {
        #[command(flatten)]
        file: FileArgs,
        /// Write the status report (pain.002) to this directory.
        #[arg(long)]
        reports: Option<PathBuf>,
    },
    /// List the receipts of uploads, newest first.
    List {
        /// The maximum number of receipts, up to 1,000.
        #[arg(long, default_value_t = 20)]
        limit: u32,
    },
    /// Print a receipt with the outcome of each payment.
    Show {
        /// The receipt's id.
        #[arg(value_parser = remote::id::parse)]
        id: u128,
    },
}

#[derive(Debug, Args)]
struct FileArgs {
    /// The payment file.
    file: PathBuf,
    /// How to handle payments that are not due yet.
    #[arg(long, value_enum, default_value_t = FuturePayments::Refuse)]
    later: FuturePayments,
    /// Pay these suspected duplicates: 3,5-9@CODE or all@CODE, with the numbers and the code in the plan.
    #[arg(long, value_name = "NUMBERS@CODE")]
    confirm: Option<String>,
}

impl FileArgs {
    fn options(&self, with_status_report: bool) -> UploadOptions<'_> {
        UploadOptions {
            later: match self.later {
                FuturePayments::Refuse => "refuse",
                FuturePayments::Wait => "wait",
                FuturePayments::Schedule => "schedule",
                FuturePayments::Book => "book",
            },
            confirm: self.confirm.as_deref(),
            with_status_report,
        }
    }
}

/// Runs the command. Returns false if a plan or an upload refuses a payment.
pub fn run(args: &PaymentFileArgs) -> Result<bool> {
    let client = PaymentFilesClient::new(&args.remote)?;
    let (value, print): (Value, fn(&Value)) = match &args.command {
        PaymentFileCommand::Mapping { file: None } => {
            (client.mapping()?, |it| print!("{}", text(&it["mapping"])))
        }
        PaymentFileCommand::Mapping { file: Some(path) } => {
            (client.set_mapping(path)?, |_| println!("the mapping was stored"))
        }
        PaymentFileCommand::Plan(file) => (client.plan(&file.file, &file.options(false))?, print_outcome),
        PaymentFileCommand::Upload { file, reports } => {
            (upload(&client, file, reports.as_deref())?, print_outcome)
        }
        PaymentFileCommand::List { limit } => {
            (client.receipts(*limit)?, |it| items(it).for_each(print_receipt))
        }
        PaymentFileCommand::Show { id } => (client.receipt(*id)?, |it| {
            print_receipt(&it["receipt"]);
            items(&it["payments"]).for_each(print_payment);
        }),
    };
    match args.remote.json {
        true => println!("{value:#}"),
        false => print(&value),
    }
    Ok(value["counts"]["refused"].as_u64().unwrap_or(0) == 0)
}

/// Uploads a file. In the result, `status_report` is the path of the saved report.
fn upload(client: &PaymentFilesClient, args: &FileArgs, reports: Option<&Path>) -> Result<Value> {
    let mut outcome = client.upload(&args.file, &args.options(reports.is_some()))?;
    if let Some(directory) = reports {
        let name = args.file.file_name().unwrap_or_default().to_string_lossy();
        let path = status_reports::save(directory, &name, |mut out| {
            out.write_all(text(&outcome["status_report"]).as_bytes())?;
            Ok(out)
        })?;
        outcome["status_report"] = path.display().to_string().into();
    }
    Ok(outcome)
}

fn text(value: &Value) -> &str {
    value.as_str().unwrap_or_default()
}

fn items(value: &Value) -> impl Iterator<Item = &Value> {
    value.as_array().into_iter().flatten()
}

/// Lists the outcomes that occur, such as `3 paid, 1 refused`.
fn format_counts(counts: &Value) -> String {
    let counts = counts
        .as_object()
        .into_iter()
        .flatten()
        .filter(|(_, count)| **count != 0);
    let counts: Vec<String> = counts
        .map(|(name, count)| format!("{count} {}", name.replace('_', " ")))
        .collect();
    counts.join(", ")
}

/// Prints a plan with all of its payments, or an upload with its refusals.
fn print_outcome(outcome: &Value) {
    let receipt_id = outcome["receipt_id"].as_str();
    let counts = format_counts(&outcome["counts"]);
    match receipt_id {
        Some(id) => println!("receipt {id}: {counts}"),
        None => println!("plan: {counts}"),
    }
    let payments = || items(&outcome["payments"]);
    payments()
        .filter(|it| receipt_id.is_none() || it["outcome"] == "refused")
        .for_each(print_payment);
    items(&outcome["notes"]).for_each(|note| println!("note: {}", escape_for_terminal(text(note))));
    if payments().any(|it| it["needs_confirmation"] == true) {
        println!(
            "pay suspected duplicates with --confirm NUMBERS@{}",
            text(&outcome["confirmation_code"])
        );
    }
    if let Some(path) = outcome["status_report"].as_str() {
        println!("status report: {path}");
    }
}

fn print_receipt(receipt: &Value) {
    let started = text(&receipt["started"]).parse().ok();
    let started = started
        .and_then(|ns| jiff::Timestamp::from_nanosecond(ns).ok())
        .unwrap_or_default();
    let [id, status, uploader] = ["id", "status", "uploader"].map(|name| text(&receipt[name]));
    println!(
        "{id:>20}  {started:.0}  {status:<11} {uploader}  {}",
        format_counts(&receipt["counts"])
    );
}

fn print_payment(payment: &Value) {
    let fields = [
        "amount",
        "currency",
        "creditor_account",
        "transfer_id",
        "due",
        "reason_code",
        "reason",
    ];
    let details: Vec<&str> = fields.iter().filter_map(|name| payment[name].as_str()).collect();
    let [number, line] = ["number", "line"].map(|name| payment[name].to_string());
    let (outcome, details) = (text(&payment["outcome"]), escape_for_terminal(&details.join(" ")));
    println!("{number:>7}  line {line:<7} {outcome:<17} {details}");
}
