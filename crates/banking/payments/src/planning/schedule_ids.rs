//! Recognizes a cancelled payment in another batch or message, or with another date.
//!
//! Of a cancelled transfer, the ledger keeps only the id. A payment is therefore scheduled under its schedule id,
//! which depends on neither its batch nor its message. A row with a UETR prefers the id that
//! omits the date too. If equal payments have taken these ids, the row uses its ordinary ids.

use crate::planning::fingerprint::MatchedTransfer;
use crate::planning::identity::{DATELESS_SCHEDULE_ATTEMPT, PaymentAttributes, SCHEDULE_ATTEMPT, hash};
use crate::planning::options::ImportContext;
use crate::planning::resolve::{IdConflict, Resolution, look_up_transfers};
use crate::planning::reversals::find_reversed;
use crate::planning::rows::BookableRow;
use jiff::civil::Date;
use ledger::{CreateTransferResult, Transfer, TransferId};
use payment_model::calendar::to_ledger_time;
use payment_model::port::check_result_count;
use payment_model::uetr::normalize_uetr;
use payment_model::{IdState, LedgerPort, PaymentsError};
use std::collections::{HashMap, HashSet};

/// The message and batch that a transfer came from, and its date.
#[derive(Clone, Copy)]
struct Origin {
    file_reference: u64,
    execution_date: Option<Date>,
    /// `None` if the metadata was erased.
    batch_hash: Option<u64>,
}

impl Origin {
    fn new(transfer: &Transfer, facts: &PaymentAttributes) -> Self {
        Self {
            file_reference: transfer.user_data_64,
            execution_date: facts.execution_date,
            batch_hash: facts.is_imported.then(|| hash(&facts.references.batch)),
        }
    }

    fn matches(self, row: &BookableRow) -> bool {
        self.file_reference == row.plan.transfer.user_data_64
            && self.execution_date == row.identity.attributes.execution_date
            && self
                .batch_hash
                .is_none_or(|batch| batch == hash(&row.identity.attributes.references.batch))
    }
}

/// Without a UETR, a row with another date may be next month's payment. [`crate::planning::cancellations`] tells them apart.
fn is_identified_without_date(facts: &PaymentAttributes) -> bool {
    normalize_uetr(&facts.references.uetr).is_some()
}

#[derive(Default)]
pub(crate) struct ScheduleIds {
    /// Scheduled transfers cannot be looked up by id, so their origins are kept when the schedule is read.
    origins: HashMap<TransferId, Origin>,
    /// The schedule ids that earlier rows of the file will use.
    assigned: HashSet<TransferId>,
}

impl ScheduleIds {
    pub(crate) fn add_scheduled(&mut self, transfer: &Transfer, facts: &PaymentAttributes) {
        self.origins.insert(transfer.id, Origin::new(transfer, facts));
    }

    /// Revises the resolutions of one chunk's rows by what the ledger has under their schedule ids.
    pub(crate) fn resolve(
        &mut self,
        context: &ImportContext<'_>,
        rows: &[&BookableRow],
        resolutions: &mut [Resolution],
        port: &mut dyn LedgerPort,
    ) -> Result<(), PaymentsError> {
        self.resolve_attempt(DATELESS_SCHEDULE_ATTEMPT, context, rows, resolutions, port)?;
        self.resolve_attempt(SCHEDULE_ATTEMPT, context, rows, resolutions, port)
    }

    fn resolve_attempt(
        &mut self,
        attempt: u32,
        context: &ImportContext<'_>,
        rows: &[&BookableRow],
        resolutions: &mut [Resolution],
        port: &mut dyn LedgerPort,
    ) -> Result<(), PaymentsError> {
        let is_dateless = attempt == DATELESS_SCHEDULE_ATTEMPT;
        let is_open = |index: &usize| {
            let facts = &rows[*index].identity.attributes;
            matches!(resolutions[*index], Resolution::Unused(_))
                && if is_dateless {
                    is_identified_without_date(facts)
                } else {
                    facts.execution_date.is_some()
                }
        };
        let indexes: Vec<usize> = (0..rows.len()).filter(is_open).collect();
        if indexes.is_empty() {
            return Ok(());
        }
        let id_of = |index: &usize| rows[*index].identity.id_for_attempt(attempt);
        let ids: Vec<TransferId> = indexes.iter().map(id_of).collect();
        let states = port.transfer_states(&ids)?;
        check_result_count("ids", ids.len(), states.len())?;
        let applied = ids
            .iter()
            .zip(&states)
            .filter(|(_, state)| matches!(state, IdState::Applied(_)));
        let applied = look_up_transfers(port, applied.map(|(id, _)| *id))?;
        let reversed = find_reversed(port, applied.keys().copied())?;
        for ((index, id), state) in indexes.into_iter().zip(ids).zip(states) {
            let (row, stored) = (rows[index], applied.get(&id));
            let Resolution::Unused(unused_id) = &mut resolutions[index] else {
                continue;
            };
            let facts =
                stored.and_then(|it| PaymentAttributes::from_stored(context.mapping, &context.calendar, it));
            let origin = match stored.zip(facts.as_ref()) {
                Some((stored, facts)) => Some(Origin::new(&stored.transfer, facts)),
                None => self.origins.get(&id).copied(),
            };
            let may_assign = row.min_attempt(context) > 0 && unused_id.attempt != DATELESS_SCHEDULE_ATTEMPT;
            let has_same_due_time = row
                .future_due
                .is_some_and(|due| state == IdState::Scheduled(to_ledger_time(due.at)));
            match state {
                IdState::Unused if may_assign && self.assigned.insert(id) => {
                    unused_id.attempt = attempt;
                }
                IdState::Failed(Some(CreateTransferResult::ScheduledTransferCancelled)) => {
                    unused_id.conflict = Some(IdConflict::Cancelled);
                }
                IdState::Failed(None) => unused_id.conflict = Some(IdConflict::LegacyRejection),
                IdState::Unused | IdState::Failed(_) => {}
                _ if origin.is_some_and(|origin| !origin.matches(row)) => {}
                _ if is_dateless && origin.is_none() && !has_same_due_time => {
                    unused_id.conflict = Some(IdConflict::Unreadable);
                }
                _ if reversed.contains(&id) => unused_id.conflict = Some(IdConflict::Reversed),
                _ if facts
                    .as_ref()
                    .is_some_and(|it| it.has_other_end_to_end_id(&row.identity.attributes)) =>
                {
                    unused_id.conflict = Some(IdConflict::DifferentEndToEndId);
                }
                IdState::Applied(timestamp) | IdState::Scheduled(timestamp) => {
                    let is_scheduled = matches!(state, IdState::Scheduled(_));
                    resolutions[index] = Resolution::AlreadyStored(MatchedTransfer {
                        id,
                        timestamp,
                        is_scheduled,
                    });
                }
            }
        }
        Ok(())
    }
}
