//! Withholds from the ledger the payments whose text has a card number, or a party with a mistyped IBAN or BIC.
//!
//! Such a payment is refused together with its chain, and the rest of its batch is booked. A used id gets its recorded
//! result instead: a client that was told to correct a booked payment would pay twice.

use crate::action::CREATE_TRANSFERS;
use crate::customer_text::lasting_attributes;
use crate::writes::effects::resolves_hold;
use crate::writes::retried_metadata::{is_same_text, stored_transfers};
use crate::writes::stated_texts::text_at;
use crate::{Action, AuthError, Enforcer, Payments};
use foldhash::HashMap;
use ledger::{
    Balances, Control, CreateTransferResult, EVENTS_PER_REQUEST_MAX, TimestampNs, Transfer, TransferFlags,
    TransferId, TransferReply,
};
use node::{PlainText, TransferRecord};
use payment_model::IdentError;
use payment_view::{Ancestry, Fields, InvalidIdentifier, StatedPayment};
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::time::Instant;

/// Takes the place of text that must not be journaled, in a request that the ledger will refuse for its used id.
const PLACEHOLDER: &[u8] = br#"{"refused":"[card number]"}"#;

/// Why a transfer's text is refused. It holds none of that text.
#[derive(Clone, Debug)]
pub(crate) enum TextRefusal {
    /// The field with this dotted path holds one.
    CardNumber(String),
    /// `path` has the keys that lead to the IBAN or BIC.
    InvalidParty { path: Vec<String>, problem: IdentError },
}

impl TextRefusal {
    pub(crate) fn control(&self) -> Control {
        match self {
            Self::CardNumber(_) => Control::CardNumber,
            Self::InvalidParty { .. } => Control::InvalidParty,
        }
    }

    /// A dotted path, such as `creditor.account_number`.
    pub(crate) fn field(&self) -> String {
        match self {
            Self::CardNumber(field) => field.clone(),
            Self::InvalidParty { path, .. } => path.join("."),
        }
    }

    /// The error of a request that has only the chain of this transfer.
    fn error(&self, action: &Action, index: usize) -> AuthError {
        match self {
            Self::CardNumber(field) => AuthError::CardNumber(field.clone()),
            Self::InvalidParty { path, problem } => {
                let parent = match action.name == CREATE_TRANSFERS.name {
                    true => format!("/transfers/{index}"),
                    false => String::new(),
                };
                AuthError::invalid_field(format!("{parent}/{}", path.join("/")), problem.to_string())
            }
        }
    }
}

/// The transfers of a batch that do not reach the ledger, by index. Each has its refusal, or `None` if it is only linked to a
/// refused transfer.
pub(crate) type Withheld = BTreeMap<usize, Option<TextRefusal>>;

/// Gives each withheld transfer its reply, among those of the others.
pub(crate) fn add_withheld(withheld: &Withheld, replies: Vec<TransferReply>) -> Vec<TransferReply> {
    let refusal = |own: &Option<TextRefusal>| {
        let reason = own.as_ref().map(|_| CreateTransferResult::IdAlreadyFailed);
        TransferReply {
            result: reason.unwrap_or(CreateTransferResult::LinkedEventFailed),
            timestamp: TimestampNs(0),
            debit: Balances::default(),
            credit: Balances::default(),
            reason,
        }
    };
    let (count, mut replies) = (withheld.len() + replies.len(), replies.into_iter());
    let reply_at = |index| withheld.get(&index).map(refusal).or_else(|| replies.next());
    (0..count).filter_map(reply_at).collect()
}

/// Where the text of the transfer at `index` is in the request's metadata.
fn text_position(payments: &Payments, index: usize) -> usize {
    payments
        .metadata
        .partition_point(|it| (it.index as usize) < index)
}

fn chains(transfers: &[Transfer]) -> impl Iterator<Item = &[Transfer]> {
    transfers.split_inclusive(|it| !it.flags.contains(TransferFlags::LINKED))
}

/// The transfer that a capture, a void or a refund follows.
fn original_of(transfer: &Transfer, is_refund: bool) -> Option<TransferId> {
    match is_refund {
        true => Some(TransferId(transfer.user_data_128)),
        false => resolves_hold(transfer).then_some(transfer.pending_id),
    }
}

fn invalid_identifiers_in(json: &[u8]) -> Vec<InvalidIdentifier> {
    StatedPayment::read(String::from_utf8_lossy(json).into_owned()).invalid_identifiers()
}

