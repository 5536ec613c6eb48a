//! Passkeys of local people. Owns: the form in which they are kept, what their devices are asked, and whom an answer proves.

use super::factors::Spent;
use super::{Claim, Logins, PASSWORD, Proven, in_order, is_let_in, set};
use crate::AuthError;
use access::{Access, Actor, Change, Credential};
use aws_lc_rs::digest::{SHA256, digest};
use aws_lc_rs::rand;
use data_encoding::{BASE64URL_NOPAD, HEXLOWER};
use identity::local::{
    Passkey, PasskeyFault, PasskeyPerson, PendingPasskey, RelyingParty, Standing, network_of,
};
use identity::{IdentityError, Seed};
use ledger::{ActorId, TimestampNs};
use serde::{Deserialize, Serialize};
use serde_json::Value;
use std::collections::BTreeSet;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

/// Credentials that are passkeys begin so; what follows tells them apart.
const KIND: &str = "passkey.";
/// The factor that a session names.
pub(crate) const PASSKEY: &str = "passkey";
/// More than anybody has devices.
const COUNT_MAX: usize = 16;
/// As long as a handle may be (Web Authentication, section 5.4.3).
const HANDLE_BYTES_MAX: usize = 64;
/// What a question to log in is sealed for.
const LOGIN: &str = "question to a passkey";

/// A passkey as it is kept, sealed.
#[derive(Serialize, Deserialize)]
struct Kept {
    passkey: String,
    /// What the device gives back to say whose it is; the same for all of a person's.
    handle: String,
    /// What its owner calls it.
    name: String,
    made: u64,
}

/// One of somebody's passkeys.
pub struct OwnPasskey {
    kept: Kept,
    passkey: Passkey,
    /// The credential that it is.
    kind: String,
}

/// A question to a device, and what is to be given back with its answer.
pub struct Question {
    pub options: Value,
    pub sealed: String,
}

/// A device's answer, and the question that it answers.
#[derive(Clone)]
pub struct Shown {
    pub question: String,
    pub answer: String,
}

/// What is kept while a device makes a passkey. It is good for the entry as it stood then, and so once.
#[derive(Serialize, Deserialize)]
struct Begun {
    pending: String,
    handle: String,
    revision: u64,
}

/// A passkey that its owner may use from now on.
pub(crate) struct NewPasskey {
    pub change: Change,
    pub proves_alone: bool,
}

impl OwnPasskey {
    /// Its name in requests.
    #[must_use]
    pub fn id(&self) -> &str {
        &self.kind[KIND.len()..]
    }

    #[must_use]
    pub fn name(&self) -> &str {
        &self.kept.name
    }

    #[must_use]
    pub fn made(&self) -> u64 {
        self.kept.made
    }

    #[must_use]
    pub fn proves_alone(&self) -> bool {
        self.passkey.proves_alone()
    }
}

pub(crate) fn is_passkey(kind: &str) -> bool {
    kind.starts_with(KIND)
}

/// Takes one away.
pub(crate) fn without(person: &Actor, own: &OwnPasskey) -> Change {
    set(person, &own.kind, None)
}

impl Logins {
    fn party(&self) -> Result<&RelyingParty, AuthError> {
        self.party.as_ref().ok_or_else(|| {
            let detail =
                "there are no passkeys here: `server.public_url` is to name the ledger at every node";
            AuthError::AccessRefused(detail.to_owned())
        })
    }

    /// Somebody's passkeys, as far as they can be read.
    pub(crate) fn passkeys(&self, person: &Actor) -> Vec<OwnPasskey> {
        let kept = person.credentials.iter().filter(|(kind, _)| is_passkey(kind));
        let opened = kept.filter_map(|(kind, credential)| {
            let kept: Kept = self.open(&of(&person.name), &credential.value)?;
            let passkey = Passkey::from_text(&kept.passkey);
            let passkey = passkey.inspect_err(|error| tracing::error!(%error, "a passkey is left out"));
            Some(OwnPasskey {
                passkey: passkey.ok()?,
                kind: kind.clone(),
                kept,
            })
        });
        opened.collect()
    }

