//! Opens accounts together with their parts: a name, a number, an overdraft limit, and the first description of a currency.
//!
//! It runs on shard 0, which stores the parts. Every refusal comes before the first account. If all the accounts belong to shard 0
//! too, one block holds everything. Otherwise the parts follow the accounts, and a retry adds those that an interruption left out.

mod approval;
mod ledgers;
pub(crate) mod locks;
mod parts;

pub(crate) use parts::PartsPlan;

use crate::accounts::{AccountFacts, account_event, new_account_event};
use crate::action::{DESCRIBE_ACCOUNT, DESCRIBE_LEDGER, SET_ACCOUNT_NUMBER, SET_OVERDRAFT};
use crate::writes::operations::WriteOptions;
use crate::{AccountLabel, AuthError, Filtered, Request, RequestKey, Write, WriteResult, Writes};
use boxed_async::boxed;
use evidence::record::SubjectKind;
use history::Filter;
use ledger::{
    Account, AccountFlags, AccountId, AccountReply, CreateAccountResult, DescribeLedgerResult, EventMetadata,
    Events, TimestampNs,
};
use node::{Preconditions, SubmitError};
use payment_model::{AccountNumber, AccountRef};
use serde_json::json;
use std::collections::{BTreeSet, HashMap};
use std::sync::Arc;
use wire::keys::RequestKind;

/// Makes [`Writes::open_accounts`] plan again.
const OUTDATED: AuthError = AuthError::Submit(SubmitError::PreconditionFailed);

/// An account to be opened.
#[derive(Clone, Debug, Default)]
pub struct AccountOpening {
    pub account: Account,
    /// Whether the client chose the id.
    pub has_id: bool,
    /// Whether the code comes from the account's kind.
    pub has_default_code: bool,
    /// Selects the ledger.
    pub currency: Option<String>,
    /// Compact JSON.
    pub metadata: Option<String>,
    pub label: Option<AccountLabel>,
    pub number: Option<AccountRef>,
    /// In minor units, and never 0.
    pub overdraft_limit: Option<u128>,
}

/// The result of an [`AccountOpening`].
#[derive(Clone, Copy, Debug)]
pub struct OpenedAccount {
    /// `None` if the client chose it.
    pub id: Option<AccountId>,
    /// The name of the ledger's result, or of the part in which an existing account differs.
    pub result: &'static str,
    pub timestamp: TimestampNs,
}

impl AccountOpening {
    /// Whether it has a name, a number or an overdraft limit.
    #[must_use]
    pub fn has_parts(&self) -> bool {
        !self.parts().is_empty()
    }

    /// Whether the ledger's own fields say everything about it.
    #[must_use]
    pub fn is_plain(&self) -> bool {
        self.currency.is_none() && !self.has_default_code && !self.has_parts()
    }

    fn number_in_currency(&self) -> Option<AccountNumber> {
        Some(AccountNumber::new(self.number.as_ref()?, self.currency.as_ref()?))
    }
}

fn invalid(index: usize, field: &str, detail: impl Into<String>) -> AuthError {
    AuthError::invalid_field(format!("/accounts/{index}/{field}"), detail)
}

impl Writes {
    /// Opens accounts, of which at most [`records::DOCUMENTS_PER_COMMAND_MAX`] may have parts. A refused part refuses them all,
    /// and a part that needs approval makes the request a proposal.
    #[boxed]
    pub async fn open_accounts(
        &self,
        request: Request<'_>,
        openings: Vec<AccountOpening>,
        key: Option<RequestKey>,
    ) -> Result<Filtered<Vec<OpenedAccount>>, AuthError> {
        let (mut openings, mut key) = (openings, key);
        self.assign_ids(request, &mut openings, key.as_ref()).await?;
        if key.is_none() {
            self.reuse_proposed_ids(request, &mut openings)?;
        }
        let mut result = Err(OUTDATED);
        while matches!(result, Err(AuthError::Submit(SubmitError::PreconditionFailed))) {
            result = self.try_opening(request, &openings, key.as_mut()).await;
        }
        // A refusal may have come before the write path could note them.
        let ids = openings.iter().map(|it| it.account.id.0).collect();
        request.note_missing(SubjectKind::Account, ids);
        result.map(Filtered)
    }

