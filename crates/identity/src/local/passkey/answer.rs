//! Browsers' answers, as `PublicKeyCredential.toJSON()` gives them, and what authenticators say in them.

use super::key::PublicKey;
use aws_lc_rs::digest;
use ciborium::Value;
use data_encoding::BASE64URL_NOPAD;
use serde::{Deserialize, Deserializer};

/// Far above what an authenticator has to say.
const ANSWER_BYTES_MAX: usize = 65_536;

/// Why a passkey was not made, or proves nothing.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[allow(missing_docs, reason = "each variant is its text")]
pub enum PasskeyFault {
    #[error("the answer is not what a browser gives")]
    Malformed,
    #[error("it answers another question")]
    Challenge,
    #[error("its question was answered before")]
    Answered,
    #[error("it took longer than 10 minutes")]
    Late,
    #[error("it comes from a page at another address")]
    Origin,
    #[error("it is for another address")]
    OtherParty,
    #[error("nobody touched the device")]
    Unattended,
    #[error("the device did not make sure who holds it")]
    Unverified,
    #[error("its kind of key is not known here")]
    Key,
    #[error("it is not one of this person's")]
    Unknown,
    #[error("its signature is wrong")]
    Signature,
    #[error("it was used elsewhere since: somebody has a copy")]
    Copied,
}

/// Bytes in base64url.
#[derive(Debug)]
pub(super) struct Bytes(pub(super) Vec<u8>);

impl<'de> Deserialize<'de> for Bytes {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let text = String::deserialize(deserializer)?;
        let bytes = BASE64URL_NOPAD.decode(text.trim_end_matches('=').as_bytes());
        bytes.map(Self).map_err(serde::de::Error::custom)
    }
}

/// An answer of either kind.
#[derive(Debug, Deserialize)]
pub(super) struct Answer<R> {
    #[serde(rename = "rawId")]
    pub(super) id: Bytes,
    pub(super) response: R,
}

#[derive(Debug, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Registration {
    #[serde(rename = "clientDataJSON")]
    pub(super) client_data: Bytes,
    pub(super) attestation_object: Bytes,
    #[serde(default)]
    pub(super) transports: Vec<String>,
}

#[derive(Debug, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Assertion {
    #[serde(rename = "clientDataJSON")]
    pub(super) client_data: Bytes,
    pub(super) authenticator_data: Bytes,
    pub(super) signature: Bytes,
    pub(super) user_handle: Option<Bytes>,
}

impl<R: for<'de> Deserialize<'de>> Answer<R> {
    pub(super) fn parse(text: &str) -> Result<Self, PasskeyFault> {
        let is_short = text.len() <= ANSWER_BYTES_MAX;
        let parsed = is_short.then(|| serde_json::from_str(text).ok()).flatten();
        parsed.ok_or(PasskeyFault::Malformed)
    }
}

/// What the browser says of the page that asked.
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

/// What the authenticator says and signs.
#[derive(Debug)]
pub(super) struct AuthenticatorData<'a> {
    party: &'a [u8],
    flags: u8,
    pub(super) uses: u32,
    /// Behind the fixed part: a new key, extensions.
    rest: &'a [u8],
}

/// A key that an authenticator made.
#[derive(Debug)]
pub(super) struct NewKey<'a> {
    pub(super) id: &'a [u8],
    /// COSE.
    pub(super) key: &'a [u8],
}

impl<'a> AuthenticatorData<'a> {
    const PRESENT: u8 = 1;
    const VERIFIED: u8 = 1 << 2;
    const MAY_BE_COPIED: u8 = 1 << 3;
    const IS_COPIED: u8 = 1 << 4;
    const HAS_KEY: u8 = 1 << 6;

    pub(super) fn parse(bytes: &'a [u8]) -> Result<Self, PasskeyFault> {
        let (party, rest) = bytes.split_at_checked(32).ok_or(PasskeyFault::Malformed)?;
        let (&[flags, a, b, c, d], rest) = rest.split_first_chunk().ok_or(PasskeyFault::Malformed)?;
        // Web Authentication 3, sections 7.1 and 7.2: only a key that may be backed up can be backed up.
        if flags & Self::IS_COPIED != 0 && flags & Self::MAY_BE_COPIED == 0 {
            return Err(PasskeyFault::Malformed);
        }
        Ok(Self {
            party,
            flags,
            uses: u32::from_be_bytes([a, b, c, d]),
            rest,
        })
    }

