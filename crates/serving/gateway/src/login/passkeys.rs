//! Passkeys of local users: their stored form, WebAuthn challenges, and verification of responses.

use super::factors::UsedFactor;
use super::{
    AuthenticatedUser, LoginAttempt, LoginService, PASSWORD_KIND, can_log_in, set_credential,
    with_expected_revision,
};
use crate::AuthError;
use access_state::{Access, Actor, Change, Credential};
use aws_lc_rs::digest::{SHA256, digest};
use aws_lc_rs::rand;
use data_encoding::{BASE64URL_NOPAD, HEXLOWER};
use ledger::{ActorId, TimestampNs};
use login_methods::local::{
    ClientTrust, Passkey, PasskeyError, PasskeyUser, PendingPasskey, RelyingParty, network_of,
};
use login_methods::{IdentityError, Seed};
use serde::{Deserialize, Serialize};
use serde_json::Value;
use std::collections::BTreeSet;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

/// The prefix of passkey credential kinds. The rest of the kind identifies the passkey.
const KIND_PREFIX: &str = "passkey.";
/// The factor name recorded in a session.
pub(crate) const PASSKEY_FACTOR: &str = "passkey";
/// More passkeys than any user has devices.
const PASSKEYS_MAX: usize = 16;
/// The maximum length of a user handle (Web Authentication, section 5.4.3).
const HANDLE_BYTES_MAX: usize = 64;
/// The encryption purpose of a login challenge.
const LOGIN_PURPOSE: &str = "question to a passkey";

/// The stored form of a passkey, before encryption.
#[derive(Serialize, Deserialize)]
struct StoredPasskey {
    passkey: String,
    /// The user handle that the device returns to identify the owner. All of a user's passkeys share it.
    handle: String,
    /// The display name chosen by the owner.
    name: String,
    /// The registration time, in nanoseconds since the Unix epoch. The name is part of the stored format.
    made: u64,
}

/// One of a user's passkeys.
pub struct OwnPasskey {
    stored: StoredPasskey,
    passkey: Passkey,
    /// The credential kind that it is stored under.
    kind: String,
}

/// A WebAuthn challenge, and the encrypted state that the client must send back with the response.
pub struct PasskeyChallenge {
    pub options: Value,
    pub encrypted_state: String,
}

/// An authenticator's response, and the encrypted challenge that it responds to.
#[derive(Clone)]
pub struct PasskeyResponse {
    pub encrypted_state: String,
    pub response: String,
}

/// The state of a passkey registration. It is bound to the user's revision, so it can be used only once.
#[derive(Serialize, Deserialize)]
struct PendingRegistration {
    pending: String,
    handle: String,
    revision: u64,
}

/// A newly registered passkey.
pub(crate) struct NewPasskey {
    pub change: Change,
    pub proves_alone: bool,
}

impl OwnPasskey {
    /// The id that identifies the passkey in requests.
    #[must_use]
    pub fn id(&self) -> &str {
        &self.kind[KIND_PREFIX.len()..]
    }

    #[must_use]
    pub fn name(&self) -> &str {
        &self.stored.name
    }

    #[must_use]
    pub fn created_at(&self) -> u64 {
        self.stored.made
    }

    #[must_use]
    pub fn proves_alone(&self) -> bool {
        self.passkey.allows_passwordless_login()
    }
}

pub(crate) fn is_passkey(kind: &str) -> bool {
    kind.starts_with(KIND_PREFIX)
}

/// The change that removes a passkey.
pub(crate) fn remove_passkey(person: &Actor, passkey: &OwnPasskey) -> Change {
    set_credential(person, &passkey.kind, None)
}

impl LoginService {
    fn relying_party(&self) -> Result<&RelyingParty, AuthError> {
        self.relying_party.as_ref().ok_or_else(|| {
            let detail =
                "passkeys are not available: set `server.public_url` to the ledger's URL on every node";
            AuthError::AccessChangeRejected(detail.to_owned())
        })
    }

    /// A user's passkeys. Unreadable ones are skipped.
    pub(crate) fn passkeys(&self, person: &Actor) -> Vec<OwnPasskey> {
        let stored = person.credentials.iter().filter(|(kind, _)| is_passkey(kind));
        let decrypted = stored.filter_map(|(kind, credential)| {
            let stored: StoredPasskey =
                self.decrypt_stored(&passkey_purpose(&person.name), &credential.value)?;
            let passkey = Passkey::from_text(&stored.passkey);
            let passkey =
                passkey.inspect_err(|error| tracing::error!(%error, "skipping an unreadable passkey"));
            Some(OwnPasskey {
                passkey: passkey.ok()?,
                kind: kind.clone(),
                stored,
            })
        });
        decrypted.collect()
    }

