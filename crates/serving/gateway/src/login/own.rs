//! Lets users manage their own password, authenticator app and passkeys.
//!
//! Changing them needs more than an open session: the current password, a login within the last ten minutes,
//! or an invitation.

use super::factors::{TotpEnrollment, WRONG_CODE, remove_credentials};
use super::passkeys::{OwnPasskey, PASSKEY_FACTOR, has_primary_credential, remove_passkey};
use super::sessions::own_access_only;
use super::{
    AuthenticatedUser, LoginAttempt, NewSession, PASSWORD_KIND, PasskeyChallenge, PasskeyResponse,
    PasswordLogin, factors, has_password, is_invitation, sign_on_issuer, with_expected_revision,
};
use crate::authorizer::{SECOND_NS, current_user};
use crate::users::revoke;
use crate::{AuthError, Logins, Request};
use access_state::{Access, Actor, ActorKind, Change, ChangeResult, Key};
use login_methods::local::find_weakness;
use node::SystemClock;
use std::collections::BTreeSet;
use std::sync::Arc;

/// How long after a login its session may change credentials.
const RECENT_LOGIN_NS: u64 = 10 * 60 * SECOND_NS;

/// A new password, a new authenticator app, or both.
pub struct CredentialUpdate {
    pub password: Option<String>,
    pub current_password: Option<String>,
    pub current_code: Option<String>,
    /// A passkey in place of the current code.
    pub passkey: Option<PasskeyResponse>,
    /// The enrollment state that [`Gateway::begin_totp_enrollment`] returned.
    pub totp_enrollment: Option<String>,
    /// A code from the new app.
    pub code: Option<String>,
}

impl Logins {
    /// The caller, if they may use this operation on their own account.
    pub(super) fn calling_user(&self, request: Request<'_>) -> Result<Arc<Actor>, AuthError> {
        self.admit(request.caller, request.action)?;
        Ok(
            current_user(&self.node.access(), request.caller, SystemClock::wall_clock_now())?
                .actor
                .clone(),
        )
    }

    fn calling_person(&self, request: Request<'_>) -> Result<Arc<Actor>, AuthError> {
        let user = self.calling_user(request)?;
        match user.kind {
            ActorKind::Person => Ok(user),
            ActorKind::Program => Err(not_a_person_error()),
        }
    }

    /// Like [`Self::calling_person`], but rejects single sign-on sessions, because a local credential would
    /// outlive the account at the identity provider.
    fn calling_local_person(&self, request: Request<'_>) -> Result<Arc<Actor>, AuthError> {
        let person = self.calling_person(request)?;
        match request.caller.key().and_then(|key| sign_on_issuer(key)) {
            None => Ok(person),
            Some(_) => Err(AuthError::access_change_rejected(
                "you log in through your identity provider, so you cannot have a password or a passkey here",
            )),
        }
    }

    /// Generates a secret for an authenticator app. It takes effect once [`Gateway::set_own_login`] receives
    /// a valid code.
    pub fn begin_totp_enrollment(&self, request: Request<'_>) -> Result<TotpEnrollment, AuthError> {
        Ok(self
            .login_service
            .begin_totp(&*self.calling_person(request)?, SystemClock::wall_clock_now()))
    }

