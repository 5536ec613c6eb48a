//! Splits a request into chains, and finds each chain's home: the one shard that owns all of its ids.

use crate::{AMOUNT_MAX, Placement, Refusal, ShardId};
use ledger::{Account, AccountFlags, AccountId, Transfer, TransferFlags};

/// Splits a request into its linked chains. An unlinked transfer is a chain of one.
pub fn transfer_chains(events: &[Transfer]) -> impl Iterator<Item = &[Transfer]> {
    events.split_inclusive(|event| !event.flags.contains(TransferFlags::LINKED))
}

/// Like [`transfer_chains`], for accounts.
pub fn account_chains(events: &[Account]) -> impl Iterator<Item = &[Account]> {
    events.split_inclusive(|event| !event.flags.contains(AccountFlags::LINKED))
}

/// The shard to which a chain of transfers must be sent. It owns the chain's ids, the holds that the chain resolves,
/// and the transfers that it refunds. The accounts may be anywhere.
///
/// # Errors
/// [`Refusal::NotAcrossShards`] if no single shard owns them, and [`Refusal::ReservedId`] for an internal id.
pub fn home_of_transfers(
    placement: &Placement,
    chain: &[Transfer],
    is_refund: bool,
) -> Result<ShardId, Refusal> {
    let is_internal = |id: u128| placement.internal().contains(id);
    if chain
        .iter()
        .any(|event| is_internal(event.debit_account_id.0) || is_internal(event.credit_account_id.0))
    {
        return Err(Refusal::ReservedId);
    }
    let originals = chain.iter().filter(|_| is_refund);
    home_of(
        placement,
        named_ids(chain).chain(originals.map(|refund| refund.user_data_128)),
    )
}

/// Refuses a chain that names an account outside its home and cannot cross shards. Only the home shard knows the
/// accounts of a stored hold and what can be pinned, so it may still refuse a chain that passes.
///
/// # Errors
/// [`Refusal::NotAcrossShards`].
pub fn check_portable(placement: &Placement, home: ShardId, chain: &[Transfer]) -> Result<(), Refusal> {
    let is_remote = |id: AccountId| is_valid(id.0) && placement.owner(id.0) != home;
    let crosses = |it: &Transfer| {
        !resolves_hold(it) && (is_remote(it.debit_account_id) || is_remote(it.credit_account_id))
    };
    let is_refused = chain.iter().any(crosses) && !chain.iter().all(|it| is_decided_at_home(it, is_remote));
    (!is_refused).then_some(()).ok_or(Refusal::NotAcrossShards)
}

/// The shard to which a chain of new accounts must be sent.
///
/// # Errors
/// Same as [`home_of_transfers`].
pub fn home_of_accounts(placement: &Placement, chain: &[Account]) -> Result<ShardId, Refusal> {
    home_of(placement, chain.iter().map(|account| account.id.0))
}

pub(crate) fn home_of(placement: &Placement, ids: impl Iterator<Item = u128>) -> Result<ShardId, Refusal> {
    let mut home = None;
    for id in ids.filter(|id| is_valid(*id)) {
        if placement.internal().contains(id) {
            return Err(Refusal::ReservedId);
        }
        let owner = placement.owner(id);
        if *home.get_or_insert(owner) != owner {
            return Err(Refusal::NotAcrossShards);
        }
    }
    Ok(home.unwrap_or(ShardId::FIRST))
}

/// The valid ids of the events and of the holds that they resolve.
pub(crate) fn named_ids(events: &[Transfer]) -> impl Iterator<Item = u128> {
    let holds = events.iter().filter(|event| resolves_hold(event));
    let ids = events.iter().map(|event| event.id.0);
    ids.chain(holds.map(|event| event.pending_id.0))
        .filter(|id| is_valid(*id))
}

/// An invalid id has no owner, so that the ledger can reject it with its usual result code.
pub(crate) fn is_valid(id: u128) -> bool {
    id != 0 && id != u128::MAX
}

pub(crate) fn resolves_hold(event: &Transfer) -> bool {
    event
        .flags
        .intersects(TransferFlags::POST_PENDING_TRANSFER | TransferFlags::VOID_PENDING_TRANSFER)
}

/// Whether the event may be part of a chain that crosses shards: all that its effect depends on is on its home.
pub(crate) fn is_decided_at_home(event: &Transfer, is_remote: impl Fn(AccountId) -> bool) -> bool {
    use TransferFlags as Flags;
    let is_large = event.amount > AMOUNT_MAX;
    let needs = |account, flags| {
        !resolves_hold(event) && (is_large || event.flags.intersects(flags)) && is_remote(account)
    };
    !(event.flags.contains(Flags::IMPORTED)
        || needs(
            event.debit_account_id,
            Flags::BALANCING_DEBIT | Flags::CLOSING_DEBIT | Flags::SCHEDULED,
        )
        || needs(
            event.credit_account_id,
            Flags::BALANCING_CREDIT | Flags::CLOSING_CREDIT,
        ))
}

/// Whether the event may be part of a chain on which shards vote. The effect of the other kinds depends on state or
/// time that only one shard has.
#[must_use]
pub fn is_portable(event: &Transfer) -> bool {
    !event.flags.intersects(
        TransferFlags::BALANCING_DEBIT
            | TransferFlags::BALANCING_CREDIT
            | TransferFlags::CLOSING_DEBIT
            | TransferFlags::CLOSING_CREDIT
            | TransferFlags::IMPORTED
            | TransferFlags::SCHEDULED,
    )
}
