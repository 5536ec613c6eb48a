//! What happens to a client's text on its way into the ledger: it is checked for card numbers and mistyped IBANs, and
//! encrypted so that an erasure can destroy it.

use crate::accounts::account_ids;
use crate::writes::effects::resolves_hold;
use crate::writes::retried_metadata::{is_same_text, stored_accounts};
use crate::writes::stated_texts::{Payments, StatedText};
use crate::{AuthError, Enforcer};
use controls_state::contract::PersonalData;
use ledger::envelope::Envelope;
use ledger::{Account, AccountId, EncryptedMetadata, EventMetadata, Events, Transfer, TransferId};
use node::{PlainText, RequestBody};
use payment_view::StatedPayment;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Instant;

/// What a client states about a payment, besides its transfers.
#[derive(Clone, Debug, Default)]
pub struct PaymentText {
    /// Its details and its own metadata, in their stored form.
    pub metadata: Option<Arc<StatedPayment>>,
    /// Indexed text, such as an order number.
    pub reference: Option<String>,
    /// From [`crate::Writes::accounting_day`].
    pub accounting_day: Option<ledger::AccountingDay>,
}

/// An event whose metadata belongs to one or two accounts.
pub trait HasAccounts {
    /// The accounts as the event states them. A post or a void may state 0.
    fn accounts(&self) -> [AccountId; 2];
}

impl HasAccounts for Account {
    fn accounts(&self) -> [AccountId; 2] {
        [self.id; 2]
    }
}

impl HasAccounts for Transfer {
    fn accounts(&self) -> [AccountId; 2] {
        account_ids(self)
    }
}

/// The accounts whose keys encrypt the text of a chain, which must not be empty.
fn text_owners(legs: &[Transfer], is_destroyed: impl Fn(AccountId) -> bool) -> Vec<AccountId> {
    let first = legs[0].accounts();
    if legs.len() == 1 || first.into_iter().any(&is_destroyed) {
        return first.to_vec();
    }
    let mut seen = BTreeSet::new();
    let accounts = legs.iter().flat_map(Transfer::accounts);
    let accounts = accounts.filter(|id| seen.insert(*id) && !is_destroyed(*id));
    accounts.take(node::ACCOUNTS_PER_TEXT_MAX).collect()
}

/// The attributes that a transfer keeps when its text is replaced. A change of party is a verdict on that text.
pub(crate) fn lasting_attributes(stored: &EncryptedMetadata) -> Envelope<'_> {
    Envelope {
        party_change: None,
        ..Envelope::parse(stored)
    }
}

impl Enforcer {
    /// Builds accounts with their metadata encrypted. `metadata` is compact JSON, in ascending index order.
    ///
    /// # Errors
    /// [`AuthError::CardNumber`], unless the account exists with that metadata.
    pub async fn build_accounts(
        &self,
        deadline: Instant,
        events: Vec<Account>,
        metadata: Vec<(u32, String)>,
    ) -> Result<Events<Account>, AuthError> {
        let mut texts = Vec::with_capacity(metadata.len());
        for (index, json) in metadata {
            let stated = StatedPayment::read(json);
            let text = self.plain_text(Some(&stated), None);
            if let Some(field) = self.refused_field(Some(&stated), None) {
                let id = [events[index as usize].id.0];
                let stored = Box::pin(self.await_read(deadline, stored_accounts(&self.node, &id))).await?;
                if !stored.values().any(|it| is_same_text(&it.text, &text)) {
                    return Err(AuthError::CardNumber(match events.len() {
                        1 => field,
                        _ => format!("{field} at index {index}"),
                    }));
                }
            }
            texts.push((index, text));
        }
        Ok(self.with_encrypted_texts(events, texts))
    }

    /// Each text comes with the index of its event.
    fn with_encrypted_texts<E: HasAccounts>(
        &self,
        events: Vec<E>,
        texts: Vec<(u32, PlainText)>,
    ) -> Events<E> {
        let mut metadata = Vec::new();
        if !texts.is_empty() {
            let (indexes, texts): (Vec<u32>, Vec<_>) = texts.into_iter().unzip();
            let accounts: Vec<_> = indexes
                .iter()
                .map(|index| events[*index as usize].accounts())
                .collect();
            let set = self.node.key_set().ok().flatten();
            let encrypted = self.node.encrypt_event_texts(set.as_deref(), &accounts, texts);
            metadata.extend(
                indexes
                    .into_iter()
                    .zip(encrypted)
                    .map(|(index, sealed)| EventMetadata { index, sealed }),
            );
        }
        Events { events, metadata }
    }