    /// Starts a passkey registration. Devices that already hold one of the user's passkeys are excluded,
    /// unless `replaces_all` is set.
    pub(crate) fn begin_passkey(
        &self,
        person: &Actor,
        replaces_all: bool,
        now: TimestampNs,
    ) -> Result<PasskeyChallenge, AuthError> {
        let relying_party = self.relying_party()?;
        let own_passkeys = self.passkeys(person);
        if own_passkeys.len() >= PASSKEYS_MAX && !replaces_all {
            let detail = format!("you already have {PASSKEYS_MAX} passkeys; remove one first");
            return Err(AuthError::AccessChangeRejected(detail));
        }
        let existing_handle = own_passkeys.first().map(|own| own.stored.handle.clone());
        let user = PasskeyUser {
            handle: &existing_handle.unwrap_or_else(|| new_handle(person)),
            name: &person.name,
        };
        let existing = own_passkeys
            .into_iter()
            .filter(|_| !replaces_all)
            .map(|own| own.passkey);
        let existing: Vec<Passkey> = existing.collect();
        let begun = relying_party.begin_registration(user, &existing, &Seed::random(), now);
        let registration = PendingRegistration {
            pending: begun.pending.to_text(),
            handle: user.handle.to_owned(),
            revision: person.revision,
        };
        Ok(PasskeyChallenge {
            options: begun.options,
            encrypted_state: self.encrypt(&registration_purpose(&person.name), &registration),
        })
    }

    pub(crate) fn finish_passkey(
        &self,
        person: &Actor,
        response: &PasskeyResponse,
        name: String,
        now: TimestampNs,
    ) -> Result<NewPasskey, AuthError> {
        let invalid = |pointer: &str, detail: String| AuthError::invalid_field(pointer, detail);
        let registration: Option<PendingRegistration> =
            self.decrypt(&registration_purpose(&person.name), &response.encrypted_state);
        let registration = registration.filter(|registration| registration.revision == person.revision);
        let registration = registration.ok_or_else(|| {
            let detail = "was already used, or your credentials have changed since; start again";
            invalid("/question", detail.to_owned())
        })?;
        let pending = PendingPasskey::from_text(&registration.pending).map_err(|_| AuthError::Internal)?;
        let registered = self
            .relying_party()?
            .finish_registration(&pending, &response.response, now);
        let passkey = registered.map_err(|error| invalid("/answer", error.to_string()))?;
        let id_hash = digest(&SHA256, passkey.id().as_bytes());
        let own_passkey = OwnPasskey {
            kind: format!("{KIND_PREFIX}{}", HEXLOWER.encode(&id_hash.as_ref()[..8])),
            stored: StoredPasskey {
                passkey: String::new(),
                handle: registration.handle,
                name,
                made: now.0,
            },
            passkey,
        };
        Ok(NewPasskey {
            proves_alone: own_passkey.proves_alone(),
            change: set_credential(
                person,
                &own_passkey.kind.clone(),
                Some(self.to_credential(person, own_passkey)),
            ),
        })
    }

    fn to_credential(&self, person: &Actor, own_passkey: OwnPasskey) -> Credential {
        let stored = StoredPasskey {
            passkey: own_passkey.passkey.to_text(),
            ..own_passkey.stored
        };
        Credential {
            value: self.encrypt(&passkey_purpose(&person.name), &stored),
            proves_alone: own_passkey.passkey.allows_passwordless_login(),
        }
    }

    /// Creates a login challenge: for any passkey, or for one of the named user's passkeys as a second
    /// factor.
    pub(crate) fn login_challenge(
        &self,
        access: &Access,
        name: Option<&str>,
        now: TimestampNs,
    ) -> Result<PasskeyChallenge, AuthError> {
        let relying_party = self.relying_party()?;
        let begun = match name {
            None => relying_party.begin_login(&Seed::random(), now),
            Some(name) => {
                let own_passkeys = access
                    .actor_by_name(name)
                    .map_or_else(Vec::new, |person| self.passkeys(person));
                let passkeys: Vec<Passkey> = own_passkeys
                    .into_iter()
                    .map(|passkeys| passkeys.passkey)
                    .collect();
                relying_party.begin_second_factor(
                    name,
                    &passkeys,
                    &self.secrets.decoy_key(),
                    &Seed::random(),
                    now,
                )
            }
        };
        Ok(PasskeyChallenge {
            options: begun.options,
            encrypted_state: self.encrypt(LOGIN_PURPOSE, &begun.pending.to_text()),
        })
    }

    /// Verifies the passkey that accompanies a password, if there is one.
    pub(super) fn verify_passkey_factor(
        &self,
        person: Option<&Actor>,
        attempt: &LoginAttempt,
        now: TimestampNs,
    ) -> Option<UsedFactor> {
        let (person, response) = (person?, attempt.login.passkey.as_ref()?);
        let used = self.verify_response(person, response, |party, pending, handle, passkeys| {
            party.finish_second_factor(pending, &response.response, handle, passkeys, now)
        });
        used.inspect_err(|error| log_failure(attempt.client_ip, *error))
            .ok()
    }

