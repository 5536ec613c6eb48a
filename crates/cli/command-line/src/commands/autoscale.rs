//! `shanraq monitor autoscale`: shows what the planner decides, and replays a load series through it.

use super::encoding::EncodingArgs;
use super::monitor_api::{MonitorArgs, print_json, time};
use crate::output::{items, print_line, text};
use anyhow::{Context, Result, ensure};
use autoscale::{BacktestOptions, CsvOptions, DateOrder, DecimalMark, MAX_CSV_BYTES};
use clap::{Args, Subcommand, ValueEnum};
use jiff::tz::TimeZone;
use serde_json::Value;
use std::io::Read as _;
use std::path::{Path, PathBuf};
use topology::Topology;

/// Show how readers are scaled, or test the planner on recorded load.
#[derive(Debug, Args)]
pub struct AutoscaleArgs {
    #[command(subcommand)]
    action: Action,
    #[command(flatten)]
    monitor: MonitorArgs,
}

#[derive(Debug, Subcommand)]
enum Action {
    /// Show the load, the readers, the cost and the latest decision.
    Status,
    /// List the changes, the blocked changes and their outcomes, oldest first.
    Log {
        /// The number of entries.
        #[arg(long, default_value_t = 50, value_parser = clap::value_parser!(u16).range(1..=10_000))]
        last: u16,
    },
    Backtest(BacktestArgs),
}

/// Replay a load series through the planner, and compare it with fixed and load-only sizing.
///
/// It needs no cluster. With --topology, it uses that file's `[autoscale]` policy and its nodes.
#[derive(Debug, Args)]
struct BacktestArgs {
    /// A CSV file with the columns `timestamp` and `value`.
    file: PathBuf,
    #[command(flatten)]
    text: EncodingArgs,
    /// The load that one node serves, in the unit of the values. Default: a twentieth of the peak.
    #[arg(long)]
    reads_per_node: Option<f64>,
    /// The time until a new reader serves. Default: 600.
    #[arg(long)]
    startup_seconds: Option<u32>,
    /// The days at the start that are not scored. Default: 7, or 0 for a series of less than ten.
    #[arg(long, value_parser = clap::value_parser!(u32).range(0..=3_660))]
    warm_up_days: Option<u32>,
    /// The zone of the seasons, and of times without an offset, such as Asia/Almaty. Default: UTC.
    #[arg(long, value_parser = |name: &str| TimeZone::get(name))]
    time_zone: Option<TimeZone>,
    /// The name or number of the column with the times, if the file leaves that open.
    #[arg(long)]
    time_column: Option<String>,
    /// The name or number of the column with the values, if the file leaves that open.
    #[arg(long)]
    value_column: Option<String>,
    /// The decimal mark, if the file leaves that open.
    #[arg(long, value_enum)]
    decimal_mark: Option<Mark>,
    /// How to read a date such as 01/02/2027, if the file leaves that open.
    #[arg(long, value_enum)]
    date_order: Option<Order>,
}

#[derive(Clone, Copy, Debug, ValueEnum)]
enum Mark {
    Point,
    Comma,
}

#[derive(Clone, Copy, Debug, ValueEnum)]
enum Order {
    DayFirst,
    MonthFirst,
}

/// Runs the command.
pub fn run(args: &AutoscaleArgs) -> Result<()> {
    let planner = |entries: u16| {
        let planner = args
            .monitor
            .open()?
            .get(&format!("/api/autoscale?entries={entries}"))?["planner"]
            .take();
        ensure!(
            planner.is_object(),
            "autoscaling is off; add [autoscale] to the topology and apply it"
        );
        Ok(planner)
    };
    match (&args.action, args.monitor.json) {
        (Action::Status, true) => print_json(&planner(0)?),
        (Action::Status, false) => print_status(&planner(0)?),
        (Action::Log { last }, true) => {
            print_json(&items(&planner(*last)?["log"]).iter().rev().cloned().collect())
        }
        (Action::Log { last }, false) => items(&planner(*last)?["log"]).iter().rev().for_each(print_entry),
        (Action::Backtest(options), json) => {
            let report = backtest(options, args.monitor.topology_file())?;
            match json {
                true => print_json(&serde_json::to_value(&report)?),
                false => println!("{}", report.to_string().trim_end()),
            }
        }
    }
    Ok(())
}

