//! Keeps card numbers out of the journal, which could never forget them.
//!
//! A payment with one is refused together with its chain, and the rest of its batch is booked. A used id gets its recorded
//! result instead: a client that was told to correct a booked payment would pay twice.

use crate::writes::effects::resolves_hold;
use crate::writes::retried_metadata::{is_same_text, stored_transfers};
use crate::{AuthError, Enforcer, Payments};
use controls_state::compliance::{ComplianceAction, ComplianceSetting};
use controls_state::contract::PersonalData;
use controls_state::privacy::{PrivacyAction, PrivacySetting};
use controls_state::{Action, Setting};
use ledger::envelope::Envelope;
use ledger::{
    Balances, CreateTransferResult, TimestampNs, Transfer, TransferFlags, TransferId, TransferReply,
};
use node::{PlainText, TransferRecord};
use payment_view::StatedPayment;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Instant;

/// The fields that a bank can exempt, besides the members of `metadata`.
pub const EXEMPTABLE_FIELDS: [&str; 6] = [
    "metadata",
    "reference",
    "account_number",
    "aliases",
    "mapping",
    "statement",
];

/// Takes the place of text that must not be journaled, in a request that the ledger will refuse for its used id.
const PLACEHOLDER: &[u8] = br#"{"refused":"[card number]"}"#;

/// The transfers of a batch that do not reach the ledger, by index. Each has the field with its card number, or `None` if it is
/// only linked to such a transfer.
pub(crate) type Withheld = BTreeMap<usize, Option<String>>;

