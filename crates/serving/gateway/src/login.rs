//! User login: passwords, second factors, passkeys and single sign-on.

mod factors;
mod issuers;
mod own;
mod passkeys;
mod past_sign_ons;
mod secrets;
mod sessions;
mod sign_on;
mod throttle;

pub use factors::{TotpEnrollment, factor_type};
pub(crate) use factors::{has_second_factor, remove_credentials};
pub use issuers::{IssuerSetting, SignOnProvider, SignOnSetting, stored_issuers};
pub use own::CredentialUpdate;
pub(crate) use own::not_a_person_error;
pub use passkeys::{OwnPasskey, PasskeyChallenge, PasskeyResponse};
pub(crate) use past_sign_ons::{NameRule, PastSignOns};
pub(crate) use sessions::own_access_only;
pub use sessions::{NewSession, PasswordLogin};
pub use sign_on::{SignedOnUser, challenge};
pub(crate) use sign_on::{service_account_of, sign_on_issuer};

use crate::caller::TokenClaims;
use crate::{AuthError, Enforcer, OutboundConfig, Users};
use access_state::{Access, Actor, ActorKind, Change, Credential, Key};
use issuers::Issuers;
use ledger::TimestampNs;
use login_methods::issuer::Identity;
use login_methods::local::{ClientTrust, Hasher, KnownDevice, PasswordCheck, RelyingParty, network_of};
use login_methods::{IdentityError, Seed};
use node::{Node, SubmitError, SystemClock};
use secrets::Secrets;
use serde::Serialize;
use serde::de::DeserializeOwned;
use std::collections::BTreeSet;
use std::net::IpAddr;
use std::num::NonZeroUsize;
use std::sync::Arc;
use std::thread::available_parallelism;
use std::time::Duration;
use throttle::LoginThrottle;

/// The operations with which people log in and manage their own credentials.
pub struct Logins {
    pub(crate) enforcer: Arc<Enforcer>,
    pub(crate) users: Users,
    pub(crate) past_sign_ons: PastSignOns,
}

/// The retry delay when all password hashing slots are in use.
const BUSY_RETRY_AFTER: Duration = Duration::from_secs(1);
/// The credential kind of a password.
const PASSWORD_KIND: &str = "password";
/// The note that distinguishes an invitation from a key with the same scope.
pub(crate) const INVITATION_NOTE: &str = "invitation";

pub(crate) fn is_invitation(key: &Key) -> bool {
    key.note == INVITATION_NOTE
        && key.session.is_none()
        && key.ends.is_some()
        && key.scope == Some(own_access_only())
}

/// A node's login state: password hasher, derived keys, throttling and identity providers.
pub(crate) struct LoginService {
    hasher: Hasher,
    secrets: Secrets,
    throttle: LoginThrottle,
    issuers: Issuers,
    dummy_totp: String,
    /// The origin that passkeys are bound to, or `None` if no public URL is configured.
    relying_party: Option<RelyingParty>,
}

/// A password login and the address that it comes from.
pub(crate) struct LoginAttempt {
    pub login: PasswordLogin,
    pub client_ip: IpAddr,
    /// The error to return to unknown devices, if that network is blocked.
    pub block_error: Option<AuthError>,
}

/// A user who has been authenticated.
pub(crate) struct AuthenticatedUser {
    pub person: Arc<Actor>,
    pub factors: BTreeSet<String>,
    /// When the user presented a second factor, in nanoseconds since the epoch.
    pub second_factor_at: Option<u64>,
    /// Whether an identity provider authenticated the user.
    pub is_signed_on: bool,
    /// Changes that must be committed before the session starts, such as marking a code as used.
    pub changes: Vec<Change>,
}

impl LoginService {
    pub(crate) fn new(node: &Node, relying_party: Option<RelyingParty>, outbound: OutboundConfig) -> Self {
        let half_of_cores = available_parallelism().map_or(1, |cores| cores.get() / 2);
        let secrets = Secrets::new(node.keys());
        Self {
            hasher: Hasher::new(NonZeroUsize::new(half_of_cores).unwrap_or(NonZeroUsize::MIN)),
            dummy_totp: factors::dummy_totp(&secrets),
            secrets,
            throttle: LoginThrottle::default(),
            issuers: Issuers::new(outbound),
            relying_party,
        }
    }

