//! Customers: the owners of accounts.

use super::freezes::FreezeOrder;
use crate::values::{Decimal, Uint64};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// Whether an account's owner, its `user_data_128`, names a customer.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct CustomerSettings {
    /// Whether confirmed hits and monitoring cover all accounts of an owner.
    pub enabled: bool,
}

/// A customer's accounts and freeze.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
pub struct Customer {
    /// The `user_data_128` of their accounts.
    pub owner: Decimal,
    /// Their first 8,190 accounts, without those that are exempt from monitoring.
    pub account_ids: Vec<Decimal>,
    /// Whether accounts may be missing, because there are more or a shard could not be reached.
    pub incomplete: bool,
    /// Whether all transfers from and to their accounts are refused.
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
    /// The cases that confirmed the customer as a sanctions hit.
    pub cases: Vec<Uint64>,
    /// Every order in force.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub orders: Vec<FreezeOrder>,
}

/// The frozen customers.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
pub struct FrozenCustomerList {
    /// Ordered by owner.
    pub customers: Vec<Customer>,
    /// The `offset` of the next page, if there is one.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub next_offset: Option<u32>,
}
