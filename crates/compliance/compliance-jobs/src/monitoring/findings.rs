//! Turns alerts into findings, and chooses the case that each one joins.
//!
//! A case's key names its subject: a customer, an account without one, or an outside party. Under rules before version 11, it
//! also names one rule. Such a case collects all of its subject's alerts for as long as it stays open.

use super::parties::CustomerMask;
use aml::{Alert, Rule};
use controls_state::compliance::{Compliance, ComplianceCase, Finding, Observation, Target};
use std::collections::HashSet;

/// Takes the place of a rule's name in the key of a case for all rules.
const ANY_RULE: &str = "subject";
/// Ends the key of a case whose subject is a customer.
pub(super) const CUSTOMER_KEY_SUFFIX: &str = " customer";

fn case_key(rule: &str, subject: u128, is_customer: bool) -> String {
    let suffix = if is_customer { CUSTOMER_KEY_SUFFIX } else { "" };
    format!("{rule} {subject}{suffix}")
}

/// The subject of a case that [`finding`] opened.
pub(super) fn subject_of(case: &ComplianceCase) -> Option<u128> {
    let is_pattern = Rule::ALL.into_iter().any(|it| it.name() == case.kind);
    let subject = case.finding_key().split(' ').nth(1).filter(|_| is_pattern)?;
    subject.parse().ok()
}

/// Whether an alert about a customer only repeats a case from before owners were customers.
pub(super) fn is_cited_for_account(compliance: &Compliance, alert: &Alert) -> bool {
    let rule = alert.rule.name();
    let cites_alert = |key_rule: &str| {
        let case = compliance.latest_case(&case_key(key_rule, alert.account, false));
        case.is_some_and(|case| {
            let cited: HashSet<&u128> = case.observations_of(rule).flat_map(|it| &it.transfers).collect();
            alert.transfers.iter().all(|it| cited.contains(it))
        })
    };
    alert.customer.is_some() && (cites_alert(rule) || cites_alert(ANY_RULE))
}

pub(super) fn finding(compliance: &Compliance, alert: &Alert, mask: CustomerMask) -> Finding {
    let (rule, joins_rules) = (alert.rule.name(), compliance.has_unbounded_cases());
    let key_for = |rule: &str| {
        case_key(
            rule,
            alert.customer.unwrap_or(alert.account),
            alert.customer.is_some(),
        )
    };
    let key = match joins_rules {
        true => std::iter::once(alert.rule)
            .chain(Rule::ALL)
            .map(|it| key_for(it.name()))
            .find(|key| compliance.has_open_case(key))
            .unwrap_or_else(|| key_for(ANY_RULE)),
        false => key_for(rule),
    };
    let subject = if alert.is_about_outside_party() {
        "Outside account"
    } else {
        "Account"
    };
    let mut detail = format!("{subject} {}: {}", alert.account, alert.summary);
    if let Some(customer) = alert.customer {
        detail += &format!(" All accounts of customer {} count as one.", mask.apply(customer));
    }
    Finding {
        kind: rule.to_owned(),
        key,
        target: Target::Pattern,
        matches: Vec::new(),
        evidence: None,
        observation: Observation {
            at: alert.timestamp_ns,
            detail,
            accounts: alert.accounts.clone(),
            transfers: alert.transfers.clone(),
            rule: joins_rules.then(|| rule.to_owned()),
        },
    }
}
