//! Enforces sanctions screening: rejects a request that was not screened against the current lists, and journals the
//! hits of one that was in the same block as the request itself.

use super::Sequencer;
use crate::preconditions::renewals;
use crate::{NodeError, Screened, SubmitError, first_to_pay};
use controls_state::compliance::{ComplianceAction, Finding, Target};
use controls_state::contract::PersonalData;
use controls_state::{Action, Content};
use ledger::{AccountId, Archive, CommandBody, Events, TimestampNs, Transfer, TransferFlags, TransferId};
use state::Command;

/// The hits of a request that may be applied.
#[derive(Default)]
pub(super) struct Hits {
    /// Journaled directly before the request, whose transfers they refuse.
    pub payments: Vec<Finding>,
    /// Journaled directly after the request, which may create the accounts that they freeze.
    pub holders: Vec<Finding>,
}

impl<A: Archive> Sequencer<A> {
    /// Returns the command's hits, or its rejection. A retry needs no screening, because it books nothing.
    pub(super) fn check_screening(
        &self,
        command: &Command,
        screened: Option<Screened>,
    ) -> Result<Result<Hits, SubmitError>, NodeError> {
        let (compliance, ledger) = (self.state.controls().compliance(), self.state.ledger());
        let screening = compliance.screening();
        if !screening.is_on() {
            return Ok(Ok(Hits::default()));
        }
        let transfers = self.transfers_of(command);
        if let Some((request, _)) = transfers.filter(|(it, _)| self.awaits_rescreen(&it.events)) {
            let is_post = |it: &&Transfer| it.flags.contains(TransferFlags::POST_PENDING_TRANSFER);
            let renewals = renewals(request).map(|(renewal, _)| renewal);
            // The rescreen would block the previous hold instead of its renewal.
            for transfer in request.events.iter().filter(is_post).chain(renewals) {
                if self.is_unused(transfer.id)? {
                    return Ok(Err(SubmitError::ScreeningUnavailable));
                }
            }
        }
        let findings = match screened {
            Some(screened) if screened.revision == screening.revision => screened.findings,
            // A refusal for the sake of an account's holder needs no text, and stands until the rescreen has decided.
            outdated if !self.may_bring_names(command, transfers)? => {
                let findings = outdated.into_iter().flat_map(|it| it.findings);
                findings.filter(|it| it.key.is_empty()).collect()
            }
            Some(_) => return Ok(Err(SubmitError::PreconditionFailed)),
            None => return Ok(Err(SubmitError::ScreeningUnavailable)),
        };
        let (mut hits, has_room) = (Hits::default(), compliance.has_room_for(&findings));
        let creates_accounts = matches!(command.ledger_body(), Some(CommandBody::CreateAccounts(_)));
        for finding in findings.into_iter().filter(|it| compliance.is_new(it)) {
            match finding.target {
                Target::Payment(id) if self.is_unused(TransferId(id))? => hits.payments.push(finding),
                // The name in a conflicting request must not freeze the account that already has its id.
                Target::Holder(id) if !creates_accounts || ledger.account(AccountId(id)).is_none() => {
                    hits.holders.push(finding);
                }
                _ => {}
            }
        }
        if !has_room {
            // A freeze needs its case, but a payment can be refused without one.
            if !hits.holders.is_empty() {
                return Ok(Err(SubmitError::ScreeningUnavailable));
            }
            hits.payments.iter_mut().for_each(|it| it.key.clear());
        }
        Ok(Ok(hits))
    }

    fn is_unused(&self, id: TransferId) -> Result<bool, NodeError> {
        Ok(!self.state.ledger().is_used(&self.history, id)?)
    }

    /// The transfers that the command books, directly or by approving them, and whether they are refunds.
    pub(super) fn transfers_of<'a>(&'a self, command: &'a Command) -> Option<(&'a Events<Transfer>, bool)> {
        match (command, command.ledger_body()) {
            (_, Some(CommandBody::CreateTransfers(events))) => {
                Some((events, matches!(command, Command::Refund(_))))
            }
            (
                Command::Controls(controls_state::Command {
                    action: Action::Approve { proposal, .. },
                    ..
                }),
                _,
            ) => match &self.state.controls().proposal(*proposal)?.request.content {
                Content::Transfers { events, is_refund } => Some((events, *is_refund)),
                _ => None,
            },
            _ => None,
        }
    }

    /// Whether the command would store encrypted text that may hold a name, or refund or increase a payment that may have one.
    fn may_bring_names(
        &self,
        command: &Command,
        transfers: Option<(&Events<Transfer>, bool)>,
    ) -> Result<bool, NodeError> {
        for transfer in transfers.iter().flat_map(|(it, is_refund)| {
            let with_text = it.metadata.iter().filter(|at| at.has_text());
            let with_metadata = with_text.filter_map(|at| first_to_pay(&it.events, at.index as usize));
            let increases = crate::increases(it).map(|(renewal, _)| renewal);
            with_metadata
                .chain(increases)
                .chain(it.events.iter().filter(move |_| *is_refund))
        }) {
            if self.is_unused(transfer.id)? {
                return Ok(true);
            }
        }
        Ok(match (command, command.ledger_body()) {
            (_, Some(CommandBody::CreateAccounts(accounts))) => {
                let mut ids = accounts
                    .metadata
                    .iter()
                    .map(|at| accounts.events[at.index as usize].id);
                ids.any(|id| self.state.ledger().account(id).is_none())
            }
            (Command::Documents(command), _) => command.documents.iter().any(|it| {
                state::document_kind(it.collection).contract().personal_data == PersonalData::AccountKey
            }),
            _ => false,
        })
    }

    /// Journals hits, except those on an account that was not created after all.
    pub(super) fn record_hits(&mut self, now: TimestampNs, mut hits: Vec<Finding>) -> Result<(), NodeError> {
        let is_missing = |id| self.state.owns(id) && self.state.ledger().account(AccountId(id)).is_none();
        hits.retain(|it| !matches!(it.target, Target::Holder(id) if is_missing(id)));
        if hits.is_empty() {
            return Ok(());
        }
        let command = controls_state::Command::new(0, Action::Compliance(ComplianceAction::Record(hits)));
        self.apply(now, Command::Controls(command)).map(drop)
    }

    /// When the next scheduled transfer may be applied. They all wait during a rescreen.
    pub(super) fn next_scheduled(&self) -> Option<TimestampNs> {
        self.state
            .ledger()
            .next_scheduled()
            .filter(|_| !self.awaits_rescreen(&[]) && !self.is_paused())
            .map(|due| due.max(self.pins.schedule_resumes_at))
    }
}
