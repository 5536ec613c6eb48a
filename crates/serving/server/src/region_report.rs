//! Reports what a member knows about the regions, for the API and for `/metrics`.

use api::Uint64;
use api::region_map::{MapRegion, RegionFailover, RegionGap, RegionMap, RegionState};
use election::BootTime;
use member::{Member, RegionStatus};
use metrics::Exposition;
use node::ClusterView as _;
use regions::{Failover, Pairing};

pub(crate) fn map(member: &Member) -> RegionMap {
    let Some((options, status)) = member.regions() else {
        return RegionMap::default();
    };
    let record = status.record.as_ref();
    let regions = options.sites.iter().map(|site| MapRegion {
        name: site.name.clone(),
        role: match (
            record.is_some_and(|it| it.home == site.name),
            site.is_full,
            site.postgres.is_empty(),
        ) {
            (true, ..) => "home",
            (_, true, _) => "partner",
            (_, _, true) => "witness",
            _ => "edge",
        },
        own: site.name == options.own,
        deposed: record.is_some_and(|it| it.deposed.contains(&site.name)),
    });
    RegionMap {
        regions: regions.collect(),
        state: record.map(|record| RegionState {
            generation: Uint64(record.generation),
            pairing: record.pairing.name(),
            failover_paused: record.is_paused,
            degrading_allowed: record.is_degrading_allowed,
            age_seconds: age_seconds(&status),
            lag_seconds: status.copy.map(|copy| copy.lag.as_secs_f64()),
            staleness_seconds: member.staleness().map(|staleness| staleness.as_secs_f64()),
        }),
        failovers: record
            .iter()
            .flat_map(|it| it.failovers.iter().rev().map(failover))
            .collect(),
    }
}

fn failover(failover: &Failover) -> RegionFailover {
    RegionFailover {
        generation: Uint64(failover.generation),
        kind: failover.kind.name(),
        from: failover.from.clone(),
        to: failover.to.clone(),
        time: Uint64(failover.decided_ns),
        validated: failover.validation.as_ref().map(regions::Validation::has_passed),
        gap: failover.gap.as_ref().map(|gap| RegionGap {
            after_height: Uint64(gap.after.height),
            after_time: Uint64(gap.after.time_ns),
            salvaged_transfers: gap.salvage.map(|salvage| Uint64(salvage.transfers)),
            closed_because: gap.closed_because.clone(),
        }),
    }
}

/// How long ago the global etcd last responded; infinite if it never has.
fn age_seconds(status: &RegionStatus) -> f64 {
    let age_ns = status.read_at.map(|at| BootTime::now().0.saturating_sub(at.0));
    age_ns.map_or(f64::INFINITY, |ns| ns as f64 / 1e9)
}

/// Writes nothing without regions.
pub(crate) fn write_metrics(member: &Member, exposition: &mut Exposition) {
    let Some((options, status)) = member.regions() else {
        return;
    };
    let flag = |holds: bool| f64::from(u8::from(holds));
    exposition
        .gauge(
            "shanraq_region_record_age_seconds",
            "How long ago the global etcd last answered this node.",
        )
        .value(age_seconds(&status));
    exposition.gauge("shanraq_region_isolated", "Whether this node refuses requests because it is out of contact with the writer or its region is deposed.").value(flag(member.is_isolated()));
    let staleness = member.staleness().map_or(f64::INFINITY, |it| it.as_secs_f64());
    exposition
        .gauge(
            "shanraq_region_staleness_seconds",
            "An upper bound on how far this node is behind the writer.",
        )
        .value(staleness);
    if let Some(copy) = status.copy {
        exposition
            .gauge(
                "shanraq_region_lag_seconds",
                "The age of the oldest block that the partner region lacks. Only the writer reports it.",
            )
            .value(copy.lag.as_secs_f64());
        exposition
            .gauge(
                "shanraq_region_lag_blocks",
                "The number of blocks that the partner region lacks. Only the writer reports it.",
            )
            .value(copy.lag_blocks as f64);
        exposition
            .gauge(
                "shanraq_region_partner_servers",
                "How many PostgreSQL servers of the partner region answer the writer.",
            )
            .value(copy.responding_servers as f64);
    }
    let Some(record) = status.record else {
        return;
    };
    let open_gaps = record.failovers.iter().filter_map(Failover::open_gap).count();
    let last_validation = record.failovers.last().and_then(|it| it.validation.as_ref());
    exposition
        .gauge(
            "shanraq_region_is_home",
            "Whether this node's region is the home.",
        )
        .value(flag(record.home == options.own));
    exposition
        .gauge(
            "shanraq_region_generation",
            "Increases whenever the home region changes.",
        )
        .value(record.generation as f64);
    exposition
        .gauge(
            "shanraq_region_paired",
            "Whether the partner region holds every write that was acknowledged as region.",
        )
        .value(flag(record.pairing != Pairing::Alone));
    exposition
        .gauge(
            "shanraq_region_failover_paused",
            "Whether an operator has turned automatic region failover off.",
        )
        .value(flag(record.is_paused));
    exposition
        .gauge(
            "shanraq_region_degrading_allowed",
            "Whether an operator has allowed region ledgers to continue without the partner.",
        )
        .value(flag(record.is_degrading_allowed));
    exposition
        .gauge(
            "shanraq_region_deposed",
            "The number of regions that must rejoin.",
        )
        .value(record.deposed.len() as f64);
    exposition
        .gauge(
            "shanraq_region_open_gaps",
            "The number of region failovers whose possible loss no operator has closed.",
        )
        .value(open_gaps as f64);
    exposition
        .gauge(
            "shanraq_region_drill_failed",
            "Whether the last scheduled switchover drill failed.",
        )
        .value(flag(record.drill.is_some_and(|drill| drill.has_failed)));
    exposition
        .gauge(
            "shanraq_region_validation_failed",
            "Whether the last region failover failed its validation.",
        )
        .value(flag(last_validation.is_some_and(|it| !it.has_passed())));
}