impl Payments {
    /// The indexes of each chain in which a transfer's text is refused.
    fn refused_chains(&self) -> Vec<Range<usize>> {
        let mut end = 0;
        chains(&self.events)
            .map(|chain| {
                end += chain.len();
                end - chain.len()..end
            })
            .filter(|indexes| self.refusals.range(indexes.clone()).next().is_some())
            .collect()
    }
}

impl Enforcer {
    /// Why a transfer's text is refused, unless the ledger turns out to have that text already.
    pub(crate) fn text_refusal(
        &self,
        transfer: &Transfer,
        stated: Option<&StatedPayment>,
        reference: Option<&str>,
    ) -> Option<TextRefusal> {
        if let Some(field) = self.refused_field(stated, reference) {
            return Some(TextRefusal::CardNumber(field));
        }
        // Imported history has been paid, and nobody can correct it.
        let stated = stated.filter(|_| !transfer.flags.contains(TransferFlags::IMPORTED))?;
        let InvalidIdentifier { path, problem, .. } = stated.invalid_identifiers().into_iter().next()?;
        Some(TextRefusal::InvalidParty { path, problem })
    }

    /// Removes the chains in which the text of a new transfer is refused.
    ///
    /// # Errors
    /// [`AuthError::CardNumber`] or [`AuthError::Invalid`] if the request consists of one such chain.
    pub(crate) async fn withhold_refused_text(
        &self,
        deadline: Instant,
        action: &Action,
        payments: &mut Payments,
        is_refund: bool,
    ) -> Result<Withheld, AuthError> {
        self.release_used_ids(deadline, payments).await?;
        self.release_repeated_text(deadline, payments, is_refund).await?;
        self.release_stored_parties(deadline, payments, is_refund).await?;
        if chains(&payments.events).nth(1).is_none()
            && let Some((index, refusal)) = payments.refusals.first_key_value()
        {
            return Err(refusal.error(action, *index));
        }
        // The refusal asks for a new id, so a second transfer with the same id must not be booked.
        let by_id: HashMap<TransferId, TextRefusal> = payments
            .refusals
            .iter()
            .map(|(index, refusal)| (payments.events[*index].id, refusal.clone()))
            .collect();
        for index in 0..payments.events.len() {
            if let Some(refusal) = by_id.get(&payments.events[index].id) {
                payments.refusals.insert(index, refusal.clone());
            }
        }
        let indexes = payments.refused_chains().into_iter().flatten();
        let withheld: Withheld = indexes
            .map(|index| (index, payments.refusals.get(&index).cloned()))
            .collect();
        payments.retain(|index| !withheld.contains_key(&index));
        Ok(withheld)
    }

    /// Lets the ledger answer for the chains with a used id, which it never books. A card number goes with them only if the
    /// journal has that text already.
    async fn release_used_ids(&self, deadline: Instant, payments: &mut Payments) -> Result<(), AuthError> {
        let affected = payments.refused_chains();
        let indexes = affected.iter().cloned().flatten();
        let ids = Vec::from_iter(indexes.map(|index| payments.events[index].id.0));
        let records = self
            .node
            .transfer_records(ids.iter().copied().map(TransferId).collect());
        let records = self.await_read(deadline, records).await?;
        let stored = self
            .await_read(deadline, stored_transfers(&self.node, &ids))
            .await?;
        let used: BTreeSet<u128> = ids
            .into_iter()
            .zip(records)
            .filter_map(|(id, record)| (!matches!(record, TransferRecord::Unused)).then_some(id))
            .collect();
        let has_used_id = |chain: &Range<usize>| {
            payments.events[chain.clone()]
                .iter()
                .any(|it| used.contains(&it.id.0))
        };
        for index in Vec::from_iter(affected.into_iter().filter(has_used_id).flatten()) {
            if !matches!(payments.refusals.remove(&index), Some(TextRefusal::CardNumber(_))) {
                continue;
            }
            let id = payments.events[index].id.0;
            let position = text_position(payments, index);
            let sealed = &mut payments.stored.metadata[position].sealed;
            let submitted = self.node.decrypt_text(sealed)?;
            if !stored
                .get(&id)
                .is_some_and(|it| is_same_text(&it.text, &submitted))
            {
                let placeholder = PlainText {
                    metadata: Some(PLACEHOLDER.to_vec()),
                    reference: None,
                };
                let accounts = crate::accounts::account_ids(&payments.stored.events[index]);
                *sealed =
                    self.node
                        .encrypt_event_text(None, &accounts, lasting_attributes(sealed), placeholder);
            }
        }
        Ok(())
    }

