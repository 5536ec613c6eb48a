//! The results of the money calls. Names of states are text, because later versions may add some.

use super::PaymentDetails;
use crate::RequestError;
use ledger::{AccountId, Amount, CreateTransferResult, LedgerId, TimestampNs, TransferId};
use serde::de::Error;
use serde::{Deserialize, Deserializer};
use serde_json::{Map, Value};

/// A request that the ledger has accepted.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
#[non_exhaustive]
pub struct Booking {
    /// The id of the transfer, or of the transaction that captures, voids, adjusts or refunds another.
    #[serde(deserialize_with = "decimal")]
    pub id: u128,
    /// `booked`, `held`, `released` or `scheduled`.
    pub status: String,
    /// When it was applied or scheduled.
    #[serde(deserialize_with = "decimal")]
    pub timestamp: TimestampNs,
    /// Whether an earlier attempt had already done this.
    pub repeated: bool,
    /// For the refund or reversal of a transfer: the amount refunded.
    #[serde(default, deserialize_with = "decimal")]
    pub amount: Option<Amount>,
    /// For a repeat of a hold: `open` if the money is still held.
    pub hold_state: Option<String>,
}

/// A transaction that is booked or held.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct CommittedTransaction {
    /// The id that was given, or derived from the idempotency key.
    pub id: u128,
    /// Whether an earlier attempt had already committed it.
    pub repeated: bool,
    /// The transfers that it was split into, in order.
    pub leg_ids: Vec<TransferId>,
    /// For a repeat of a held transaction: `open` if all of it is still held.
    pub hold_state: Option<String>,
}

/// What has become of a transaction.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
#[non_exhaustive]
pub struct TransactionStatus {
    /// The transaction's id.
    #[serde(deserialize_with = "decimal")]
    pub id: u128,
    /// Such as `held` or `partly_refunded`, if the node reports one.
    pub state: Option<String>,
    /// One entry for each ledger.
    #[serde(default)]
    pub totals: Vec<TransactionTotals>,
    /// Its other fields in the API, such as `code`, `postings` and `metadata`.
    #[serde(flatten)]
    pub other: Map<String, Value>,
}

/// The sums of a transaction's legs in one ledger.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
#[non_exhaustive]
pub struct TransactionTotals {
    /// The ledger.
    #[serde(deserialize_with = "ledger_id")]
    pub ledger: LedgerId,
    /// What is still reserved.
    #[serde(deserialize_with = "decimal")]
    pub held: Amount,
    /// What was posted, at once or by a capture.
    #[serde(deserialize_with = "decimal")]
    pub captured: Amount,
    /// How much of that was refunded.
    #[serde(deserialize_with = "decimal")]
    pub refunded: Amount,
    /// How much of that can still be refunded.
    #[serde(deserialize_with = "decimal")]
    pub refundable: Amount,
}

/// An account's overdraft. Both fields are `None` if it has none.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
#[non_exhaustive]
pub struct Overdraft {
    /// How far its debits and holds may exceed its posted credits.
    #[serde(rename = "overdraft_limit", default, deserialize_with = "decimal")]
    pub limit: Option<Amount>,
    /// What it can still pay, as decimal text in minor units. It is negative if the limit was lowered below the debt.
    #[serde(rename = "available_with_overdraft")]
    pub available: Option<String>,
}

/// What the ledger would answer now.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
#[non_exhaustive]
pub struct Preview {
    /// Whether the request would be accepted, or already was.
    pub accepted: bool,
    /// `created`, `exists`, or the reason for the refusal.
    pub result: String,
    /// If the result is `created`: each account's balance afterwards.
    pub accounts: Vec<PreviewedAccount>,
    /// `limit` or `compliance`, if such a control would refuse it.
    pub refused_by: Option<String>,
}

/// An account after a previewed request. Balances are decimal text in minor units, because they can exceed an `i128`.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
#[non_exhaustive]
pub struct PreviewedAccount {
    /// The account.
    #[serde(deserialize_with = "decimal")]
    pub account_id: AccountId,
    /// The posted total of its normal side minus that of the other side.
    pub balance: String,
    /// The balance minus the holds that would reduce it.
    pub available: String,
}

/// A transfer or transaction, with all that followed it.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
#[non_exhaustive]
pub struct Payment {
    /// Such as `held` or `refunded`.
    pub state: String,
    /// The transfer with which it began, or the legs of that transaction.
    pub legs: Vec<StoredTransfer>,
    /// Its captures, voids, expiries and refunds, oldest first.
    pub follow_ups: Vec<StoredTransfer>,
}

