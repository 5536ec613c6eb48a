//! Keeps a payment's `details` from a writer that may not know the field. It would book the payment without screening them.

use crate::error::ApiError;
use crate::operations::LEDGER_SERVICE_PREFIX;
use crate::service::grpc_messages::{Messages, PREFIX_BYTES, values_of};
use crate::service::receive::spool_error;
use crate::service::state::ApiState;
use axum::body::{Body, Bytes};
use axum::extract::Request;
use axum::http::{HeaderMap, header};
use axum::response::Response;
use controls_state::FAIL_CLOSED_SINCE;
use futures::{StreamExt as _, stream};
use http_body_util::BodyExt as _;
use hyper::body::Frame;
use std::convert::Infallible;
use std::sync::{Arc, OnceLock};
use tonic::Status;

/// The numbers of the fields that lead from a method's request to its details.
fn path_to_details(method: &str) -> Option<&'static [u32]> {
    match method {
        "CreateTransfers" => Some(&[1, 22]),
        "CreateTransaction" => Some(&[8]),
        "Submit" => Some(&[4, 1, 22]),
        _ => None,
    }
}

fn has_field(message: &[u8], path: &[u32]) -> bool {
    match path.split_first() {
        Some((number, rest)) => values_of(*number, message).any(|it| has_field(it, rest)),
        None => !message.is_empty(),
    }
}

async fn next_without_details(messages: &mut Messages, path: &[u32]) -> Result<Option<Bytes>, Status> {
    let Some(message) = messages.next().await? else {
        return Ok(None);
    };
    let message = message.into_bytes().map_err(spool_error)?;
    match has_field(&message[PREFIX_BYTES..], path) {
        true => Err(ApiError::RulesNotActive.into()),
        false => Ok(Some(message)),
    }
}

/// The body ends before the first message that is refused, and `refusal` then has the reason.
fn until_details(
    messages: Messages,
    path: &'static [u32],
    count_max: usize,
    refusal: Arc<OnceLock<Status>>,
) -> Body {
    let pieces = stream::unfold((messages, refusal), move |(mut messages, refusal)| async move {
        match next_without_details(&mut messages, path).await {
            Ok(message) => Some((Ok::<Bytes, Infallible>(message?), (messages, refusal))),
            Err(status) => {
                refusal.get_or_init(|| status);
                None
            }
        }
    });
    Body::from_stream(pieces.take(count_max).fuse())
}

/// A stream's earlier requests get their replies first.
fn ending_with(refusal: Arc<OnceLock<Status>>, replies: Body) -> Body {
    Body::new(replies.map_frame(move |frame: Frame<Bytes>| {
        let is_success = frame
            .trailers_ref()
            .is_some_and(|it| it.get("grpc-status").is_some_and(|code| code == "0"));
        let mut trailers = HeaderMap::new();
        match refusal.get() {
            Some(status) if is_success && status.add_header(&mut trailers).is_ok() => {
                Frame::trailers(trailers)
            }
            _ => frame,
        }
    }))
}

/// Sends a request to another node with `forward`. Until the ledger's upgrade is complete, a message with details is refused.
pub(crate) async fn forward_without_loss<F: Future<Output = Result<Response, ApiError>>>(
    state: &ApiState,
    mut request: Request,
    forward: impl FnOnce(Request) -> F,
) -> Result<Response, ApiError> {
    let gateway = &state.gateway;
    let method = request.uri().path().strip_prefix(LEDGER_SERVICE_PREFIX);
    let is_stream = method == Some("Submit");
    let path = method
        .and_then(path_to_details)
        .filter(|_| gateway.status().rules_version < FAIL_CLOSED_SINCE || gateway.controls.awaits_upgrade());
    let mut refusal = None;
    if let Some(path) = path {
        let count_max = if is_stream { usize::MAX } else { 1 };
        let slot = Arc::new(OnceLock::new());
        refusal = Some(slot.clone());
        request.headers_mut().remove(header::CONTENT_LENGTH);
        request = request.map(|body| {
            let messages = Messages::new(body, state.config.max_request_bytes);
            until_details(messages, path, count_max, slot)
        });
    }
    let result = forward(request).await;
    match refusal {
        None => result,
        Some(refusal) if is_stream => Ok(result?.map(|replies| ending_with(refusal, replies))),
        Some(refusal) => refusal.get().map_or(result, |it| Ok(it.clone().into_http())),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use prost::Message;
    use wire::v1;

    fn framed(message: &impl Message) -> Vec<u8> {
        let bytes = message.encode_to_vec();
        [&[0][..], &(bytes.len() as u32).to_be_bytes(), &bytes].concat()
    }

    /// A request of each method that has details.
    fn requests(details: Option<v1::PaymentDetails>) -> [(&'static str, Vec<u8>); 3] {
        let plain = v1::Transfer {
            metadata_json: "{}".to_owned(),
            ..Default::default()
        };
        let last = v1::Transfer {
            details: details.clone().map(Box::new),
            ..plain.clone()
        };
        let batch = v1::CreateTransfersRequest {
            transfers: vec![plain, last],
        };
        let submission = v1::SubmitRequest {
            body: Some(v1::submit_request::Body::Transfers(batch.clone())),
            ..Default::default()
        };
        let transaction = v1::CreateTransactionRequest {
            details,
            ..Default::default()
        };
        [
            ("CreateTransfers", framed(&batch)),
            ("Submit", framed(&submission)),
            ("CreateTransaction", framed(&transaction)),
        ]
    }

    #[tokio::test]
    async fn nothing_is_forwarded_from_the_first_message_with_details_on() {
        let details = v1::PaymentDetails {
            remittance: "Rent".to_owned(),
            ..Default::default()
        };
        for ((method, plain), (_, typed)) in requests(None).into_iter().zip(requests(Some(details))) {
            let sent = Body::from([&plain[..], &typed[..], &plain[..]].concat());
            let (path, refusal) = (path_to_details(method).unwrap(), Arc::new(OnceLock::new()));
            let body = until_details(Messages::new(sent, 1024), path, usize::MAX, refusal.clone());
            assert_eq!(body.collect().await.unwrap().to_bytes(), plain, "{method}");

            let mut success = HeaderMap::new();
            Status::ok("").add_header(&mut success).unwrap();
            let replies = Body::new(Body::empty().with_trailers(std::future::ready(Some(Ok(success)))));
            let replies = ending_with(refusal, replies).collect().await.unwrap();
            let status = Status::from_header_map(replies.trailers().unwrap()).unwrap();
            assert_eq!(status.code(), tonic::Code::FailedPrecondition, "{method}");
        }
    }
}
