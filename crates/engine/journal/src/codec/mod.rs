//! The canonical encoding of a block body, as described in `docs/reference/journal-format.md`.
//!
//! Every sequence of entries has exactly one encoding, and every byte string that decodes re-encodes to
//! itself. Non-canonical input is rejected.

mod decode;
mod encode;

pub use decode::{DecodeError, DecodeErrorKind};
pub(crate) use decode::{decode, decode_transfer_at, find_request};
pub(crate) use encode::{ByteSink, EventBuffer, put_account, put_result_codes, put_transfer};

/// The first encoding version, which supports entry kinds up to `DESCRIBE_LEDGER`.
pub const BODY_VERSION_FIRST: u16 = 1;
/// The encoding version that supports entry kinds up to `CANCEL_SCHEDULED`.
pub const BODY_VERSION_SCHEDULED: u16 = 2;
/// The encoding version that supports entry kinds up to `ACCESS`.
pub const BODY_VERSION_ACCESS: u16 = 3;
/// The encoding version that supports entry kinds up to `PUT_DOCUMENTS`.
pub const BODY_VERSION_RECORDS: u16 = 4;

/// The encoding version that supports entry kinds up to `SHARD`.
pub const BODY_VERSION_CONTROLS: u16 = 5;

/// The latest encoding version, which supports all entry kinds. A block's version is covered by its hash.
pub const BODY_VERSION: u16 = 6;
/// The maximum size of a body. A request of 8,190 events with 4 KiB of metadata each takes about 35 MB.
pub const BODY_BYTES_MAX: usize = 256 << 20;

/// Events are encoded in groups of this size, each followed by its results. A Merkle leaf holds whole groups.
pub(crate) const EVENTS_PER_GROUP: usize = 64;

/// Entry kinds. They must never be renumbered, and 0 is not valid. The top bit signals that an actor id
/// follows.
pub(crate) mod kind {
    pub(crate) const BEGIN_EPOCH: u8 = 1;
    pub(crate) const CREATE_ACCOUNTS: u8 = 2;
    pub(crate) const CREATE_TRANSFERS: u8 = 3;
    pub(crate) const EXPIRE_PENDING: u8 = 4;
    pub(crate) const DESCRIBE_LEDGER: u8 = 5;
    pub(crate) const APPLY_SCHEDULED: u8 = 6;
    pub(crate) const CANCEL_SCHEDULED: u8 = 7;
    pub(crate) const ACCESS: u8 = 8;
    pub(crate) const REFUND: u8 = 9;
    pub(crate) const PUT_DOCUMENTS: u8 = 10;
    pub(crate) const CONTROLS: u8 = 11;
    pub(crate) const SHARD: u8 = 12;
    /// A prefix with the origin and the verdict of the ledger entry that follows.
    pub(crate) const REPLAYED: u8 = 13;
    pub(crate) const HAS_ACTOR: u8 = 0x80;
}

/// Presence bits for a transfer's fields, in encoding order. Absent fields are zero.
pub(crate) mod transfer {
    pub(crate) const ID: u16 = 1 << 0;
    pub(crate) const DEBIT: u16 = 1 << 1;
    pub(crate) const CREDIT: u16 = 1 << 2;
    pub(crate) const AMOUNT: u16 = 1 << 3;
    pub(crate) const PENDING_ID: u16 = 1 << 4;
    pub(crate) const USER_DATA_128: u16 = 1 << 5;
    pub(crate) const USER_DATA_64: u16 = 1 << 6;
    pub(crate) const USER_DATA_32: u16 = 1 << 7;
    pub(crate) const TIMEOUT: u16 = 1 << 8;
    pub(crate) const LEDGER: u16 = 1 << 9;
    pub(crate) const CODE: u16 = 1 << 10;
    pub(crate) const FLAGS: u16 = 1 << 11;
    pub(crate) const TIMESTAMP: u16 = 1 << 12;
    pub(crate) const METADATA: u16 = 1 << 13;
    pub(crate) const KNOWN_FIELDS: u16 = (1 << 14) - 1;
}

/// Presence bits for an account's fields, in encoding order. Absent fields are zero.
pub(crate) mod account {
    pub(crate) const ID: u16 = 1 << 0;
    pub(crate) const DEBITS_PENDING: u16 = 1 << 1;
    pub(crate) const DEBITS_POSTED: u16 = 1 << 2;
    pub(crate) const CREDITS_PENDING: u16 = 1 << 3;
    pub(crate) const CREDITS_POSTED: u16 = 1 << 4;
    pub(crate) const USER_DATA_128: u16 = 1 << 5;
    pub(crate) const USER_DATA_64: u16 = 1 << 6;
    pub(crate) const USER_DATA_32: u16 = 1 << 7;
    pub(crate) const LEDGER: u16 = 1 << 8;
    pub(crate) const CODE: u16 = 1 << 9;
    pub(crate) const FLAGS: u16 = 1 << 10;
    pub(crate) const TIMESTAMP: u16 = 1 << 11;
    pub(crate) const METADATA: u16 = 1 << 12;
    pub(crate) const KNOWN_FIELDS: u16 = (1 << 13) - 1;
}
