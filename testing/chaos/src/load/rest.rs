//! A plain REST client that uses one connection at a time, and maps responses to call outcomes.
//!
//! It never retries or hides a failure: a broken connection is reported as an unknown outcome.

use super::{Attempt, Recorder, Request};
use crate::history::{CallOutcome, Consistency, metadata_of};
use anyhow::{Context, Result, bail, ensure};
use ledger::{AccountId, Amount, Balances, CreateTransferResult, TimestampNs, Transfer, TransferReply};
use serde_json::{Map, Value, json};
use std::io::ErrorKind;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;
use tokio::io::{AsyncBufReadExt, AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt, BufReader};
use tokio::net::TcpStream;
use tokio_rustls::TlsConnector;
use tokio_rustls::rustls::crypto::aws_lc_rs;
use tokio_rustls::rustls::pki_types::{CertificateDer, pem::PemObject};
use tokio_rustls::rustls::{ClientConfig, RootCertStore};
use wire::CONSISTENCY;

/// A generous limit: a page of transfers is a few megabytes.
const BODY_BYTES_MAX: usize = 64 << 20;

/// A dead host drops packets, so move on to the next address quickly.
const CONNECT_TIMEOUT: Duration = Duration::from_millis(300);

trait Stream: AsyncRead + AsyncWrite + Send + Sync + Unpin {}
impl<T: AsyncRead + AsyncWrite + Send + Sync + Unpin> Stream for T {}

type Connection = BufReader<Box<dyn Stream>>;

#[derive(Debug)]
pub struct RestResponse {
    /// The HTTP status code.
    pub status: u16,
    /// The retry delay that the server requested, if any.
    pub retry_after: Option<Duration>,
    /// The value of the durability header, if any.
    pub durability: Option<String>,
    /// The JSON body, or null if there is none.
    pub body: Value,
}

/// Why a request received no response.
#[derive(Debug)]
pub enum RequestFailure {
    /// The request was not sent, so it had no effect.
    NotSent,
    /// The request was at least partially sent.
    ResponseLost,
}

/// A client that moves on to its next address after each failure.
pub struct RestClient {
    addresses: Vec<String>,
    address_index: usize,
    connection: Option<Connection>,
    timeout: Duration,
    /// Header lines that every request has.
    headers: String,
    key: String,
    tls: Option<TlsConnector>,
}

impl RestClient {
    /// `addresses` holds at least one `host:port`. `first_index` selects the address to try first.
    pub fn new(addresses: &[String], first_index: usize, timeout: Duration) -> Self {
        assert!(!addresses.is_empty(), "a client needs an address");
        Self {
            addresses: addresses.to_vec(),
            address_index: first_index % addresses.len(),
            connection: None,
            timeout,
            headers: String::new(),
            key: tooling::cluster::TEST_KEY.to_owned(),
            tls: None,
        }
    }

    /// Presents this key instead of the campaigns' own.
    #[must_use]
    pub fn with_key(mut self, key: &str) -> Self {
        key.clone_into(&mut self.key);
        self
    }

    /// Adds a header to every request.
    #[must_use]
    pub fn with_header(mut self, name: &str, value: &str) -> Self {
        self.headers += &format!("{name}: {value}\r\n");
        self
    }

    /// Connects with TLS, and trusts the CAs in this file.
    ///
    /// # Errors
    /// The file is not a CA bundle.
    pub fn with_ca_file(mut self, file: &Path) -> Result<Self> {
        let mut roots = RootCertStore::empty();
        for certificate in CertificateDer::pem_file_iter(file)? {
            roots.add(certificate?)?;
        }
        let config = ClientConfig::builder_with_provider(aws_lc_rs::default_provider().into())
            .with_safe_default_protocol_versions()?
            .with_root_certificates(roots)
            .with_no_client_auth();
        self.tls = Some(Arc::new(config).into());
        Ok(self)
    }

    /// Sends a request once. The body, if any, must be JSON.
    ///
    /// # Errors
    /// The error says whether the request may have reached the server.
    pub async fn send(
        &mut self,
        method: &str,
        path: &str,
        consistency: Consistency,
        body: &str,
    ) -> Result<RestResponse, RequestFailure> {
        let timed_send = tokio::time::timeout(
            self.timeout,
            self.connect_and_send(method, path, consistency, body),
        );
        let response = match timed_send.await {
            Ok(response) => response,
            Err(_) => Err(RequestFailure::ResponseLost),
        };
        if response.is_err() {
            self.switch_address();
        }
        response
    }