    /// A generated id is on the shard of its linked chain or of its customer, and otherwise on one that the weights choose.
    async fn assign_ids(
        &self,
        request: Request<'_>,
        openings: &mut [AccountOpening],
        key: Option<&RequestKey>,
    ) -> Result<(), AuthError> {
        let placement = wire::Placement::from(self.published_placement());
        let (mut ids, mut by_customer, mut linked) = (BTreeSet::new(), HashMap::new(), None);
        for (index, opening) in openings.iter_mut().enumerate() {
            let customer = opening.account.user_data_128;
            if !opening.has_id {
                opening.account.id = AccountId(match (key, linked.or(by_customer.get(&customer).copied())) {
                    (Some(key), _) => key.derived_id(index as u32),
                    (None, Some(sibling)) => placement.new_ordered_id_beside(sibling),
                    (None, None) => match self.account_to_follow(request, customer).await? {
                        Some(sibling) => placement.new_ordered_id_beside(sibling),
                        None => placement.new_ordered_id(),
                    },
                });
            }
            let id = opening.account.id.0;
            if !ids.insert(id) {
                return Err(invalid(index, "id", "is given twice"));
            }
            if customer != 0 {
                by_customer.insert(customer, id);
            }
            linked = opening.account.flags.contains(AccountFlags::LINKED).then_some(id);
        }
        Ok(())
    }

    /// One of the customer's accounts, if there are shards to choose from.
    async fn account_to_follow(
        &self,
        request: Request<'_>,
        customer: u128,
    ) -> Result<Option<u128>, AuthError> {
        if customer == 0 || self.node.shard_count() <= 1 {
            return Ok(None);
        }
        let filter = Filter {
            user_data_128: customer,
            limit: 1,
            ..Filter::default()
        };
        let page = self
            .await_read(request.deadline, self.node.query_accounts(filter))
            .await?;
        Ok(page.items.first().map(|it| it.account.id.0))
    }

    async fn try_opening(
        &self,
        request: Request<'_>,
        stated: &[AccountOpening],
        mut key: Option<&mut RequestKey>,
    ) -> Result<Vec<OpenedAccount>, AuthError> {
        let (openings, new_ledgers) = self.with_ledgers(request, stated).await?;
        self.authorize_openings(request, &openings)?;
        let mut contested = BTreeSet::new();
        for opening in openings.iter().filter(|it| it.has_parts()) {
            contested.insert(opening.account.id.0);
            contested.extend(opening.number_in_currency().map(|it| self.number_hash(&it)));
        }
        let _held = self.part_locks.acquire(contested, request.deadline).await?;
        let accounts = Vec::from_iter(openings.iter().map(|it| it.account));
        let is_one_block = self.node.owns_all(accounts.iter().map(|it| it.id.0));
        let mut plan = self
            .plan_parts(request, &openings, new_ledgers, is_one_block)
            .await?;
        let metadata = (0..).zip(&openings);
        let metadata = Vec::from_iter(metadata.filter_map(|(index, it)| Some((index, it.metadata.clone()?))));
        let events = self.build_accounts(request.deadline, accounts, metadata).await?;
        if plan.needs_approval {
            plan.parts.approval = self.approval_for(request, stated).await?;
        }
        if let Some(key) = &mut key {
            key.marked_request = Some(Box::new(self.marked_request(&openings)));
        }
        let key = key.as_deref();
        let replies = if is_one_block {
            let ledgers = plan
                .parts
                .ledgers
                .iter()
                .map(|it| u128::from(it.ledger.0))
                .collect();
            request.note_missing(SubjectKind::Ledger, ledgers);
            self.create_with_plan(request, events, key, plan).await?
        } else {
            let later = plan.take_parts();
            self.create_across_shards(request, events, key, plan, later)
                .await?
        };
        let results = self.results_of(request, &openings, replies, key.is_some());
        results.map_err(|_| AuthError::ResponseLost)
    }

    /// Requires what the operation of each part would, if the account existed.
    fn authorize_openings(&self, request: Request<'_>, openings: &[AccountOpening]) -> Result<(), AuthError> {
        let (access, filter) = (self.node.access(), self.reads.write_result_filter(request.caller));
        let creating = self
            .authorizer
            .permissions(&access, request.caller, request.action, None)?;
        if !openings
            .iter()
            .all(|it| creating.allows(&new_account_event(&it.account)))
        {
            return Err(AuthError::NotAllowed(request.action.name));
        }
        let named = Vec::from_iter(openings.iter().filter(|it| it.label.is_some()));
        let numbered = Vec::from_iter(openings.iter().filter(|it| it.number.is_some()));
        for (action, concerned) in [(&DESCRIBE_ACCOUNT, named), (&SET_ACCOUNT_NUMBER, numbered)] {
            if concerned.is_empty() {
                continue;
            }
            let permissions = self
                .authorizer
                .permissions(&access, request.caller, action, None)?;
            for AccountOpening { account, .. } in concerned {
                let facts = Some(AccountFacts::from_account(account, false));
                let is_hidden = !filter.shows_no_totals() && !filter.shows_totals(account.id, facts);
                if is_hidden || !permissions.allows(&account_event(account)) {
                    return Err(AuthError::NotAllowed(action.name));
                }
            }
        }
        if openings.iter().any(|it| it.overdraft_limit.is_some()) {
            self.require_all_books(Request {
                action: &SET_OVERDRAFT,
                ..request
            })?;
        }
        Ok(())
    }