    /// Verifies a password login. Blocks the thread for tens of milliseconds, whether or not the user exists.
    pub(crate) fn verify_login(
        &self,
        access: &Access,
        attempt: &LoginAttempt,
        now: TimestampNs,
    ) -> Result<AuthenticatedUser, AuthError> {
        let person = access
            .actor_by_name(&attempt.login.name)
            .filter(|it| can_log_in(it));
        let known_person = person.map(|it| &**it);
        let used_factor = self
            .verify_passkey_factor(known_person, attempt, now)
            .or_else(|| {
                self.verify_code(
                    known_person,
                    &attempt.login.name,
                    attempt.login.code.as_deref(),
                    now,
                )
            });
        let network = network_of(attempt.client_ip);
        let device = attempt.login.device_token.as_deref().and_then(|token| {
            KnownDevice::from_token(token, &attempt.login.name, now, |key| {
                self.secrets
                    .mac_key_of(key)
                    .filter(|_| self.secrets.is_trusted(key))
            })
        });
        let trusts_code = attempt.login.code.is_some()
            && self
                .throttle
                .trusts_code(access, &attempt.login.name, used_factor.is_some(), now);
        let trust = match (&device, &used_factor) {
            (Some(device), _) => ClientTrust::KnownDevice(&device.id),
            // Recovery codes and passkey signatures cannot be brute-forced.
            (None, Some(used_factor)) if trusts_code || !used_factor.can_be_guessed() => {
                ClientTrust::ValidSecondFactor
            }
            (None, _) => ClientTrust::Unknown(&network),
        };
        if let (ClientTrust::Unknown(_), Some(block_error)) = (trust, &attempt.block_error) {
            return Err(block_error.clone());
        }
        let password_check = self.check_password(access, attempt, trust, person, now)?;
        let needs_factor = person.is_some_and(|it| factors::has_second_factor(it));
        let person = match person {
            Some(person)
                if password_check != PasswordCheck::Wrong && (used_factor.is_some() || !needs_factor) =>
            {
                person
            }
            _ => {
                tracing::warn!(%network, "IDN-0008: login failed");
                return Err(AuthError::LoginRefused);
            }
        };
        self.throttle.record_admitted_success(&attempt.login.name, trust);
        let mut changes = Vec::new();
        if password_check == PasswordCheck::CorrectNeedsRehash {
            changes.push(self.password_change(person, &attempt.login.password)?);
        }
        let mut factors = BTreeSet::from([PASSWORD_KIND.to_owned()]);
        let second_factor_at = used_factor.is_some().then_some(now.0);
        if let Some(used_factor) = used_factor {
            factors.insert(factor_type(&used_factor.kind).to_owned());
            changes.push(set_credential(
                person,
                &used_factor.kind,
                Some(used_factor.updated_credential),
            ));
        }
        Ok(AuthenticatedUser {
            person: person.clone(),
            factors,
            second_factor_at,
            is_signed_on: false,
            changes: with_expected_revision(changes, person.revision),
        })
    }

    fn check_password(
        &self,
        access: &Access,
        attempt: &LoginAttempt,
        trust: ClientTrust<'_>,
        person: Option<&Arc<Actor>>,
        now: TimestampNs,
    ) -> Result<PasswordCheck, AuthError> {
        self.throttle
            .admit(access, &attempt.login.name, trust, now)
            .map_err(|until| AuthError::TooManyLogins {
                retry_after: Duration::from_nanos(until.0.saturating_sub(now.0)),
            })?;
        let stored = person.and_then(|person| self.password_hash(person));
        let password_check = self.hasher.check(&attempt.login.password, stored.as_deref());
        password_check.map_err(|error| {
            self.throttle.cancel_attempt(&attempt.login.name, trust);
            to_client_error(&error)
        })
    }

    /// A hash from earlier rules is not encrypted. The hasher rejects any other value that does not decrypt.
    fn password_hash(&self, person: &Actor) -> Option<String> {
        let stored = &person.credentials.get(PASSWORD_KIND)?.value;
        let decrypted = self.secrets.decrypt(&password_purpose(person), stored);
        Some(decrypted.unwrap_or_else(|| stored.clone()))
    }

    /// The change that sets a new password. Does not check its strength.
    pub(crate) fn password_change(&self, person: &Actor, password: &str) -> Result<Change, AuthError> {
        let hash = self.hasher.hash(password, &Seed::random());
        let hash = hash.map_err(|error| to_client_error(&error))?;
        // Exports and proofs show the journal's entries to people who have no data key.
        let value = self.secrets.encrypt(&password_purpose(person), &hash);
        let credential = Credential {
            value,
            proves_alone: true,
        };
        Ok(set_credential(person, PASSWORD_KIND, Some(credential)))
    }

    /// A token for this device to store, so that other clients' failed logins do not throttle it.
    pub(crate) fn device_token(&self, person: &Actor, now: TimestampNs) -> String {
        KnownDevice::issue_token(&person.name, &self.secrets.mac_key(), &Seed::random(), now)
    }

    /// Encrypts and authenticates a value that a browser or command-line client holds for the server.
    pub(crate) fn encrypt(&self, purpose: &str, value: &impl Serialize) -> String {
        let text = serde_json::to_string(value).expect("strings and numbers serialize");
        self.secrets.encrypt(purpose, &text)
    }

