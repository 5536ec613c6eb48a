//! Numbers the references that both a statement entry and a transfer have. No other reference can lead to a match.
//!
//! The numbers follow the order of the comparison keys, which decides between references that claim the same item.

use super::record::Item;
use super::{Origin, mentions};
use crate::memory;
use crate::references::{BATCH_PREFIX, compare_keys, comparison_key, is_uetr, key_chars};
use budget::{Refusal, checkpoint};
use std::cmp::Ordering;

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum KeyKind {
    Uetr,
    EndToEndId,
    Batch,
}

impl KeyKind {
    pub(super) fn of(reference: &str) -> Self {
        match comparison_key(reference) {
            key if is_uetr(&key) => Self::Uetr,
            key if key.starts_with(BATCH_PREFIX) => Self::Batch,
            _ => Self::EndToEndId,
        }
    }
}

/// The number of a key, and the position of an item that has it.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Keyed {
    pub(super) key: u32,
    index: u32,
}

impl Keyed {
    pub(super) fn new(key: u32, index: usize) -> Self {
        Self {
            key,
            index: u32::try_from(index).expect("the number of items is limited"),
        }
    }

    pub(super) fn index(self) -> usize {
        self.index as usize
    }
}

#[derive(Default)]
pub(super) struct Keys {
    /// By the number of the key.
    kinds: Vec<KeyKind>,
    /// Each item's references, a transfer's aliases, and those of either that a statement entry's text contains. Sorted.
    pub(super) references: Vec<Keyed>,
    /// The members of batch entries. Sorted.
    pub(super) members: Vec<Keyed>,
    /// The batch entries with a member that no transfer has. Sorted.
    pub(super) incomplete: Vec<usize>,
}

/// A reference whose key is its hash, which spares most comparisons of text.
struct Hashed<'a> {
    text: &'a str,
    keyed: Keyed,
}

impl<'a> Hashed<'a> {
    fn new(text: &'a str, index: usize) -> Self {
        const FNV_PRIME: u32 = 16_777_619;
        let hash = key_chars(text).fold(0, |hash: u32, c| (hash ^ u32::from(c)).wrapping_mul(FNV_PRIME));
        Self {
            text,
            keyed: Keyed::new(hash, index),
        }
    }

    fn compare(&self, other: &Hashed<'_>) -> Ordering {
        self.keyed
            .key
            .cmp(&other.keyed.key)
            .then_with(|| compare_keys(self.text, other.text))
    }
}

impl Keys {
    pub(super) fn new(items: &[&Item]) -> Result<Self, Refusal> {
        let is_ours = |index: &usize| items[*index].source.origin() == Origin::Ledger;
        let ours = || (0..items.len()).filter(is_ours);
        let count: usize = ours()
            .map(|index| mentions::own_references(items[index]).count())
            .sum();
        let mut keys = Self::default();
        if count == 0 {
            return Ok(keys);
        }
        budget::reserve(count * size_of::<Hashed<'_>>())?;
        let mut ledger = Vec::with_capacity(count);
        for index in ours() {
            checkpoint()?;
            ledger.extend(mentions::own_references(items[index]).map(|text| Hashed::new(text, index)));
        }
        ledger.sort_unstable_by(Hashed::compare);
        for index in (0..items.len()).filter(|index| !is_ours(index)) {
            checkpoint()?;
            keys.add_entry(items[index], index, &ledger)?;
        }
        keys.add_transfers(&ledger)?;
        Ok(keys)
    }

    pub(super) fn kind(&self, key: u32) -> KeyKind {
        self.kinds[key as usize]
    }

    /// Numbers the entry's keys provisionally, by their first position in `ledger`.
    fn add_entry(&mut self, item: &Item, index: usize, ledger: &[Hashed<'_>]) -> Result<(), Refusal> {
        let find = |text: &str| {
            let wanted = Hashed::new(text, index);
            let at = ledger.partition_point(|it| it.compare(&wanted).is_lt());
            ledger
                .get(at)?
                .compare(&wanted)
                .is_eq()
                .then(|| Keyed::new(at as u32, index))
        };
        let before = self.references.len();
        memory::extend(&mut self.references, item.references.iter().filter_map(find))?;
        if self.references.len() == before {
            let words = mentions::candidates(&item.description);
            memory::extend(&mut self.references, words.iter().filter_map(|word| find(word)))?;
        }
        item.members.iter().try_for_each(|member| match find(member) {
            Some(keyed) => memory::push(&mut self.members, keyed),
            None => memory::push(&mut self.incomplete, index),
        })
    }

    /// Gives the keys their final numbers, and adds the transfers that have them.
    fn add_transfers(&mut self, ledger: &[Hashed<'_>]) -> Result<(), Refusal> {
        const UNNUMBERED: u32 = u32::MAX;
        budget::reserve(ledger.len() * size_of::<u32>())?;
        let mut numbers = vec![UNNUMBERED; ledger.len()];
        let positions = self.references.iter().chain(&self.members).map(|it| it.key);
        let mut shared =
            memory::collect(positions.filter(|at| std::mem::take(&mut numbers[*at as usize]) == UNNUMBERED))?;
        shared.sort_unstable_by(|a, b| compare_keys(ledger[*a as usize].text, ledger[*b as usize].text));
        let entry_keys = self.references.len();
        for (key, at) in (0..).zip(shared) {
            numbers[at as usize] = key;
            let rest = &ledger[at as usize..];
            memory::push(&mut self.kinds, KeyKind::of(rest[0].text))?;
            let equal = rest.iter().take_while(|it| it.compare(&rest[0]).is_eq());
            memory::extend(&mut self.references, equal.map(|it| Keyed { key, ..it.keyed }))?;
        }
        for it in self.references[..entry_keys].iter_mut().chain(&mut self.members) {
            it.key = numbers[it.key as usize];
        }
        for list in [&mut self.references, &mut self.members] {
            list.sort_unstable();
            list.dedup();
        }
        Ok(())
    }
}