    /// What an idempotency key is bound to: the accounts, with their parts in place of their metadata. It must never change.
    fn marked_request(&self, openings: &[AccountOpening]) -> Write {
        let mut metadata = Vec::new();
        for (index, opening) in (0..).zip(openings) {
            let stated = opening
                .metadata
                .as_ref()
                .map(|it| wire::metadata::normalized(it.as_bytes()));
            let parts = json!({
                "metadata": stated.as_deref().map(String::from_utf8_lossy),
                "label": opening.label,
                "number": opening.number.as_ref().map(AccountRef::to_string),
                "overdraft_limit": opening.overdraft_limit.map(|it| it.to_string()),
            });
            let sealed = self.node.encrypt_metadata(parts.to_string().as_bytes());
            metadata.push(EventMetadata { index, sealed });
        }
        let events = openings.iter().map(|it| it.account).collect();
        Write::Accounts(Events { events, metadata })
    }

    async fn create_with_plan(
        &self,
        request: Request<'_>,
        events: Events<Account>,
        key: Option<&RequestKey>,
        plan: PartsPlan,
    ) -> Result<Vec<AccountReply>, AuthError> {
        let (write, plan) = (Write::Accounts(events), Arc::new(plan));
        let options_with = |markers| WriteOptions {
            markers,
            parts_plan: Some(plan.clone()),
            ..WriteOptions::default()
        };
        let (reply, restriction) = match key {
            Some(key) => {
                Box::pin(self.execute_keyed_write(request, write, key, RequestKind::Accounts, options_with))
                    .await?
            }
            None => Box::pin(self.execute_write(request, write, options_with(None))).await?,
        };
        match self.filter_result(request.deadline, reply, restriction).await? {
            WriteResult::Accounts(replies) => Ok(replies.into_inner()),
            _ => Err(AuthError::Internal),
        }
    }

    /// `plan` keeps only the texts, so that a hit freezes its account in the step that opens it. `later` has the parts.
    async fn create_across_shards(
        &self,
        request: Request<'_>,
        events: Events<Account>,
        key: Option<&RequestKey>,
        plan: PartsPlan,
        mut later: PartsPlan,
    ) -> Result<Vec<AccountReply>, AuthError> {
        // A retry would not describe a ledger that has accounts.
        for description in std::mem::take(&mut later.parts.ledgers) {
            let describing = Request {
                action: &DESCRIBE_LEDGER,
                ..request
            };
            match self.describe_ledger(describing, description).await? {
                DescribeLedgerResult::Described | DescribeLedgerResult::Unchanged => {}
                _ => return Err(OUTDATED),
            }
        }
        let accounts = events.events.clone();
        let replies = self.create_with_plan(request, events, key, plan).await?;
        let mut open = Vec::new();
        for (account, reply) in accounts.iter().zip(&replies) {
            if matches!(
                reply.result,
                CreateAccountResult::Created | CreateAccountResult::Exists
            ) {
                open.push(account);
            }
        }
        later.parts.keep_for(open.into_iter());
        // The numbers come first, and only they have conditions.
        let mut conditions = Preconditions {
            missing_accounts: later.missing_accounts,
            ..Preconditions::default()
        };
        for body in later.parts.into_requests() {
            let stored = self
                .submit_screened_if(request, body, std::mem::take(&mut conditions))
                .await;
            stored.map_err(|_| AuthError::OutcomeUnknown)?;
        }
        Ok(replies)
    }

    fn results_of(
        &self,
        request: Request<'_>,
        openings: &[AccountOpening],
        replies: Vec<AccountReply>,
        has_key: bool,
    ) -> Result<Vec<OpenedAccount>, AuthError> {
        let (filter, mut results) = (self.reads.write_result_filter(request.caller), Vec::new());
        for (opening, reply) in openings.iter().zip(replies) {
            let (account, mut result) = (&opening.account, reply.result.name());
            // The key has shown that this same request opened the account, whatever has changed since.
            let is_proven_retry = has_key && !opening.has_id;
            if reply.result == CreateAccountResult::Exists
                && !is_proven_retry
                && let Some(difference) = self.first_difference(opening)?
            {
                let facts = Some(AccountFacts::from_account(account, false));
                result = match filter.shows_totals(account.id, facts) {
                    true => difference,
                    false => CreateAccountResult::ExistsWithDifferentFlags.name(),
                };
            }
            results.push(OpenedAccount {
                id: (!opening.has_id).then_some(account.id),
                result,
                timestamp: reply.timestamp,
            });
        }
        Ok(results)
    }
}
