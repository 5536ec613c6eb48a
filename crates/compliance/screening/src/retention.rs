//! Keeps the names in force that a new edition has removed. They are stored as further entries after the edition's own.

use crate::{Entry, List, birth};
use std::collections::{BTreeSet, HashMap, HashSet};
use std::hash::Hash;

impl List {
    /// The entries whose dates of birth would dismiss more namesakes in `successor`.
    pub fn entries_redated_by(&self, successor: &Self) -> Vec<Entry> {
        // The positions of the entries that have a name, and of those that have a date, or none that dismisses anybody.
        let mut by_name = HashMap::<String, BTreeSet<usize>>::new();
        let mut by_date = HashMap::<Option<&String>, BTreeSet<usize>>::new();
        for (position, entry) in successor.entries.iter().enumerate() {
            for name in &entry.names {
                by_name
                    .entry(name.describe(entry.kind))
                    .or_default()
                    .insert(position);
            }
            let dates = &entry.details.dates_of_birth;
            let dismisses_nobody = birth::possible_years(dates).is_none();
            for date in dates.iter().map(Some).chain(dismisses_nobody.then_some(None)) {
                by_date.entry(date).or_default().insert(position);
            }
        }
        let nobody = BTreeSet::new();
        let undated = by_date.get(&None).unwrap_or(&nobody);
        by_name.retain(|_, namesakes| namesakes.is_disjoint(undated));
        let is_redated = |entry: &&Entry| {
            let dates = entry.details.dates_of_birth.iter();
            let with_each_date: Vec<_> = dates
                .map(|it| by_date.get(&Some(it)).unwrap_or(&nobody))
                .collect();
            let rarest = with_each_date
                .iter()
                .copied()
                .min_by_key(|it| it.len())
                .unwrap_or(&nobody);
            let mut verdicts = HashMap::new();
            let mut covers = |position: &usize| {
                *verdicts
                    .entry(*position)
                    .or_insert_with(|| with_each_date.iter().all(|it| it.contains(position)))
            };
            entry
                .names
                .iter()
                .filter_map(|it| by_name.get(&it.describe(entry.kind)))
                .any(|namesakes| !namesakes.intersection(rarest).any(&mut covers))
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

fn add_missing<T: Eq + Hash>(values: &mut Vec<T>, mut more: Vec<T>) {
    let known: HashSet<_> = values.iter().collect();
    more.retain(|it| !known.contains(it));
    values.extend(more);
}
