//! `shanraq monitor slo`: reports SLO compliance by month.

use anyhow::{Result, bail};
use clap::Args;
use incidents::format_duration;
use jiff::Timestamp;
use monitor::prometheus::PrometheusArgs;
use monitor::slo::{Period, SloReport, SloResult, slo_report};

/// Show uptime, SLO compliance and remaining error budgets, by month and year.
///
/// Queries the cluster's Prometheus. Exits with 2 if an SLO is missed in the current month.
#[derive(Debug, Args)]
pub struct SloArgs {
    #[command(flatten)]
    monitor: PrometheusArgs,
    /// Number of months to show.
    #[arg(long, default_value_t = 3, value_parser = clap::value_parser!(u32).range(1..=120))]
    months: u32,
    /// Print JSON.
    #[arg(long)]
    json: bool,
}

/// Runs the command. Returns false if an SLO is missed in the current month.
pub fn run(args: &SloArgs) -> Result<bool> {
    let prometheus = args.monitor.open()?;
    let now = Timestamp::now();
    let periods = Period::year_and_recent_months(now, args.months)?;
    let reports = periods
        .into_iter()
        .map(|period| slo_report(&prometheus, period, now));
    let reports = reports.collect::<Result<Vec<SloReport>>>()?;
    let has_data = |report: &SloReport| !report.objectives.is_empty() || report.probe.is_some();
    if !reports.iter().any(has_data) {
        bail!("Prometheus has no request metrics yet; they appear about a minute after a new cluster starts");
    }
    match args.json {
        true => println!("{}", serde_json::to_string_pretty(&reports)?),
        false => reports
            .iter()
            .filter(|report| has_data(report))
            .for_each(print_report),
    }
    Ok(reports[1].is_met())
}

fn print_report(report: &SloReport) {
    println!("{}", report.period);
    if let Some(probe) = &report.probe {
        println!(
            "  uptime        {:>9.4} %   {} outages, {} down in {}",
            probe.uptime * 100.0,
            probe.outages,
            format_duration(probe.down_s),
            format_duration(probe.watched_s)
        );
        if let (Some(mtbf_s), Some(mttr_s)) =
            (probe.mean_time_between_failures_s, probe.mean_time_to_recover_s)
        {
            println!(
                "  MTBF {}, MTTR {}",
                format_duration(mtbf_s),
                format_duration(mttr_s)
            );
        }
    }
    for slo in &report.objectives {
        println!(
            "  {:<13} {:>9.4} %   of {} requests ({}); target {} %, {}",
            slo.objective,
            slo.reached * 100.0,
            slo.requests,
            slo.operations,
            slo.target * 100.0,
            format_budget(slo)
        );
    }
}

fn format_budget(slo: &SloResult) -> String {
    if slo.budget_left >= 0.0 {
        return format!("budget left {:.0} %", slo.budget_left * 100.0);
    }
    let allowed = slo.requests * (1.0 - slo.target);
    format!("budget used up: {} missed, {allowed:.1} allowed", slo.missed)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_overspent_budget_is_shown_in_requests() {
        let slo = |missed: f64| SloResult {
            objective: "availability",
            operations: "book".to_owned(),
            requests: 20_000.0,
            missed,
            target: 0.999_9,
            reached: 1.0 - missed / 20_000.0,
            budget_left: 1.0 - missed / 2.0,
        };
        assert_eq!(format_budget(&slo(1.0)), "budget left 50 %");
        assert_eq!(
            format_budget(&slo(5_462.0)),
            "budget used up: 5462 missed, 2.0 allowed"
        );
    }
}
