//! Requests to the REST API, with the same addresses, key and deadline as the gRPC calls.
//!
//! Once an attempt may have been applied, only a decision of the ledger ends the doubt.

use crate::Client;
use crate::connections::Connection;
use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::Value;
use std::hash::{BuildHasher, RandomState};
use std::pin::pin;
use std::time::{Duration, Instant};
use tonic::codegen::{Body, http};

pub(crate) const BACKOFF_INITIAL: Duration = Duration::from_millis(20);
pub(crate) const BACKOFF_MAX: Duration = Duration::from_secs(1);
pub(crate) const PROPOSE: &str = "shanraq-propose";
/// The longest `Request-Timeout` that a node accepts by default.
const REQUEST_TIMEOUT_MAX_MS: u128 = 300_000;
const KEY_REUSED: &str = "API-0015";
const TRANSFER_REFUSED: &str = "API-0030";
const TRANSFER_CONFLICT: &str = "API-0031";

/// Why a REST call did not succeed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum RequestError {
    /// The request may have been applied. Repeat it with the same ids, or look up what it would have changed.
    #[error("CLI-0001: the outcome is unknown: {0}")]
    Unknown(String),
    /// The deadline passed and nothing was done.
    #[error("CLI-0002: the deadline passed; nothing was done: {0}")]
    NotDone(String),
    /// The request is invalid, is not permitted, needs approval, or names something that does not exist.
    #[error("{}: {}", .0.code, .0.detail)]
    Invalid(Box<Problem>),
    /// The ledger refused the payment, and no money moved.
    #[error("{}: {}", .0.code, .0.detail)]
    Refused(Box<Problem>),
    /// A different request has used this id or idempotency key. Look it up: a new id could pay twice.
    #[error("{}: {}", .0.code, .0.detail)]
    Conflict(Box<Problem>),
    /// The payment waits as [`Problem::proposal`], and may be booked later. Never send it under another id. Only
    /// [`Client::with_review`] causes this.
    #[error("{}: {}", .0.code, .0.detail)]
    Waiting(Box<Problem>),
}

/// The details of a rejection.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize)]
#[non_exhaustive]
pub struct Problem {
    /// The HTTP status, or 0 if the request was never sent.
    pub status: u16,
    /// The stable error code, such as `API-0030`.
    pub code: String,
    /// An explanation for people.
    pub detail: String,
    /// The ledger's result code, such as `exceeds_credits`.
    pub result: Option<String>,
    /// `limit` or `compliance`, if such a control refused the payment.
    pub refused_by: Option<String>,
    /// Whether the refusal used up the id, so that another attempt needs a new one.
    #[serde(default)]
    pub new_id_required: bool,
    /// The number of the proposal that waits for approval.
    pub proposal: Option<String>,
    /// The indexes of a batch's denied transfers, if the node names them.
    #[serde(default)]
    pub forbidden: Vec<usize>,
    pub(crate) outcome: String,
    pub(crate) retry_after_ms: Option<u32>,
}

impl Problem {
    /// Whether the refusal leaves the id free although its cause can pass, so that a delayed attempt can still succeed.
    fn is_provisional(&self) -> bool {
        let result = self.result.as_deref().unwrap_or_default();
        matches!(
            result,
            "transfer_not_refundable" | "exceeds_pending_transfer_amount"
        ) || result.starts_with("overflows_")
    }
}

impl RequestError {
    pub(crate) fn invalid(status: u16, detail: String) -> Self {
        Self::Invalid(Box::new(Problem {
            status,
            code: "CLI-0003".to_owned(),
            detail,
            ..Problem::default()
        }))
    }

    /// The error for a result code in a successful response, like the one that a single transfer gets.
    pub(crate) fn from_result(result: &str, refused_by: Option<String>, new_id_required: bool) -> Self {
        let is_conflict = result.starts_with("exists");
        Self::from_problem(Problem {
            status: 200,
            code: if is_conflict {
                TRANSFER_CONFLICT
            } else {
                TRANSFER_REFUSED
            }
            .to_owned(),
            detail: format!("the ledger answered {result}"),
            result: Some(result.to_owned()),
            refused_by,
            new_id_required,
            ..Problem::default()
        })
    }

