//! The wire protocol shared by nodes and clients.
//!
//! This crate contains the gRPC types generated from `proto/shanraq` and their conversions, flag and trailer
//! names, the metadata format, id derivation from idempotency keys, and currency decimals. Both the node and
//! the client depend on it, so it must not depend on either.
//!
//! # File map
//!
//! - Conversions of the gRPC types: `convert.rs`. Flag names: `flags.rs`.
//! - Trailer names and message sizes: this file. Limits of metadata: `metadata.rs`.
//! - Ids derived from idempotency keys: `ids.rs`. Ids on shards: `placement.rs`.
//! - Default currency scales: `currencies.rs`.

#![deny(missing_docs)]

mod batches;
pub mod convert;
mod currencies;
pub mod flags;
mod ids;
pub mod keys;
pub mod metadata;
mod placement;
pub mod reference;

pub use currencies::minor_units;
pub use ids::{KEY_BYTES_MAX, derive_id, derive_leg_id, uuid};
pub use placement::Placement;

/// The default maximum request size that a node accepts, in bytes.
pub const REQUEST_BYTES_MAX: usize = 8 << 20;
/// An upper bound on the response size in bytes: a page of 8,190 transfers with full metadata and details. gRPC
/// clients accept only 4 MiB by default.
pub const RESPONSE_BYTES_MAX: usize = 80 << 20;

/// gRPC metadata and HTTP header that sets a read's consistency level (`linearizable`, `bounded;
/// max-age-ms=N`, `any`).
pub const CONSISTENCY: &str = "shanraq-consistency";
/// gRPC metadata and HTTP header in a cluster with regions. In a request, `region` demands that the result is stored
/// in both regions. In a response, `region` or `local` says where it is stored.
pub const DURABILITY: &str = "shanraq-durability";

/// With `true`, a payment that needs approval or has a sanctions hit waits as a proposal instead of being refused.
pub const REVIEW: &str = "shanraq-review";
/// The request header that names the shard whose node should serve a request.
pub const SHARD: &str = "shanraq-shard";
/// The value of [`SHARD`] with which `Feed` streams the blocks of all shards.
pub const ALL_SHARDS: &str = "all";
/// With [`ALL_SHARDS`], the request header that lists the first height of each shard, separated by commas.
pub const FROM_HEIGHTS: &str = "shanraq-from-heights";
/// gRPC metadata of `CreateTransfers`: the decimal id of a lock holder that must still hold its import locks.
pub const IMPORT_LOCK: &str = "shanraq-import-lock";
/// gRPC metadata of `QueryTransfers` for one account and ledger: rejects the query if the caller's policies
/// could hide a booked or scheduled payment from that account.
pub const ALL_DEBITS: &str = "shanraq-all-debits";
/// gRPC metadata of `QueryTransfers`: repeats the query for each of several values. It has the form `KEY:1f,2a`, with
/// hexadecimal values of `debtor`, `user_data_128`, `user_data_64` or `refunded`. The query's `limit` must be 0, so
/// that a node without this feature rejects it. The reply has all matches of some leading values, and the decimal
/// number of those values in `next_page`.
pub const FOR_EACH: &str = "shanraq-for-each";
/// The error code of a write that was rejected because the holder lost its import locks.
pub const LOCK_LOST: &str = "API-0029";
/// gRPC trailer: milliseconds to wait before trying again.
pub const RETRY_AFTER_MS: &str = "retry-after-ms";
/// gRPC trailer: the stable error code.
pub const ERROR_CODE: &str = "shanraq-code";
/// gRPC trailer: `unknown` or `nothing_done`.
pub const OUTCOME: &str = "shanraq-outcome";

/// The encoded `FileDescriptorSet` of [`v1`], for server reflection and for clients that build messages at
/// run time.
pub const DESCRIPTORS: &[u8] = tonic::include_file_descriptor_set!("shanraq.v1");

/// Version 1 of the client API.
#[allow(
    missing_docs,
    clippy::all,
    reason = "generated; described in the protobuf source"
)]
pub mod v1 {
    pub use crate::batches::{CreateTransfersReply, CreateTransfersRequest};

    tonic::include_proto!("shanraq.v1");
}

/// Version 1 of the internal API between cluster members.
#[allow(
    missing_docs,
    clippy::all,
    reason = "generated; described in the protobuf source"
)]
pub mod members {
    tonic::include_proto!("shanraq.members.v1");
}

#[cfg(test)]
mod tests {
    use super::*;
    use ledger::{
        AccountId, Amount, Balances, Code, EVENTS_PER_REQUEST_MAX, LedgerId, TimestampNs, Transfer,
        TransferFlags, TransferId,
    };
    use prost::Message;

    #[test]
    fn the_largest_page_fits_the_response_size_limit() {
        let max_amount = Amount(u128::MAX);
        let transfer = Transfer {
            id: TransferId(u128::MAX),
            debit_account_id: AccountId(u128::MAX),
            credit_account_id: AccountId(u128::MAX),
            amount: max_amount,
            pending_id: TransferId(u128::MAX),
            user_data_128: u128::MAX,
            user_data_64: u64::MAX,
            user_data_32: u32::MAX,
            timeout: u32::MAX,
            ledger: LedgerId(u32::MAX),
            code: Code(u16::MAX),
            flags: TransferFlags::all(),
            timestamp: TimestampNs(u64::MAX),
        };
        let balances = convert::balances_to_wire(&Balances {
            debits_pending: max_amount,
            debits_posted: max_amount,
            credits_pending: max_amount,
            credits_posted: max_amount,
        });
        let stored = v1::StoredTransfer {
            transfer: Some(v1::Transfer {
                metadata_json: "x".repeat(metadata::METADATA_BYTES_MAX),
                // The details repeat texts of the metadata, without their keys.
                details: Some(Box::new(v1::PaymentDetails {
                    remittance: "x".repeat(metadata::METADATA_BYTES_MAX),
                    reference: "🙂".repeat(140),
                    ..v1::PaymentDetails::default()
                })),
                ..convert::transfer_to_wire(&transfer)
            }),
            expired: true,
            debit_balances: Some(balances),
            credit_balances: Some(balances),
        };
        let page = v1::TransferPage {
            transfers: vec![stored; EVENTS_PER_REQUEST_MAX],
            next_page: "x".repeat(1_000),
        };
        let bytes = page.encoded_len();
        assert!(bytes < RESPONSE_BYTES_MAX, "{bytes} bytes");
    }
}
