//! `shanraq compliance aml`: configures transaction monitoring, and tries its rules on history or on a file.

use super::encoding::EncodingArgs;
use crate::output::print_line;
use aml::{CsvOptions, Report, Rules, StructuringDecision};
use anyhow::{Context, Result, ensure};
use api_types::compliance::monitoring::{RunBacktest, SetMonitoring};
use api_types::values::Decimal;
use clap::{Args, Subcommand};
use cli_client::admin_client::AdminClient;
use cli_client::amount::AmountArg;
use cli_client::grpc::RemoteArgs;
use cli_client::ledger_lookup::LedgerArg;
use serde::Deserialize;
use serde_json::Value;
use std::path::{Path, PathBuf};
use std::str::FromStr;
use wire::v1::LedgerDescription;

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
    /// Turn monitoring on, or change its rules. Each ledger needs a decision about structuring.
    Enable(EnableArgs),
    /// Turn monitoring off, and forget its rules.
    Disable,
    /// Report what rules would flag in the ledger's history, or offline in a CSV file. It opens no case.
    Backtest(BacktestArgs),
}

#[derive(Debug, Args)]
struct EnableArgs {
    /// A TOML or JSON file; see docs/reference/monitoring-rules.md. Default: the rules in force, or the defaults.
    #[arg(long)]
    rules: Option<PathBuf>,
    /// A ledger's reporting threshold, as in EUR=10000.00, or EUR=off. May be repeated.
    #[arg(long, value_name = "DECISION")]
    structuring: Vec<LedgerDecisionArg>,
    /// The id of one of the bank's own accounts, which is never flagged. May be repeated.
    #[arg(long, value_name = "ID")]
    exempt: Vec<u128>,
}

/// A reporting threshold, or `off`.
#[derive(Clone, Debug)]
pub(super) enum DecisionArg {
    Threshold(AmountArg),
    Off,
}

impl FromStr for DecisionArg {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        match text {
            "off" => Ok(Self::Off),
            amount => amount.parse().map(Self::Threshold),
        }
    }
}

impl DecisionArg {
    fn resolve(&self, ledger: u32, description: Option<&LedgerDescription>) -> Result<StructuringDecision> {
        Ok(match self {
            Self::Threshold(amount) => {
                StructuringDecision::Threshold(amount.to_minor(ledger, description).context("--structuring")?)
            }
            Self::Off => StructuringDecision::Off,
        })
    }
}

#[derive(Clone, Debug)]
struct LedgerDecisionArg {
    ledger: LedgerArg,
    decision: DecisionArg,
}

impl FromStr for LedgerDecisionArg {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let (ledger, decision) = text
            .split_once('=')
            .ok_or("write a ledger's currency or number and its threshold, as in EUR=10000.00, or EUR=off")?;
        Ok(Self {
            ledger: LedgerArg::parse_nonzero(ledger)?,
            decision: decision.parse()?,
        })
    }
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
    #[serde(default)]
    rules_off: Vec<String>,
    #[serde(default)]
    proposed_exempt_accounts: Vec<Decimal>,
}

impl MonitoringStatus {
    fn editable_rules(&self) -> Result<Rules> {
        Rules::deserialize(&self.rules)
            .context("the node's rules have settings that this program lacks; upgrade it")
    }

    /// Says what the rules that were just enabled leave open.
    fn print_advice(&self) {
        if !self.rules_off.is_empty() {
            eprintln!(
                "warning: these rules are off: {}. To turn one on, set `enabled = true` in its table; \
                 structuring and sum also need `thresholds`",
                self.rules_off.join(", ")
            );
        }
        let flags = self
            .proposed_exempt_accounts
            .iter()
            .map(|id| format!(" --exempt {id}"));
        let flags = String::from_iter(flags);
        if !flags.is_empty() {
            eprintln!(
                "Some accounts seem to be the bank's own, and would open needless cases. Check them, and then exempt them:\n  \
                 shanraq compliance aml enable{flags}"
            );
        }
    }
}

impl EnableArgs {
    /// The file's rules or those in force, with the changes of the options. `None` keeps those in force.
    fn rules(&self, remote: &RemoteArgs) -> Result<Option<Rules>> {
        let from_file = self.rules.as_deref().map(read_rules).transpose()?;
        if self.structuring.is_empty() && self.exempt.is_empty() {
            return Ok(from_file);
        }
        let mut decisions = Vec::new();
        if !self.structuring.is_empty() {
            let descriptions = remote.connect()?.ledger_descriptions()?;
            for it in &self.structuring {
                let ledger = it.ledger.number(remote)?;
                decisions.push((ledger, it.decision.resolve(ledger, descriptions.get(&ledger))?));
            }
        }
        // A file's `enabled = false` is a decision, whereas that of the stored rules may be none.
        let keeps_structuring = from_file.is_some() && decisions.is_empty();
        let mut rules = match from_file {
            Some(rules) => rules,
            None => AdminClient::new(remote)?
                .get_as::<MonitoringStatus>(RULES_PATH)?
                .editable_rules()?,
        };
        if !keeps_structuring {
            rules.decide_structuring(&decisions);
        }
        if !self.exempt.is_empty() {
            rules.exempt(&self.exempt);
        }
        Ok(Some(rules))
    }
}

/// The monitoring rules that cover a ledger which is about to be described, or `None` if those in force need no change. It
/// fails if the ledger needs a decision and has none. A caller who may not read the rules is not asked for one.
pub(super) fn rules_for_new_ledger(
    remote: &RemoteArgs,
    description: &LedgerDescription,
    decision: Option<&DecisionArg>,
) -> Result<Option<Rules>> {
    let status = AdminClient::new(remote).and_then(|it| it.get_as::<MonitoringStatus>(RULES_PATH));
    let ledger = description.ledger;
    let Some(decision) = decision else {
        let in_force = status
            .ok()
            .filter(|it| it.enabled)
            .and_then(|it| it.editable_rules().ok());
        ensure!(
            in_force.is_none_or(|it| it.undecided_ledgers(&[ledger]).is_empty()),
            "--structuring: is required while monitoring is on; add `--structuring AMOUNT` with the currency's reporting \
             threshold, or `--structuring off`"
        );
        return Ok(None);
    };
    let status = status?;
    ensure!(
        status.enabled,
        "--structuring: monitoring is off; see `shanraq compliance aml enable`"
    );
    let mut rules = status.editable_rules()?;
    rules.decide_structuring(&[(ledger, decision.resolve(ledger, Some(description))?)]);
    rules.validate().context("--structuring")?;
    Ok(Some(rules))
}

/// Replaces the rules in force.
pub(super) fn put_rules(remote: &RemoteArgs, rules: Rules) -> Result<()> {
    let body = SetMonitoring {
        enabled: true,
        rules: Some(rules),
    };
    AdminClient::new(remote)?
        .put_as::<MonitoringStatus>(RULES_PATH, &body)
        .map(drop)
}

/// Runs the command.
pub fn run(args: &AmlArgs) -> Result<()> {
    let (client, json) = (|| AdminClient::new(&args.remote), args.remote.json);
    let status = match &args.action {
        Action::Rules => client()?.get_as::<MonitoringStatus>(RULES_PATH)?,
        Action::Enable(enable) => {
            let rules = enable.rules(&args.remote)?;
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
    if matches!(args.action, Action::Enable(_)) {
        status.print_advice();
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
