//! Calls Vault, and wraps keys with the `encrypt` and `decrypt` endpoints of Vault's transit secrets engine.

mod auth;

use crate::KeyProvider;
use crate::backoff::Backoff;
use crate::settings::{Settings, invalid};
use account_keys::CredentialState;
use auth::Login;
use connect::http::{self, HttpRequest, Options};
use connect::{Address, Host, Outbound, Proxy, Secret, Token};
use data_encoding::BASE64;
use serde_json::{Value, json};
use std::path::PathBuf;
use std::time::Duration;
use storage::{KeyError, ProviderSettings, StoredKey};

pub(crate) const NAME: &str = "vault";
pub(crate) const SETTINGS: &[&str] = &[
    "address",
    "key",
    "token_file",
    "ca_file",
    "proxy",
    "allow_tls12",
    "mount",
    "namespace",
    "auth",
    "role",
    "auth_mount",
];
/// The settings that say what `token_file` holds.
pub(crate) const LOGIN_SETTINGS: &[&str] = &["auth", "role", "auth_mount"];
const DEFAULT_MOUNT: &str = "transit";
const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);
/// How much of Vault's error text is reported.
const REASON_CHARACTERS_MAX: usize = 300;

pub(crate) struct Vault {
    address: Address,
    is_tls: bool,
    outbound: Outbound,
    token_file: PathBuf,
    login: Option<Login>,
    /// `/v1`, and the namespace, if any. Vault accepts a namespace as a prefix of the path.
    api_root: String,
    mount: String,
    key: String,
}

struct Response {
    path: String,
    status: u16,
    body: Value,
}

impl Response {
    fn failure(&self) -> String {
        match self.status {
            307 => "this server is a standby that redirects; use the active server's address".to_owned(),
            status => format!("{} returned HTTP {status}{}", self.path, error_suffix(&self.body)),
        }
    }
}

impl Vault {
    pub(crate) fn new(settings: &ProviderSettings) -> Result<Self, KeyError> {
        let settings = Settings::new(settings, SETTINGS)?;
        let (address, is_tls) =
            parse_url(settings.required("address")?).map_err(|reason| invalid("address", reason))?;
        let mount = url_path("mount", settings.optional("mount").unwrap_or(DEFAULT_MOUNT))?;
        let api_root = match settings.optional("namespace") {
            Some(namespace) => format!("/v1/{}", url_path("namespace", namespace)?),
            None => "/v1".to_owned(),
        };
        let key = url_path("key", settings.required("key")?)?;
        if key.contains('/') {
            return Err(invalid(
                "key",
                format!("{key:?} is a path; give only the key's name"),
            ));
        }
        Ok(Self {
            address,
            is_tls,
            outbound: parse_outbound(&settings, is_tls)?,
            token_file: settings.path("token_file")?,
            login: Login::new(&settings)?,
            api_root,
            mount,
            key,
        })
    }

    fn options(&self, token: Option<&Secret>) -> Result<Options, String> {
        let tls = self.outbound.tls(self.is_tls);
        Ok(Options {
            tls: tls.map_err(|error| format!("ca_file: {error}"))?,
            // Vault accepts its token as a bearer token.
            token: token.cloned().map_or(Token::None, Token::Key),
            ..Options::new(REQUEST_TIMEOUT)
        })
    }

    /// Sends a request for `ENGINE/endpoint/KEY` and a suffix, and returns the response's `data`. It is `null` if a
    /// secret that is read does not exist.
    pub(crate) fn send(&self, endpoint: &str, suffix: &str, body: Option<&Value>) -> Result<Value, String> {
        let path = format!("{}/{endpoint}/{}{suffix}", self.mount, self.key);
        let mut response = self.request(&path, body)?;
        match response.status {
            200 | 204 => Ok(response.body.get_mut("data").map(Value::take).unwrap_or_default()),
            404 if body.is_none() && error_suffix(&response.body).is_empty() => Ok(Value::Null),
            _ => Err(response.failure()),
        }
    }

    /// Repeats a request that a lagging standby (412) or a rate limit (429) refuses. Vault has not executed it then.
    fn exchange(&self, path: &str, body: Option<&Value>, token: Option<&Secret>) -> Result<Response, String> {
        let path = format!("{}/{path}", self.api_root);
        let text = body.map(Value::to_string);
        let request = text.as_deref().map_or(HttpRequest::Get, HttpRequest::Post);
        let options = self.options(token)?;
        let mut backoff = Backoff::start();
        loop {
            let response = http::send_through(
                self.outbound.proxy.as_ref(),
                &self.address,
                &path,
                request,
                &options,
            );
            let response = response.map_err(|error| match &self.outbound.proxy {
                Some(proxy) => format!("through the proxy {proxy}: {error}"),
                None => error.to_string(),
            })?;
            if !matches!(response.status, 412 | 429) || !backoff.wait() {
                return Ok(Response {
                    path,
                    status: response.status,
                    body: serde_json::from_slice(&response.body).unwrap_or_default(),
                });
            }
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

    fn probe(&self, keys: &[StoredKey]) -> Result<CredentialState, String> {
        let state = self.renew_credential()?;
        for key in keys {
            self.unwrap(&key.material)?;
        }
        Ok(state)
    }
}

fn parse_outbound(settings: &Settings<'_>, is_tls: bool) -> Result<Outbound, KeyError> {
    // With `none`, an environment variable can override a key file whose proxy is out of reach.
    let proxy = settings.optional("proxy").filter(|url| *url != "none");
    if proxy.is_some() && !is_tls {
        return Err(invalid("proxy", "applies only to an https:// address"));
    }
    let proxy = proxy.map(str::parse::<Proxy>).transpose();
    let ca_file = settings.optional("ca_file").map(|_| settings.path("ca_file"));
    let allow_tls12 = settings
        .optional("allow_tls12")
        .unwrap_or("false")
        .parse::<bool>();
    Ok(Outbound {
        proxy: proxy.map_err(|error| invalid("proxy", error.to_string()))?,
        ca_file: ca_file.transpose()?,
        allow_tls12: allow_tls12.map_err(|_| invalid("allow_tls12", "must be true or false"))?,
    })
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
