//! Calls a ledger as one user, through REST and the command line.

use crate::binary::{CommandOutput, shanraq};
use crate::deadlines::TIMEOUT;
use crate::wait::wait_for;
use serde_json::Value;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::Arc;
use std::time::Duration;
use tempfile::NamedTempFile;
use ureq::tls::{Certificate, TlsConfig};

/// A client of one address. Every request uses a new connection.
#[derive(Clone)]
pub struct Client {
    /// The address, as `host:port`.
    pub address: String,
    key: Option<Arc<Key>>,
    ca_file: Option<PathBuf>,
    timeout: Duration,
}

/// An API key or a session, with the file from which the command line reads it.
struct Key {
    text: String,
    file: NamedTempFile,
}

impl Client {
    /// A client without credentials.
    pub fn new(address: &str) -> Self {
        Self {
            address: address.to_owned(),
            key: None,
            ca_file: None,
            timeout: TIMEOUT,
        }
    }

    /// A client of the same address that presents this API key or session.
    #[must_use]
    pub fn with_key(&self, key: &str) -> Self {
        let file = NamedTempFile::new().expect("the key file is created");
        std::fs::write(&file, key).expect("the key file is written");
        let key = Key {
            text: key.trim().to_owned(),
            file,
        };
        Self {
            key: Some(Arc::new(key)),
            ..self.clone()
        }
    }

    /// An anonymous client of the same address.
    #[must_use]
    pub fn without_key(&self) -> Self {
        Self {
            key: None,
            ..self.clone()
        }
    }

    /// A client that uses TLS, and trusts the CA in this file.
    #[must_use]
    pub fn with_ca_file(&self, file: &Path) -> Self {
        Self {
            ca_file: Some(file.to_owned()),
            ..self.clone()
        }
    }

    /// The file that holds this client's key.
    pub fn key_file(&self) -> Option<&Path> {
        self.key.as_ref().map(|key| key.file.path())
    }

    fn url(&self) -> String {
        let scheme = if self.ca_file.is_some() { "https" } else { "http" };
        format!("{scheme}://{}", self.address)
    }

    /// A client that gives up on a REST request after this time.
    #[must_use]
    pub fn with_timeout(&self, timeout: Duration) -> Self {
        Self {
            timeout,
            ..self.clone()
        }
    }

    /// Builds a command from space-separated arguments.
    pub fn command(&self, line: &str) -> Command {
        let mut command = shanraq();
        command
            .args(line.split(' '))
            .env("SHANRAQ_ADDRESS", &self.address);
        if let Some(file) = &self.ca_file {
            command
                .env("SHANRAQ_ADDRESS", self.url())
                .env("SHANRAQ_CA_FILE", file);
        }
        if let Some(key) = &self.key {
            command.env("SHANRAQ_KEY_FILE", key.file.path());
        }
        command
    }

    pub fn run(&self, line: &str) -> CommandOutput {
        CommandOutput::capture(&mut self.command(line))
    }

    /// Runs a command that must succeed.
    #[track_caller]
    pub fn run_ok(&self, line: &str) -> CommandOutput {
        let output = self.run(line);
        assert_eq!(output.code, 0, "{line}: {output:#?}");
        output
    }

    /// Returns the status and the body, or `None` without a complete response. `headers` holds complete header
    /// lines, which replace the client's own.
    pub fn send(&self, method: &str, path: &str, headers: &str, body: &str) -> Option<(u16, Vec<u8>)> {
        let response = self.exchange(method, path, headers, body)?;
        Some((response.status().as_u16(), response.into_body()))
    }

