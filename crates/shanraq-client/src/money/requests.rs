//! The arguments of the money calls, and their JSON form.

use super::PaymentDetails;
use crate::rest::without_nulls;
use crate::{Request, RequestError};
use ledger::{AccountId, Amount, Posting, Side, TransactionHead, Transfer, TransferFlags, TransferId};
use serde_json::{Value, json};

/// What a new payment can have beside its amounts.
#[derive(Clone, Debug, Default)]
pub struct Details {
    /// Its parties and texts.
    pub payment: PaymentDetails,
    /// The day on which it counts in the financial reports, such as `2026-11-30`.
    pub accounting_date: Option<String>,
    /// Searchable text of 1 to 140 characters, such as an order number. Captures and refunds inherit it.
    pub reference: Option<String>,
    /// A JSON object of at most 4 KiB.
    pub metadata: Option<Value>,
    /// Text that identifies the request. A different request with the same key is a conflict.
    pub idempotency_key: Option<String>,
}

/// A transaction to book, hold or preview.
#[derive(Clone, Debug)]
pub struct NewTransaction {
    /// Its id, and the fields that every leg gets.
    pub head: TransactionHead,
    /// Debits must equal credits in every ledger.
    pub postings: Vec<Posting>,
    /// Holds the amounts for this many seconds, or with 0 until they are captured or voided. `None` books them.
    pub hold_timeout_s: Option<u32>,
    /// Its parties, reference, metadata and idempotency key.
    pub details: Details,
}

/// A [`NewTransaction`] whose postings have currency codes, and may have account numbers.
#[derive(Clone, Debug)]
pub struct NamedTransaction {
    /// Its id, and the fields that every leg gets.
    pub head: TransactionHead,
    /// Debits must equal credits in every currency.
    pub postings: Vec<NamedPosting>,
    /// See [`NewTransaction::hold_timeout_s`].
    pub hold_timeout_s: Option<u32>,
    /// Its parties, reference, metadata and idempotency key.
    pub details: Details,
}

/// One debit or credit of a [`NamedTransaction`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NamedPosting {
    /// The account.
    pub account: AccountKey,
    /// The code of the ledger's currency, such as `EUR`.
    pub currency: String,
    /// Whether it debits or credits the account.
    pub side: Side,
    /// In minor units.
    pub amount: Amount,
}

/// How a request identifies an account.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum AccountKey {
    /// By its id.
    Id(AccountId),
    /// By its IBAN or other number.
    Number(String),
}

impl AccountKey {
    fn with_amount(&self, amount: Amount) -> Value {
        match self {
            Self::Id(id) => json!({ "account_id": id.to_string(), "amount": amount.to_string() }),
            Self::Number(number) => json!({ "account_number": number, "amount": amount.to_string() }),
        }
    }
}

/// A capture, void, adjustment, refund or reversal.
#[derive(Clone, Debug)]
pub struct FollowUp {
    /// Its own id. A repeat with the same id books nothing more. With an idempotency key, 0 lets the node derive it.
    pub id: u128,
    /// Selects the transfer, if a capture, void, adjustment or refund has the same id as the transfer that this follows.
    pub prefers_transfer: bool,
    /// Only for a capture or a reversal. See [`Details::accounting_date`].
    pub accounting_date: Option<String>,
    /// The parties and texts that it does not inherit.
    pub payment: PaymentDetails,
    /// A JSON object of at most 4 KiB.
    pub metadata: Option<Value>,
    /// See [`Details::idempotency_key`].
    pub idempotency_key: Option<String>,
}

/// How much of one leg of a transaction to capture or refund.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LegAmount {
    /// One of [`super::CommittedTransaction::leg_ids`].
    pub leg: TransferId,
    /// In minor units.
    pub amount: Amount,
}

/// How much of a transaction to capture or refund. The node divides it among the legs.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Portion {
    /// All that remains.
    All,
    /// One amount for the whole transaction.
    Total(Amount),
    /// An amount for each account that the transaction credits.
    Accounts(Vec<(AccountKey, Amount)>),
    /// An amount for each leg.
    Legs(Vec<LegAmount>),
}

impl Portion {
    pub(super) fn to_json(&self) -> Value {
        match self {
            Self::All => json!({}),
            Self::Total(amount) => json!({ "amount": amount.to_string() }),
            Self::Accounts(listed) => json!({ "accounts": accounts_json(listed) }),
            Self::Legs(listed) => amounts_json(Some(listed)),
        }
    }
}

