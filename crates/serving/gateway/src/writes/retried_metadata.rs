//! Compares the metadata and the reference of a retry by decoded value.
//!
//! The ledger compares ciphertext, which differs if the client wrote the same JSON value differently or if the
//! data key has changed. A difference that the ledger reports is therefore rechecked in plaintext, and an
//! idempotency key also matches the markers that the request would have left in those other forms.

use crate::accounts::account_ids;
use crate::{AuthError, Payments, Write, Writes};
use ledger::{
    Account, AccountId, AccountReply, CreateAccountResult, CreateTransferResult, EncryptedMetadata,
    EventMetadata, Events, TimestampNs, TransferId, TransferReply,
};
use node::{IdempotencyMarkers, Node, PlainText, ReadError, Reply};
use std::collections::{BTreeSet, HashMap};
use std::time::Instant;
use wire::metadata::{canonical, normalized};

/// What the ledger stores under the id of an event.
pub(crate) struct StoredEvent {
    /// When the event was created, applied or scheduled.
    pub timestamp: TimestampNs,
    /// The debited and credited accounts of a transfer.
    pub account_ids: [AccountId; 2],
    pub text: PlainText,
    /// Whether it has text that cannot be read.
    pub is_withheld: bool,
}

pub(crate) async fn stored_accounts(
    node: &Node,
    ids: &[u128],
) -> Result<HashMap<u128, StoredEvent>, ReadError> {
    let found = node
        .accounts(ids.iter().copied().map(AccountId).collect())
        .await?;
    let stored = found.into_iter().map(|view| {
        let Account { id, timestamp, .. } = view.account;
        (
            id.0,
            StoredEvent {
                timestamp,
                account_ids: [id; 2],
                text: PlainText {
                    metadata: view.metadata,
                    reference: None,
                },
                is_withheld: view.withheld.is_some(),
            },
        )
    });
    Ok(stored.collect())
}

/// Reads the schedule before the history, so that a transfer that is applied meanwhile is not missed.
pub(crate) async fn stored_transfers(
    node: &Node,
    ids: &[u128],
) -> Result<HashMap<u128, StoredEvent>, ReadError> {
    let ids: Vec<TransferId> = ids.iter().copied().map(TransferId).collect();
    let mut stored = HashMap::new();
    for view in node.lookup_scheduled(ids.clone()).await? {
        let event = StoredEvent {
            timestamp: view.accepted_at,
            account_ids: account_ids(&view.transfer),
            text: PlainText {
                metadata: view.metadata,
                reference: view.reference,
            },
            is_withheld: view.withheld.is_some(),
        };
        stored.insert(view.transfer.id.0, event);
    }
    for view in node.transfers(ids).await? {
        let event = StoredEvent {
            timestamp: view.row.transfer.timestamp,
            account_ids: account_ids(&view.row.transfer),
            text: PlainText {
                metadata: view.metadata,
                reference: view.reference,
            },
            is_withheld: view.withheld.is_some(),
        };
        stored.insert(view.row.transfer.id.0, event);
    }
    Ok(stored)
}

/// The replies to retries of stored transfers: when each was stored, and the current totals of its accounts.
pub(crate) async fn retry_replies(
    node: &Node,
    stored: &[&StoredEvent],
) -> Result<Vec<TransferReply>, AuthError> {
    let mut ids: Vec<AccountId> = stored.iter().flat_map(|stored| stored.account_ids).collect();
    ids.sort_unstable();
    ids.dedup();
    let mut balances = HashMap::with_capacity(ids.len());
    for ids in ids.chunks(ledger::EVENTS_PER_REQUEST_MAX) {
        let views = node.accounts(ids.to_vec()).await?;
        balances.extend(views.iter().map(|view| (view.account.id, view.account.balances)));
    }
    let balances_of = |account| balances.get(&account).copied().ok_or(AuthError::Internal);
    let replies = stored.iter().map(|stored| {
        Ok(TransferReply {
            result: CreateTransferResult::Exists,
            timestamp: stored.timestamp,
            debit: balances_of(stored.account_ids[0])?,
            credit: balances_of(stored.account_ids[1])?,
            reason: None,
        })
    });
    replies.collect()
}

/// Rewrites JSON without changing its value.
type JsonForm = fn(&[u8]) -> Vec<u8>;

