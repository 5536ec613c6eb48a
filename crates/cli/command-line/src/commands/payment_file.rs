//! `shanraq payment-file`: lets a node import payment files, and reads their receipts.

use super::encoding::PaymentEncodingArgs;
use super::import::FuturePayments;
use crate::output::{format_time, print_line};
use anyhow::{Context, Result};
use api_types::payment_files::{
    FilePayment, FilePaymentOutcome, PaymentCounts, PaymentFileOutcome, ReceiptSummary,
};
use api_types::versions::{MappingHistory, MappingVersion};
use clap::{Args, Subcommand};
use cli_client::admin_client::AdminClient;
use cli_client::grpc::RemoteArgs;
use cli_client::payment_files::{PaymentFilesClient, UploadOptions};
use cli_client::response::Response;
use cli_client::status_reports;
use logs::escape_for_terminal;
use serde_json::{Value, json};
use std::io::Write as _;
use std::path::{Path, PathBuf};

/// Import or upload payment files, and read their receipts.
///
/// The node imports an uploaded pain.001 or CSV file of up to 8 MiB with its stored mapping, and keeps a receipt. Use
/// `import` for larger files and for opening balances.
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
    /// Print the current mapping and the earlier ones, newest first.
    MappingHistory,
    /// Print the outcome that every payment would have, without changing anything.
    Plan(FileArgs),
    /// Pay a file. Uploading it again pays nothing twice. Exits with 2 if any payment was refused or waits.
    Upload {
        #[command(flatten)]
        file: FileArgs,
        /// Write the status report (pain.002) to this directory.
        #[arg(long)]
        reports: Option<PathBuf>,
        /// Let a payment with a sanctions hit wait for review, instead of refusing it.
        #[arg(long)]
        review: bool,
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
        #[arg(value_parser = cli_client::id::parse)]
        id: u128,
    },
    Import(super::import::ImportArgs),
}

#[derive(Debug, Args)]
struct FileArgs {
    /// The payment file.
    file: PathBuf,
    #[command(flatten)]
    text: PaymentEncodingArgs,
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
            encoding: self.text.encoding.map(|it| it.name()),
            with_status_report,
        }
    }
}

/// Runs the command. Returns false if a plan or an upload refuses a payment.
pub fn run(args: &PaymentFileArgs) -> Result<bool> {
    let client = || PaymentFilesClient::new(&args.remote);
    let print = |json: &Value, print_text: &dyn Fn()| match args.remote.json {
        true => println!("{json:#}"),
        false => print_text(),
    };
    let report = |outcome: Response<PaymentFileOutcome>| {
        print(&outcome.json, &|| print_outcome(&outcome));
        outcome.counts.refused == 0 && outcome.counts.waiting.is_none()
    };
    match &args.command {
        PaymentFileCommand::Import(args) => return super::import::run(args),
        PaymentFileCommand::Mapping { file: None } => {
            let stored = client()?.mapping()?;
            print(&stored.json, &|| print!("{}", stored.mapping));
        }
        PaymentFileCommand::Mapping { file: Some(path) } => {
            let stored = client()?.set_mapping(path)?;
            print(&stored.json, &|| println!("the mapping was stored"));
        }
        PaymentFileCommand::MappingHistory => {
            let history =
                AdminClient::new(&args.remote)?.get_all::<MappingHistory>("/v1/payment-mapping/history")?;
            print(&history.json, &|| {
                history.mappings.iter().for_each(print_mapping_version)
            });
        }
        PaymentFileCommand::Plan(file) => {
            return client()?.plan(&file.file, &file.options(false)).map(report);
        }
        PaymentFileCommand::Upload {
            file,
            reports,
            review,
        } => {
            return upload(&client()?.with_review(*review), file, reports.as_deref()).map(report);
        }
        PaymentFileCommand::List { limit } => {
            let list = client()?.receipts(*limit)?;
            print(&list.json_items().into(), &|| {
                list.receipts.iter().for_each(print_receipt)
            });
        }
        PaymentFileCommand::Show { id } => {
            let page = client()?.receipt(*id)?;
            let json = json!({ "receipt": page.json["receipt"], "payments": page.json_items() });
            print(&json, &|| {
                page.receipt.iter().for_each(print_receipt);
                page.payments.iter().for_each(print_payment);
            });
        }
    }
    Ok(true)
}