    /// Sets a password, an app or both, and replaces all of the person's sessions with a new one.
    pub async fn set_own_login(
        &self,
        request: Request<'_>,
        update: CredentialUpdate,
    ) -> Result<NewSession, AuthError> {
        let person = self.calling_local_person(request)?;
        let is_reset = is_credential_reset(request, &person)?;
        if update.password.is_none() && (is_reset || update.totp_enrollment.is_none()) {
            return Err(AuthError::invalid_field("/password", "is missing"));
        }
        let mut authenticated = match is_reset {
            true => without_credentials(&person),
            false if has_password(&person) => self.reauthenticate(request, &update, &person).await?,
            false => require_recent_login(request, &person)?,
        };
        if let Some(password) = update.password {
            if let Some(weakness) = find_weakness(&password, &[&person.name, "shanraq"]) {
                return Err(AuthError::invalid_field("/password", weakness.to_string()));
            }
            let owner = person.clone();
            authenticated.changes.push(
                self.run_blocking(move |logins, _, _| logins.password_change(&owner, &password))
                    .await?,
            );
            authenticated.factors.insert(PASSWORD_KIND.to_owned());
        }
        let mut recovery_codes = Vec::new();
        if let Some(enrollment) = update.totp_enrollment {
            let code = update.code.ok_or_else(|| {
                AuthError::invalid_field("/code", "is missing: enter your app's current code")
            })?;
            let now = SystemClock::wall_clock_now();
            let invalid = |detail| {
                AuthError::invalid_field(if detail == WRONG_CODE { "/code" } else { "/factor" }, detail)
            };
            let new_factor = self
                .login_service
                .finish_totp(&person, &enrollment, &code, now)
                .map_err(invalid)?;
            authenticated.changes.extend(new_factor.changes);
            authenticated.factors.insert("totp".to_owned());
            authenticated.second_factor_at = Some(now.0);
            recovery_codes = new_factor.recovery_codes;
        }
        let revocations = revoke_other_sessions(&self.node.access(), &person, None);
        self.replace_session(request, authenticated, revocations, recovery_codes)
            .await
    }

    async fn reauthenticate(
        &self,
        request: Request<'_>,
        update: &CredentialUpdate,
        person: &Actor,
    ) -> Result<AuthenticatedUser, AuthError> {
        let password = update.current_password.clone();
        let attempt = LoginAttempt {
            login: PasswordLogin {
                name: person.name.clone(),
                password: password
                    .ok_or_else(|| AuthError::invalid_field("/current_password", "is missing"))?,
                code: update.current_code.clone(),
                passkey: update.passkey.clone(),
                device_token: None,
            },
            client_ip: request.caller.client_ip,
            block_error: None,
        };
        self.run_blocking(move |logins, access, now| logins.verify_login(access, &attempt, now))
            .await
    }

    async fn replace_session(
        &self,
        request: Request<'_>,
        mut authenticated: AuthenticatedUser,
        revocations: Vec<Change>,
        recovery_codes: Vec<String>,
    ) -> Result<NewSession, AuthError> {
        authenticated.changes = with_expected_revision(authenticated.changes, authenticated.person.revision);
        authenticated.changes.extend(revocations);
        let session = self.open_session(request, authenticated).await?;
        Ok(NewSession {
            recovery_codes,
            ..session.ok_or_else(|| AuthError::access_change_rejected(ChangeResult::Stale))?
        })
    }

    /// The challenge for a login: for any passkey, or for one of the named person's passkeys as a second
    /// factor.
    pub fn begin_passkey_login(&self, name: Option<&str>) -> Result<PasskeyChallenge, AuthError> {
        self.login_service
            .login_challenge(&self.node.access(), name, SystemClock::wall_clock_now())
    }

    pub fn own_passkeys(&self, request: Request<'_>) -> Result<Vec<OwnPasskey>, AuthError> {
        Ok(self.login_service.passkeys(&*self.calling_person(request)?))
    }

    /// The challenge with which a device creates a passkey.
    pub fn begin_own_passkey(&self, request: Request<'_>) -> Result<PasskeyChallenge, AuthError> {
        let person = self.calling_local_person(request)?;
        let is_reset = is_credential_reset(request, &person)?;
        if !is_reset {
            require_recent_login(request, &person)?;
        }
        self.login_service
            .begin_passkey(&person, is_reset, SystemClock::wall_clock_now())
    }

    /// Stores a new passkey, and replaces the caller's session with one that has presented it.
    pub async fn create_own_passkey(
        &self,
        request: Request<'_>,
        response: PasskeyResponse,
        name: String,
    ) -> Result<NewSession, AuthError> {
        let person = self.calling_local_person(request)?;
        let is_reset = is_credential_reset(request, &person)?;
        let mut authenticated = match is_reset {
            true => without_credentials(&person),
            false => require_recent_login(request, &person)?,
        };
        let owner = person.clone();
        let registered = self.run_blocking(move |logins, _, now| {
            Ok((logins.finish_passkey(&owner, &response, name, now)?, now))
        });
        let (registered, now) = registered.await?;
        if is_reset && !registered.proves_alone {
            return Err(AuthError::access_change_rejected(
                "this device does not verify its user, so set a password first",
            ));
        }
        authenticated.changes.push(registered.change);
        authenticated.factors.insert(PASSKEY_FACTOR.to_owned());
        authenticated.second_factor_at = Some(now.0);
        let mut recovery_codes = Vec::new();
        if let Some(codes) = self
            .login_service
            .first_recovery_codes(&person)
            .filter(|_| !is_reset)
        {
            authenticated.changes.extend(codes.changes);
            recovery_codes = codes.recovery_codes;
        }
        let revocations = match is_reset {
            true => revoke_other_sessions(&self.node.access(), &person, None),
            false => request.caller.key().map(revoke).into_iter().collect(),
        };
        self.replace_session(request, authenticated, revocations, recovery_codes)
            .await
    }

