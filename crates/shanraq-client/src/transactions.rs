//! Transactions over gRPC. Each is a call of its own, which the node splits into legs.
//!
//! Once an attempt may have been applied, only a decision of the ledger ends the doubt.

use crate::error::{is_auth_error, retry_after};
use crate::reads::protocol_error;
use crate::rest::{BACKOFF_INITIAL, BACKOFF_MAX, PROPOSE, with_jitter};
use crate::{Client, Error};
use ledger::{CreateTransferResult, Posting, Side, TransactionHead, TransactionOutcome};
use std::time::{Duration, Instant};
use tokio::time::timeout_at;
use tonic::metadata::MetadataValue;
use tonic::{Code, Status};
use wire::{convert, v1};

/// A retry with less time would probably time out, and turn a definite outcome into an unknown one.
const ATTEMPT_TIME_MIN: Duration = Duration::from_millis(50);

impl Client {
    /// Moves money between any number of accounts atomically. A different transaction with the same id is
    /// rejected. If the future is dropped, the outcome is unknown.
    ///
    /// [`Client::transaction_legs`] reads it by its id. [`Client::book_transaction`] also takes details, and can hold.
    ///
    /// # Errors
    /// [`Error::Invalid`] if the postings do not form a valid transaction or the id is 0 or 2^128 − 1;
    /// otherwise as [`Client::submit_transfers`].
    pub async fn transaction(
        &self,
        head: &TransactionHead,
        postings: &[Posting],
    ) -> Result<TransactionOutcome, Error> {
        self.transaction_with_metadata(head, postings, None).await
    }

    /// [`Client::transaction`] with metadata (a JSON object), which is stored with the first transfer.
    ///
    /// # Errors
    /// As [`Client::transaction`].
    pub async fn transaction_with_metadata(
        &self,
        head: &TransactionHead,
        postings: &[Posting],
        metadata: Option<String>,
    ) -> Result<TransactionOutcome, Error> {
        // This only validates, so that invalid postings are never sent and never end as unknown.
        ledger::split(head, postings, |id, _| id).map_err(|error| Error::Invalid(error.to_string()))?;
        let message = v1::CreateTransactionRequest {
            id: Some(head.id.into()),
            postings: postings.iter().map(posting_to_wire).collect(),
            code: head.code.0.into(),
            user_data_128: Some(head.user_data_128.into()),
            user_data_64: head.user_data_64,
            user_data_32: head.user_data_32,
            metadata_json: metadata.unwrap_or_default(),
            ..v1::CreateTransactionRequest::default()
        };
        outcome_of(&self.send_transaction(&message).await?)
    }

    async fn send_transaction(
        &self,
        message: &v1::CreateTransactionRequest,
    ) -> Result<v1::CreateTransactionReply, Error> {
        let deadline = self.deadline();
        let turn = self.connections.transaction_turns.acquire();
        let Ok(_turn) = timeout_at(deadline.into(), turn).await else {
            let reason = "too many concurrent calls were ahead of this one";
            return Err(Error::NotDone(reason.to_owned()));
        };
        let (mut in_doubt, mut backoff) = (false, BACKOFF_INITIAL);
        loop {
            let request = self.request_until(message.clone(), deadline);
            let connection = self.connections.current();
            let mut grpc = connection.grpc.clone();
            let status = match timeout_at(deadline.into(), grpc.create_transaction(request)).await {
                Ok(Ok(response)) => return Ok(response.into_inner()),
                Ok(Err(status)) => status,
                Err(_) => Status::deadline_exceeded("the server did not respond"),
            };
            in_doubt |= may_have_been_applied(&status);
            let is_final = is_final(&status);
            if !is_final && status.code() != Code::ResourceExhausted {
                self.connections.fail_over(connection.index);
            }
            let delay = with_jitter(retry_after(&status).unwrap_or(backoff));
            if is_final || Instant::now() + delay + ATTEMPT_TIME_MIN >= deadline {
                let reason = status.message().to_owned();
                return Err(match (in_doubt, is_final) {
                    (true, _) => Error::Unknown,
                    (false, true) => Error::Invalid(reason),
                    (false, false) => Error::NotDone(reason),
                });
            }
            tokio::time::sleep(delay).await;
            backoff = (backoff * 2).min(BACKOFF_MAX);
        }
    }