    /// Like [`Self::build_accounts`], for transfers, which may have references. The write refuses those whose text is invalid.
    #[must_use]
    pub fn build_transfers(
        &self,
        transfers: Vec<Transfer>,
        metadata: Vec<(u32, String)>,
        references: Vec<(u32, String)>,
    ) -> Payments {
        let stated = metadata
            .into_iter()
            .map(|(index, json)| (index, StatedPayment::read(json)));
        self.build_payments(transfers, stated.collect(), references)
    }

    /// Like [`Self::build_transfers`], for metadata that was read already.
    #[must_use]
    pub fn build_payments(
        &self,
        events: Vec<Transfer>,
        stated: Vec<(u32, StatedPayment)>,
        references: Vec<(u32, String)>,
    ) -> Payments {
        let (mut plaintexts, mut texts) =
            (Vec::with_capacity(stated.len()), Vec::with_capacity(stated.len()));
        let mut refusals = BTreeMap::new();
        let (mut stated, mut references) = (stated.into_iter().peekable(), references.into_iter().peekable());
        while let Some(index) = [stated.peek().map(|it| it.0), references.peek().map(|it| it.0)]
            .into_iter()
            .flatten()
            .min()
        {
            let own = stated.next_if(|it| it.0 == index).map(|(_, it)| Arc::new(it));
            let reference = references.next_if(|it| it.0 == index).map(|(_, it)| it);
            let transfer = &events[index as usize];
            if let Some(refusal) = self.text_refusal(transfer, own.as_deref(), reference.as_deref()) {
                refusals.insert(index as usize, refusal);
            }
            plaintexts.push((index, self.plain_text(own.as_deref(), reference)));
            texts.extend(own.map(|stated| StatedText {
                index: index as usize,
                stated,
            }));
        }
        Payments {
            stored: self.with_encrypted_texts(events, plaintexts),
            texts,
            unused_ids: Vec::new(),
            refusals,
        }
    }

    /// Also notes unreadable metadata.
    fn plain_text(&self, stated: Option<&StatedPayment>, reference: Option<String>) -> PlainText {
        if !stated.is_none_or(StatedPayment::is_readable) {
            self.has_seen_unreadable_metadata.store(true, Relaxed);
        }
        let metadata = stated.map(|it| {
            // The reference is appended before the encryption.
            let mut json =
                Vec::with_capacity(it.json().len() + reference.as_ref().map_or(0, |it| it.len() + 1));
            json.extend_from_slice(it.json().as_bytes());
            json
        });
        PlainText { metadata, reference }
    }

    /// Builds a single transfer, or the linked transfers of a transaction. The first one holds the text, which belongs to
    /// the accounts of all of them, up to a limit. Every leg records the transaction's `id` and the accounting day.
    ///
    /// # Errors
    /// [`AuthError::Internal`] if a leg's id is not derived from `id`.
    pub fn build_transaction(
        &self,
        id: Option<u128>,
        legs: Vec<Transfer>,
        text: &PaymentText,
    ) -> Result<Payments, AuthError> {
        if let Some(id) = id
            && (0u32..)
                .zip(&legs)
                .any(|(index, leg)| leg.id.0 != self.leg_id(id, index))
        {
            return Err(AuthError::Internal);
        }
        let stated = text.metadata.clone();
        let refusal = legs
            .first()
            .and_then(|first| self.text_refusal(first, stated.as_deref(), text.reference.as_deref()));
        let attributes = Envelope {
            transaction_id: id,
            accounting_day: text.accounting_day,
            ..Envelope::default()
        };
        let text = self.plain_text(stated.as_deref(), text.reference.clone());
        let mut metadata = Vec::new();
        if text != PlainText::default() && !legs.is_empty() {
            let set = self.node.key_set().ok().flatten();
            let owners = text_owners(&legs, |account| {
                set.as_ref().is_some_and(|set| set.is_destroyed(account.0))
            });
            let sealed = self
                .node
                .encrypt_event_text(set.as_deref(), &owners, attributes, text);
            metadata.push(EventMetadata { index: 0, sealed });
        }
        if attributes != Envelope::default() {
            let sealed = attributes.encode();
            let without_text = (0u32..).take(legs.len()).skip(metadata.len());
            metadata.extend(without_text.map(|index| EventMetadata {
                index,
                sealed: sealed.clone(),
            }));
        }
        let text = stated
            .filter(|_| !legs.is_empty())
            .map(|stated| StatedText { index: 0, stated });
        Ok(Payments {
            stored: Events {
                events: legs,
                metadata,
            },
            texts: Vec::from_iter(text),
            refusals: BTreeMap::from_iter(refusal.map(|it| (0, it))),
            unused_ids: Vec::new(),
        })
    }

