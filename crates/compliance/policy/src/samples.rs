//! Generates sample events that cover every possible outcome of a set of conditions.
//!
//! The literals in the conditions partition each field's values into equivalence classes that no comparison
//! can distinguish. One event per combination of classes therefore represents all events. This does not hold
//! for expressions that Cedar interprets, or for comparisons between two fields.

use crate::Event;
use crate::condition::Condition;
use crate::event::{Field, Fields};
use std::collections::{BTreeSet, HashMap, HashSet};

/// Maximum number of combinations to enumerate.
const SAMPLES_MAX: usize = 1 << 14;

/// One value of each class, for each field that the conditions compare.
pub(crate) struct Samples(Vec<(Field, Vec<u128>)>);

impl Samples {
    /// Fields outside `present_fields` stay 0.
    pub(crate) fn new<'a>(
        conditions: impl IntoIterator<Item = &'a Condition>,
        present_fields: Fields,
    ) -> Self {
        let mut leaves = Vec::new();
        for condition in conditions {
            condition.for_each_leaf(&mut |leaf| leaves.push(leaf));
        }
        let classes = present_fields
            .iter()
            .map(|field| (field, class_representatives(field, &leaves)));
        Self(classes.collect())
    }

    /// Whether [`Samples::events`] yields every combination.
    pub(crate) fn are_complete(&self) -> bool {
        self.combination_count() <= SAMPLES_MAX
    }

    fn combination_count(&self) -> usize {
        let class_counts = self.0.iter().map(|(_, values)| values.len());
        class_counts.fold(1, usize::saturating_mul)
    }

    pub(crate) fn events(&self) -> impl Iterator<Item = Event> {
        (0..self.combination_count().min(SAMPLES_MAX)).map(|mut index| {
            let mut event = Event::default();
            for (field, values) in &self.0 {
                event.set(*field, values[index % values.len()]);
                index /= values.len();
            }
            event
        })
    }
}

fn class_representatives(field: Field, leaves: &[&Condition]) -> Vec<u128> {
    let mut candidates = BTreeSet::from([0]);
    let (mut sets, mut bounds) = (Vec::new(), BTreeSet::new());
    for leaf in leaves {
        match leaf {
            Condition::OneOf(compared, values) if *compared == field => {
                candidates.extend(values.iter().flat_map(|value| [*value, value.saturating_add(1)]));
                sets.push(values);
            }
            Condition::LessThan(compared, bound) if *compared == field => {
                candidates.insert(*bound);
                bounds.insert(*bound);
            }
            _ => {}
        }
    }
    let mut memberships: HashMap<u128, Vec<usize>> = HashMap::new();
    for (index, values) in sets.iter().enumerate() {
        for value in values.iter() {
            memberships.entry(*value).or_default().push(index);
        }
    }
    let mut seen_classes = HashSet::new();
    let is_new_class =
        |value: &u128| seen_classes.insert((bounds.range(..=value).next_back(), memberships.get(value)));
    candidates
        .range(..=field.max_value())
        .copied()
        .filter(is_new_class)
        .collect()
}
