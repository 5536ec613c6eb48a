//! What outlasts a sanctions case: its clearance, the revocation of that, or its confirmation.
//!
//! Only commands of [`DECISIONS_SINCE`] write to [`Decisions`], so that earlier journals replay to the same state.

use super::{CaseEvent, CaseStatus, CaseStep, Compliance, ComplianceCase, Map, Stamp, pairs};
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;

/// The first rules version in which clearing needs approval and can be revoked, and a confirmation outlasts its case.
pub const DECISIONS_SINCE: u32 = 9;

/// The parts of a sanctions hit's [`super::Finding::key`]. All are salted hashes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct HitKey<'a> {
    /// The name and its list entries. Hits that share a mark may be about the same listed party.
    pub marks: Vec<&'a str>,
    /// The account number that the payment states for the name.
    pub number: Option<&'a str>,
    /// What clearing the case would clear. The keys of earlier versions have only one mark, and no scope.
    pub scope: Option<&'a str>,
}

impl<'a> HitKey<'a> {
    /// Reads the output of [`Self::encode`], or the key of an earlier version.
    #[must_use]
    pub fn parse(key: &'a str) -> Self {
        let mut parts = key.split('/');
        Self {
            marks: parts.next().unwrap_or_default().split(',').collect(),
            number: parts.next().filter(|it| !it.is_empty()),
            scope: parts.next().filter(|it| !it.is_empty()),
        }
    }

    /// The key as the journal stores it.
    #[must_use]
    pub fn encode(&self) -> String {
        let [number, scope] = [self.number, self.scope].map(Option::unwrap_or_default);
        format!("{}/{number}/{scope}", self.marks.join(","))
    }
}

/// The two accounts of a payment in ascending order, or a holder's account twice.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct AccountPair(pub [u128; 2]);

impl AccountPair {
    /// The pair of a sanctions hit's [`super::Observation::accounts`].
    #[must_use]
    pub fn of(accounts: &[u128]) -> Self {
        Self([accounts.iter().min(), accounts.iter().max()].map(|id| id.copied().unwrap_or(0)))
    }
}

/// A true hit.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Confirmation {
    /// The case's number.
    pub case: u64,
    confirmed_at: u64,
    key: String,
    accounts: BTreeSet<AccountPair>,
}

impl Confirmation {
    /// Whether a hit has the confirmed name, or one of its list entries.
    #[must_use]
    pub fn is_related(&self, hit: &HitKey<'_>) -> bool {
        HitKey::parse(&self.key)
            .marks
            .iter()
            .any(|mark| hit.marks.contains(mark))
    }

    /// Whether a hit is on the confirmed party. The account numbers decide if both are known, and otherwise the accounts.
    #[must_use]
    pub fn covers(&self, hit: &HitKey<'_>, accounts: AccountPair) -> bool {
        let is_same_party = match HitKey::parse(&self.key).number.zip(hit.number) {
            Some((confirmed, stated)) => confirmed == stated,
            None => self.accounts.contains(&accounts),
        };
        is_same_party && self.is_related(hit)
    }
}

/// The end of a clearance.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Revocation {
    /// Who and when.
    pub stamp: Stamp,
    /// Why.
    pub reason: String,
    /// The [`super::Finding::matches`] that were cleared.
    pub matches: Vec<String>,
}

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Decisions {
    /// By the time of the confirmation, because a carried case may get another number.
    #[serde(with = "pairs")]
    confirmed: Map<u64, Confirmation>,
    /// By the number of the cleared case.
    #[serde(with = "pairs")]
    revoked: Map<u64, Revocation>,
}

impl Decisions {
    pub(super) fn is_unused(&self) -> bool {
        self.confirmed.is_empty() && self.revoked.is_empty()
    }
}

impl ComplianceCase {
    /// `None` unless the case is a sanctions hit.
    #[must_use]
    pub fn hit_key(&self) -> Option<HitKey<'_>> {
        self.evidence.is_some().then(|| HitKey::parse(&self.key))
    }

    /// The accounts of each stored observation.
    pub fn account_pairs(&self) -> impl Iterator<Item = AccountPair> {
        self.observations.iter().map(|it| AccountPair::of(&it.accounts))
    }

    pub(super) fn confirmation(&self) -> Option<Confirmation> {
        if self.status != CaseStatus::Confirmed || self.evidence.is_none() {
            return None;
        }
        Some(Confirmation {
            case: self.id,
            confirmed_at: self.closed_at()?,
            key: self.key.clone(),
            accounts: self.account_pairs().collect(),
        })
    }
}