    fn request_until<M>(&self, message: M, deadline: Instant) -> tonic::Request<M> {
        let mut request = tonic::Request::new(message);
        request.set_timeout(deadline.saturating_duration_since(Instant::now()));
        // A proposal could later book a transaction that was reported as not done.
        let declined = MetadataValue::from_static("false");
        request.metadata_mut().insert(PROPOSE, declined);
        if let Some(trace) = &self.trace {
            trace.set_headers(&mut request);
        }
        request
    }
}

fn posting_to_wire(posting: &Posting) -> v1::Posting {
    let side = match posting.side {
        Side::Debit => v1::posting::Side::Debit,
        Side::Credit => v1::posting::Side::Credit,
    };
    v1::Posting {
        account_id: Some(posting.account.0.into()),
        side: side.into(),
        amount: Some(posting.amount.0.into()),
        ledger: posting.ledger.0,
    }
}

fn outcome_of(reply: &v1::CreateTransactionReply) -> Result<TransactionOutcome, Error> {
    if reply.committed {
        return Ok(match reply.repeated {
            true => TransactionOutcome::AlreadyCommitted,
            false => TransactionOutcome::Committed,
        });
    }
    let mut results = Vec::new();
    for leg in &reply.results {
        results.push(convert::result_from_wire(leg).map_err(protocol_error)?.result);
    }
    if results.is_empty() || results.contains(&CreateTransferResult::Created) {
        let detail = "the results contradict the refusal of the transaction";
        return Err(Error::Protocol(detail.to_owned()));
    }
    Ok(ledger::committed(&results))
}

/// Whether a retry would fail in the same way.
fn is_final(status: &Status) -> bool {
    match status.code() {
        Code::ResourceExhausted | Code::Unavailable | Code::DeadlineExceeded => false,
        // A broken connection or a proxy can cause any other code.
        _ => status.metadata().contains_key(wire::OUTCOME) || is_refused_unread(status),
    }
}

fn may_have_been_applied(status: &Status) -> bool {
    match status.metadata().get(wire::OUTCOME) {
        Some(outcome) => outcome.as_bytes() != b"nothing_done",
        None => !is_refused_unread(status) && !is_connect_error(status),
    }
}

/// Whether the credentials were rejected, or the message was too large.
fn is_refused_unread(status: &Status) -> bool {
    is_auth_error(status) || status.code() == Code::OutOfRange
}

fn is_connect_error(error: &(dyn std::error::Error + 'static)) -> bool {
    error.is::<tonic::ConnectError>() || error.source().is_some_and(is_connect_error)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Options;
    use crate::connections::Connections;

    #[test]
    fn only_the_node_can_say_that_a_sent_transaction_had_no_effect() {
        for (code, outcome, expected_final, expected_doubt) in [
            (Code::InvalidArgument, Some("nothing_done"), true, false),
            (Code::Unavailable, Some("nothing_done"), false, false),
            (Code::DeadlineExceeded, Some("unknown"), false, true),
            (Code::Internal, Some("unknown"), true, true),
            (Code::Unavailable, None, false, true),
            (Code::Internal, None, false, true),
            (Code::OutOfRange, None, true, false),
        ] {
            let mut status = Status::new(code, "failed");
            if let Some(outcome) = outcome {
                let value = MetadataValue::from_static(outcome);
                status.metadata_mut().insert(wire::OUTCOME, value);
            }
            assert_eq!(is_final(&status), expected_final, "{status:?}");
            assert_eq!(may_have_been_applied(&status), expected_doubt, "{status:?}");
        }
    }

    #[tokio::test]
    async fn a_refused_connection_leaves_no_doubt() {
        let closed = tokio::net::TcpSocket::new_v4().unwrap();
        closed.bind("127.0.0.1:0".parse().unwrap()).unwrap();
        let address = closed.local_addr().unwrap().to_string();
        let connections = Connections::new(&address, &Options::default(), None).unwrap();
        let mut grpc = connections.current().grpc.clone();
        let request = v1::CreateTransactionRequest::default();
        let status = grpc.create_transaction(request).await.unwrap_err();
        assert!(!is_final(&status), "{status:?}");
        assert!(!may_have_been_applied(&status), "{status:?}");
    }
}