impl FollowUp {
    /// A follow-up without details, metadata or an idempotency key.
    #[must_use]
    pub fn new(id: u128) -> Self {
        Self {
            id,
            prefers_transfer: false,
            accounting_date: None,
            payment: PaymentDetails::default(),
            metadata: None,
            idempotency_key: None,
        }
    }

    pub(super) fn to_request(&self, mut path: String, mut fields: Value) -> Request {
        if self.prefers_transfer && path.starts_with("/v1/transfers/") {
            path.push_str("?kind=transfer");
        }
        fields["accounting_date"] = json!(self.accounting_date);
        fields["id"] = json!(unless_zero(self.id));
        fields["metadata"] = json!(self.metadata);
        let mut request = Request::post(path, self.payment.add_to(fields)).idempotent();
        request.idempotency_key.clone_from(&self.idempotency_key);
        request
    }
}

impl NewTransaction {
    pub(super) fn to_json(&self) -> Value {
        let postings = self.postings.iter().map(|posting| {
            let mut fields = posting_json(&AccountKey::Id(posting.account), posting.side, posting.amount);
            fields["ledger"] = json!(posting.ledger.0);
            fields
        });
        transaction_json(&self.head, postings.collect(), self.hold_timeout_s, &self.details)
    }
}

impl NamedTransaction {
    pub(super) fn to_json(&self) -> Value {
        let postings = self.postings.iter().map(|posting| {
            let mut fields = posting_json(&posting.account, posting.side, posting.amount);
            fields["currency"] = json!(posting.currency);
            fields
        });
        transaction_json(&self.head, postings.collect(), self.hold_timeout_s, &self.details)
    }
}

fn transaction_json(
    head: &TransactionHead,
    postings: Vec<Value>,
    hold_timeout_s: Option<u32>,
    details: &Details,
) -> Value {
    let mut fields = json!({
        "id": unless_zero(head.id),
        "code": head.code.0,
        "pending": hold_timeout_s.map(|_| true),
        "timeout": hold_timeout_s,
        "user_data_128": head.user_data_128.to_string(),
        "user_data_64": head.user_data_64.to_string(),
        "user_data_32": head.user_data_32,
        "accounting_date": details.accounting_date,
        "reference": details.reference,
        "metadata": details.metadata,
    });
    fields["postings"] = Value::Array(postings);
    details.payment.add_to(fields)
}

fn posting_json(account: &AccountKey, side: Side, amount: Amount) -> Value {
    let mut fields = account.with_amount(amount);
    fields["side"] = json!(match side {
        Side::Debit => "debit",
        Side::Credit => "credit",
    });
    fields
}

pub(super) fn accounts_json(amounts: &[(AccountKey, Amount)]) -> Value {
    amounts
        .iter()
        .map(|(account, amount)| account.with_amount(*amount))
        .collect()
}

pub(super) fn amounts_json(amounts: Option<&[LegAmount]>) -> Value {
    let item = |it: &LegAmount| json!({ "transfer_id": it.leg.to_string(), "amount": it.amount.to_string() });
    let items: Option<Vec<Value>> = amounts.map(|all| all.iter().map(item).collect());
    json!({ "transfers": items })
}

pub(super) fn transfer_json(transfer: &Transfer, details: &Details) -> Result<Value, RequestError> {
    let bits = transfer.flags.bits();
    let flags: Vec<&str> = wire::flags::names_of(bits, wire::flags::transfer_names()).collect();
    if flags.len() != bits.count_ones() as usize {
        return Err(RequestError::invalid(
            0,
            "flags: a reserved bit is set".to_owned(),
        ));
    }
    let time_field = match transfer.flags.contains(TransferFlags::SCHEDULED) {
        true => "not_before",
        false => "timestamp",
    };
    let fields = without_nulls(json!({
        "id": unless_zero(transfer.id.0),
        "debit_account_id": transfer.debit_account_id.to_string(),
        "credit_account_id": transfer.credit_account_id.to_string(),
        "amount": transfer.amount.to_string(),
        "pending_id": unless_zero(transfer.pending_id.0),
        "timeout": transfer.timeout,
        "ledger": transfer.ledger.0,
        "code": transfer.code.0,
        "flags": flags,
        time_field: unless_zero(transfer.timestamp.0.into()),
        "user_data_128": transfer.user_data_128.to_string(),
        "user_data_64": transfer.user_data_64.to_string(),
        "user_data_32": transfer.user_data_32,
        "accounting_date": details.accounting_date,
        "reference": details.reference,
        "metadata": details.metadata,
    }));
    Ok(details.payment.add_to(fields))
}

fn unless_zero(number: u128) -> Option<String> {
    (number != 0).then(|| number.to_string())
}