impl Compliance {
    /// All true hits, including those whose cases have left the state.
    #[must_use]
    pub fn confirmations(&self) -> Vec<Confirmation> {
        let kept = self.decisions.confirmed.values().cloned();
        kept.chain(self.unkept_confirmations()).collect()
    }

    fn unkept_confirmations(&self) -> Vec<Confirmation> {
        let all = self.cases.by_id.confirmations();
        all.filter(|it| !self.keeps(it)).cloned().collect()
    }

    /// Whether the confirmation is stored apart from its case.
    #[must_use]
    pub fn keeps(&self, confirmation: &Confirmation) -> bool {
        self.decisions.confirmed.contains_key(&confirmation.confirmed_at)
    }

    /// The other confirmations of a case's name or list entries.
    #[must_use]
    pub fn confirmations_related_to(&self, case: &ComplianceCase) -> Vec<Confirmation> {
        let Some(key) = case.hit_key() else {
            return Vec::new();
        };
        let mut related = self.confirmations();
        related.retain(|it| it.case != case.id && it.is_related(&key));
        related
    }

    /// For each observation of a case, the number of the case that has confirmed its party.
    pub(super) fn confirming_cases(&self, case: &ComplianceCase) -> Vec<Option<u64>> {
        let (related, key) = (self.confirmations_related_to(case), HitKey::parse(&case.key));
        let confirming = |pair| related.iter().find(|it| it.covers(&key, pair)).map(|it| it.case);
        case.account_pairs().map(confirming).collect()
    }

    /// Whether a case of an earlier version, whose matches have no scope, cleared one for these accounts or this holder.
    #[must_use]
    pub fn is_cleared_for(&self, unscoped_match: &str, accounts: AccountPair, holder: Option<u128>) -> bool {
        let case = self
            .cases
            .cleared
            .get(unscoped_match)
            .and_then(|id| self.case(id));
        let holder = holder.map(|id| AccountPair([id; 2]));
        case.is_some_and(|case| {
            case.account_pairs()
                .any(|it| it == accounts || Some(it) == holder)
        })
    }

    /// The numbers of the cases whose clearances have not been revoked.
    #[must_use]
    pub fn clearances(&self) -> BTreeSet<u64> {
        self.cases.cleared.iter().map(|(_, case)| case).collect()
    }

    /// The revocations, by the number of the cleared case.
    pub fn revocations(&self) -> impl Iterator<Item = (&u64, &Revocation)> {
        self.decisions.revoked.iter()
    }

    /// The revocation of a case's clearance.
    #[must_use]
    pub fn revocation(&self, case: u64) -> Option<&Revocation> {
        self.decisions.revoked.get(&case)
    }

    /// Clears or confirms a sanctions case.
    pub(super) fn decide(&mut self, id: u64, event: CaseEvent) {
        // Lost history is applied unchecked, and may lack the case.
        let Some(case) = self.case(id).filter(|it| !it.status.is_closed()) else {
            return;
        };
        // Clearing ends all of a case's freezes and blocks, so those of a confirmed party must be found again.
        let needs_rescreen =
            event.step == CaseStep::Clear && self.confirming_cases(&case).iter().any(Option::is_some);
        drop(case);
        if needs_rescreen {
            self.request_rescreen();
        }
        self.close_hit(id, event);
        for confirmation in self.unkept_confirmations() {
            self.keep_confirmation(confirmation);
        }
    }

    /// Withdraws a case's confirmation, and those of its party whose cases have left the state and cannot be reopened.
    pub(super) fn reopen(&mut self, id: u64, event: CaseEvent) {
        let Some(own) = self.case(id).and_then(|it| it.confirmation()) else {
            return;
        };
        let key = HitKey::parse(&own.key);
        for it in self.confirmations() {
            let is_same_party = own.accounts.iter().any(|pair| it.covers(&key, *pair));
            if it.confirmed_at == own.confirmed_at || is_same_party && self.case(it.case).is_none() {
                self.decisions.confirmed.remove_mut(&it.confirmed_at);
            }
        }
        self.reopen_case(id, event);
    }

    pub(crate) fn keep_confirmation(&mut self, confirmation: Confirmation) {
        self.revision += 1;
        self.decisions
            .confirmed
            .insert_mut(confirmation.confirmed_at, confirmation);
        // A waiting payment may have passed under a clearance that is now outranked.
        if !self.cases.cleared.is_empty() {
            self.request_rescreen();
        }
    }

