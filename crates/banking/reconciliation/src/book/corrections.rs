//! Recognizes a statement that corrects an earlier one.

use super::Book;
use super::record::StatementHeader;
use crate::ReconcileError;
use budget::checkpoint;
use jiff::civil::Date;
use std::collections::{BTreeMap, BTreeSet};

/// What the versions of one statement can have in common.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
enum Key<'a> {
    Identity(&'a str),
    Content(&'a str),
    Number {
        day: Date,
        sequence: u64,
        page: Option<u64>,
        opening: i128,
    },
}

/// The most reliable key comes first.
fn keys(header: &StatementHeader) -> impl Iterator<Item = Key<'_>> {
    let number = header
        .sequence
        .zip(header.opening)
        .map(|(sequence, opening)| Key::Number {
            day: header.last_day,
            sequence,
            page: header.page,
            opening: opening.0,
        });
    [Key::Identity(&header.identity), Key::Content(&header.content)]
        .into_iter()
        .chain(number)
}

impl Book {
    /// The positions of the statements, known or new, that a later version supersedes. `file_order` maps the version keys of the
    /// file's statements to their positions in it.
    ///
    /// A correction closes on the same day. Banks reuse ids and numbers, so a statement that continues from another's closing balance
    /// is no correction.
    pub(super) fn superseded_by(
        &self,
        new: &[StatementHeader],
        file_order: &BTreeMap<String, usize>,
    ) -> Result<BTreeSet<usize>, ReconcileError> {
        let current = self.current_statements();
        let mut in_force: BTreeMap<Key<'_>, (usize, &StatementHeader)> = BTreeMap::new();
        for &(index, header) in &current {
            checkpoint()?;
            in_force.extend(keys(header).map(|key| (key, (index, header))));
        }
        let all = current.iter().map(|(_, it)| *it).chain(new);
        let closings: BTreeSet<_> = all.filter_map(|it| Some((it.last_day, it.closing?.0))).collect();
        let mut superseded: BTreeSet<usize> = BTreeSet::new();
        for (index, header) in (self.statements.len()..).zip(new) {
            checkpoint()?;
            let follows_another = header
                .opening
                .is_some_and(|it| closings.contains(&(header.last_day, it.0)));
            let rival = keys(header)
                .filter(|key| !(follows_another && matches!(key, Key::Number { .. })))
                .filter_map(|key| in_force.get(&key).copied())
                .find(|(other, _)| !superseded.contains(other));
            if let Some((other_index, other)) = rival {
                let is_same_file = other_index >= self.statements.len();
                if !are_versions(other, header, is_same_file) {
                    return Err(ReconcileError::ConflictingStatement {
                        id: header.id.clone(),
                    });
                }
                let is_outdated = match header.created.zip(other.created) {
                    Some((own, others)) if own != others => own < others,
                    _ => file_order.get(&header.version_key()) < file_order.get(&other.version_key()),
                };
                if is_outdated {
                    superseded.insert(index);
                    continue;
                }
                superseded.insert(other_index);
            }
            in_force.extend(keys(header).map(|key| (key, (index, header))));
        }
        Ok(superseded)
    }
}

/// Within one file, only a shared balance distinguishes a correction from a further statement under a constant id.
fn are_versions(first: &StatementHeader, second: &StatementHeader, is_same_file: bool) -> bool {
    let continues = second.opening == first.closing && second.opening != first.opening;
    let shares_balance = (first.opening.is_some() && first.opening == second.opening)
        || (first.closing.is_some() && first.closing == second.closing);
    first.last_day == second.last_day && !continues && (shares_balance || !is_same_file)
}
