//! Accounts and transfers, used both in requests and in the stored state.

use crate::{AccountId, Amount, Code, LedgerId, TimestampNs, TransferId};
use bitflags::bitflags;
use std::sync::Arc;

bitflags! {
    /// Properties of an account. Other bits are reserved, and setting one is an error.
    #[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
    pub struct AccountFlags: u16 {
        /// Succeeds or fails together with the next event of the request.
        const LINKED = 1 << 0;
        /// Debits (pending and posted) may never exceed posted credits.
        const DEBITS_MUST_NOT_EXCEED_CREDITS = 1 << 1;
        /// Credits (pending and posted) may never exceed posted debits.
        const CREDITS_MUST_NOT_EXCEED_DEBITS = 1 << 2;
        /// Accepted for compatibility; every account keeps its history.
        const HISTORY = 1 << 3;
        /// The client supplies the timestamp.
        const IMPORTED = 1 << 4;
        /// The account accepts only voids and expiries.
        const CLOSED = 1 << 5;
    }
}

bitflags! {
    /// Properties of a transfer. Other bits are reserved, and setting one is an error.
    #[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
    pub struct TransferFlags: u16 {
        /// Succeeds or fails together with the next event of the request.
        const LINKED = 1 << 0;
        /// Reserves the amount until it is posted, voided or expires.
        const PENDING = 1 << 1;
        /// Posts the pending transfer named by `pending_id`.
        const POST_PENDING_TRANSFER = 1 << 2;
        /// Voids the pending transfer named by `pending_id`.
        const VOID_PENDING_TRANSFER = 1 << 3;
        /// Caps the amount at the debit account's available balance.
        const BALANCING_DEBIT = 1 << 4;
        /// Caps the amount at the credit account's available balance.
        const BALANCING_CREDIT = 1 << 5;
        /// Closes the debit account; needs `PENDING`.
        const CLOSING_DEBIT = 1 << 6;
        /// Closes the credit account; needs `PENDING`.
        const CLOSING_CREDIT = 1 << 7;
        /// The client supplies the timestamp.
        const IMPORTED = 1 << 8;
        /// Defers the transfer until the time in `timestamp`. Requires rules version 2.
        const SCHEDULED = 1 << 9;
    }
}

/// The four running totals of an account, in minor units.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub struct Balances {
    /// Reserved by pending transfers on the debit side.
    pub debits_pending: Amount,
    /// Settled on the debit side.
    pub debits_posted: Amount,
    /// Reserved by pending transfers on the credit side.
    pub credits_pending: Amount,
    /// Settled on the credit side.
    pub credits_posted: Amount,
}

/// An account. In a request, balances must be zero, and so must the timestamp unless imported.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Account {
    /// Chosen by the client.
    pub id: AccountId,
    /// Running totals.
    pub balances: Balances,
    /// For the client's own use; indexed.
    pub user_data_128: u128,
    /// For the client's own use; indexed.
    pub user_data_64: u64,
    /// For the client's own use; indexed.
    pub user_data_32: u32,
    /// The one currency or asset that the account holds.
    pub ledger: LedgerId,
    /// The chart-of-accounts code.
    pub code: Code,
    /// See [`AccountFlags`]. Unknown bits are preserved so that validation can reject them.
    pub flags: AccountFlags,
    /// When it was created; assigned by the ledger unless imported.
    pub timestamp: TimestampNs,
}

/// A transfer from one account to another.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Transfer {
    /// Chosen by the client and never reusable.
    pub id: TransferId,
    /// The account to debit. In a post or void, 0 inherits it from the pending transfer.
    pub debit_account_id: AccountId,
    /// The account to credit. In a post or void, 0 inherits it from the pending transfer.
    pub credit_account_id: AccountId,
    /// The amount in minor units. [`Amount::ALL`] in a post and 0 in a void mean the full pending amount.
    pub amount: Amount,
    /// The pending transfer that is posted or voided; otherwise 0.
    pub pending_id: TransferId,
    /// For the client's own use; indexed.
    pub user_data_128: u128,
    /// For the client's own use; indexed.
    pub user_data_64: u64,
    /// For the client's own use; indexed.
    pub user_data_32: u32,
    /// Seconds until a pending transfer expires, or 0 for no timeout.
    pub timeout: u32,
    /// The ledger of both accounts.
    pub ledger: LedgerId,
    /// The business type of the transfer.
    pub code: Code,
    /// See [`TransferFlags`]. Unknown bits are preserved so that validation can reject them.
    pub flags: TransferFlags,
    /// When the transfer was applied; assigned by the ledger unless imported. In a request for a scheduled
    /// transfer, the earliest time at which it may be applied.
    pub timestamp: TimestampNs,
}

/// Encrypted metadata, at most 4 KiB of plaintext. Encryption happens before the ledger and is deterministic
/// for a given key, so equal bytes mean equal metadata. The ledger only compares the bytes, without the
/// attributes of an [`Envelope`](crate::envelope::Envelope).
pub type EncryptedMetadata = Arc<[u8]>;

/// A ledger's name, currency and scale. A ledger without a description is still usable and has scale 0.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct LedgerDescription {
    /// The ledger being described.
    pub ledger: LedgerId,
    /// A display name of at most 128 bytes.
    pub name: String,
    /// An ISO 4217 code or a custom asset code of at most 16 bytes.
    pub currency: String,
    /// The number of decimal places in displayed amounts, from 0 to 18.
    pub scale: u8,
}