    /// Encrypts the metadata of posts and voids under the keys of their holds' accounts. Returns the ids of the holds
    /// that do not exist, and which must still be unused when the request is applied.
    pub(crate) async fn encrypt_for_holds(
        &self,
        deadline: Instant,
        Events { events, metadata }: &mut Events<Transfer>,
    ) -> Result<Vec<TransferId>, AuthError> {
        let inherits = |it: &Transfer| resolves_hold(it) && it.accounts().contains(&AccountId(0));
        let inheriting: Vec<&Transfer> = metadata
            .iter()
            .filter(|at| at.has_text())
            .map(|at| &events[at.index as usize])
            .filter(|it| inherits(it))
            .collect();
        let Some(set) = self
            .node
            .key_set()
            .ok()
            .flatten()
            .filter(|_| !inheriting.is_empty())
        else {
            return Ok(Vec::new());
        };
        let mut holds = self.look_up_holds(deadline, inheriting).await?;
        holds.add_from_request(events);
        for at in metadata
            .iter_mut()
            .filter(|at| at.has_text() && inherits(&events[at.index as usize]))
        {
            let accounts = holds.effective_transfer(&events[at.index as usize]).accounts();
            let text = self.node.decrypt_text(&at.sealed)?;
            at.sealed =
                self.node
                    .encrypt_event_text(Some(&set), &accounts, lasting_attributes(&at.sealed), text);
        }
        Ok(holds.unused_ids)
    }

    /// Gives posts and voids the accounts of their holds.
    pub(crate) async fn inherit_accounts(
        &self,
        deadline: Instant,
        transfers: &mut [&mut Transfer],
    ) -> Result<(), AuthError> {
        let holds = self
            .look_up_holds(deadline, transfers.iter().map(|it| &**it).collect::<Vec<_>>())
            .await?;
        for transfer in transfers {
            [transfer.debit_account_id, transfer.credit_account_id] =
                holds.effective_transfer(transfer).accounts();
        }
        Ok(())
    }

    /// The last step before a request is queued, after its screening: while privacy is on, no customer's text may
    /// remain under a data key alone.
    pub(crate) fn make_erasable(&self, body: &mut RequestBody) -> Result<(), AuthError> {
        match body {
            RequestBody::CreateAccounts(events) => self.make_events_erasable(events),
            RequestBody::CreateTransfers(events)
            | RequestBody::Refund(events)
            | RequestBody::CheckPaymentFile { events, .. } => self.make_events_erasable(events),
            RequestBody::PutDocuments(documents) => {
                for label in documents.iter_mut().filter(|it| {
                    state::document_kind(it.collection).contract().personal_data == PersonalData::AccountKey
                }) {
                    if let Some(set) = self.node.key_set()? {
                        self.node
                            .make_erasable(&set, [AccountId(label.key); 2], &mut label.value)?;
                    }
                }
                Ok(())
            }
            // A replayed step keeps its original ciphertext, and the compliance service encrypts the text of cases.
            RequestBody::Replay(_) | RequestBody::Controls(_) => Ok(()),
            RequestBody::DescribeLedger(_)
            | RequestBody::CancelScheduled(_)
            | RequestBody::ChangeAccess(_)
            | RequestBody::ActivateRules(_)
            | RequestBody::LockImports(_)
            | RequestBody::RenewImportLocks(_)
            | RequestBody::Shards(_) => Ok(()),
        }
    }

    fn make_events_erasable<E: HasAccounts>(
        &self,
        Events { events, metadata }: &mut Events<E>,
    ) -> Result<(), AuthError> {
        if metadata.iter().any(EventMetadata::has_text)
            && let Some(set) = self.node.key_set()?
        {
            for at in metadata {
                self.node
                    .make_erasable(&set, events[at.index as usize].accounts(), &mut at.sealed)?;
            }
        }
        Ok(())
    }
}
