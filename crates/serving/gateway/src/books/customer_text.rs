//! What happens to a client's text on its way into the ledger: it is checked for card numbers, and encrypted so that an
//! erasure can destroy it.

use super::accounts::account_ids;
use super::effects::resolves_hold;
use crate::{AuthError, Gateway};
use controls::compliance::{ComplianceAction, ComplianceSetting};
use controls::contract::PersonalData;
use controls::privacy::{PrivacyAction, PrivacySetting};
use controls::{Action, Setting};
use ledger::{Account, AccountId, EventMetadata, Events, Transfer, TransferId};
use node::RequestBody;
use std::collections::BTreeSet;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Instant;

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

impl Gateway {
    /// Builds events with their metadata encrypted. `metadata` is compact JSON, in ascending index order.
    ///
    /// # Errors
    /// [`AuthError::CardNumber`].
    pub fn build_events<E: HasAccounts>(
        &self,
        events: Vec<E>,
        metadata: Vec<(u32, String)>,
    ) -> Result<Events<E>, AuthError> {
        let set = self.node.key_set().ok().flatten();
        let metadata = metadata.into_iter().map(|(index, json)| {
            if card_numbers::contains_in_json(json.as_bytes()) {
                self.found_card_number(match events.len() {
                    1 => "metadata".to_owned(),
                    _ => format!("the metadata at index {index}"),
                })?;
            }
            let accounts = events[index as usize].accounts();
            let sealed = self.node.encrypt_text(set.as_deref(), &accounts, json.as_bytes());
            Ok(EventMetadata { index, sealed })
        });
        let metadata = metadata.collect::<Result<_, AuthError>>()?;
        Ok(Events { events, metadata })
    }

    /// Builds the linked transfers of a transaction. The first one holds the metadata, which belongs to the accounts of
    /// all of them, up to a limit.
    ///
    /// # Errors
    /// [`AuthError::CardNumber`].
    pub fn build_transaction(
        &self,
        legs: Vec<Transfer>,
        metadata: Option<&str>,
    ) -> Result<Events<Transfer>, AuthError> {
        let mut legs = self.build_events(
            legs,
            metadata.map(|json| (0, json.to_owned())).into_iter().collect(),
        )?;
        if let (Some(json), Ok(Some(set)), [_, _, ..]) = (metadata, self.node.key_set(), &legs.events[..]) {
            let mut seen = BTreeSet::new();
            let accounts = legs
                .events
                .iter()
                .flat_map(Transfer::accounts)
                .filter(|id| seen.insert(*id));
            let accounts = accounts.filter(|id| !set.is_destroyed(id.0));
            let accounts: Vec<AccountId> = accounts.take(node::ACCOUNTS_PER_TEXT_MAX).collect();
            if legs.events[0].accounts().iter().all(|id| accounts.contains(id)) {
                legs.metadata[0].sealed = self.node.encrypt_text(Some(&set), &accounts, json.as_bytes());
            }
        }
        Ok(legs)
    }

    /// Checks the text that staff put into a command of the controls.
    pub(crate) fn check_command_for_card_numbers(&self, action: &Action) -> Result<(), AuthError> {
        let texts = match action {
            Action::Reject { reason, .. }
            | Action::Compliance(ComplianceAction::Freeze { reason, .. })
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

    /// Whether text with a card number is refused, instead of only counted.
    #[must_use]
    pub fn refuses_card_numbers(&self) -> bool {
        self.node.controls().privacy().refuses_card_numbers()
    }

    /// Counts a card number in text that is about to be stored.
    ///
    /// # Errors
    /// [`AuthError::CardNumber`] with the name of the field, if card numbers are refused.
    pub fn check_for_card_number(&self, field: &str, text: &str) -> Result<(), AuthError> {
        match card_numbers::contains(text) {
            true => self.found_card_number(field.to_owned()),
            false => Ok(()),
        }
    }

    fn found_card_number(&self, field: String) -> Result<(), AuthError> {
        let refuses = self.refuses_card_numbers();
        self.card_numbers_found[usize::from(refuses)].fetch_add(1, Relaxed);
        match refuses {
            true => Err(AuthError::CardNumber(field)),
            false => Ok(()),
        }
    }

    /// Encrypts the metadata of posts and voids under the keys of their holds' accounts. Returns the ids of the holds
    /// that do not exist, and which must still be unused when the request is applied.
    pub(super) async fn encrypt_for_holds(
        &self,
        deadline: Instant,
        Events { events, metadata }: &mut Events<Transfer>,
    ) -> Result<Vec<TransferId>, AuthError> {
        let inherits = |it: &Transfer| resolves_hold(it) && it.accounts().contains(&AccountId(0));
        let inheriting = metadata.iter().map(|at| &events[at.index as usize]);
        let inheriting: Vec<&Transfer> = inheriting.filter(|it| inherits(it)).collect();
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
            .filter(|at| inherits(&events[at.index as usize]))
        {
            let accounts = holds.effective_transfer(&events[at.index as usize]).accounts();
            let json = super::decrypt(&self.node, &at.sealed)?;
            at.sealed = self.node.encrypt_text(Some(&set), &accounts, &json);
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
        if !metadata.is_empty()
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
