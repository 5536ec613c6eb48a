//! Takes back what a notification added to a statement's entries, once a later one corrects it. Their sum never changes.

use super::record::{Item, Notice, Outline, Source, Stated};
use super::{Counterparty, Side};
use crate::memory;
use budget::{Refusal, checkpoint};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

impl Stated {
    pub(super) fn of(entry: &Item) -> Box<Self> {
        entry.stated.clone().unwrap_or_else(|| {
            Box::new(Self {
                outline: Outline::of(entry),
                is_split: false,
                description: entry.description.clone(),
            })
        })
    }
}

/// The positions of a described item's statement and entry.
fn described_entry(item: &Item) -> Option<(usize, usize)> {
    match item.source {
        Source::Entry(statement, entry) if item.stated.is_some() => Some((statement, entry)),
        _ => None,
    }
}

/// The statement entries that withdrawn notices may have described.
pub(super) struct Affected(BTreeSet<(usize, usize)>);

impl Affected {
    pub(super) fn new<'a>(
        withdrawn: impl Iterator<Item = &'a Notice>,
        items: impl Iterator<Item = &'a Item>,
    ) -> Self {
        let payments = Vec::from_iter(withdrawn.flat_map(|it| &it.payments));
        let by_day = BTreeSet::from_iter(payments.iter().map(|it| (it.signed(), it.date)));
        let by_reference =
            BTreeSet::from_iter(payments.iter().map(|it| (it.signed(), it.references.first())));
        let is_affected = |it: &&Item| {
            by_day.contains(&(it.signed(), it.date))
                || by_reference.contains(&(it.signed(), it.references.first()))
        };
        Self(items.filter(is_affected).filter_map(described_entry).collect())
    }

    pub(super) fn contains(&self, item: &Item) -> bool {
        described_entry(item).is_some_and(|it| self.0.contains(&it))
    }
}

/// The items as their statements listed them. The payments of a lump sum become one entry again.
pub(super) fn as_stated(items: Vec<Arc<Item>>) -> Result<Vec<Item>, Refusal> {
    let (mut entries, mut lumps) = (Vec::new(), BTreeMap::new());
    for mut item in items.into_iter().map(Arc::unwrap_or_clone) {
        checkpoint()?;
        let key = described_entry(&item);
        let stated = item.stated.take().expect("an affected item was described");
        stated.outline.apply_to(&mut item);
        (item.description, item.notified_party) = (stated.description, None);
        if stated.is_split || !item.had_counterparty {
            item.counterparty = Counterparty::default();
        }
        if stated.is_split {
            let amount = item.signed();
            lumps.entry(key).or_insert((item, 0)).1 += amount;
        } else {
            memory::push(&mut entries, item)?;
        }
    }
    let whole = lumps.into_values().map(|(item, sum): (Item, i128)| Item {
        side: if sum < 0 { Side::Credit } else { Side::Debit },
        amount: sum.unsigned_abs(),
        ..item
    });
    memory::extend(&mut entries, whole)?;
    Ok(entries)
}
