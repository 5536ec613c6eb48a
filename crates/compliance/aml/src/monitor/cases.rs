//! Decides whether a live monitor's match is a new alert, continues one, or is already known.
//!
//! The decision depends only on the stored cases and the payments' times, so a replay repeats nothing.

use super::counted;
use super::window::{Sequence, Slot, Window};
use crate::{Alert, Rule};
use foldhash::HashMap;
use std::collections::VecDeque;

/// A stored case keeps this many observations of each rule.
const MAX_OBSERVATIONS: usize = 100;

/// What the latest case of a subject stores about one rule.
#[derive(Clone, Copy, Debug, Default)]
pub struct CaseState {
    /// The time of the last payment that it cites.
    pub cited_until_ns: u64,
    /// `None` while it is open.
    pub closed_at_ns: Option<u64>,
    /// How many alerts it holds.
    pub observations: usize,
    /// How many payments these cite.
    pub transfers: usize,
}

#[derive(Default)]
struct Case {
    /// It includes the waiting payments.
    state: CaseState,
    waiting_transfers: Vec<u128>,
    waiting_accounts: Vec<u128>,
    is_about_owner: bool,
}

/// The cases that a live monitor knows, with the payments that wait to join them.
#[derive(Default)]
pub struct Cases {
    by_subject: HashMap<(Rule, u128), Case>,
    /// For each rule, the subjects with waiting payments, in order of arrival.
    queues: [VecDeque<u128>; Rule::ALL.len()],
}

impl CaseState {
    fn is_full(&self, rule: Rule) -> bool {
        let max_transfers = if matches!(rule, Rule::Structuring | Rule::Sum) {
            1_000
        } else {
            200
        };
        self.transfers >= max_transfers || self.observations >= MAX_OBSERVATIONS
    }
}

/// The account that a case names for a payment: the subject's, or for an outside party the one that dealt with it. The
/// subject of a cycle is not a party to all of its payments, but to the `first`.
fn cited_account(window: &Window, subject: Slot, payment: Sequence, first: Sequence) -> Option<u128> {
    let is_cited = |slot: Slot| match window.account(subject).is_outside {
        true => !window.account(slot).is_outside,
        false => slot == subject,
    };
    let mut sides = [payment, first]
        .into_iter()
        .flat_map(|it| window.entry(it).sides());
    sides
        .find(|(slot, _)| is_cited(*slot))
        .map(|(_, account)| account)
}

impl Cases {
    /// Call this for each stored case at the start, and whenever a case is closed.
    ///
    /// It has no effect if later payments are known. Those that still wait when their case is closed thus open the next one.
    pub fn set(&mut self, rule: Rule, subject: u128, state: CaseState) {
        let known = self.by_subject.get(&(rule, subject));
        if known.is_some_and(|it| it.state.cited_until_ns > state.cited_until_ns) {
            return;
        }
        self.by_subject.insert(
            (rule, subject),
            Case {
                state,
                ..Case::default()
            },
        );
    }

    /// Returns the waiting payments of at most `limit` open cases, as one alert for each. The rules take turns.
    pub fn take_additions(&mut self, limit: usize) -> Vec<Alert> {
        let mut alerts = Vec::new();
        for rule in Rule::ALL.into_iter().cycle() {
            if alerts.len() == limit || self.queues.iter().all(VecDeque::is_empty) {
                break;
            }
            if let Some(account) = self.queues[rule as usize].pop_front()
                && let Some(case) = self.by_subject.get_mut(&(rule, account))
                && !case.waiting_transfers.is_empty()
            {
                case.state.observations += 1;
                let payments = counted(case.waiting_transfers.len() as u32, "more payment");
                let note = if case.state.is_full(rule) {
                    " The case is full and cites no later ones."
                } else {
                    ""
                };
                alerts.push(Alert {
                    rule,
                    account: if case.is_about_owner {
                        case.waiting_accounts[0]
                    } else {
                        account
                    },
                    customer: case.is_about_owner.then_some(account),
                    accounts: std::mem::take(&mut case.waiting_accounts),
                    transfers: std::mem::take(&mut case.waiting_transfers),
                    timestamp_ns: case.state.cited_until_ns,
                    summary: format!("The pattern continued with {payments}.{note}"),
                });
            }
        }
        alerts
    }

    /// Returns whether a match that began with the payment `first` is a new alert. `evidence` is oldest first.
    pub(super) fn admit(
        &mut self,
        window: &Window,
        rule: Rule,
        subject_slot: Slot,
        first: Sequence,
        evidence: &[Sequence],
    ) -> bool {
        let subject = window.account(subject_slot);
        let time_ns = |sequence| window.entry(sequence).timestamp_ns;
        let now_ns = time_ns(evidence[evidence.len() - 1]);
        if let Some(case) = self.by_subject.get_mut(&(rule, subject.id)) {
            let is_new = |sequence| time_ns(sequence) > case.state.cited_until_ns;
            match case.state.closed_at_ns {
                Some(closed_at_ns) if now_ns > closed_at_ns && is_new(first) => {}
                None if !case.state.is_full(rule) => {
                    let new = evidence.iter().rev().take_while(|&&it| is_new(it)).count();
                    for &sequence in &evidence[evidence.len() - new..] {
                        if case.waiting_transfers.is_empty() {
                            self.queues[rule as usize].push_back(subject.id);
                        }
                        let entry = window.entry(sequence);
                        let customer = cited_account(window, subject_slot, sequence, evidence[0]);
                        let customer = customer.filter(|id| !case.waiting_accounts.contains(id));
                        case.waiting_accounts.extend(customer);
                        case.waiting_transfers.push(entry.id);
                        case.state.transfers += 1;
                        case.is_about_owner = subject.is_owner;
                        case.state.cited_until_ns = entry.timestamp_ns;
                    }
                    return false;
                }
                _ => return false,
            }
        }
        let state = CaseState {
            cited_until_ns: now_ns,
            closed_at_ns: None,
            observations: 1,
            transfers: evidence.len(),
        };
        self.set(rule, subject.id, state);
        true
    }
}
