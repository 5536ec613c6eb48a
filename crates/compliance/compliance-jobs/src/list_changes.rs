//! What the import of a sanctions list would change.

use crate::{ComplianceError, Service, compute};
use boxed_async::boxed;
use controls::compliance::{ComplianceAction, ListSummary};
use ledger::TimestampNs;
use node::{ReadError, SubmitError};
use screening::{List, ListError, Source};

/// How many removed names a proposal shows.
const NAMES_SHOWN_MAX: usize = 100;

impl Service {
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
        let current = self.node.attachment(TimestampNs(in_force.imported.at)).await?;
        let successor = encoded.to_vec();
        let removed = compute(move || -> Result<Vec<String>, ListError> {
            Ok(List::decode(&current)?.removed_by(&List::decode(&successor)?))
        });
        removed
            .await?
            .or(Err(ComplianceError::Unreadable("a sanctions list")))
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
    ) -> Result<Option<controls::Difference>, ComplianceError> {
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
                return Ok(Some(controls::Difference {
                    item,
                    before: "the list in force cannot be read".to_owned(),
                    after: format!("any name may be removed by the list {}", summary.sha256),
                }));
            }
            removed => removed?,
        };
        Ok((!removed.is_empty()).then(|| controls::Difference {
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
        let command = controls::Command::new(0, controls::Action::Compliance(import));
        let refusal = self
            .node
            .controls()
            .refusal(&self.node.access(), self.node.ledger_time(), &command);
        refusal.map_or(Ok(()), |it| Err(SubmitError::ControlsRefused(it).into()))
    }
}
