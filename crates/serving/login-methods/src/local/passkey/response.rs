//! Parses browser responses, in the format of `PublicKeyCredential.toJSON()`, and the authenticator data in
//! them.

use super::key::PublicKey;
use aws_lc_rs::digest;
use ciborium::Value;
use data_encoding::BASE64URL_NOPAD;
use serde::{Deserialize, Deserializer};

/// Far larger than any real authenticator response.
const RESPONSE_BYTES_MAX: usize = 65_536;

/// Why a passkey registration or login was rejected.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[allow(missing_docs, reason = "the error message documents each variant")]
pub enum PasskeyError {
    #[error("the WebAuthn response is malformed")]
    Malformed,
    #[error("the WebAuthn response is for a different challenge")]
    ChallengeMismatch,
    #[error("the WebAuthn challenge has already been used")]
    Replayed,
    #[error("the WebAuthn challenge expired after 10 minutes; start again")]
    Expired,
    #[error("the WebAuthn response comes from a different origin")]
    OriginMismatch,
    #[error("the passkey is for a different relying party")]
    RelyingPartyMismatch,
    #[error("the authenticator did not confirm user presence")]
    UserNotPresent,
    #[error("the authenticator did not verify the user")]
    UserNotVerified,
    #[error("the passkey's key type is not supported")]
    UnsupportedKey,
    #[error("the passkey is not registered for this user")]
    UnknownPasskey,
    #[error("the passkey's signature is invalid")]
    InvalidSignature,
    #[error("the passkey's signature counter did not increase; the passkey may have been cloned")]
    Cloned,
}

/// Bytes in base64url.
#[derive(Debug)]
pub(super) struct Base64UrlBytes(pub(super) Vec<u8>);

impl<'de> Deserialize<'de> for Base64UrlBytes {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let text = String::deserialize(deserializer)?;
        let bytes = BASE64URL_NOPAD.decode(text.trim_end_matches('=').as_bytes());
        bytes.map(Self).map_err(serde::de::Error::custom)
    }
}

/// A registration or assertion response.
#[derive(Debug, Deserialize)]
pub(super) struct CredentialResponse<R> {
    #[serde(rename = "rawId")]
    pub(super) id: Base64UrlBytes,
    pub(super) response: R,
}

#[derive(Debug, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Registration {
    #[serde(rename = "clientDataJSON")]
    pub(super) client_data: Base64UrlBytes,
    pub(super) attestation_object: Base64UrlBytes,
    #[serde(default)]
    pub(super) transports: Vec<String>,
}

#[derive(Debug, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Assertion {
    #[serde(rename = "clientDataJSON")]
    pub(super) client_data: Base64UrlBytes,
    pub(super) authenticator_data: Base64UrlBytes,
    pub(super) signature: Base64UrlBytes,
    pub(super) user_handle: Option<Base64UrlBytes>,
}

impl<R: for<'de> Deserialize<'de>> CredentialResponse<R> {
    pub(super) fn parse(text: &str) -> Result<Self, PasskeyError> {
        let is_within_limit = text.len() <= RESPONSE_BYTES_MAX;
        let parsed = is_within_limit.then(|| serde_json::from_str(text).ok()).flatten();
        parsed.ok_or(PasskeyError::Malformed)
    }
}

/// The browser's `clientDataJSON`, which describes the requesting page.
#[derive(Debug, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct ClientData {
    #[serde(rename = "type")]
    pub(super) kind: String,
    pub(super) challenge: String,
    pub(super) origin: String,
    #[serde(default)]
    pub(super) cross_origin: bool,
}

/// The data that the authenticator reports and signs.
#[derive(Debug)]
pub(super) struct AuthenticatorData<'a> {
    rp_id_hash: &'a [u8],
    flags: u8,
    pub(super) sign_count: u32,
    /// The variable-length part: attested credential data and extensions.
    variable_part: &'a [u8],
}

/// A credential that an authenticator has just created.
#[derive(Debug)]
pub(super) struct AttestedCredential<'a> {
    pub(super) id: &'a [u8],
    /// The public key in COSE format.
    pub(super) key: &'a [u8],
}

impl<'a> AuthenticatorData<'a> {
    const USER_PRESENT: u8 = 1;
    const USER_VERIFIED: u8 = 1 << 2;
    const BACKUP_ELIGIBLE: u8 = 1 << 3;
    const BACKED_UP: u8 = 1 << 4;
    const HAS_CREDENTIAL: u8 = 1 << 6;

    pub(super) fn parse(bytes: &'a [u8]) -> Result<Self, PasskeyError> {
        let (rp_id_hash, rest) = bytes.split_at_checked(32).ok_or(PasskeyError::Malformed)?;
        let (&[flags, a, b, c, d], rest) = rest.split_first_chunk().ok_or(PasskeyError::Malformed)?;
        // WebAuthn Level 3, sections 7.1 and 7.2: the backup state flag requires the backup eligibility flag.
        if flags & Self::BACKED_UP != 0 && flags & Self::BACKUP_ELIGIBLE == 0 {
            return Err(PasskeyError::Malformed);
        }
        Ok(Self {
            rp_id_hash,
            flags,
            sign_count: u32::from_be_bytes([a, b, c, d]),
            variable_part: rest,
        })
    }

