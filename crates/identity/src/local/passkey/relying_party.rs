//! Our side of passkeys: the questions, and what must hold of the answers (sections 7.1 and 7.2 of the recommendation).

use super::Passkey;
use super::address::Address;
use super::answer::{
    Answer, Assertion, AuthenticatorData, ClientData, PasskeyFault, Registration, authenticator_data,
};
use super::key::ALGORITHMS;
use crate::{IdentityError, MacKey, Seed, StoredValueError, text};
use aws_lc_rs::digest;
use data_encoding::BASE64URL_NOPAD;
use ledger::TimestampNs;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use std::fmt;

/// No passkey has a longer id, by the standard.
const ID_BYTES_MAX: usize = 1_023;
const PENDING_NS: u64 = 10 * 60 * 1_000_000_000;
/// What browsers are told, in milliseconds; they end the question a little before we do.
const TIMEOUT_MS: u64 = 9 * 60 * 1_000;

/// What devices call the ledger.
const NAME: &str = "Shanraq";
/// So many passkeys stand in a question about a name, whether somebody has it or not; of more, all do.
const NAMED_MIN: usize = 4;
/// Lengths that devices give their ids.
const ID_BYTES: [usize; 4] = [16, 20, 32, 64];

/// Where passkeys are good.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RelyingParty(Address);

/// Whose passkey it is to be.
#[derive(Clone, Copy, Debug)]
pub struct PasskeyPerson<'a> {
    /// What the device gives back at a login without a name; at most 64 bytes. Lasting, and nothing that tells who they are.
    pub handle: &'a str,
    /// Shown by the device.
    pub name: &'a str,
}

/// A question to a browser.
#[derive(Debug)]
pub struct BegunPasskey {
    /// JSON for `PublicKeyCredential.parseCreationOptionsFromJSON` or `parseRequestOptionsFromJSON`.
    pub options: Value,
    /// What the answer is compared with. To be used once.
    pub pending: PendingPasskey,
}

/// What is kept between a question and its answer.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct PendingPasskey {
    challenge: String,
    began: u64,
}

impl RelyingParty {
    /// `url` is where people open the ledger in their browser, such as `https://ledger.example`. Passkeys are bound to its host: under
    /// another one all are made anew.
    ///
    /// # Errors
    /// [`IdentityError::Setting`].
    pub fn new(url: &str) -> Result<Self, IdentityError> {
        Address::parse(url).map(Self)
    }

    /// The page that may ask for passkeys.
    #[must_use]
    pub fn origin(&self) -> &str {
        &self.0.origin
    }

    /// Asks a device for a new passkey. One that has one of the `existing` ones refuses.
    #[must_use]
    pub fn begin_registration(
        &self,
        person: PasskeyPerson<'_>,
        existing: &[Passkey],
        seed: &Seed,
        now: TimestampNs,
    ) -> BegunPasskey {
        let pending = PendingPasskey::new(seed, now);
        let algorithms = ALGORITHMS.map(|algorithm| json!({"type": "public-key", "alg": algorithm}));
        let options = json!({
            "rp": {"id": self.0.host, "name": NAME},
            "user": {
                "id": BASE64URL_NOPAD.encode(person.handle.as_bytes()),
                "name": person.name,
                "displayName": person.name,
            },
            "challenge": pending.challenge,
            "pubKeyCredParams": algorithms,
            "timeout": TIMEOUT_MS,
            "excludeCredentials": descriptors(existing),
            "authenticatorSelection": {
                "residentKey": "preferred",
                "userVerification": "preferred",
            },
            "attestation": "none",
        });
        BegunPasskey { options, pending }
    }

    /// The passkey that a device made.
    ///
    /// # Errors
    /// [`PasskeyFault`].
    pub fn finish_registration(
        &self,
        pending: &PendingPasskey,
        answer: &str,
        now: TimestampNs,
    ) -> Result<Passkey, PasskeyFault> {
        let answer = Answer::<Registration>::parse(answer)?;
        self.check_page(pending, "webauthn.create", &answer.response.client_data.0, now)?;
        let data = authenticator_data(&answer.response.attestation_object.0)?;
        let data = AuthenticatorData::parse(&data)?;
        data.check(&self.0.host)?;
        let made = data.new_key()?;
        if made.id != answer.id.0 || made.id.len() > ID_BYTES_MAX {
            return Err(PasskeyFault::Malformed);
        }
        Ok(Passkey {
            id: BASE64URL_NOPAD.encode(made.id),
            key: BASE64URL_NOPAD.encode(made.key),
            uses: data.uses,
            is_synced: data.is_synced(),
            is_verified: data.is_verified(),
            answered: 0,
            transports: known_transports(answer.response.transports),
        })
    }

