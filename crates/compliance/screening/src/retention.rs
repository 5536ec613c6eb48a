//! Keeps the names in force that a new edition has removed. They are stored as further entries after the edition's own.

use crate::{Entry, List};
use std::collections::HashMap;

impl List {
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
        let positions: HashMap<String, usize> = self
            .entries
            .iter()
            .map(|it| it.reference.clone())
            .zip(0..)
            .collect();
        for mut entry in retained {
            match positions.get(&entry.reference).map(|at| &mut self.entries[*at]) {
                Some(own)
                    if own.kind == entry.kind
                        && own.details.dates_of_birth == entry.details.dates_of_birth =>
                {
                    own.names.extend(entry.names);
                    own.details.identifiers.extend(entry.details.identifiers);
                }
                other => {
                    entry.reference.extend(other.map(|_| " (removed)"));
                    self.entries.push(entry);
                }
            }
        }
        self
    }
}
