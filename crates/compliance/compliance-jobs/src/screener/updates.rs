//! Builds the index for a change of the lists beforehand, while payments continue against the lists in force.

use super::loading::Tables;
use crate::list_changes::{decode, in_force};
use crate::{ComplianceError, Service, compute};
use boxed_async::boxed;
use controls_state::compliance::{ComplianceSetting, ListSummary};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Instant;
use tokio::sync::OwnedMutexGuard;

/// A change of one list.
#[derive(Clone, Copy)]
pub enum ListUpdate<'a> {
    /// A new edition, with its encoding.
    Import(&'a ListSummary, &'a [u8]),
    /// The removal of the list from this source.
    Remove(&'a str),
    /// The removal of the names that it has retained.
    DropRetained(&'a str),
}

impl<'a> ListUpdate<'a> {
    /// What a setting does to the lists.
    #[must_use]
    pub fn of(setting: &'a ComplianceSetting) -> Option<Self> {
        match setting {
            ComplianceSetting::RemoveList(source) => Some(Self::Remove(source)),
            ComplianceSetting::DropRetained { source, .. } => Some(Self::DropRetained(source)),
            _ => None,
        }
    }
}

/// Hold it until the change is journaled. The next change waits for that, because its index must include this one.
pub struct PreparedUpdate(pub(super) OwnedMutexGuard<Option<Arc<Tables>>>);

impl Service {
    /// Returns `None` if this fails or takes half of the time that is left. The index is then completed after the change.
    #[boxed]
    pub async fn prepare_update(&self, update: ListUpdate<'_>, deadline: Instant) -> Option<PreparedUpdate> {
        let prepare = async {
            let mut prepared = PreparedUpdate(self.prepared_tables.clone().lock_owned().await);
            let lists = self.lists_after(update).await.ok()?;
            // A build that outlasts the timeout is still kept.
            compute(move || {
                *prepared.0 = Some(Tables::of(lists));
                prepared
            })
            .await
            .ok()
        };
        tokio::time::timeout(deadline.saturating_duration_since(Instant::now()) / 2, prepare)
            .await
            .ok()?
    }

    async fn lists_after(
        &self,
        update: ListUpdate<'_>,
    ) -> Result<Vec<Arc<screening::List>>, ComplianceError> {
        let current = self.screener().await?;
        let lists = current.iter().flat_map(|it| it.tables.index.lists());
        let mut lists: BTreeMap<String, _> = lists
            .map(|it| (it.source.name().to_owned(), it.clone()))
            .collect();
        match update {
            ListUpdate::Import(summary, encoded) => {
                lists.insert(
                    summary.source.clone(),
                    Arc::new(in_force(decode(encoded.to_vec()).await?, summary)),
                );
            }
            ListUpdate::Remove(source) => drop(lists.remove(source)),
            ListUpdate::DropRetained(source) => {
                let stored = self
                    .node
                    .controls()
                    .compliance()
                    .screening()
                    .lists
                    .get(source)
                    .cloned();
                if let Some(mut stored) = stored {
                    stored.summary.retained = None;
                    lists.insert(source.to_owned(), Arc::new(self.list_in_force(&stored).await?));
                }
            }
        }
        Ok(lists.into_values().collect())
    }
}
