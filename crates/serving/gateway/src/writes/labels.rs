//! Account labels: the name and aliases by which people find an account, and the corrected details of its holder. A user who
//! may read an account may read its label.

mod corrections;

use crate::controls::rules_activation::unexpected_reply;
use crate::name_screening::holder;
use crate::{AuthError, Request, Writes};
use boxed_async::boxed;
use controls_state::Difference;
use controls_state::contract::ChangeKind;
use evidence::record::SubjectKind;
use ledger::AccountId;
use node::{Node, Preconditions, ReadError, Reply, RequestBody, SubmitError};
use payment_model::AccountRef;
use records::{Collection, Document, PutDocument};
use serde::{Deserialize, Serialize};

/// What can change about an account's text. Its JSON form is stored in the journal.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct AccountLabel {
    /// Empty if the account has no name.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub name: String,
    /// Further search terms. They need not be unique, and never route a payment.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub aliases: Vec<String>,
    /// The holder's postal address. Only a correction sets it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub address: Option<String>,
    /// As `YYYY-MM-DD`. Only a correction sets it, and screening then prefers it to the one in the metadata.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub date_of_birth: Option<String>,
}

impl AccountLabel {
    /// The aliases that are valid IBANs.
    pub(crate) fn ibans(&self) -> impl Iterator<Item = AccountRef> {
        self.aliases.iter().filter_map(|alias| as_iban(alias))
    }

    /// A label that is withheld is empty.
    pub(crate) fn decrypt(node: &Node, account: AccountId, document: &Document) -> Result<Self, ReadError> {
        let (json, _) = node.read_text([account; 2], Some(&document.value))?;
        serde_json::from_slice(json.as_deref().unwrap_or(b"{}")).map_err(|_| ReadError::HistoryUnreadable)
    }
}

pub(crate) fn as_iban(text: &str) -> Option<AccountRef> {
    AccountRef::parse(text)
        .ok()
        .filter(|it| matches!(it, AccountRef::Iban(_)))
}

/// What a caller may do with an account.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Management {
    /// The account may also be missing.
    Hidden,
    Forbidden,
    Allowed,
}

/// What a request does to the labels of its accounts.
#[derive(Clone, Copy)]
enum Change<'a> {
    /// Replaces the name and the aliases of each account.
    Rename(&'a [(AccountId, AccountLabel)]),
    /// Replaces the name, the address and the date of birth of all accounts, as far as they are given.
    Correct(&'a AccountLabel),
}

impl Change<'_> {
    /// The new label of the request's account at `index`.
    fn apply(self, index: usize, mut label: AccountLabel) -> AccountLabel {
        match self {
            Self::Rename(labels) => {
                let (_, stated) = &labels[index];
                label.name.clone_from(&stated.name);
                label.aliases.clone_from(&stated.aliases);
            }
            Self::Correct(fields) => {
                if !fields.name.is_empty() {
                    label.name.clone_from(&fields.name);
                }
                label.address = fields.address.clone().or(label.address);
                label.date_of_birth = fields.date_of_birth.clone().or(label.date_of_birth);
            }
        }
        label
    }
}

/// The change of one account's label.
struct Edit {
    id: AccountId,
    before: AccountLabel,
    after: AccountLabel,
    is_frozen: bool,
}

impl Edit {
    /// A date of birth can dismiss a sanctions hit.
    fn is_protected(&self) -> bool {
        self.is_frozen && self.before != self.after || self.before.date_of_birth != self.after.date_of_birth
    }
}

impl Writes {
    async fn management_of(
        &self,
        request: Request<'_>,
        ids: &[AccountId],
    ) -> Result<Vec<Management>, AuthError> {
        let permissions =
            self.authorizer
                .permissions(&self.node.access(), request.caller, request.action, None)?;
        let facts = self.account_facts(request.deadline, ids).await?;
        let filter = self.reads.write_result_filter(request.caller);
        let rights = ids.iter().zip(facts).map(|(&id, facts)| {
            let is_allowed = facts.is_some_and(|facts| permissions.allows(&facts.read_event(id)));
            // A key that only manages accounts reads none, but may still name the accounts that it opens.
            let is_known =
                facts.is_some() && filter.shows_totals(id, facts) || is_allowed && filter.shows_no_totals();
            match (is_known, is_allowed) {
                (false, _) => Management::Hidden,
                (true, false) => Management::Forbidden,
                (true, true) => Management::Allowed,
            }
        });
        Ok(rights.collect())
    }

    /// Authorizes a change to these accounts. Returns the position of the first that is missing or hidden.
    pub(crate) async fn first_unmanageable(
        &self,
        request: Request<'_>,
        ids: Vec<AccountId>,
    ) -> Result<Option<usize>, AuthError> {
        request.note(SubjectKind::Account, ids.iter().map(|id| id.0));
        for (index, right) in self.management_of(request, &ids).await?.into_iter().enumerate() {
            match right {
                Management::Hidden => return Ok(Some(index)),
                Management::Forbidden => return Err(AuthError::NotAllowed(request.action.name)),
                Management::Allowed => {}
            }
        }
        Ok(None)
    }

