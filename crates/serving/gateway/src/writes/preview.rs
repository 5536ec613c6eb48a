//! Previews: what the ledger would answer to a transfer or a transaction now.
//!
//! A preview leaves no trace, so it could be used to probe balances. The caller must therefore be allowed both
//! to book the transfers and to read all their accounts.

use crate::accounts::account_ids;
use crate::{Action, AuthError, Filtered, Request, Writes};
use boxed_async::boxed;
use evidence::record::SubjectKind;
use foldhash::{HashMap, HashSet};
use ledger::{Account, AccountId, CreateTransferResult, EVENTS_PER_REQUEST_MAX, TransferReply};

/// What a chain of transfers would do.
#[derive(Debug)]
pub struct Preview {
    /// The position and reply of the transfer that would break the chain, or else of the first.
    pub deciding_reply: (usize, TransferReply),
    /// The control that would refuse that transfer. Names are not screened.
    pub refused_by: Option<ledger::Control>,
    /// The accounts as they would be afterwards, in order of first appearance. Empty unless the transfers would
    /// be created.
    pub accounts: Vec<Account>,
}

impl Writes {
    /// Evaluates a chain of transfers without applying it. `booked_by` is the operation that would book it.
    #[boxed]
    pub async fn preview(
        &self,
        request: Request<'_>,
        booked_by: &Action,
        mut chain: crate::Payments,
    ) -> Result<Filtered<Preview>, AuthError> {
        let (deadline, transfers) = (request.deadline, chain.events.clone());
        let accounts = transfers
            .iter()
            .flat_map(|it| [it.debit_account_id.0, it.credit_account_id.0]);
        request.note(SubjectKind::Account, accounts);
        let permissions =
            self.authorizer
                .permissions(&self.node.access(), request.caller, booked_by, None)?;
        if !self
            .authorize_transfer_effects(deadline, &permissions, &transfers, &chain.metadata)
            .await?
            .is_allowed
        {
            return Err(AuthError::NotAllowed(booked_by.name));
        }
        chain.require_no_card_number()?;
        if !chain.refusals.is_empty() {
            // It fails, or withholds nothing, because there is only one chain.
            Box::pin(self.withhold_refused_text(deadline, booked_by, &mut chain, false)).await?;
        }
        let holds = self.look_up_holds(deadline, &transfers).await?;
        let effects = transfers
            .iter()
            .map(|transfer| holds.effective_transfer(transfer));
        let ids: Vec<AccountId> = effects.flat_map(|effect| account_ids(&effect)).collect();
        let (filter, result_filter) = (
            self.reads.read_filter(request, None)?,
            self.reads.write_result_filter(request.caller),
        );
        if !filter.shows_all_records() || !result_filter.shows_all_totals() {
            let facts = self.account_facts(deadline, &ids).await?;
            // A missing account is treated like a hidden one, so that the two cannot be told apart.
            let is_readable = |(&id, facts): (&AccountId, Option<_>)| {
                facts.is_some_and(|facts| filter.shows_facts(id, facts))
                    && result_filter.shows_totals(id, facts)
            };
            if !ids.iter().zip(facts).all(is_readable) {
                return Err(AuthError::NotAllowed(request.action.name));
            }
        }
        self.require_readable_transfers(deadline, booked_by, &chain)
            .await?;
        let preview = self.node.preview(request.caller.actor_id(), chain.stored);
        let (replies, refused_by) = self.await_read(deadline, preview).await?;
        let results = self
            .reads
            .filter_transfer_results(deadline, &result_filter, transfers, replies);
        let replies = results.await.replies;
        let index = replies
            .iter()
            .position(|reply| reply.result != CreateTransferResult::LinkedEventFailed)
            .unwrap_or(0);
        let accounts = match replies[index].result {
            CreateTransferResult::Created => self.accounts_after(request, ids, &replies).await?,
            _ => Vec::new(),
        };
        Ok(Filtered(Preview {
            deciding_reply: (index, replies[index]),
            refused_by,
            accounts,
        }))
    }

    /// `ids` has the debited and the credited account of each reply.
    async fn accounts_after(
        &self,
        request: Request<'_>,
        mut ids: Vec<AccountId>,
        replies: &[TransferReply],
    ) -> Result<Vec<Account>, AuthError> {
        let totals = replies.iter().flat_map(|reply| [reply.debit, reply.credit]);
        let last_totals: HashMap<_, _> = ids.iter().copied().zip(totals).collect();
        let mut seen = HashSet::default();
        ids.retain(|id| seen.insert(*id));
        let mut accounts = Vec::new();
        for ids in ids.chunks(EVENTS_PER_REQUEST_MAX) {
            let views = self
                .await_read(request.deadline, self.node.accounts(ids.to_vec()))
                .await?;
            accounts.extend(views.iter().map(|view| Account {
                balances: last_totals[&view.account.id],
                ..view.account
            }));
        }
        Ok(accounts)
    }
}
