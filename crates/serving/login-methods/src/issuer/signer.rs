//! Test helpers that generate issuer keys and sign tokens.

use super::keys::KeySet;
use aws_lc_rs::signature::{ECDSA_P256_SHA256_FIXED_SIGNING, EcdsaKeyPair};
use jsonwebtoken::jwk::Jwk;
use jsonwebtoken::{Algorithm, EncodingKey, Header, encode};
use serde_json::{Value, json};

pub(super) struct Signer {
    key_id: &'static str,
    key: EncodingKey,
}

impl Signer {
    pub(super) fn new(key_id: &'static str) -> Self {
        let pair = EcdsaKeyPair::generate(&ECDSA_P256_SHA256_FIXED_SIGNING).expect("key generation succeeds");
        let der = pair.to_pkcs8v1().expect("the key encodes as PKCS#8");
        Self {
            key_id,
            key: EncodingKey::from_ec_der(der.as_ref()),
        }
    }

    pub(super) fn jwk(&self) -> Value {
        let mut jwk = Jwk::from_encoding_key(&self.key, Algorithm::ES256).expect("the key converts to a JWK");
        jwk.common.key_id = Some(self.key_id.to_owned());
        serde_json::to_value(jwk).expect("the JWK serializes")
    }

    pub(super) fn sign(&self, token_type: &str, claims: &Value) -> String {
        let header = Header {
            typ: Some(token_type.to_owned()),
            kid: Some(self.key_id.to_owned()),
            ..Header::new(Algorithm::ES256)
        };
        encode(&header, claims, &self.key).expect("signing succeeds")
    }
}

pub(super) fn key_set(signers: &[&Signer]) -> KeySet {
    let keys: Vec<Value> = signers.iter().map(|signer| signer.jwk()).collect();
    KeySet::parse(json!({ "keys": keys }).to_string().into_bytes()).expect("the key set is valid")
}