/// The bytes to encrypt for each text, with its metadata in the given form.
fn in_form(texts: &[PlainText], form: JsonForm) -> Vec<Vec<u8>> {
    let rewritten = texts.iter().map(|text| PlainText {
        metadata: text.metadata.as_deref().map(form),
        reference: text.reference.clone(),
    });
    rewritten.map(PlainText::into_bytes).collect()
}

pub(crate) fn is_same_text(one: &PlainText, other: &PlainText) -> bool {
    one.reference == other.reference
        && one.metadata.as_deref().map(normalized) == other.metadata.as_deref().map(normalized)
}

/// The metadata of a request, retained for comparison in case the ledger reports a difference.
pub(crate) struct RequestMetadata {
    node: Node,
    /// Each entry is paired with the id of its event.
    metadata: Vec<(u128, EventMetadata)>,
}

impl RequestMetadata {
    /// `None` if the request has no metadata.
    pub(crate) fn from_write(node: &Node, write: &Write) -> Option<Box<Self>> {
        let metadata = match write {
            Write::Accounts(events) => metadata_with_ids(events, |account| account.id.0),
            Write::Transfers(events) => metadata_with_ids(events, |transfer| transfer.id.0),
            Write::Ledger(_) => return None,
        };
        (!metadata.is_empty()).then(|| {
            Box::new(Self {
                node: node.clone(),
                metadata,
            })
        })
    }

    /// Turns `exists_with_different_metadata` into `exists` where the metadata is semantically equal.
    pub(crate) async fn reconcile(&self, mut reply: Reply) -> Result<Reply, AuthError> {
        let reconciled = match &mut reply {
            Reply::Accounts(replies) => self.reconcile_accounts(replies).await,
            Reply::Transfers(replies) => self.reconcile_transfers(replies).await,
            _ => Ok(()),
        };
        // The write has already happened, so a failed lookup leaves the client without the outcome.
        reconciled.map_err(|_| AuthError::ResponseLost).map(|()| reply)
    }

    fn event_ids_where(&self, is_selected: impl Fn(usize) -> bool) -> Vec<u128> {
        let selected = self
            .metadata
            .iter()
            .filter(|(_, entry)| is_selected(entry.index as usize));
        selected.map(|(id, _)| *id).collect()
    }

    /// The events whose stored metadata is semantically equal to the submitted one or is erased, with their positions.
    fn matching_events<'s>(
        &self,
        stored: &'s HashMap<u128, StoredEvent>,
    ) -> Result<Vec<(usize, &'s StoredEvent)>, ReadError> {
        let mut matching = Vec::new();
        for (id, submitted) in &self.metadata {
            let Some(found) = stored.get(id) else {
                continue;
            };
            let text = self.node.decrypt_text(&submitted.sealed)?;
            if found.is_withheld || is_same_text(&found.text, &text) {
                matching.push((submitted.index as usize, found));
            }
        }
        Ok(matching)
    }

    async fn reconcile_accounts(&self, replies: &mut [AccountReply]) -> Result<(), AuthError> {
        let differs = |reply: &AccountReply| reply.result == CreateAccountResult::ExistsWithDifferentMetadata;
        let ids = self.event_ids_where(|index| differs(&replies[index]));
        if ids.is_empty() {
            return Ok(());
        }
        for (index, stored) in self.matching_events(&stored_accounts(&self.node, &ids).await?)? {
            if differs(&replies[index]) {
                replies[index] = AccountReply {
                    result: CreateAccountResult::Exists,
                    timestamp: stored.timestamp,
                };
            }
        }
        Ok(())
    }

    async fn reconcile_transfers(&self, replies: &mut [TransferReply]) -> Result<(), AuthError> {
        let differs =
            |reply: &TransferReply| reply.result == CreateTransferResult::ExistsWithDifferentMetadata;
        let ids = self.event_ids_where(|index| differs(&replies[index]));
        if ids.is_empty() {
            return Ok(());
        }
        let stored = stored_transfers(&self.node, &ids).await?;
        let matching = self.matching_events(&stored)?.into_iter();
        let (indexes, stored): (Vec<_>, Vec<_>) =
            matching.filter(|(index, _)| differs(&replies[*index])).unzip();
        for (index, reply) in indexes.into_iter().zip(retry_replies(&self.node, &stored).await?) {
            replies[index] = reply;
        }
        Ok(())
    }
}

