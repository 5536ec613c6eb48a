//! Logging in and out, and a user's own keys.

use super::{AuthenticatedUser, LoginAttempt, LoginService, PasskeyResponse};
use crate::authorizer::{SECOND_NS, needs_second_factor};
use crate::{AuthError, Logins, Permission, Request};
use access_state::{Access, Change, ChangeResult, Key, Session};
use ledger::TimestampNs;
use login_methods::local::network_of;
use node::{Preconditions, SubmitError, SystemClock};
use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

/// A working day.
const SESSION_LIFETIME_NS: u64 = 12 * 3_600 * SECOND_NS;
/// How many times a login is attempted when it conflicts with a concurrent change to the user.
const LOGIN_ATTEMPTS_MAX: usize = 3;
const RETRY_AFTER: Duration = Duration::from_secs(1);

/// A login with a password.
pub struct PasswordLogin {
    pub name: String,
    pub password: String,
    /// A one-time code or a recovery code.
    pub code: Option<String>,
    /// A passkey in place of the code.
    pub passkey: Option<PasskeyResponse>,
    /// The token that this device got at an earlier login.
    pub device_token: Option<String>,
}

/// A session, with the secrets that are shown only once.
pub struct NewSession {
    pub id: String,
    pub key: String,
    /// In nanoseconds since the epoch.
    pub expires_at_ns: u64,
    pub lifetime_s: u64,
    /// Set if the user must still set up a second factor.
    pub scope: Option<BTreeSet<String>>,
    pub device_token: String,
    pub recovery_codes: Vec<String>,
}

/// The scope of an invitation, and of a session that may only set up a second factor.
pub(crate) fn own_access_only() -> BTreeSet<String> {
    BTreeSet::from([Permission::OwnAccess.name().to_owned()])
}

impl Logins {
    pub async fn log_in(&self, request: Request<'_>, login: PasswordLogin) -> Result<NewSession, AuthError> {
        let network = request.caller.client_ip;
        request.note_user(&self.node.access(), &login.name);
        let attempt = Arc::new(LoginAttempt {
            login,
            client_ip: network,
            block_error: self.check_may_log_in(network).err(),
        });
        self.log_in_with_verifier(request, move |logins, access, now| {
            logins.verify_login(access, &attempt, now)
        })
        .await
    }

    pub async fn log_in_with_passkey(
        &self,
        request: Request<'_>,
        response: PasskeyResponse,
    ) -> Result<NewSession, AuthError> {
        let network = request.caller.client_ip;
        let block_error = self.check_may_log_in(network).err();
        let verify = move |logins: &LoginService, access: &Access, now| {
            logins.verify_passkey_login(access, &response, network, block_error.as_ref(), now)
        };
        self.log_in_with_verifier(request, verify).await
    }

    async fn log_in_with_verifier(
        &self,
        request: Request<'_>,
        verify: impl Fn(&LoginService, &Access, TimestampNs) -> Result<AuthenticatedUser, AuthError>
        + Clone
        + Send
        + 'static,
    ) -> Result<NewSession, AuthError> {
        let (detector, network) = (&self.abuse.detector, request.caller.client_ip);
        for _ in 0..LOGIN_ATTEMPTS_MAX {
            let authenticated = self.run_blocking(verify.clone()).await;
            if matches!(authenticated, Err(AuthError::LoginRefused)) {
                detector.record_failed_login(network);
            }
            if let Some(session) = self.open_session(request, authenticated?).await? {
                detector.record_successful_login(network);
                return Ok(session);
            }
        }
        Err(SubmitError::Overloaded {
            retry_after: RETRY_AFTER,
        }
        .into())
    }

    /// Runs slow work, such as hashing a password or calling an issuer, on a thread that may block.
    pub(crate) async fn run_blocking<T: Send + 'static>(
        &self,
        work: impl FnOnce(&LoginService, &Access, TimestampNs) -> Result<T, AuthError> + Send + 'static,
    ) -> Result<T, AuthError> {
        let (logins, access) = (self.login_service.clone(), self.node.access());
        let task = tokio::task::spawn_blocking(move || work(&logins, &access, SystemClock::wall_clock_now()));
        task.await.map_err(|_| AuthError::Internal)?
    }

    /// Stores a session for a person who has been authenticated. `None` if the user was changed meanwhile.
    pub(super) async fn open_session(
        &self,
        request: Request<'_>,
        authenticated: AuthenticatedUser,
    ) -> Result<Option<NewSession>, AuthError> {
        let (person, now) = (authenticated.person, SystemClock::wall_clock_now());
        let is_full_session = authenticated.is_signed_on
            || authenticated.second_factor_at.is_some()
            || !needs_second_factor(&person);
        let (key, key_text) = self.generate_key();
        let session = NewSession {
            id: key.id.clone(),
            key: key_text,
            expires_at_ns: now.0 + SESSION_LIFETIME_NS,
            lifetime_s: SESSION_LIFETIME_NS / SECOND_NS,
            scope: (!is_full_session).then(own_access_only),
            device_token: self.login_service.device_token(&person, now),
            recovery_codes: Vec::new(),
        };
        let key = Key {
            ends: Some(session.expires_at_ns),
            scope: session.scope.clone(),
            note: "login".to_owned(),
            session: Some(Session {
                factors: authenticated.factors,
                second_factor: authenticated.second_factor_at,
                network: network_of(request.caller.client_ip),
            }),
            ..key
        };
        let mut changes = authenticated.changes;
        changes.push(Change::AddKey {
            name: person.name.clone(),
            key,
        });
        match self
            .users
            .apply_changes(request, person.number, changes, Preconditions::default())
            .await?
        {
            ChangeResult::Done => {
                request.note_login(person.number, &session.id);
                Ok(Some(session))
            }
            ChangeResult::Stale => Ok(None),
            rejection => Err(AuthError::access_change_rejected(rejection)),
        }
    }

    /// Revokes the session that the request came with.
    pub async fn log_out(&self, request: Request<'_>) -> Result<(), AuthError> {
        let session = request.caller.key().filter(|key| key.session.is_some());
        let session = session.ok_or_else(|| {
            AuthError::access_change_rejected(
                "the request came with a key or a certificate, not with a session",
            )
        })?;
        self.revoke_own_key(request, session.id.clone(), 0).await
    }

    /// Revokes one of the caller's keys or sessions at the given time, or immediately if `at_ns` is 0.
    pub async fn revoke_own_key(
        &self,
        request: Request<'_>,
        id: String,
        at_ns: u64,
    ) -> Result<(), AuthError> {
        let user = self.calling_user(request)?;
        if self
            .node
            .access()
            .key(&id)
            .is_none_or(|key| key.actor != user.number)
        {
            return Err(AuthError::NotFound("key"));
        }
        self.users
            .apply_changes_or_fail(request, user.number, vec![Change::EndKey { id, at: at_ns }])
            .await
    }
}