    /// Asks for a proof by whichever passkey the device has; [`Self::handle`] then tells whose it is.
    #[must_use]
    pub fn begin_login(&self, seed: &Seed, now: TimestampNs) -> BegunPasskey {
        self.question(Vec::new(), "required", seed, now)
    }

    /// Asks for a proof by one of the passkeys of whoever has this name, as the second factor beside their password. Devices that don't
    /// keep passkeys themselves need the ids. Among them stand some that nobody has, so that strangers learn nothing about a name.
    #[must_use]
    pub fn begin_second_factor(
        &self,
        name: &str,
        passkeys: &[Passkey],
        hidden: &MacKey,
        seed: &Seed,
        now: TimestampNs,
    ) -> BegunPasskey {
        let made_up = (passkeys.len()..NAMED_MIN).map(|number| {
            let bytes: Vec<u8> = (0..2)
                .flat_map(|half| {
                    let parts = [name, &number.to_string(), &half.to_string()];
                    hidden.sign("passkey that nobody has", &parts).as_ref().to_vec()
                })
                .collect();
            BASE64URL_NOPAD.encode(&bytes[..ID_BYTES[usize::from(bytes[0]) % ID_BYTES.len()]])
        });
        let mut ids: Vec<String> = passkeys.iter().map(|it| it.id.clone()).chain(made_up).collect();
        ids.sort_unstable();
        let descriptor = |id: String| json!({"type": "public-key", "id": id});
        self.question(
            ids.into_iter().map(descriptor).collect(),
            "discouraged",
            seed,
            now,
        )
    }

    fn question(
        &self,
        allowed: Vec<Value>,
        verification: &str,
        seed: &Seed,
        now: TimestampNs,
    ) -> BegunPasskey {
        let pending = PendingPasskey::new(seed, now);
        let options = json!({
            "rpId": self.0.host,
            "challenge": pending.challenge,
            "timeout": TIMEOUT_MS,
            "allowCredentials": allowed,
            "userVerification": verification,
        });
        BegunPasskey { options, pending }
    }

    /// Whose passkey an answer claims to be by, to find the passkeys for [`Self::finish_login`].
    #[must_use]
    pub fn handle(answer: &str) -> Option<String> {
        let answer = Answer::<Assertion>::parse(answer).ok()?;
        String::from_utf8(answer.response.user_handle?.0).ok()
    }

    /// Which of the person's passkeys proves who they are without anything more, as it is to be kept from now on.
    ///
    /// # Errors
    /// [`PasskeyFault`].
    pub fn finish_login(
        &self,
        pending: &PendingPasskey,
        answer: &str,
        handle: &str,
        passkeys: &[Passkey],
        now: TimestampNs,
    ) -> Result<Passkey, PasskeyFault> {
        let (used, was_verified) = self.used(pending, answer, handle, passkeys, now)?;
        // A device that began without a PIN may have got one from a thief.
        match was_verified && used.is_verified {
            true => Ok(used),
            false => Err(PasskeyFault::Unverified),
        }
    }

    /// Which of them was used, as it is to be kept from now on. It is one factor: whoever holds the device may be anybody.
    ///
    /// # Errors
    /// [`PasskeyFault`].
    pub fn finish_second_factor(
        &self,
        pending: &PendingPasskey,
        answer: &str,
        handle: &str,
        passkeys: &[Passkey],
        now: TimestampNs,
    ) -> Result<Passkey, PasskeyFault> {
        let used = self.used(pending, answer, handle, passkeys, now);
        used.map(|(passkey, _)| passkey)
    }