fn metadata_with_ids<E>(events: &Events<E>, id_of: impl Fn(&E) -> u128) -> Vec<(u128, EventMetadata)> {
    let metadata = events.metadata.iter().filter(|entry| entry.has_text());
    metadata
        .map(|entry| (id_of(&events.events[entry.index as usize]), entry.clone()))
        .collect()
}

impl Write {
    pub(crate) fn metadata(&self) -> &[EventMetadata] {
        match self {
            Self::Accounts(events) => &events.metadata,
            Self::Transfers(events) => &events.metadata,
            Self::Ledger(_) => &[],
        }
    }

    pub(crate) fn has_metadata(&self) -> bool {
        !self.metadata().is_empty()
    }

    /// Replaces each text, and drops the transaction's id, on which idempotency markers must not depend. An accounting day
    /// takes the form that it has under earlier rules, if there is one.
    fn with_metadata(&self, encrypted: impl IntoIterator<Item = EncryptedMetadata>) -> Self {
        let mut copy = self.clone();
        if let Self::Accounts(Events { metadata, .. })
        | Self::Transfers(Payments {
            stored: Events { metadata, .. },
            ..
        }) = &mut copy
        {
            metadata.retain(EventMetadata::has_text);
            metadata
                .iter_mut()
                .zip(encrypted)
                .for_each(|(entry, encrypted)| entry.sealed = encrypted);
        }
        if let (Self::Transfers(original), Self::Transfers(copy)) = (self, &mut copy)
            && original.day_attributes().next().is_some()
        {
            copy.stored
                .rewrite_days(|index, _| original.dated(index).with_marker());
        }
        copy
    }
}

impl Writes {
    fn decrypted_texts(&self, write: &Write) -> Result<Vec<PlainText>, ReadError> {
        let with_text = write.metadata().iter().filter(|entry| entry.has_text());
        with_text
            .map(|entry| self.node.decrypt_text(&entry.sealed))
            .collect()
    }

    /// The request in the form from which its idempotency markers are computed.
    pub(crate) fn canonical_request(&self, write: &Write) -> Result<Write, AuthError> {
        let texts = self.decrypted_texts(write)?;
        let plaintexts = in_form(&texts, normalized);
        Ok(write.with_metadata(self.node.encrypt_all_metadata(&plaintexts)))
    }

    /// Whether the request has left its idempotency markers in another form: under an earlier data key, with the JSON
    /// members only sorted, as before rules version 9, or in their original order, as releases up to `3974bf1` did.
    pub(crate) async fn has_markers_in_another_form(
        &self,
        deadline: Instant,
        write: &Write,
        markers_of: impl Fn(&Write) -> IdempotencyMarkers,
    ) -> Result<bool, AuthError> {
        let Some(submitted) = RequestMetadata::from_write(&self.node, write) else {
            return Ok(false);
        };
        let ids = submitted.event_ids_where(|_| true);
        let stored = match write {
            Write::Accounts(_) => {
                self.await_read(deadline, stored_accounts(&self.node, &ids))
                    .await?
            }
            _ => {
                self.await_read(deadline, stored_transfers(&self.node, &ids))
                    .await?
            }
        };
        let as_submitted = self.decrypted_texts(write)?;
        let mut as_stored = as_submitted.clone();
        for (id, text) in ids.iter().zip(&mut as_stored) {
            if let Some(found) = stored.get(id)
                && is_same_text(&found.text, text)
            {
                text.clone_from(&found.text);
            }
        }
        let forms = BTreeSet::from([
            in_form(&as_submitted, normalized),
            in_form(&as_submitted, canonical),
            in_form(&as_submitted, <[u8]>::to_vec),
            in_form(&as_stored, canonical),
            in_form(&as_stored, <[u8]>::to_vec),
        ]);
        let mut candidates = Vec::new();
        for form in forms {
            for encrypted in self.node.encrypt_all_metadata_with_each_key(&form) {
                candidates.push(markers_of(&write.with_metadata(encrypted)).request);
            }
        }
        self.await_read(deadline, self.node.any_transfer_used(candidates))
            .await
    }
}
