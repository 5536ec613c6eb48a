//! Determines whether a row is already in the ledger under one of its own ids, and otherwise finds an unused
//! id for it.
//!
//! The ledger never accepts the id of a failed transfer again, so the row then moves on to the id of its next
//! attempt.

use crate::planning::fingerprint::MatchedTransfer;
use crate::planning::identity::{PaymentAttributes, RowIdentity, failure_marker_id};
use crate::planning::options::ImportContext;
use crate::planning::reversals::find_reversed;
use ledger::{CreateTransferResult, EVENTS_PER_REQUEST_MAX, TransferId};
use payment_model::port::check_result_count;
use payment_model::{IdState, LedgerPort, PaymentsError, StoredTransfer};
use std::collections::{HashMap, HashSet};

/// What the ledger has recorded under one of a row's ids that calls for an operator's approval before the row
/// is booked under an unused id.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum IdConflict {
    /// It was scheduled, and then cancelled.
    Cancelled,
    /// Release `790cf8f` rejected it, and told the payer to resend it under a new reference.
    LegacyRejection,
    /// Its id holds an equal payment with a different `EndToEndId`.
    DifferentEndToEndId,
    /// It was paid, and then refunded in full.
    Reversed,
    /// Its dateless schedule id holds a transfer whose date cannot be read.
    Unreadable,
    /// It has no date, and another file paid an equal row so long ago that this may be next month's.
    EarlierRun,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct UnusedId {
    pub(crate) attempt: u32,
    pub(crate) conflict: Option<IdConflict>,
    /// Whether another payment is booked under the row's primary id.
    pub(crate) is_primary_id_taken: bool,
}

#[derive(Clone, Copy, Debug)]
pub(crate) enum Resolution {
    AlreadyStored(MatchedTransfer),
    Unused(UnusedId),
}

/// A row to resolve.
pub(crate) struct RowToResolve<'a> {
    pub(crate) identity: &'a RowIdentity,
    /// Attempts before this one cannot be used.
    pub(crate) min_attempt: u32,
    /// The confirmation code of the row's file.
    pub(crate) file_code: u32,
}

/// Returns the existing transfers with these ids.
pub(crate) fn look_up_transfers(
    port: &mut dyn LedgerPort,
    ids: impl Iterator<Item = TransferId>,
) -> Result<HashMap<TransferId, StoredTransfer>, PaymentsError> {
    let ids: Vec<TransferId> = ids.collect();
    let mut stored = HashMap::new();
    for request in ids.chunks(EVENTS_PER_REQUEST_MAX) {
        stored.extend(
            port.lookup_transfers(request)?
                .into_iter()
                .map(|found| (found.transfer.id, found)),
        );
    }
    Ok(stored)
}

/// The results of the lookups so far.
#[derive(Default)]
struct LookupCache {
    states: HashMap<TransferId, IdState>,
    transfers: HashMap<TransferId, StoredTransfer>,
    reversed: HashSet<TransferId>,
}

impl LookupCache {
    fn fetch(&mut self, port: &mut dyn LedgerPort, ids: &[TransferId]) -> Result<(), PaymentsError> {
        for request in ids.chunks(EVENTS_PER_REQUEST_MAX) {
            let states = port.transfer_states(request)?;
            check_result_count("ids", request.len(), states.len())?;
            self.states.extend(request.iter().copied().zip(states));
        }
        let applied_ids = ids
            .iter()
            .copied()
            .filter(|id| matches!(self.states[id], IdState::Applied(_)));
        let applied = look_up_transfers(port, applied_ids)?;
        self.reversed
            .extend(find_reversed(port, applied.keys().copied())?);
        self.transfers.extend(applied);
        Ok(())
    }

    /// Returns the id as the error if it has not been looked up yet.
    fn state(&self, id: TransferId) -> Result<IdState, TransferId> {
        self.states.get(&id).copied().ok_or(id)
    }

    fn conflict_for_failed_id(
        &self,
        identity: &RowIdentity,
        id: TransferId,
        reason: Option<CreateTransferResult>,
    ) -> Result<Option<IdConflict>, TransferId> {
        Ok(match reason {
            Some(CreateTransferResult::ScheduledTransferCancelled) => Some(IdConflict::Cancelled),
            None if self.state(failure_marker_id(identity.prefix, id))? == IdState::Unused => {
                Some(IdConflict::LegacyRejection)
            }
            _ => None,
        })
    }

