//! The cases of the compliance staff: sanctions hits and suspicious patterns.

use super::case_table::{CaseOutline, CaseTable};
use super::clearance_table::ClearanceTable;
use super::{Compliance, Map, Stamp, pairs};
use serde::{Deserialize, Serialize};
use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};

/// Further observations of one kind in a case are counted, and remain only in the journal.
const OBSERVATIONS_MAX: usize = 100;

/// The kind of a finding whose case is cleared as it opens.
pub const DISMISSED_HIT: &str = "dismissed_hit";

/// Something that screening or monitoring found.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Finding {
    /// `sanctions_hit`, or the name of a monitoring rule.
    pub kind: String,
    /// Findings with the same key belong to the same case, as long as it is open. One with an empty key gets no case.
    pub key: String,
    /// What the finding stops.
    pub target: Target,
    /// For each list entry that matched, a salted hash of it, the name and its scope. Clearing the case remembers them.
    pub matches: Vec<String>,
    /// The encrypted names and scores, in Base64.
    pub evidence: Option<String>,
    /// What happened.
    pub observation: Observation,
}

impl Finding {
    /// Refuses a transfer without a case.
    #[must_use]
    pub fn refusal(transfer: u128) -> Self {
        Self {
            kind: String::new(),
            key: String::new(),
            target: Target::Payment(transfer),
            matches: Vec::new(),
            evidence: None,
            observation: Observation {
                at: 0,
                detail: String::new(),
                accounts: Vec::new(),
                transfers: vec![transfer],
                rule: None,
            },
        }
    }

    /// Whether the finding needs a person's decision.
    #[must_use]
    pub fn opens_case(&self) -> bool {
        !self.key.is_empty() && self.kind != DISMISSED_HIT
    }

    /// Whether clearing its case would let the same payment through.
    #[must_use]
    pub fn can_be_cleared(&self) -> bool {
        !self.matches.is_empty()
    }
}

/// What a finding stops.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Target {
    /// The next ledger command's transfer with this id is refused.
    Payment(u128),
    /// The hold or scheduled transfer with this id cannot be posted or applied, or the review of this transfer waits.
    WaitingPayment(u128),
    /// The account with this id is frozen.
    Holder(u128),
    /// Nothing, because the transfers are already booked, or are screened again when they are approved.
    Pattern,
}

/// One occurrence of what a case is about. It holds no customer's name.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Observation {
    /// In nanoseconds since the epoch.
    pub at: u64,
    /// What happened, in a sentence.
    pub detail: String,
    /// The ids of the accounts involved.
    pub accounts: Vec<u128>,
    /// The ids of the transfers involved.
    pub transfers: Vec<u128>,
    /// The monitoring rule that matched, if the case collects the alerts of all rules. Otherwise the case's kind applies.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub rule: Option<String>,
}

/// A case.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ComplianceCase {
    /// The case's number.
    pub id: u64,
    /// See [`Finding::kind`].
    pub kind: String,
    pub(super) key: String,
    matches: Vec<String>,
    /// See [`Finding::evidence`].
    pub evidence: Option<String>,
    /// In nanoseconds since the epoch.
    pub opened_at: u64,
    /// How far the case has come.
    pub status: CaseStatus,
    /// The actor number of the person who works on it.
    pub assignee: Option<u64>,
    /// The first observations of each kind, oldest first. Never empty.
    pub observations: Vec<Observation>,
    /// The number of all observations.
    pub observation_count: u64,
    /// What [`Self::observation_count`] was at the last step, if an alert has joined the case since.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub count_at_last_step: Option<u64>,
    pub(super) last_observed_at: u64,
    /// What people did, oldest first.
    pub events: Vec<CaseEvent>,
    frozen_accounts: BTreeSet<u128>,
    blocked_payments: BTreeSet<u128>,
}

/// A case together with what it still stops.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct CarriedCase {
    /// The case.
    pub case: ComplianceCase,
    frozen_accounts: Vec<u128>,
    blocked_payments: Vec<u128>,
    /// The owners of the customers whom the case has frozen.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub frozen_customers: Vec<u128>,
}

/// How far a case has come.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum CaseStatus {
    /// Nobody has decided yet.
    Open,
    /// The suspicion is passed on for a decision or a report.
    Escalated,
    /// Closed as a false alarm.
    Cleared,
    /// Closed as a true hit or a reported suspicion. Freezes and blocks remain.
    Confirmed,
}

