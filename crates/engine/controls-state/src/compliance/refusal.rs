//! The checks that a compliance command must pass before it is journaled, and again on replay.

use super::{
    CaseStatus, CaseStep, Compliance, ComplianceAction, ComplianceCase, ComplianceSetting, Finding, Freeze,
    ListSummary, Target,
};
use std::borrow::Cow;
use std::fmt;

/// Until [`Compliance::has_unbounded_cases`], a payment with a hit is refused without a case beyond this many.
const OPEN_CASES_MAX: usize = 100_000;
/// Monitoring may open only this many of them, so that its alerts never crowd out sanctions hits.
const OPEN_CASES_MAX_FOR_MONITORING: usize = 50_000;
const COMMENTS_MAX: usize = 1_000;
/// A shorter list may lose any share of its entries.
const LARGE_LIST_ENTRIES: u32 = 100;

/// Why a compliance command cannot be applied.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[allow(missing_docs, reason = "the Display implementation describes each variant")]
pub enum ComplianceRefusal {
    OlderList,
    ShorterList,
    ForcedImportUnderApproval,
    NoSuchList,
    NoSuchLimit,
    NoSuchCase,
    CaseIsClosed,
    CaseIsNotEscalated,
    TooManyComments,
    TooManyCases,
    UnseenObservations,
    FrozenByCase(u64),
    ConfirmedByCase(u64),
    NoClearance,
    NoConfirmedHit,
    RetiredClearing,
    CutoffInFuture,
    CutoffIsClosed,
    Outdated,
    FrozenWithCustomer,
    OwnersAreNotCustomers,
    TooManyOrders,
    NoSuchOrder,
    NotNarrower,
    CountryRulesNeedList,
    RateIsFixed,
    TooManyRates,
}

use ComplianceRefusal as Refusal;

fn require(condition: bool, refusal: Refusal) -> Result<(), Refusal> {
    condition.then_some(()).ok_or(refusal)
}

/// No cap applies to such a finding, because a listed customer could otherwise go on paying. The stored accounts and
/// payments bound their number.
fn stops_something_stored(finding: &Finding) -> bool {
    matches!(finding.target, Target::Holder(_) | Target::WaitingPayment(_))
}

impl Compliance {
    pub(crate) fn check(&self, action: &ComplianceAction, is_approval_on: bool) -> Result<(), Refusal> {
        match action {
            ComplianceAction::ImportList { list, is_forced, .. } => match self.check_successor(list) {
                Err(_) if *is_forced => require(!is_approval_on, Refusal::ForcedImportUnderApproval),
                result => result,
            },
            ComplianceAction::Record(findings) => require(
                self.has_room_for(findings) || findings.iter().all(stops_something_stored),
                Refusal::TooManyCases,
            ),
            ComplianceAction::UpdateCase {
                case,
                step,
                observation_count,
                ..
            } => {
                let case = self.require_open(*case)?;
                require(
                    observation_count.is_none_or(|it| it == case.observation_count),
                    Refusal::UnseenObservations,
                )?;
                match step {
                    CaseStep::Confirm => {
                        require(case.status == CaseStatus::Escalated, Refusal::CaseIsNotEscalated)
                    }
                    CaseStep::Clear => Ok(()),
                    CaseStep::Reopen => Err(Refusal::NoConfirmedHit),
                    CaseStep::Escalate if case.status == CaseStatus::Open => Ok(()),
                    _ => require(case.events.len() < COMMENTS_MAX, Refusal::TooManyComments),
                }
            }
            ComplianceAction::ConfirmHit { case, .. } => require(
                self.require_open(*case)?.status == CaseStatus::Escalated,
                Refusal::CaseIsNotEscalated,
            ),
            ComplianceAction::RevokeClearance { case, .. } => {
                require(self.clearances().contains(case), Refusal::NoClearance)
            }
            ComplianceAction::RecordTrialBalance { cutoff, .. } => {
                let is_missing = self.period(*cutoff).is_some_and(|it| it.trial_balance.is_none());
                require(is_missing, Refusal::Outdated)
            }
            ComplianceAction::Reconcile { account, sequence } => require(
                *sequence == self.next_reconciliation_sequence(*account),
                Refusal::Outdated,
            ),
            ComplianceAction::FreezePartly { account, .. } => self.check_partial_freeze(*account),
            ComplianceAction::Freeze { account, .. } => Self::check_total_freeze(self.freeze(*account)),
            ComplianceAction::FreezeCustomer { owner, .. } => {
                Self::check_total_freeze(self.customer_freeze(*owner))
            }
            ComplianceAction::FinishRescreen { .. }
            | ComplianceAction::CheckList(_)
            | ComplianceAction::KeepTimeZone(_)
            | ComplianceAction::LowerOverdraft { .. }
            | ComplianceAction::MappingTimeZone(_) => Ok(()),
        }
    }