    /// What a device needs to make a passkey. One that has another of theirs makes none, unless they begin `anew`.
    pub(crate) fn begin_passkey(
        &self,
        person: &Actor,
        anew: bool,
        now: TimestampNs,
    ) -> Result<Question, AuthError> {
        let party = self.party()?;
        let own = self.passkeys(person);
        if own.len() >= COUNT_MAX && !anew {
            let detail = format!("you have {COUNT_MAX} passkeys: remove one first");
            return Err(AuthError::AccessRefused(detail));
        }
        let known = own.first().map(|own| own.kept.handle.clone());
        let whose = PasskeyPerson {
            handle: &known.unwrap_or_else(|| new_handle(person)),
            name: &person.name,
        };
        let existing = own.into_iter().filter(|_| !anew).map(|own| own.passkey);
        let existing: Vec<Passkey> = existing.collect();
        let begun = party.begin_registration(whose, &existing, &Seed::draw(), now);
        let kept = Begun {
            pending: begun.pending.to_text(),
            handle: whose.handle.to_owned(),
            revision: person.revision,
        };
        Ok(Question {
            options: begun.options,
            sealed: self.seal(&new_of(&person.name), &kept),
        })
    }

    pub(crate) fn finish_passkey(
        &self,
        person: &Actor,
        shown: &Shown,
        name: String,
        now: TimestampNs,
    ) -> Result<NewPasskey, AuthError> {
        let wrong = |pointer: &str, detail: String| AuthError::invalid(pointer, detail);
        let begun: Option<Begun> = self.open(&new_of(&person.name), &shown.question);
        let begun = begun.filter(|begun| begun.revision == person.revision);
        let begun = begun.ok_or_else(|| {
            let detail = "was used, or something of your login was changed since: begin anew";
            wrong("/question", detail.to_owned())
        })?;
        let pending = PendingPasskey::from_text(&begun.pending).map_err(|_| AuthError::Fault)?;
        let made = self.party()?.finish_registration(&pending, &shown.answer, now);
        let passkey = made.map_err(|fault| wrong("/answer", fault.to_string()))?;
        let id = digest(&SHA256, passkey.id().as_bytes());
        let own = OwnPasskey {
            kind: format!("{KIND}{}", HEXLOWER.encode(&id.as_ref()[..8])),
            kept: Kept {
                passkey: String::new(),
                handle: begun.handle,
                name,
                made: now.0,
            },
            passkey,
        };
        Ok(NewPasskey {
            proves_alone: own.proves_alone(),
            change: set(person, &own.kind.clone(), Some(self.kept(person, own))),
        })
    }

    fn kept(&self, person: &Actor, own: OwnPasskey) -> Credential {
        let kept = Kept {
            passkey: own.passkey.to_text(),
            ..own.kept
        };
        Credential {
            value: self.seal(&of(&person.name), &kept),
            proves_alone: own.passkey.proves_alone(),
        }
    }

    /// What a device is asked at a login: for any passkey, or for one of whoever has this name, to stand beside their password.
    pub(crate) fn ask_passkey(
        &self,
        access: &Access,
        name: Option<&str>,
        now: TimestampNs,
    ) -> Result<Question, AuthError> {
        let party = self.party()?;
        let begun = match name {
            None => party.begin_login(&Seed::draw(), now),
            Some(name) => {
                let own = access
                    .named(name)
                    .map_or_else(Vec::new, |person| self.passkeys(person));
                let own: Vec<Passkey> = own.into_iter().map(|own| own.passkey).collect();
                party.begin_second_factor(name, &own, self.secrets.hashes(), &Seed::draw(), now)
            }
        };
        Ok(Question {
            options: begun.options,
            sealed: self.seal(LOGIN, &begun.pending.to_text()),
        })
    }

    /// The passkey that stands beside a password, if the answer proves one.
    pub(super) fn spend_passkey(
        &self,
        person: Option<&Actor>,
        claim: &Claim,
        now: TimestampNs,
    ) -> Option<Spent> {
        let (person, shown) = (person?, claim.login.passkey.as_ref()?);
        let used = self.used(person, shown, |party, pending, handle, own| {
            party.finish_second_factor(pending, &shown.answer, handle, own, now)
        });
        used.inspect_err(|fault| tell(claim.network, *fault)).ok()
    }

