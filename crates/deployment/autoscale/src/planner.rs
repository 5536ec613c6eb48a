//! The planner: the largest of load, forecast and latency, within the bounds and the budget.

use crate::decision::{Decision, Flag, Observation, Rule};
use crate::forecast::ForecastStatus;
use crate::history::History;
use crate::peaks;
use crate::policy::{DAY, Mode, Policy};

/// After a hard budget has removed a reader, none is added for this long. The first savings would otherwise start
/// one that the budget cannot keep until it serves.
const BUDGET_COOLDOWN_SECONDS: i64 = DAY / 2;

/// Decides how many readers should run. `policy` must be [valid](Policy::validate), and `history` should
/// already have [observed](History::observe) `observation`. [`History::step`] makes both calls.
#[must_use]
pub fn plan(observation: &Observation, history: &History, policy: &Policy) -> Decision {
    let mut decision = decide(observation, history, policy);
    decision.explanation = explain(&decision, policy);
    decision
}

/// [`plan`] without the explanation, which a backtest would discard.
pub(crate) fn decide(observation: &Observation, history: &History, policy: &Policy) -> Decision {
    let observation = observation.sanitized();
    let current = history.current_readers(&observation);
    let outlook = history.spending.outlook(observation.now, policy);
    let forecast_status = if policy.forecast {
        history.forecaster.status(observation.now)
    } else {
        ForecastStatus::Disabled
    };
    let (forecast_load, known_peak) = expected_load(&observation, forecast_status, history, policy);
    let readers_for = |load| policy.readers_for(load, observation.base_nodes);
    let mut decision = Decision {
        observation,
        mode: policy.mode,
        forecast_status,
        forecast_load,
        known_peak,
        load_readers: observation.load.map(readers_for),
        forecast_readers: forecast_load.map(readers_for),
        latency_readers: history.latency.readers(&observation, current, policy),
        previous_readers: current,
        desired_readers: current,
        rule: Rule::Load,
        cost: outlook.cost(current, policy),
        flags: Vec::new(),
        explanation: String::new(),
    };
    let (mut desired, mut rule) = demand(&decision);
    if desired < policy.min_readers {
        (desired, rule) = (policy.min_readers, Rule::Minimum);
    }
    if observation.load.is_none() && desired <= current {
        (desired, rule) = (current, Rule::MissingData);
    } else if desired < current {
        (desired, rule) = scale_in(&observation, current, history, policy);
    }
    if desired > policy.max_readers {
        (desired, rule) = (policy.max_readers, Rule::Maximum);
    }
    let was_cut = |at| (0..BUDGET_COOLDOWN_SECONDS).contains(&(observation.now.as_second() - at));
    let ceiling = if history.last_budget_cut.is_some_and(was_cut) {
        current
    } else {
        u32::MAX
    };
    let affordable = decision
        .cost
        .affordable_readers
        .map(|readers| readers.min(ceiling));
    if let Some(affordable) = affordable.filter(|_| policy.hard_budget)
        && desired > affordable.max(policy.min_readers)
    {
        (desired, rule) = (affordable.max(policy.min_readers), Rule::Budget);
    }
    decision.desired_readers = desired;
    decision.rule = rule;
    decision.cost = outlook.cost(desired, policy);
    decision.flags = flags(&decision, history, policy);
    decision
}

/// The load to provide for ahead of time, and the name of the known peak if that is the highest.
fn expected_load(
    observation: &Observation,
    status: ForecastStatus,
    history: &History,
    policy: &Policy,
) -> (Option<f64>, Option<String>) {
    let (now, lead) = (observation.now, policy.lead_seconds());
    let forecast = match status {
        ForecastStatus::Active => history.forecaster.highest_upper_bound(now, lead),
        _ => None,
    };
    match peaks::highest(policy, &history.forecaster, now, lead) {
        Some((peak, load)) if Some(load) >= forecast => (Some(load), Some(peak.name.clone())),
        _ => (forecast, None),
    }
}

/// The largest of the three counts, with the forecast limited to the budget. Measurements win ties.
fn demand(decision: &Decision) -> (u32, Rule) {
    let forecast = decision.forecast_readers.unwrap_or(0);
    let forecast = match decision.cost.affordable_readers {
        Some(affordable) if affordable < forecast => (affordable, Rule::Budget),
        _ if decision.known_peak.is_some() => (forecast, Rule::KnownPeak),
        _ => (forecast, Rule::Forecast),
    };
    let load = (decision.load_readers.unwrap_or(0), Rule::Load);
    let latency = (decision.latency_readers.unwrap_or(0), Rule::Latency);
    let larger = |best: (u32, Rule), next: (u32, Rule)| if next.0 > best.0 { next } else { best };
    larger(larger(load, latency), forecast)
}

/// Removes one of the `current` readers if the measured load has allowed that for the whole delay.
fn scale_in(observation: &Observation, current: u32, history: &History, policy: &Policy) -> (u32, Rule) {
    let now = observation.now.as_second();
    let start = now - i64::from(policy.scale_in_delay_seconds);
    // The reader that is stopped may be one that serves, even while another does not.
    let serving = match policy.mode {
        Mode::Act => observation.readers_serving.min(current),
        Mode::Observe => current,
    };
    let remaining_capacity = policy.capacity(serving.saturating_sub(1), observation.base_nodes);
    let peak_load = history
        .recent_load
        .since(start)
        .max(observation.load.unwrap_or(0.0));
    let interval = i64::from(policy.scale_in_interval_seconds);
    let allowed = history.measured_since.is_some_and(|since| since <= start)
        && peak_load <= remaining_capacity * policy.scale_in_threshold
        && history.recent_demand.since(start) < f64::from(current.min(policy.max_readers))
        && !history.was_changed_elsewhere(current)
        && history.last_change.is_none_or(|at| now - at >= interval);
    if !allowed {
        (current, Rule::ScaleInWait)
    } else if is_paid_ahead(now, current, history, policy) {
        (current, Rule::PaidPeriod)
    } else {
        (current - 1, Rule::ScaleIn)
    }
}

