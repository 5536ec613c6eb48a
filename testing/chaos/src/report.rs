//! Summarizes a fault-injection run, with one row per fault. Does no I/O.

use crate::faults::{Expectation, Fault};
use crate::round::Outcome;
use serde::Serialize;
use std::collections::BTreeMap;
use std::fmt::Write;
use std::time::Duration;

/// The results of a fault-injection run.
#[derive(Default)]
pub struct Report {
    /// The completed rounds, passed or failed.
    pub outcomes: Vec<Outcome>,
    /// The faults that could not be injected here, with the reason.
    pub unavailable: Vec<(Fault, String)>,
    /// The aborted rounds, in which the cluster did not recover or could not be inspected.
    pub aborted: Vec<(Fault, u64, String)>,
    /// The output of each cluster's final journal verification; an error if it failed.
    pub verifications: Vec<Result<String, String>>,
}

/// One fault's row.
#[derive(Debug, Serialize)]
pub struct FaultRow {
    /// The fault's name.
    pub fault: &'static str,
    /// The fault's description.
    pub what: &'static str,
    /// The longest acceptable write outage, if there is a limit.
    pub pause_max_ms: Option<u128>,
    /// The number of injections.
    pub injections: usize,
    /// The number of rounds in which writes resumed before the fault was healed.
    pub recovered: usize,
    /// The number of rounds in which the cluster status reported the active fault.
    pub noticed: usize,
    /// The time to detection: median and worst.
    pub noticed_ms: [u128; 2],
    /// The longest period without an acknowledged write across all clients: median and worst.
    pub writes_ms: [u128; 2],
    /// The same for the client that waited longest.
    pub writes_client_ms: [u128; 2],
    /// The same for linearizable reads, all clients together.
    pub linearizable_ms: [u128; 2],
    /// The same for reads with bounded staleness.
    pub bounded_ms: [u128; 2],
    /// The same for reads with unbounded staleness.
    pub any_ms: [u128; 2],
    /// Writer epochs started during the fault, summed over all rounds. Includes those claimed but not
    /// completed.
    pub epochs: u64,
    /// PostgreSQL timelines started during the fault.
    pub timelines: u64,
    /// The time from healing the fault until the cluster was healthy.
    pub healthy_ms: [u128; 2],
    /// Attempts whose outcome a client did not learn.
    pub unknown: usize,
    /// Rounds with a violation.
    pub failed: usize,
}

/// The yearly downtime that 99.99 % availability allows: 52.56 minutes.
const YEARLY_ERROR_BUDGET: Duration = Duration::from_secs(3_153);
/// A shorter gap between acknowledged writes counts as a slow response, not as an outage.
pub(crate) const OUTAGE_MIN: Duration = Duration::from_secs(1);

/// The longest acceptable gap for reads with bounded or unbounded staleness.
const READ_PAUSE_MAX: Duration = Duration::from_secs(1);

/// How much of a year's error budget the faults consume. Faults that stop writes until they are healed are
/// excluded, because the test chooses their duration.
#[derive(Debug, PartialEq, Serialize)]
pub struct ErrorBudget {
    /// The yearly budget at 99.99 % availability.
    pub budget_ms: u128,
    /// The number of injected faults.
    pub injections: usize,
    /// Those that stopped writes for more than a second.
    pub outages: usize,
    /// The total duration of those outages.
    pub outage_ms: u128,
    /// How many such faults fit into the yearly budget. `None` if there was no outage.
    pub faults_a_year: Option<u128>,
    /// The fraction of the yearly budget that those outages use.
    pub budget_used: f64,
    /// The fraction of these rounds' time in which writes were acknowledged. `None` without a round.
    pub availability: Option<f64>,
}

