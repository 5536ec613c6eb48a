//! `shanraq compliance aml`: configures transaction monitoring, and tries its rules on history or on a file.

use super::encoding::EncodingArgs;
use crate::output::print_line;
use aml::{CsvOptions, Report, Rules};
use anyhow::{Context, Result};
use api_types::compliance::monitoring::{RunBacktest, SetMonitoring};
use clap::{Args, Subcommand};
use cli_client::admin_client::AdminClient;
use cli_client::grpc::RemoteArgs;
use serde::Deserialize;
use serde_json::Value;
use std::path::{Path, PathBuf};

const RULES_PATH: &str = "/v1/aml/rules";

/// Monitor booked transfers for patterns of money laundering.
#[derive(Debug, Args)]
pub struct AmlArgs {
    #[command(flatten)]
    remote: RemoteArgs,
    #[command(subcommand)]
    action: Action,
}

#[derive(Debug, Subcommand)]
enum Action {
    /// Print the rules in force as a rules file, or the defaults while monitoring is off.
    Rules,
    /// Turn monitoring on, or replace its rules. Each alert opens a case.
    Enable {
        /// A TOML or JSON file; see docs/reference/monitoring-rules.md. Default: the rules in force, or the defaults.
        #[arg(long)]
        rules: Option<PathBuf>,
    },
    /// Turn monitoring off, and forget its rules.
    Disable,
    /// Report what rules would flag in the ledger's history, or offline in a CSV file. It opens no case.
    Backtest(BacktestArgs),
}

#[derive(Debug, Args)]
struct BacktestArgs {
    /// A TOML or JSON file. Default: the rules in force, and the defaults for a CSV file.
    #[arg(long)]
    rules: Option<PathBuf>,
    /// The first date or time of the history. Default: the beginning.
    #[arg(long, conflicts_with = "csv")]
    from: Option<String>,
    /// The last date or time of the history. Default: now.
    #[arg(long, conflicts_with = "csv")]
    to: Option<String>,
    /// Read payments from this file, which has columns for the payer, the payee, the amount and the time.
    #[arg(long, value_name = "FILE")]
    csv: Option<PathBuf>,
    #[command(flatten)]
    text: EncodingArgs,
    /// Treat all amounts as equal.
    #[arg(long, requires = "csv")]
    ignore_amounts: bool,
    /// Keep only the first payment from each payer to each payee.
    #[arg(long, requires = "csv")]
    distinct_pairs: bool,
    /// The seconds in one step, if the file's times are step numbers.
    #[arg(long, requires = "csv", default_value_t = CsvOptions::default().step_s)]
    step_s: u32,
    /// The decimal places of the file's amounts.
    #[arg(long, requires = "csv", default_value_t = CsvOptions::default().scale)]
    scale: u32,
    /// The ledger of all payments, if the file has no such column.
    #[arg(long, requires = "csv", default_value_t = CsvOptions::default().ledger)]
    ledger: u32,
    /// Never flag the file's account with this name. May be repeated.
    #[arg(long, requires = "csv")]
    exempt: Vec<String>,
}

/// The rules stay JSON, because [`Rules`] refuses the settings that a newer node adds.
#[derive(Deserialize)]
struct MonitoringStatus {
    enabled: bool,
    rules: Value,
}

impl MonitoringStatus {
    /// The node fills in every rule's defaults, except that it omits an unconfigured `sum`.
    fn disabled_rules(&self) -> Vec<&str> {
        let settings = self.rules.as_object().into_iter().flatten();
        settings
            .filter(|(_, rule)| rule["enabled"] == false)
            .map(|(name, _)| name.as_str())
            .chain(self.rules["sum"].is_null().then_some("sum"))
            .collect()
    }
}

/// Runs the command.
pub fn run(args: &AmlArgs) -> Result<()> {
    let (client, json) = (|| AdminClient::new(&args.remote), args.remote.json);
    let status = match &args.action {
        Action::Rules => client()?.get_as::<MonitoringStatus>(RULES_PATH)?,
        Action::Enable { rules } => {
            let rules = rules.as_deref().map(read_rules).transpose()?;
            client()?.put_as(RULES_PATH, &SetMonitoring { enabled: true, rules })?
        }
        Action::Disable => client()?.put_as(
            RULES_PATH,
            &SetMonitoring {
                enabled: false,
                rules: None,
            },
        )?,
        Action::Backtest(backtest) => {
            let report = backtest.run(client)?;
            match json {
                true => println!("{}", serde_json::to_string_pretty(&report)?),
                false => report.to_string().lines().for_each(print_line),
            }
            return Ok(());
        }
    };
    let state = if status.enabled { "on" } else { "off" };
    match (json, &args.action) {
        (true, _) => println!("{:#}", status.json),
        (false, Action::Rules) => print!("# Monitoring is {state}.\n{}", toml::to_string(&status.rules)?),
        (false, _) => println!("monitoring is {state}"),
    }
    let disabled = status.disabled_rules();
    if matches!(args.action, Action::Enable { .. }) && !disabled.is_empty() {
        eprintln!(
            "warning: these rules are off: {}. To turn one on, set `enabled = true` in its table; \
             structuring and sum also need `thresholds`",
            disabled.join(", ")
        );
    }
    Ok(())
}

fn read_rules(path: &Path) -> Result<Rules> {
    let read = || -> Result<Rules> {
        let text = toml_file::read_to_string(path)?;
        let rules: Rules = match text.trim_start().starts_with('{') {
            true => serde_json::from_str(&text)?,
            false => toml::from_str(&text)?,
        };
        rules.validate()?;
        Ok(rules)
    };
    read().with_context(|| format!("--rules: cannot use {}", path.display()))
}

impl BacktestArgs {
    fn run(&self, client: impl Fn() -> Result<AdminClient>) -> Result<Report> {
        let rules = self.rules.as_deref().map(read_rules).transpose()?;
        let Some(path) = &self.csv else {
            let body = RunBacktest {
                rules,
                from: self.from.clone(),
                to: self.to.clone(),
            };
            let report = client()?.for_long_work().query("/v1/aml/backtest", &body)?;
            return Report::deserialize(&report).context("the node's report cannot be read");
        };
        let options = CsvOptions {
            ignore_amounts: self.ignore_amounts,
            distinct_pairs: self.distinct_pairs,
            step_s: self.step_s,
            scale: self.scale,
            ledger: self.ledger,
            exempt_names: self.exempt.clone(),
            encoding: self.text.encoding,
        };
        let file =
            std::fs::File::open(path).with_context(|| format!("--csv: cannot read {}", path.display()))?;
        aml::backtest_csv(file, &rules.unwrap_or_default(), &options)
            .with_context(|| path.display().to_string())
    }
}
