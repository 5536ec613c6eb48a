//! Orders that freeze only an account's debits, or an amount. They add up, and each is lifted on its own.

use super::{Compliance, ComplianceRefusal, Freeze, Stamp};
use serde::{Deserialize, Serialize};

const ORDERS_PER_ACCOUNT_MAX: usize = 100;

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
        self.order.is_some() || !self.cases.is_empty() || self.customer.is_some()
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
        let total = self.order.clone().map(|(ordered, reason)| PartialFreeze {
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

    /// Reduces an order to an amount, or lifts it if that is 0.
    pub(super) fn narrow(&mut self, at: u64, amount: u128) {
        let order = self.order_at(at).filter(|_| amount > 0);
        self.order.take_if(|(ordered, _)| ordered.at == at);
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
            .is_none_or(|it| it.partial.len() < ORDERS_PER_ACCOUNT_MAX);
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
