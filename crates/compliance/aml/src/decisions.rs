//! The decisions that a bank must make before monitoring covers it: a structuring threshold for each ledger, or none on purpose.
//!
//! Only a threshold and an entry in `off_ledgers` count. Stored rules may have `enabled = false` merely for lack of a threshold.

use crate::settings::{DAY_S, SECOND_NS, Settings};
use crate::{Decimal, Rule, Rules, Threshold};

/// What the structuring rule does in one ledger.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum StructuringDecision {
    /// It looks for payments just under this amount, in minor units.
    Threshold(u128),
    /// It ignores the ledger.
    Off,
}

impl Rules {
    /// Those of the ledgers that have no decision about structuring.
    #[must_use]
    pub fn undecided_ledgers(&self, ledgers: &[u32]) -> Vec<u32> {
        let rule = Settings::resolve(self).0.structuring;
        let is_decided =
            |it: &u32| rule.off_ledgers.contains(it) || rule.enabled && rule.thresholds.contains_key(it);
        ledgers.iter().copied().filter(|it| !is_decided(it)).collect()
    }

    /// Adds or replaces the decisions of some ledgers. Afterwards, the rule is on wherever it has a threshold.
    pub fn decide_structuring(&mut self, decisions: &[(u32, StructuringDecision)]) {
        let rule = self.structuring.get_or_insert_default();
        if rule.enabled.take() == Some(false) {
            rule.thresholds = None;
        }
        let thresholds = rule.thresholds.get_or_insert_default();
        let off_ledgers = rule.off_ledgers.get_or_insert_default();
        for &(ledger, decision) in decisions {
            thresholds.retain(|it| it.ledger != ledger);
            off_ledgers.retain(|it| *it != ledger);
            match decision {
                StructuringDecision::Threshold(amount) => thresholds.push(Threshold {
                    ledger,
                    amount: Decimal(amount),
                }),
                StructuringDecision::Off => off_ledgers.push(ledger),
            }
        }
        // An earlier release refuses the field.
        rule.off_ledgers.take_if(|it| it.is_empty());
    }

    /// Lists the ledgers that `structuring.enabled = false` or `ledgers` leaves out as off. Such a statement thus covers the
    /// ledgers that its author knew, and no later one.
    pub fn list_ledgers_left_out(&mut self, ledgers: &[u32]) {
        let monitored = self.ledgers.as_deref().unwrap_or_default();
        let rule = self.structuring.get_or_insert_default();
        for ledger in ledgers {
            if rule.enabled == Some(false) || !monitored.is_empty() && !monitored.contains(ledger) {
                rule.off_ledgers.get_or_insert_default().push(*ledger);
            }
        }
    }

    /// The rules that are off, everywhere or by a decision for some ledger.
    #[must_use]
    pub fn rules_off(&self) -> Vec<Rule> {
        let settings = Settings::resolve(self).0;
        let is_partly_off = |rule| rule == Rule::Structuring && !settings.structuring.off_ledgers.is_empty();
        let is_off = |rule: &Rule| settings.window_ns(*rule).is_none() || is_partly_off(*rule);
        Rule::ALL.into_iter().filter(is_off).collect()
    }

    /// The names of the settings that turn an enabled rule off in effect: a `min_amount` that reaches a ledger's structuring
    /// range, and each window under a day.
    #[must_use]
    pub fn disabling_settings(&self) -> Vec<String> {
        let settings = Settings::resolve(self).0;
        let (rule, min_amount) = (&settings.structuring, settings.min_amount);
        let reaches_range = |threshold: &u128| min_amount >= rule.range(*threshold).start;
        let hides_payments = rule.enabled && min_amount > 1 && rule.thresholds.values().any(reaches_range);
        let is_short = |rule: &Rule| {
            settings
                .window_ns(*rule)
                .is_some_and(|it| it < u64::from(DAY_S) * SECOND_NS)
        };
        let windows = Rule::ALL
            .into_iter()
            .filter(is_short)
            .map(|it| format!("{it}.window_s"));
        hides_payments
            .then(|| "min_amount".to_owned())
            .into_iter()
            .chain(windows)
            .collect()
    }

    /// Adds exempt accounts. Afterwards the rules state the list, even if it is empty.
    pub fn exempt(&mut self, accounts: &[u128]) {
        let exempt = self.exempt_accounts.get_or_insert_default();
        exempt.extend(accounts.iter().copied().map(Decimal));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(json: &str) -> Rules {
        serde_json::from_str(json).unwrap()
    }

    #[test]
    fn a_decision_covers_only_the_ledgers_that_existed_when_it_was_made() {
        for (json, undecided) in [
            ("{}", vec![1, 2, 3]),
            (r#"{"structuring":{"enabled":false}}"#, vec![3]),
            (r#"{"structuring":{"off_ledgers":[2]}}"#, vec![1, 3]),
            (
                r#"{"ledgers":[1],"structuring":{"thresholds":[{"ledger":1,"amount":"9"}]}}"#,
                vec![3],
            ),
        ] {
            let mut rules = parse(json);
            rules.list_ledgers_left_out(&[1, 2]);
            rules.validate().unwrap();
            let stored = rules.with_defaults();
            assert_eq!(stored.undecided_ledgers(&[1, 2, 3]), undecided, "{json}");
            assert_eq!(stored.rules_off(), [Rule::Structuring, Rule::Sum], "{json}");
        }
    }

    #[test]
    fn stored_rules_without_a_threshold_hold_no_decision_and_a_later_decision_replaces_an_earlier_one() {
        let mut rules = Rules::default().with_defaults();
        assert_eq!(rules.undecided_ledgers(&[1]), [1]);
        rules.decide_structuring(&[
            (1, StructuringDecision::Off),
            (1, StructuringDecision::Threshold(9)),
        ]);
        rules.validate().unwrap();
        assert!(rules.undecided_ledgers(&[1]).is_empty());
        assert_eq!(rules.rules_off(), [Rule::Sum]);
    }

    #[test]
    fn a_setting_that_turns_a_rule_off_in_effect_is_named() {
        for (setting, named) in [
            (r#""min_amount":"799""#, vec![]),
            (r#""min_amount":"800""#, vec!["min_amount"]),
            (r#""min_amount":"99999999999999""#, vec!["min_amount"]),
            (r#""fan_in":{"window_s":86400}"#, vec![]),
            (r#""fan_in":{"window_s":1}"#, vec!["fan_in.window_s"]),
            (r#""cycle":{"window_s":86399}"#, vec!["cycle.window_s"]),
            (r#""cycle":{"window_s":1,"enabled":false}"#, vec![]),
        ] {
            let thresholds = r#"[{"ledger":1,"amount":"1000"},{"ledger":2,"amount":"9000"}]"#;
            let rules = parse(&format!(
                r#"{{{setting},"structuring":{{"thresholds":{thresholds}}}}}"#
            ));
            assert_eq!(rules.disabling_settings(), named, "{setting}");
        }
    }

    #[test]
    fn a_ledger_cannot_have_both_decisions() {
        let rules = parse(r#"{"structuring":{"thresholds":[{"ledger":1,"amount":"9"}],"off_ledgers":[1]}}"#);
        assert_eq!(rules.validate().unwrap_err().code(), "AML-0001");
    }
}