    /// Resolves a row from the cached lookups. The error is an id that must be looked up first.
    fn resolve(&self, context: &ImportContext<'_>, row: &RowToResolve<'_>) -> Result<Resolution, TransferId> {
        let (identity, calendar) = (row.identity, &context.calendar);
        let stored_attributes =
            |id| PaymentAttributes::from_stored(context.mapping, calendar, self.transfers.get(&id)?);
        let already_stored = |id, timestamp, is_scheduled| {
            Ok(Resolution::AlreadyStored(MatchedTransfer {
                id,
                timestamp,
                is_scheduled,
            }))
        };
        let is_from_earlier_run = |stored: &PaymentAttributes| {
            stored.undated_file.is_some_and(|code| code != row.file_code)
                && !calendar
                    .is_within_undated_window(stored.comparison_date(), identity.attributes.comparison_date())
        };
        let primary_id = (identity.repeat_rank == 0).then_some(identity.primary_id());
        let mut unused_id = UnusedId::default();
        for id in primary_id.into_iter().chain(identity.legacy_id()) {
            if let IdState::Applied(timestamp) = self.state(id)?
                && let Some(attributes) =
                    stored_attributes(id).filter(|attributes| attributes.matches_row(identity, calendar))
            {
                if self.reversed.contains(&id) {
                    unused_id.conflict = Some(IdConflict::Reversed);
                    continue;
                }
                if is_from_earlier_run(&attributes) {
                    unused_id.conflict = Some(IdConflict::EarlierRun);
                    continue;
                }
                if !attributes.has_other_end_to_end_id(&identity.attributes) {
                    return already_stored(id, timestamp, false);
                }
                unused_id.conflict = Some(IdConflict::DifferentEndToEndId);
            }
        }
        let primary_state = self.state(identity.primary_id())?;
        match primary_state {
            IdState::Failed(reason) if identity.may_use_primary_id => {
                // Only dated rows are scheduled, so an undated row cannot be the cancelled one.
                let applies = |conflict: &IdConflict| {
                    *conflict != IdConflict::Cancelled || identity.attributes.execution_date.is_some()
                };
                unused_id.conflict = self
                    .conflict_for_failed_id(identity, identity.primary_id(), reason)?
                    .filter(applies);
            }
            IdState::Applied(_) => unused_id.is_primary_id_taken = true,
            _ => {}
        }
        loop {
            unused_id.attempt += 1;
            let id = identity.id_for_attempt(unused_id.attempt);
            match self.state(id)? {
                IdState::Applied(_)
                    if stored_attributes(id).is_some_and(|attributes| {
                        attributes.is_from_another_payment_run(&identity.attributes, calendar)
                    }) => {}
                IdState::Applied(_)
                    if stored_attributes(id).is_some_and(|attributes| {
                        attributes.has_other_end_to_end_id(&identity.attributes)
                    }) =>
                {
                    unused_id.conflict = Some(IdConflict::DifferentEndToEndId);
                }
                IdState::Applied(_) if self.reversed.contains(&id) => {
                    unused_id.conflict = Some(IdConflict::Reversed);
                }
                IdState::Applied(_) if stored_attributes(id).is_some_and(|it| is_from_earlier_run(&it)) => {
                    unused_id.conflict = Some(IdConflict::EarlierRun);
                }
                IdState::Applied(timestamp) => return already_stored(id, timestamp, false),
                IdState::Scheduled(timestamp) => return already_stored(id, timestamp, true),
                IdState::Failed(reason) => {
                    unused_id.conflict = self.conflict_for_failed_id(identity, id, reason)?
                }
                IdState::Unused if unused_id.attempt < row.min_attempt => {}
                IdState::Unused => break,
            }
        }
        if unused_id.attempt == 1
            && row.min_attempt == 0
            && identity.may_use_primary_id
            && primary_state == IdState::Unused
        {
            unused_id.attempt = 0;
        }
        Ok(Resolution::Unused(unused_id))
    }
}

/// Returns one resolution per row, in order.
pub(crate) fn resolve_ids(
    context: &ImportContext<'_>,
    rows: &[RowToResolve<'_>],
    port: &mut dyn LedgerPort,
) -> Result<Vec<Resolution>, PaymentsError> {
    let mut cache = LookupCache::default();
    let mut ids_to_fetch: Vec<TransferId> = rows
        .iter()
        .flat_map(|row| [row.identity.primary_id(), row.identity.id_for_attempt(1)])
        .collect();
    let mut resolutions: Vec<Option<Resolution>> = vec![None; rows.len()];
    while !ids_to_fetch.is_empty() {
        cache.fetch(port, &std::mem::take(&mut ids_to_fetch))?;
        for (row, resolution) in rows
            .iter()
            .zip(&mut resolutions)
            .filter(|(_, resolution)| resolution.is_none())
        {
            *resolution = cache
                .resolve(context, row)
                .map_err(|id| ids_to_fetch.push(id))
                .ok();
        }
    }
    Ok(resolutions.into_iter().flatten().collect())
}
