//! The output of `shanraq region`: the regions' status, and the report on a move of the home.

use super::region_control::{Move, RegionControl};
use crate::output;
use anyhow::Result;
use backup::timestamp::format_timestamp;
use ledger::TimestampNs;
use regions::{Failover, Pairing, Record};
use serde::Serialize;
use serde_json::{Value, json};
use topology::{Region, RegionKind};

/// A region further behind the writer than this needs attention.
const STALENESS_MAX_S: f64 = 10.0;

#[derive(Serialize)]
struct SiteStatus {
    name: String,
    role: &'static str,
    deposed: bool,
    /// How many of its nodes respond.
    nodes: usize,
    /// An upper bound on how far its most current node is behind the writer.
    staleness_seconds: Option<f64>,
    /// How many of its members of the global etcd are not healthy.
    global_etcd_down: usize,
    #[serde(skip)]
    lag_seconds: Option<f64>,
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
        lag_seconds: least("lag_seconds"),
    })
}

fn problems(record: &Record, sites: &[SiteStatus]) -> Vec<String> {
    let mut problems = Vec::new();
    let mut report = |holds: bool, problem: String| problems.extend(holds.then_some(problem));
    let has_writer = sites
        .iter()
        .any(|site| site.role == "home" && site.lag_seconds.is_some());
    report(!has_writer, format!("no writer responds in {}", record.home));
    let stopped = match record.is_degrading_allowed {
        true => "region ledgers write as local",
        false => "region ledgers that may not degrade are stopped (see `shanraq region degrade`)",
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
        "automatic failover is off; run `shanraq region resume`".to_owned(),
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
            format!("{name} is deposed; run `shanraq region rejoin {name}`"),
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
            format!("the gap of generation {generation} is open; see `shanraq region close-gap`"),
        );
    }
    let validation = record.failovers.last().and_then(|it| it.validation.as_ref());
    report(
        validation.is_some_and(|it| !it.has_passed()),
        "the last failover failed its validation".to_owned(),
    );
    problems
}

/// Prints the status. Returns whether nothing needs attention.
pub fn run(control: &RegionControl, json: bool) -> Result<bool> {
    let record = control.record()?;
    let sites = control
        .topology
        .regions
        .iter()
        .map(|region| site_status(control, &record, region));
    let sites = sites.collect::<Result<Vec<_>>>()?;
    let problems = problems(&record, &sites);
    let lag_seconds = sites
        .iter()
        .filter(|site| site.role == "home")
        .find_map(|site| site.lag_seconds);
    let writer = record.writer.as_ref().map(|writer| writer.name.as_str());
    if json {
        let status = json!({
            "healthy": problems.is_empty(),
            "problems": problems,
            "home": record.home,
            "generation": record.generation,
            "pairing": record.pairing,
            "writer": writer,
            "lag_seconds": lag_seconds,
            "failover_paused": record.is_paused,
            "degrading_allowed": record.is_degrading_allowed,
            "next_drill": record.drill.map(|drill| time(drill.due_ns)),
            "regions": sites,
            "failovers": record.failovers.iter().rev().map(failover_json).collect::<Vec<_>>(),
        });
        println!("{status}");
        return Ok(problems.is_empty());
    }
    let lag = lag_seconds
        .map(|lag| format!(", lag {lag:.2} s"))
        .unwrap_or_default();
    let (home, pairing, writer) = (&record.home, record.pairing.name(), writer.unwrap_or("none"));
    println!(
        "home {home}, {pairing}{lag}; generation {}, writer {writer}",
        record.generation
    );
    for problem in &problems {
        println!("  ! {problem}");
    }
    for site in &sites {
        let behind = site
            .staleness_seconds
            .map(|seconds| format!(", at most {seconds:.1} s behind"));
        let nodes = match site.role {
            "witness" => String::new(),
            _ => format!("{} nodes respond{}", site.nodes, behind.unwrap_or_default()),
        };
        println!(
            "{}",
            format!("{:<16} {:<8} {nodes}", site.name, site.role).trim_end()
        );
    }
    if let Some(drill) = record.drill {
        println!(
            "next drill at {}, then every {} days",
            time(drill.due_ns),
            drill.every_days
        );
    }
    record.failovers.iter().rev().for_each(print_failover);
    Ok(problems.is_empty())
}

fn time(nanoseconds: u64) -> String {
    format_timestamp(TimestampNs(nanoseconds))
}

fn failover_json(failover: &Failover) -> Value {
    json!({
        "generation": failover.generation,
        "kind": failover.kind,
        "from": failover.from,
        "to": failover.to,
        "time": time(failover.decided_ns),
        "validation": failover.validation.as_ref().map(|validation| json!({
            "passed": validation.has_passed(),
            "has_copied_blocks": validation.has_copied_blocks,
            "balanced": validation.is_balanced,
            "surviving_height": validation.surviving.height,
        })),
        "gap": failover.gap.as_ref().map(|gap| json!({
            "after_height": gap.after.height,
            "from": time(gap.after.time_ns),
            "until": time(failover.decided_ns),
            "salvage": gap.salvage,
            "closed_because": gap.closed_because,
        })),
    })
}

fn print_failover(failover: &Failover) {
    let Failover {
        generation, from, to, ..
    } = failover;
    println!(
        "generation {generation}: {} from {from} to {to} at {}",
        failover.kind.name(),
        time(failover.decided_ns)
    );
    let result = |passed| if passed { "yes" } else { "NO" };
    match &failover.validation {
        Some(validation) => println!(
            "    validation: every copied block is present: {}; every ledger balances: {}",
            result(validation.has_copied_blocks),
            result(validation.is_balanced)
        ),
        None => println!("    validation: not finished"),
    }
    let Some(gap) = &failover.gap else {
        return;
    };
    println!(
        "    gap: writes after block {} at {} may be lost",
        gap.after.height,
        time(gap.after.time_ns)
    );
    if let Some(salvage) = gap.salvage {
        println!(
            "    salvaged: {} transfers in {} blocks",
            salvage.transfers, salvage.blocks
        );
    }
    if let Some(note) = &gap.closed_because {
        output::print_line(&format!("    closed: {note}"));
    }
}

/// Prints moves of the home. Returns whether each passed its validation, within the time limit if there is one.
pub fn print_moves(moves: &[Move], json: bool, within_seconds: Option<u64>) -> Result<bool> {
    let has_passed = moves.iter().all(|it| {
        let validation = it
            .failover
            .as_ref()
            .and_then(|failover| failover.validation.as_ref());
        validation.is_none_or(|it| it.has_passed())
            && within_seconds.is_none_or(|limit| it.duration.as_secs() < limit)
    });
    if json {
        let to_json = |it: &Move| json!({ "home": it.home, "seconds": it.duration.as_secs_f64(), "failover": it.failover.as_ref().map(failover_json) });
        println!(
            "{}",
            json!({ "passed": has_passed, "moves": moves.iter().map(to_json).collect::<Vec<_>>() })
        );
        return Ok(has_passed);
    }
    for Move {
        failover,
        home,
        duration,
    } in moves
    {
        match failover {
            Some(failover) => {
                println!(
                    "{home} is the home; it had a writer after {:.1} s",
                    duration.as_secs_f64()
                );
                print_failover(failover);
            }
            None => println!("{home} is the home already"),
        }
    }
    if let Some(limit) = within_seconds {
        println!(
            "the drill {} (limit {limit} s)",
            if has_passed { "passed" } else { "failed" }
        );
    }
    Ok(has_passed)
}