    /// Removes a passkey, and revokes the person's other sessions.
    pub async fn remove_own_passkey(&self, request: Request<'_>, id: &str) -> Result<(), AuthError> {
        let person = self.calling_person(request)?;
        let passkeys = self.login_service.passkeys(&person);
        let removed = passkeys
            .iter()
            .find(|passkey| passkey.id() == id)
            .ok_or(AuthError::NotFound("passkey"))?;
        require_recent_login(request, &person)?;
        let has_another = passkeys
            .iter()
            .any(|passkey| passkey.proves_alone() && passkey.id() != id);
        if !has_password(&person) && !has_another {
            return Err(AuthError::access_change_rejected(
                "you would no longer be able to log in; add another passkey or set a password first",
            ));
        }
        let mut changes = with_expected_revision(vec![remove_passkey(&person, removed)], person.revision);
        changes.extend(revoke_other_sessions(
            &self.node.access(),
            &person,
            request.caller.key(),
        ));
        self.users
            .apply_changes_or_fail(request, person.number, changes)
            .await
    }
}

pub(crate) fn not_a_person_error() -> AuthError {
    AuthError::access_change_rejected("only people can log in; service accounts use keys")
}

/// Whether the user sets up credentials from scratch, without presenting existing ones. That needs an
/// invitation, or a key that is as powerful as the resulting login.
fn is_credential_reset(request: Request<'_>, person: &Actor) -> Result<bool, AuthError> {
    match request.caller.key() {
        Some(key) if is_invitation(key) => Ok(true),
        _ if has_primary_credential(person) => Ok(false),
        Some(key) if key.scope.is_none() && key.ends.is_none() => Ok(true),
        _ => Err(AuthError::Forbidden(
            "a key with a scope or an expiry cannot set up a login; ask for an invitation",
        )),
    }
}

fn without_credentials(person: &Arc<Actor>) -> AuthenticatedUser {
    AuthenticatedUser {
        changes: remove_credentials(person, |kind| !access_state::is_link_kind(kind)),
        factors: BTreeSet::new(),
        second_factor_at: None,
        is_signed_on: false,
        person: person.clone(),
    }
}

/// The caller's authentication from their login, if that was recent and included their second factor.
fn require_recent_login(request: Request<'_>, person: &Arc<Actor>) -> Result<AuthenticatedUser, AuthError> {
    let now = SystemClock::wall_clock_now().0;
    let recent_key = request
        .caller
        .key()
        .filter(|key| now.saturating_sub(key.made) <= RECENT_LOGIN_NS);
    let session = recent_key.and_then(|key| key.session.as_ref());
    let session =
        session.filter(|session| session.second_factor.is_some() || !factors::has_second_factor(person));
    let session = session.ok_or_else(|| {
        AuthError::access_change_rejected(
            "this needs a login with all your factors in the last 10 minutes: log in again",
        )
    })?;
    Ok(AuthenticatedUser {
        person: person.clone(),
        factors: session.factors.clone(),
        second_factor_at: session.second_factor,
        is_signed_on: false,
        changes: Vec::new(),
    })
}

/// Revokes the person's sessions and invitations, except one.
fn revoke_other_sessions(access: &Access, person: &Actor, except: Option<&Arc<Key>>) -> Vec<Change> {
    let others = access
        .keys_of(person)
        .filter(|key| except.is_none_or(|except| except.id != key.id));
    let logins = others.filter(|key| key.session.is_some() || key.scope == Some(own_access_only()));
    logins.map(revoke).collect()
}