    /// Lets a capture, a void or a refund repeat the metadata or the reference that its original has stored.
    async fn release_repeated_text(
        &self,
        deadline: Instant,
        payments: &mut Payments,
        is_refund: bool,
    ) -> Result<(), AuthError> {
        let with_original =
            |index: &usize| Some((*index, original_of(&payments.events[*index], is_refund)?.0));
        let follow_ups = Vec::from_iter(payments.refusals.keys().filter_map(with_original));
        if follow_ups.is_empty() {
            return Ok(());
        }
        let ids = Vec::from_iter(follow_ups.iter().map(|(_, original)| *original));
        let stored = self
            .await_read(deadline, stored_transfers(&self.node, &ids))
            .await?;
        for (index, original) in follow_ups {
            let Some(original) = stored.get(&original).map(|it| &it.text) else {
                continue;
            };
            let own = self
                .node
                .decrypt_text(&payments.metadata[text_position(payments, index)].sealed)?;
            let completed = PlainText {
                metadata: own.metadata.or_else(|| original.metadata.clone()),
                reference: own.reference.or_else(|| original.reference.clone()),
            };
            if is_same_text(original, &completed) {
                payments.refusals.remove(&index);
            }
        }
        Ok(())
    }

    /// Lets a transfer repeat the mistyped IBANs and BICs with which its payment was booked, or waits as a proposal.
    async fn release_stored_parties(
        &self,
        deadline: Instant,
        payments: &mut Payments,
        is_refund: bool,
    ) -> Result<(), AuthError> {
        let mut indexes = Vec::from_iter(payments.refusals.keys().copied());
        indexes.retain(|index| payments.refusals[index].control() == Control::InvalidParty);
        if indexes.is_empty() {
            return Ok(());
        }
        let transfers = Vec::from_iter(indexes.iter().map(|index| payments.events[*index]));
        let ids: BTreeSet<TransferId> = transfers
            .iter()
            .filter_map(|it| original_of(it, is_refund))
            .collect();
        let (ids, mut originals) = (Vec::from_iter(ids), Vec::new());
        for ids in ids.chunks(EVENTS_PER_REQUEST_MAX) {
            originals.extend(
                self.await_read(deadline, self.node.transfers(ids.to_vec()))
                    .await?,
            );
        }
        let ancestry = self
            .await_read(deadline, Ancestry::of(&self.node, &originals))
            .await?;
        let by_id: HashMap<TransferId, _> = originals.iter().map(|it| (it.row.transfer.id, it)).collect();
        let mut proposed = self.proposed_identifiers(&transfers)?;
        for (index, transfer) in indexes.into_iter().zip(transfers) {
            let mut known = proposed.remove(&transfer.id).unwrap_or_default();
            let original = original_of(&transfer, is_refund).and_then(|id| by_id.get(&id));
            for view in original.map(|it| ancestry.lineage(it)).unwrap_or_default() {
                known.extend(invalid_identifiers_in(
                    view.metadata.as_deref().unwrap_or_default(),
                ));
            }
            let is_known =
                |own: &InvalidIdentifier| known.iter().any(|it| Fields::is_same_text(&it.text, &own.text));
            if text_at(&payments.texts, index).is_some_and(|it| it.invalid_identifiers().iter().all(is_known))
            {
                payments.refusals.remove(&index);
            }
        }
        Ok(())
    }

    /// The mistyped IBANs and BICs with which any of these transfers waits in an open proposal.
    fn proposed_identifiers(
        &self,
        transfers: &[Transfer],
    ) -> Result<HashMap<TransferId, Vec<InvalidIdentifier>>, AuthError> {
        let mut found: HashMap<TransferId, Vec<InvalidIdentifier>> =
            transfers.iter().map(|it| (it.id, Vec::new())).collect();
        let (controls, now) = (self.node.controls(), self.node.ledger_time());
        let open = controls.proposals().filter(|it| it.is_open(now));
        for request in open.filter_map(|it| it.request.content.transfers()) {
            for entry in &request.metadata {
                if let Some(identifiers) = found.get_mut(&request.events[entry.index as usize].id) {
                    let json = self.node.decrypt_text(&entry.sealed)?.metadata;
                    identifiers.extend(invalid_identifiers_in(&json.unwrap_or_default()));
                }
            }
        }
        Ok(found)
    }
}