/// A step in the work on a case.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum CaseStep {
    /// Gives the case to the user with this actor number.
    Assign(u64),
    /// Adds a note.
    Comment,
    /// Sets [`CaseStatus::Escalated`].
    Escalate,
    /// Sets [`CaseStatus::Cleared`], and ends the case's freezes and blocks.
    Clear,
    /// Sets [`CaseStatus::Confirmed`].
    Confirm,
    /// Returns a confirmed sanctions case to [`CaseStatus::Escalated`].
    Reopen,
}

/// A step that somebody took.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct CaseEvent {
    /// Who and when.
    pub stamp: Stamp,
    /// What.
    pub step: CaseStep,
    /// The encrypted comment or reason, in Base64.
    pub note: Option<String>,
}

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(super) struct Cases {
    last_id: u64,
    pub(super) by_id: CaseTable,
    /// The latest case of each key.
    #[serde(with = "pairs")]
    by_key: Map<String, u64>,
    /// The closed cases, by the time of closing.
    #[serde(with = "pairs")]
    closed: Map<u64, u64>,
    /// The case that cleared each match. It is kept until it is revoked.
    pub(super) cleared: ClearanceTable,
    /// Follows from [`crate::Controls::has_safe_defaults`].
    #[serde(skip)]
    pub(super) is_unbounded: bool,
}

impl CaseStatus {
    /// Whether the case has ended.
    #[must_use]
    pub fn is_closed(self) -> bool {
        matches!(self, Self::Cleared | Self::Confirmed)
    }
}

impl ComplianceCase {
    /// The accounts whose keys encrypt the evidence and the notes: the parties of a hit, or the account at the centre
    /// of a pattern.
    #[must_use]
    pub fn subject_accounts(&self) -> [u128; 2] {
        let accounts = self
            .observations
            .first()
            .map(|it| it.accounts.as_slice())
            .unwrap_or_default();
        let second = accounts.get(1).filter(|_| self.evidence.is_some());
        [accounts.first(), second.or(accounts.first())].map(|id| id.copied().unwrap_or(0))
    }

    /// See [`Finding::key`].
    #[must_use]
    pub fn finding_key(&self) -> &str {
        &self.key
    }

    /// The accounts whose holder is a sanctions hit. A hit in a payment has none.
    pub fn hit_holders(&self) -> impl Iterator<Item = u128> {
        let on_holders = self
            .observations
            .iter()
            .filter(|it| self.evidence.is_some() && it.transfers.is_empty());
        on_holders.flat_map(|it| it.accounts.iter().copied())
    }

    /// When the case was closed, in nanoseconds since the epoch.
    #[must_use]
    pub fn closed_at(&self) -> Option<u64> {
        let last = self.events.last().filter(|_| self.status.is_closed());
        last.map(|event| event.stamp.at)
    }

    fn observe(&mut self, finding: &Finding) {
        let observation = &finding.observation;
        if observation.rule.is_some() && !self.events.is_empty() {
            self.count_at_last_step.get_or_insert(self.observation_count);
        }
        self.observation_count += 1;
        self.last_observed_at = self.last_observed_at.max(observation.at);
        let stored = match &observation.rule {
            Some(rule) => self.observations_of(rule).count(),
            None => self.observations.len(),
        };
        if stored < OBSERVATIONS_MAX {
            self.observations.push(observation.clone());
        }
        match finding.target {
            Target::Payment(_) | Target::Pattern => {}
            Target::WaitingPayment(payment) => self.blocked_payments.extend([payment]),
            Target::Holder(account) => self.frozen_accounts.extend([account]),
        }
    }

    pub(super) fn new(id: u64, now: u64, finding: &Finding) -> Self {
        Self {
            id,
            kind: finding.kind.clone(),
            key: finding.key.clone(),
            matches: finding.matches.clone(),
            evidence: finding.evidence.clone(),
            opened_at: now,
            status: CaseStatus::Open,
            assignee: None,
            observations: Vec::new(),
            observation_count: 0,
            count_at_last_step: None,
            last_observed_at: 0,
            events: Vec::new(),
            frozen_accounts: BTreeSet::new(),
            blocked_payments: BTreeSet::new(),
        }
    }
}

