//! The command line's REST client for administrative operations. It sends requests, waits for a writer and
//! reports errors.
//!
//! A change that may already have been applied is never retried, because these requests have no idempotency
//! ids.

use crate::grpc::{RemoteArgs, parse_address};
use crate::key_file;
use crate::response::{Page, Response};
use anyhow::{Context, Error, Result, anyhow};
use connect::http::{self, HttpError, HttpRequest, HttpResponse, Options};
use connect::{Address, Tls, Token};
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::Value;
use std::time::{Duration, Instant};

const TIMEOUT: Duration = Duration::from_secs(30);
/// Longer than a node works on a payment file by default.
const FILE_TIMEOUT: Duration = Duration::from_secs(330);
/// There is no writer, the transparency log is being built, or a rescreen is under way. Nothing was done.
const RETRIED_CODES: [&str; 3] = ["API-0010", "API-0064", "API-0067"];
/// The delay between retries while there is no writer.
const RETRY_DELAY: Duration = Duration::from_millis(100);
/// The error context for a change whose outcome is unknown.
const UNKNOWN_OUTCOME: &str = "the change may have been made; check before you retry";
/// Large enough for a list of all the API keys of a large bank.
const RESPONSE_BYTES_MAX: u64 = 256 << 20;

/// A client for one node's administrative API.
#[derive(Clone)]
pub struct AdminClient {
    address: Address,
    options: Options,
    /// A further header of every request.
    header: Option<(&'static str, String)>,
}

impl AdminClient {
    /// Creates an authenticated client. Does not connect yet.
    pub fn new(remote: &RemoteArgs) -> Result<Self> {
        let client = Self::unauthenticated(remote)?;
        let token = key_file::token_for(&remote.address, &client.options.tls)?;
        Ok(client.with_token(token))
    }

    /// Creates an unauthenticated client, for commands that obtain a key. The key file need not exist yet.
    pub fn unauthenticated(remote: &RemoteArgs) -> Result<Self> {
        let tls: Tls = remote.tls.tls()?.for_url(&remote.address).context("--address")?;
        Ok(Self::for_address(parse_address(&remote.address)?, tls))
    }

    /// A client without a credential.
    pub fn for_address(address: Address, tls: Tls) -> Self {
        let options = Options {
            tls,
            answer_bytes_max: RESPONSE_BYTES_MAX,
            ..Options::new(TIMEOUT)
        };
        Self {
            address,
            options,
            header: None,
        }
    }

    /// Returns a client for the same node that authenticates with `token`.
    pub fn with_token(self, token: Token) -> Self {
        let options = Options {
            token,
            ..self.options
        };
        Self { options, ..self }
    }

    /// Returns a client whose requests are about one shard, instead of shard 0.
    #[must_use]
    pub fn on_shard(self, shard: Option<u8>) -> Self {
        Self {
            header: shard.map(|it| (wire::SHARD, it.to_string())),
            ..self
        }
    }

    /// Returns a client whose payments wait for review, if `is_wanted`.
    #[must_use]
    pub fn with_review(self, is_wanted: bool) -> Self {
        Self {
            header: is_wanted.then(|| (wire::REVIEW, "true".to_owned())),
            ..self
        }
    }

    fn send_once(&self, path: &str, request: HttpRequest<'_>) -> Result<HttpResponse, HttpError> {
        match &self.header {
            Some((name, value)) => {
                http::send_with_header(&self.address, path, request, (name, value), &self.options)
            }
            None => http::send(&self.address, path, request, &self.options),
        }
    }

    /// The node's address and the request options.
    pub fn into_parts(self) -> (Address, Options) {
        (self.address, self.options)
    }

    /// Whether the connection is safe for sending a password.
    pub fn is_private_connection(&self, remote: &RemoteArgs) -> bool {
        key_file::is_private_connection(&remote.address, &self.options.tls)
    }

    /// The node's base URL.
    pub fn url(&self) -> String {
        let scheme = if self.options.tls.is_on() { "https" } else { "http" };
        format!("{scheme}://{}", self.address)
    }

