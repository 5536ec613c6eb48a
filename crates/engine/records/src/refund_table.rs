//! All refunds in sorted pages, so that each takes little more than its 48 bytes. A clone shares its pages.

use ledger::{Amount, TransferId};
use rpds::RedBlackTreeMapSync as Map;

/// An insertion copies one page.
const PAGE_REFUNDS_MAX: usize = 64;
/// A transfer with more refunds than this has a stored total.
const SUMMED_REFUNDS_MAX: usize = 16;

/// The ids of the refunded transfer and of the refund.
type Key = (TransferId, TransferId);
const FIRST_KEY: Key = (TransferId(0), TransferId(0));

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Refund {
    pub original: TransferId,
    pub id: TransferId,
    pub amount: Amount,
}

impl Refund {
    fn key(&self) -> Key {
        (self.original, self.id)
    }
}

#[derive(Clone, Debug, Default)]
pub(crate) struct RefundTable {
    /// By the lowest key that each may hold.
    pages: Map<Key, Vec<Refund>>,
    totals: Map<TransferId, Amount>,
}

/// Page boundaries depend on the order of insertion, and have no meaning.
impl PartialEq for RefundTable {
    fn eq(&self, other: &Self) -> bool {
        self.iter().eq(other.iter())
    }
}

impl Eq for RefundTable {}

impl RefundTable {
    /// In the order of their keys.
    pub(crate) fn iter(&self) -> impl Iterator<Item = &Refund> {
        self.pages.values().flatten()
    }

    /// The page in which a key belongs, and that page's own key.
    fn page_of(&self, key: Key) -> (Key, &[Refund]) {
        match self.pages.range(..=key).next_back() {
            Some((start, page)) => (*start, page.as_slice()),
            None => (FIRST_KEY, &[]),
        }
    }

    pub(crate) fn amount(&self, original: TransferId, id: TransferId) -> Option<Amount> {
        // Every transfer that is read is looked up here, and most name no original.
        if original.0 == 0 || self.pages.is_empty() {
            return None;
        }
        let (_, page) = self.page_of((original, id));
        let index = page.binary_search_by_key(&(original, id), Refund::key).ok()?;
        Some(page[index].amount)
    }

    /// The refunds of a transfer, by id.
    pub(crate) fn of(&self, original: TransferId) -> impl Iterator<Item = &Refund> {
        let (start, _) = self.page_of((original, TransferId(0)));
        self.pages
            .range(start..)
            .flat_map(|(_, page)| page.iter())
            .skip_while(move |it| it.original < original)
            .take_while(move |it| it.original == original)
    }

    pub(crate) fn total(&self, original: TransferId) -> Amount {
        let stored = self.totals.get(&original).copied();
        stored.unwrap_or_else(|| Amount(self.of(original).map(|it| it.amount.0).sum()))
    }

    /// Returns `None`, and changes nothing, if the refund is already there or the total overflows.
    pub(crate) fn insert(&mut self, refund: Refund) -> Option<()> {
        let total = self.total(refund.original).0.checked_add(refund.amount.0)?;
        let (start, page) = self.page_of(refund.key());
        let index = page.binary_search_by_key(&refund.key(), Refund::key).err()?;
        let mut page = [&page[..index], std::slice::from_ref(&refund), &page[index..]].concat();
        if page.len() > PAGE_REFUNDS_MAX {
            let upper = page.split_off(PAGE_REFUNDS_MAX / 2);
            self.pages.insert_mut(upper[0].key(), upper);
            page.shrink_to_fit();
        }
        self.pages.insert_mut(start, page);
        if self.of(refund.original).nth(SUMMED_REFUNDS_MAX).is_some() {
            self.totals.insert_mut(refund.original, Amount(total));
        }
        Some(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Records;

    #[test]
    fn the_pages_agree_with_a_sorted_list_and_survive_a_snapshot() {
        let (mut records, mut model) = (Records::default(), Vec::new());
        for number in 1..2_000_u128 {
            // From one refund of a transfer to several pages of them.
            let refund = Refund {
                original: TransferId(2_000 / number),
                id: TransferId(number * 7_919 % 10_007),
                amount: Amount(number),
            };
            assert_eq!(records.refunds.insert(refund), Some(()));
            assert_eq!(records.refunds.insert(refund), None);
            model.push(refund);
        }
        model.sort_by_key(Refund::key);
        let restored = Records::decode(&records.encode()).unwrap();
        assert_eq!(restored, records);
        for table in [records.refunds, restored.refunds] {
            assert!(table.iter().eq(&model));
            assert!(
                model
                    .iter()
                    .all(|it| table.amount(it.original, it.id) == Some(it.amount))
            );
            for original in (0..2_002).map(TransferId) {
                let expected = model.iter().filter(|it| it.original == original);
                assert!(table.of(original).eq(expected.clone()));
                assert_eq!(
                    table.total(original),
                    Amount(expected.map(|it| it.amount.0).sum())
                );
                assert_eq!(table.amount(original, TransferId(0)), None);
            }
        }
    }
}
