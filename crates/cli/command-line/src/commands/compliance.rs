//! `shanraq compliance`: the controls report.

use crate::output::print_line;
use anyhow::{Context, Result};
use clap::{Args, Subcommand};
use cli_client::admin_client::AdminClient;
use cli_client::grpc::RemoteArgs;
use controls_report::{Report, Status};
use serde::Deserialize as _;
use std::path::PathBuf;

/// Report on the controls that support PCI DSS, SOX, GDPR and AML requirements.
#[derive(Debug, Args)]
pub struct ComplianceArgs {
    #[command(flatten)]
    remote: RemoteArgs,
    #[command(subcommand)]
    action: Action,
}

#[derive(Debug, Subcommand)]
enum Action {
    /// Check every control, and list the bank's own duties. This is not a certification. Exits with 2 if a control fails.
    Report {
        /// Also write the report to this file, as a self-contained page. An existing file is replaced.
        #[arg(long, value_name = "FILE")]
        html: Option<PathBuf>,
    },
}

/// Runs the command. Returns false if a control fails.
pub fn run(args: &ComplianceArgs) -> Result<bool> {
    let Action::Report { html } = &args.action;
    let response = AdminClient::new(&args.remote)?.get("/v1/compliance/report")?;
    let report = Report::deserialize(&response).context("the node's report cannot be read")?;
    if let Some(path) = html {
        std::fs::write(path, report.to_html()).with_context(|| format!("cannot write {}", path.display()))?;
    }
    match args.remote.json {
        true => println!("{response:#}"),
        false => print_report(&report),
    }
    Ok(report.count(Status::Fail) == 0)
}

fn print_report(report: &Report) {
    let width = report.controls.iter().map(|it| it.id.len()).max().unwrap_or(0);
    let row = |status: &str, id: &str, text: &str| print_line(&format!("{status:<7}  {id:<width$}  {text}"));
    row("STATUS", "CONTROL", "REQUIREMENTS AND EVIDENCE");
    for control in &report.controls {
        let title = format!("{} ({})", control.title, control.requirements_text());
        row(control.status.name(), &control.id, &title);
        row("", "", &control.evidence);
    }
    println!("\nThe bank's own duties:");
    for duty in &report.duties {
        print_line(&format!("{:<7}  {}", duty.framework, duty.text));
    }
    println!();
    print_line(&report.summary());
    print_line(&report.disclaimer);
}
