//! Payments over REST: references, idempotency keys, previews, held transactions, refunds and reversals.
//!
//! Each call is a request of its own, and is retried with the same id. A write returns `Ok` only if the ledger accepted
//! it, now or earlier. [`RequestError`] tells a refusal from a conflict and from an unknown outcome.

mod requests;
mod responses;

pub use requests::{Details, FollowUp, LegAmount, NewTransaction, Portion};
pub use responses::{Booking, CommittedTransaction, Payment, Preview, PreviewedAccount, StoredTransfer};

use crate::{Client, Page, Request, RequestError};
use ledger::{Amount, Transfer, TransferId};
use responses::{PaymentPage, TransactionResult};
use serde_json::json;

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
        let mut request = Request::post("/v1/transactions", transaction.to_json()).idempotent();
        request
            .idempotency_key
            .clone_from(&transaction.details.idempotency_key);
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

    /// Captures a portion of a held transaction, and releases the rest.
    pub async fn capture_portion(
        &self,
        transaction: u128,
        portion: &Portion,
        capture: &FollowUp,
    ) -> Result<Booking, RequestError> {
        let path = format!("/v1/transactions/{transaction}/capture");
        self.request(&capture.to_request(path, portion.to_json())).await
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
