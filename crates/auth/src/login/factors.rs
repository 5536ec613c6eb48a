//! Second factors of local people: codes of their app, and recovery codes. Owns: the form in which they are kept, and setting them up.
//! Passkeys have a file of their own.

use super::secrets::Secrets;
use super::{Logins, SECOND_NS, passkeys, set};
use access::{Actor, Change, Credential};
use identity::Seed;
use identity::local::{RecoveryCodes, Totp, TotpStep};
use ledger::TimestampNs;
use serde::{Deserialize, Serialize};

const TOTP: &str = "totp";
const RECOVERY: &str = "recovery";
/// How long somebody may take to set their app up.
const PENDING_NS: u64 = 3_600 * SECOND_NS;
/// What the app calls the ledger.
const ISSUER: &str = "Shanraq";

/// An app's secret as it is kept.
#[derive(Serialize, Deserialize)]
struct KeptTotp {
    sealed: String,
    /// No code at or before it is taken.
    last: TotpStep,
}

/// A second factor that was shown, and what is left of it.
pub(super) struct Spent {
    /// Which credential it is.
    pub kind: String,
    pub kept: Credential,
}

impl Spent {
    /// Whether it may have been a guess that was right.
    pub(super) fn can_be_guessed(&self) -> bool {
        self.kind == TOTP
    }
}

/// What kind of factor a credential is; of some there are several.
#[must_use]
pub fn factor(kind: &str) -> &str {
    kind.split_once('.').map_or(kind, |(factor, _)| factor)
}

/// An app that is being set up.
pub struct BegunTotp {
    /// For those who type it.
    pub secret: String,
    /// `otpauth://…`, for a QR code.
    pub link: String,
    /// To be given back with a code.
    pub pending: String,
}

/// A second factor that works.
pub(crate) struct NewFactor {
    pub changes: Vec<Change>,
    /// To be shown now and never again.
    pub recovery_codes: Vec<String>,
}

#[derive(Serialize, Deserialize)]
struct Pending {
    totp: String,
    began: u64,
}

pub(crate) fn has_any(person: &Actor) -> bool {
    let mut kinds = person.credentials.keys();
    kinds.any(|kind| kind == TOTP || passkeys::is_passkey(kind))
}

impl Logins {
    /// The second factor that a code proves, if it does. For a name that nobody has it does as much.
    pub(super) fn spend(
        &self,
        person: Option<&Actor>,
        name: &str,
        code: Option<&str>,
        now: TimestampNs,
    ) -> Option<Spent> {
        let code = code?;
        let kept = |kind| Some(person?.credentials.get(kind)?.value.as_str());
        let (owner, totp) = kept(TOTP).map_or(("", &*self.nobodys_totp), |totp| (name, totp));
        let app = spent_totp(&self.secrets, owner, totp, code, now);
        let app = app.filter(|_| kept(TOTP).is_some());
        app.or_else(|| {
            let codes = RecoveryCodes::from_text(kept(RECOVERY)?).ok()?;
            let left = codes.spend(name, code, self.secrets.hashes_of(codes.data_key())?)?;
            Some(Spent {
                kind: RECOVERY.to_owned(),
                kept: second(left.to_text()),
            })
        })
    }

    pub(crate) fn begin_totp(&self, person: &Actor, now: TimestampNs) -> BegunTotp {
        let totp = Totp::new(&Seed::draw());
        let pending = Pending {
            totp: totp.to_text(),
            began: now.0,
        };
        BegunTotp {
            secret: totp.secret().to_owned(),
            link: totp.link(ISSUER, &person.name),
            pending: self.seal(&setting_up(&person.name), &pending),
        }
    }

    /// What makes an app a second factor that shows a right code. Its recovery codes are new as well.
    pub(crate) fn finish_totp(
        &self,
        person: &Actor,
        pending: &str,
        code: &str,
        now: TimestampNs,
    ) -> Result<NewFactor, &'static str> {
        let pending: Option<Pending> = self.open(&setting_up(&person.name), pending);
        let pending = pending.ok_or("is not what setting up an app began with")?;
        if now.0.saturating_sub(pending.began) > PENDING_NS {
            return Err("is older than an hour: begin anew");
        }
        let totp = Totp::from_text(&pending.totp).map_err(|_| "cannot be read")?;
        let last = totp.check(code, now, None).ok_or(WRONG_CODE)?;
        let totp = sealed_totp(&self.secrets, &person.name, &totp, last);
        let mut factor = self.recovery_codes(person);
        factor.changes.insert(0, set(person, TOTP, Some(second(totp))));
        Ok(factor)
    }

    fn recovery_codes(&self, person: &Actor) -> NewFactor {
        let codes = RecoveryCodes::make(&person.name, self.secrets.hashes(), &Seed::draw());
        NewFactor {
            changes: vec![set(person, RECOVERY, Some(second(codes.kept.to_text())))],
            recovery_codes: codes.shown,
        }
    }

    /// Recovery codes for somebody who has a password and gets their first second factor.
    pub(crate) fn first_recovery_codes(&self, person: &Actor) -> Option<NewFactor> {
        let is_first = super::has_password(person) && !person.credentials.contains_key(RECOVERY);
        is_first.then(|| self.recovery_codes(person))
    }
}

/// What is wrong where the code is at fault and not what it belongs to.
pub(crate) const WRONG_CODE: &str = "is not what the app shows now";

/// Removes the person's credentials of the selected kinds, which may be in other hands by now.
pub(crate) fn forget(person: &Actor, is_selected: impl Fn(&str) -> bool) -> Vec<Change> {
    let kinds = person.credentials.keys().filter(|kind| is_selected(kind));
    kinds.map(|kind| set(person, kind, None)).collect()
}

/// What is compared with for a name that nobody has.
pub(super) fn nobodys_totp(secrets: &Secrets) -> String {
    sealed_totp(secrets, "", &Totp::new(&Seed::draw()), TotpStep(0))
}

fn spent_totp(secrets: &Secrets, name: &str, kept: &str, code: &str, now: TimestampNs) -> Option<Spent> {
    let kept: KeptTotp = serde_json::from_str(kept).ok()?;
    let totp = Totp::from_text(&secrets.open(&in_use(name), &kept.sealed)?).ok()?;
    let last = totp.check(code, now, Some(kept.last))?;
    let kept = KeptTotp { last, ..kept };
    Some(Spent {
        kind: TOTP.to_owned(),
        kept: second(written(&kept)),
    })
}

fn sealed_totp(secrets: &Secrets, name: &str, totp: &Totp, last: TotpStep) -> String {
    let sealed = secrets.seal(&in_use(name), &totp.to_text());
    written(&KeptTotp { sealed, last })
}

fn in_use(name: &str) -> String {
    format!("totp of {name}")
}

fn setting_up(name: &str) -> String {
    format!("new totp of {name}")
}

fn written(value: &impl Serialize) -> String {
    serde_json::to_string(value).expect("texts and numbers have a form in JSON")
}

/// It lets nobody in alone.
fn second(value: String) -> Credential {
    Credential {
        value,
        proves_alone: false,
    }
}