/// Uploads a file. In the result, `status_report` is the path of the saved report.
fn upload(
    client: &PaymentFilesClient,
    args: &FileArgs,
    reports: Option<&Path>,
) -> Result<Response<PaymentFileOutcome>> {
    let mut outcome = client.upload(&args.file, &args.options(reports.is_some()))?;
    if let Some(directory) = reports {
        let report = outcome.body.status_report.take();
        let report = report.context("the file was imported, but the response has no status report")?;
        let name = args.file.file_name().unwrap_or_default().to_string_lossy();
        let path = status_reports::save(directory, &name, |mut out| {
            out.write_all(report.as_bytes())?;
            Ok(out)
        })?;
        outcome.body.status_report = Some(path.display().to_string());
        outcome.json["status_report"] = json!(outcome.status_report);
    }
    Ok(outcome)
}

/// Lists the outcomes that occur, such as `3 paid, 1 refused`.
fn format_counts(counts: &PaymentCounts) -> String {
    let counts = [
        (counts.paid, "paid"),
        (counts.already_paid, "already paid"),
        (counts.scheduled, "scheduled"),
        (counts.already_scheduled, "already scheduled"),
        (counts.not_due, "not due"),
        (counts.refused, "refused"),
        (counts.unknown, "unknown"),
        (counts.waiting.unwrap_or(0), "waiting"),
    ];
    let counts = counts.iter().filter(|(count, _)| *count != 0);
    let counts: Vec<String> = counts.map(|(count, name)| format!("{count} {name}")).collect();
    counts.join(", ")
}

/// Prints a plan with all of its payments, or an upload with its refusals.
fn print_outcome(outcome: &PaymentFileOutcome) {
    let counts = format_counts(&outcome.counts);
    match outcome.receipt_id {
        Some(id) => println!("receipt {id}: {counts}"),
        None => println!("plan: {counts}"),
    }
    let payments = || outcome.payments.iter();
    payments()
        .filter(|it| {
            outcome.receipt_id.is_none()
                || matches!(
                    it.outcome,
                    FilePaymentOutcome::Refused | FilePaymentOutcome::Waiting
                )
        })
        .for_each(print_payment);
    for note in &outcome.notes {
        println!("note: {}", escape_for_terminal(note));
    }
    if payments().any(|it| it.details.needs_confirmation == Some(true)) {
        println!(
            "pay suspected duplicates with --confirm NUMBERS@{}",
            outcome.confirmation_code
        );
    }
    if let Some(path) = &outcome.status_report {
        println!("status report: {path}");
    }
}

fn print_receipt(receipt: &ReceiptSummary) {
    let started = i128::try_from(receipt.started.0).ok();
    let started = started
        .and_then(|ns| jiff::Timestamp::from_nanosecond(ns).ok())
        .unwrap_or_default();
    println!(
        "{:>20}  {started:.0}  {:<11} {}  {}",
        receipt.id,
        receipt.status.name(),
        receipt.uploader.as_deref().unwrap_or_default(),
        format_counts(&receipt.counts)
    );
}

fn print_payment(payment: &FilePayment) {
    let FilePayment { number, line, .. } = payment;
    let fields = [
        &payment.details.amount,
        &payment.details.currency,
        &payment.details.creditor_account,
        &payment.transfer_id.map(|id| id.to_string()),
        &payment.due,
        &payment.reason_code,
        &payment.details.reason,
    ];
    let details: Vec<&str> = fields.iter().filter_map(|field| field.as_deref()).collect();
    let (outcome, details) = (payment.outcome.name(), escape_for_terminal(&details.join(" ")));
    println!("{number:>7}  line {line:<7} {outcome:<17} {details}");
}

fn print_mapping_version(version: &MappingVersion) {
    let user = version.replaced_by.as_deref().unwrap_or("an anonymous client");
    let end = version
        .until
        .map(|at| format!(", until {user} replaced it at {}", format_time(at)));
    print_line(&format!(
        "# In force from {}{}",
        format_time(version.since),
        end.unwrap_or_default()
    ));
    version.mapping.lines().for_each(print_line);
    println!();
}