    /// Whether the action clears a sanctions hit in the form of earlier rules, which needs no approval.
    pub(crate) fn is_retired(&self, rules_version: u32, action: &ComplianceAction) -> bool {
        let ComplianceAction::UpdateCase {
            case,
            step: CaseStep::Clear,
            ..
        } = action
        else {
            return false;
        };
        rules_version >= super::DECISIONS_SINCE && self.case(*case).is_some_and(|it| it.hit_key().is_some())
    }

    fn require_open(&self, id: u64) -> Result<Cow<'_, ComplianceCase>, Refusal> {
        let case = self.case(id).ok_or(Refusal::NoSuchCase)?;
        require(!case.status.is_closed(), Refusal::CaseIsClosed)?;
        Ok(case)
    }

    /// Whether any number of cases can be open, and one case can collect the alerts of all rules. It begins with the
    /// [safe defaults](crate::Controls::has_safe_defaults), which reach all shards at the same place in their commands.
    #[must_use]
    pub fn has_unbounded_cases(&self) -> bool {
        self.cases.is_unbounded
    }

    pub(crate) fn lift_case_caps(&mut self) {
        self.cases.is_unbounded = true;
    }

    /// Whether each of the findings could open a case.
    #[must_use]
    pub fn has_room_for(&self, findings: &[Finding]) -> bool {
        self.has_room_under(crate::REVIEWS_SINCE, findings)
    }

    pub(crate) fn has_room_under(&self, rules_version: u32, findings: &[Finding]) -> bool {
        let room = match findings.iter().all(|it| it.target == Target::Pattern) {
            true => self.room_for_patterns(rules_version),
            false => OPEN_CASES_MAX.saturating_sub(self.open_case_count()),
        };
        self.has_unbounded_cases() || findings.iter().filter(|it| it.opens_case()).count() <= room
    }

    /// The size of the evidence that the open cases keep in memory.
    #[must_use]
    pub fn open_evidence_bytes(&self) -> usize {
        self.cases.by_id.resident_evidence_bytes
    }

    /// How many more cases monitoring may open. Earlier rules count sanctions hits against its share.
    #[must_use]
    pub fn room_for_patterns(&self, rules_version: u32) -> usize {
        if self.has_unbounded_cases() {
            return usize::MAX;
        }
        let hits = if rules_version >= crate::REVIEWS_SINCE {
            self.cases.by_id.open_hits
        } else {
            0
        };
        OPEN_CASES_MAX
            .min(OPEN_CASES_MAX_FOR_MONITORING + hits)
            .saturating_sub(self.open_case_count())
    }

    /// A stale or partial download must not silently replace a good list.
    fn check_successor(&self, list: &ListSummary) -> Result<(), Refusal> {
        let Some(current) = self.screening.lists.get(&list.source).map(|it| &it.summary) else {
            return Ok(());
        };
        require(
            list.published.is_none() || list.published >= current.published,
            Refusal::OlderList,
        )?;
        let keeps_size = list.entries >= current.entries / 2 && list.names >= current.names / 2;
        require(
            current.entries < LARGE_LIST_ENTRIES || keeps_size,
            Refusal::ShorterList,
        )
    }

    fn check_unfreeze(&self, freeze: Option<&Freeze>) -> Result<(), Refusal> {
        let mut cases = freeze.into_iter().flat_map(|it| &it.cases);
        match cases.find(|id| self.case(**id).is_some_and(|it| !it.status.is_closed())) {
            Some(id) => Err(Refusal::FrozenByCase(*id)),
            None => require(
                freeze.is_none_or(|it| it.customer.is_none()),
                Refusal::FrozenWithCustomer,
            ),
        }
    }

    pub(crate) fn check_setting(&self, now: u64, setting: &ComplianceSetting) -> Result<(), Refusal> {
        match setting {
            ComplianceSetting::RemoveList(source) => {
                require(self.screening.lists.contains_key(source), Refusal::NoSuchList)?;
                require(
                    self.screening.lists.len() > 1 || self.screening.settings.countries.is_empty(),
                    Refusal::CountryRulesNeedList,
                )
            }
            ComplianceSetting::Screening(settings) => require(
                self.screening.is_on() || settings.countries.is_empty(),
                Refusal::CountryRulesNeedList,
            ),
            ComplianceSetting::DropRetained { source, sha256 } => {
                let list = self.screening.lists.get(source).ok_or(Refusal::NoSuchList)?;
                require(list.summary.sha256 == *sha256, Refusal::Outdated)
            }
            ComplianceSetting::NarrowFreeze {
                account,
                order,
                amount,
                ..
            } => self.check_narrowing(*account, *order, *amount),
            ComplianceSetting::Limit {
                ledger,
                subject,
                caps: None,
                ..
            } => require(
                self.limits.contains_key(&(*ledger, *subject)),
                Refusal::NoSuchLimit,
            ),
            ComplianceSetting::ClearHit { case, status, .. } => {
                let case = self.require_open(*case)?;
                require(status.is_none_or(|it| it == case.status), Refusal::Outdated)?;
                let confirming = self.confirming_cases(&case);
                match confirming.first() {
                    Some(Some(id)) if !confirming.contains(&None) => Err(Refusal::ConfirmedByCase(*id)),
                    _ => Ok(()),
                }
            }
            ComplianceSetting::ReopenHit { case, .. } => {
                let case = self.case(*case).ok_or(Refusal::NoSuchCase)?;
                require(case.confirmation().is_some(), Refusal::NoConfirmedHit)
            }
            ComplianceSetting::Unfreeze { account, .. } => self.check_unfreeze(self.freeze(*account)),
            ComplianceSetting::UnfreezeCustomer {
                owner,
                order: Some(at),
                ..
            } => {
                let order = self.customer_freeze(*owner).and_then(|it| it.order_at(*at));
                require(order.is_some(), Refusal::NoSuchOrder)
            }
            ComplianceSetting::UnfreezeCustomer { owner, .. } => {
                self.check_unfreeze(self.customer_freeze(*owner))
            }
            ComplianceSetting::ClosePeriod { cutoff, .. } => {
                require(*cutoff <= now, Refusal::CutoffInFuture)?;
                require(*cutoff > self.closed_before(), Refusal::CutoffIsClosed)
            }
            ComplianceSetting::Rates(rates) => self.check_rates(rates),
            ComplianceSetting::Limit { .. }
            | ComplianceSetting::Overdraft { .. }
            | ComplianceSetting::Accounting(_)
            | ComplianceSetting::Monitoring(_)
            | ComplianceSetting::TimeZone(_)
            | ComplianceSetting::Chart(_)
            | ComplianceSetting::OwnersAreCustomers(_)
            | ComplianceSetting::ResetReconciliation(_) => Ok(()),
        }
    }
}

