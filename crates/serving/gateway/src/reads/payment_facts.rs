//! Adds the view of its payment to a transfer. Every name and inherited text passes the caller's read filter.

use crate::accounts::account_ids;
use crate::reads::read_filter::ReadFilter;
use crate::reads::versions::FormerNames;
use crate::{AccountLabel, AuthError, Filtered, Page, Reads, Request, VisibleTransfer};
use foldhash::HashMap;
use ledger::{AccountId, EVENTS_PER_REQUEST_MAX, Transfer};
use node::{AccountView, ShardId, Withheld};
use payment_model::account_names::identification;
use payment_view::{Ancestry, Completeness, Member, Party, PaymentFacts, Role};
use records::Collection;
use std::collections::BTreeSet;
use std::time::{Duration, Instant};

const ROWS_PER_STEP: usize = 32;

/// How long another shard waits for the holders that only shard 0 knows.
const FIRST_SHARD_WAIT_MAX: Duration = Duration::from_millis(500);

fn is_partial(party: &Party) -> bool {
    party.name.is_none() || party.account_number.is_none()
}

/// `None` unless a file opened the account.
fn holder_in_metadata(view: &AccountView) -> Option<Party> {
    let metadata = view.metadata.as_deref()?;
    let fields: serde_json::Value = serde_json::from_slice(metadata).ok()?;
    let number = identification(view.account.id, fields["currency"].as_str()?, metadata)?;
    Some(Party {
        name: fields["name"]
            .as_str()
            .filter(|it| !it.is_empty())
            .map(str::to_owned),
        account_number: Some(number.to_string()),
        ..Party::default()
    })
}

impl VisibleTransfer {
    pub(crate) fn as_member(&self) -> Member {
        Member {
            number: self.number,
            transfer: self.transfer,
            is_expiry: self.is_expiry,
            is_in_transaction: self.transaction_id.is_some(),
        }
    }
}

impl<T> AsMut<[T]> for Page<T> {
    fn as_mut(&mut self) -> &mut [T] {
        &mut self.items
    }
}

impl Reads {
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
    pub(crate) async fn add_payment_facts(
        &self,
        request: Request<'_>,
        filters: &[&ReadFilter],
        rows: &mut [VisibleTransfer],
        completeness: Completeness,
    ) -> Result<(), AuthError> {
        let ancestry = self
            .visible_ancestry(request, filters, rows, completeness)
            .await?;
        let mut holders = self.visible_holders(request, filters, rows).await?;
        request.note_revealed(rows.iter().map(|it| &it.transfer));
        let former_names = self.former_names(holders.keys(), rows)?;
        let mut wanted = BTreeSet::new();
        for (number, row) in (1..).zip(rows.iter_mut()) {
            budget::pause().await;
            // Reading nested metadata takes long but keeps no memory, and this thread also serves payments.
            if number % ROWS_PER_STEP == 0 {
                tokio::task::yield_now().await;
            }
            let facts = self.facts_of(row, &ancestry, &holders, &former_names);
            for (id, party) in account_ids(&row.transfer)
                .into_iter()
                .zip(Role::ALL.map(|role| facts.details.party(role)))
            {
                if is_partial(party) && holders.get(&id).is_some_and(is_partial) {
                    wanted.insert(id);
                }
            }
            row.facts = Some(Box::new(facts));
            if row.dated().day().is_some() {
                row.accounting_date = self.accounting_calendar()?.stated_day(&row.dated());
            }
        }
        let opened = Box::pin(self.holders_from_files(request, wanted)).await?;
        for (id, stored) in &opened {
            let holder = holders.entry(*id).or_default();
            holder.name = holder.name.take().or_else(|| stored.name.clone());
            holder.account_number.clone_from(&stored.account_number);
        }
        for row in rows {
            if account_ids(&row.transfer)
                .iter()
                .any(|id| opened.contains_key(id))
            {
                row.facts = Some(Box::new(self.facts_of(row, &ancestry, &holders, &former_names)));
            }
        }
        Ok(())
    }

