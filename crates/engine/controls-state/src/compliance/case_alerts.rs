//! The alerts of each monitoring rule within a case. One case collects all alerts about a subject.

use super::{ComplianceCase, Observation};

impl ComplianceCase {
    /// The stored observations of one rule, oldest first.
    pub fn observations_of<'a>(&'a self, rule: &'a str) -> impl Iterator<Item = &'a Observation> {
        self.observations
            .iter()
            .filter(move |it| it.rule.as_deref().unwrap_or(&self.kind) == rule)
    }

    /// The time of a rule's latest observation, in nanoseconds since the epoch, or 0 if the case has none.
    #[must_use]
    pub fn observed_until(&self, rule: &str) -> u64 {
        let has_only_this_rule = self.observations_of(rule).count() == self.observations.len();
        match has_only_this_rule {
            // This includes the observations that were only counted.
            true => self.last_observed_at,
            false => self.observations_of(rule).map(|it| it.at).max().unwrap_or(0),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::super::{CaseStep, Compliance, ComplianceAction, ComplianceRefusal, Finding, Target};
    use super::*;
    use crate::{Controls, FAIL_CLOSED_SINCE};

    fn alert(subject: u64, rule: &str, at: u64) -> Finding {
        Finding {
            kind: rule.to_owned(),
            key: subject.to_string(),
            target: Target::Pattern,
            matches: Vec::new(),
            evidence: None,
            observation: Observation {
                at,
                detail: String::new(),
                accounts: vec![subject.into()],
                transfers: vec![at.into()],
                rule: Some(rule.to_owned()),
            },
        }
    }

    fn record(state: &mut Compliance, alerts: impl Iterator<Item = Finding>) {
        state.record(1, state.last_case_id(), &Vec::from_iter(alerts));
    }

    fn step(case: u64, step: CaseStep, observation_count: Option<u64>) -> ComplianceAction {
        ComplianceAction::UpdateCase {
            case,
            step,
            note: None,
            observation_count,
        }
    }

    #[test]
    fn a_case_on_disk_keeps_the_alerts_of_every_rule_across_a_snapshot() {
        let mut state = Compliance::default();
        record(&mut state, (1..=20).map(|subject| alert(subject, "fan_in", 1)));
        record(&mut state, (2..150).map(|at| alert(20, "fan_in", at)));
        // The second one is a repeat.
        record(
            &mut state,
            [149, 149].into_iter().map(|at| alert(20, "cycle", at)),
        );
        let state: Compliance = serde_json::from_slice(&serde_json::to_vec(&state).unwrap()).unwrap();
        assert_eq!((state.open_case_count(), state.open_cases_on_disk()), (20, 12));
        let case = state.case(20).unwrap();
        assert_eq!(
            ["fan_in", "cycle"].map(|rule| case.observations_of(rule).count()),
            [100, 1]
        );
        assert_eq!(case.observation_count, 150);
        assert_eq!(state.open_cases_by_account().len(), 20);
    }

    #[test]
    fn a_decision_does_not_close_a_case_with_an_alert_that_it_has_not_seen() {
        let mut state = Compliance::default();
        record(&mut state, [alert(1, "fan_in", 1)].into_iter());
        state.apply(2, 0, 1, &step(1, CaseStep::Escalate, None));
        record(&mut state, [alert(1, "cycle", 3)].into_iter());
        assert_eq!(state.case(1).unwrap().count_at_last_step, Some(1));
        for closing in [CaseStep::Clear, CaseStep::Confirm] {
            let check = |count| state.check(&step(1, closing, Some(count)), false);
            assert_eq!(
                [check(1), check(2)],
                [Err(ComplianceRefusal::UnseenObservations), Ok(())]
            );
        }
    }

    #[test]
    fn only_earlier_rules_cap_the_open_cases() {
        let flood = ComplianceAction::Record(vec![alert(1, "fan_in", 1); 50_001]);
        for (version, expected) in [
            (FAIL_CLOSED_SINCE - 1, Err(ComplianceRefusal::TooManyCases)),
            (FAIL_CLOSED_SINCE, Ok(())),
        ] {
            let mut controls = Controls::default();
            controls.begin_under(version);
            let controls = Controls::decode(&controls.encode()).unwrap();
            assert_eq!(controls.compliance().check(&flood, false), expected);
        }
    }
}
