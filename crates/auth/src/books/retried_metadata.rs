//! Repeats of requests that were sent before a new data key. Owns: that metadata is compared as the client gave it.
//!
//! The ledger compares ciphertext, which is the same for the same metadata as long as the key is. Where there are other keys, a
//! difference that it finds is looked at again in clear, and marks of idempotency keys are looked up as they were made then.

use super::Write;
use crate::{AuthError, Gateway};
use ledger::{
    AccountId, AccountReply, CreateAccountResult, CreateTransferResult, EventMetadata, Events, Transfer,
    TransferId, TransferReply,
};
use node::{KeyMarks, Node, Reply};
use std::collections::HashMap;

/// The metadata of a request, to be compared when the ledger finds a difference in it.
pub(crate) struct Given {
    node: Node,
    /// By the place of the event.
    metadata: HashMap<usize, (u128, EventMetadata)>,
}

impl Given {
    /// None where there is nothing that could have been sealed under another key.
    pub(crate) fn of(node: &Node, body: &Write) -> Option<Box<Self>> {
        if !node.has_other_keys() {
            return None;
        }
        let metadata: HashMap<_, _> = match body {
            Write::Accounts(events) => by_place(events, |account| account.id.0),
            Write::Transfers(events) => by_place(events, |transfer| transfer.id.0),
            Write::Ledger(_) => return None,
        };
        let node = node.clone();
        (!metadata.is_empty()).then(|| Box::new(Self { node, metadata }))
    }

    /// Makes a difference in metadata a repeat where there is none but the key.
    pub(crate) async fn settle(&self, reply: Reply) -> Result<Reply, AuthError> {
        Ok(match reply {
            Reply::Accounts(replies) => Reply::Accounts(self.accounts(replies).await?),
            Reply::Transfers(replies) => Reply::Transfers(self.transfers(replies).await?),
            other => other,
        })
    }

    /// The places of events whose results leave it open, with their ids.
    fn open<'a, R>(
        &'a self,
        replies: &'a [R],
        differs: impl Fn(&R) -> bool + 'a,
    ) -> impl Iterator<Item = (usize, u128)> + 'a {
        let places = replies
            .iter()
            .enumerate()
            .filter(move |(_, reply)| differs(reply));
        places.filter_map(|(place, _)| Some((place, self.metadata.get(&place)?.0)))
    }

    fn is_as_given(&self, place: usize, stored: Option<&[u8]>) -> Result<bool, AuthError> {
        let (_, given) = &self.metadata[&place];
        let given = self.node.open_metadata(Some(given.sealed.clone()))?;
        Ok(given.as_deref() == stored)
    }

    async fn accounts(&self, mut replies: Vec<AccountReply>) -> Result<Vec<AccountReply>, AuthError> {
        let differs = |reply: &AccountReply| reply.result == CreateAccountResult::ExistsWithDifferentMetadata;
        let open: Vec<_> = self.open(&replies, differs).collect();
        if open.is_empty() {
            return Ok(replies);
        }
        let ids = open.iter().map(|(_, id)| AccountId(*id)).collect();
        let found = self.node.accounts(ids).await.map_err(|_| AuthError::Lost)?;
        let found: HashMap<_, _> = found.iter().map(|view| (view.account.id.0, view)).collect();
        for (place, id) in open {
            let Some(stored) = found.get(&id) else { continue };
            if self.is_as_given(place, stored.metadata.as_deref())? {
                replies[place] = AccountReply {
                    result: CreateAccountResult::Exists,
                    timestamp: stored.account.timestamp,
                };
            }
        }
        Ok(replies)
    }

    async fn transfers(&self, mut replies: Vec<TransferReply>) -> Result<Vec<TransferReply>, AuthError> {
        let differs =
            |reply: &TransferReply| reply.result == CreateTransferResult::ExistsWithDifferentMetadata;
        let open: Vec<_> = self.open(&replies, differs).collect();
        if open.is_empty() {
            return Ok(replies);
        }
        let ids = open.iter().map(|(_, id)| TransferId(*id)).collect();
        let found = self.node.transfers(ids).await.map_err(|_| AuthError::Lost)?;
        let found: HashMap<_, _> = found.iter().map(|view| (view.row.transfer.id.0, view)).collect();
        for (place, id) in open {
            let Some(stored) = found.get(&id) else { continue };
            if self.is_as_given(place, stored.metadata.as_deref())? {
                replies[place] = self.repeated(&stored.row.transfer).await?;
            }
        }
        Ok(replies)
    }

    /// The answer to a repeat: when it was applied, and the balances now.
    async fn repeated(&self, stored: &Transfer) -> Result<TransferReply, AuthError> {
        let sides = [stored.debit_account_id, stored.credit_account_id];
        let accounts = self.node.accounts(sides.to_vec()).await;
        let accounts = accounts.map_err(|_| AuthError::Lost)?;
        let [debit, credit] = sides.map(|side| {
            let account = accounts.iter().find(|view| view.account.id == side);
            account.map(|view| view.account.balances)
        });
        Ok(TransferReply {
            result: CreateTransferResult::Exists,
            timestamp: stored.timestamp,
            debit: debit.ok_or(AuthError::Fault)?,
            credit: credit.ok_or(AuthError::Fault)?,
            reason: None,
        })
    }
}

fn by_place<E>(events: &Events<E>, id: impl Fn(&E) -> u128) -> HashMap<usize, (u128, EventMetadata)> {
    let metadata = events.metadata.iter().map(|one| {
        let place = one.index as usize;
        (place, (id(&events.events[place]), one.clone()))
    });
    metadata.collect()
}

impl Gateway {
    /// The marks that a request had when another data key sealed its metadata; none where there is no other key.
    pub(crate) fn earlier_marks<E: Clone>(
        &self,
        events: &Events<E>,
        marks: impl Fn(&Events<E>) -> KeyMarks,
    ) -> Result<Vec<KeyMarks>, AuthError> {
        if events.metadata.is_empty() || !self.node.has_other_keys() {
            return Ok(Vec::new());
        }
        let mut earlier: Vec<Events<E>> = Vec::new();
        for (at, one) in events.metadata.iter().enumerate() {
            let json = self
                .node
                .open_metadata(Some(one.sealed.clone()))?
                .unwrap_or_default();
            let sealed = self.node.as_other_keys_seal(&json);
            earlier.resize_with(sealed.len(), || events.clone());
            for (events, sealed) in earlier.iter_mut().zip(sealed) {
                events.metadata[at].sealed = sealed;
            }
        }
        Ok(earlier.iter().map(marks).collect())
    }
}