    /// Whether the node did not accept the credential.
    pub fn is_unauthenticated(error: &Error) -> bool {
        error
            .downcast_ref::<ErrorResponse>()
            .is_some_and(|response| response.problem["status"] == 401)
    }

    /// The problem document of an error, if the node sent one.
    pub fn problem(error: &Error) -> Option<&Value> {
        error
            .downcast_ref::<ErrorResponse>()
            .map(|response| &response.problem)
    }

    pub fn get(&self, path: &str) -> Result<Value> {
        self.send(path, HttpRequest::Get)
    }

    /// Like [`Self::get`], with a typed response.
    pub fn get_as<T: DeserializeOwned>(&self, path: &str) -> Result<Response<T>> {
        Response::decode(self.get(path)?)
    }

    /// Like [`Self::post`], with a typed request and response.
    pub fn post_as<T: DeserializeOwned>(&self, path: &str, body: &impl Serialize) -> Result<Response<T>> {
        decode_change(self.send(path, HttpRequest::Post(&serde_json::to_string(body)?))?)
    }

    /// Like [`Self::put`], with a typed request and response.
    pub fn put_as<T: DeserializeOwned>(&self, path: &str, body: &impl Serialize) -> Result<Response<T>> {
        decode_change(self.send(path, HttpRequest::Put(&serde_json::to_string(body)?))?)
    }

    /// Like [`Self::query`], with a typed response.
    pub fn query_as<T: DeserializeOwned>(&self, path: &str, body: &impl Serialize) -> Result<Response<T>> {
        Response::decode(self.query(path, body)?)
    }

    /// Like [`Self::post_file`] for a file that changes something, with a typed response.
    pub fn post_file_as<T: DeserializeOwned>(&self, path: &str, file: &[u8]) -> Result<Response<T>> {
        decode_change(self.post_file(path, file)?)
    }

    /// The last page of a list, with the items of all pages.
    pub fn get_all<T: Page>(&self, path: &str) -> Result<Response<T>> {
        let path = path.trim_end_matches(['?', '&']);
        let separator = if path.contains('?') { '&' } else { '?' };
        let mut all = self.get_as::<T>(path)?;
        let mut next_query = all.next_query();
        while let Some(query) = next_query {
            let mut page = self.get_as::<T>(&format!("{path}{separator}{query}"))?;
            all.append(&mut page);
            next_query = page.next_query();
            if next_query.is_none() {
                page.append(&mut all);
                return Ok(page);
            }
        }
        Ok(all)
    }

    /// Returns a client that waits as long as the node may work on a long request.
    #[must_use]
    pub fn for_long_work(mut self) -> Self {
        self.options.within = FILE_TIMEOUT;
        self
    }

    pub fn post(&self, path: &str, body: &Value) -> Result<Value> {
        self.send(path, HttpRequest::Post(&body.to_string()))
    }

    pub fn put(&self, path: &str, body: &Value) -> Result<Value> {
        self.send(path, HttpRequest::Put(&body.to_string()))
    }

    /// Sends a `POST` that only reads, so that a failure leaves no doubt about its outcome.
    pub fn query(&self, path: &str, body: &impl Serialize) -> Result<Value> {
        self.exchange(path, HttpRequest::Post(&serde_json::to_string(body)?), false)
    }

    /// Posts a file, and waits as long as the node may work on it. Sending it again must be harmless.
    pub fn post_file(&self, path: &str, file: &[u8]) -> Result<Value> {
        let options = Options {
            within: FILE_TIMEOUT,
            ..self.options.clone()
        };
        self.exchange_with(false, || match &self.header {
            Some((name, value)) => {
                http::post_file_with_header(&self.address, path, file, (name, value), &options)
            }
            None => http::post_file(&self.address, path, file, &options),
        })
    }

    fn send(&self, path: &str, request: HttpRequest<'_>) -> Result<Value> {
        self.exchange(path, request, !matches!(request, HttpRequest::Get))
    }

