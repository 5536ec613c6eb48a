//! `shanraq compliance`: the controls report, and the commands of the other controls.

use crate::output::print_line;
use anyhow::{Context, Result};
use clap::{Args, Subcommand};
use cli_client::admin_client::AdminClient;
use cli_client::grpc::RemoteArgs;
use controls_report::{Report, Status};
use serde::Deserialize as _;
use std::path::{Path, PathBuf};

/// Work on cases, and manage sanctions screening, limits and AML monitoring.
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
    Case(super::case::CaseArgs),
    Customer(super::customer::CustomerArgs),
    Screening(super::screening::ScreeningArgs),
    Limit(super::limit::LimitArgs),
    Aml(super::aml::AmlArgs),
}

/// Runs the command. Returns false if its result is negative.
pub fn run(args: &ComplianceArgs) -> Result<bool> {
    match &args.action {
        Action::Report { html } => report(&args.remote, html.as_deref()),
        Action::Case(args) => super::case::run(args).map(|()| true),
        Action::Customer(args) => super::customer::run(args).map(|()| true),
        Action::Screening(args) => super::screening::run(args),
        Action::Limit(args) => super::limit::run(args).map(|()| true),
        Action::Aml(args) => super::aml::run(args).map(|()| true),
    }
}

fn report(remote: &RemoteArgs, html: Option<&Path>) -> Result<bool> {
    let response = AdminClient::new(remote)?.get("/v1/compliance/report")?;
    let report = Report::deserialize(&response).context("the node's report cannot be read")?;
    if let Some(path) = html {
        std::fs::write(path, report.to_html()).with_context(|| format!("cannot write {}", path.display()))?;
    }
    match remote.json {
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
