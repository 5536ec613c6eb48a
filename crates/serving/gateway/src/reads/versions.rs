//! Reads what an account was called, and which mappings were in force.

use crate::documents::decrypt;
use crate::writes::payment_files::MAPPING_KEY;
use crate::{AccountLabel, AuthError, Filtered, Reads, Request, VisibleTransfer};
use boxed_async::boxed;
use evidence::record::SubjectKind;
use ledger::{AccountId, ActorId, TimestampNs};
use node::ReadError;
use records::{Collection, Document};
use std::collections::BTreeMap;
use std::ops::Range;

/// One value of a label, a number or the mapping.
#[derive(Debug)]
pub struct Version<T> {
    pub value: T,
    pub since: TimestampNs,
    /// When and by whom it was replaced. `None` for the current one.
    pub replaced: Option<(TimestampNs, ActorId)>,
}

/// Names that accounts no longer have, by account and the time of their replacement.
pub(crate) struct FormerNames(BTreeMap<(AccountId, TimestampNs), String>);

impl FormerNames {
    /// The account's name at that time, unless it still has that name.
    pub fn at(&self, id: AccountId, time: TimestampNs) -> Option<String> {
        let mut replaced_later = self.0.range((id, time)..=(id, TimestampNs(u64::MAX)));
        replaced_later.next().map(|(_, name)| name.clone())
    }
}

impl Reads {
    /// The names that the accounts have lost since the first of these transfers.
    pub(crate) fn former_names<'a>(
        &self,
        ids: impl Iterator<Item = &'a AccountId>,
        rows: &[VisibleTransfer],
    ) -> Result<FormerNames, ReadError> {
        let since = rows.iter().map(|it| it.transfer.timestamp).min();
        let (records, mut names) = (self.node.records(), BTreeMap::new());
        for &id in ids {
            let versions = records.earlier_versions(Collection::AccountLabels, id.0);
            for version in versions.take_while(|it| Some(it.replaced_at) >= since) {
                let name = AccountLabel::decrypt(&self.node, id, &version.to_document())?.name;
                if !name.is_empty() {
                    names.insert((id, version.replaced_at), name);
                }
            }
        }
        Ok(FormerNames(names))
    }

    /// The labels at these positions of an account's history, newest first. An erased account has none.
    #[boxed]
    pub async fn label_versions(
        &self,
        request: Request<'_>,
        id: AccountId,
        positions: Range<usize>,
    ) -> Result<Filtered<Vec<Version<AccountLabel>>>, AuthError> {
        self.require_readable_account(request, id).await?;
        let positions = if self.node.is_erased(id) { 0..0 } else { positions };
        self.versions(Collection::AccountLabels, id.0, positions, |it| {
            AccountLabel::decrypt(&self.node, id, it)
        })
    }

    /// An account's number, which never changes.
    #[boxed]
    pub async fn number_version(
        &self,
        request: Request<'_>,
        id: AccountId,
    ) -> Result<Filtered<Option<Version<String>>>, AuthError> {
        self.require_readable_account(request, id).await?;
        let since = self
            .node
            .records()
            .document(Collection::AccountNumbers, id.0)
            .map(|it| it.timestamp);
        let number = self.node.account_number(id)?.zip(since);
        Ok(Filtered(number.map(|(value, since)| Version {
            value,
            since,
            replaced: None,
        })))
    }

    /// The mappings at these positions of their history, newest first.
    ///
    /// # Errors
    /// [`AuthError::Forbidden`] unless the caller may read all books.
    pub fn mapping_versions(
        &self,
        request: Request<'_>,
        positions: Range<usize>,
    ) -> Result<Filtered<Vec<Version<String>>>, AuthError> {
        self.require_all_books(request)?;
        self.versions(Collection::PaymentMapping, MAPPING_KEY, positions, |it| {
            String::from_utf8(decrypt(&self.node, &it.value)?).map_err(|_| ReadError::HistoryUnreadable)
        })
    }

    async fn require_readable_account(&self, request: Request<'_>, id: AccountId) -> Result<(), AuthError> {
        self.admit(request.caller, request.action)?;
        request.note_missing(SubjectKind::Account, vec![id.0]);
        let exists = self.account_facts(request.deadline, &[id]).await?[0].is_some();
        if !exists || !self.shows_accounts(request, &[id]).await? {
            return Err(ReadError::AccountNotFound(id).into());
        }
        // A history cannot mark text as missing.
        self.node.key_set()?;
        Ok(())
    }

    fn versions<T>(
        &self,
        collection: Collection,
        key: u128,
        positions: Range<usize>,
        read: impl Fn(&Document) -> Result<T, ReadError>,
    ) -> Result<Filtered<Vec<Version<T>>>, AuthError> {
        let records = self.node.records();
        let current = records.document(collection, key).map(|it| (it.clone(), None));
        let earlier = records
            .earlier_versions(collection, key)
            .map(|it| (it.to_document(), Some((it.replaced_at, it.replaced_by))));
        let mut versions = Vec::new();
        for (document, replaced) in current
            .into_iter()
            .chain(earlier)
            .take(positions.end)
            .skip(positions.start)
        {
            versions.push(Version {
                value: read(&document)?,
                since: document.timestamp,
                replaced,
            });
        }
        Ok(Filtered(versions))
    }
}
