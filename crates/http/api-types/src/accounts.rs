//! Accounts, their labels and their balances.

use crate::values::names;
use crate::values::{
    AccountName, Alias, Decimal, HolderAddress, Id, List, Metadata, MinorUnits, ShortText, SignedDecimal,
    Uint64,
};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::Value;

/// The most aliases of one account.
pub const ALIASES_MAX: usize = 8;

/// The result for an id whose account has another name or other aliases.
pub const DIFFERENT_NAME: &str = "exists_with_different_name";
/// The result for an id whose account has another number.
pub const DIFFERENT_NUMBER: &str = "exists_with_different_account_number";
/// The result for an id whose account has another overdraft limit.
pub const DIFFERENT_OVERDRAFT_LIMIT: &str = "exists_with_different_overdraft_limit";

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

/// The right details of a holder. At least one is required, and an omitted one is kept. All are stored encrypted.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct CorrectHolder {
    /// Replaces the name of each account. At most 140 characters.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub name: Option<AccountName>,
    /// The postal address on one line, ending in the country. At most 280 characters.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub address: Option<HolderAddress>,
    /// As `YYYY-MM-DD`. While approval is on, changing it needs approval.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub date_of_birth: Option<ShortText>,
}

/// The correction was stored.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
pub struct HolderCorrected {
    /// The accounts that have it.
    pub account_ids: Vec<Decimal>,
}

/// What a customer has with the bank.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
pub struct CustomerTotals {
    /// One for each ledger in which you may read an account of the customer, by ascending number.
    pub totals: Vec<CurrencyTotal>,
}

/// The sum of a customer's accounts in one ledger. The normal side is always the credit side, so a loan or an overdraft reduces it.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
pub struct CurrencyTotal {
    /// The ledger's number.
    pub ledger: u32,
    /// The currency, such as EUR. Empty if the ledger has no description.
    pub currency: String,
    /// The number of decimal places to display: 2 if 1250 means 12.50.
    pub scale: u8,
    /// The number of accounts that were added up.
    pub account_count: Uint64,
    #[serde(flatten)]
    pub net: NetBalance,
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

/// An account's four running totals.
#[derive(Clone, Debug, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Totals {
    /// The total of pending debits, in minor units.
    pub debits_pending: Decimal,
    /// The total of all posted debits, in minor units.
    pub debits_posted: Decimal,
    /// The total of pending credits, in minor units.
    pub credits_pending: Decimal,
    /// The total of all posted credits, in minor units.
    pub credits_posted: Decimal,
}

impl Totals {
    /// Whether debits equal credits, as they do over a whole ledger.
    #[must_use]
    pub fn is_balanced(&self) -> bool {
        self.debits_posted == self.credits_posted && self.debits_pending == self.credits_pending
    }
}