/// Whether the newest reader has more of its paid period left than it takes to notice the end and stop it.
fn is_paid_ahead(now: i64, current: u32, history: &History, policy: &Policy) -> bool {
    let period = i64::from(policy.billing_period_seconds).max(1);
    let started = history.reader_starts.get(current as usize - 1).unwrap_or(&now);
    let left = period - (now - started).rem_euclid(period);
    left > (period / 12).max(history.pause_seconds).max(1)
}

fn flags(decision: &Decision, history: &History, policy: &Policy) -> Vec<Flag> {
    let observation = &decision.observation;
    let desired = decision.desired_readers;
    let affordable = decision.cost.affordable_readers.unwrap_or(u32::MAX);
    let measured = decision.load_readers.max(decision.latency_readers).unwrap_or(0);
    let forecast = decision.forecast_readers.unwrap_or(0);
    let healthy = observation
        .readers_serving
        .saturating_add(observation.readers_starting);
    let is_raised = |flag: &Flag| match flag {
        Flag::MissingData => observation.load.is_none(),
        Flag::AtMaximum => desired == policy.max_readers && measured.max(forecast) > desired,
        Flag::LatencyNotImproving => history.latency.is_not_improving(),
        Flag::ForecastDropped => forecast.min(policy.max_readers) > desired,
        Flag::OverBudget => desired > affordable,
        Flag::BudgetCapped => measured.min(policy.max_readers) > desired,
        Flag::ReaderNotServing => healthy < observation.readers_running.min(desired),
    };
    Flag::ALL.into_iter().filter(is_raised).collect()
}

fn explain(decision: &Decision, policy: &Policy) -> String {
    let (previous, desired) = (decision.previous_readers, decision.desired_readers);
    let verb = match (decision.mode, desired == previous) {
        (Mode::Act, true) => "Keeping",
        (Mode::Act, false) => "Scaling",
        (Mode::Observe, true) => "Would keep",
        (Mode::Observe, false) => "Would scale",
    };
    let readers = if desired == 1 { "reader" } else { "readers" };
    let action = match desired.cmp(&previous) {
        std::cmp::Ordering::Equal => format!("{verb} {desired} {readers}"),
        std::cmp::Ordering::Greater => format!("{verb} out from {previous} to {desired} {readers}"),
        std::cmp::Ordering::Less => format!("{verb} in from {previous} to {desired} {readers}"),
    };
    let caveat = decision.flags.iter().find_map(|flag| match flag {
        Flag::LatencyNotImproving => Some("; the last added reader did not lower the latency"),
        Flag::OverBudget => Some("; this exceeds the monthly budget"),
        Flag::ForecastDropped if decision.rule != Rule::Budget => {
            Some("; the budget does not cover the expected load")
        }
        _ => None,
    });
    format!(
        "{action} because {}{}.",
        reason(decision, policy),
        caveat.unwrap_or("")
    )
}

fn reason(decision: &Decision, policy: &Policy) -> String {
    let load = decision.observation.load.unwrap_or(0.0);
    let expected = decision.forecast_load.unwrap_or(0.0);
    let threshold = policy.scale_in_threshold * 100.0;
    let delay = duration(policy.scale_in_delay_seconds.into());
    match decision.rule {
        Rule::Load => format!(
            "the load is {load:.0} reads/s, and a node serves {}",
            policy.reads_per_node
        ),
        Rule::Forecast => format!(
            "the load may reach {expected:.0} reads/s within {}",
            duration(policy.lead_seconds())
        ),
        Rule::KnownPeak => format!(
            "the known peak \"{}\" is expected to bring {expected:.0} reads/s",
            decision.known_peak.as_deref().unwrap_or_default()
        ),
        Rule::Latency => match decision.observation.latency_p99_ms.zip(policy.latency_target_ms) {
            Some((ms, target)) if ms > target => {
                format!("P99 latency is {ms:.1} ms, above its target of {target} ms")
            }
            _ => "latency recently exceeded its target with fewer".to_owned(),
        },
        Rule::Minimum => "`min_readers` allows no fewer".to_owned(),
        Rule::Maximum => "`max_readers` allows no more".to_owned(),
        Rule::Budget => format!(
            "the monthly budget of {:.2}, of which {:.2} is spent, pays for no more",
            policy.monthly_budget.unwrap_or(0.0),
            decision.cost.spent_this_month
        ),
        Rule::MissingData => "the load is unknown".to_owned(),
        Rule::ScaleInWait => format!(
            "one is removed only after {delay} in which the rest would have stayed below {threshold:.0}% \
             load, and at most every {}",
            duration(policy.scale_in_interval_seconds.into())
        ),
        Rule::PaidPeriod => "the spare reader's paid period has not ended".to_owned(),
        Rule::ScaleIn => format!("the rest would have stayed below {threshold:.0}% load for {delay}"),
    }
}

pub(crate) fn duration(seconds: i64) -> String {
    match seconds {
        0 => "0 s".to_owned(),
        _ if seconds > DAY && seconds % DAY == 0 => format!("{} days", seconds / DAY),
        _ if seconds % 3_600 == 0 => format!("{} h", seconds / 3_600),
        _ if seconds % 60 == 0 => format!("{} min", seconds / 60),
        _ => format!("{seconds} s"),
    }
}