    /// Replaces the names and aliases of all these accounts, or of none. Returns the position of the first account that
    /// does not exist or is hidden from the caller, if there is one.
    #[boxed]
    pub async fn set_labels(
        &self,
        request: Request<'_>,
        labels: &[(AccountId, AccountLabel)],
    ) -> Result<Result<(), usize>, AuthError> {
        let ids: Vec<AccountId> = labels.iter().map(|(id, _)| *id).collect();
        if let Some(index) = self.first_unmanageable(request, ids.clone()).await? {
            return Ok(Err(index));
        }
        self.change_labels(request, &ids, Change::Rename(labels))
            .await
            .map(Ok)
    }

    /// The caller has authorized the change.
    async fn change_labels(
        &self,
        request: Request<'_>,
        ids: &[AccountId],
        change: Change<'_>,
    ) -> Result<(), AuthError> {
        loop {
            let (edits, mut conditions) = self.plan_edits(ids, change)?;
            let mut documents = Vec::new();
            for edit in &edits {
                documents.push(self.label_document(edit.id, &edit.after)?);
            }
            let difference = self.protected_difference(&edits)?;
            if difference.is_none() {
                // A freeze that overtakes the request makes it need approval after all.
                let unfrozen = edits.iter().filter(|it| !it.is_frozen);
                conditions.unfrozen_accounts = unfrozen.map(|it| it.id).collect();
            }
            let write = Box::pin(self.write_labels(request, documents, conditions, change));
            match self
                .with_second_person(request, ChangeKind::AccountLabel, difference, write)
                .await
            {
                Err(AuthError::Submit(SubmitError::PreconditionFailed)) => {}
                result => return result,
            }
        }
    }

    /// The conditions keep a request from undoing the parts of a concurrent change that it does not replace.
    fn plan_edits(
        &self,
        ids: &[AccountId],
        change: Change<'_>,
    ) -> Result<(Vec<Edit>, Preconditions), AuthError> {
        // Without its key, a label would read as empty.
        self.node.key_set()?;
        let (records, controls) = (self.node.records(), self.node.controls());
        let (mut edits, mut conditions) = (Vec::new(), Preconditions::default());
        for (index, &id) in ids.iter().enumerate() {
            let stored = records.document(Collection::AccountLabels, id.0);
            conditions.label_times.push((id, stored.map(|it| it.timestamp)));
            let before = stored.map(|it| AccountLabel::decrypt(&self.node, id, it));
            let before = before.transpose()?.unwrap_or_default();
            edits.push(Edit {
                id,
                after: change.apply(index, before.clone()),
                before,
                is_frozen: controls.compliance().freeze(id.0).is_some(),
            });
        }
        Ok((edits, conditions))
    }

    async fn write_labels(
        &self,
        request: Request<'_>,
        documents: Vec<PutDocument>,
        conditions: Preconditions,
        change: Change<'_>,
    ) -> Result<(), AuthError> {
        loop {
            let screened = match change {
                Change::Rename(_) => {
                    let labels = documents.iter().map(|it| holder(it.key, &it.value));
                    self.screen(request, labels.collect()).await?
                }
                Change::Correct(fields) => {
                    self.screen_correction(request, &documents, fields.date_of_birth.as_deref())
                        .await?
                }
            };
            let preconditions = Preconditions {
                screened,
                ..conditions.clone()
            };
            let body = RequestBody::PutDocuments(documents.clone());
            let pending = self.enqueue(request, request.caller.actor_id(), body, preconditions)?;
            match self.await_reply(pending, request.deadline).await {
                Ok(Reply::DocumentsWritten) => return Ok(()),
                Ok(other) => return Err(unexpected_reply(&other)),
                // Only the lists have changed, which must not use up an approval.
                Err(AuthError::Submit(SubmitError::PreconditionFailed))
                    if conditions.unfrozen_accounts.is_empty()
                        && conditions.has_current_labels(&self.node.records()) => {}
                Err(error) => return Err(error),
            }
        }
    }

    /// Encrypts a label, unless it holds a card number.
    pub(crate) fn label_document(
        &self,
        id: AccountId,
        label: &AccountLabel,
    ) -> Result<PutDocument, AuthError> {
        self.check_for_card_number("name", &label.name)?;
        for alias in &label.aliases {
            self.check_for_card_number("aliases", alias)?;
        }
        if let Some(address) = &label.address {
            self.check_for_card_number("address", address)?;
        }
        let json = serde_json::to_vec(label).expect("strings serialize to JSON");
        Ok(self.document(Collection::AccountLabels, id.0, &json))
    }

    /// Describes the change if it needs approval. The description covers the whole request, so that it tells its maker neither
    /// which account is frozen nor why.
    fn protected_difference(&self, edits: &[Edit]) -> Result<Option<Difference>, AuthError> {
        if !edits.iter().any(Edit::is_protected) {
            return Ok(None);
        }
        let (mut before, mut after) = (String::new(), String::new());
        for edit in edits {
            before += &self.encrypted_line(edit.id, &edit.before.describe())?;
            after += &self.encrypted_line(edit.id, &edit.after.describe())?;
        }
        let is_renaming = edits.iter().all(|it| {
            it.before.address == it.after.address && it.before.date_of_birth == it.after.date_of_birth
        });
        let subject = if is_renaming { "name" } else { "holder" };
        let item = match edits {
            [edit] => format!("{subject} of account {}", edit.id),
            _ => format!("{subject}s of {} accounts", edits.len()),
        };
        Ok(Some(Difference { item, before, after }))
    }
}
