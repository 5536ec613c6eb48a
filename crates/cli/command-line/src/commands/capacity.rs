//! `shanraq monitor capacity`: forecasts resource exhaustion and the cluster's maximum throughput.

use anyhow::{Result, bail};
use clap::Args;
use jiff::Timestamp;
use monitor::prometheus::{PrometheusArgs, Sample};
use serde::Serialize;

/// Forecast when disks, memory and CPUs will be full, and the cluster's maximum throughput.
///
/// Queries the cluster's Prometheus, which needs three days of history. Exits with 2 if a resource will be
/// full within 30 days.
#[derive(Debug, Args)]
pub struct CapacityArgs {
    #[command(flatten)]
    monitor: PrometheusArgs,
    /// Print JSON.
    #[arg(long)]
    json: bool,
}

/// The warning horizon. Prometheus reports `UNBOUNDED_DAYS` for a resource that is not filling up.
const WARNING_DAYS: f64 = 30.0;
const UNBOUNDED_DAYS: f64 = 3_650.0;

#[derive(Debug, Serialize)]
struct Capacity {
    resources: Vec<Resource>,
    /// Average throughput over the last hour.
    transfers_per_second: Option<f64>,
    /// Estimated maximum throughput. `ends_at` names the bottleneck.
    transfers_per_second_max: Option<f64>,
    ends_at: Option<String>,
    /// The days until the writer is expected to be saturated. `None` if its load is not growing.
    writer_days_left: Option<f64>,
}

#[derive(Debug, Serialize)]
struct Resource {
    resource: String,
    host: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    mountpoint: Option<String>,
    /// `None` if the resource is not filling up.
    days_left: Option<f64>,
}

impl Resource {
    fn from_sample((mut labels, days): Sample) -> Self {
        Self {
            resource: labels.remove("resource").unwrap_or_default(),
            host: labels.remove("host").unwrap_or_default(),
            mountpoint: labels.remove("mountpoint"),
            days_left: (days < UNBOUNDED_DAYS).then_some(days),
        }
    }
}

/// Runs the command. Returns false if a resource will be full soon.
pub fn run(args: &CapacityArgs) -> Result<bool> {
    let prometheus = args.monitor.open()?;
    let query = |expression| prometheus.query_instant(expression, Timestamp::now());
    let resources = query("sort(shanraq:capacity:days_left)")?;
    let current_rate = query("shanraq:hour:transfers_per_second")?.pop();
    let max_rate = query("bottomk(1, shanraq:capacity:transfers_per_second)")?.pop();
    let writer_days = query("shanraq:capacity:writer_days_left")?.pop();
    let capacity = Capacity {
        writer_days_left: writer_days
            .map(|(_, days)| days)
            .filter(|days| *days < UNBOUNDED_DAYS),
        resources: resources.into_iter().map(Resource::from_sample).collect(),
        transfers_per_second: current_rate.map(|(_, rate)| rate),
        transfers_per_second_max: max_rate.as_ref().map(|(_, rate)| *rate),
        ends_at: max_rate.and_then(|(mut labels, _)| labels.remove("part")),
    };
    if capacity.resources.is_empty() {
        bail!(
            "there is no forecast yet: Prometheus is reachable but needs three days of the cluster's history"
        );
    }
    match args.json {
        true => println!("{}", serde_json::to_string_pretty(&capacity)?),
        false => print_capacity(&capacity),
    }
    let is_full_soon = |resource: &Resource| resource.days_left.is_some_and(|days| days < WARNING_DAYS);
    Ok(!capacity.resources.iter().any(is_full_soon))
}

fn print_capacity(capacity: &Capacity) {
    for resource in &capacity.resources {
        let mountpoint = resource.mountpoint.as_deref().unwrap_or_default();
        let forecast = resource.days_left.map_or("not filling up".to_owned(), |days| {
            format!("full in {days:.0} days")
        });
        println!(
            "{:<10} {} {mountpoint}: {forecast}",
            resource.resource, resource.host
        );
    }
    if let Some(days) = capacity.writer_days_left {
        println!("writer     saturated in {days:.0} days");
    }
    if let Some(rate) = capacity.transfers_per_second {
        println!("transfers  {rate:.1} per second in the last hour");
    }
    match (capacity.transfers_per_second_max, &capacity.ends_at) {
        (Some(rate), Some(bottleneck)) => {
            println!("transfers  {rate:.0} per second at most, limited by {bottleneck}")
        }
        _ => println!("transfers  the load has varied too little to estimate a maximum"),
    }
}