    fn from_problem(problem: Problem) -> Self {
        match problem.code.as_str() {
            TRANSFER_REFUSED => Self::Refused(Box::new(problem)),
            TRANSFER_CONFLICT | KEY_REUSED => Self::Conflict(Box::new(problem)),
            _ => Self::Invalid(Box::new(problem)),
        }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Effect {
    Read,
    IdempotentWrite,
    Write,
}

/// A request to any route of the REST API. [`Client::request`] sends it.
#[derive(Clone, Debug)]
#[must_use]
pub struct Request {
    method: String,
    path: String,
    body: Option<Value>,
    effect: Effect,
    pub(crate) idempotency_key: Option<String>,
    /// How long the node may hold the request, in addition to the client's timeout.
    pub(crate) wait: Duration,
}

impl Request {
    /// `path` starts with `/` and includes the encoded query. Except for a `GET`, the request is not repeated once it
    /// may have been applied.
    pub fn new(method: &str, path: impl Into<String>) -> Self {
        let method = method.to_ascii_uppercase();
        Self {
            effect: if method == "GET" {
                Effect::Read
            } else {
                Effect::Write
            },
            method,
            path: path.into(),
            body: None,
            idempotency_key: None,
            wait: Duration::ZERO,
        }
    }

    /// Sets the JSON body.
    pub fn body(mut self, body: Value) -> Self {
        self.body = Some(body);
        self
    }

    /// Sets the `Idempotency-Key`. If the route honours it, also call [`Request::idempotent`].
    pub fn idempotency_key(mut self, key: impl Into<String>) -> Self {
        self.idempotency_key = Some(key.into());
        self
    }

    /// Declares that a repeat changes nothing more, so that the request is retried after a lost response.
    pub fn idempotent(mut self) -> Self {
        self.effect = Effect::IdempotentWrite;
        self
    }

    /// Declares that the request changes nothing, so that its outcome is never unknown.
    pub fn read_only(mut self) -> Self {
        self.effect = Effect::Read;
        self
    }

    /// A `POST` without the fields of `body` that are null.
    pub(crate) fn post(path: impl Into<String>, body: Value) -> Self {
        Self::new("POST", path).body(without_nulls(body))
    }
}

pub(crate) fn without_nulls(mut body: Value) -> Value {
    if let Some(fields) = body.as_object_mut() {
        fields.retain(|_, value| !value.is_null());
    }
    body
}

/// Why one attempt failed.
enum Failure {
    Final(RequestError),
    Transient {
        reason: String,
        in_doubt: bool,
        retry_after: Option<Duration>,
    },
}

impl Failure {
    fn in_doubt(reason: String) -> Self {
        Self::Transient {
            reason,
            in_doubt: true,
            retry_after: None,
        }
    }
}

impl Client {
    /// Returns a client whose REST payments, such as [`Client::book`], wait if they have a sanctions hit or need approval.
    /// Batched transfers never wait.
    #[must_use]
    pub fn with_review(&self) -> Self {
        Self {
            wants_review: true,
            ..self.clone()
        }
    }

    /// Sends a request to any REST route, and decodes its JSON response, for example into a [`Value`]. If the future is
    /// dropped, the outcome is unknown.
    ///
    /// # Errors
    /// [`RequestError`]. The batch routes report refusals in a successful response.
    pub async fn request<T: DeserializeOwned>(&self, request: &Request) -> Result<T, RequestError> {
        let deadline = self.deadline() + request.wait;
        let mut may_be_applied = false;
        let mut backoff = BACKOFF_INITIAL;
        loop {
            // A long poll would keep its turn for too long.
            let turns = self
                .connections
                .rest_turns
                .acquire_many(request.wait.is_zero().into());
            let Ok(turn) = tokio::time::timeout_at(deadline.into(), turns).await else {
                let reason = "too many concurrent calls were ahead of this one".to_owned();
                return Err(match may_be_applied {
                    true => RequestError::Unknown(reason),
                    false => RequestError::NotDone(reason),
                });
            };
            let mut timeout = deadline.saturating_duration_since(Instant::now());
            if request.effect != Effect::Write {
                // A stalled connection must leave time for another attempt.
                timeout = timeout.min(self.timeout / 2 + request.wait);
            }
            let connection = self.connections.current();
            let failure =
                match tokio::time::timeout(timeout, self.attempt(connection, request, timeout)).await {
                    Ok(response) => match response.and_then(decode) {
                        Ok(value) => return Ok(value),
                        Err(failure) => failure,
                    },
                    Err(_) => Failure::in_doubt("the server did not respond".to_owned()),
                };
            drop(turn);
            match failure {
                Failure::Final(RequestError::Invalid(problem))
                    if self.wants_review && problem.proposal.is_some() =>
                {
                    return Err(RequestError::Waiting(problem));
                }
                Failure::Final(RequestError::Invalid(problem)) if may_be_applied => {
                    return Err(RequestError::Unknown(problem.detail));
                }
                Failure::Final(RequestError::Refused(problem))
                    if may_be_applied && problem.is_provisional() =>
                {
                    return Err(RequestError::Unknown(problem.detail));
                }
                Failure::Final(error) => return Err(error),
                Failure::Transient {
                    reason,
                    in_doubt,
                    retry_after,
                } => {
                    self.connections.fail_over(connection.index);
                    may_be_applied |= in_doubt && request.effect != Effect::Read;
                    let delay = with_jitter(retry_after.unwrap_or(backoff));
                    let is_late = Instant::now() + delay >= deadline;
                    if may_be_applied && (is_late || request.effect == Effect::Write) {
                        return Err(RequestError::Unknown(reason));
                    }
                    if is_late {
                        return Err(RequestError::NotDone(reason));
                    }
                    tokio::time::sleep(delay).await;
                    backoff = (backoff * 2).min(BACKOFF_MAX);
                }
            }
        }
    }

    fn encode(
        &self,
        origin: &str,
        request: &Request,
        timeout: Duration,
    ) -> Result<http::Request<String>, String> {
        // Anything else would become part of the host, which receives the key.
        if !request.path.starts_with('/') {
            return Err("the path must start with /".to_owned());
        }
        let timeout_ms = timeout.as_millis().clamp(1, REQUEST_TIMEOUT_MAX_MS);
        let mut builder = http::Request::builder()
            .method(request.method.as_str())
            .uri(format!("{origin}{}", request.path))
            .header("request-timeout", format!("{timeout_ms}ms"));
        // A proposal could later book a payment that was reported as not done.
        if !request.path.starts_with("/v1/webhooks") {
            // A review by itself covers only payments.
            let changes_account = request.path == "/v1/accounts"
                || request.path.ends_with("/overdraft")
                || request.path.ends_with("/corrections");
            let proposes = self.wants_review && changes_account;
            builder = builder.header(PROPOSE, proposes.to_string());
        }
        if self.wants_review {
            builder = builder.header(wire::REVIEW, "true");
        }
        let mut shared = tonic::Request::new(());
        if request.effect == Effect::Read {
            self.freshness.set_header(&mut shared);
        }
        if let Some(trace) = &self.trace {
            trace.set_headers(&mut shared);
        }
        if let Some(headers) = builder.headers_mut() {
            headers.extend(shared.metadata().clone().into_headers());
        }
        if let Some((name, value)) = self.connections.token.current().header() {
            builder = builder.header(name, value);
        }
        if let Some(key) = &request.idempotency_key {
            builder = builder.header("idempotency-key", key.as_str());
        }
        if request.body.is_some() {
            builder = builder.header("content-type", "application/json");
        }
        let body = request.body.as_ref().map(Value::to_string).unwrap_or_default();
        builder.body(body).map_err(|error| error.to_string())
    }

    async fn attempt(
        &self,
        connection: &Connection,
        request: &Request,
        timeout: Duration,
    ) -> Result<http::Response<Vec<u8>>, Failure> {
        let request = self
            .encode(&connection.origin, request, timeout)
            .map_err(|detail| Failure::Final(RequestError::invalid(0, detail)))?;
        let response = connection
            .http
            .request(request)
            .await
            .map_err(|error| Failure::Transient {
                reason: root_cause(&error),
                in_doubt: !error.is_connect(),
                retry_after: None,
            })?;
        let (head, body) = response.into_parts();
        let mut body = pin!(body);
        let mut bytes = Vec::<u8>::new();
        while let Some(frame) = std::future::poll_fn(|context| body.as_mut().poll_frame(context)).await {
            let frame = frame.map_err(|error| Failure::in_doubt(root_cause(&error)))?;
            if let Some(data) = frame.data_ref() {
                bytes.extend_from_slice(data);
            }
            if bytes.len() > wire::RESPONSE_BYTES_MAX {
                return Err(Failure::in_doubt("the response is too large".to_owned()));
            }
        }
        Ok(http::Response::from_parts(head, bytes))
    }
}

fn decode<T: DeserializeOwned>(response: http::Response<Vec<u8>>) -> Result<T, Failure> {
    let status = response.status();
    if status.is_success() {
        return serde_json::from_slice(response.body())
            .map_err(|error| Failure::in_doubt(format!("cannot read the response: {error}")));
    }
    let is_final = status.is_client_error() && !matches!(status.as_u16(), 408 | 429);
    let header = response.headers().get("retry-after");
    let retry_after_s: Option<u32> = header.and_then(|value| value.to_str().ok()?.parse().ok());
    let reason = format!("a proxy answered {status}");
    Err(match serde_json::from_slice::<Problem>(response.body()) {
        Ok(problem) if is_final && problem.outcome == "nothing_done" => {
            Failure::Final(RequestError::from_problem(problem))
        }
        Ok(problem) => Failure::Transient {
            in_doubt: problem.outcome != "nothing_done",
            retry_after: problem.retry_after_ms.map(|ms| Duration::from_millis(ms.into())),
            reason: problem.detail,
        },
        // A proxy may send any other status after it has forwarded the request.
        Err(_) if status == http::StatusCode::PAYLOAD_TOO_LARGE => {
            Failure::Final(RequestError::invalid(status.as_u16(), reason))
        }
        Err(_) => Failure::Transient {
            reason,
            in_doubt: true,
            retry_after: retry_after_s.map(|seconds| Duration::from_secs(seconds.into())),
        },
    })
}

/// Adds up to 50%, so that clients do not all retry at once.
pub(crate) fn with_jitter(delay: Duration) -> Duration {
    let permille = RandomState::new().hash_one(delay) % 500;
    delay + delay * permille as u32 / 1_000
}

fn root_cause(error: &dyn std::error::Error) -> String {
    error.source().map_or_else(|| error.to_string(), root_cause)
}
