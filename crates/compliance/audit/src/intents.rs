//! Recovers the records of writes from the intents that were journaled with them.
//!
//! Invariant: a height is settled only after every intent up to it has a committed record. For an intent of this
//! writer's term, that is the request's own record. For an earlier one without such a record, it is the intent itself.

use crate::search::records_of;
use crate::{AuditError, Trail, lock, name_unbooked, transfer_ids};
use controls_state::{Action, IntentAction};
use evidence::record::{Record, Subject, decode_all};
use journal::{Block, Entry};
use ledger::{ActorId, CommandBody};
use node::{Request, RequestBody};
use state::{Command, Results};
use std::collections::HashMap;
use std::sync::{Arc, Weak};

/// Keeps a request's intents unsettled. The request must hold it until it has made its record.
#[derive(Clone, Debug, Default)]
pub struct IntentGuard(Arc<()>);

#[derive(Default)]
pub(crate) struct Intents {
    current: IntentGuard,
    /// A height, and the guard of the requests that may have intents up to it.
    draining: Option<(u64, Weak<()>)>,
    /// The term in which the intents of earlier terms were recovered.
    recovered_epoch: Option<u64>,
}

/// The trace id, the operation, the user and one subject. A client may use a trace id for several requests.
type RequestKey = (u128, String, u64, Option<Subject>);

/// For each request that has a record, the latest time at which it ended.
#[derive(Default)]
struct Recorded(HashMap<RequestKey, u64>);

fn key_of(record: &Record<'_>, subject: Option<Subject>) -> RequestKey {
    (record.trace, record.operation.to_owned(), record.user, subject)
}

impl Recorded {
    fn add(&mut self, record: &Record<'_>) {
        for subject in record.subjects.iter().copied().map(Some).chain([None]) {
            let time = self.0.entry(key_of(record, subject)).or_default();
            *time = record.time.max(*time);
        }
    }

    fn covers(&self, intent: &Record<'_>) -> bool {
        let mut subjects = intent.subjects.iter().copied().map(Some).chain([None]);
        subjects.all(|subject| {
            self.0
                .get(&key_of(intent, subject))
                .is_some_and(|time| *time >= intent.time)
        })
    }
}

fn intents_of(entry: &Entry) -> Vec<Record<'_>> {
    match &entry.command {
        Command::Controls(command) if matches!(command.action, Action::AuditIntents(_)) => {
            decode_all(&command.attachment).unwrap_or_default()
        }
        _ => Vec::new(),
    }
}

/// An intent precedes its batch's results, which decide what else the record must name.
fn complete_batch(intent: &mut Record<'_>, block: &Block) {
    let Some(first) = intent.batch_start() else { return };
    for entry in &block.entries {
        if let Some(CommandBody::CreateTransfers(batch)) = entry.command.ledger_body()
            && let Results::Transfers(results) = &entry.results
            && entry.command.actor() == ActorId(intent.user.into())
            && batch.events.first().is_some_and(|it| it.id.0 == first)
        {
            let ids: Vec<[u128; 3]> = batch.events.iter().map(transfer_ids).collect();
            let result_at = |index: usize| results.get(index).copied();
            name_unbooked(
                &ids,
                result_at,
                intent.subjects.to_mut(),
                &mut intent.omitted_subjects,
            );
        }
    }
}

impl Trail {
    /// The guard for a request that is about to submit an intent. Does not block.
    #[must_use]
    pub fn intent_guard(&self) -> IntentGuard {
        lock(&self.intents).current.clone()
    }

    /// On a writer, returns the height that can be settled once everything in the spool is committed. The first call
    /// of a term recovers the records that earlier writers have lost.
    ///
    /// # Errors
    /// [`AuditError`] if a block cannot be read or the spool cannot be written.
    pub fn prepare_settlement(&self) -> Result<Option<u64>, AuditError> {
        let status = self.node.status();
        let Some(first) = self
            .node
            .controls()
            .first_unsettled_height()
            .filter(|_| status.writable)
        else {
            return Ok(None);
        };
        if lock(&self.intents).recovered_epoch != Some(status.epoch) {
            // The earlier terms are complete only once this one has a final block.
            if self.block(status.height.0)?.epoch != status.epoch {
                return Ok(None);
            }
            self.recover_records(first..=status.height.0, status.epoch)?;
            lock(&self.intents).recovered_epoch = Some(status.epoch);
        }
        let mut intents = lock(&self.intents);
        if intents.draining.is_none() {
            let guard = std::mem::take(&mut intents.current);
            intents.draining = Some((status.height.0, Arc::downgrade(&guard.0)));
        }
        let drained = intents.draining.take_if(|(_, guard)| guard.strong_count() == 0);
        drop(intents);
        Ok(drained.map(|(height, _)| height).filter(|_| self.sync_records()))
    }

    /// Journals a settlement. If that fails, the next one includes it. Does not block.
    pub fn settle(&self, height: u64) {
        let command = controls_state::Command::new(0, Action::AuditIntents(IntentAction::Settle(height)));
        drop(self.node.submit(Request {
            actor: ActorId(0),
            body: RequestBody::Controls(Box::new(command)),
            deadline: None,
        }));
    }

    fn recover_records(&self, heights: std::ops::RangeInclusive<u64>, epoch: u64) -> Result<(), AuditError> {
        let (mut recorded, mut encoded) = (Recorded::default(), Vec::new());
        for height in heights {
            let block = self.block(height)?;
            if block.epoch < epoch {
                for mut intent in block.entries.iter().flat_map(intents_of) {
                    complete_batch(&mut intent, &block);
                    intent.encode(&mut encoded);
                }
            } else if encoded.is_empty() {
                return Ok(());
            }
            records_of(&block).for_each(|(.., record)| recorded.add(&record));
        }
        self.for_each_spooled(|record| recorded.add(record));
        for intent in decode_all(&encoded).unwrap_or_default() {
            if !recorded.covers(&intent) {
                self.record(&intent);
                if self.is_backlog_full() && !self.sync_records() {
                    return Err(AuditError::NotReady);
                }
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use evidence::record::SubjectKind;

    #[test]
    fn another_request_of_the_same_trace_does_not_cover_an_intent() {
        let record = |time, user, transfer| Record {
            time,
            user,
            trace: 7,
            subjects: vec![(SubjectKind::Account, 1), (SubjectKind::Transfer, transfer)].into(),
            ..Record::default()
        };
        let mut recorded = Recorded::default();
        recorded.add(&record(10, 1, 100));
        assert!(recorded.covers(&record(9, 1, 100)));
        for intent in [record(11, 1, 100), record(9, 2, 100), record(9, 1, 101)] {
            assert!(!recorded.covers(&intent), "{intent:?}");
        }
    }
}