impl fmt::Display for ComplianceRefusal {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(match self {
            Self::OlderList => "the list was published before the one in force; force the import if that is intended",
            Self::ShorterList => {
                "the list has less than half the entries or names of the one in force; check that no file is missing, \
                 and force the import if that is intended"
            }
            Self::ForcedImportUnderApproval => {
                "while approval is on, an older or much shorter list cannot be forced; propose to remove the list in \
                 force first"
            }
            Self::NoSuchList => "no list from this source is in force",
            Self::CountryRulesNeedList => "country rules need a sanctions list in force; import a list, or remove the rules",
            Self::TooManyOrders => "an account or a customer has at most 100 full freezes, and an account at most 100 partial ones",
            Self::NoSuchOrder => "order: there is no such freeze; see `shanraq account frozen` or `shanraq compliance customer frozen`",
            Self::NotNarrower => "amount: must be less than the order freezes; add an order to freeze more",
            Self::RateIsFixed => "day: a close has fixed the rates of this day",
            Self::TooManyRates => "at most 400,000 exchange rates can be stored",
            Self::NoSuchLimit => "there is no such limit",
            Self::NoSuchCase => "there is no such case",
            Self::CaseIsClosed => "the case is already closed",
            Self::CaseIsNotEscalated => "only an escalated case can be confirmed; escalate or clear it",
            Self::TooManyComments => "a case holds at most 1,000 comments and assignments",
            Self::TooManyCases => "too many cases are open",
            Self::UnseenObservations => {
                "observation_count: the case has new alerts or hits; read it again, and state its current number of observations"
            }
            Self::FrozenByCase(id) => {
                return write!(formatter, "the account is frozen by case {id}, which is open; clear that case instead");
            }
            Self::ConfirmedByCase(id) => {
                return write!(formatter, "case {id} confirmed this party as a true hit; confirm this case too, or reopen that one");
            }
            Self::FrozenWithCustomer => "the account's customer is frozen; unfreeze the customer first",
            Self::OwnersAreNotCustomers => {
                "this ledger does not treat owners as customers; see `shanraq compliance customer enable`"
            }
            Self::NoConfirmedHit => "only a confirmed sanctions case can be reopened",
            Self::RetiredClearing => "the hit was cleared in a form that the active rules no longer accept; clear it again",
            Self::NoClearance => "this case has no clearance in force",
            Self::CutoffInFuture => "the cut-off is in the future; a period can be closed only after it has ended",
            Self::CutoffIsClosed => "the cut-off is not after that of the last closed period",
            Self::Outdated => "another request changed the same thing first; try again",
        })
    }
}
