//! Frozen accounts.

use crate::values::{Decimal, MinorUnits, Note, Uint64};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// Frozen accounts.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
pub struct FreezeList {
    /// Ordered by account id.
    pub freezes: Vec<AccountFreeze>,
    /// The `offset` of the next page, if there is one.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub next_offset: Option<u32>,
}

/// Whether an account is frozen, and why.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
pub struct AccountFreeze {
    /// The account.
    pub account_id: Decimal,
    /// Whether all transfers from and to it are refused.
    pub frozen: bool,
    /// When the freeze began, in nanoseconds since 1970.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub since: Option<Uint64>,
    /// The user who gave the latest order to freeze all transfers.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub ordered_by: Option<String>,
    /// Their reason.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub reason: Option<String>,
    /// The cases in which the account's holder is a sanctions hit.
    pub cases: Vec<Uint64>,
    /// The owner of the account, if that customer is frozen.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub customer: Option<Decimal>,
    /// Every order in force, including those that let credits through.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub orders: Vec<FreezeOrder>,
}

/// One order to freeze an account or a customer.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
pub struct FreezeOrder {
    /// Its id, which is its time in nanoseconds since 1970.
    pub order: Uint64,
    /// `all`, `debits` or `amount`.
    pub extent: String,
    /// The frozen part of the available balance, in minor units.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub amount: Option<Decimal>,
    /// The user who gave it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub ordered_by: Option<String>,
    /// Their reason.
    pub reason: String,
}

/// Why an account or a customer is frozen or unfrozen, and how far.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct ChangeFreeze {
    /// At most 1,000 characters. It stays in the journal, so leave out personal data.
    pub reason: Note,
    /// Freezes only the debits of an account.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub debits_only: Option<bool>,
    /// Freezes this much of an account's available balance, on top of other orders. With `order`, the amount that stays frozen.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub amount: Option<MinorUnits>,
    /// Lifts only this order.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub order: Option<Uint64>,
}

impl ChangeFreeze {
    /// A change that concerns all transfers.
    #[must_use]
    pub fn total(reason: Note) -> Self {
        Self {
            reason,
            debits_only: None,
            amount: None,
            order: None,
        }
    }

    /// The first field that makes the change partial.
    #[must_use]
    pub fn partial_field(&self) -> Option<&'static str> {
        let fields = [
            ("debits_only", self.debits_only == Some(true)),
            ("amount", self.amount.is_some()),
            ("order", self.order.is_some()),
        ];
        fields
            .into_iter()
            .find_map(|(name, is_set)| is_set.then_some(name))
    }
}