/// An applied transfer, or the expiry of a hold.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
#[non_exhaustive]
pub struct StoredTransfer {
    /// 0 for an expiry.
    #[serde(deserialize_with = "decimal")]
    pub id: TransferId,
    /// The debited account.
    #[serde(deserialize_with = "decimal")]
    pub debit_account_id: AccountId,
    /// The credited account.
    #[serde(deserialize_with = "decimal")]
    pub credit_account_id: AccountId,
    /// The amount moved or held.
    #[serde(deserialize_with = "decimal")]
    pub amount: Amount,
    /// The hold that it resolves, or 0.
    #[serde(deserialize_with = "decimal")]
    pub pending_id: TransferId,
    /// When it was applied.
    #[serde(deserialize_with = "decimal")]
    pub timestamp: TimestampNs,
    /// The names of its flags, such as `pending`.
    pub flags: Vec<String>,
    /// The transfer that it refunds.
    #[serde(default, deserialize_with = "decimal")]
    pub refund_of: Option<TransferId>,
    /// For a hold that continues another after a capture that kept the rest, or an adjustment: the first hold.
    #[serde(default, deserialize_with = "decimal")]
    pub renewal_of: Option<TransferId>,
    /// The transaction of which it is a leg.
    #[serde(default, deserialize_with = "decimal")]
    pub transaction_id: Option<u128>,
    /// Its own or its inherited reference.
    pub reference: Option<String>,
    /// Its own or its inherited parties and texts. A party that the payment does not state is the account's holder.
    #[serde(flatten)]
    pub payment: PaymentDetails,
    /// The other fields of the API's `StoredTransfer`, such as `ledger`, `metadata`, `hold` and `refunds`.
    #[serde(flatten)]
    pub other: Map<String, Value>,
}

#[derive(Deserialize)]
pub(super) struct StoredTransaction {
    pub transfers: Vec<StoredTransfer>,
}

/// Its required field tells the node's response from other JSON, such as that of a proxy.
#[derive(Deserialize)]
pub(super) struct AccountOverdraft {
    #[serde(rename = "overdraft_limit")]
    _limit: String,
}

#[derive(Deserialize)]
pub(super) struct PaymentPage {
    pub payments: Vec<Payment>,
    pub next_page: Option<String>,
}

#[derive(Deserialize)]
pub(super) struct TransactionResult {
    #[serde(deserialize_with = "decimal")]
    id: u128,
    result: String,
    transfers: Vec<LegResult>,
    failed_transfer: Option<usize>,
    hold_state: Option<String>,
}

#[derive(Deserialize)]
struct LegResult {
    #[serde(deserialize_with = "decimal")]
    id: TransferId,
    reason: Option<String>,
    refused_by: Option<String>,
}

impl TransactionResult {
    pub(super) fn committed(self) -> Result<CommittedTransaction, RequestError> {
        let repeated = self.result == "already_committed";
        if repeated || self.result == "committed" {
            return Ok(CommittedTransaction {
                id: self.id,
                repeated,
                leg_ids: self.transfers.iter().map(|leg| leg.id).collect(),
                hold_state: self.hold_state,
            });
        }
        let failed = self.failed_transfer.and_then(|index| self.transfers.get(index));
        let is_used_up = CreateTransferResult::from_name(&self.result)
            .is_some_and(|it| it.burns_id() || it == CreateTransferResult::IdAlreadyFailed);
        Err(RequestError::from_result(
            failed
                .and_then(|leg| leg.reason.as_deref())
                .unwrap_or(&self.result),
            failed.and_then(|leg| leg.refused_by.clone()),
            is_used_up,
        ))
    }
}

/// A number that the API writes as a decimal string.
pub(crate) trait Decimal: Sized {
    fn parse(text: &str) -> Option<Self>;
}

macro_rules! decimal_newtypes {
    ($($name:ident),+) => {$(
        impl Decimal for $name {
            fn parse(text: &str) -> Option<Self> {
                text.parse().ok().map(Self)
            }
        }
    )+};
}

decimal_newtypes!(AccountId, Amount, TimestampNs, TransferId);

impl Decimal for u128 {
    fn parse(text: &str) -> Option<Self> {
        text.parse().ok()
    }
}

impl<T: Decimal> Decimal for Option<T> {
    fn parse(text: &str) -> Option<Self> {
        T::parse(text).map(Some)
    }
}

pub(crate) fn ledger_id<'de, D: Deserializer<'de>>(deserializer: D) -> Result<LedgerId, D::Error> {
    u32::deserialize(deserializer).map(LedgerId)
}

pub(crate) fn decimal<'de, D: Deserializer<'de>, T: Decimal>(deserializer: D) -> Result<T, D::Error> {
    T::parse(&String::deserialize(deserializer)?).ok_or_else(|| D::Error::custom("expected a decimal number"))
}