/// Gives each withheld transfer its reply, among those of the others.
pub(crate) fn add_withheld(withheld: &Withheld, replies: Vec<TransferReply>) -> Vec<TransferReply> {
    let refusal = |field: &Option<String>| {
        let reason = field.as_ref().map(|_| CreateTransferResult::IdAlreadyFailed);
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

fn may_have_card_number(stated: &StatedPayment) -> bool {
    match stated.flat() {
        // Most texts have no run of digits, which one pass over all members shows.
        Some(_) if !card_numbers::may_contain(stated.json()) => false,
        Some(mut members) => {
            members.any(|(key, text)| card_numbers::contains(key) || card_numbers::contains(text))
        }
        None => true,
    }
}

impl Payments {
    /// The field of each transfer whose text is refused, by the transfer's id.
    #[must_use]
    pub fn refused_fields(&self) -> BTreeMap<TransferId, String> {
        let fields = self.card_numbers.iter();
        fields
            .map(|(index, field)| (self.events[*index].id, field.clone()))
            .collect()
    }

    /// The indexes of each chain in which a transfer has a card number.
    fn chains_with_card_numbers(&self) -> Vec<Range<usize>> {
        let mut end = 0;
        chains(&self.events)
            .map(|chain| {
                end += chain.len();
                end - chain.len()..end
            })
            .filter(|indexes| self.card_numbers.range(indexes.clone()).next().is_some())
            .collect()
    }

    /// For the routes that cannot refuse a single payment.
    pub(crate) fn require_no_card_number(&self) -> Result<(), AuthError> {
        let first = self.card_numbers.values().next();
        first.map_or(Ok(()), |field| Err(AuthError::CardNumber(field.clone())))
    }
}

impl Enforcer {
    /// False only while a cluster has not activated rules version 11.
    #[must_use]
    pub fn refuses_card_numbers(&self) -> bool {
        self.node.rules_version() >= controls_state::FAIL_CLOSED_SINCE
            || self.node.controls().privacy().refuses_card_numbers()
    }

    /// Whether a card number in this field is refused. An exemption covers the members of its field.
    #[must_use]
    pub fn refuses_card_numbers_in(&self, field: &str) -> bool {
        let controls = self.node.controls();
        let covers = |exempt: &String| {
            let rest = field.strip_prefix(exempt.as_str());
            rest.is_some_and(|rest| rest.is_empty() || rest.starts_with('.'))
        };
        self.refuses_card_numbers() && !controls.privacy().card_number_exemptions().iter().any(covers)
    }

    /// Counts a text whose `fields` hold a card number, and returns the first one that is refused.
    fn first_refused(&self, fields: BTreeSet<String>) -> Option<String> {
        fields.first()?;
        let refused = fields.into_iter().find(|it| self.refuses_card_numbers_in(it));
        self.card_numbers_found[usize::from(refused.is_some())].fetch_add(1, Relaxed);
        if !self.refuses_card_numbers() {
            let now = node::SystemClock::wall_clock_now().0;
            self.note_failure(controls_report::Failure::CARD_NUMBER_STORED, now);
        }
        refused
    }

    /// The field because of which an account's or a payment's text is refused.
    pub(crate) fn refused_field(
        &self,
        stated: Option<&StatedPayment>,
        reference: Option<&str>,
    ) -> Option<String> {
        let stated = stated.filter(|it| may_have_card_number(it));
        let mut fields = stated.map_or_else(BTreeSet::new, |it| {
            card_numbers::fields_in_metadata(it.json().as_bytes())
        });
        if reference.is_some_and(card_numbers::contains) {
            fields.insert("reference".to_owned());
        }
        self.first_refused(fields)
    }

    /// Checks a text that is about to be stored.
    ///
    /// # Errors
    /// [`AuthError::CardNumber`] with the name of the field.
    pub fn check_for_card_number(&self, field: &str, text: &str) -> Result<(), AuthError> {
        let fields = card_numbers::contains(text).then(|| field.to_owned());
        let refused = self.first_refused(fields.into_iter().collect());
        refused.map_or(Ok(()), |field| Err(AuthError::CardNumber(field)))
    }

    /// Removes the chains in which a new transfer has a card number.
    ///
    /// # Errors
    /// [`AuthError::CardNumber`] if the request consists of one such chain.
    pub(crate) async fn withhold_card_numbers(
        &self,
        deadline: Instant,
        payments: &mut Payments,
        is_refund: bool,
    ) -> Result<Withheld, AuthError> {
        self.release_used_ids(deadline, payments).await?;
        self.release_repeated_text(deadline, payments, is_refund).await?;
        if chains(&payments.events).nth(1).is_none() {
            payments.require_no_card_number()?;
        }
        // The refusal asks for a new id, so a second transfer with the same id must not be booked.
        let refused = payments.refused_fields();
        for index in 0..payments.events.len() {
            if let Some(field) = refused.get(&payments.events[index].id) {
                payments.card_numbers.insert(index, field.clone());
            }
        }
        let indexes = payments.chains_with_card_numbers().into_iter().flatten();
        let withheld: Withheld = indexes
            .map(|index| (index, payments.card_numbers.get(&index).cloned()))
            .collect();
        payments.retain(|index| !withheld.contains_key(&index));
        Ok(withheld)
    }

    /// Lets the ledger answer for the chains with a used id, which it never books. Only text that the journal has already goes
    /// with them.
    async fn release_used_ids(&self, deadline: Instant, payments: &mut Payments) -> Result<(), AuthError> {
        let affected = payments.chains_with_card_numbers();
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
            if payments.card_numbers.remove(&index).is_none() {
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
                let transaction_id = Envelope::parse(sealed).transaction_id;
                *sealed = self
                    .node
                    .encrypt_event_text(None, &accounts, transaction_id, placeholder);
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
        let original_of = |index: &usize| match payments.events[*index] {
            refund if is_refund => Some((*index, refund.user_data_128)),
            other => resolves_hold(&other).then_some((*index, other.pending_id.0)),
        };
        let follow_ups = Vec::from_iter(payments.card_numbers.keys().filter_map(original_of));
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
                payments.card_numbers.remove(&index);
            }
        }
        Ok(())
    }

    /// Checks the text that staff put into a command of the controls.
    pub(crate) fn check_command_for_card_numbers(&self, action: &Action) -> Result<(), AuthError> {
        if let Action::Set(Setting::Compliance(ComplianceSetting::Chart(entries))) = action {
            for entry in entries {
                self.check_for_card_number(&format!("the name of code {}", entry.code), &entry.name)?;
            }
        }
        let texts = match action {
            Action::Reject { reason, .. }
            | Action::Compliance(ComplianceAction::Freeze { reason, .. })
            | Action::Compliance(ComplianceAction::FreezePartly { reason, .. })
            | Action::Set(Setting::Compliance(ComplianceSetting::NarrowFreeze { reason, .. }))
            | Action::Compliance(ComplianceAction::FreezeCustomer { reason, .. })
            | Action::Set(Setting::Compliance(ComplianceSetting::UnfreezeCustomer { reason, .. }))
            | Action::Compliance(ComplianceAction::RevokeClearance { reason, .. })
            | Action::Set(Setting::Compliance(ComplianceSetting::Unfreeze { reason, .. })) => {
                vec![("reason", reason)]
            }
            Action::CloseCase { note, .. } => vec![("note", note)],
            Action::Set(Setting::Compliance(ComplianceSetting::ClosePeriod { name, .. })) => {
                vec![("name", name)]
            }
            Action::Set(Setting::Privacy(PrivacySetting::Erase { reference, .. })) => {
                vec![("reference", reference)]
            }
            Action::Privacy(PrivacyAction::PlaceHold { name, hold }) => {
                vec![("name", name), ("reason", &hold.reason)]
            }
            _ => Vec::new(),
        };
        debug_assert_eq!(
            !texts.is_empty(),
            action.kind().contract().personal_data == PersonalData::StaffText,
            "the contract declares the text of {:?}",
            action.kind()
        );
        texts
            .into_iter()
            .try_for_each(|(field, text)| self.check_for_card_number(field, text))
    }
}