    /// Whom a passkey proves by itself. A wrong answer counts as a wrong password does.
    pub(crate) fn prove_by_passkey(
        &self,
        access: &Access,
        shown: &Shown,
        network: IpAddr,
        blocked: Option<&AuthError>,
        now: TimestampNs,
    ) -> Result<Proven, AuthError> {
        self.party()?;
        let handle = RelyingParty::handle(&shown.answer).filter(|it| it.len() <= HANDLE_BYTES_MAX);
        let person = handle.as_deref().and_then(|handle| owner(access, handle));
        let used = person.ok_or(PasskeyFault::Unknown).and_then(|person| {
            let used = self.used(person, shown, |party, pending, handle, own| {
                party.finish_login(pending, &shown.answer, handle, own, now)
            });
            used.map(|spent| (person, spent))
        });
        let (person, Spent { kind, kept }) = match used {
            Ok(used) => used,
            Err(fault) => {
                tell(network, fault);
                if let Some(blocked) = blocked {
                    return Err(blocked.clone());
                }
                let number = handle.as_deref().and_then(|handle| handle.split('.').next());
                return Err(self.failed(access, &numbered(number.unwrap_or_default()), network, now));
            }
        };
        let here = network_of(network);
        for name in [person.name.clone(), numbered(&person.number.to_string())] {
            self.guesses.succeed(&name, Standing::Stranger(&here));
        }
        Ok(Proven {
            person: person.clone(),
            factors: BTreeSet::from([PASSKEY.to_owned()]),
            second_factor: Some(now.0),
            is_signed_on: false,
            changes: in_order(vec![set(person, &kind, Some(kept))], person.revision),
        })
    }

    /// A failure more of this name; whoever comes from there soon has to wait, whatever they show.
    fn failed(&self, access: &Access, name: &str, network: IpAddr, now: TimestampNs) -> AuthError {
        let network = network_of(network);
        match self
            .guesses
            .admit(access, name, Standing::Stranger(&network), now)
        {
            Ok(()) => AuthError::LoginRefused,
            Err(until) => AuthError::TooManyLogins {
                retry_after: Duration::from_nanos(until.0.saturating_sub(now.0)),
            },
        }
    }

    /// The credential that an answer was made by, as it is to be kept from now on.
    fn used(
        &self,
        person: &Actor,
        shown: &Shown,
        finish: impl FnOnce(&RelyingParty, &PendingPasskey, &str, &[Passkey]) -> Result<Passkey, PasskeyFault>,
    ) -> Result<Spent, PasskeyFault> {
        let party = self.party.as_ref().ok_or(PasskeyFault::OtherParty)?;
        let pending: Option<String> = self.open(LOGIN, &shown.question);
        let pending = pending.and_then(|text| PendingPasskey::from_text(&text).ok());
        let pending = pending.ok_or(PasskeyFault::Challenge)?;
        let own = self.passkeys(person);
        let handle = own.first().map_or("", |own| own.kept.handle.as_str());
        let all: Vec<Passkey> = own.iter().map(|own| own.passkey.clone()).collect();
        let passkey = finish(party, &pending, handle, &all)?;
        let mut own = own.into_iter();
        let own = own.find(|own| own.passkey.id() == passkey.id());
        let own = OwnPasskey {
            passkey,
            ..own.ok_or(PasskeyFault::Unknown)?
        };
        Ok(Spent {
            kind: own.kind.clone(),
            kept: self.kept(person, own),
        })
    }
}

/// Whether somebody gets in by something of their own, without a second factor or with it.
pub(crate) fn gets_in(person: &Actor) -> bool {
    let mut credentials = person.credentials.iter();
    credentials.any(|(kind, kept)| kind == PASSWORD || is_passkey(kind) && kept.proves_alone)
}

fn tell(network: IpAddr, fault: PasskeyFault) {
    let (network, error) = (network_of(network), IdentityError::from(fault));
    tracing::warn!(%network, %error, "a login is refused");
}

/// Theirs for ever, and nobody else's in another ledger at the same address.
fn new_handle(person: &Actor) -> String {
    let mut bytes = [0; 16];
    rand::fill(&mut bytes).expect("the system has a source of randomness");
    format!("{}.{}", person.number, BASE64URL_NOPAD.encode(&bytes))
}

fn owner<'a>(access: &'a Access, handle: &str) -> Option<&'a Arc<Actor>> {
    let (number, _) = handle.split_once('.')?;
    access
        .actor(ActorId(number.parse().ok()?))
        .filter(|it| is_let_in(it))
}

/// Under what wrong answers are counted. Not under the person's name: strangers would learn whose number it is, and could delay people
/// whom they can't name.
fn numbered(number: &str) -> String {
    format!("#{number}")
}

fn of(name: &str) -> String {
    format!("passkey of {name}")
}

fn new_of(name: &str) -> String {
    format!("new passkey of {name}")
}
