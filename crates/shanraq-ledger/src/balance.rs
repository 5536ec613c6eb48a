//! What an account's four totals amount to: its balance, and the part of it that is available.

use crate::{AccountFlags, Balances, Side};
use std::fmt;

/// The difference of two totals, in minor units. It can need 129 bits.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SignedAmount {
    /// Never true for zero.
    pub is_negative: bool,
    /// The absolute value.
    pub magnitude: u128,
}

impl SignedAmount {
    fn difference(plus: u128, minus: u128) -> Self {
        Self {
            is_negative: plus < minus,
            magnitude: plus.abs_diff(minus),
        }
    }
}

impl fmt::Display for SignedAmount {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad_integral(!self.is_negative, "", &self.magnitude.to_string())
    }
}

impl AccountFlags {
    /// The side that increases the account's balance: debit if its credits must not exceed its debits, as for
    /// an asset, and otherwise credit, as for a customer's deposit.
    #[must_use]
    pub fn normal_side(self) -> Side {
        match self.contains(Self::CREDITS_MUST_NOT_EXCEED_DEBITS) {
            true => Side::Debit,
            false => Side::Credit,
        }
    }
}

impl Balances {
    /// The posted total of the normal side minus that of the other side.
    #[must_use]
    pub fn balance(&self, normal_side: Side) -> SignedAmount {
        match normal_side {
            Side::Debit => SignedAmount::difference(self.debits_posted.0, self.credits_posted.0),
            Side::Credit => SignedAmount::difference(self.credits_posted.0, self.debits_posted.0),
        }
    }

    /// The balance minus the holds that would reduce it.
    #[must_use]
    pub fn available(&self, normal_side: Side) -> SignedAmount {
        let (plus, minus, held) = match normal_side {
            Side::Debit => (self.debits_posted, self.credits_posted, self.credits_pending),
            Side::Credit => (self.credits_posted, self.debits_posted, self.debits_pending),
        };
        // The ledger keeps the sum of a side's posted and pending totals within 128 bits.
        SignedAmount::difference(plus.0, minus.0.saturating_add(held.0))
    }

    /// What an account on the credit side can still pay with this overdraft limit. It is negative above the limit.
    #[must_use]
    pub fn available_with_overdraft(&self, limit: crate::Amount) -> SignedAmount {
        let debits = self.debits_posted.0.saturating_add(self.debits_pending.0);
        SignedAmount::difference(self.credits_posted.0.saturating_add(limit.0), debits)
    }
}
