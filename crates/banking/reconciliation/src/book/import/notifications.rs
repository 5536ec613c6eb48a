//! The steps of an import that concern camt.054 notifications.

use super::{Candidate, ImportDraft, LATE_BOOKING_DAYS};
use crate::book::add_days;
use crate::book::corrected_notices::{self, Affected};
use crate::book::intake::shorten;
use crate::book::late_notices::RestoredMatch;
use crate::book::notices::{self, NoticeIndex};
use crate::book::record::{Digest, Item, Notice};
use crate::{ReconcileError, Statement, memory};
use budget::{Refusal, checkpoint};
use jiff::civil::Date;
use std::collections::BTreeSet;
use std::sync::Arc;

impl ImportDraft {
    /// Indexes the book's notices of the days that the file's notifications cover.
    pub(super) fn index_notices(
        &self,
        statements: &[Statement],
        today: Date,
    ) -> Result<NoticeIndex, Refusal> {
        let mut days = BTreeSet::new();
        for notification in statements.iter().filter(|it| it.is_notification) {
            let last_day = notification.period().map_or(today, |(_, last)| last);
            days.extend(
                notification
                    .booked_entries()
                    .map(|it| it.date().unwrap_or(last_day)),
            );
        }
        let mut index = NoticeIndex::default();
        for (digest, notice) in &self.book.notices {
            if days.contains(&notice.entry.date) {
                index.insert(digest, notice)?;
            }
        }
        Ok(index)
    }

    /// Adds a notification's entries, and withdraws those that it corrects.
    pub(super) fn admit_notices(
        &mut self,
        notification: &Statement,
        entries: Vec<(Digest, Arc<Notice>)>,
        index: &mut NoticeIndex,
        is_last: bool,
    ) -> Result<(), ReconcileError> {
        let corrected = index.corrected_by(&entries)?;
        self.report.statements_superseded += usize::from(!corrected.is_empty());
        for digest in corrected {
            checkpoint()?;
            let stored = self.book.notices.get(&digest);
            let Some(old) = self.change.notices.remove(&digest).or_else(|| stored.cloned()) else {
                continue;
            };
            if notification.created.is_some() && notification.created < old.created {
                return Err(ReconcileError::ConflictingNotification {
                    id: shorten(&notification.id),
                });
            }
            index.listed_with(&old).remove(&digest);
            self.change.withdrawn_notices.extend(stored.map(|_| digest));
        }
        for (digest, notice) in entries {
            checkpoint()?;
            // Within a file, an entry belongs to the last notification that lists it.
            if let Some(earlier) = self.change.notices.get(&digest)
                && self
                    .book
                    .notices
                    .get(&digest)
                    .is_none_or(|it| it.notification != earlier.notification)
            {
                index.listed_with(earlier).remove(&digest);
            }
            if !is_last {
                index.insert(&digest, &notice)?;
            }
            self.change.withdrawn_notices.remove(&digest);
            self.change.notices.insert(digest, notice);
        }
        Ok(())
    }

    /// Makes new candidates of the breaks and automatic matches that withdrawn notices have described.
    fn undo_withdrawn(
        &mut self,
        candidates: &mut Vec<Candidate>,
        matches: &mut Vec<RestoredMatch>,
    ) -> Result<(), Refusal> {
        if self.change.withdrawn_notices.is_empty() {
            return Ok(());
        }
        let affected = Affected::new(
            self.change
                .withdrawn_notices
                .iter()
                .map(|digest| &*self.book.notices[digest]),
            candidates
                .iter()
                .map(|it| &*it.item)
                .chain(matches.iter().flat_map(|it| &it.entries)),
        );
        for undone in matches.extract_if(.., |it| it.entries.iter().any(|entry| affected.contains(entry))) {
            self.change.undone.push(undone.id);
            let items = undone.entries.into_iter().map(Arc::new).chain(undone.transfers);
            memory::extend(candidates, items.map(Candidate::new))?;
        }
        let mut described = Vec::new();
        for candidate in candidates.extract_if(.., |it| affected.contains(&it.item)) {
            self.change.cleared.extend(candidate.break_id);
            memory::push(&mut described, candidate.item)?;
        }
        memory::extend(
            candidates,
            corrected_notices::as_stated(described)?
                .into_iter()
                .map(Candidate::new),
        )
    }

    /// The matches that the new notices may describe.
    fn matches_to_check(&self, ledger: &[Arc<Item>]) -> Result<Vec<RestoredMatch>, Refusal> {
        let mut matches = Vec::new();
        if self.change.notices.is_empty() && self.change.withdrawn_notices.is_empty() {
            return Ok(matches);
        }
        let undone: BTreeSet<u64> = self.change.undone.iter().copied().collect();
        for found in self.notified.matches(&self.book) {
            let (id, settlement) = found?;
            if !undone.contains(&id) {
                memory::push(&mut matches, RestoredMatch::new(id, &settlement, ledger)?)?;
            }
        }
        Ok(matches)
    }

    /// Replaces statement entries with the payments that a notification lists for them, and undoes the matches that these contradict.
    pub(super) fn apply_notices(
        &mut self,
        candidates: &mut Vec<Candidate>,
        ledger: &[Arc<Item>],
    ) -> Result<(), Refusal> {
        let book = self.book.clone();
        let known = &book.notices;
        self.change
            .notices
            .retain(|digest, _| !known.contains_key(digest));
        if known.is_empty() && self.change.notices.is_empty() {
            return Ok(());
        }
        let first_day = self.change.statements.iter().map(|header| header.first_day).min();
        self.change.notices_kept_from = first_day.map(|day| add_days(day, -LATE_BOOKING_DAYS));
        let mut matches = self.matches_to_check(ledger)?;
        self.undo_withdrawn(candidates, &mut matches)?;
        let kept = known
            .iter()
            .filter(|(digest, _)| !self.change.withdrawn_notices.contains(*digest));
        let all: Vec<&Notice> = kept.chain(&self.change.notices).map(|(_, it)| &**it).collect();
        let kept_count = all.len() - self.change.notices.len();
        let matched = matches.iter().flat_map(|it| &it.entries);
        let items: Vec<&Item> = candidates.iter().map(|it| &*it.item).chain(matched).collect();
        let mut described = notices::describe(&all, &items, |item, notice| {
            notice >= kept_count || candidates.get(item).is_some_and(|it| it.break_id.is_none())
        })?;
        let mut position = candidates.len();
        for (index, candidate) in std::mem::take(candidates).into_iter().enumerate() {
            match described.remove(&index) {
                Some(payments) => {
                    self.change.cleared.extend(candidate.break_id);
                    memory::extend(candidates, payments.into_iter().map(Candidate::new))?;
                }
                None => memory::push(candidates, candidate)?,
            }
        }
        for restored in matches {
            checkpoint()?;
            let (id, end) = (restored.id, position + restored.entries.len());
            let notified = (position..end).map(|index| described.remove(&index)).collect();
            position = end;
            if let Some(freed) = restored.check(notified, self.terms.side_of(-1))? {
                self.change.undone.push(id);
                memory::extend(candidates, freed.into_iter().map(Candidate::new))?;
            }
        }
        Ok(())
    }
}
