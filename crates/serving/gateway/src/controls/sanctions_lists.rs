//! The steps around the import of a sanctions list.

use crate::{AuthError, Controls, Request};
use controls_state::compliance::{ComplianceAction, ComplianceSetting, ListSummary};
use controls_state::{Action, Setting};
use node::SubmitError;

impl Controls {
    /// Whether the names that an import removes stay in force until a second person agrees.
    #[must_use]
    pub fn retains_removed_names(&self) -> bool {
        self.node.is_approval_enabled()
    }

    /// Notes that the edition in force is still the newest.
    pub async fn note_list_check(&self, request: Request<'_>, source: &str) -> Result<(), AuthError> {
        let check = ComplianceAction::CheckList(source.to_owned());
        self.act(request, Action::Compliance(check)).await.map(drop)
    }

    /// Proposes to drop the names that the edition in force has removed. Returns the number of the pending proposal, if there is one.
    pub async fn propose_removal(
        &self,
        request: Request<'_>,
        list: &ListSummary,
    ) -> Result<Option<u64>, AuthError> {
        let removal = ComplianceSetting::DropRetained {
            source: list.source.clone(),
            sha256: list.sha256.clone(),
        };
        match self.set_or_propose(request, Setting::Compliance(removal)).await {
            Err(AuthError::Submit(SubmitError::ApprovalRequired { proposal, .. })) => Ok(proposal),
            // The import has succeeded, and the next one proposes the removal again.
            Ok(())
            | Err(AuthError::ProposalRejected { .. } | AuthError::Submit(SubmitError::ControlsRefused(_))) => {
                Ok(None)
            }
            Err(error) => Err(error),
        }
    }
}
