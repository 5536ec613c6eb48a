//! Refuses new metadata that its readers could not decode.
//!
//! Released nodes booked such metadata, and retries of those requests must still reach the ledger. An event whose id is used
//! therefore passes, because it cannot be booked again. The check must follow authorization: the caller then learns only that an
//! id is used, as from the result of any write, and the read filter still applies to that result.

use crate::action::{CREATE_ACCOUNTS, CREATE_TRANSFERS};
use crate::{Action, AuthError, Write, Writes};
use ledger::{Account, AccountId, Events, Transfer, TransferId};
use node::TransferRecord;
use std::collections::HashSet;
use std::time::Instant;

/// An event whose metadata cannot be decoded.
struct Unreadable {
    index: usize,
    problem: &'static str,
}

impl Unreadable {
    fn error(&self, action: &Action) -> AuthError {
        let pointer = match action.name {
            name if name == CREATE_ACCOUNTS.name => format!("/accounts/{}/metadata", self.index),
            name if name == CREATE_TRANSFERS.name => format!("/transfers/{}/metadata", self.index),
            _ => "/metadata".to_owned(),
        };
        AuthError::invalid_field(pointer, self.problem)
    }
}

impl Writes {
    pub(crate) async fn require_readable_metadata(
        &self,
        deadline: Instant,
        action: &Action,
        write: &Write,
    ) -> Result<(), AuthError> {
        match write {
            Write::Accounts(events) => self.require_readable_accounts(deadline, action, events).await,
            Write::Transfers(events) => self.require_readable_transfers(deadline, action, events).await,
            Write::Ledger(_) => Ok(()),
        }
    }

    async fn require_readable_accounts(
        &self,
        deadline: Instant,
        action: &Action,
        accounts: &Events<Account>,
    ) -> Result<(), AuthError> {
        let unreadable = self.unreadable_events(accounts)?;
        if unreadable.is_empty() {
            return Ok(());
        }
        let ids: Vec<AccountId> = unreadable.iter().map(|it| accounts.events[it.index].id).collect();
        let stored = self.await_read(deadline, self.node.accounts(ids)).await?;
        let used: HashSet<AccountId> = stored.iter().map(|view| view.account.id).collect();
        let new = unreadable
            .iter()
            .find(|it| !used.contains(&accounts.events[it.index].id));
        new.map_or(Ok(()), |it| Err(it.error(action)))
    }

    pub(crate) async fn require_readable_transfers(
        &self,
        deadline: Instant,
        action: &Action,
        transfers: &Events<Transfer>,
    ) -> Result<(), AuthError> {
        let unreadable = self.unreadable_events(transfers)?;
        if unreadable.is_empty() {
            return Ok(());
        }
        let ids: Vec<TransferId> = unreadable
            .iter()
            .map(|it| transfers.events[it.index].id)
            .collect();
        let records = self.transfer_records(deadline, &ids).await?;
        let new = records
            .iter()
            .position(|record| matches!(record, TransferRecord::Unused));
        new.map_or(Ok(()), |position| Err(unreadable[position].error(action)))
    }

    fn unreadable_events<E>(&self, events: &Events<E>) -> Result<Vec<Unreadable>, AuthError> {
        let mut unreadable = Vec::new();
        if !self
            .has_seen_unreadable_metadata
            .load(std::sync::atomic::Ordering::Relaxed)
        {
            return Ok(unreadable);
        }
        for entry in &events.metadata {
            if let Err(problem) =
                wire::metadata::check_readable(&crate::documents::decrypt(&self.node, &entry.sealed)?)
            {
                let index = entry.index as usize;
                unreadable.push(Unreadable { index, problem });
            }
        }
        Ok(unreadable)
    }
}