impl Report {
    /// Computes the error budget consumed by the outages.
    #[must_use]
    pub fn error_budget(&self) -> ErrorBudget {
        let is_self_healing = |outcome: &&Outcome| {
            !matches!(
                outcome.plan.fault.expect(),
                Expectation::PossibleOutage | Expectation::LeaseExpiry
            )
        };
        let rounds = || self.outcomes.iter().filter(is_self_healing);
        let gaps: Vec<Duration> = rounds().map(|it| it.downtime).collect();
        let observed: Duration = rounds().map(|it| it.observed).sum();
        let outages = gaps.iter().filter(|gap| **gap > OUTAGE_MIN);
        let total_outage: Duration = outages.clone().sum();
        let budget_times_injections = YEARLY_ERROR_BUDGET.as_millis() * gaps.len() as u128;
        ErrorBudget {
            budget_ms: YEARLY_ERROR_BUDGET.as_millis(),
            injections: gaps.len(),
            outages: outages.count(),
            outage_ms: total_outage.as_millis(),
            faults_a_year: budget_times_injections.checked_div(total_outage.as_millis()),
            budget_used: total_outage.div_duration_f64(YEARLY_ERROR_BUDGET),
            availability: (!observed.is_zero()).then(|| 1.0 - total_outage.div_duration_f64(observed)),
        }
    }

    /// One row for each injected fault.
    #[must_use]
    pub fn rows(&self) -> Vec<FaultRow> {
        let mut by_fault: BTreeMap<Fault, Vec<&Outcome>> = BTreeMap::new();
        for outcome in &self.outcomes {
            by_fault.entry(outcome.plan.fault).or_default().push(outcome);
        }
        by_fault
            .into_iter()
            .map(|(fault, outcomes)| fault_row(fault, &outcomes))
            .collect()
    }

    /// The number of failed rounds, aborted rounds, and journals that failed verification.
    #[must_use]
    pub fn failure_count(&self) -> usize {
        let failed = self
            .outcomes
            .iter()
            .filter(|outcome| !outcome.problems.is_empty());
        let bad_journals = self.verifications.iter().filter(|verified| verified.is_err());
        failed.count() + self.aborted.len() + bad_journals.count()
    }

    /// The whole report as JSON.
    #[must_use]
    pub fn to_json(&self) -> serde_json::Value {
        let sum = |count_of: fn(&Outcome) -> usize| self.outcomes.iter().map(count_of).sum::<usize>();
        serde_json::json!({
            "injections": self.outcomes.len(),
            "transfers_answered": sum(|outcome| outcome.answered),
            "unknown": sum(|outcome| outcome.unknown_outcomes),
            "reads_checked": sum(|outcome| outcome.reads_checked),
            "rows_checked": sum(|outcome| outcome.rows_checked),
            "failures": self.failure_count(),
            "error_budget": self.error_budget(),
            "faults": self.rows(),
            "verified": self.verifications.iter().map(Result::is_ok).collect::<Vec<_>>(),
            "rounds": self.outcomes.iter().map(round_json).collect::<Vec<_>>(),
            "unavailable": self.unavailable.iter().map(|(fault, reason)| [fault.name(), reason]).collect::<Vec<_>>(),
            "broken": self.aborted.iter().map(|(fault, seed, reason)| serde_json::json!({
                "fault": fault.name(), "seed": seed, "why": reason,
            })).collect::<Vec<_>>(),
        })
    }

    fn budget_line(&self) -> String {
        let budget = self.error_budget();
        let seconds = |ms: u128| ms as f64 / 1_000.0;
        let mut text = format!(
            "\nError budget: 99.99 % availability allows {} s of downtime a year. Of {} faults that need no manual repair, {} stopped writes for more than a second, {:.1} s in total",
            budget.budget_ms / 1_000,
            budget.injections,
            budget.outages,
            seconds(budget.outage_ms)
        );
        match budget.faults_a_year {
            Some(faults) => {
                let _ = writeln!(text, ": the budget covers {faults} such faults a year.");
            }
            None => text += ".\n",
        }
        if let Some(availability) = budget.availability {
            let (availability, used) = (100.0 * availability, 100.0 * budget.budget_used);
            let _ = writeln!(
                text,
                "Availability during those rounds was {availability:.2} %. They would use {used:.2} % of a year's budget."
            );
        }
        text
    }

