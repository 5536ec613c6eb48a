//! Adds the view of its payment to a transfer. Every name and inherited text passes the caller's read filter.

use super::accounts::account_ids;
use super::read_filter::ReadFilter;
use super::{AccountLabel, Filtered, Page, VisibleTransfer};
use crate::{AuthError, Gateway, Request};
use foldhash::HashMap;
use ledger::{AccountId, Transfer};
use node::Withheld;
use payment_view::{Ancestry, Completeness, Member, Party};
use records::Collection;
use std::collections::BTreeSet;

impl VisibleTransfer {
    pub(super) fn as_member(&self) -> Member {
        Member {
            number: self.number,
            transfer: self.transfer,
            is_expiry: self.is_expiry,
        }
    }
}

impl<T> AsMut<[T]> for Page<T> {
    fn as_mut(&mut self) -> &mut [T] {
        &mut self.items
    }
}

impl Gateway {
    /// Adds [`VisibleTransfer::facts`] to transfers that this request has read.
    pub async fn with_payment_facts<T: AsMut<[VisibleTransfer]>>(
        &self,
        request: Request<'_>,
        mut transfers: Filtered<T>,
    ) -> Result<Filtered<T>, AuthError> {
        let filter = self.read_filter(request, None)?;
        self.add_payment_facts(
            request,
            &[&filter],
            transfers.0.as_mut(),
            Completeness::BestEffort,
        )
        .await?;
        Ok(transfers)
    }

    /// Only what all of the filters show is added.
    pub(super) async fn add_payment_facts(
        &self,
        request: Request<'_>,
        filters: &[&ReadFilter],
        rows: &mut [VisibleTransfer],
        completeness: Completeness,
    ) -> Result<(), AuthError> {
        let ancestry = self
            .visible_ancestry(request, filters, rows, completeness)
            .await?;
        let holders = self.visible_holders(request, filters, rows).await?;
        for row in rows {
            let accounts = account_ids(&row.transfer);
            let is_withheld = row.withheld.is_some() || accounts.iter().any(|id| self.node.is_erased(*id));
            let holders = accounts.map(|id| holders.get(&id).cloned().unwrap_or_default());
            row.facts = Some(Box::new(ancestry.facts(
                row.as_member(),
                row.metadata.as_deref(),
                is_withheld,
                holders,
            )));
        }
        Ok(())
    }

    pub(super) async fn visible_ancestry(
        &self,
        request: Request<'_>,
        filters: &[&ReadFilter],
        rows: &[VisibleTransfer],
        completeness: Completeness,
    ) -> Result<Ancestry, AuthError> {
        let members = rows.iter().map(VisibleTransfer::as_member).collect();
        let mut ancestry = self
            .await_read(
                request.deadline,
                Box::pin(Ancestry::load(&self.node, members, completeness)),
            )
            .await?;
        if filters.iter().any(|it| !it.shows_all_records()) {
            let ancestors: Vec<Transfer> = ancestry.ancestors().map(|it| it.row.transfer).collect();
            let accounts = self.transfer_accounts(request.deadline, &ancestors).await?;
            for (index, ancestor) in ancestors.iter().enumerate() {
                if filters
                    .iter()
                    .any(|it| !it.shows_transfer(ancestor, accounts.for_transfer(index)))
                {
                    ancestry.hide(ancestor.id);
                }
            }
        }
        if completeness == Completeness::Required
            && ancestry
                .ancestors()
                .any(|it| it.withheld == Some(Withheld::KeyUnavailable))
        {
            self.node.key_set()?;
        }
        Ok(ancestry)
    }

    /// The names and numbers of those accounts of the rows that the caller may read.
    async fn visible_holders(
        &self,
        request: Request<'_>,
        filters: &[&ReadFilter],
        rows: &[VisibleTransfer],
    ) -> Result<HashMap<AccountId, Party>, AuthError> {
        let ids: BTreeSet<AccountId> = rows.iter().flat_map(|it| account_ids(&it.transfer)).collect();
        let ids = Vec::from_iter(ids);
        let facts = match filters
            .iter()
            .all(|it| it.shows_all_totals() || it.shows_no_totals())
        {
            true => vec![None; ids.len()],
            false => self.account_facts(request.deadline, &ids).await?,
        };
        let (records, mut holders) = (self.node.records(), HashMap::default());
        for (id, facts) in ids.into_iter().zip(facts) {
            if filters.iter().all(|it| it.shows_totals(id, facts)) {
                let label = records.document(Collection::AccountLabels, id.0);
                let label = label
                    .map(|it| AccountLabel::decrypt(&self.node, id, it))
                    .transpose()?;
                let holder = Party {
                    name: label.map(|it| it.name).filter(|name| !name.is_empty()),
                    account_number: self.node.account_number(id)?,
                    bank: None,
                };
                holders.insert(id, holder);
            }
        }
        Ok(holders)
    }
}