    /// Like [`Client::send`], with the response's headers.
    pub fn exchange(
        &self,
        method: &str,
        path: &str,
        headers: &str,
        body: &str,
    ) -> Option<ureq::http::Response<Vec<u8>>> {
        let mut request = ureq::http::Request::builder()
            .method(method)
            .uri(self.url() + path);
        for line in headers.lines() {
            let (name, value) = line.split_once(':').expect("a header has a name and a value");
            request = request.header(name, value.trim());
        }
        let mut request = request.body(body).expect("the request is valid");
        let mut set_default = |name: &'static str, value: &str| {
            request
                .headers_mut()
                .entry(name)
                .or_insert(value.parse().expect("the header is valid"));
        };
        set_default("content-type", "application/json");
        if let Some(key) = &self.key {
            set_default("authorization", &format!("Bearer {}", key.text));
        }
        let settings = ureq::Agent::config_builder()
            .http_status_as_error(false)
            .max_redirects(0)
            .timeout_global(Some(self.timeout))
            .tls_config(self.ca_file.as_deref().map(trusting).unwrap_or_default())
            .proxy(None);
        let sent_at = std::time::Instant::now();
        let mut response = settings.build().new_agent().run(request).ok()?;
        let body = response.body_mut().with_config().read_to_vec().ok()?;
        if response.status().as_u16() < 400 {
            crate::timings::record(method, path, sent_at.elapsed());
        }
        Some(response.map(|_| body))
    }

    /// Like [`Client::send`], but also returns `None` if the body is not JSON, as a load balancer's may be.
    pub fn try_request(&self, method: &str, path: &str, headers: &str, body: &str) -> Option<(u16, Value)> {
        let (status, body) = self.send(method, path, headers, body)?;
        Some((status, serde_json::from_slice(&body).ok()?))
    }

    /// Sends a request with `key`, or with the client's own if that is empty. A null body is not sent.
    #[track_caller]
    pub fn request(&self, key: &str, method: &str, path: &str, body: &Value) -> (u16, Value) {
        let headers = match key {
            "" => String::new(),
            key => format!("authorization: Bearer {key}"),
        };
        let body = if body.is_null() {
            String::new()
        } else {
            body.to_string()
        };
        self.try_request(method, path, &headers, &body)
            .expect("the node responds with JSON")
    }

    /// Repeats a request while its outcome is `nothing_done`, as every client does.
    #[track_caller]
    pub fn request_when_available(&self, method: &str, path: &str, body: &Value) -> (u16, Value) {
        wait_for(&format!("{method} {path} is served"), || {
            let (status, response) = self.request("", method, path, body);
            (status != 503 || response["outcome"] != "nothing_done").then_some((status, response))
        })
    }

    /// Like [`Client::request_when_available`], for a request that must succeed.
    #[track_caller]
    pub fn call(&self, method: &str, path: &str, body: &Value) -> Value {
        let (status, response) = self.request_when_available(method, path, body);
        assert_eq!(status, 200, "{method} {path}: {response}");
        response
    }

    /// Sends a GET request that must succeed at once, and parses the response.
    #[track_caller]
    pub fn get(&self, path: &str) -> Value {
        serde_json::from_str(&self.get_text(path)).expect("the body is JSON")
    }

    /// Sends a GET request that must succeed at once.
    #[track_caller]
    pub fn get_text(&self, path: &str) -> String {
        self.send_once("GET", path, "", "")
    }

    /// Whether the node's status lists a problem with this code.
    pub fn has_problem(&self, code: &str) -> bool {
        let status = self.get("/status");
        status["problems"]
            .as_array()
            .expect("the status lists problems")
            .iter()
            .any(|it| it["code"] == code)
    }

    /// Sends a POST request that must succeed at once.
    #[track_caller]
    pub fn post(&self, path: &str, body: &str) {
        self.send_once("POST", path, "", body);
    }

    /// Like [`Client::post`], with an idempotency key.
    #[track_caller]
    pub fn post_idempotent(&self, path: &str, body: &str, key: &str) {
        self.send_once("POST", path, &format!("idempotency-key: {key}"), body);
    }

    #[track_caller]
    fn send_once(&self, method: &str, path: &str, headers: &str, body: &str) -> String {
        let (status, body) = self.send(method, path, headers, body).expect("the node responds");
        let body = String::from_utf8(body).expect("the body is UTF-8");
        assert_eq!(status, 200, "{method} {path}: {body:.300}");
        body
    }
}

fn trusting(ca_file: &Path) -> TlsConfig {
    let pem = std::fs::read(ca_file).expect("the CA file is readable");
    TlsConfig::builder()
        .root_certs([Certificate::from_pem(&pem).expect("the CA file holds a certificate")].into())
        .unversioned_rustls_crypto_provider(Arc::new(rustls::crypto::aws_lc_rs::default_provider()))
        .build()
}
