//! Puts a payment's ids on its debtor's shard, and keeps dependent payments of different shards in order.
//!
//! An id depends on the debtor's account id and never on the shards that exist, so adding a shard or undoing that
//! changes no id. Like the layouts in [`payment_model::ids`], this rule must never change.

use crate::planning::options::ImportContext;
use crate::planning::resolve::{Resolution, RowToResolve, resolve_ids};
use crate::planning::rows::BookableRow;
use crate::planning::schedule_ids::ScheduleIds;
use ledger::{Account, AccountFlags, AccountId, TransferId};
use payment_model::{LedgerPort, NumberState, PaymentsError};
use std::collections::HashMap;

const SUFFIX_MASK: u128 = (1 << 88) - 1;

/// The first 40 bits of a payment's ids. Payments with the same prefix are booked by the same shard.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct IdPrefix(Option<u128>);

impl IdPrefix {
    /// The ids stay as they are derived, on shard 0.
    pub(crate) const NONE: Self = Self(None);

    /// Only an account that was given its number can be on an added shard, whose prefix has the first bit set.
    pub(crate) fn of_debtor(number: NumberState) -> Self {
        match number {
            NumberState::Assigned(AccountId(id)) if id >> 127 == 1 => Self(Some(id & !SUFFIX_MASK)),
            _ => Self::NONE,
        }
    }

    pub(crate) fn apply(self, id: TransferId) -> TransferId {
        self.0
            .map_or(id, |prefix| TransferId(prefix | (id.0 & SUFFIX_MASK)))
    }
}

/// Looks up new rows under their ids without the prefix, which they had if the debtor's number was mapped differently.
pub(crate) fn check_unprefixed_ids(
    context: &ImportContext<'_>,
    schedule_ids: &mut ScheduleIds,
    rows: &[&BookableRow],
    resolutions: &mut [Resolution],
    file_code: u32,
    port: &mut dyn LedgerPort,
) -> Result<(), PaymentsError> {
    let (mut copies, mut open) = (Vec::new(), Vec::new());
    for (row, resolution) in rows.iter().zip(resolutions) {
        if row.identity.prefix != IdPrefix::NONE && matches!(resolution, Resolution::Unused(_)) {
            let mut copy = BookableRow::clone(row);
            copy.identity.prefix = IdPrefix::NONE;
            copies.push(copy);
            open.push(resolution);
        }
    }
    let candidates = copies.iter().map(|row| RowToResolve {
        identity: &row.identity,
        min_attempt: row.min_attempt(context),
        file_code,
    });
    let mut found = resolve_ids(context, &candidates.collect::<Vec<_>>(), port)?;
    schedule_ids.resolve(context, &copies.iter().collect::<Vec<_>>(), &mut found, port)?;
    for (resolution, unprefixed) in open.into_iter().zip(found) {
        match (resolution, unprefixed) {
            (Resolution::Unused(own), Resolution::Unused(other)) => {
                own.conflict = own.conflict.or(other.conflict)
            }
            (resolution, stored) => *resolution = stored,
        }
    }
    Ok(())
}

/// Payments that can share a request, although shards book their parts of it in any order.
#[derive(Default)]
pub(crate) struct IndependentPayments {
    /// For each limited account, the prefix of the payments that make room under its limit. `None` if they have several.
    funded_by: HashMap<AccountId, Option<IdPrefix>>,
}

impl IndependentPayments {
    /// Adds a payment. Returns true if it must wait for the earlier ones, and so begins the next group.
    pub(crate) fn add(&mut self, prefix: IdPrefix, payer: &Account, payee: &Account) -> bool {
        const DEBIT_LIMIT: AccountFlags = AccountFlags::DEBITS_MUST_NOT_EXCEED_CREDITS;
        const CREDIT_LIMIT: AccountFlags = AccountFlags::CREDITS_MUST_NOT_EXCEED_DEBITS;
        let waits = |account: &Account, limit: AccountFlags| {
            account.flags.contains(limit)
                && self
                    .funded_by
                    .get(&account.id)
                    .is_some_and(|it| *it != Some(prefix))
        };
        let must_wait = waits(payer, DEBIT_LIMIT) || waits(payee, CREDIT_LIMIT);
        if must_wait {
            self.funded_by.clear();
        }
        for (account, limit) in [(payee, DEBIT_LIMIT), (payer, CREDIT_LIMIT)] {
            if account.flags.contains(limit) {
                let funder = self.funded_by.entry(account.id).or_insert(Some(prefix));
                *funder = funder.filter(|it| *it == prefix);
            }
        }
        must_wait
    }
}
