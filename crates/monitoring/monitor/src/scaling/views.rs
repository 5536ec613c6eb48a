//! Converts the planner's state to the JSON document that commands print and that nodes pass on.

use super::journal::{Entry, Slot};
use crate::log_reader::nanoseconds;
use api_types::scaling as view;
use autoscale::{Decision, ForecastPoint, Mode, Policy};
use std::sync::Arc;

/// The planner's state after one cycle.
pub struct Snapshot {
    pub(super) decision: Decision,
    pub(super) policy: Policy,
    pub(super) has_hook: bool,
    pub(super) readers: Vec<(String, &'static str)>,
    pub(super) past: Vec<Slot>,
    pub(super) forecast: Vec<ForecastPoint>,
    pub(super) log: Arc<Vec<Entry>>,
}

impl Snapshot {
    pub(super) fn to_view(&self, entries: usize) -> view::Autoscaling {
        let (decision, cost) = (&self.decision, &self.decision.cost);
        let readers = self.readers.iter().cloned();
        let past = self.past.iter().map(|slot| view::LoadPoint {
            time: nanoseconds(slot.time),
            load: slot.load,
            capacity: Some(slot.capacity),
            upper_bound: None,
        });
        let forecast = self.forecast.iter().map(|point| view::LoadPoint {
            time: nanoseconds(point.time),
            load: point.expected,
            capacity: None,
            upper_bound: Some(point.upper),
        });
        let nodes = decision.observation.base_nodes + decision.observation.readers_serving;
        let planner = view::PlannerState {
            mode: match (self.policy.mode, self.has_hook) {
                (Mode::Observe, _) => "observe",
                (Mode::Act, true) => "hook",
                (Mode::Act, false) => "keda",
            }
            .to_owned(),
            decision: decision_view(decision),
            capacity: f64::from(nodes) * self.policy.reads_per_node,
            readers: readers
                .map(|(name, state)| view::ReaderState {
                    name,
                    state: state.to_owned(),
                })
                .collect(),
            forecast_status: decision.forecast_status.as_str().to_owned(),
            month_cost: cost.spent_this_month,
            projected_month_cost: cost.projected_this_month,
            monthly_budget: cost.monthly_budget,
            past: past.collect(),
            forecast: forecast.collect(),
            log: self.log.iter().rev().take(entries).map(entry_view).collect(),
        };
        view::Autoscaling {
            planner: Some(planner),
        }
    }
}

fn entry_view(entry: &Entry) -> view::ScalingEntry {
    match entry {
        Entry::Decision(decision) => decision_view(decision),
        Entry::Outcome { at, text } => view::ScalingEntry {
            time: nanoseconds(*at),
            explanation: text.clone(),
            plan: None,
        },
    }
}

fn decision_view(decision: &Decision) -> view::ScalingEntry {
    view::ScalingEntry {
        time: nanoseconds(decision.observation.now),
        explanation: decision.explanation.clone(),
        plan: Some(view::ScalingPlan {
            load: decision.observation.load,
            latency_p99_ms: decision.observation.latency_p99_ms,
            load_readers: decision.load_readers,
            forecast_readers: decision.forecast_readers,
            latency_readers: decision.latency_readers,
            desired_readers: decision.desired_readers,
            rule: decision.rule.as_str().to_owned(),
            hourly_cost: decision.cost.hourly,
            flags: decision
                .flags
                .iter()
                .map(|flag| flag.as_str().to_owned())
                .collect(),
        }),
    }
}