    /// Verifies a passwordless login. An invalid response counts like a wrong password.
    pub(crate) fn verify_passkey_login(
        &self,
        access: &Access,
        response: &PasskeyResponse,
        network: IpAddr,
        block_error: Option<&AuthError>,
        now: TimestampNs,
    ) -> Result<AuthenticatedUser, AuthError> {
        self.relying_party()?;
        let handle =
            RelyingParty::claimed_user_handle(&response.response).filter(|it| it.len() <= HANDLE_BYTES_MAX);
        let person = handle
            .as_deref()
            .and_then(|handle| owner_of_handle(access, handle));
        let used = person.ok_or(PasskeyError::UnknownPasskey).and_then(|person| {
            let used = self.verify_response(person, response, |party, pending, handle, passkeys| {
                party.finish_login(pending, &response.response, handle, passkeys, now)
            });
            used.map(|used_factor| (person, used_factor))
        });
        let (
            person,
            UsedFactor {
                kind,
                updated_credential: stored,
            },
        ) = match used {
            Ok(used) => used,
            Err(error) => {
                log_failure(network, error);
                if let Some(block_error) = block_error {
                    return Err(block_error.clone());
                }
                let user_number = handle.as_deref().and_then(|handle| handle.split('.').next());
                return Err(self.record_failure(
                    access,
                    &throttle_key(user_number.unwrap_or_default()),
                    network,
                    now,
                ));
            }
        };
        let client_network = network_of(network);
        for name in [person.name.clone(), throttle_key(&person.number.to_string())] {
            self.throttle
                .record_success(&name, ClientTrust::Unknown(&client_network));
        }
        Ok(AuthenticatedUser {
            person: person.clone(),
            factors: BTreeSet::from([PASSKEY_FACTOR.to_owned()]),
            second_factor_at: Some(now.0),
            is_signed_on: false,
            changes: with_expected_revision(
                vec![set_credential(person, &kind, Some(stored))],
                person.revision,
            ),
        })
    }

    /// Records a failed attempt for this name. After a few, the network is throttled whatever it presents.
    fn record_failure(&self, access: &Access, name: &str, network: IpAddr, now: TimestampNs) -> AuthError {
        let network = network_of(network);
        match self
            .throttle
            .admit(access, name, ClientTrust::Unknown(&network), now)
        {
            Ok(()) => AuthError::LoginRefused,
            Err(until) => AuthError::TooManyLogins {
                retry_after: Duration::from_nanos(until.0.saturating_sub(now.0)),
            },
        }
    }

    /// Verifies a response and returns the updated credential of the passkey that signed it.
    fn verify_response(
        &self,
        person: &Actor,
        response: &PasskeyResponse,
        finish: impl FnOnce(&RelyingParty, &PendingPasskey, &str, &[Passkey]) -> Result<Passkey, PasskeyError>,
    ) -> Result<UsedFactor, PasskeyError> {
        let relying_party = self
            .relying_party
            .as_ref()
            .ok_or(PasskeyError::RelyingPartyMismatch)?;
        let pending: Option<String> = self.decrypt(LOGIN_PURPOSE, &response.encrypted_state);
        let pending = pending.and_then(|text| PendingPasskey::from_text(&text).ok());
        let pending = pending.ok_or(PasskeyError::ChallengeMismatch)?;
        let own_passkeys = self.passkeys(person);
        let handle = own_passkeys.first().map_or("", |own| own.stored.handle.as_str());
        let passkeys: Vec<Passkey> = own_passkeys.iter().map(|own| own.passkey.clone()).collect();
        let passkey = finish(relying_party, &pending, handle, &passkeys)?;
        let mut candidates = own_passkeys.into_iter();
        let signer = candidates.find(|signer| signer.passkey.id() == passkey.id());
        let signer = OwnPasskey {
            passkey,
            ..signer.ok_or(PasskeyError::UnknownPasskey)?
        };
        Ok(UsedFactor {
            kind: signer.kind.clone(),
            updated_credential: self.to_credential(person, signer),
        })
    }
}

/// Whether the user has a local primary credential: a password, or a passkey that is sufficient alone.
pub(crate) fn has_primary_credential(person: &Actor) -> bool {
    let mut credentials = person.credentials.iter();
    credentials.any(|(kind, stored)| kind == PASSWORD_KIND || is_passkey(kind) && stored.proves_alone)
}

fn log_failure(network: IpAddr, passkey_error: PasskeyError) {
    let (network, error) = (network_of(network), IdentityError::from(passkey_error));
    tracing::warn!(%network, %error, "login failed");
}

/// A permanent user handle. The random part keeps it distinct from handles of another ledger at the same
/// origin.
fn new_handle(person: &Actor) -> String {
    let mut bytes = [0; 16];
    rand::fill(&mut bytes).expect("the system has a source of randomness");
    format!("{}.{}", person.number, BASE64URL_NOPAD.encode(&bytes))
}

fn owner_of_handle<'a>(access: &'a Access, handle: &str) -> Option<&'a Arc<Actor>> {
    let (number, _) = handle.split_once('.')?;
    access
        .actor(ActorId(number.parse().ok()?))
        .filter(|it| can_log_in(it))
}

/// The throttling key for invalid responses. It is not the user's name, because an attacker could then map
/// numbers to names, and throttle users whose names they do not know.
fn throttle_key(number: &str) -> String {
    format!("#{number}")
}

fn passkey_purpose(name: &str) -> String {
    format!("passkey of {name}")
}

fn registration_purpose(name: &str) -> String {
    format!("new passkey of {name}")
}
