//! The ledger and ids that the monitoring probe may use for its test writes. Ids are shared by all ledgers,
//! so the probe is confined to a range that no client uses.

use ledger::{AccountId, LedgerId, TransferId};

/// The only ledger that the probe may access.
pub const PROBE_LEDGER: LedgerId = LedgerId(u32::MAX);

/// The prefix of all probe ids.
const ID_PREFIX: u128 = 0xFFFF_FFFE << 96;

/// The maximum number of probe accounts. Each probe uses two.
const ACCOUNTS_MAX: u128 = 1 << 16;

/// The accounts of a probe, derived from the hash of its name.
#[must_use]
pub fn probe_accounts(name_hash: u16) -> [AccountId; 2] {
    let first = ID_PREFIX | u128::from(name_hash & !1);
    [AccountId(first), AccountId(first | 1)]
}

/// The id of a probe transfer, derived from a random number.
#[must_use]
pub fn probe_transfer_id(random: u128) -> TransferId {
    TransferId(ID_PREFIX | random >> 32)
}

/// Whether the id is one of [`probe_accounts`].
#[must_use]
pub fn is_probe_account(id: AccountId) -> bool {
    id.0 >= ID_PREFIX && id.0 - ID_PREFIX < ACCOUNTS_MAX
}

/// Whether the id can come from [`probe_transfer_id`].
#[must_use]
pub fn is_probe_transfer(id: TransferId) -> bool {
    id.0 >> 96 == ID_PREFIX >> 96
}
