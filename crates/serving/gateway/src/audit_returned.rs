//! Derives audit subjects from the transfers that a read returns, including those of feeds and webhooks, which outlive
//! any request. The search resolves a transfer to its accounts.

use crate::audit_resolver::is_consecutive;
use crate::auditing::{WRITE_IDS_MAX, record_of};
use crate::{Enforcer, EventPage, EventSubject, FeedBody, FeedEntry, Request, VisibleTransfer};
use evidence::record::{OK, Record, Subject, SubjectKind};
use ledger::{CreateTransferResult, Transfer, TransferFlags};
use std::time::Duration;

const BACKLOG_POLL_INTERVAL: Duration = Duration::from_millis(100);

/// An expiry is named by its hold.
fn subject_of(row: &VisibleTransfer) -> Subject {
    let id = if row.is_expiry {
        row.transfer.pending_id
    } else {
        row.transfer.id
    };
    (SubjectKind::Transfer, id.0)
}

/// The history does not hold a transfer that is scheduled or has failed, so its accounts must be named too.
fn with_accounts(transfer: &Transfer) -> impl Iterator<Item = Subject> + use<> {
    let subjects = [
        (SubjectKind::Transfer, transfer.id.0),
        (SubjectKind::Account, transfer.debit_account_id.0),
        (SubjectKind::Account, transfer.credit_account_id.0),
    ];
    subjects.into_iter().filter(|(_, id)| *id != 0)
}

impl Request<'_> {
    pub(crate) fn note_rows(&self, rows: &[VisibleTransfer]) {
        self.note_all(rows.iter().map(subject_of));
        self.note_revealed(rows.iter().map(|it| &it.transfer));
    }

    pub(crate) fn note_unapplied<'t>(&self, transfers: impl Iterator<Item = &'t Transfer>) {
        self.note_all(transfers.flat_map(with_accounts));
    }
}

impl Enforcer {
    /// A webhook's read belongs to no client's request, so it gets a record of its own.
    pub(crate) fn note_events(&self, request: Request<'_>, page: &EventPage) {
        if !self.trail.is_recording() {
            return;
        }
        let mut subjects = Vec::new();
        for event in &page.events {
            match &event.subject {
                EventSubject::Transfer(row) => subjects.push(subject_of(row)),
                EventSubject::Order(order) => subjects.extend(order.legs.iter().map(subject_of)),
                EventSubject::FailedTransfer(failed) => subjects.extend(with_accounts(&failed.transfer)),
                EventSubject::Accounts(update) => {
                    subjects.extend(update.accounts.iter().map(|id| (SubjectKind::Account, id.0)));
                }
                EventSubject::Proposal(id) => {
                    subjects.extend(id.map(|id| (SubjectKind::Proposal, u128::from(id))))
                }
                EventSubject::Import(..) | EventSubject::Gap(_) => {}
            }
        }
        match request.caller.audit_notes {
            Some(_) => request.note_all(subjects),
            None => self.record_returned(request, &subjects, 0),
        }
    }

    /// Records what a feed returns of one block. The feed waits while the records cannot be stored.
    pub(crate) async fn record_feed_block(&self, request: Request<'_>, entries: &[FeedEntry]) {
        if !self.trail.is_recording() {
            return;
        }
        while self.trail.is_backlog_full() {
            tokio::time::sleep(BACKLOG_POLL_INTERVAL).await;
        }
        let mut subjects = Vec::new();
        for entry in entries {
            match &entry.body {
                FeedBody::Transfers(events)
                    if events.len() > WRITE_IDS_MAX
                        && !request.is_from_person()
                        && events.iter().all(|it| it.result == CreateTransferResult::Created)
                        && is_consecutive(&self.node, events.iter().map(|it| &it.event)) =>
                {
                    let first = (SubjectKind::Transfer, events[0].event.id.0);
                    self.record_returned(request, &[first], events.len() as u32 - 1);
                }
                FeedBody::Transfers(events) => {
                    for it in events {
                        match it.result == CreateTransferResult::Created
                            && !request.is_from_person()
                            && !it.event.flags.contains(TransferFlags::SCHEDULED)
                        {
                            true => subjects.push((SubjectKind::Transfer, it.event.id.0)),
                            false => subjects.extend(with_accounts(&it.event)),
                        }
                    }
                }
                FeedBody::Accounts(events) => {
                    subjects.extend(events.iter().map(|it| (SubjectKind::Account, it.event.id.0)))
                }
                FeedBody::Expiries(events) => {
                    subjects.extend(events.iter().map(|it| (SubjectKind::Transfer, it.event.0)))
                }
                FeedBody::Epoch | FeedBody::LedgerDescribed(..) => {}
            }
        }
        self.record_returned(request, &subjects, 0);
    }

    /// An empty result has no record. Otherwise, the block that commits one record would cause the next.
    fn record_returned(&self, request: Request<'_>, subjects: &[Subject], omitted_subjects: u32) {
        if !subjects.is_empty() {
            self.trail.record(&Record {
                trace: request.caller.audit_notes.as_ref().map_or(0, |notes| notes.trace),
                subjects: subjects.into(),
                omitted_subjects,
                ..record_of(request.action.name, Some(request.caller), OK)
            });
        }
    }
}
