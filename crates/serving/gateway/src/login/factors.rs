//! Second factors of local users: enrollment, verification and storage of authenticator app (TOTP) secrets
//! and recovery codes. Passkeys have their own module.

use super::secrets::Secrets;
use super::{LoginService, passkeys, set_credential};
use crate::authorizer::SECOND_NS;
use access_state::{Actor, Change, Credential};
use ledger::TimestampNs;
use login_methods::Seed;
use login_methods::local::{RecoveryCodes, Totp, TotpStep};
use serde::{Deserialize, Serialize};

const TOTP_KIND: &str = "totp";
const RECOVERY_KIND: &str = "recovery";
/// How long a user may take to enroll an authenticator app.
const ENROLLMENT_LIFETIME_NS: u64 = 3_600 * SECOND_NS;
/// The issuer name that the authenticator app displays.
const TOTP_ISSUER: &str = "Shanraq";

/// The stored form of a TOTP secret.
#[derive(Serialize, Deserialize)]
struct StoredTotp {
    sealed: String,
    /// The last time step used. Codes at or before it are rejected.
    last: TotpStep,
}

/// A verified second factor, with its updated credential to store.
pub(super) struct UsedFactor {
    /// The credential kind.
    pub kind: String,
    pub updated_credential: Credential,
}

impl UsedFactor {
    /// Whether the factor is short enough to have been guessed.
    pub(super) fn can_be_guessed(&self) -> bool {
        self.kind == TOTP_KIND
    }
}

/// The factor type of a credential kind. A user can have several credentials of some types.
#[must_use]
pub fn factor_type(kind: &str) -> &str {
    kind.split_once('.').map_or(kind, |(factor, _)| factor)
}

/// An authenticator app enrollment in progress.
pub struct TotpEnrollment {
    /// The secret, for manual entry.
    pub secret: String,
    /// `otpauth://…`, for a QR code.
    pub otpauth_uri: String,
    /// The encrypted enrollment state, which the client sends back with a code.
    pub encrypted_state: String,
}

/// A newly enrolled second factor.
pub(crate) struct NewFactor {
    pub changes: Vec<Change>,
    /// Shown only once.
    pub recovery_codes: Vec<String>,
}

#[derive(Serialize, Deserialize)]
struct PendingEnrollment {
    totp: String,
    began: u64,
}

pub(crate) fn has_second_factor(person: &Actor) -> bool {
    let mut kinds = person.credentials.keys();
    kinds.any(|kind| kind == TOTP_KIND || passkeys::is_passkey(kind))
}

impl LoginService {
    /// Verifies a TOTP or recovery code. It does the same work for an unknown user name.
    pub(super) fn verify_code(
        &self,
        person: Option<&Actor>,
        name: &str,
        code: Option<&str>,
        now: TimestampNs,
    ) -> Option<UsedFactor> {
        let code = code?;
        let stored_credential = |kind| Some(person?.credentials.get(kind)?.value.as_str());
        let (owner, totp) = stored_credential(TOTP_KIND).map_or(("", &*self.dummy_totp), |totp| (name, totp));
        let totp_factor = verify_totp(&self.secrets, owner, totp, code, now);
        let totp_factor = totp_factor.filter(|_| stored_credential(TOTP_KIND).is_some());
        totp_factor.or_else(|| {
            let codes = RecoveryCodes::from_text(stored_credential(RECOVERY_KIND)?).ok()?;
            let remaining_codes = codes.redeem(name, code, &*self.secrets.mac_key_of(codes.data_key())?)?;
            Some(UsedFactor {
                kind: RECOVERY_KIND.to_owned(),
                updated_credential: second_factor_credential(remaining_codes.to_text()),
            })
        })
    }

    pub(crate) fn begin_totp(&self, person: &Actor, now: TimestampNs) -> TotpEnrollment {
        let totp = Totp::new(&Seed::random());
        let pending = PendingEnrollment {
            totp: totp.to_text(),
            began: now.0,
        };
        TotpEnrollment {
            secret: totp.secret().to_owned(),
            otpauth_uri: totp.provisioning_uri(TOTP_ISSUER, &person.name),
            encrypted_state: self.encrypt(&enrollment_purpose(&person.name), &pending),
        }
    }