    fn exchange(&self, path: &str, request: HttpRequest<'_>, is_change: bool) -> Result<Value> {
        self.exchange_with(is_change, || self.send_once(path, request))
    }

    fn exchange_with(
        &self,
        is_change: bool,
        send: impl Fn() -> Result<HttpResponse, HttpError>,
    ) -> Result<Value> {
        let parsed = serde_json::from_slice(&self.exchange_bytes(is_change, send)?);
        let parsed = parsed.with_context(|| format!("{} returned a body that is not JSON", self.address));
        parsed.map_err(|error| {
            if is_change {
                error.context(UNKNOWN_OUTCOME)
            } else {
                error
            }
        })
    }

    /// Gets a response that is not JSON.
    pub fn download(&self, path: &str) -> Result<Vec<u8>> {
        self.exchange_bytes(false, || self.send_once(path, HttpRequest::Get))
    }

    fn exchange_bytes(
        &self,
        is_change: bool,
        send: impl Fn() -> Result<HttpResponse, HttpError>,
    ) -> Result<Vec<u8>> {
        let started = Instant::now();
        let with_unknown_outcome = |error: Error| {
            if is_change {
                error.context(UNKNOWN_OUTCOME)
            } else {
                error
            }
        };
        loop {
            let response = send().map_err(|error| {
                let is_unsent = error.was_not_sent();
                let failure =
                    Error::from(error).context(format!("no response from a node at {}", self.address));
                if is_unsent {
                    failure
                } else {
                    with_unknown_outcome(failure)
                }
            })?;
            if (200..300).contains(&response.status) {
                return Ok(response.body);
            }
            let value: Value = serde_json::from_slice(&response.body)
                .with_context(|| {
                    format!(
                        "{} returned HTTP {} with a body that is not JSON",
                        self.address, response.status
                    )
                })
                .map_err(with_unknown_outcome)?;
            if is_change && value["outcome"] == "unknown" {
                return Err(with_unknown_outcome(anyhow!(
                    "{} reported an unknown outcome",
                    self.address
                )));
            }
            if !RETRIED_CODES.iter().any(|code| value["code"] == *code) || started.elapsed() >= TIMEOUT {
                return Err(problem_to_error(&value));
            }
            std::thread::sleep(RETRY_DELAY);
        }
    }
}

fn decode_change<T: DeserializeOwned>(json: Value) -> Result<Response<T>> {
    Response::decode(json).context(UNKNOWN_OUTCOME)
}

/// An error response from a node.
#[derive(Debug)]
struct ErrorResponse {
    problem: Value,
    message: String,
}

impl std::fmt::Display for ErrorResponse {
    fn fmt(&self, out: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        out.write_str(&logs::escape_for_terminal(&self.message))
    }
}

impl std::error::Error for ErrorResponse {}

/// Converts a problem document to an error that names the offending field.
fn problem_to_error(problem: &Value) -> Error {
    let field = ["pointer", "parameter"]
        .iter()
        .find_map(|name| problem[name].as_str());
    let detail = problem["detail"].as_str().unwrap_or("the node gave no reason");
    Error::new(ErrorResponse {
        problem: problem.clone(),
        message: match field.filter(|field| !detail.starts_with(field)) {
            Some(field) => format!("{}: {detail}", field.trim_start_matches('/')),
            None => detail.to_owned(),
        },
    })
}

/// Prints the warnings of a response.
pub fn print_warnings(response: &Value) {
    let warnings = response["warnings"].as_array().into_iter().flatten();
    for warning in warnings.filter_map(Value::as_str) {
        eprintln!("warning: {}", logs::escape_for_terminal(warning));
    }
}

/// Percent-encodes a name for use as a URL path segment or a query value.
pub fn encode_path_segment(name: &str) -> String {
    const ESCAPED: &AsciiSet = &NON_ALPHANUMERIC
        .remove(b'.')
        .remove(b'_')
        .remove(b'-')
        .remove(b'@');
    utf8_percent_encode(name, ESCAPED).to_string()
}
