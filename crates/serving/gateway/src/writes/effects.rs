//! Authorizes transfers by their effects, not by the literal fields of the request.
//!
//! - A post or void acts on the ledger, accounts and code of its hold. A partial post also releases the rest.
//! - Linked transfers, including those of a transaction, are evaluated with their sum per debited account.
//! - A scheduled transfer must be allowed both now and at its due time.

use crate::accounts::{TransferAccounts, account_ids, transfer_event};
use crate::authorizer::{Permissions, SECOND_NS};
use crate::unfiltered::Holds;
use crate::{AuthError, Request, Writes};
use foldhash::{HashMap, HashSet};
use ledger::envelope::metadata_at;
use ledger::{
    AccountId, Amount, DatedTransfer, EventMetadata, LedgerId, Transfer, TransferFlags as Flags, TransferId,
};
use node::Preconditions;
use policy::Event;
use std::borrow::Cow;
use std::time::Instant;

/// A decision, and the facts that it relies on.
#[derive(Default)]
pub(crate) struct Decision {
    pub is_allowed: bool,
    /// The indexes of the denied transfers and of those linked to them, as far as they are known.
    pub denied: Vec<usize>,
    /// The accounts and holds that did not exist. If one is created meanwhile, the request needs a new
    /// decision.
    pub preconditions: Preconditions,
}

/// Whether a transfer is a post or a void, which takes what it omits from its hold.
#[inline]
#[must_use]
pub fn resolves_hold(transfer: &Transfer) -> bool {
    transfer
        .flags
        .intersects(Flags::POST_PENDING_TRANSFER | Flags::VOID_PENDING_TRANSFER)
}

impl Writes {
    /// The ledger of each transfer, if that decides the request's durability and some inherit it from their hold.
    pub(crate) async fn inherited_ledgers(
        &self,
        request: Request<'_>,
        transfers: &[Transfer],
    ) -> Result<Option<Vec<LedgerId>>, AuthError> {
        if !self.distinguishes_ledgers(request.caller)? || transfers.iter().all(|it| it.ledger.0 != 0) {
            return Ok(None);
        }
        let mut holds = Box::pin(self.look_up_holds(request.deadline, transfers)).await?;
        holds.add_from_request(transfers);
        Ok(Some(
            transfers
                .iter()
                .map(|it| holds.effective_transfer(it).ledger)
                .collect(),
        ))
    }

    /// Whether a denial may name the denied transfers. If stored records decided it, one request could otherwise probe
    /// thousands of hidden ones.
    pub(crate) fn may_name_denied(
        &self,
        request: Request<'_>,
        permissions: &Permissions,
        transfers: &[Transfer],
    ) -> bool {
        let reads_records = permissions.reads_account_details() || transfers.iter().any(resolves_hold);
        let filter = self.reads.write_result_filter(request.caller);
        !reads_records || (filter.shows_all_records() && filter.shows_all_totals())
    }

    /// `metadata` has the accounting days of the transfers.
    pub(crate) async fn authorize_transfer_effects(
        &self,
        deadline: Instant,
        permissions: &Permissions,
        transfers: &[Transfer],
        metadata: &[EventMetadata],
    ) -> Result<Decision, AuthError> {
        let mut holds = self.look_up_holds(deadline, transfers).await?;
        let is_unambiguous = holds.unused_ids.is_empty() || holds.add_from_request(transfers);
        let is_own_effect = |transfer: &Transfer| !resolves_hold(transfer) && transfer.amount != Amount(0);
        let effects: Cow<'_, [Transfer]> = match transfers.iter().all(is_own_effect) {
            true => transfers.into(),
            false => transfers
                .iter()
                .map(|transfer| holds.effective_transfer(transfer))
                .collect(),
        };
        let mut missing_accounts = Vec::new();
        let mut transfer_accounts = TransferAccounts::default();
        if permissions.reads_account_details() {
            transfer_accounts = self.transfer_accounts(deadline, &*effects).await?;
            for (index, effect) in effects.iter().enumerate() {
                let accounts = account_ids(effect)
                    .into_iter()
                    .zip(transfer_accounts.for_transfer(index));
                missing_accounts.extend(
                    accounts
                        .filter(|(id, facts)| facts.is_none() && id.0 != 0)
                        .map(|(id, _)| id),
                );
            }
        }
        let denied = match is_unambiguous {
            true => denied_effects(
                deadline,
                self.node.now(),
                permissions,
                &effects,
                metadata,
                &transfer_accounts,
                &holds,
            )?,
            false => Vec::new(),
        };
        Ok(Decision {
            is_allowed: is_unambiguous && denied.is_empty(),
            denied,
            preconditions: Preconditions {
                missing_accounts,
                unused_transfers: holds.unused_ids,
                ..Preconditions::default()
            },
        })
    }
}