    pub(super) fn revoke_clearance(&mut self, case: u64, stamp: Stamp, reason: &str) {
        let cleared = self.cases.cleared.iter().filter(|(_, id)| *id == case);
        let revocation = Revocation {
            stamp,
            reason: reason.to_owned(),
            matches: cleared.map(|(salted_match, _)| salted_match).collect(),
        };
        self.apply_revocation(&revocation);
    }

    pub(crate) fn apply_revocation(&mut self, revocation: &Revocation) {
        self.revision += 1;
        for salted_match in &revocation.matches {
            if let Some(case) = self.cases.cleared.get(salted_match) {
                self.cases.cleared.remove(salted_match);
                self.decisions.revoked.insert_mut(case, revocation.clone());
            }
        }
        self.request_rescreen();
    }
}

#[cfg(test)]
mod tests {
    use super::super::{
        ComplianceAction, ComplianceRefusal, ComplianceSetting, Finding, Observation, Target,
    };
    use super::*;

    fn open(state: &mut Compliance, key: &str, accounts: [u128; 2]) -> u64 {
        let finding = Finding {
            kind: "sanctions_hit".to_owned(),
            key: key.to_owned(),
            target: Target::Payment(1),
            matches: vec![key.to_owned()],
            evidence: Some(String::new()),
            observation: Observation {
                at: 1,
                detail: String::new(),
                accounts: accounts.to_vec(),
                transfers: vec![1],
                rule: None,
            },
        };
        state.record(1, state.last_case_id(), &[finding]);
        state.last_case_id()
    }

    #[test]
    fn a_confirmation_outlasts_its_case_and_covers_only_its_party() {
        let mut state = Compliance::default();
        let case = open(&mut state, "name,entry/iban/a", [1, 2]);
        state.apply(
            2,
            0,
            case,
            &ComplianceAction::ConfirmHit {
                case,
                note: None,
                customers: Vec::new(),
            },
        );
        state.remove_closed_cases(&[case]);
        let mut state: Compliance = serde_json::from_slice(&serde_json::to_vec(&state).unwrap()).unwrap();
        for (key, accounts, is_covered) in [
            ("spelling,entry/iban/b", [3, 2], true),
            ("name,entry//c", [2, 1], true),
            ("name,entry/other/d", [1, 2], false),
            ("name,entry//e", [3, 2], false),
            ("stranger/iban/f", [1, 2], false),
        ] {
            let clear = ComplianceSetting::ClearHit {
                case: open(&mut state, key, accounts),
                note: None,
                status: None,
            };
            let expected = is_covered.then_some(ComplianceRefusal::ConfirmedByCase(case));
            assert_eq!(state.check_setting(3, &clear).err(), expected, "{key}");
        }
    }

    #[test]
    fn a_confirmation_under_earlier_rules_counts_and_adds_nothing_to_the_snapshot() {
        let mut state = Compliance::default();
        let case = open(&mut state, "key", [1, 2]);
        state.apply(
            2,
            0,
            case,
            &ComplianceAction::UpdateCase {
                case,
                step: CaseStep::Confirm,
                note: None,
                observation_count: None,
            },
        );
        assert_eq!(state.confirmations().len(), 1);
        assert!(!serde_json::to_string(&state).unwrap().contains("decisions"));
    }

    #[test]
    fn a_released_clearance_keeps_its_accounts_and_its_command_is_retired() {
        let mut state = Compliance::default();
        let case = open(&mut state, "key", [1, 2]);
        open(&mut state, "key", [3, 3]);
        let clear = ComplianceAction::UpdateCase {
            case,
            step: CaseStep::Clear,
            note: None,
            observation_count: None,
        };
        assert!(!state.is_retired(DECISIONS_SINCE - 1, &clear) && state.is_retired(DECISIONS_SINCE, &clear));
        state.apply(2, 0, case, &clear);
        for (accounts, holder, expected) in [
            ([2, 1], None, true),
            ([4, 2], Some(2), false),
            ([4, 3], Some(3), true),
        ] {
            assert_eq!(
                state.is_cleared_for("key", AccountPair::of(&accounts), holder),
                expected
            );
        }
        state.revoke_clearance(case, Stamp { by: 0, at: 3 }, "new facts");
        assert!(!state.is_cleared_for("key", AccountPair([1, 2]), None));
    }
}
