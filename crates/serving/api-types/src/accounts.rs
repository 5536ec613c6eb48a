//! Accounts, their labels and their balances.

use crate::values::{AccountName, Alias, Decimal, Id, List, MinorUnits, ShortText, SignedDecimal, Uint64};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::Value;

/// The most aliases of one account.
pub const ALIASES_MAX: usize = 8;

/// What the four totals of an account amount to.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
pub struct NetBalance {
    /// The posted total of the account's normal side minus that of the other side, in minor units. It can be
    /// negative.
    pub balance: SignedDecimal,
    /// The balance minus the holds that would reduce it.
    pub available: SignedDecimal,
}

/// An account's new name and aliases. They replace the old ones, so an omitted field is cleared.
#[derive(Clone, Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct DescribeAccount {
    /// At most 140 characters. Stored encrypted.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub name: Option<AccountName>,
    /// At most 8 further search terms of up to 70 characters, such as a customer number. They need
    /// not be unique, and never route a payment.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub aliases: Option<List<Alias, ALIASES_MAX>>,
}

/// The new names and aliases of several accounts. Either all are stored, or none.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct DescribeAccounts {
    /// From 1 to 1,000 accounts.
    pub accounts: Vec<AccountDescription>,
}

/// One account's new name and aliases. They replace the old ones, so an omitted field is cleared.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct AccountDescription {
    /// The account's id.
    pub id: Id,
    /// At most 140 characters. Stored encrypted.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub name: Option<AccountName>,
    /// At most 8 further search terms of up to 70 characters.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub aliases: Option<List<Alias, ALIASES_MAX>>,
}

/// The names and aliases were stored.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
pub struct AccountsDescribed {
    /// The number of accounts.
    pub described: u32,
}

/// What to search for. It is sent in a body, so that customers' names stay out of access logs.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct SearchAccounts {
    /// An id, the account's IBAN or number, or words that all occur in its name or
    /// aliases. Case, accents and punctuation are ignored.
    pub query: ShortText,
    /// Only accounts of this ledger.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub ledger: Option<u32>,
    /// The maximum number of results, from 1 to 200. Default: 20.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub limit: Option<u32>,
    /// If true, finds only the accounts with exactly this id or number or, if there are none, with this whole name or
    /// alias in any letter case. `#17` means only the id 17.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub exact: Option<bool>,
}

/// An account's balance at evenly spaced times.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
pub struct BalanceSeries {
    /// The account.
    pub account_id: Decimal,
    /// Oldest first. The first is at `from`, and the last at `to`.
    pub points: Vec<BalancePoint>,
}

/// An account's balance at one time.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
pub struct BalancePoint {
    /// The time, in nanoseconds since 1970.
    pub at: Decimal,
    #[serde(flatten)]
    pub net: NetBalance,
}

named_enum! {
    /// A side of an account.
    Side {
        Debit = "debit",
        Credit = "credit",
    }
}

/// The four totals of an account, or their sums over several accounts.
#[derive(Clone, Debug, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Totals {
    pub debits_pending: Decimal,
    pub debits_posted: Decimal,
    pub credits_pending: Decimal,
    pub credits_posted: Decimal,
}

impl Totals {
    /// Whether debits equal credits, as they do over a whole ledger.
    #[must_use]
    pub fn is_balanced(&self) -> bool {
        self.debits_posted == self.credits_posted && self.debits_pending == self.credits_pending
    }
}

/// An account.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct StoredAccount {
    pub id: Decimal,
    #[serde(flatten)]
    pub totals: Totals,
    #[serde(flatten)]
    pub net: NetBalance,
    /// Absent if the account has none, like `available_with_overdraft`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub overdraft_limit: Option<Decimal>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub available_with_overdraft: Option<SignedDecimal>,
    /// The side that increases the balance.
    pub normal_side: Side,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub name: Option<String>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub aliases: Vec<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub account_number: Option<String>,
    pub user_data_128: Decimal,
    pub user_data_64: Decimal,
    pub user_data_32: u32,
    pub ledger: u32,
    pub code: u16,
    pub flags: Vec<String>,
    pub timestamp: Decimal,
    /// Absent if there is none, or if it is hidden or withheld.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub metadata: Option<Value>,
    /// Why the metadata cannot be read, such as `erased`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub metadata_withheld: Option<String>,
}

impl StoredAccount {
    /// Whether a flag such as `closed` is set.
    #[must_use]
    pub fn has_flag(&self, name: &str) -> bool {
        self.flags.iter().any(|flag| flag == name)
    }
}

/// The accounts that a lookup, a query or a search found.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct AccountPage {
    pub accounts: Vec<StoredAccount>,
    /// For a search: whether more accounts match.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub has_more: Option<bool>,
    /// Pass it as `page` to continue. Absent on the last page.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub next_page: Option<String>,
}

/// An account's totals at a point in time.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Balance {
    pub account_id: Decimal,
    pub timestamp: Decimal,
    #[serde(flatten)]
    pub totals: Totals,
    #[serde(flatten)]
    pub net: NetBalance,
    pub normal_side: Side,
}

/// A batch of new accounts.
#[derive(Clone, Debug, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct CreateAccounts {
    pub accounts: Vec<NewAccount>,
}

/// An account to create.
#[derive(Clone, Debug, Default, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct NewAccount {
    #[serde(skip_serializing_if = "Option::is_none")]
    pub id: Option<Id>,
    pub ledger: u32,
    pub code: u16,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub flags: Vec<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub debits_pending: Option<MinorUnits>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub debits_posted: Option<MinorUnits>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub credits_pending: Option<MinorUnits>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub credits_posted: Option<MinorUnits>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub timestamp: Option<Uint64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub user_data_128: Option<Id>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub user_data_64: Option<Uint64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub user_data_32: Option<u32>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub metadata: Option<Value>,
}

/// The results of a batch of accounts, in order.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct AccountResults {
    pub results: Vec<AccountResult>,
}

/// The result of one new account.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct AccountResult {
    /// Present if the client did not choose it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub id: Option<Decimal>,
    /// `created`, `exists`, or the reason for the refusal.
    pub result: String,
    pub timestamp: Decimal,
}
