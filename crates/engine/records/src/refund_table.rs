//! All refunds, which are kept outside memory.

use ledger::{Amount, TransferId};
use spill::SpillMap;

/// A transfer with more refunds than this has a stored total.
const SUMMED_REFUNDS_MAX: usize = 16;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Refund {
    pub original: TransferId,
    pub id: TransferId,
    pub amount: Amount,
}

fn key(original: TransferId, id: TransferId) -> [u8; 32] {
    let mut key = [0; 32];
    key[..16].copy_from_slice(&original.0.to_be_bytes());
    key[16..].copy_from_slice(&id.0.to_be_bytes());
    key
}

fn number(bytes: &[u8]) -> u128 {
    u128::from_be_bytes(bytes.try_into().expect("a number has 16 bytes"))
}

fn unpack((key, amount): ([u8; 32], Vec<u8>)) -> Refund {
    Refund {
        original: TransferId(number(&key[..16])),
        id: TransferId(number(&key[16..])),
        amount: Amount(number(&amount)),
    }
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct RefundTable {
    /// By the ids of the refunded transfer and of the refund.
    amounts: SpillMap<32>,
    totals: SpillMap<16>,
}

impl RefundTable {
    pub(crate) fn size(&self) -> usize {
        self.amounts.size()
    }

    /// In the order of their keys.
    pub(crate) fn iter(&self) -> impl Iterator<Item = Refund> {
        self.amounts.iter().map(unpack)
    }

    pub(crate) fn amount(&self, original: TransferId, id: TransferId) -> Option<Amount> {
        // Every transfer that is read is looked up here, and most name no original.
        if original.0 == 0 {
            return None;
        }
        Some(Amount(number(&self.amounts.get(key(original, id))?)))
    }

    /// The refunds of a transfer, by id.
    pub(crate) fn of(&self, original: TransferId) -> impl Iterator<Item = Refund> {
        let [first, last] = [0, u128::MAX].map(|id| key(original, TransferId(id)));
        self.amounts.range(first, last).map(unpack)
    }

    pub(crate) fn total(&self, original: TransferId) -> Amount {
        match self.totals.get(original.0.to_be_bytes()) {
            Some(total) => Amount(number(&total)),
            None => Amount(self.of(original).map(|it| it.amount.0).sum()),
        }
    }

    /// Returns `None`, and changes nothing, if the refund is already there or the total overflows.
    pub(crate) fn insert(&mut self, refund: Refund) -> Option<()> {
        let total = self.total(refund.original).0.checked_add(refund.amount.0)?;
        let key = key(refund.original, refund.id);
        if self.amounts.get(key).is_some() {
            return None;
        }
        self.amounts.insert(key, &refund.amount.0.to_be_bytes());
        if self.of(refund.original).nth(SUMMED_REFUNDS_MAX).is_some() {
            self.totals
                .insert(refund.original.0.to_be_bytes(), &total.to_be_bytes());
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
        model.sort_by_key(|it| (it.original, it.id));
        let restored = Records::decode(&records.encode()).unwrap();
        assert_eq!(restored, records);
        for table in [records.refunds, restored.refunds] {
            assert!(table.iter().eq(model.iter().copied()));
            assert!(
                model
                    .iter()
                    .all(|it| table.amount(it.original, it.id) == Some(it.amount))
            );
            for original in (0..2_002).map(TransferId) {
                let expected = model.iter().filter(|it| it.original == original);
                assert!(table.of(original).eq(expected.clone().copied()));
                assert_eq!(
                    table.total(original),
                    Amount(expected.map(|it| it.amount.0).sum())
                );
                assert_eq!(table.amount(original, TransferId(0)), None);
            }
        }
    }
}