    /// Decrypts a value that a client presents. A retired data key is not accepted.
    pub(crate) fn decrypt<T: DeserializeOwned>(&self, purpose: &str, encrypted: &str) -> Option<T> {
        serde_json::from_str(&self.secrets.decrypt_presented(purpose, encrypted)?).ok()
    }

    /// Decrypts a value from the replicated state, under any data key.
    fn decrypt_stored<T: DeserializeOwned>(&self, purpose: &str, encrypted: &str) -> Option<T> {
        serde_json::from_str(&self.secrets.decrypt(purpose, encrypted)?).ok()
    }

    /// Encrypts an issuer's client secret for storage.
    pub(crate) fn encrypt_client_secret(&self, issuer: &str, secret: &str) -> String {
        self.secrets
            .encrypt(&issuers::client_secret_purpose(issuer), secret)
    }

    /// Validates an issuer's settings. No two issuers may have the same URL.
    pub(crate) fn check_issuer(
        &self,
        access: &Access,
        name: &str,
        setting: &IssuerSetting,
    ) -> Result<(), IdentityError> {
        setting.build_clients(name, &self.secrets, &OutboundConfig::default())?;
        let mut others = stored_issuers(access).filter(|(other, _)| *other != name);
        match others.find(|(_, text)| IssuerSetting::has_url(text, &setting.issuer.url)) {
            Some((other, _)) => Err(IdentityError::InvalidSetting {
                field: "url",
                reason: format!("is already used by the issuer {other}"),
            }),
            None => Ok(()),
        }
    }

    /// The identity provider with this name, if it supports single sign-on.
    pub(crate) fn provider(&self, access: &Access, name: &str) -> Option<Arc<SignOnProvider>> {
        self.issuers.provider(access, &self.secrets, name)
    }

    /// Verifies a bearer token. A token that was verified before costs one lookup; otherwise this may wait
    /// for its issuer.
    pub(crate) async fn verify_token(
        self: &Arc<Self>,
        access: Arc<Access>,
        token: &str,
    ) -> Result<TokenClaims, AuthError> {
        let now = SystemClock::wall_clock_now();
        if self.issuers.claim_refresh(now) {
            // No request waits for an issuer that it does not need.
            let (logins, access) = (self.clone(), access.clone());
            drop(tokio::task::spawn_blocking(move || {
                logins.issuers.refresh(&access, &logins.secrets, now);
            }));
        }
        let identity: Arc<Identity> = match self.issuers.cached_identity(&access, &self.secrets, token, now) {
            Some(identity) => identity,
            None => {
                let (logins, access, token) = (self.clone(), access.clone(), token.to_owned());
                let verification = tokio::task::spawn_blocking(move || {
                    logins.issuers.identify(&access, &logins.secrets, &token, now)
                });
                verification
                    .await
                    .map_err(|_| AuthError::Internal)?
                    .map_err(|error| to_client_error(&error))?
            }
        };
        Ok(TokenClaims {
            issuer_url: identity.issuer.clone(),
            subject: identity.subject.clone(),
            audiences: identity.audiences.clone(),
            name: identity.name.clone(),
            name_rule: IssuerSetting::find_by_url(&access, &identity.issuer)
                .as_ref()
                .map(NameRule::from_setting),
            ends: identity.expires_at.0,
        })
    }
}

fn password_purpose(person: &Actor) -> String {
    format!("password of {}", person.name)
}

/// Whether the user may log in at all.
fn can_log_in(actor: &Actor) -> bool {
    actor.kind == ActorKind::Person && !actor.is_disabled
}

pub(crate) fn has_password(person: &Actor) -> bool {
    person.credentials.contains_key(PASSWORD_KIND)
}

/// The change that replaces or removes one of a user's credentials.
fn set_credential(person: &Actor, kind: &str, credential: Option<Credential>) -> Change {
    Change::SetCredential {
        name: person.name.clone(),
        revision: None,
        kind: kind.to_owned(),
        credential,
    }
}

/// Makes the first change conditional on the user revision that was checked, so that concurrent requests
/// cannot use one code twice.
pub(crate) fn with_expected_revision(mut changes: Vec<Change>, expected: u64) -> Vec<Change> {
    if let Some(Change::SetCredential { revision, .. }) = changes.first_mut() {
        *revision = Some(expected);
    }
    changes
}

/// Logs an identity error and converts it to the less detailed error that the client sees.
pub(crate) fn to_client_error(error: &IdentityError) -> AuthError {
    tracing::warn!(%error, "login failed");
    match error {
        IdentityError::Busy => SubmitError::Overloaded {
            retry_after: BUSY_RETRY_AFTER,
        }
        .into(),
        IdentityError::IssuerRequest { .. } => SubmitError::Unavailable {
            retry_after: BUSY_RETRY_AFTER,
        }
        .into(),
        IdentityError::Stored(_) => AuthError::Internal,
        _ => AuthError::Unauthenticated("the identity provider's token was not accepted; see the node's log"),
    }
}