    /// The report as Markdown. Its first table is the one in `docs/development/fault-campaign.md`.
    #[must_use]
    pub fn to_markdown(&self) -> String {
        let json = self.to_json();
        let mut text = format!(
            "{} injections; {} transfers answered, {} attempts with unknown outcome, {} reads and {} rows checked; {} rounds failed.\n\n",
            json["injections"],
            json["transfers_answered"],
            json["unknown"],
            json["reads_checked"],
            json["rows_checked"],
            self.failure_count()
        );
        let rows = self.rows();
        text += "All times are median / worst, in seconds. The columns show the longest period without an acknowledged write, the longest without a bounded-staleness read (5 s), and the time from healing until the cluster was healthy. The allowed write pause is in parentheses. **Bold** marks a pause above its limit; the limit for bounded reads is one second.\n\n";
        text += "| fault | injections | no write | no bounded read | healthy after | what happens (pause allowed) |\n";
        text += "| --- | --- | --- | --- | --- | --- |\n";
        rows.iter().for_each(|row| text += &summary_line(row));
        text += "\nDetails, with times in milliseconds. The columns show: the rounds in which writes resumed before the fault was healed; the time until `shanraq cluster status` reported a problem, and the number of rounds in which it did; the longest period without an acknowledged write for one client, without a linearizable read, and without a read at any staleness; the totals of new writer epochs, new PostgreSQL timelines and attempts with unknown outcome; and the failed rounds.\n\n";
        text += "| fault | recovered before it was healed | noticed after | writes, one client | linearizable reads | reads of any age | epochs | timelines | unknown | failed |\n";
        text += "| --- | --- | --- | --- | --- | --- | --- | --- | --- | --- |\n";
        rows.iter().for_each(|row| text += &detail_line(row));
        text += &self.budget_line();
        for (fault, reason) in &self.unavailable {
            let _ = writeln!(text, "\nNot available here: `{fault}`: {reason}.");
        }
        for outcome in self
            .outcomes
            .iter()
            .filter(|outcome| !outcome.problems.is_empty())
        {
            let (fault, seed) = (outcome.plan.fault, outcome.plan.seed);
            let _ = writeln!(text, "\nFailed: `{fault}`, seed {seed} ({}):", outcome.injection);
            for problem in &outcome.problems {
                let _ = writeln!(text, "- {problem}");
            }
        }
        for (fault, seed, reason) in &self.aborted {
            let _ = writeln!(text, "\nAborted: `{fault}`, seed {seed}: {reason}.");
        }
        for verified in &self.verifications {
            let (Ok(output) | Err(output)) = verified;
            let verdict = if verified.is_ok() {
                "verifies"
            } else {
                "does NOT verify"
            };
            let _ = writeln!(text, "\nThe whole journal {verdict}:\n\n```\n{output}\n```");
        }
        text
    }
}

/// A row of `docs/development/fault-campaign.md`.
fn summary_line(row: &FaultRow) -> String {
    let format_cell = |[median, worst]: [u128; 2], limit_ms: Option<u128>| {
        let [median_s, worst_s] = [median, worst].map(|ms| ms as f64 / 1_000.0);
        match limit_ms {
            Some(limit) if worst > limit => format!("{median_s:.1} / **{worst_s:.1}**"),
            _ => format!("{median_s:.1} / {worst_s:.1}"),
        }
    };
    let allowed = row
        .pause_max_ms
        .map_or_else(String::new, |limit| format!(" ({} s)", limit as f64 / 1_000.0));
    format!(
        "| `{}` | {} | {} | {} | {} | {}{allowed} |\n",
        row.fault,
        row.injections,
        format_cell(row.writes_ms, row.pause_max_ms),
        format_cell(row.bounded_ms, Some(READ_PAUSE_MAX.as_millis())),
        format_cell(row.healthy_ms, None),
        row.what
    )
}

