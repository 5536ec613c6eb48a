//! What leaves the ledger as evidence, and how an outsider checks it: audit records, exports, proofs of transfers
//! and receipts for statements. `docs/reference/audit-formats.md` specifies the formats.
//!
//! The binary `shanraq-verify` is built from this crate alone. It must not depend on a node or use the network.
//!
//! # File map
//!
//! - Audit records: `record.rs`. Exports: `export.rs`. Proofs and receipts: `proof.rs`.
//! - The verifier: `command.rs`. Its trusted keys: `trust.rs`.
//! - Its checks of blocks: `history.rs`. Of approvals: `review.rs`. Of missing records: `streams.rs`.

#![deny(missing_docs)]

mod attempts;
mod bytes;
pub mod command;
mod copies;
mod error;
pub mod export;
mod history;
pub mod proof;
pub mod record;
mod review;
mod shard_set;
mod streams;
mod transfer_claim;
mod trust;

pub use error::VerifyError;
pub use history::{HistoryReport, verify_history};
pub use trust::Trust;

/// Formats nanoseconds since the epoch as RFC 3339 in UTC.
fn format_time(nanoseconds: u64) -> String {
    jiff::Timestamp::from_nanosecond(nanoseconds.into())
        .map_or_else(|_| nanoseconds.to_string(), |it| it.to_string())
}

/// Fuzzing entry point: parses the bytes as each format. It returns for any input.
pub fn fuzz(bytes: &[u8]) {
    let _ = record::decode_all(bytes);
    let _ = proof::open_excerpt(bytes);
    let _ = export::read_block(&mut &*bytes, &mut Vec::new());
    let text = String::from_utf8_lossy(bytes);
    let _ = text.parse::<transparency::VerifierKey>();
    let _ = text.parse::<transparency::SignedCheckpoint>();
    let _ = text
        .parse::<transparency::ProofFile>()
        .map(|proof| proof.includes(&[]));
}
