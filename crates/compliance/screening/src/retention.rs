//! Keeps the names in force that a new edition has removed. They are stored as further entries after the edition's own.

use crate::{Entry, List};
use std::collections::HashMap;

impl List {
    /// The entries whose dates of birth would dismiss more namesakes in `successor`.
    pub fn entries_redated_by(&self, successor: &Self) -> Vec<Entry> {
        let mut dates_by_name = HashMap::<String, Vec<&[String]>>::new();
        for entry in &successor.entries {
            for name in &entry.names {
                dates_by_name
                    .entry(name.describe(entry.kind))
                    .or_default()
                    .push(&entry.details.dates_of_birth);
            }
        }
        let is_redated = |entry: &&Entry| {
            let old = &entry.details.dates_of_birth;
            let covers =
                |new: &&[String]| new.is_empty() || !old.is_empty() && old.iter().all(|it| new.contains(it));
            entry
                .names
                .iter()
                .filter_map(|it| dates_by_name.get(&it.describe(entry.kind)))
                .any(|dates| !dates.iter().any(covers))
        };
        self.entries.iter().filter(is_redated).cloned().collect()
    }

    /// The entries that have names or identifiers which `successor` lacks, reduced to those.
    pub fn entries_removed_by(&self, successor: &Self) -> Vec<Entry> {
        let kept = successor.screened_values();
        let reduced = self.entries.iter().cloned().map(|mut entry| {
            entry
                .names
                .retain(|name| !kept.contains(&name.describe(entry.kind)));
            entry.details.identifiers.retain(|it| !kept.contains(it));
            entry
        });
        reduced
            .filter(|it| !it.names.is_empty() || !it.details.identifiers.is_empty())
            .collect()
    }

    /// The first `own_count` entries of a stored list, with the later ones merged into them if `retains`.
    #[must_use]
    pub fn in_force(mut self, own_count: usize, retains: bool) -> Self {
        let retained = self.entries.split_off(own_count.min(self.entries.len()));
        if !retains {
            return self;
        }
        let mut positions: HashMap<String, usize> = self
            .entries
            .iter()
            .map(|it| it.reference.clone())
            .zip(0..)
            .collect();
        for mut entry in retained {
            match positions.get(&entry.reference).map(|at| &mut self.entries[*at]) {
                Some(own) if own.kind == entry.kind => {
                    add_missing(&mut own.names, entry.names);
                    add_missing(&mut own.details.identifiers, entry.details.identifiers);
                    // An entry without dates dismisses nobody.
                    match own.details.dates_of_birth.is_empty() || entry.details.dates_of_birth.is_empty() {
                        true => own.details.dates_of_birth.clear(),
                        false => add_missing(&mut own.details.dates_of_birth, entry.details.dates_of_birth),
                    }
                }
                other => {
                    entry.reference.extend(other.map(|_| " (removed)"));
                    positions.insert(entry.reference.clone(), self.entries.len());
                    self.entries.push(entry);
                }
            }
        }
        self
    }
}

fn add_missing<T: PartialEq>(values: &mut Vec<T>, mut more: Vec<T>) {
    more.retain(|it| !values.contains(it));
    values.extend(more);
}
