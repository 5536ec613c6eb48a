//! The WebAuthn relying party: issues challenges and verifies responses (sections 7.1 and 7.2 of the
//! specification).

use super::Passkey;
use super::key::ALGORITHMS;
use super::origin::PublicOrigin;
use super::response::{
    Assertion, AuthenticatorData, ClientData, CredentialResponse, PasskeyError, Registration,
    extract_authenticator_data,
};
use crate::{IdentityError, MacKey, Seed, StoredValueError, stored_format};
use aws_lc_rs::digest;
use data_encoding::BASE64URL_NOPAD;
use ledger::TimestampNs;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use std::fmt;

/// The maximum length of a credential id, according to the specification.
const CREDENTIAL_ID_BYTES_MAX: usize = 1_023;
const CHALLENGE_TIMEOUT_NS: u64 = 10 * 60 * 1_000_000_000;
/// The timeout sent to browsers. It is slightly shorter than ours, so that they give up first.
const BROWSER_TIMEOUT_MS: u64 = 9 * 60 * 1_000;

/// The relying party name that authenticators display.
const RELYING_PARTY_NAME: &str = "Shanraq";
/// `allowCredentials` is padded to this length whether or not the user exists. A user with more passkeys gets
/// all of them listed.
const ALLOWED_CREDENTIALS_MIN: usize = 4;
/// Credential id lengths that real authenticators use.
const DECOY_ID_LENGTHS: [usize; 4] = [16, 20, 32, 64];

/// The origin for which passkeys are valid.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RelyingParty(PublicOrigin);

/// The user for whom a passkey is registered.
#[derive(Clone, Copy, Debug)]
pub struct PasskeyUser<'a> {
    /// The user handle, which the authenticator returns in a login without a user name. At most 64 bytes. It
    /// must be stable and must not reveal the user's identity.
    pub handle: &'a str,
    /// The name that the authenticator displays.
    pub name: &'a str,
}

/// A challenge for a browser.
#[derive(Debug)]
pub struct PasskeyChallenge {
    /// JSON for `PublicKeyCredential.parseCreationOptionsFromJSON` or `parseRequestOptionsFromJSON`.
    pub options: Value,
    /// The state that the response is verified against. Use it only once.
    pub pending: PendingPasskey,
}

/// The state kept between a challenge and its response.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct PendingPasskey {
    challenge: String,
    began: u64,
}

impl RelyingParty {
    /// `url` is where users open the ledger in a browser, such as `https://ledger.example`. Passkeys are
    /// bound to its host, so changing the host requires registering them all again.
    ///
    /// # Errors
    /// [`IdentityError::Setting`].
    pub fn new(url: &str) -> Result<Self, IdentityError> {
        PublicOrigin::parse(url).map(Self)
    }

    /// The origin that may request passkeys.
    #[must_use]
    pub fn origin(&self) -> &str {
        &self.0.origin
    }

    /// Starts a registration. An authenticator that already holds one of `existing_passkeys` refuses it.
    #[must_use]
    pub fn begin_registration(
        &self,
        user: PasskeyUser<'_>,
        existing_passkeys: &[Passkey],
        seed: &Seed,
        now: TimestampNs,
    ) -> PasskeyChallenge {
        let pending = PendingPasskey::new(seed, now);
        let algorithms = ALGORITHMS.map(|algorithm| json!({"type": "public-key", "alg": algorithm}));
        let options = json!({
            "rp": {"id": self.0.host, "name": RELYING_PARTY_NAME},
            "user": {
                "id": BASE64URL_NOPAD.encode(user.handle.as_bytes()),
                "name": user.name,
                "displayName": user.name,
            },
            "challenge": pending.challenge,
            "pubKeyCredParams": algorithms,
            "timeout": BROWSER_TIMEOUT_MS,
            "excludeCredentials": credential_descriptors(existing_passkeys),
            "authenticatorSelection": {
                "residentKey": "preferred",
                "userVerification": "preferred",
            },
            "attestation": "none",
        });
        PasskeyChallenge { options, pending }
    }

    /// Verifies a registration response and returns the new passkey.
    ///
    /// # Errors
    /// [`PasskeyError`].
    pub fn finish_registration(
        &self,
        pending: &PendingPasskey,
        response: &str,
        now: TimestampNs,
    ) -> Result<Passkey, PasskeyError> {
        let response = CredentialResponse::<Registration>::parse(response)?;
        self.check_client_data(pending, "webauthn.create", &response.response.client_data.0, now)?;
        let data = extract_authenticator_data(&response.response.attestation_object.0)?;
        let data = AuthenticatorData::parse(&data)?;
        data.check(&self.0.host)?;
        let credential = data.attested_credential()?;
        if credential.id != response.id.0 || credential.id.len() > CREDENTIAL_ID_BYTES_MAX {
            return Err(PasskeyError::Malformed);
        }
        Ok(Passkey {
            id: BASE64URL_NOPAD.encode(credential.id),
            key: BASE64URL_NOPAD.encode(credential.key),
            uses: data.sign_count,
            is_synced: data.is_synced(),
            is_verified: data.is_user_verified(),
            answered: 0,
            transports: bounded_transports(response.response.transports),
        })
    }