fn denied_effects(
    deadline: Instant,
    now: ledger::TimestampNs,
    permissions: &Permissions,
    effects: &[Transfer],
    metadata: &[EventMetadata],
    transfer_accounts: &TransferAccounts,
    holds: &Holds,
) -> Result<Vec<usize>, AuthError> {
    /// Expressions that Cedar interprets are slow, so a large request can outlast its deadline here.
    const DEADLINE_CHECK_INTERVAL: usize = 64;
    let mut denied = Vec::new();
    let mut chain_start: usize = 0;
    let mut evaluated: usize = 0;
    for chain in effects.split_inclusive(|effect| !effect.flags.contains(Flags::LINKED)) {
        let debited = debited_per_account(chain);
        let indexes = chain_start..chain_start + chain.len();
        chain_start = indexes.end;
        for (effect, index) in chain.iter().zip(indexes.clone()) {
            evaluated += 1;
            if evaluated.is_multiple_of(DEADLINE_CHECK_INTERVAL) && Instant::now() > deadline {
                return Err(AuthError::DeadlineExceeded);
            }
            let dated = DatedTransfer::read(*effect, metadata_at(metadata, index));
            let event = transfer_event(&dated, transfer_accounts.for_transfer(index), now);
            let released_amount = holds
                .resolved_by(effect)
                .map_or(0, |hold| hold.amount.0 - effect.amount.0);
            let chain_total = debited.get(&effect.debit_account_id).copied().unwrap_or(0);
            let allows_larger =
                |amount| amount <= event.amount || permissions.allows(&Event { amount, ..event });
            let allows_when_due = || match permissions {
                Permissions::PerRecord(evaluator) if event.flags.scheduled && effect.timestamp > now => {
                    evaluator.at_time(effect.timestamp.0 / SECOND_NS).allows(&event)
                }
                _ => true,
            };
            if !(permissions.allows(&event)
                && allows_larger(released_amount)
                && allows_larger(chain_total)
                && allows_when_due())
            {
                denied.extend(indexes);
                break;
            }
        }
    }
    Ok(denied)
}

/// The total that a chain of several transfers debits from each account. A hold that the chain also posts
/// counts once.
fn debited_per_account(chain: &[Transfer]) -> HashMap<AccountId, u128> {
    let mut debited: HashMap<AccountId, u128> = HashMap::default();
    if chain.len() == 1 {
        return debited;
    }
    let holds = chain
        .iter()
        .filter(|effect| effect.flags.contains(Flags::PENDING));
    let chain_hold_ids: HashSet<TransferId> = holds.map(|hold| hold.id).collect();
    for effect in chain {
        if !effect.flags.contains(Flags::VOID_PENDING_TRANSFER)
            && !chain_hold_ids.contains(&effect.pending_id)
        {
            let sum = debited.entry(effect.debit_account_id).or_default();
            *sum = sum.saturating_add(effect.amount.0);
        }
    }
    debited
}
