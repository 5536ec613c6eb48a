//! Payments over REST: details, references, idempotency keys, previews, held transactions, refunds, reversals and overdrafts.
//!
//! Each call is a request of its own, and is retried with the same id. A write returns `Ok` only if the ledger accepted
//! it, now or earlier. [`RequestError`] tells a refusal from a conflict and from an unknown outcome.

mod details;
mod holds;
mod requests;
pub(crate) mod responses;

pub use details::{Party, PaymentDetails};
pub use holds::{Adjustment, Held, Remainder};
pub use requests::{
    AccountKey, Details, FollowUp, LegAmount, NamedPosting, NamedTransaction, NewTransaction, Portion,
};
pub use responses::{
    Booking, CommittedTransaction, Overdraft, Payment, Preview, PreviewedAccount, StoredTransfer,
    TransactionStatus, TransactionTotals,
};

use crate::{Client, Page, Request, RequestError};
use ledger::{AccountId, Amount, Transfer, TransferId};
use responses::{PaymentPage, TransactionResult};
use serde_json::{Value, json};

impl Client {
    /// Books one transfer, hold, capture or void. The transfer needs an id, also with an idempotency key.
    pub async fn book(&self, transfer: &Transfer, details: &Details) -> Result<Booking, RequestError> {
        let request = Request::new("PUT", format!("/v1/transfers/{}", transfer.id));
        let mut request = request
            .body(requests::transfer_json(transfer, details)?)
            .idempotent();
        request.idempotency_key.clone_from(&details.idempotency_key);
        self.request(&request).await
    }

    /// Books or holds a transaction. With an idempotency key, its id may be 0, and the ledger then derives one.
    pub async fn book_transaction(
        &self,
        transaction: &NewTransaction,
    ) -> Result<CommittedTransaction, RequestError> {
        self.commit(transaction.to_json(), &transaction.details).await
    }

    /// [`Client::book_transaction`] with account numbers and currency codes.
    pub async fn book_named_transaction(
        &self,
        transaction: &NamedTransaction,
    ) -> Result<CommittedTransaction, RequestError> {
        self.commit(transaction.to_json(), &transaction.details).await
    }

    async fn commit(
        &self,
        transaction: Value,
        details: &Details,
    ) -> Result<CommittedTransaction, RequestError> {
        let mut request = Request::post("/v1/transactions", transaction).idempotent();
        request.idempotency_key.clone_from(&details.idempotency_key);
        self.request::<TransactionResult>(&request).await?.committed()
    }

    /// Returns what the ledger would answer to a transfer now. Nothing is booked or reserved.
    pub async fn preview(&self, transfer: &Transfer, details: &Details) -> Result<Preview, RequestError> {
        let request = Request::post(
            "/v1/transfers/preview",
            requests::transfer_json(transfer, details)?,
        );
        self.request(&request.read_only()).await
    }

    /// [`Client::preview`] for a transaction.
    pub async fn preview_transaction(&self, transaction: &NewTransaction) -> Result<Preview, RequestError> {
        let request = Request::post("/v1/transactions/preview", transaction.to_json());
        self.request(&request.read_only()).await
    }

    /// [`Client::preview_transaction`] with account numbers and currency codes.
    pub async fn preview_named_transaction(
        &self,
        transaction: &NamedTransaction,
    ) -> Result<Preview, RequestError> {
        let request = Request::post("/v1/transactions/preview", transaction.to_json());
        self.request(&request.read_only()).await
    }

    /// Captures a held transaction in full, or with an amount for every leg. What is not captured is released.
    pub async fn capture_transaction(
        &self,
        transaction: u128,
        amounts: Option<&[LegAmount]>,
        capture: &FollowUp,
    ) -> Result<Booking, RequestError> {
        let path = format!("/v1/transactions/{transaction}/capture");
        self.request(&capture.to_request(path, requests::amounts_json(amounts)))
            .await
    }

    /// Releases a held transaction.
    pub async fn void_transaction(
        &self,
        transaction: u128,
        void: &FollowUp,
    ) -> Result<Booking, RequestError> {
        let path = format!("/v1/transactions/{transaction}/void");
        self.request(&void.to_request(path, json!({}))).await
    }

