//! The Ed25519 keys of logs and witnesses, as C2SP `signed-note` and `tlog-cosignature` define them.

use crate::tree::sha256;
use crate::{Checkpoint, FormatError, SignedCheckpoint};
use aws_lc_rs::signature::{ED25519, Ed25519KeyPair, KeyPair, UnparsedPublicKey};
use data_encoding::{BASE64, HEXLOWER};
use std::fmt;
use std::str::FromStr;

/// The signature type of a log.
const NOTE: u8 = 0x01;
/// The signature type of a witness, which also signs the time.
const COSIGNATURE: u8 = 0x04;
/// The signature type of a witness with an ML-DSA-44 key.
const ML_DSA_COSIGNATURE: u8 = 0x06;

/// A public key in the form `name+id+key`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct VerifierKey {
    name: String,
    signature_type: u8,
    public_key: [u8; 32],
}

impl VerifierKey {
    /// The name of the witness, or the origin of the log.
    #[must_use]
    pub fn name(&self) -> &str {
        &self.name
    }

    /// Whether this is a witness's key.
    #[must_use]
    pub fn is_for_cosignatures(&self) -> bool {
        self.signature_type == COSIGNATURE
    }

    /// Whether both have the same key material, under any name.
    #[must_use]
    pub fn has_same_key(&self, other: &Self) -> bool {
        self.public_key == other.public_key
    }

    fn id(&self) -> [u8; 4] {
        let [a, b, c, d, ..] = sha256(&[
            self.name.as_bytes(),
            b"\n",
            &[self.signature_type],
            &self.public_key,
        ]);
        [a, b, c, d]
    }

    /// Whether a signature line is this key's valid signature of the text.
    pub(crate) fn verifies(&self, text: &str, line: &str) -> bool {
        self.verify(text, line).is_some()
    }

    fn verify(&self, text: &str, line: &str) -> Option<()> {
        let encoded = line
            .strip_prefix("— ")?
            .strip_prefix(&self.name)?
            .strip_prefix(' ')?;
        let bytes = BASE64.decode(encoded.as_bytes()).ok()?;
        let signature = bytes.strip_prefix(&self.id())?;
        let (message, signature) = match self.signature_type {
            COSIGNATURE => {
                let (time, signature) = signature.split_first_chunk()?;
                (
                    format!("cosignature/v1\ntime {}\n{text}", u64::from_be_bytes(*time)),
                    signature,
                )
            }
            _ => (text.to_owned(), signature),
        };
        UnparsedPublicKey::new(&ED25519, self.public_key)
            .verify(message.as_bytes(), signature)
            .ok()
    }
}

impl fmt::Display for VerifierKey {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let key = BASE64.encode(&[&[self.signature_type][..], &self.public_key].concat());
        write!(formatter, "{}+{}+{key}", self.name, HEXLOWER.encode(&self.id()))
    }
}

impl FromStr for VerifierKey {
    type Err = FormatError;

    fn from_str(text: &str) -> Result<Self, FormatError> {
        const MALFORMED: FormatError = FormatError("is not an Ed25519 verifier key of the form NAME+ID+KEY");
        let [name, id, key] = text.splitn(3, '+').collect::<Vec<_>>()[..] else {
            return Err(MALFORMED);
        };
        let bytes = BASE64.decode(key.as_bytes()).or(Err(MALFORMED))?;
        if bytes.first() == Some(&ML_DSA_COSIGNATURE) {
            return Err(FormatError(
                "is an ML-DSA-44 key, which is not supported; ask the witness's operator for an Ed25519 key",
            ));
        }
        let [signature_type @ (NOTE | COSIGNATURE), ref public_key @ ..] = bytes[..] else {
            return Err(MALFORMED);
        };
        if name.is_empty() || name.chars().any(|it| it.is_whitespace() || it.is_control()) {
            return Err(MALFORMED);
        }
        let key = Self {
            name: name.to_owned(),
            signature_type,
            public_key: public_key.try_into().or(Err(MALFORMED))?,
        };
        match HEXLOWER.encode(&key.id()) == id {
            true => Ok(key),
            false => Err(FormatError(
                "is a verifier key whose id does not match its name and key",
            )),
        }
    }
}

/// The private key of a log.
pub struct Signer {
    key_pair: Ed25519KeyPair,
    verifier_key: VerifierKey,
}

impl Signer {
    /// Derives the key from a seed. The origin must contain neither spaces nor `+`.
    ///
    /// # Panics
    /// Never: any 32 bytes are a valid seed.
    #[must_use]
    pub fn new(origin: &str, seed: &[u8; 32]) -> Self {
        let key_pair = Ed25519KeyPair::from_seed_unchecked(seed).expect("any 32 bytes are a valid seed");
        let verifier_key = VerifierKey {
            name: origin.to_owned(),
            signature_type: NOTE,
            public_key: key_pair
                .public_key()
                .as_ref()
                .try_into()
                .expect("a public key has 32 bytes"),
        };
        Self {
            key_pair,
            verifier_key,
        }
    }

    /// The public key.
    #[must_use]
    pub fn verifier_key(&self) -> &VerifierKey {
        &self.verifier_key
    }

    /// Signs the root of the tree at this size.
    #[must_use]
    pub fn sign(&self, size: u64, root: crate::Hash) -> SignedCheckpoint {
        let origin = self.verifier_key.name.clone();
        let checkpoint = Checkpoint { origin, size, root };
        let text = checkpoint.to_string();
        let signature = [
            &self.verifier_key.id()[..],
            self.key_pair.sign(text.as_bytes()).as_ref(),
        ]
        .concat();
        SignedCheckpoint {
            signature_lines: vec![format!("— {} {}", checkpoint.origin, BASE64.encode(&signature))],
            checkpoint,
            text,
        }
    }
}
