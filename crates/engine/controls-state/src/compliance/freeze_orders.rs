//! Orders that freeze all transfers, only an account's debits, or an amount. They add up, and each is lifted on its own.

use super::{Compliance, ComplianceRefusal, Freeze, Stamp};
use serde::{Deserialize, Serialize};

/// It applies to the total and to the partial orders separately, so that garnishments never keep out a full freeze.
const ORDERS_MAX: usize = 100;

/// An order that lets credits through.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct PartialFreeze {
    /// Who ordered it, and when. The time identifies the order.
    pub ordered: Stamp,
    /// Why.
    pub reason: String,
    /// The part of the available balance that no debit may touch. `None` stops all debits.
    pub amount: Option<u128>,
}

fn extent(amount: Option<u128>) -> String {
    amount.map_or("all debits".to_owned(), |amount| format!("{amount} minor units"))
}

impl PartialFreeze {
    /// A line for an approver.
    #[must_use]
    pub fn describe(&self) -> String {
        format!("{} frozen by order: {:?}", extent(self.amount), self.reason)
    }
}

impl Freeze {
    /// Whether credits are refused too.
    #[must_use]
    pub fn is_total(&self) -> bool {
        !self.total.is_empty() || !self.cases.is_empty() || self.customer.is_some()
    }

    /// Whether every debit is refused.
    #[must_use]
    pub fn stops_debits(&self) -> bool {
        self.is_total() || self.partial.iter().any(|it| it.amount.is_none())
    }

    /// The sum of the frozen amounts.
    #[must_use]
    pub fn amount(&self) -> u128 {
        self.partial
            .iter()
            .filter_map(|it| it.amount)
            .fold(0, u128::saturating_add)
    }

    /// The order with this time. One that freezes everything appears as if it only stopped debits.
    #[must_use]
    pub fn order_at(&self, at: u64) -> Option<PartialFreeze> {
        let total = self.total.iter().cloned().map(|(ordered, reason)| PartialFreeze {
            ordered,
            reason,
            amount: None,
        });
        self.partial
            .iter()
            .cloned()
            .chain(total)
            .find(|it| it.ordered.at == at)
    }

    /// Records an order that stops all transfers. Unless it `is_added`, it replaces the earlier one.
    pub(super) fn order_all(&mut self, ordered: Stamp, reason: &str, is_added: bool) {
        self.total.retain(|(earlier, _)| is_added && *earlier != ordered);
        self.total.push((ordered, reason.to_owned()));
    }

    /// Reduces an order to an amount, or lifts it if that is 0.
    pub(super) fn narrow(&mut self, at: u64, amount: u128) {
        let order = self.order_at(at).filter(|_| amount > 0);
        self.total.retain(|(ordered, _)| ordered.at != at);
        self.partial.retain(|it| it.ordered.at != at);
        self.partial.extend(order.map(|it| PartialFreeze {
            amount: Some(amount),
            ..it
        }));
    }
}

impl Compliance {
    /// The part of an account's available balance that no debit may touch.
    #[must_use]
    pub fn frozen_amount(&self, account: u128) -> u128 {
        self.freeze(account).map_or(0, Freeze::amount)
    }

    pub(super) fn check_partial_freeze(&self, account: u128) -> Result<(), ComplianceRefusal> {
        let has_room = self
            .freeze(account)
            .is_none_or(|it| it.partial.len() < ORDERS_MAX);
        has_room.then_some(()).ok_or(ComplianceRefusal::TooManyOrders)
    }

    pub(super) fn check_total_freeze(freeze: Option<&Freeze>) -> Result<(), ComplianceRefusal> {
        let has_room = freeze.is_none_or(|it| it.total.len() < ORDERS_MAX);
        has_room.then_some(()).ok_or(ComplianceRefusal::TooManyOrders)
    }

    pub(super) fn check_narrowing(
        &self,
        account: u128,
        at: u64,
        amount: u128,
    ) -> Result<(), ComplianceRefusal> {
        let order = self
            .freeze(account)
            .and_then(|it| it.order_at(at))
            .ok_or(ComplianceRefusal::NoSuchOrder)?;
        order
            .amount
            .is_none_or(|frozen| amount < frozen)
            .then_some(())
            .ok_or(ComplianceRefusal::NotNarrower)
    }

    pub(super) fn describe_narrowing(
        &self,
        account: u128,
        at: u64,
        amount: u128,
        reason: &str,
    ) -> (String, String) {
        let partial = self
            .freeze(account)
            .and_then(|it| it.partial.iter().find(|it| it.ordered.at == at));
        let before = partial.map_or("all transfers".to_owned(), |it| extent(it.amount));
        (
            format!("order {at} freezes {before}"),
            format!("order {at} freezes {amount} minor units: {reason}"),
        )
    }
}

/// Stores up to one order as an `Option`, which is the only form before [`crate::FAIL_CLOSED_SINCE`], and more as a list.
pub(super) mod one_or_many {
    use super::Stamp;
    use serde::{Deserialize, Deserializer, Serialize, Serializer};

    type Order = (Stamp, String);

    pub fn serialize<S: Serializer>(orders: &[Order], serializer: S) -> Result<S::Ok, S::Error> {
        match orders {
            [] | [_] => orders.first().serialize(serializer),
            _ => orders.serialize(serializer),
        }
    }

    pub fn deserialize<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Vec<Order>, D::Error> {
        #[derive(Deserialize)]
        #[serde(untagged)]
        enum Stored {
            One(Option<Order>),
            Many(Vec<Order>),
        }
        Ok(match Stored::deserialize(deserializer)? {
            Stored::One(order) => Vec::from_iter(order),
            Stored::Many(orders) => orders,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn frozen_by(times: &[u64], is_added: bool) -> Freeze {
        let mut freeze = Freeze::default();
        for &at in times {
            freeze.order_all(Stamp { by: 7, at }, "court", is_added);
        }
        freeze
    }

    #[test]
    fn lifting_one_order_leaves_the_others() {
        let mut freeze = frozen_by(&[1, 2], true);
        freeze.narrow(2, 0);
        assert!(freeze.is_total() && freeze.order_at(1).is_some());
        freeze.narrow(1, 0);
        assert!(!freeze.has_cause());
    }

    #[test]
    fn an_order_of_earlier_rules_replaces_the_previous_one() {
        assert_eq!(frozen_by(&[1, 2], false).total, frozen_by(&[2], true).total);
    }

    #[test]
    fn any_number_of_orders_is_stored_and_one_keeps_its_released_form() {
        for times in [&[][..], &[1], &[1, 2], &[1, 2, 3]] {
            let freeze = frozen_by(times, true);
            let stored: Freeze = serde_json::from_str(&serde_json::to_string(&freeze).unwrap()).unwrap();
            assert_eq!(stored.total, freeze.total);
        }
        let stored = [&[][..], &[1]].map(|times| serde_json::to_string(&frozen_by(times, true)).unwrap());
        assert_eq!(stored[0], r#"{"since":0,"order":null,"cases":[]}"#);
        assert_eq!(
            stored[1],
            r#"{"since":0,"order":[{"by":7,"at":1},"court"],"cases":[]}"#
        );
    }
}