fn backtest(args: &BacktestArgs, topology: Option<&Path>) -> Result<autoscale::Report> {
    let mut options = BacktestOptions {
        reads_per_node: args.reads_per_node,
        startup_seconds: args.startup_seconds,
        time_zone: args.time_zone.clone(),
        warm_up_seconds: args.warm_up_days.map(|days| days * 86_400),
        ..BacktestOptions::default()
    };
    if let Some(file) = topology {
        let whole = Topology::read(file)?;
        // A backtest covers one pool of readers.
        let topology = match whole.full_regions().next() {
            Some(region) => whole.site(region).shard(0)?,
            None => whole.shard(0)?,
        };
        options.policy = Some(
            topology
                .scaling_policy()?
                .context("--topology: the file has no [autoscale] table")?,
        );
        options.base_nodes = topology.writer_candidates().count() as u32;
    }
    let format = CsvOptions {
        encoding: args.text.encoding,
        time_zone: args.time_zone.clone(),
        time_column: args.time_column.clone(),
        value_column: args.value_column.clone(),
        decimal_mark: args.decimal_mark.map(|mark| match mark {
            Mark::Point => DecimalMark::Point,
            Mark::Comma => DecimalMark::Comma,
        }),
        date_order: args.date_order.map(|order| match order {
            Order::DayFirst => DateOrder::Dmy,
            Order::MonthFirst => DateOrder::Mdy,
        }),
    };
    let (name, mut bytes) = (args.file.display(), Vec::new());
    std::fs::File::open(&args.file)
        .and_then(|file| file.take(MAX_CSV_BYTES as u64 + 1).read_to_end(&mut bytes))
        .with_context(|| format!("cannot read {name}"))?;
    let series = autoscale::read_csv(&bytes, &format).with_context(|| name.to_string())?;
    Ok(autoscale::backtest(&series, &options)?)
}

fn number(value: &Value, decimals: usize) -> String {
    value
        .as_f64()
        .map_or("-".to_owned(), |number| format!("{number:.decimals$}"))
}

/// What each rule asked for.
fn counts(plan: &Value) -> String {
    let [load, forecast, latency] =
        ["load", "forecast", "latency"].map(|rule| number(&plan[format!("{rule}_readers")], 0));
    format!("load {load}, forecast {forecast}, latency {latency}")
}

fn flags(plan: &Value) -> String {
    items(&plan["flags"])
        .iter()
        .map(text)
        .collect::<Vec<_>>()
        .join(", ")
}

fn print_status(planner: &Value) {
    let (decision, plan) = (&planner["decision"], &planner["decision"]["plan"]);
    let reader = |it: &Value| format!("{} {}", text(&it["name"]), text(&it["state"]));
    let peak = items(&planner["forecast"])
        .iter()
        .filter_map(|it| it["upper_bound"].as_f64())
        .reduce(f64::max);
    let peak = peak
        .map(|load| format!("; up to {load:.0} reads/s in the next 24 hours"))
        .unwrap_or_default();
    let [spent, projected, budget] =
        ["month_cost", "projected_month_cost", "monthly_budget"].map(|name| number(&planner[name], 2));
    let mode = match text(&planner["mode"]) {
        "observe" => "observe".to_owned(),
        means => format!("act ({means})"),
    };
    let facts = [
        ("mode", mode),
        ("time", time(&decision["time"])),
        (
            "load",
            format!(
                "{} reads/s, P99 {} ms",
                number(&plan["load"], 0),
                number(&plan["latency_p99_ms"], 1)
            ),
        ),
        ("capacity", format!("{} reads/s", number(&planner["capacity"], 0))),
        (
            "readers",
            items(&planner["readers"])
                .iter()
                .map(reader)
                .collect::<Vec<_>>()
                .join(", "),
        ),
        (
            "desired",
            format!("{} ({})", plan["desired_readers"], counts(plan)),
        ),
        (
            "forecast",
            format!("{}{peak}", text(&planner["forecast_status"]).replace('_', " ")),
        ),
        (
            "cost",
            format!("{spent} this month, {projected} projected, budget {budget}"),
        ),
        ("decision", text(&decision["explanation"]).to_owned()),
        ("attention", flags(plan)),
    ];
    for (name, value) in facts.iter().filter(|(_, value)| !value.is_empty()) {
        print_line(&format!("{name:<10} {value}"));
    }
}

fn print_entry(entry: &Value) {
    let plan = &entry["plan"];
    let details = match (plan.is_object(), flags(plan)) {
        (false, _) => String::new(),
        (true, flags) if flags.is_empty() => format!(" [{}]", counts(plan)),
        (true, flags) => format!(" [{}; {flags}]", counts(plan)),
    };
    print_line(&format!(
        "{}  {}{details}",
        time(&entry["time"]),
        text(&entry["explanation"])
    ));
}