    /// Completes an enrollment if the code is correct, and generates new recovery codes.
    pub(crate) fn finish_totp(
        &self,
        person: &Actor,
        pending: &str,
        code: &str,
        now: TimestampNs,
    ) -> Result<NewFactor, &'static str> {
        let pending: Option<PendingEnrollment> = self.decrypt(&enrollment_purpose(&person.name), pending);
        let pending = pending.ok_or("is not the value returned when the app setup began")?;
        if now.0.saturating_sub(pending.began) > ENROLLMENT_LIFETIME_NS {
            return Err("is more than an hour old; restart the app setup");
        }
        let totp = Totp::from_text(&pending.totp).map_err(|_| "cannot be read")?;
        let last_step = totp.check(code, now, None).ok_or(WRONG_CODE)?;
        let totp = encrypted_totp(&self.secrets, &person.name, &totp, last_step);
        let mut factor = self.new_recovery_codes(person);
        factor.changes.insert(
            0,
            set_credential(person, TOTP_KIND, Some(second_factor_credential(totp))),
        );
        Ok(factor)
    }

    fn new_recovery_codes(&self, person: &Actor) -> NewFactor {
        let codes = RecoveryCodes::generate(&person.name, &self.secrets.mac_key(), &Seed::random());
        NewFactor {
            changes: vec![set_credential(
                person,
                RECOVERY_KIND,
                Some(second_factor_credential(codes.stored.to_text())),
            )],
            recovery_codes: codes.plaintext,
        }
    }

    /// Recovery codes for a user with a password who is adding their first second factor.
    pub(crate) fn first_recovery_codes(&self, person: &Actor) -> Option<NewFactor> {
        let is_first = super::has_password(person) && !person.credentials.contains_key(RECOVERY_KIND);
        is_first.then(|| self.new_recovery_codes(person))
    }
}

/// The error detail when the code is wrong, as opposed to the enrollment state.
pub(crate) const WRONG_CODE: &str = "does not match the app's current code";

/// Removes the user's credentials of the selected kinds, which may be compromised.
pub(crate) fn remove_credentials(person: &Actor, is_selected: impl Fn(&str) -> bool) -> Vec<Change> {
    let kinds = person.credentials.keys().filter(|kind| is_selected(kind));
    kinds.map(|kind| set_credential(person, kind, None)).collect()
}

/// A random TOTP secret to check against when the user name is unknown.
pub(super) fn dummy_totp(secrets: &Secrets) -> String {
    encrypted_totp(secrets, "", &Totp::new(&Seed::random()), TotpStep(0))
}

fn verify_totp(
    secrets: &Secrets,
    name: &str,
    stored: &str,
    code: &str,
    now: TimestampNs,
) -> Option<UsedFactor> {
    let stored: StoredTotp = serde_json::from_str(stored).ok()?;
    let totp = Totp::from_text(&secrets.decrypt(&totp_purpose(name), &stored.sealed)?).ok()?;
    let last_step = totp.check(code, now, Some(stored.last))?;
    let stored = StoredTotp {
        last: last_step,
        ..stored
    };
    Some(UsedFactor {
        kind: TOTP_KIND.to_owned(),
        updated_credential: second_factor_credential(to_json(&stored)),
    })
}

fn encrypted_totp(secrets: &Secrets, name: &str, totp: &Totp, last_step: TotpStep) -> String {
    let sealed = secrets.encrypt(&totp_purpose(name), &totp.to_text());
    to_json(&StoredTotp {
        sealed,
        last: last_step,
    })
}

fn totp_purpose(name: &str) -> String {
    format!("totp of {name}")
}

fn enrollment_purpose(name: &str) -> String {
    format!("new totp of {name}")
}

fn to_json(value: &impl Serialize) -> String {
    serde_json::to_string(value).expect("strings and numbers serialize")
}

/// A credential that is not sufficient to log in on its own.
fn second_factor_credential(value: String) -> Credential {
    Credential {
        value,
        proves_alone: false,
    }
}
