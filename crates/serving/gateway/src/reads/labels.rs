//! Adds an account's name and overdraft limit to it.

use crate::{AccountLabel, AuthError, Filtered, Page, Reads, Request};
use boxed_async::boxed;
use ledger::{AccountId, Amount};
use node::{AccountView, ReadError};
use records::Collection;

/// An account with its label, which is empty if none was set.
#[derive(Clone, Debug)]
pub struct LabeledAccount {
    pub view: AccountView,
    pub label: AccountLabel,
    /// Its number in the directory.
    pub number: Option<String>,
    /// In minor units.
    pub overdraft_limit: u128,
}

impl Reads {
    /// Adds the labels to accounts that the caller may read.
    ///
    /// # Errors
    /// [`AuthError::Read`] if a label cannot be decrypted.
    pub fn with_labels(
        &self,
        accounts: Filtered<Page<AccountView>>,
    ) -> Result<Filtered<Page<LabeledAccount>>, AuthError> {
        let (Page { items, next }, records) = (accounts.into_inner(), self.node.records());
        let controls = self.node.controls();
        let items = items.into_iter().map(|view| {
            let document = records.document(Collection::AccountLabels, view.account.id.0);
            let label = document.map(|document| AccountLabel::decrypt(&self.node, view.account.id, document));
            let label = label.transpose()?.unwrap_or_default();
            let number = self.node.account_number(view.account.id)?;
            let overdraft_limit = controls.compliance().overdraft(view.account.id.0).limit;
            Ok(LabeledAccount {
                view,
                label,
                number,
                overdraft_limit,
            })
        });
        let items = items.collect::<Result<_, ReadError>>()?;
        Ok(Filtered(Page { items, next }))
    }

    /// The overdraft limits of those of the accounts that have one, and that the caller may read.
    #[boxed]
    pub async fn overdraft_limits(
        &self,
        request: Request<'_>,
        mut ids: Vec<AccountId>,
    ) -> Result<Filtered<Vec<(AccountId, Amount)>>, AuthError> {
        let controls = self.node.controls();
        let limit_of = |id: AccountId| Amount(controls.compliance().overdraft(id.0).limit);
        ids.retain(|id| limit_of(*id).0 > 0);
        if ids.is_empty() {
            return Ok(Filtered(Vec::new()));
        }
        let found = self.lookup_accounts(request, ids).await?;
        Ok(Filtered(
            found
                .items
                .iter()
                .map(|it| (it.account.id, limit_of(it.account.id)))
                .collect(),
        ))
    }
}
