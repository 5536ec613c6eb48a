//! Evaluates the alerts that each fault raised and formats them as a table. The module is pure.

use super::expected_alerts;
use crate::faults::Fault;
use serde::{Deserialize, Serialize};
use std::fmt::Write;
use std::time::Duration;

/// The deadline for an alert to fire.
pub const ALERT_DEADLINE: Duration = Duration::from_secs(45);
/// The deadline for `ProcessDown` and `PostgresDown`, which first give the service a minute to come back.
const DOWN_ALERT_DEADLINE: Duration = Duration::from_secs(85);

/// An alert that fired during a round.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Alert {
    pub name: String,
    pub severity: String,
    /// The affected host and service.
    pub subject: String,
    /// The time from the fault's injection until the alert fired.
    pub fired_after: Duration,
    /// The time from healing until the alert cleared: zero if it cleared earlier, `None` if it never did.
    pub cleared_after: Option<Duration>,
}

impl Alert {
    fn is_late(&self) -> bool {
        self.fired_after
            > if self.name.ends_with("Down") {
                DOWN_ALERT_DEADLINE
            } else {
                ALERT_DEADLINE
            }
    }
}

/// The result of one round.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct RoundResult {
    pub fault: Fault,
    /// A description of the injected fault and its target.
    pub injection: String,
    /// The alerts, in the order in which they fired.
    pub alerts: Vec<Alert>,
}

impl RoundResult {
    /// The first alert that is one of those expected for the fault.
    #[must_use]
    pub fn expected_alert(&self) -> Option<&Alert> {
        let names = expected_alerts(self.fault);
        self.alerts
            .iter()
            .find(|alert| names.contains(&alert.name.as_str()))
    }

    /// The problems found; empty if the round passed.
    #[must_use]
    pub fn problems(&self) -> Vec<String> {
        let expected_names = expected_alerts(self.fault).join(" or ");
        let mut problems = match self.expected_alert() {
            None => vec![format!("{expected_names} was not raised")],
            Some(alert) if alert.is_late() => vec![format!("{expected_names} came late")],
            Some(_) => Vec::new(),
        };
        let still_firing = self.alerts.iter().filter(|alert| alert.cleared_after.is_none());
        problems.extend(still_firing.map(|alert| format!("{} did not clear", alert.name)));
        problems.dedup();
        problems
    }

    /// When the last alert cleared, or `None` if one never did.
    fn all_cleared_after(&self) -> Option<Duration> {
        self.alerts.iter().try_fold(Duration::ZERO, |latest, alert| {
            Some(latest.max(alert.cleared_after?))
        })
    }
}

/// The results of all rounds.
#[derive(Default)]
pub struct Report {
    pub rounds: Vec<RoundResult>,
    /// Faults that could not be injected or from which the cluster did not recover, each with the reason.
    pub aborted: Vec<(Fault, String)>,
}

impl Report {
    /// The number of rounds that failed.
    #[must_use]
    pub fn failure_count(&self) -> usize {
        self.aborted.len()
            + self
                .rounds
                .iter()
                .filter(|result| !result.problems().is_empty())
                .count()
    }

    /// A table with one row per fault, followed by the problems.
    #[must_use]
    pub fn to_markdown(&self) -> String {
        let mut text = "| fault | alert | severity | raised after | cleared after | all cleared after | others |\n| --- | --- | --- | --- | --- | --- | --- |\n".to_owned();
        let mut rounds: Vec<&RoundResult> = self.rounds.iter().collect();
        rounds.sort_by_key(|result| result.fault);
        rounds.iter().for_each(|result| text += &table_row(result));
        for result in rounds {
            for problem in result.problems() {
                let _ = writeln!(text, "\n`{}` ({}): {problem}.", result.fault, result.injection);
            }
        }
        for (fault, reason) in &self.aborted {
            let _ = writeln!(text, "\n`{fault}`: {reason}.");
        }
        text
    }
}

fn table_row(result: &RoundResult) -> String {
    let format_seconds = |time: Option<Duration>| match time {
        Some(time) => format!("{:.0} s", time.as_secs_f64()),
        None => "**still firing**".to_owned(),
    };
    let alert = result.expected_alert();
    let name = alert.map_or_else(
        || expected_alerts(result.fault).join(", "),
        |alert| alert.name.clone(),
    );
    let fired = match alert {
        Some(alert) if alert.is_late() => format!("**{}**", format_seconds(Some(alert.fired_after))),
        Some(alert) => format_seconds(Some(alert.fired_after)),
        None => "**never**".to_owned(),
    };
    let mut other_names: Vec<&str> = result.alerts.iter().map(|alert| alert.name.as_str()).collect();
    other_names.retain(|other| *other != name);
    other_names.sort_unstable();
    other_names.dedup();
    format!(
        "| `{}` | {name} | {} | {fired} | {} | {} | {} |\n",
        result.fault,
        alert.map_or("", |alert| &alert.severity),
        alert.map_or_else(String::new, |alert| format_seconds(alert.cleared_after)),
        format_seconds(result.all_cleared_after()),
        other_names.join(", ")
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    fn alert(name: &str, fired_s: u64, cleared_s: Option<u64>) -> Alert {
        Alert {
            name: name.to_owned(),
            severity: "ticket".to_owned(),
            subject: "h2".to_owned(),
            fired_after: Duration::from_secs(fired_s),
            cleared_after: cleared_s.map(Duration::from_secs),
        }
    }

    fn round_with(alerts: &[Alert]) -> RoundResult {
        RoundResult {
            fault: Fault::HostSilent,
            injection: "kill h2".to_owned(),
            alerts: alerts.to_vec(),
        }
    }

    #[test]
    fn an_alert_that_is_missing_late_or_never_clears_is_a_problem() {
        let other = alert("PrimaryChanged", 8, Some(20));
        let good = round_with(&[other.clone(), alert("HostLost", 45, Some(5))]);
        assert_eq!(good.problems(), [""; 0]);
        assert_eq!(
            round_with(std::slice::from_ref(&other)).problems(),
            ["HostLost was not raised"]
        );
        let late = round_with(&[alert("HostLost", 46, Some(5))]);
        assert_eq!(late.problems(), ["HostLost came late"]);
        let still_firing = round_with(&[alert("HostLost", 20, Some(5)), alert("NodeBehind", 40, None)]);
        assert_eq!(still_firing.problems(), ["NodeBehind did not clear"]);
    }

    #[test]
    fn the_table_shows_when_the_alert_fired_and_when_all_cleared() {
        let report = Report {
            rounds: vec![round_with(&[
                alert("PrimaryChanged", 8, Some(20)),
                alert("HostLost", 17, Some(5)),
            ])],
            aborted: vec![(Fault::WalFull, "no small disk".to_owned())],
        };
        assert_eq!(report.failure_count(), 1);
        let text = report.to_markdown();
        let row = "| `host-silent` | HostLost | ticket | 17 s | 5 s | 20 s | PrimaryChanged |";
        assert!(
            text.contains(row) && text.contains("`wal-full`: no small disk."),
            "{text}"
        );
    }
}
