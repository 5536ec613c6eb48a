//! The standard parts of a transparency log: RFC 6962 Merkle trees and their proofs, C2SP signed notes,
//! checkpoints and cosignatures, and `tlog-proof` files.
//!
//! The crate does not know what the log's entries are, and must not perform I/O.
//!
//! # File map
//!
//! - Trees and proofs: `tree.rs`. Proof files: `proof_file.rs`.
//! - Checkpoints: `checkpoint.rs`. Cosignatures: `keys.rs`.

#![deny(missing_docs)]

mod checkpoint;
mod keys;
mod proof_file;
pub mod tree;

pub use checkpoint::{Checkpoint, SignedCheckpoint};
pub use keys::{Signer, VerifierKey};
pub use proof_file::ProofFile;
pub use tree::Hash;

use data_encoding::BASE64;

/// A key, checkpoint or proof is malformed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct FormatError(pub &'static str);

/// Encodes a hash as checkpoints and proofs spell it.
#[must_use]
pub fn encode_hash(hash: &Hash) -> String {
    BASE64.encode(hash)
}

fn decode_hash(text: &str) -> Result<Hash, FormatError> {
    let bytes = BASE64.decode(text.as_bytes()).ok();
    bytes
        .and_then(|bytes| bytes.try_into().ok())
        .ok_or(FormatError("a hash is not 32 bytes in Base64"))
}

/// Parses a decimal number without a sign or leading zeros.
fn decode_number(text: &str) -> Result<u64, FormatError> {
    let number = text
        .parse()
        .ok()
        .filter(|number: &u64| number.to_string() == text);
    number.ok_or(FormatError("a size or an index is not a decimal number"))
}