    /// That it is for this address, and that somebody was at the device.
    pub(super) fn check(&self, party: &str) -> Result<(), PasskeyFault> {
        if self.party != digest::digest(&digest::SHA256, party.as_bytes()).as_ref() {
            return Err(PasskeyFault::OtherParty);
        }
        match self.flags & Self::PRESENT != 0 {
            true => Ok(()),
            false => Err(PasskeyFault::Unattended),
        }
    }

    /// Whether the device asked its holder for a finger, a face or a PIN.
    pub(super) fn is_verified(&self) -> bool {
        self.flags & Self::VERIFIED != 0
    }

    pub(super) fn is_synced(&self) -> bool {
        self.flags & Self::MAY_BE_COPIED != 0
    }

    pub(super) fn new_key(&self) -> Result<NewKey<'a>, PasskeyFault> {
        let found = || {
            // The make of the device, and how long the id is.
            let (head, rest) = self.rest.split_at_checked(18)?;
            let length = u16::from_be_bytes([head[16], head[17]]);
            let (id, rest) = rest.split_at_checked(length.into())?;
            Some((id, rest))
        };
        let has_key = self.flags & Self::HAS_KEY != 0;
        let (id, rest) = has_key.then(found).flatten().ok_or(PasskeyFault::Malformed)?;
        let mut behind = rest;
        PublicKey::read(&mut behind).ok_or(PasskeyFault::Key)?;
        let key = &rest[..rest.len() - behind.len()];
        Ok(NewKey { id, key })
    }
}

/// The authenticator's part of an attestation. Who made the device is not asked, so what vouches for it is not looked at.
pub(super) fn authenticator_data(attestation: &[u8]) -> Result<Vec<u8>, PasskeyFault> {
    let attestation = ciborium::from_reader::<Value, _>(attestation).ok();
    let fields = attestation.and_then(|it| it.into_map().ok()).unwrap_or_default();
    let data = fields
        .into_iter()
        .find(|(name, _)| name.as_text() == Some("authData"));
    data.and_then(|(_, data)| data.into_bytes().ok())
        .ok_or(PasskeyFault::Malformed)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_an_authenticator_signs_is_for_one_address_and_somebody_who_was_there() {
        let data = |flags: u8| {
            let party = digest::digest(&digest::SHA256, b"ledger.example");
            [party.as_ref(), &[flags, 0, 0, 1, 2]].concat()
        };
        let check = |flags, party| AuthenticatorData::parse(&data(flags)).and_then(|it| it.check(party));
        let table = [
            (0b0101, "ledger.example", Ok(())),
            (0b0101, "example", Err(PasskeyFault::OtherParty)),
            (0b0001, "ledger.example", Ok(())),
            (0b0100, "ledger.example", Err(PasskeyFault::Unattended)),
            (0b1_1101, "ledger.example", Ok(())),
            (0b1_0101, "ledger.example", Err(PasskeyFault::Malformed)),
        ];
        for (flags, party, expected) in table {
            assert_eq!(check(flags, party), expected, "{flags:b} {party}");
        }
        let uses = AuthenticatorData::parse(&data(0)).map(|data| data.uses);
        assert_eq!(uses, Ok(0x0102));
        assert!(AuthenticatorData::parse(&data(0)[..36]).is_err());
    }

    #[test]
    fn a_cut_off_key_is_an_error_wherever_it_is_cut() {
        let key = [&[0xa4, 1, 1, 3, 0x27, 0x20, 6, 0x21, 0x58, 32][..], &[7; 32]].concat();
        let head = [&[0; 32][..], &[0b100_0101, 0, 0, 0, 0], &[0; 16], &[0, 3], b"abc"].concat();
        let whole = [head, key.clone()].concat();
        let made = AuthenticatorData::parse(&whole).expect("it is whole").new_key();
        let made = made.expect("it has a key");
        assert_eq!((made.id, made.key), (&b"abc"[..], key.as_slice()));
        for length in 0..whole.len() {
            let cut = AuthenticatorData::parse(&whole[..length]).and_then(|it| it.new_key().map(|_| ()));
            assert!(cut.is_err(), "{length}");
        }
    }
}
