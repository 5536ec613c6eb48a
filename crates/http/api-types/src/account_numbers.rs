//! The directory of account numbers.

use crate::values::{Decimal, ShortText};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// An account's permanent number.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct SetAccountNumber {
    /// An IBAN, whose check digits are verified, or another number, optionally as `SCHEME:ID`.
    pub account_number: ShortText,
}

/// The account has the number.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
pub struct AccountNumberSet {
    /// In electronic form.
    pub account_number: String,
}

/// The numbers to look up.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct LookupAccountNumbers {
    /// At most 4,000 numbers.
    pub numbers: Vec<NumberInCurrency>,
    /// Also asks where a payment to the first number goes. You must be allowed to create transfers, or to read all accounts.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub payee: Option<PayeeBank>,
}

/// What is known of a payee's bank.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct PayeeBank {
    /// The bank's BIC.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub bic: Option<ShortText>,
}

/// Where a payment to a number goes.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
pub struct PayeeRoute {
    /// Whether the number is one of this bank's, in any currency.
    pub own: bool,
    /// The mapping's clearing account for another bank's number, if it exists and you may read it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub clearing_account_id: Option<Decimal>,
}

/// An account number in one currency.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct NumberInCurrency {
    /// An IBAN or another number.
    pub account_number: ShortText,
    /// The currency's code.
    pub currency: ShortText,
}

/// The accounts that payment files use for some numbers.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
pub struct NumberRoutes {
    /// One for each number, in order.
    pub routes: Vec<NumberRoute>,
    /// Present if the request asked for it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub payee: Option<PayeeRoute>,
}

/// The account that payment files use for one number.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
pub struct NumberRoute {
    /// The account that was given the number, or else the id that derives from it, whose account need not exist.
    /// Absent if files are refused, because the number is only an alias or belongs to a hidden account.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub account_id: Option<Decimal>,
}

/// The accounts that carry the number of another account.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
pub struct TwinList {
    /// In the order of their ids.
    pub twins: Vec<TwinAccounts>,
}

/// Two accounts that carry the same number in one currency.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
pub struct TwinAccounts {
    /// In electronic form.
    pub account_number: String,
    /// The currency's code.
    pub currency: String,
    /// The account that payment files use.
    pub account_id: Decimal,
    /// The other account.
    pub twin_id: Decimal,
}
