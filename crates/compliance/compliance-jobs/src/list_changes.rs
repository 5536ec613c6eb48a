//! What the import of a sanctions list would change.

use crate::{ComplianceError, Service, compute};
use boxed_async::boxed;
use controls_state::compliance::{ComplianceAction, ListSummary, StoredList};
use ledger::TimestampNs;
use node::{ReadError, SubmitError};
use screening::{List, Source};

/// How many removed names a proposal shows.
const NAMES_SHOWN_MAX: usize = 100;

/// The entries of a stored list that are screened.
pub(crate) fn in_force(list: List, summary: &ListSummary) -> List {
    list.in_force(summary.entries as usize, summary.retained.is_some())
}

pub(crate) async fn decode(encoded: Vec<u8>) -> Result<List, ComplianceError> {
    compute(move || List::decode(&encoded))
        .await?
        .or(Err(ComplianceError::Unreadable("a sanctions list")))
}

/// Describes what would no longer be a hit.
fn losses(current: &List, successor: &List, with_dates: bool) -> Vec<String> {
    let mut lines = current.removed_by(successor);
    if with_dates {
        lines.extend(current.entries_redated_by(successor).iter().map(|it| {
            format!(
                "the dates of birth {:?} of {:?}",
                it.details.dates_of_birth, it.names[0].text
            )
        }));
    }
    lines
}

impl Service {
    fn relies_on_dates(&self) -> bool {
        self.node
            .controls()
            .compliance()
            .screening()
            .settings
            .dismisses_by_birth_date
    }

    /// The names and identifiers that the list in force has, and that its encoded successor lacks.
    ///
    /// # Errors
    /// [`ComplianceError`] if a list cannot be read.
    #[boxed]
    pub async fn removed_by_import(
        &self,
        source: &str,
        encoded: &[u8],
    ) -> Result<Vec<String>, ComplianceError> {
        let controls = self.node.controls();
        let Some(in_force) = controls.compliance().screening().lists.get(source) else {
            return Ok(Vec::new());
        };
        let (current, successor) = (
            self.list_in_force(in_force).await?,
            decode(encoded.to_vec()).await?,
        );
        let with_dates = self.relies_on_dates();
        Ok(compute(move || losses(&current, &successor, with_dates)).await?)
    }

    async fn stored_list(&self, stored: &StoredList) -> Result<List, ComplianceError> {
        decode(
            self.node
                .attachment(TimestampNs(stored.imported.at))
                .await?
                .to_vec(),
        )
        .await
    }

    pub(crate) async fn list_in_force(&self, stored: &StoredList) -> Result<List, ComplianceError> {
        Ok(in_force(self.stored_list(stored).await?, &stored.summary))
    }

    /// Appends to an encoded edition what it would remove from the list in force, and notes that in its summary.
    ///
    /// # Errors
    /// [`ComplianceError`] if a list cannot be read.
    #[boxed]
    pub async fn retain_removed(
        &self,
        summary: &mut ListSummary,
        encoded: Vec<u8>,
    ) -> Result<Vec<u8>, ComplianceError> {
        let controls = self.node.controls();
        let Some(in_force) = controls.compliance().screening().lists.get(&summary.source) else {
            return Ok(encoded);
        };
        let (current, mut successor) = (self.list_in_force(in_force).await?, decode(encoded).await?);
        let with_dates = self.relies_on_dates();
        let (count, encoded) = compute(move || {
            let mut removed = current.entries_removed_by(&successor);
            if with_dates {
                removed.extend(current.entries_redated_by(&successor));
            }
            let count = removed.len() as u32;
            successor.entries.extend(removed);
            (count, successor.encode())
        })
        .await?;
        summary.retained = (count > 0).then_some(count);
        Ok(encoded)
    }

    /// The names and identifiers that are in force although the list's edition has removed them.
    ///
    /// # Errors
    /// [`ComplianceError`] if the list cannot be read.
    #[boxed]
    pub async fn retained_names(&self, source: &str) -> Result<Vec<String>, ComplianceError> {
        let controls = self.node.controls();
        let Some(stored) = controls.compliance().screening().lists.get(source) else {
            return Ok(Vec::new());
        };
        let (whole, own_count) = (self.stored_list(stored).await?, stored.summary.entries as usize);
        Ok(compute(move || losses(&whole, &whole.clone().in_force(own_count, false), true)).await?)
    }

    /// Describes what importing this list would remove from one of the bank's own lists, if anything.
    ///
    /// # Errors
    /// [`ComplianceError`] if the node cannot serve reads.
    #[boxed]
    pub async fn names_removed_from_own_list(
        &self,
        summary: &ListSummary,
        encoded: &[u8],
    ) -> Result<Option<controls_state::Difference>, ComplianceError> {
        if !summary.source.parse().is_ok_and(Source::is_own) {
            return Ok(None);
        }
        let item = format!("sanctions list {}", summary.source);
        let removed = match self.removed_by_import(&summary.source, encoded).await {
            // An import repairs an unreadable list, but may remove any name.
            Err(
                ComplianceError::Unreadable(_)
                | ComplianceError::Read(ReadError::HistoryUnreadable | ReadError::BlockUnavailable),
            ) => {
                return Ok(Some(controls_state::Difference {
                    item,
                    before: "the list in force cannot be read".to_owned(),
                    after: format!("any name may be removed by the list {}", summary.sha256),
                }));
            }
            removed => removed?,
        };
        Ok((!removed.is_empty()).then(|| controls_state::Difference {
            item,
            before: removed[..removed.len().min(NAMES_SHOWN_MAX)].join("\n"),
            after: format!(
                "{} names are removed by the list {}",
                removed.len(),
                summary.sha256
            ),
        }))
    }

    /// Checks an import without journaling it.
    ///
    /// # Errors
    /// The refusal that the import would get now.
    pub fn check_import(&self, import: ComplianceAction) -> Result<(), ComplianceError> {
        let command = controls_state::Command::new(0, controls_state::Action::Compliance(import));
        let refusal = self
            .node
            .controls()
            .refusal(&self.node.access(), self.node.ledger_time(), &command);
        refusal.map_or(Ok(()), |it| Err(SubmitError::ControlsRefused(it).into()))
    }
}
