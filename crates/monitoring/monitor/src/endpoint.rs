//! A service of the cluster that is called over HTTP, one request at a time.

use anyhow::{Context, Result, anyhow, ensure};
use connect::http::{HttpRequest, HttpResponse, Options, send};
use connect::{Address, Tls, Token};
use std::time::Duration;

const RESPONSE_BYTES_MAX: u64 = 64 << 20;

#[derive(Clone, Debug)]
pub struct Endpoint {
    address: Address,
    options: Options,
}

impl Endpoint {
    /// Accepts `host:port`, `http://host:port` or `https://host:port`, and does not connect. Errors name
    /// `setting`.
    pub fn new(setting: &'static str, url: &str, tls: &Tls, timeout: Duration) -> Result<Self> {
        let (_, address) = url.split_once("://").unwrap_or(("", url));
        Ok(Self {
            address: Address::parse(setting, address.trim_end_matches('/'))?,
            options: Options {
                tls: tls.for_url(url).context(setting)?,
                answer_bytes_max: RESPONSE_BYTES_MAX,
                ..Options::new(timeout)
            },
        })
    }

    pub fn address(&self) -> &Address {
        &self.address
    }

    pub(crate) fn set_token(&mut self, token: Token) {
        self.options.token = token;
    }

    /// Returns the response, whatever its status.
    pub fn send(&self, path: &str, request: HttpRequest<'_>) -> Result<HttpResponse> {
        send(&self.address, path, request, &self.options)
            .map_err(|error| anyhow!("{}: {error}", self.address))
    }

    /// Returns the body of a successful response.
    pub fn call(&self, path: &str, request: HttpRequest<'_>) -> Result<Vec<u8>> {
        let HttpResponse { status, body } = self.send(path, request)?;
        let text = || {
            String::from_utf8_lossy(&body[..body.len().min(300)])
                .trim()
                .to_owned()
        };
        ensure!(status == 200, "{}: HTTP {status} {}", self.address, text());
        Ok(body)
    }
}
