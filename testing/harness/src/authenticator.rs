//! A software passkey authenticator. It responds like a browser, and can also produce dishonest responses.

use aws_lc_rs::digest::{SHA256, digest};
use aws_lc_rs::signature::{Ed25519KeyPair, KeyPair as _};
use data_encoding::BASE64URL_NOPAD;
use serde_json::{Value, json};

const USER_PRESENT: u8 = 1;
const USER_VERIFIED: u8 = 1 << 2;
const HAS_CREDENTIAL_DATA: u8 = 1 << 6;

pub struct Device {
    credential_id: [u8; 16],
    key: Ed25519KeyPair,
    user_handle: String,
    /// The origin that the device reports.
    pub origin: String,
    /// The signature counter.
    pub sign_count: u32,
    /// Whether the device performs user verification.
    pub verifies_user: bool,
}

impl Device {
    pub fn new(origin: &str, number: u8) -> Self {
        Self {
            credential_id: [number; 16],
            key: Ed25519KeyPair::generate().expect("randomness is available"),
            user_handle: String::new(),
            origin: origin.to_owned(),
            sign_count: 0,
            verifies_user: true,
        }
    }

    fn authenticator_data(&mut self, relying_party_id: &Value, extra_flags: u8) -> Vec<u8> {
        self.sign_count += 1;
        let verified = if self.verifies_user { USER_VERIFIED } else { 0 };
        let relying_party_hash = digest(
            &SHA256,
            relying_party_id
                .as_str()
                .expect("the RP id is a string")
                .as_bytes(),
        );
        [
            relying_party_hash.as_ref(),
            &[USER_PRESENT | verified | extra_flags],
            &self.sign_count.to_be_bytes(),
        ]
        .concat()
    }

    fn client_data(&self, kind: &str, challenge: &Value) -> Vec<u8> {
        let client_data =
            json!({"type": kind, "challenge": challenge, "origin": self.origin, "crossOrigin": false});
        client_data.to_string().into_bytes()
    }

    /// The result of `navigator.credentials.create`.
    pub fn create(&mut self, options: &Value) -> Value {
        self.user_handle = options["user"]["id"]
            .as_str()
            .expect("the options have a user id")
            .to_owned();
        // {1: OKP, 3: EdDSA, -1: Ed25519, -2: the key}, then {"fmt": "none", "attStmt": {}, "authData": …}.
        let cose_key = [
            &[0xa4, 1, 1, 3, 0x27, 0x20, 6, 0x21, 0x58, 32][..],
            self.key.public_key().as_ref(),
        ]
        .concat();
        let data = [
            self.authenticator_data(&options["rp"]["id"], HAS_CREDENTIAL_DATA),
            vec![0; 16],
            vec![0, 16],
            self.credential_id.to_vec(),
            cose_key,
        ]
        .concat();
        let length = u16::try_from(data.len())
            .expect("the data is short")
            .to_be_bytes();
        let cbor_prefix = b"\xa3\x63fmt\x64none\x67attStmt\xa0\x68authData\x59";
        let attestation = [&cbor_prefix[..], &length, &data].concat();
        self.credential(json!({
            "clientDataJSON": BASE64URL_NOPAD.encode(&self.client_data("webauthn.create", &options["challenge"])),
            "attestationObject": BASE64URL_NOPAD.encode(&attestation),
        }))
    }

    /// The result of `navigator.credentials.get`.
    pub fn get(&mut self, options: &Value) -> Value {
        let data = self.authenticator_data(&options["rpId"], 0);
        let client_data = self.client_data("webauthn.get", &options["challenge"]);
        let signing_input = [&data, digest(&SHA256, &client_data).as_ref()].concat();
        self.credential(json!({
            "clientDataJSON": BASE64URL_NOPAD.encode(&client_data),
            "authenticatorData": BASE64URL_NOPAD.encode(&data),
            "signature": BASE64URL_NOPAD.encode(self.key.sign(&signing_input).as_ref()),
            "userHandle": self.user_handle,
        }))
    }

    fn credential(&self, response: Value) -> Value {
        let id = BASE64URL_NOPAD.encode(&self.credential_id);
        json!({"id": id, "rawId": id, "type": "public-key", "response": response})
    }

    /// Makes this device present the user handle of another.
    pub fn impersonate(&mut self, other: &Self) {
        self.user_handle.clone_from(&other.user_handle);
    }
}