    /// Submits transfers once, and records their outcomes.
    ///
    /// # Errors
    /// If no fault explains the response.
    pub(crate) async fn submit(
        &mut self,
        recorder: &Recorder,
        client: u16,
        request: &Request,
    ) -> Result<(Vec<CallOutcome>, Result<RestResponse, RequestFailure>)> {
        let (count, body, started) = (
            request.transfers.len(),
            transfers_body(&request.transfers),
            recorder.now(),
        );
        let response = self
            .send("POST", "/v1/transfers", Consistency::Linearizable, &body)
            .await;
        let ended = recorder.now();
        let outcomes = match &response {
            Ok(response) => parse_outcomes(response, count)?,
            Err(RequestFailure::ResponseLost) => vec![CallOutcome::Unknown; count],
            Err(RequestFailure::NotSent) => vec![CallOutcome::NotDone; count],
        };
        let attempt = Attempt {
            request,
            started,
            ended,
            outcomes: &outcomes,
            may_have_retried: false,
        };
        recorder.attempt(client, &attempt);
        Ok((outcomes, response))
    }

    /// Closes the connection and switches to the next address.
    pub fn switch_address(&mut self) {
        self.connection = None;
        self.address_index = (self.address_index + 1) % self.addresses.len();
    }

    async fn connect(&self, address: &str) -> Result<Connection> {
        let stream = tokio::time::timeout(CONNECT_TIMEOUT, TcpStream::connect(address)).await??;
        stream.set_nodelay(true)?;
        let stream: Box<dyn Stream> = match &self.tls {
            Some(tls) => Box::new(tls.connect(stream.peer_addr()?.ip().into(), stream).await?),
            None => Box::new(stream),
        };
        Ok(BufReader::new(stream))
    }

    async fn connect_and_send(
        &mut self,
        method: &str,
        path: &str,
        consistency: Consistency,
        body: &str,
    ) -> Result<RestResponse, RequestFailure> {
        let address = &self.addresses[self.address_index];
        let mut connection = match self.connection.take() {
            Some(connection) => connection,
            None => self.connect(address).await.map_err(|_| RequestFailure::NotSent)?,
        };
        let consistency_header = match consistency {
            Consistency::Linearizable => String::new(),
            Consistency::Bounded(age_ns) => {
                format!("{CONSISTENCY}: bounded; max-age-ms={}\r\n", age_ns / 1_000_000)
            }
            Consistency::Any => format!("{CONSISTENCY}: any\r\n"),
        };
        let request = format!(
            "{method} {path} HTTP/1.1\r\nHost: {address}\r\n{consistency_header}Authorization: Bearer {}\r\n{}Content-Type: application/json\r\nContent-Length: {}\r\n\r\n{body}",
            self.key,
            self.headers,
            body.len()
        );
        let (response, keep_alive) = exchange(&mut connection, &request)
            .await
            .map_err(|_| RequestFailure::ResponseLost)?;
        if keep_alive {
            self.connection = Some(connection);
        }
        Ok(response)
    }
}

async fn exchange(connection: &mut Connection, request: &str) -> Result<(RestResponse, bool)> {
    connection.get_mut().write_all(request.as_bytes()).await?;
    connection.get_mut().flush().await?;
    let mut line = String::new();
    connection.read_line(&mut line).await?;
    let status = line.split(' ').nth(1).context("no status")?.parse()?;
    let (mut length, mut chunked, mut retry_after, mut keep_alive) = (None, false, None, true);
    let mut durability = None;
    loop {
        line.clear();
        if connection.read_line(&mut line).await? == 0 {
            return Err(std::io::Error::from(ErrorKind::UnexpectedEof).into());
        }
        let Some((name, value)) = line.trim().split_once(':') else {
            break;
        };
        let value = value.trim();
        match name.to_ascii_lowercase().as_str() {
            "content-length" => length = Some(value.parse::<usize>()?),
            "connection" => keep_alive = !value.eq_ignore_ascii_case("close"),
            "transfer-encoding" => chunked = value.eq_ignore_ascii_case("chunked"),
            "retry-after-ms" => retry_after = Some(Duration::from_millis(value.parse()?)),
            wire::DURABILITY => durability = Some(value.to_owned()),
            _ => {}
        }
    }
    let body = if chunked {
        read_chunks(connection).await?
    } else {
        let length = length.context("the response has no Content-Length")?;
        read_bytes(connection, length).await?
    };
    // HAProxy's own error responses are HTML.
    let body = serde_json::from_slice(&body).unwrap_or(Value::Null);
    let response = RestResponse {
        status,
        retry_after,
        durability,
        body,
    };
    Ok((response, keep_alive))
}