    /// Refunds a part of a transfer. Together, its refunds never exceed the amount that it posted.
    pub async fn refund(
        &self,
        transfer: TransferId,
        amount: Amount,
        refund: &FollowUp,
    ) -> Result<Booking, RequestError> {
        let path = format!("/v1/transfers/{transfer}/refunds");
        let fields = json!({ "amount": amount.to_string() });
        self.request(&refund.to_request(path, fields)).await
    }

    /// Refunds the listed legs of a transaction atomically, or with `None` all that remains.
    pub async fn refund_transaction(
        &self,
        transaction: u128,
        amounts: Option<&[LegAmount]>,
        refund: &FollowUp,
    ) -> Result<Booking, RequestError> {
        let path = format!("/v1/transactions/{transaction}/refunds");
        self.request(&refund.to_request(path, requests::amounts_json(amounts)))
            .await
    }

    /// Refunds a portion of a transaction atomically.
    pub async fn refund_portion(
        &self,
        transaction: u128,
        portion: &Portion,
        refund: &FollowUp,
    ) -> Result<Booking, RequestError> {
        let path = format!("/v1/transactions/{transaction}/refunds");
        self.request(&refund.to_request(path, portion.to_json())).await
    }

    /// Refunds all of a transfer that has not been refunded yet.
    pub async fn reverse(&self, transfer: TransferId, reversal: &FollowUp) -> Result<Booking, RequestError> {
        let path = format!("/v1/transfers/{transfer}/reversal");
        self.request(&reversal.to_request(path, json!({}))).await
    }

    /// [`Client::reverse`] for all legs of a transaction, atomically.
    pub async fn reverse_transaction(
        &self,
        transaction: u128,
        reversal: &FollowUp,
    ) -> Result<Booking, RequestError> {
        let path = format!("/v1/transactions/{transaction}/reversal");
        self.request(&reversal.to_request(path, json!({}))).await
    }

    /// Returns the legs of a committed transaction, in order.
    pub async fn transaction_legs(&self, transaction: u128) -> Result<Vec<StoredTransfer>, RequestError> {
        let request = Request::new("GET", format!("/v1/transactions/{transaction}"));
        Ok(self
            .request::<responses::StoredTransaction>(&request)
            .await?
            .transfers)
    }

    /// Returns a transaction's state, and its held, captured and refundable amounts.
    pub async fn transaction_status(&self, transaction: u128) -> Result<TransactionStatus, RequestError> {
        self.request(&Request::new("GET", format!("/v1/transactions/{transaction}")))
            .await
    }

    /// Sets how far an account's debits and holds may exceed its posted credits. 0 removes the limit.
    ///
    /// A raise that needs approval is [`RequestError::Invalid`], or waits after [`Client::with_review`].
    pub async fn set_overdraft(&self, account: AccountId, limit: Amount) -> Result<(), RequestError> {
        let request = Request::new("PUT", format!("/v1/accounts/{account}/overdraft"));
        let request = request.body(json!({ "limit": limit.to_string() })).idempotent();
        self.request::<responses::AccountOverdraft>(&request)
            .await
            .map(drop)
    }

    /// Returns an account's overdraft limit, and what it can still pay.
    pub async fn overdraft(&self, account: AccountId) -> Result<Overdraft, RequestError> {
        self.request(&Request::new("GET", format!("/v1/accounts/{account}")))
            .await
    }

    /// Returns the payment that a transfer belongs to.
    pub async fn payment(&self, transfer: TransferId) -> Result<Payment, RequestError> {
        self.request(&Request::new("GET", format!("/v1/transfers/{transfer}/payment")))
            .await
    }

    /// Returns one page of the payments with exactly this reference, newest first.
    pub async fn payments_with_reference(
        &self,
        reference: &str,
        page: Option<&str>,
    ) -> Result<Page<Payment>, RequestError> {
        let request = Request::post(
            "/v1/payments/query",
            json!({ "reference": reference, "page": page }),
        );
        let found: PaymentPage = self.request(&request.read_only()).await?;
        Ok(Page {
            items: found.payments,
            next_page: found.next_page,
        })
    }
}
