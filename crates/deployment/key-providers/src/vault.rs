//! Calls Vault, and wraps keys with the `encrypt` and `decrypt` endpoints of Vault's transit secrets engine.

use crate::KeyProvider;
use crate::settings::{Settings, invalid, read_secret};
use connect::http::{self, HttpRequest, Options};
use connect::tls::{Credentials, TlsPaths};
use connect::{Address, Host, Secret, Tls, Token};
use data_encoding::BASE64;
use serde_json::{Value, json};
use std::path::PathBuf;
use std::time::Duration;
use storage::{KeyError, ProviderSettings};

pub(crate) const NAME: &str = "vault";
pub(crate) const SETTINGS: &[&str] = &["address", "key", "token_file", "ca_file", "mount", "namespace"];
const DEFAULT_MOUNT: &str = "transit";
const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);
/// How much of Vault's error text is reported.
const REASON_CHARACTERS_MAX: usize = 300;

pub(crate) struct Vault {
    address: Address,
    is_tls: bool,
    ca_file: Option<PathBuf>,
    token_file: PathBuf,
    /// The namespace, if any, and the mount. Vault accepts a namespace as a prefix of the path.
    engine_path: String,
    key: String,
}

impl Vault {
    pub(crate) fn new(settings: &ProviderSettings) -> Result<Self, KeyError> {
        let settings = Settings::new(settings, SETTINGS)?;
        let (address, is_tls) =
            parse_url(settings.required("address")?).map_err(|reason| invalid("address", reason))?;
        let mut engine_path = url_path("mount", settings.optional("mount").unwrap_or(DEFAULT_MOUNT))?;
        if let Some(namespace) = settings.optional("namespace") {
            engine_path = format!("{}/{engine_path}", url_path("namespace", namespace)?);
        }
        let key = url_path("key", settings.required("key")?)?;
        if key.contains('/') {
            return Err(invalid(
                "key",
                format!("{key:?} is a path; give only the key's name"),
            ));
        }
        let ca_file = settings.optional("ca_file").map(|_| settings.path("ca_file"));
        Ok(Self {
            address,
            is_tls,
            ca_file: ca_file.transpose()?,
            token_file: settings.path("token_file")?,
            engine_path,
            key,
        })
    }

    fn options(&self) -> Result<Options, String> {
        let token = read_secret("token_file", &self.token_file)?;
        let credentials = self.is_tls.then(|| match &self.ca_file {
            Some(ca_file) => Credentials::read(TlsPaths {
                authorities: Some(ca_file.clone()),
                ..TlsPaths::default()
            }),
            None => Credentials::of_system(),
        });
        let credentials = credentials
            .transpose()
            .map_err(|error| format!("ca_file: {error}"))?;
        Ok(Options {
            tls: credentials.map_or(Tls::Off, Tls::On),
            // Vault accepts its token as a bearer token.
            token: Token::Key(Secret::new(token.reveal().trim())),
            ..Options::new(REQUEST_TIMEOUT)
        })
    }

    /// Sends a request for `ENGINE/endpoint/KEY` and a suffix, and returns the response's `data`. It is `null` if a
    /// secret that is read does not exist.
    pub(crate) fn send(&self, endpoint: &str, suffix: &str, body: Option<&Value>) -> Result<Value, String> {
        let path = format!("/v1/{}/{endpoint}/{}{suffix}", self.engine_path, self.key);
        let text = body.map(Value::to_string);
        let request = text.as_deref().map_or(HttpRequest::Get, HttpRequest::Post);
        let response = http::send(&self.address, &path, request, &self.options()?);
        let response = response.map_err(|error| error.to_string())?;
        let mut body: Value = serde_json::from_slice(&response.body).unwrap_or_default();
        match (response.status, error_suffix(&body)) {
            (200 | 204, _) => Ok(body.get_mut("data").map(Value::take).unwrap_or_default()),
            (404, errors) if errors.is_empty() && text.is_none() => Ok(Value::Null),
            (307, _) => {
                Err("this server is a standby that redirects; use the active server's address".to_owned())
            }
            (status, errors) => Err(format!("{path} returned HTTP {status}{errors}")),
        }
    }

    /// Calls an endpoint, and returns one field of the response's `data`.
    fn call(&self, endpoint: &str, body: &Value, field: &str) -> Result<String, String> {
        let data = self.send(endpoint, "", Some(body))?;
        let value = data[field].as_str().map(str::to_owned);
        value.ok_or_else(|| format!("the response to {endpoint} has no {field}"))
    }
}

impl KeyProvider for Vault {
    fn describe(&self) -> String {
        format!("{NAME} at {}", self.address)
    }

    fn wrap(&self, key: &[u8; 32]) -> Result<String, String> {
        self.call(
            "encrypt",
            &json!({ "plaintext": BASE64.encode(key) }),
            "ciphertext",
        )
    }

    fn unwrap(&self, wrapped: &str) -> Result<Vec<u8>, String> {
        let plaintext = self.call("decrypt", &json!({ "ciphertext": wrapped }), "plaintext")?;
        let bytes = BASE64.decode(plaintext.as_bytes());
        bytes.map_err(|_| "the unwrapped key is not Base64".to_owned())
    }
}

/// Returns the server's address, and whether it uses TLS. Plaintext is allowed only on loopback.
fn parse_url(url: &str) -> Result<(Address, bool), String> {
    let malformed = || format!("{url:?} does not have the form https://HOST:PORT");
    let (authority, is_tls, default_port) = match url.trim_end_matches('/').split_once("://") {
        Some(("https", authority)) => (authority, true, 443),
        Some(("http", authority)) => (authority, false, 80),
        _ => return Err(malformed()),
    };
    let address = authority.parse::<Address>();
    let address = address.or_else(|_| format!("{authority}:{default_port}").parse::<Address>());
    let address = address.map_err(|_| malformed())?;
    let is_loopback = match address.host() {
        Host::Ip(address) => address.is_loopback(),
        Host::Name(name) => name == "localhost",
    };
    match is_tls || is_loopback {
        true => Ok((address, is_tls)),
        false => Err(format!("{url:?} would send keys in plaintext; use https://")),
    }
}

/// Validates a setting that becomes part of a URL, and removes surrounding slashes.
fn url_path(name: &str, value: &str) -> Result<String, KeyError> {
    let path = value.trim_matches('/');
    let is_allowed = |c: char| c.is_ascii_alphanumeric() || "-_.".contains(c);
    let is_segment = |segment: &str| !["", ".", ".."].contains(&segment) && segment.chars().all(is_allowed);
    match path.split('/').all(is_segment) {
        true => Ok(path.to_owned()),
        false => Err(invalid(
            name,
            format!("{value:?} must consist of names with only letters, digits, -, _ and ."),
        )),
    }
}

/// Vault's explanation of a failure, on one line.
fn error_suffix(body: &Value) -> String {
    let errors = body["errors"].as_array().into_iter().flatten();
    let words = errors.filter_map(Value::as_str).flat_map(str::split_whitespace);
    match words.collect::<Vec<_>>().join(" ") {
        text if text.is_empty() => text,
        text => format!(": {text:.REASON_CHARACTERS_MAX$}"),
    }
}
