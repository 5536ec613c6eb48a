//! Authenticates requests to Vault: with the token in a file, or with one from an AppRole or Kubernetes login.

use super::{Response, Vault, url_path};
use crate::backoff::Backoff;
use crate::settings::{Settings, invalid, read_secret};
use account_keys::CredentialState;
use connect::Secret;
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::sync::{Mutex, PoisonError};
use std::time::{Duration, Instant};
use storage::KeyError;

/// How long a standby may deny a new token because it has not received it yet.
const TOKEN_REPLICATION_TIME: Duration = Duration::from_secs(2);
/// By default, five failed logins lock an AppRole for every host, and Vault forgets failures after 15 minutes.
const REJECTED_SECRET_PAUSE: Duration = Duration::from_mins(16);
const EXPIRY_WARNING_SECONDS_MAX: u64 = 7 * 24 * 3_600;

#[derive(Clone, Copy, PartialEq, Eq)]
enum Method {
    AppRole,
    Kubernetes,
}

/// How the secret in `token_file` is exchanged for a token.
pub(super) struct Login {
    method: Method,
    path: String,
    role: String,
    /// Held while a request logs in.
    in_progress: Mutex<()>,
}

impl Login {
    /// Returns `None` if the file holds a Vault token.
    pub(super) fn new(settings: &Settings<'_>) -> Result<Option<Self>, KeyError> {
        let name = settings.optional("auth").unwrap_or("token");
        let mount = settings.optional("auth_mount");
        let method = match name {
            "approle" => Method::AppRole,
            "kubernetes" => Method::Kubernetes,
            "token" if mount.is_none() && settings.optional("role").is_none() => return Ok(None),
            "token" => {
                return Err(invalid(
                    "auth",
                    "must be approle or kubernetes if role or auth_mount is set",
                ));
            }
            _ => {
                return Err(invalid(
                    "auth",
                    format!("{name:?} is not one of token, approle and kubernetes"),
                ));
            }
        };
        Ok(Some(Self {
            method,
            path: format!("auth/{}/login", url_path("auth_mount", mount.unwrap_or(name))?),
            role: settings.required("role")?.to_owned(),
            in_progress: Mutex::default(),
        }))
    }
}

#[derive(Clone)]
struct IssuedToken {
    secret: Secret,
    at: Instant,
}

#[derive(Clone)]
struct Rejection {
    secret: Secret,
    reason: String,
    at: Instant,
}

/// What the process remembers of a login. It outlives the clients, which are opened for single operations.
#[derive(Default)]
struct Session {
    token: Option<IssuedToken>,
    rejection: Option<Rejection>,
}

impl Vault {
    fn with_session<T>(&self, login: &Login, access: impl FnOnce(&mut Session) -> T) -> T {
        static SESSIONS: Mutex<BTreeMap<String, Session>> = Mutex::new(BTreeMap::new());
        let file = self.token_file.display();
        let id = format!(
            "{}{}/{} {} {file}",
            self.address, self.api_root, login.path, login.role
        );
        let mut sessions = SESSIONS.lock().unwrap_or_else(PoisonError::into_inner);
        access(sessions.entry(id).or_default())
    }

    fn read_credential(&self) -> Result<Secret, String> {
        read_secret("token_file", &self.token_file).map(|secret| Secret::new(secret.reveal().trim()))
    }

    fn log_in(&self, login: &Login) -> Result<IssuedToken, String> {
        let secret = self.read_credential()?;
        if let Some(rejection) = self.with_session(login, |session| session.rejection.clone())
            && rejection.secret.reveal() == secret.reveal()
            && rejection.at.elapsed() < REJECTED_SECRET_PAUSE
        {
            return Err(rejection.reason);
        }
        let body = match login.method {
            Method::AppRole => json!({ "role_id": login.role, "secret_id": secret.reveal() }),
            Method::Kubernetes => json!({ "role": login.role, "jwt": secret.reveal() }),
        };
        let response = self.exchange(&login.path, Some(&body), None)?;
        let at = Instant::now();
        let Some(token) = response.body["auth"]["client_token"].as_str() else {
            let reason = response.failure().replace(secret.reveal(), "(redacted)");
            if login.method == Method::AppRole && response.status == 400 {
                let rejection = Rejection {
                    secret,
                    reason: reason.clone(),
                    at,
                };
                self.with_session(login, |session| session.rejection = Some(rejection));
            }
            return Err(reason);
        };
        let token = IssuedToken {
            secret: Secret::new(token),
            at,
        };
        if let Some(previous) = self.with_session(login, |session| session.token.replace(token.clone())) {
            // Leases would pile up in Vault otherwise. A token that cannot be revoked expires by itself.
            let _ = self.exchange("auth/token/revoke-self", Some(&json!({})), Some(&previous.secret));
        }
        Ok(token)
    }

    /// Logs in, unless another request just has. Concurrent logins would revoke each other's tokens, or lock the AppRole.
    fn replace_token(&self, login: &Login, denied: Option<&IssuedToken>) -> Result<IssuedToken, String> {
        let _guard = login.in_progress.lock().unwrap_or_else(PoisonError::into_inner);
        match self.with_session(login, |session| session.token.clone()) {
            Some(token) if denied.is_none_or(|denied| denied.at != token.at) => Ok(token),
            _ => self.log_in(login),
        }
    }

    /// Sends a request with a token. If Vault denies the token of an earlier login, it logs in again, once.
    pub(super) fn request(&self, path: &str, body: Option<&Value>) -> Result<Response, String> {
        let Some(login) = &self.login else {
            return self.exchange(path, body, Some(&self.read_credential()?));
        };
        let mut backoff = Backoff::start();
        let mut may_log_in_again = true;
        loop {
            let token = match self.with_session(login, |session| session.token.clone()) {
                Some(token) => token,
                None => self.replace_token(login, None)?,
            };
            let response = self.exchange(path, body, Some(&token.secret))?;
            let is_new = token.at.elapsed() < TOKEN_REPLICATION_TIME;
            let should_retry = response.status == 403 && (is_new || may_log_in_again);
            if !should_retry || !backoff.wait() {
                return Ok(response);
            }
            if !is_new {
                may_log_in_again = false;
                self.replace_token(login, Some(&token))?;
            }
        }
    }

    /// Renews the file's token, or logs in as a starting process would.
    pub(crate) fn renew_credential(&self) -> Result<CredentialState, String> {
        if let Some(login) = &self.login {
            return self.log_in(login).map(|_| CredentialState::Lasting);
        }
        // A working token may be denied both requests, so only its use shows whether it is valid.
        self.request("auth/token/renew-self", Some(&json!({})))?;
        let lookup = self.request("auth/token/lookup-self", None)?;
        let token = &lookup.body["data"];
        // Both are 0 for a token that never expires.
        match (token["ttl"].as_u64(), token["creation_ttl"].as_u64()) {
            (Some(left), Some(initial)) if left < (initial / 4).min(EXPIRY_WARNING_SECONDS_MAX) => {
                Ok(CredentialState::Expiring)
            }
            _ => Ok(CredentialState::Lasting),
        }
    }
}