    /// The passkey, and whether its device made sure who holds it.
    fn used(
        &self,
        pending: &PendingPasskey,
        answer: &str,
        handle: &str,
        passkeys: &[Passkey],
        now: TimestampNs,
    ) -> Result<(Passkey, bool), PasskeyFault> {
        let answer = Answer::<Assertion>::parse(answer)?;
        let id = BASE64URL_NOPAD.encode(&answer.id.0);
        let passkey = passkeys.iter().find(|passkey| passkey.id == id);
        let passkey = passkey.ok_or(PasskeyFault::Unknown)?;
        let answer = answer.response;
        // Safari sends an empty handle for a security key that stores none.
        if answer
            .user_handle
            .is_some_and(|it| !it.0.is_empty() && it.0 != handle.as_bytes())
        {
            return Err(PasskeyFault::Unknown);
        }
        self.check_page(pending, "webauthn.get", &answer.client_data.0, now)?;
        if pending.began <= passkey.answered {
            return Err(PasskeyFault::Answered);
        }
        let data = AuthenticatorData::parse(&answer.authenticator_data.0)?;
        data.check(&self.0.host)?;
        let page = digest::digest(&digest::SHA256, &answer.client_data.0);
        let signed = [&answer.authenticator_data.0, page.as_ref()].concat();
        let key = passkey.public_key().ok_or(PasskeyFault::Key)?;
        if !key.has_signed(&signed, &answer.signature.0) {
            return Err(PasskeyFault::Signature);
        }
        // Devices that do not count say 0 each time.
        if data.uses <= passkey.uses && (data.uses, passkey.uses) != (0, 0) {
            return Err(PasskeyFault::Copied);
        }
        let used = Passkey {
            uses: data.uses,
            answered: pending.began,
            ..passkey.clone()
        };
        Ok((used, data.is_verified()))
    }

    /// That the browser answers this question, for a page of ours.
    fn check_page(
        &self,
        pending: &PendingPasskey,
        kind: &str,
        client_data: &[u8],
        now: TimestampNs,
    ) -> Result<(), PasskeyFault> {
        let page: ClientData = serde_json::from_slice(client_data).map_err(|_| PasskeyFault::Malformed)?;
        if page.kind != kind || page.challenge != pending.challenge {
            return Err(PasskeyFault::Challenge);
        }
        if now.0.saturating_sub(pending.began) > PENDING_NS {
            return Err(PasskeyFault::Late);
        }
        match page.origin == self.0.origin && !page.cross_origin {
            true => Ok(()),
            false => Err(PasskeyFault::Origin),
        }
    }
}

impl PendingPasskey {
    fn new(seed: &Seed, now: TimestampNs) -> Self {
        Self {
            challenge: BASE64URL_NOPAD.encode(&seed.bytes::<32>("passkey challenge")),
            began: now.0,
        }
    }

    /// From what [`Self::to_text`] gave.
    ///
    /// # Errors
    /// [`StoredValueError`].
    pub fn from_text(stored: &str) -> Result<Self, StoredValueError> {
        text::read("question to a passkey", stored)
    }

    /// What to keep.
    #[must_use]
    pub fn to_text(&self) -> String {
        text::write(self)
    }
}

impl fmt::Debug for PendingPasskey {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("PendingPasskey(…)")
    }
}

/// Those that a browser can use; it may know more than we, but not many.
fn known_transports(mut told: Vec<String>) -> Vec<String> {
    told.retain(|transport| transport.len() <= 32);
    told.truncate(8);
    told
}

fn descriptors(passkeys: &[Passkey]) -> Vec<Value> {
    let descriptor = |it: &Passkey| json!({"type": "public-key", "id": it.id, "transports": it.transports});
    passkeys.iter().map(descriptor).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_question_about_a_name_is_the_same_each_time_and_tells_not_who_has_a_passkey() {
        let party = RelyingParty::new("https://ledger.example").expect("an address");
        let hidden = MacKey::new(1, &[7; 32]);
        let own = Passkey {
            id: BASE64URL_NOPAD.encode(&[1; 32]),
            key: String::new(),
            uses: 0,
            is_synced: false,
            is_verified: false,
            answered: 0,
            transports: vec!["usb".to_owned()],
        };
        let asked = |name, own: &[Passkey]| {
            let begun = party.begin_second_factor(name, own, &hidden, &Seed::draw(), TimestampNs(1));
            let allowed = begun.options["allowCredentials"].clone();
            serde_json::from_value::<Vec<Value>>(allowed).expect("a list")
        };
        assert_eq!(asked("nobody", &[]), asked("nobody", &[]));
        assert_ne!(asked("nobody", &[]), asked("somebody", &[]));
        let hers = asked("anna", std::slice::from_ref(&own));
        assert_eq!((hers.len(), asked("nobody", &[]).len()), (NAMED_MIN, NAMED_MIN));
        assert!(
            hers.contains(&json!({"type": "public-key", "id": own.id})),
            "{hers:?}"
        );
    }
}