impl Compliance {
    /// Looks up a case.
    #[must_use]
    pub fn case(&self, id: u64) -> Option<Cow<'_, ComplianceCase>> {
        self.cases.by_id.get(id)
    }

    /// The stored cases with a number below `before`, newest first.
    pub fn cases_before(&self, before: u64) -> impl Iterator<Item = Cow<'_, ComplianceCase>> {
        self.cases.by_id.before(before)
    }

    /// Like [`Self::cases_before`], but only the cases that are open or escalated.
    pub fn open_cases_before(&self, before: u64) -> impl Iterator<Item = Cow<'_, ComplianceCase>> {
        self.cases.by_id.open_before(before)
    }

    /// When each open case was opened, in no particular order. It reads nothing from disk.
    pub fn case_opening_times(&self) -> impl Iterator<Item = u64> {
        self.cases.by_id.opening_times()
    }

    /// How many of the open cases this node keeps on disk, because they do not fit into memory.
    #[must_use]
    pub fn open_cases_on_disk(&self) -> usize {
        self.cases.by_id.open_on_disk_count()
    }

    /// The outlines of all stored cases, newest first. They are much cheaper to read than closed cases.
    pub fn case_outlines(&self) -> impl Iterator<Item = CaseOutline> {
        self.cases.by_id.outlines()
    }

    /// The stored cases that were closed after a time, in order of closing.
    pub fn cases_closed_after(&self, at: u64) -> impl Iterator<Item = Cow<'_, ComplianceCase>> {
        let closed = self.cases.closed.range(at + 1..);
        closed.filter_map(|(_, id)| self.case(*id))
    }

    /// Whether a finding with this [`Finding::key`] would join a case.
    #[must_use]
    pub fn has_open_case(&self, key: &str) -> bool {
        self.cases
            .by_key
            .get(key)
            .is_some_and(|id| self.cases.by_id.is_open(*id))
    }

    /// The number of cases that are open or escalated.
    #[must_use]
    pub fn open_case_count(&self) -> usize {
        self.cases.by_id.size() - self.cases.closed.size()
    }

    /// For each account that an open case involves, the number of such a case.
    #[must_use]
    pub fn open_cases_by_account(&self) -> BTreeMap<u128, u64> {
        let mut cases = BTreeMap::new();
        for case in self.open_cases_before(u64::MAX) {
            let accounts = case.observations.iter().flat_map(|it| &it.accounts);
            for account in accounts.chain(&case.frozen_accounts) {
                cases.entry(*account).or_insert(case.id);
            }
        }
        cases
    }

    /// Removes cases from the state. They remain in the journal.
    pub(crate) fn remove_closed_cases(&mut self, ids: &[u64]) {
        self.revision += u64::from(!ids.is_empty());
        ids.iter().for_each(|id| self.cases.remove_closed(*id));
    }

    pub(crate) fn last_case_id(&self) -> u64 {
        self.cases.last_id
    }

    /// Whether one of [`Finding::matches`] was cleared as a false hit.
    #[must_use]
    pub fn is_cleared(&self, salted_match: &str) -> bool {
        self.cases.cleared.get(salted_match).is_some()
    }

    /// Whether recording the finding would change anything. A rescreen and a restarted monitor find the same things
    /// again.
    #[must_use]
    pub fn is_new(&self, finding: &Finding) -> bool {
        if !finding.matches.is_empty() && finding.matches.iter().all(|it| self.is_cleared(it)) {
            return false;
        }
        let Some(case) = self.latest_case(&finding.key) else {
            return true;
        };
        match finding.target {
            Target::Payment(_) => true,
            Target::WaitingPayment(_) | Target::Holder(_) => !self.is_stopped_by(&case, finding.target),
            Target::Pattern => match &finding.observation.rule {
                Some(rule) => finding.observation.at > case.observed_until(rule),
                None => finding.observation.at > case.last_observed_at,
            },
        }
    }

    /// The latest stored case of a [`Finding::key`].
    #[must_use]
    pub fn latest_case(&self, key: &str) -> Option<Cow<'_, ComplianceCase>> {
        self.case(*self.cases.by_key.get(key)?)
    }

    /// Whether the case freezes or blocks the target.
    #[must_use]
    pub fn is_stopped_by(&self, case: &ComplianceCase, target: Target) -> bool {
        match target {
            Target::WaitingPayment(id) => self.blocked.get(&id).is_some_and(|it| it.contains(&case.id)),
            Target::Holder(id) => self.freeze(id).is_some_and(|it| it.cases.contains(&case.id)),
            Target::Payment(_) | Target::Pattern => false,
        }
    }

    pub(super) fn record(&mut self, now: u64, mut last_case_id: u64, findings: &[Finding]) {
        for (index, finding) in (0..).zip(findings) {
            if finding.key.is_empty() || !self.is_new(finding) {
                continue;
            }
            let latest = self.cases.by_key.get(&finding.key).copied();
            let id = match latest.filter(|id| self.cases.by_id.is_open(*id)) {
                Some(id) => id,
                None => {
                    last_case_id += 1;
                    self.cases.last_id = last_case_id;
                    self.cases.by_key.insert_mut(finding.key.clone(), last_case_id);
                    let case = ComplianceCase::new(last_case_id, now, finding);
                    self.cases.by_id.insert(case);
                    last_case_id
                }
            };
            self.add_to_case(now, id, finding);
            if !finding.opens_case() {
                self.dismiss(id, now.saturating_sub(index));
            }
        }
    }

    /// Clears a case in the system's name. Closed cases are stored by their time, so each needs its own.
    fn dismiss(&mut self, id: u64, mut at: u64) {
        *self.screening.dismissed_hits.get_or_insert(0) += 1;
        while self.cases.closed.contains_key(&at) {
            at -= 1;
        }
        self.update_case(
            id,
            CaseEvent {
                stamp: Stamp { by: 0, at },
                step: CaseStep::Clear,
                note: None,
            },
        );
    }

    pub(crate) fn blocking_cases(&self, transfer: u128) -> impl Iterator<Item = u64> {
        self.blocked.get(&transfer).into_iter().flatten().copied()
    }

    /// Every stored case with its freezes and blocks, by number.
    #[must_use]
    pub fn cases_to_carry(&self) -> BTreeMap<u64, CarriedCase> {
        let bare = |case: &ComplianceCase| CarriedCase {
            case: case.clone(),
            frozen_accounts: Vec::new(),
            blocked_payments: Vec::new(),
            frozen_customers: Vec::new(),
        };
        let mut cases: BTreeMap<_, _> = self
            .cases
            .by_id
            .iter()
            .map(|case| (case.id, bare(&case)))
            .collect();
        for (account, freeze) in &self.freezes {
            for id in &freeze.cases {
                cases
                    .entry(*id)
                    .and_modify(|it| it.frozen_accounts.push(*account));
            }
        }
        for (owner, freeze) in self.customer_freezes() {
            for id in &freeze.cases {
                cases.entry(*id).and_modify(|it| it.frozen_customers.push(*owner));
            }
        }
        for (payment, ids) in &self.blocked {
            for id in ids {
                cases
                    .entry(*id)
                    .and_modify(|it| it.blocked_payments.push(*payment));
            }
        }
        cases
    }

    /// Stores a case of lost history under `free_id`, or updates it if this history has it too. A decision that was made
    /// here stands.
    pub(crate) fn carry_case(&mut self, now: u64, free_id: u64, carried: &CarriedCase) {
        self.revision += 1;
        let mut case = ComplianceCase {
            id: free_id,
            ..carried.case.clone()
        };
        let candidates = [Some(&carried.case.id), self.cases.by_key.get(&case.key)];
        let same = candidates
            .into_iter()
            .filter_map(|id| self.case(*id?).map(Cow::into_owned))
            .find(|it| it.opened_at == case.opened_at && it.key == case.key);
        if let Some(same) = same {
            if same.status.is_closed() {
                return;
            }
            case.id = same.id;
            case.frozen_accounts.extend(&same.frozen_accounts);
            case.blocked_payments.extend(&same.blocked_payments);
        }
        let id = case.id;
        self.cases.last_id = self.cases.last_id.max(id);
        self.cases.by_key.insert_mut(case.key.clone(), id);
        if let Some(closed_at) = case.closed_at() {
            self.cases.closed.insert_mut(closed_at, id);
        }
        if let Some(confirmation) = case.confirmation() {
            self.keep_confirmation(confirmation);
        }
        self.cases.by_id.insert(case);
        for account in &carried.frozen_accounts {
            self.edit_freeze(now, *account, |freeze| freeze.cases.extend([id]));
        }
        for owner in &carried.frozen_customers {
            self.edit_customer_freeze(now, *owner, |freeze| freeze.cases.extend([id]));
        }
        for payment in &carried.blocked_payments {
            self.edit_block(*payment, |cases| cases.insert(id));
        }
    }

    fn add_to_case(&mut self, now: u64, id: u64, finding: &Finding) {
        self.cases.by_id.edit(id, |case| case.observe(finding));
        match finding.target {
            Target::Payment(_) | Target::Pattern => {}
            Target::WaitingPayment(payment) => self.edit_block(payment, |cases| cases.insert(id)),
            Target::Holder(account) => self.edit_freeze(now, account, |freeze| freeze.cases.extend([id])),
        }
    }

    fn copy_of_case(&self, id: u64) -> ComplianceCase {
        self.case(id).expect("the command was checked").into_owned()
    }

    fn edit_block(&mut self, payment: u128, edit: impl FnOnce(&mut BTreeSet<u64>) -> bool) {
        let mut cases = self.blocked.get(&payment).cloned().unwrap_or_default();
        edit(&mut cases);
        if cases.is_empty() {
            self.blocked.remove_mut(&payment);
        } else {
            self.blocked.insert_mut(payment, cases);
        }
    }

    /// Like [`Self::update_case`], but a confirmed case keeps its matches, which clearing it needs after a reopening.
    pub(super) fn close_hit(&mut self, id: u64, event: CaseEvent) {
        let matches = self
            .case(id)
            .filter(|_| event.step == CaseStep::Confirm)
            .map(|it| it.matches.clone());
        self.update_case(id, event);
        if let Some(matches) = matches {
            let mut case = self.copy_of_case(id);
            case.matches = matches;
            self.cases.by_id.insert(case);
        }
    }

    /// Makes a closed case responsible again for the freezes and blocks that it has left.
    pub(super) fn reopen_case(&mut self, id: u64, event: CaseEvent) {
        let mut case = self.copy_of_case(id);
        if let Some(closed_at) = case.closed_at() {
            self.cases.closed.remove_mut(&closed_at);
        }
        let frozen = self.freezes.iter().filter(|(_, it)| it.cases.contains(&id));
        case.frozen_accounts = frozen.map(|(account, _)| *account).collect();
        let blocked = self.blocked.iter().filter(|(_, cases)| cases.contains(&id));
        case.blocked_payments = blocked.map(|(payment, _)| *payment).collect();
        self.cases.by_id.insert(case);
        self.update_case(id, event);
    }

    pub(super) fn update_case(&mut self, id: u64, event: CaseEvent) {
        let (now, step) = (event.stamp.at, event.step);
        let mut case = self.copy_of_case(id);
        case.events.push(event);
        case.count_at_last_step = None;
        match step {
            CaseStep::Assign(user) => case.assignee = Some(user),
            CaseStep::Comment => {}
            CaseStep::Escalate | CaseStep::Reopen => case.status = CaseStatus::Escalated,
            CaseStep::Clear => case.status = CaseStatus::Cleared,
            CaseStep::Confirm => case.status = CaseStatus::Confirmed,
        }
        if !case.status.is_closed() {
            self.cases.by_id.insert(case);
            return;
        }
        let matches = std::mem::take(&mut case.matches);
        let accounts = std::mem::take(&mut case.frozen_accounts);
        let payments = std::mem::take(&mut case.blocked_payments);
        self.cases.by_id.insert(case);
        if step == CaseStep::Clear {
            for salted_match in matches {
                self.cases.cleared.insert(salted_match, id);
            }
            for account in accounts {
                self.edit_freeze(now, account, |freeze| freeze.cases.retain(|case| *case != id));
            }
            for owner in self.customers_frozen_by(id) {
                self.edit_customer_freeze(now, owner, |freeze| freeze.cases.retain(|case| *case != id));
            }
            for payment in payments {
                self.edit_block(payment, |cases| cases.remove(&id));
            }
        }
        self.cases.closed.insert_mut(now, id);
    }

    pub(crate) fn closed_case_count(&self) -> usize {
        self.cases.closed.size()
    }

    pub(crate) fn remove_first_closed_case(&mut self) {
        if let Some((_, &oldest)) = self.cases.closed.first() {
            self.cases.remove_closed(oldest);
        }
    }
}

impl Cases {
    fn remove_closed(&mut self, id: u64) {
        let case = self.by_id.get(id);
        let Some((key, closed_at)) = case.and_then(|it| Some((it.key.clone(), it.closed_at()?))) else {
            return;
        };
        if self.by_key.get(&key) == Some(&id) {
            self.by_key.remove_mut(&key);
        }
        self.by_id.remove(id);
        self.closed.remove_mut(&closed_at);
    }
}
