//! Adds regions to a running cluster, and measures how long that pauses writes.

use super::api::RegionApi;
use super::cluster::RegionCluster;
use super::load::Load;
use super::{checker, round};
use anyhow::{Context, Result};
use std::time::Duration;

/// The name that the existing hosts get.
const HOME: &str = "east";
const PAUSE_MAX: Duration = Duration::from_secs(3);

/// Prints the pause, and returns the targets that were missed.
pub(super) async fn run(cluster: &mut RegionCluster, edges: u8) -> Result<Vec<String>> {
    let balancers = local_cluster::api_addresses(cluster.local());
    let balancer = balancers.first().context("the cluster has no balancer")?;
    let api = RegionApi {
        sites: vec![(HOME.to_owned(), balancer.to_string())],
        ..RegionApi::of(cluster.local())
    };
    let load = Load::start_without_regions(&api, HOME).await?;
    cluster.add_regions(edges)?;
    let (_, partner) = cluster.wait_until_paired().await?;
    let history = load.stop().await?;
    round::check_history(cluster, &partner, &history, &Default::default()).await?;
    let pause = checker::longest_pause(&history);
    println!(
        "{} writes were acknowledged; the longest pause was {pause:.1?}",
        history.acks.len()
    );
    let missed = (pause > PAUSE_MAX).then(|| format!("the pause of {pause:.1?} exceeds {PAUSE_MAX:?}"));
    Ok(Vec::from_iter(missed))
}