    /// Starts a login with any passkey that the authenticator holds. [`Self::handle`] then identifies the
    /// user.
    #[must_use]
    pub fn begin_login(&self, seed: &Seed, now: TimestampNs) -> PasskeyChallenge {
        self.assertion_challenge(Vec::new(), "required", seed, now)
    }

    /// Starts a second-factor check with one of the named user's passkeys. Authenticators without
    /// discoverable credentials need the ids. The list is padded with decoys to prevent user enumeration.
    #[must_use]
    pub fn begin_second_factor(
        &self,
        user_name: &str,
        passkeys: &[Passkey],
        decoy_key: &MacKey,
        seed: &Seed,
        now: TimestampNs,
    ) -> PasskeyChallenge {
        let decoys = (passkeys.len()..ALLOWED_CREDENTIALS_MIN).map(|decoy_index| {
            let bytes: Vec<u8> = (0..2)
                .flat_map(|half| {
                    let parts = [user_name, &decoy_index.to_string(), &half.to_string()];
                    decoy_key
                        .sign("passkey that nobody has", &parts)
                        .as_ref()
                        .to_vec()
                })
                .collect();
            BASE64URL_NOPAD.encode(&bytes[..DECOY_ID_LENGTHS[usize::from(bytes[0]) % DECOY_ID_LENGTHS.len()]])
        });
        let mut ids: Vec<String> = passkeys.iter().map(|it| it.id.clone()).chain(decoys).collect();
        ids.sort_unstable();
        let descriptor = |id: String| json!({"type": "public-key", "id": id});
        self.assertion_challenge(
            ids.into_iter().map(descriptor).collect(),
            "discouraged",
            seed,
            now,
        )
    }

    fn assertion_challenge(
        &self,
        allowed_credentials: Vec<Value>,
        user_verification: &str,
        seed: &Seed,
        now: TimestampNs,
    ) -> PasskeyChallenge {
        let pending = PendingPasskey::new(seed, now);
        let options = json!({
            "rpId": self.0.host,
            "challenge": pending.challenge,
            "timeout": BROWSER_TIMEOUT_MS,
            "allowCredentials": allowed_credentials,
            "userVerification": user_verification,
        });
        PasskeyChallenge { options, pending }
    }

    /// The unverified user handle in a response, for looking up the passkeys to pass to
    /// [`Self::finish_login`].
    #[must_use]
    pub fn claimed_user_handle(response: &str) -> Option<String> {
        let response = CredentialResponse::<Assertion>::parse(response).ok()?;
        String::from_utf8(response.response.user_handle?.0).ok()
    }

    /// Verifies a passwordless login. Returns the updated passkey, which the caller must store.
    ///
    /// # Errors
    /// [`PasskeyError`].
    pub fn finish_login(
        &self,
        pending: &PendingPasskey,
        response: &str,
        user_handle: &str,
        passkeys: &[Passkey],
        now: TimestampNs,
    ) -> Result<Passkey, PasskeyError> {
        let (updated_passkey, was_verified) =
            self.verify_assertion(pending, response, user_handle, passkeys, now)?;
        // A thief may have set a PIN on an authenticator that was registered without one.
        match was_verified && updated_passkey.is_verified {
            true => Ok(updated_passkey),
            false => Err(PasskeyError::UserNotVerified),
        }
    }

    /// Verifies a second factor. Returns the updated passkey, which the caller must store. This proves only
    /// possession of the authenticator.
    ///
    /// # Errors
    /// [`PasskeyError`].
    pub fn finish_second_factor(
        &self,
        pending: &PendingPasskey,
        response: &str,
        user_handle: &str,
        passkeys: &[Passkey],
        now: TimestampNs,
    ) -> Result<Passkey, PasskeyError> {
        let verification = self.verify_assertion(pending, response, user_handle, passkeys, now);
        verification.map(|(passkey, _)| passkey)
    }