/// A row of the details that `docs/development/fault-campaign.md` omits.
fn detail_line(row: &FaultRow) -> String {
    let [client, linearizable, any] = [row.writes_client_ms, row.linearizable_ms, row.any_ms]
        .map(|[median, worst]| format!("{median} / {worst}"));
    let noticed = match (row.noticed, row.noticed_ms) {
        (0, _) => "-".to_owned(),
        (count, [median, worst]) => format!("{median} / {worst} ({count})"),
    };
    format!(
        "| `{}` | {} | {noticed} | {client} | {linearizable} | {any} | {} | {} | {} | {} |\n",
        row.fault, row.recovered, row.epochs, row.timelines, row.unknown, row.failed
    )
}

fn fault_row(fault: Fault, outcomes: &[&Outcome]) -> FaultRow {
    let median_and_worst = |duration_of: fn(&Outcome) -> Duration| {
        let mut sorted_ms: Vec<u128> = outcomes
            .iter()
            .map(|outcome| duration_of(outcome).as_millis())
            .collect();
        sorted_ms.sort_unstable();
        median_and_max(&sorted_ms)
    };
    let mut detection_ms: Vec<u128> = outcomes
        .iter()
        .filter_map(|it| it.detected_after.map(|after| after.as_millis()))
        .collect();
    detection_ms.sort_unstable();
    let count =
        |predicate: fn(&Outcome) -> bool| outcomes.iter().filter(|outcome| predicate(outcome)).count();
    FaultRow {
        fault: fault.name(),
        what: fault.what(),
        pause_max_ms: fault.write_outage_max().map(|limit| limit.as_millis()),
        injections: outcomes.len(),
        recovered: count(|outcome| outcome.recovered),
        noticed: detection_ms.len(),
        noticed_ms: median_and_max(&detection_ms),
        writes_ms: median_and_worst(|outcome| outcome.write_gap.service_wide),
        writes_client_ms: median_and_worst(|outcome| outcome.write_gap.worst_client),
        linearizable_ms: median_and_worst(|outcome| outcome.linearizable_gap.service_wide),
        bounded_ms: median_and_worst(|outcome| outcome.bounded_read_gap.service_wide),
        any_ms: median_and_worst(|outcome| outcome.unbounded_read_gap.service_wide),
        epochs: outcomes.iter().map(|outcome| outcome.leader_changes.epochs).sum(),
        timelines: outcomes
            .iter()
            .map(|outcome| outcome.leader_changes.timelines)
            .sum(),
        healthy_ms: median_and_worst(|outcome| outcome.healthy_after),
        unknown: outcomes.iter().map(|outcome| outcome.unknown_outcomes).sum(),
        failed: count(|outcome| !outcome.problems.is_empty()),
    }
}

/// The median and maximum of a sorted list, or zeros if it is empty.
fn median_and_max(sorted: &[u128]) -> [u128; 2] {
    let at = |index: usize| sorted.get(index).copied().unwrap_or(0);
    [at(sorted.len() / 2), at(sorted.len().saturating_sub(1))]
}

