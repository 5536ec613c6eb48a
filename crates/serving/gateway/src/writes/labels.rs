//! Account labels: the name and aliases by which people find an account. A user who may read an account may
//! read its label.

use crate::{AuthError, Request, Writes};
use boxed_async::boxed;
use controls_state::contract::ChangeKind;
use controls_state::{Controls, Difference};
use evidence::record::SubjectKind;
use ledger::AccountId;
use node::{Node, Preconditions, ReadError, SubmitError};
use payment_model::AccountRef;
use records::{Collection, Document, PutDocument};
use serde::{Deserialize, Serialize};

/// An account's name and aliases. Its JSON form is stored in the journal.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct AccountLabel {
    /// Empty if the account has no name.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub name: String,
    /// Further search terms. They need not be unique, and never route a payment.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub aliases: Vec<String>,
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

impl Writes {
    /// Authorizes a change to these accounts. Returns the position of the first that is missing or hidden.
    pub(crate) async fn first_unmanageable(
        &self,
        request: Request<'_>,
        ids: Vec<AccountId>,
    ) -> Result<Option<usize>, AuthError> {
        let permissions =
            self.authorizer
                .permissions(&self.node.access(), request.caller, request.action, None)?;
        request.note(SubjectKind::Account, ids.iter().map(|id| id.0));
        let facts = self.account_facts(request.deadline, &ids).await?;
        let filter = self.reads.write_result_filter(request.caller);
        for (index, (id, facts)) in ids.into_iter().zip(facts).enumerate() {
            let is_allowed = facts.is_some_and(|facts| permissions.allows(&facts.read_event(id)));
            // A key that only manages accounts reads none, but may still name the accounts that it opens.
            let is_known =
                facts.is_some() && filter.shows_totals(id, facts) || is_allowed && filter.shows_no_totals();
            match (is_known, is_allowed) {
                (false, _) => return Ok(Some(index)),
                (true, false) => return Err(AuthError::NotAllowed(request.action.name)),
                (true, true) => {}
            }
        }
        Ok(None)
    }

    /// Replaces the labels of all these accounts, or of none. Returns the position of the first account that
    /// does not exist or is hidden from the caller, if there is one.
    #[boxed]
    pub async fn set_labels(
        &self,
        request: Request<'_>,
        labels: &[(AccountId, AccountLabel)],
    ) -> Result<Result<(), usize>, AuthError> {
        let ids: Vec<AccountId> = labels.iter().map(|(id, _)| *id).collect();
        if let Some(index) = self.first_unmanageable(request, ids).await? {
            return Ok(Err(index));
        }
        let mut documents = Vec::new();
        for (id, label) in labels {
            documents.push(self.label_document(*id, label)?);
        }
        loop {
            let controls = self.node.controls();
            let mut conditions = Preconditions::default();
            let difference = self.protected_renaming(&controls, labels)?;
            if difference.is_none() {
                // A freeze that overtakes the request makes it need approval after all.
                let ids = labels.iter().map(|(id, _)| *id);
                conditions.unfrozen_accounts = ids
                    .filter(|id| controls.compliance().freeze(id.0).is_none())
                    .collect();
            }
            let write = self.put_documents_if(request, documents.clone(), conditions);
            match self
                .with_second_person(request, ChangeKind::AccountLabel, difference, write)
                .await
            {
                Err(AuthError::Submit(SubmitError::PreconditionFailed)) => {}
                result => return result.map(Ok),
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
        let json = serde_json::to_vec(label).expect("strings serialize to JSON");
        Ok(self.document(Collection::AccountLabels, id.0, &json))
    }

    /// Describes the change if it renames a frozen account. The description covers the whole request, so that it tells its
    /// maker neither which account is frozen nor why.
    fn protected_renaming(
        &self,
        controls: &Controls,
        labels: &[(AccountId, AccountLabel)],
    ) -> Result<Option<Difference>, AuthError> {
        let records = self.node.records();
        let is_frozen = |id: AccountId| controls.compliance().freeze(id.0).is_some();
        if !labels.iter().any(|(id, _)| is_frozen(*id)) {
            return Ok(None);
        }
        let (mut before, mut after, mut is_protected) = (String::new(), String::new(), false);
        for (id, label) in labels {
            let stored = records.document(Collection::AccountLabels, id.0);
            let stored = stored
                .map(|it| AccountLabel::decrypt(&self.node, *id, it))
                .transpose()?
                .unwrap_or_default();
            is_protected |= is_frozen(*id) && stored != *label;
            before += &self.encrypted_line(*id, &stored.describe())?;
            after += &self.encrypted_line(*id, &label.describe())?;
        }
        let item = match labels {
            [(id, _)] => format!("name of account {id}"),
            _ => format!("names of {} accounts", labels.len()),
        };
        Ok(is_protected.then_some(Difference { item, before, after }))
    }
}