/// The current state of an account.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
pub struct StoredAccount {
    /// The account's id.
    pub id: Decimal,
    #[serde(flatten)]
    pub totals: Totals,
    #[serde(flatten)]
    pub net: NetBalance,
    /// How far its debits and holds may exceed its posted credits. Absent if it has no overdraft.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub overdraft_limit: Option<Decimal>,
    /// `available` plus `overdraft_limit`: what the account can still pay. Absent if it has no overdraft.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub available_with_overdraft: Option<SignedDecimal>,
    /// The side that increases the balance: `debit` if the account has the flag `credits_must_not_exceed_debits`, and otherwise
    /// `credit`.
    pub normal_side: Side,
    /// The account's name, if it has one.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub name: Option<String>,
    /// Further search terms, if it has any.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub aliases: Vec<String>,
    /// The holder's address, if it was corrected.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub address: Option<String>,
    /// The holder's date of birth, if it was corrected.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub date_of_birth: Option<String>,
    /// The number that it was given, if any.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub account_number: Option<String>,
    /// For your own reference, such as an order.
    pub user_data_128: Decimal,
    /// For your own reference, such as a time.
    #[schemars(with = "Uint64")]
    pub user_data_64: Decimal,
    /// For your own reference, such as a place.
    pub user_data_32: u32,
    /// The account's ledger.
    pub ledger: u32,
    /// The account's code in the chart of accounts.
    pub code: u16,
    /// Flags that control the account's behaviour.
    #[schemars(with = "Vec<names::AccountFlag>")]
    pub flags: Vec<String>,
    /// When the account was created, in nanoseconds since 1970.
    #[schemars(with = "Uint64")]
    pub timestamp: Decimal,
    /// Any JSON object of at most 4096 bytes and 32 levels of nesting. Stored encrypted.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(with = "Option<Metadata>")]
    pub metadata: Option<Value>,
    /// Why stored metadata is missing: `erased`, or `key_unavailable` if the key store cannot be read.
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

/// A page of accounts.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
pub struct AccountPage {
    /// The accounts.
    pub accounts: Vec<StoredAccount>,
    /// In a search: whether further accounts match.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub has_more: Option<bool>,
    /// Pass this as `page` to get the next page. Absent on the last page.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub next_page: Option<String>,
}

/// An account's totals at a point in time.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
pub struct Balance {
    /// The account.
    pub account_id: Decimal,
    /// The timestamp of the account's last entry up to that time, or 0 if there is none.
    #[schemars(with = "Uint64")]
    pub timestamp: Decimal,
    #[serde(flatten)]
    pub totals: Totals,
    #[serde(flatten)]
    pub net: NetBalance,
    /// The side that increases the balance: `debit` if the account has the flag `credits_must_not_exceed_debits`, and otherwise
    /// `credit`.
    pub normal_side: Side,
}

/// Accounts to be created, in order.
#[derive(Clone, Debug, Serialize, JsonSchema)]
#[schemars(deny_unknown_fields)]
pub struct CreateAccounts {
    /// The accounts.
    #[schemars(length(min = 1, max = ledger::EVENTS_PER_REQUEST_MAX))]
    pub accounts: Vec<NewAccount>,
}

named_enum! {
    /// What an account is for.
    AccountKind {
        Customer = "customer",
        Asset = "asset",
        Liability = "liability",
        Equity = "equity",
        Income = "income",
        Expense = "expense",
    }
}

/// An account to be created. It needs a `currency` or a `ledger`.
#[derive(Clone, Debug, Default, Serialize, JsonSchema)]
#[schemars(deny_unknown_fields)]
pub struct NewAccount {
    /// Must not be 0 or 2^128 - 1. Default: derived from the Idempotency-Key. Without either, a retry opens another account.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub id: Option<Id>,
    /// Selects the ledger with this currency, such as EUR. A currency of ISO 4217 gets its ledger on first use.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub currency: Option<ShortText>,
    /// Stands for a default code, and adds its flags: a customer cannot be overdrawn beyond the limit, and neither can an asset or an
    /// expense be negative. Default: `customer`, unless a `code` is given.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub kind: Option<AccountKind>,
    /// At most 140 characters. Stored encrypted.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub name: Option<AccountName>,
    /// At most 8 further search terms of up to 70 characters.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub aliases: Option<List<Alias, ALIASES_MAX>>,
    /// A permanent IBAN, whose check digits are verified, or another number, optionally as `SCHEME:ID`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub account_number: Option<ShortText>,
    /// Your id of the account's owner. It is stored as `user_data_128`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub customer: Option<Id>,
    /// How far a customer may be overdrawn. It needs the permission `compliance`, and approval while that is on.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub overdraft_limit: Option<MinorUnits>,
    /// The account's ledger, instead of `currency`; must not be 0. Each ledger holds one currency or asset.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub ledger: Option<u32>,
    /// A user-defined chart of accounts code; must not be 0. Default: that of the `kind`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub code: Option<u16>,
    /// Flags that control the account's behaviour.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(with = "Vec<names::AccountFlag>")]
    pub flags: Vec<String>,
    /// Must be 0 or omitted, because a new account has no balance.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub debits_pending: Option<MinorUnits>,
    /// Must be 0 or omitted, because a new account has no balance.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub debits_posted: Option<MinorUnits>,
    /// Must be 0 or omitted, because a new account has no balance.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub credits_pending: Option<MinorUnits>,
    /// Must be 0 or omitted, because a new account has no balance.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub credits_posted: Option<MinorUnits>,
    /// Only with the `imported` flag: the event's original time, in nanoseconds since 1970.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub timestamp: Option<Uint64>,
    /// For your own reference, such as an order.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub user_data_128: Option<Id>,
    /// For your own reference, such as a time.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub user_data_64: Option<Uint64>,
    /// For your own reference, such as a place.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub user_data_32: Option<u32>,
    /// Any JSON object of at most 4096 bytes and 32 levels of nesting. Stored encrypted.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(with = "Option<Metadata>")]
    pub metadata: Option<Value>,
}

/// The results of creating accounts.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
pub struct AccountResults {
    /// One for each account, in order.
    pub results: Vec<AccountResult>,
}

/// The result of creating one account.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
pub struct AccountResult {
    /// The id, unless the request chose it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub id: Option<Decimal>,
    /// The result code. `created` and `exists` both mean that the account exists as requested.
    #[schemars(with = "names::AccountResult")]
    pub result: String,
    /// When the event was applied, in nanoseconds since 1970.
    #[schemars(with = "Uint64")]
    pub timestamp: Decimal,
}