fn round_json(outcome: &Outcome) -> serde_json::Value {
    serde_json::json!({
        "fault": outcome.plan.fault.name(),
        "seed": outcome.plan.seed,
        "done": outcome.injection,
        "held_ms": outcome.fault_duration.as_millis(),
        "recovered": outcome.recovered,
        "noticed_ms": outcome.detected_after.map(|after| after.as_millis()),
        "writes_ms": outcome.write_gap.service_wide.as_millis(),
        "writes_client_ms": outcome.write_gap.worst_client.as_millis(),
        "linearizable_ms": outcome.linearizable_gap.service_wide.as_millis(),
        "bounded_ms": outcome.bounded_read_gap.service_wide.as_millis(),
        "any_ms": outcome.unbounded_read_gap.service_wide.as_millis(),
        "epochs": outcome.leader_changes.epochs,
        "timelines": outcome.leader_changes.timelines,
        "healthy_ms": outcome.healthy_after.as_millis(),
        "answered": outcome.answered,
        "unknown": outcome.unknown_outcomes,
        "refused": outcome.refused,
        "problems": outcome.problems,
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::gaps::Gap;
    use crate::round::{LeaderChanges, Plan};

    fn outcome(fault: Fault, writes_ms: u64, problems: &[&str]) -> Outcome {
        let gap = Gap {
            service_wide: Duration::from_millis(writes_ms),
            worst_client: Duration::from_millis(2 * writes_ms),
        };
        Outcome {
            plan: Plan {
                number: 1,
                seed: 5,
                fault,
                fault_duration: None,
                think_time: None,
            },
            injection: "kill h1/node".to_owned(),
            fault_duration: Duration::from_secs(2),
            recovered: true,
            detected_after: Some(Duration::from_millis(300)),
            leader_changes: LeaderChanges::default(),
            write_gap: gap,
            observed: Duration::from_secs(8),
            downtime: gap.service_wide,
            linearizable_gap: gap,
            bounded_read_gap: Gap::default(),
            unbounded_read_gap: Gap::default(),
            healthy_after: Duration::from_secs(1),
            answered: 100,
            unknown_outcomes: 1,
            refused: 0,
            reads_checked: 50,
            rows_checked: 90,
            problems: problems.iter().map(|text| (*text).to_owned()).collect(),
        }
    }

    #[test]
    fn a_row_reports_the_median_the_worst_case_and_failures() {
        let report = Report {
            outcomes: vec![
                outcome(Fault::WriterKill, 900, &[]),
                outcome(Fault::WriterKill, 100, &[]),
                outcome(Fault::WriterKill, 3_000, &["Lost(7)"]),
            ],
            unavailable: vec![(Fault::WalFull, "no small disk".to_owned())],
            aborted: vec![(Fault::HostSilent, 9, "not healthy".to_owned())],
            verifications: vec![Err("results differ at height 3".to_owned())],
        };
        let rows = report.rows();
        assert_eq!((rows.len(), rows[0].injections, rows[0].failed), (1, 3, 1));
        assert_eq!(
            (rows[0].writes_ms, rows[0].writes_client_ms),
            ([900, 3_000], [1_800, 6_000])
        );
        assert_eq!(report.failure_count(), 3);
        let text = report.to_markdown();
        for expected in [
            "| `writer-kill` | 3 | 0.9 / 3.0 | 0.0 / 0.0 | 1.0 / 1.0 | SIGKILL of the writer's node (3 s) |",
            "3 injections",
            "Lost(7)",
            "seed 5",
            "wal-full",
            "host-silent",
            "seed 9",
        ] {
            assert!(text.contains(expected), "{expected}: {text}");
        }
    }

    #[test]
    fn a_pause_above_its_limit_is_bold() {
        let report = Report {
            outcomes: vec![
                outcome(Fault::HostSilent, 4_600, &[]),
                outcome(Fault::PrimaryFreeze, 9_000, &[]),
            ],
            ..Report::default()
        };
        let text = report.to_markdown();
        assert!(
            text.contains("| 4.6 / **4.6** |") && text.contains("(4.5 s) |"),
            "{text}"
        );
        assert!(text.contains("| 9.0 / 9.0 |"), "no limit is set: {text}");
    }

    #[test]
    fn the_error_budget_counts_only_self_healing_outages() {
        let empty = Report::default();
        assert_eq!(empty.error_budget().faults_a_year, None);
        assert!(empty.to_markdown().contains("0 stopped writes"));
        let report = Report {
            outcomes: vec![
                outcome(Fault::WriterKill, 2_000, &[]),
                outcome(Fault::WriterKill, 1_000, &[]),
                outcome(Fault::PrimaryKill, 4_000, &[]),
                outcome(Fault::EtcdQuorum, 90_000, &[]),
            ],
            ..Report::default()
        };
        let expected = ErrorBudget {
            budget_ms: 3_153_000,
            injections: 3,
            outages: 2,
            outage_ms: 6_000,
            faults_a_year: Some(1_576),
            budget_used: 6.0 / 3_153.0,
            availability: Some(0.75),
        };
        assert_eq!(report.error_budget(), expected);
        let text = report.to_markdown();
        assert!(
            text.contains("6.0 s in total: the budget covers 1576 such faults a year")
                && text.contains("was 75.00 %. They would use 0.19 %"),
            "{text}"
        );
        assert_eq!(report.to_json()["error_budget"]["outage_ms"], 6_000);
    }
}