async fn read_bytes(connection: &mut Connection, length: usize) -> Result<Vec<u8>> {
    ensure!(
        length <= BODY_BYTES_MAX,
        "the response is too large: {length} bytes"
    );
    let mut bytes = vec![0; length];
    connection.read_exact(&mut bytes).await?;
    Ok(bytes)
}

async fn read_chunks(connection: &mut Connection) -> Result<Vec<u8>> {
    let (mut body, mut line) = (Vec::new(), String::new());
    loop {
        line.clear();
        connection.read_line(&mut line).await?;
        let length = usize::from_str_radix(line.trim(), 16)?;
        body.extend(read_bytes(connection, length).await?);
        ensure!(body.len() <= BODY_BYTES_MAX, "the response is too large");
        line.clear();
        connection.read_line(&mut line).await?;
        if length == 0 {
            return Ok(body);
        }
    }
}

/// The request body for creating transfers.
pub fn transfers_body(transfers: &[Transfer]) -> String {
    let transfers: Vec<Value> = transfers.iter().map(transfer_json).collect();
    json!({ "transfers": transfers }).to_string()
}

pub(crate) fn transfer_json(transfer: &Transfer) -> Value {
    let mut fields = Map::new();
    let u128_fields: [(&str, u128); 6] = [
        ("id", transfer.id.0),
        ("debit_account_id", transfer.debit_account_id.0),
        ("credit_account_id", transfer.credit_account_id.0),
        ("amount", transfer.amount.0),
        ("pending_id", transfer.pending_id.0),
        ("user_data_128", transfer.user_data_128),
    ];
    for (name, value) in u128_fields {
        fields.insert(name.to_owned(), value.to_string().into());
    }
    fields.insert(
        "user_data_64".to_owned(),
        transfer.user_data_64.to_string().into(),
    );
    fields.insert("user_data_32".to_owned(), transfer.user_data_32.into());
    fields.insert("timeout".to_owned(), transfer.timeout.into());
    fields.insert("ledger".to_owned(), transfer.ledger.0.into());
    fields.insert("code".to_owned(), transfer.code.0.into());
    let flags: Vec<String> = transfer
        .flags
        .iter_names()
        .map(|(name, _)| name.to_lowercase())
        .collect();
    fields.insert("flags".to_owned(), flags.into());
    if let Some(metadata) = metadata_of(transfer) {
        let metadata = serde_json::from_str(&metadata).expect("the load's metadata is JSON");
        fields.insert("metadata".to_owned(), metadata);
    }
    Value::Object(fields)
}

/// Maps the response to a request with `count` transfers to the outcome of each.
///
/// # Errors
/// If no fault explains the response.
fn parse_outcomes(response: &RestResponse, count: usize) -> Result<Vec<CallOutcome>> {
    match response.status {
        200 => {
            let results = response.body["results"].as_array().context("no results")?;
            ensure!(
                results.len() == count,
                "{count} transfers, {} results",
                results.len()
            );
            results.iter().map(parse_reply).collect()
        }
        429 | 503 => Ok(vec![CallOutcome::NotDone; count]),
        500 | 502 | 504 => Ok(vec![CallOutcome::Unknown; count]),
        other => bail!("creating transfers returned HTTP {other}: {}", response.body),
    }
}

fn parse_reply(result: &Value) -> Result<CallOutcome> {
    let name = result["result"].as_str().context("no result")?;
    let result_code = CreateTransferResult::from_name(name);
    Ok(CallOutcome::Reply(TransferReply {
        result: result_code.with_context(|| format!("unknown result {name}"))?,
        timestamp: TimestampNs(as_text(&result["timestamp"])?.parse()?),
        debit: parse_optional_totals(&result["debit_account"])?,
        credit: parse_optional_totals(&result["credit_account"])?,
        reason: None,
    }))
}

fn parse_optional_totals(value: &Value) -> Result<Balances> {
    if value.is_null() {
        return Ok(Balances::default());
    }
    parse_totals(value)
}

/// The four totals of an account.
///
/// # Errors
/// If a total is missing or is not a number.
pub fn parse_totals(value: &Value) -> Result<Balances> {
    let amount = |name: &str| Ok::<_, anyhow::Error>(Amount(as_text(&value[name])?.parse()?));
    Ok(Balances {
        debits_pending: amount("debits_pending")?,
        debits_posted: amount("debits_posted")?,
        credits_pending: amount("credits_pending")?,
        credits_posted: amount("credits_posted")?,
    })
}

fn as_text(value: &Value) -> Result<&str> {
    value.as_str().with_context(|| format!("{value} is not a string"))
}

/// The URL path of an account.
pub fn account_path(account: AccountId) -> String {
    format!("/v1/accounts/{}", account.0)
}