    /// Returns the updated passkey, and whether the authenticator verified the user.
    fn verify_assertion(
        &self,
        pending: &PendingPasskey,
        response: &str,
        user_handle: &str,
        passkeys: &[Passkey],
        now: TimestampNs,
    ) -> Result<(Passkey, bool), PasskeyError> {
        let response = CredentialResponse::<Assertion>::parse(response)?;
        let id = BASE64URL_NOPAD.encode(&response.id.0);
        let passkey = passkeys.iter().find(|passkey| passkey.id == id);
        let passkey = passkey.ok_or(PasskeyError::UnknownPasskey)?;
        let response = response.response;
        // Safari sends an empty handle for a security key that stores none.
        if response
            .user_handle
            .is_some_and(|it| !it.0.is_empty() && it.0 != user_handle.as_bytes())
        {
            return Err(PasskeyError::UnknownPasskey);
        }
        self.check_client_data(pending, "webauthn.get", &response.client_data.0, now)?;
        if pending.began <= passkey.answered {
            return Err(PasskeyError::Replayed);
        }
        let data = AuthenticatorData::parse(&response.authenticator_data.0)?;
        data.check(&self.0.host)?;
        let client_data_hash = digest::digest(&digest::SHA256, &response.client_data.0);
        let signed_message = [&response.authenticator_data.0, client_data_hash.as_ref()].concat();
        let key = passkey.public_key().ok_or(PasskeyError::UnsupportedKey)?;
        if !key.verify(&signed_message, &response.signature.0) {
            return Err(PasskeyError::InvalidSignature);
        }
        // Authenticators without a signature counter always report 0.
        if data.sign_count <= passkey.uses && (data.sign_count, passkey.uses) != (0, 0) {
            return Err(PasskeyError::Cloned);
        }
        let updated_passkey = Passkey {
            uses: data.sign_count,
            answered: pending.began,
            ..passkey.clone()
        };
        Ok((updated_passkey, data.is_user_verified()))
    }

    /// Checks that the response is for this challenge and comes from our origin.
    fn check_client_data(
        &self,
        pending: &PendingPasskey,
        expected_type: &str,
        client_data: &[u8],
        now: TimestampNs,
    ) -> Result<(), PasskeyError> {
        let parsed: ClientData = serde_json::from_slice(client_data).map_err(|_| PasskeyError::Malformed)?;
        if parsed.kind != expected_type || parsed.challenge != pending.challenge {
            return Err(PasskeyError::ChallengeMismatch);
        }
        if now.0.saturating_sub(pending.began) > CHALLENGE_TIMEOUT_NS {
            return Err(PasskeyError::Expired);
        }
        match parsed.origin == self.0.origin && !parsed.cross_origin {
            true => Ok(()),
            false => Err(PasskeyError::OriginMismatch),
        }
    }
}

impl PendingPasskey {
    fn new(seed: &Seed, now: TimestampNs) -> Self {
        Self {
            challenge: BASE64URL_NOPAD.encode(&seed.derive_bytes::<32>("passkey challenge")),
            began: now.0,
        }
    }

    /// Parses the output of [`Self::to_text`].
    ///
    /// # Errors
    /// [`StoredValueError`].
    pub fn from_text(stored: &str) -> Result<Self, StoredValueError> {
        stored_format::read("passkey challenge", stored)
    }

    /// Serializes the state for storage.
    #[must_use]
    pub fn to_text(&self) -> String {
        stored_format::write(self)
    }
}

impl fmt::Debug for PendingPasskey {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("PendingPasskey(…)")
    }
}

/// Bounds the number and length of the reported transports. Unknown values are kept, because browsers may
/// support more than we know.
fn bounded_transports(mut transports: Vec<String>) -> Vec<String> {
    transports.retain(|transport| transport.len() <= 32);
    transports.truncate(8);
    transports
}

fn credential_descriptors(passkeys: &[Passkey]) -> Vec<Value> {
    let descriptor = |it: &Passkey| json!({"type": "public-key", "id": it.id, "transports": it.transports});
    passkeys.iter().map(descriptor).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn allowed_credentials_are_stable_and_do_not_reveal_who_has_a_passkey() {
        let relying_party = RelyingParty::new("https://ledger.example").expect("the URL is valid");
        let decoy_key = MacKey::new(1, &[7; 32]);
        let passkey = Passkey {
            id: BASE64URL_NOPAD.encode(&[1; 32]),
            key: String::new(),
            uses: 0,
            is_synced: false,
            is_verified: false,
            answered: 0,
            transports: vec!["usb".to_owned()],
        };
        let allowed_for = |name, passkeys: &[Passkey]| {
            let challenge = relying_party.begin_second_factor(
                name,
                passkeys,
                &decoy_key,
                &Seed::random(),
                TimestampNs(1),
            );
            let allowed = challenge.options["allowCredentials"].clone();
            serde_json::from_value::<Vec<Value>>(allowed).expect("`allowCredentials` is an array")
        };
        assert_eq!(allowed_for("nobody", &[]), allowed_for("nobody", &[]));
        assert_ne!(allowed_for("nobody", &[]), allowed_for("somebody", &[]));
        let existing_user_list = allowed_for("anna", std::slice::from_ref(&passkey));
        assert_eq!(
            (existing_user_list.len(), allowed_for("nobody", &[]).len()),
            (ALLOWED_CREDENTIALS_MIN, ALLOWED_CREDENTIALS_MIN)
        );
        assert!(
            existing_user_list.contains(&json!({"type": "public-key", "id": passkey.id})),
            "{existing_user_list:?}"
        );
    }
}
