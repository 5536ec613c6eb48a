//! Observes the regions, and finds what needs attention.

use super::RegionControl;
use anyhow::Result;
use regions::{Pairing, Record, Rejoin, RejoinStage};
use serde::Serialize;
use topology::{Region, RegionKind};

/// A region further behind the writer than this needs attention.
const STALENESS_MAX_S: f64 = 10.0;

/// The state of all regions.
pub struct Status {
    pub record: Record,
    pub sites: Vec<SiteStatus>,
    /// The replication lag that the writer reports, if it responds.
    pub lag_seconds: Option<f64>,
    /// What needs attention.
    pub problems: Vec<String>,
}

/// The state of one region.
#[derive(Serialize)]
pub struct SiteStatus {
    pub name: String,
    pub role: &'static str,
    pub deposed: bool,
    /// How many of its nodes respond.
    pub nodes: usize,
    /// An upper bound on how far its most current node is behind the writer.
    pub staleness_seconds: Option<f64>,
    /// How many of its members of the global etcd are not healthy.
    pub global_etcd_down: usize,
    #[serde(skip)]
    lag_seconds: Option<f64>,
}

/// Reads the record, and asks every region's nodes.
pub fn observe(control: &RegionControl) -> Result<Status> {
    let record = control.record()?;
    let sites = control
        .topology
        .regions
        .iter()
        .map(|region| site_status(control, &record, region));
    let sites = sites.collect::<Result<Vec<_>>>()?;
    let rejoin = control.runtime.block_on(control.store.read_rejoin())?.rejoin;
    let problems = problems(&record, rejoin.as_ref(), &sites);
    let lag_seconds = sites
        .iter()
        .filter(|site| site.role == "home")
        .find_map(|site| site.lag_seconds);
    Ok(Status {
        record,
        sites,
        lag_seconds,
        problems,
    })
}

fn site_status(control: &RegionControl, record: &Record, region: &Region) -> Result<SiteStatus> {
    let observed = rollout::observe_region(&control.topology.site(region), &control.secrets_dir)?;
    let least = |field: &str| {
        let values = observed
            .region_maps
            .iter()
            .filter_map(|map| map["state"][field].as_f64());
        values.min_by(f64::total_cmp)
    };
    Ok(SiteStatus {
        name: region.name.clone(),
        role: match region.kind {
            RegionKind::Full if record.home == region.name => "home",
            RegionKind::Full => "partner",
            kind => kind.as_str(),
        },
        deposed: record.deposed.contains(&region.name),
        nodes: observed.region_maps.len(),
        staleness_seconds: least("staleness_seconds"),
        global_etcd_down: observed.global_etcd_down,
        lag_seconds: observed
            .region_maps
            .iter()
            .filter_map(|map| map["state"]["lag_seconds"].as_f64())
            .max_by(f64::total_cmp),
    })
}

fn next_step(record: &Record, rejoin: Option<&Rejoin>, region: &str) -> String {
    match rejoin.filter(|it| it.region == region) {
        Some(it) if it.is_at(RejoinStage::Salvaging, record) => {
            "it rejoins by itself once its lost writes are archived".to_owned()
        }
        Some(it) if it.is_at(RejoinStage::Emptying, record) => {
            "it is setting its data aside to rejoin".to_owned()
        }
        _ if Rejoin::automatic(rejoin, record, 0).is_some_and(|it| it.region == region) => format!(
            "bring it back, and unless `link.automatic_rejoin` is on, run `shanraq cluster region rejoin {region}`"
        ),
        _ => format!("run `shanraq cluster region rejoin {region}`"),
    }
}

fn problems(record: &Record, rejoin: Option<&Rejoin>, sites: &[SiteStatus]) -> Vec<String> {
    let mut problems = Vec::new();
    let mut report = |holds: bool, problem: String| problems.extend(holds.then_some(problem));
    let has_writer = sites
        .iter()
        .any(|site| site.role == "home" && site.lag_seconds.is_some());
    report(!has_writer, format!("no writer responds in {}", record.home));
    for shard in record.silent_shards() {
        report(
            true,
            format!("shard {shard} has no writer, or has not been added yet"),
        );
    }
    let stopped = match record.is_degrading_allowed {
        true => "region ledgers write as local",
        false => "region ledgers that may not degrade are stopped (see `shanraq cluster region degrade`)",
    };
    report(
        record.pairing == Pairing::Alone,
        format!(
            "{} is alone: there is no automatic failover, and {stopped}",
            record.home
        ),
    );
    report(
        record.switchover_to.is_some(),
        "a switchover is in progress".to_owned(),
    );
    report(
        record.is_paused,
        "automatic failover is off; run `shanraq cluster region resume`".to_owned(),
    );
    report(
        record.drill.is_some_and(|drill| drill.has_failed),
        "the last scheduled drill failed; schedule the next one to clear this".to_owned(),
    );
    for site in sites {
        let (name, has_nodes) = (&site.name, site.role != "witness");
        report(
            site.global_etcd_down > 0,
            format!("{name}: the global etcd is not healthy"),
        );
        report(
            site.deposed,
            format!("{name} is deposed; {}", next_step(record, rejoin, name)),
        );
        report(has_nodes && site.nodes == 0, format!("{name}: no node responds"));
        let is_stale = site
            .staleness_seconds
            .is_none_or(|seconds| seconds > STALENESS_MAX_S);
        report(
            has_writer && site.nodes > 0 && !site.deposed && is_stale,
            format!("{name} is not keeping up with the writer"),
        );
    }
    for failover in &record.failovers {
        let generation = failover.generation;
        report(
            failover.open_gap().is_some(),
            format!("the gap of generation {generation} is open; see `shanraq cluster region close-gap`"),
        );
    }
    let validation = record.failovers.last().and_then(|it| it.validation.as_ref());
    report(
        validation.is_some_and(|it| !it.has_passed()),
        "the last failover failed its validation".to_owned(),
    );
    problems
}
