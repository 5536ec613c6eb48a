//! Public keys of authenticators (COSE, RFC 9052 and 9053).

use aws_lc_rs::signature::{
    ECDSA_P256_SHA256_ASN1, ED25519, RSA_PKCS1_2048_8192_SHA256, RsaPublicKeyComponents, UnparsedPublicKey,
};
use ciborium::Value;

/// The requested algorithms in order of preference: Ed25519, ECDSA on P-256, and RSA for old Windows
/// versions.
pub(super) const ALGORITHMS: [i32; 3] = [-8, -7, -257];

#[derive(Debug, PartialEq, Eq)]
pub(super) enum PublicKey {
    Ed25519(Vec<u8>),
    /// The point, uncompressed.
    P256(Vec<u8>),
    Rsa {
        modulus: Vec<u8>,
        exponent: Vec<u8>,
    },
}

impl PublicKey {
    /// Reads one key from the start of `bytes`, leaving the rest unconsumed.
    pub(super) fn read(bytes: &mut &[u8]) -> Option<Self> {
        let fields = ciborium::from_reader::<Value, _>(bytes).ok()?.into_map().ok()?;
        let field = |label: i32| {
            let found = fields.iter().find(|(key, _)| *key == Value::from(label));
            found.map(|(_, value)| value)
        };
        let integer_field = |label| field(label)?.as_integer().and_then(|it| i32::try_from(it).ok());
        let bytes_field = |label| field(label)?.as_bytes().cloned();
        let fixed_length_field = |label, length| bytes_field(label).filter(|it| it.len() == length);
        // Key type, algorithm, curve.
        match (integer_field(1)?, integer_field(3)?, integer_field(-1)) {
            (1, -8, Some(6)) => Some(Self::Ed25519(fixed_length_field(-2, 32)?)),
            (2, -7, Some(1)) => {
                let point = [vec![4], fixed_length_field(-2, 32)?, fixed_length_field(-3, 32)?];
                Some(Self::P256(point.concat()))
            }
            (3, -257, None) => Some(Self::Rsa {
                modulus: bytes_field(-1)?,
                exponent: bytes_field(-2)?,
            }),
            _ => None,
        }
    }

    pub(super) fn verify(&self, message: &[u8], signature: &[u8]) -> bool {
        let verified = match self {
            Self::Ed25519(key) => UnparsedPublicKey::new(&ED25519, key).verify(message, signature),
            Self::P256(key) => {
                UnparsedPublicKey::new(&ECDSA_P256_SHA256_ASN1, key).verify(message, signature)
            }
            Self::Rsa { modulus, exponent } => RsaPublicKeyComponents {
                n: modulus,
                e: exponent,
            }
            .verify(&RSA_PKCS1_2048_8192_SHA256, message, signature),
        };
        verified.is_ok()
    }
}
