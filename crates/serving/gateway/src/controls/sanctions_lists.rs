//! The steps around the import of a sanctions list. Each stays out of the journal until every node can read it.

use crate::{AuthError, Controls, Request};
use controls_state::compliance::{ComplianceAction, ComplianceSetting, ListSummary};
use controls_state::{Action, REVIEWS_SINCE, Setting};
use node::SubmitError;

const EXTENDED_LISTS_SINCE: u32 = 9;

impl Controls {
    fn has_review_rules(&self) -> bool {
        !self.is_in_cluster || self.node.rules_version() >= REVIEWS_SINCE
    }

    /// Whether the names that an import removes stay in force until a second person agrees.
    #[must_use]
    pub fn retains_removed_names(&self) -> bool {
        self.node.is_approval_enabled() && self.has_review_rules()
    }

    /// Notes that the edition in force is still the newest.
    pub async fn note_list_check(&self, request: Request<'_>, source: &str) -> Result<(), AuthError> {
        if self.has_review_rules() {
            self.act(
                request,
                Action::Compliance(ComplianceAction::CheckList(source.to_owned())),
            )
            .await?;
        }
        Ok(())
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

    /// Whether a list may have a name, identifiers, dates of birth and countries.
    #[must_use]
    pub fn can_store_extended_lists(&self) -> bool {
        !self.is_in_cluster || self.node.rules_version() >= EXTENDED_LISTS_SINCE
    }

    /// Must precede the import of such a list. A standalone node activates the rules version that it needs.
    pub fn require_extended_lists(&self, request: Request<'_>) -> Result<(), AuthError> {
        self.admit(request.caller, request.action)?;
        self.require_rules(EXTENDED_LISTS_SINCE)
    }
}