    fn facts_of(
        &self,
        row: &VisibleTransfer,
        ancestry: &Ancestry,
        holders: &HashMap<AccountId, Party>,
        former_names: &FormerNames,
    ) -> PaymentFacts {
        let accounts = account_ids(&row.transfer);
        let is_withheld = row.withheld.is_some() || accounts.iter().any(|id| self.node.is_erased(*id));
        let holders = accounts.map(|id| {
            let mut holder = holders.get(&id).cloned().unwrap_or_default();
            holder.name = former_names.at(id, row.transfer.timestamp).or(holder.name);
            holder
        });
        ancestry.facts(row.as_member(), row.metadata.as_deref(), is_withheld, holders)
    }

    /// The holders of those accounts that a file opened. These are all on shard 0, and are omitted while another shard cannot reach it.
    async fn holders_from_files(
        &self,
        request: Request<'_>,
        mut ids: BTreeSet<AccountId>,
    ) -> Result<HashMap<AccountId, Party>, AuthError> {
        if let Some(placement) = self.node.placement() {
            ids.retain(|id| placement.owner(id.0) == ShardId::FIRST);
        }
        let ids = Vec::from_iter(ids);
        if self.node.shard() == ShardId::FIRST {
            return self.read_holders(request.deadline, ids).await;
        }
        let deadline = request.deadline.min(Instant::now() + FIRST_SHARD_WAIT_MAX);
        Ok(self.read_holders(deadline, ids).await.unwrap_or_default())
    }

    async fn read_holders(
        &self,
        deadline: Instant,
        mut ids: Vec<AccountId>,
    ) -> Result<HashMap<AccountId, Party>, AuthError> {
        let mut facts = self.account_facts(deadline, &ids).await?.into_iter();
        ids.retain(|_| facts.next().flatten().is_some_and(|it| it.has_metadata));
        let mut holders = HashMap::default();
        for ids in ids.chunks(EVENTS_PER_REQUEST_MAX) {
            let views = self
                .await_read(deadline, self.node.accounts(ids.to_vec()))
                .await?;
            holders.extend(
                views
                    .iter()
                    .filter_map(|it| Some((it.account.id, holder_in_metadata(it)?))),
            );
        }
        Ok(holders)
    }

    pub(crate) async fn visible_ancestry(
        &self,
        request: Request<'_>,
        filters: &[&ReadFilter],
        rows: &[VisibleTransfer],
        completeness: Completeness,
    ) -> Result<Ancestry, AuthError> {
        let members: Vec<Member> = rows.iter().map(VisibleTransfer::as_member).collect();
        let mut ancestry = self
            .await_read(
                request.deadline,
                Box::pin(Ancestry::load(&self.node, members.clone(), completeness)),
            )
            .await?;
        self.await_read(
            request.deadline,
            ancestry.load_pairings(&self.node, &members, completeness),
        )
        .await?;
        self.hide_unreadable(request.deadline, filters, &mut ancestry)
            .await?;
        if completeness == Completeness::Required
            && ancestry
                .ancestors()
                .any(|it| it.withheld == Some(Withheld::KeyUnavailable))
        {
            self.node.key_set()?;
        }
        Ok(ancestry)
    }

    pub(crate) async fn hide_unreadable(
        &self,
        deadline: Instant,
        filters: &[&ReadFilter],
        ancestry: &mut Ancestry,
    ) -> Result<(), AuthError> {
        if filters.iter().any(|it| !it.shows_all_records()) {
            let ancestors = Vec::from_iter(ancestry.ancestors().map(|it| it.row.dated()));
            let transfers: Vec<Transfer> = ancestors.iter().map(|it| it.transfer).collect();
            let accounts = self.transfer_accounts(deadline, &transfers).await?;
            for (index, ancestor) in ancestors.iter().enumerate() {
                if filters
                    .iter()
                    .any(|it| !it.shows_transfer(ancestor, accounts.for_transfer(index)))
                {
                    ancestry.hide(ancestor.id);
                }
            }
        }
        Ok(())
    }

    /// The names and numbers of those accounts of the rows that the caller may read.
    async fn visible_holders(
        &self,
        request: Request<'_>,
        filters: &[&ReadFilter],
        rows: &[VisibleTransfer],
    ) -> Result<HashMap<AccountId, Party>, AuthError> {
        // The right to list an account's transfers covers its totals, but not its name.
        let lookup_filter = self.write_result_filter(request.caller);
        let filters = [filters, &[&lookup_filter]].concat();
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
                    ..Party::default()
                };
                holders.insert(id, holder);
            }
        }
        Ok(holders)
    }
}
