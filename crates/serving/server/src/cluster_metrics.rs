//! A member's view of its cluster, for `/metrics`: whether the PostgreSQL primary accepts new sessions, and
//! the round-trip times to other members. This module only reports; the alert rules evaluate the values.

use member::Member;
use metrics::{Collector, Exposition};
use postgres_failover::Sentinel;
use std::fmt;
use std::sync::Arc;

/// Reads the member's and sentinel's state on every scrape.
pub struct ClusterMetrics {
    pub member: Arc<Member>,
    pub sentinel: Option<Arc<Sentinel>>,
}

impl fmt::Debug for ClusterMetrics {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.debug_struct("ClusterMetrics").finish_non_exhaustive()
    }
}

impl Collector for ClusterMetrics {
    fn write(&self, exposition: &mut Exposition) {
        if let Some(sentinel) = &self.sentinel {
            let refused_for = sentinel.report().refused_for.unwrap_or_default();
            exposition.gauge(
                "shanraq_primary_refuses_seconds",
                "How long the PostgreSQL primary has refused new sessions from this node; 0 if it accepts them.",
            )
            .value(refused_for.as_secs_f64());
        }
        crate::region_report::write_metrics(&self.member, exposition);
        let mut round_trips = exposition.gauge(
            "shanraq_member_round_trip_seconds",
            "Minimum round-trip time to another node over the last few requests.",
        );
        for (name, round_trip) in self.member.round_trips() {
            round_trips.labelled(&[("member", &name)], round_trip.as_secs_f64());
        }
    }
}