    /// Checks the relying party id and user presence.
    pub(super) fn check(&self, rp_id: &str) -> Result<(), PasskeyError> {
        if self.rp_id_hash != digest::digest(&digest::SHA256, rp_id.as_bytes()).as_ref() {
            return Err(PasskeyError::RelyingPartyMismatch);
        }
        match self.flags & Self::USER_PRESENT != 0 {
            true => Ok(()),
            false => Err(PasskeyError::UserNotPresent),
        }
    }

    /// Whether the authenticator verified the user by fingerprint, face or PIN.
    pub(super) fn is_user_verified(&self) -> bool {
        self.flags & Self::USER_VERIFIED != 0
    }

    pub(super) fn is_synced(&self) -> bool {
        self.flags & Self::BACKUP_ELIGIBLE != 0
    }

    pub(super) fn attested_credential(&self) -> Result<AttestedCredential<'a>, PasskeyError> {
        let split_credential_id = || {
            // The AAGUID (16 bytes), followed by the length of the credential id.
            let (head, rest) = self.variable_part.split_at_checked(18)?;
            let length = u16::from_be_bytes([head[16], head[17]]);
            let (id, rest) = rest.split_at_checked(length.into())?;
            Some((id, rest))
        };
        let has_key = self.flags & Self::HAS_CREDENTIAL != 0;
        let (id, rest) = has_key
            .then(split_credential_id)
            .flatten()
            .ok_or(PasskeyError::Malformed)?;
        let mut remaining = rest;
        PublicKey::read(&mut remaining).ok_or(PasskeyError::UnsupportedKey)?;
        let key = &rest[..rest.len() - remaining.len()];
        Ok(AttestedCredential { id, key })
    }
}

/// Extracts the authenticator data from an attestation object. The attestation statement is ignored, because
/// any authenticator model is accepted.
pub(super) fn extract_authenticator_data(attestation: &[u8]) -> Result<Vec<u8>, PasskeyError> {
    let attestation = ciborium::from_reader::<Value, _>(attestation).ok();
    let fields = attestation.and_then(|it| it.into_map().ok()).unwrap_or_default();
    let data = fields
        .into_iter()
        .find(|(name, _)| name.as_text() == Some("authData"));
    data.and_then(|(_, data)| data.into_bytes().ok())
        .ok_or(PasskeyError::Malformed)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn authenticator_data_requires_the_relying_party_and_user_presence() {
        let data = |flags: u8| {
            let rp_id_hash = digest::digest(&digest::SHA256, b"ledger.example");
            [rp_id_hash.as_ref(), &[flags, 0, 0, 1, 2]].concat()
        };
        let check = |flags, rp_id| AuthenticatorData::parse(&data(flags)).and_then(|it| it.check(rp_id));
        let table = [
            (0b0101, "ledger.example", Ok(())),
            (0b0101, "example", Err(PasskeyError::RelyingPartyMismatch)),
            (0b0001, "ledger.example", Ok(())),
            (0b0100, "ledger.example", Err(PasskeyError::UserNotPresent)),
            (0b1_1101, "ledger.example", Ok(())),
            (0b1_0101, "ledger.example", Err(PasskeyError::Malformed)),
        ];
        for (flags, rp_id, expected) in table {
            assert_eq!(check(flags, rp_id), expected, "{flags:b} {rp_id}");
        }
        let sign_count = AuthenticatorData::parse(&data(0)).map(|data| data.sign_count);
        assert_eq!(sign_count, Ok(0x0102));
        assert!(AuthenticatorData::parse(&data(0)[..36]).is_err());
    }

    #[test]
    fn a_credential_truncated_at_any_length_is_rejected() {
        let key = [&[0xa4, 1, 1, 3, 0x27, 0x20, 6, 0x21, 0x58, 32][..], &[7; 32]].concat();
        let head = [&[0; 32][..], &[0b100_0101, 0, 0, 0, 0], &[0; 16], &[0, 3], b"abc"].concat();
        let whole = [head, key.clone()].concat();
        let credential = AuthenticatorData::parse(&whole)
            .expect("the data is complete")
            .attested_credential();
        let credential = credential.expect("the data contains a credential");
        assert_eq!((credential.id, credential.key), (&b"abc"[..], key.as_slice()));
        for length in 0..whole.len() {
            let truncated = AuthenticatorData::parse(&whole[..length])
                .and_then(|it| it.attested_credential().map(|_| ()));
            assert!(truncated.is_err(), "{length}");
        }
    }
}
