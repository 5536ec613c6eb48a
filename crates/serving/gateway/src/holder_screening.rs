//! Screens the holders of existing accounts: when they are corrected, and when they pay while a rescreen is due. The latter only
//! refuses the transfers of a newly listed holder. The rescreen opens the case and freezes the account.

use crate::name_screening::sender_of;
use crate::{AuthError, Enforcer, Request};
use controls_state::compliance::Finding;
use ledger::{Transfer, TransferFlags};
use node::{Screened, SubmitError, TransferRecord};
use records::PutDocument;
use std::time::Instant;

fn accounts_of(transfer: &Transfer) -> [u128; 2] {
    [transfer.debit_account_id.0, transfer.credit_account_id.0]
}

impl Enforcer {
    /// Screens new labels together with all that their accounts have stored. `born` is the corrected date of birth, if any.
    pub(crate) async fn screen_correction(
        &self,
        request: Request<'_>,
        labels: &[PutDocument],
        born: Option<&str>,
    ) -> Result<Option<Screened>, AuthError> {
        if !self.node.is_screening_on() {
            return Ok(None);
        }
        let screened = self
            .compliance
            .screen_correction(labels, born, sender_of(request), request.deadline);
        self.await_read(request.deadline, screened).await
    }

    /// Adds the refusals of newly listed holders to the result of screening the transfers' own text, if they have any.
    pub(crate) async fn with_holders(
        &self,
        deadline: Instant,
        transfers: &[Transfer],
        screened: Option<Screened>,
        has_text: bool,
    ) -> Result<Option<Screened>, AuthError> {
        match (screened, self.screen_holders(deadline, transfers).await?) {
            (screened, None) => Ok(screened),
            (Some(mut screened), Some(refusals)) => {
                screened.findings.extend(refusals.findings);
                Ok(Some(screened))
            }
            // The refusals alone would pass for a screening of the text.
            (None, Some(_)) if has_text => {
                let error = SubmitError::ScreeningUnavailable.into();
                self.pass_only_retries(deadline, transfers, error).await?;
                Ok(None)
            }
            (None, refusals) => Ok(refusals),
        }
    }

    /// The refusals of the transfers whose accounts the rescreen will freeze. `None` if there are none.
    async fn screen_holders(
        &self,
        deadline: Instant,
        transfers: &[Transfer],
    ) -> Result<Option<Screened>, AuthError> {
        let revision = {
            let controls = self.node.controls();
            let screening = controls.compliance().screening();
            if !screening.is_rescreen_due() {
                return Ok(None);
            }
            screening.revision
        };
        // A post waits for the rescreen, and a void moves no money.
        let resolves_hold = TransferFlags::POST_PENDING_TRANSFER | TransferFlags::VOID_PENDING_TRANSFER;
        let mut payments = transfers.to_vec();
        payments.retain(|it| !it.flags.intersects(resolves_hold));
        if payments.is_empty() {
            return Ok(None);
        }
        let accounts = payments.iter().flat_map(accounts_of).collect();
        let listed = self.compliance.listed_holders(accounts, deadline);
        let listed = match self.await_read(deadline, listed).await {
            Ok(listed) => listed,
            Err(error) => {
                return self
                    .pass_only_retries(deadline, transfers, error)
                    .await
                    .map(|()| None);
            }
        };
        payments.retain(|it| accounts_of(it).iter().any(|id| listed.contains(id)));
        let findings: Vec<Finding> = payments.iter().map(|it| Finding::refusal(it.id.0)).collect();
        Ok((!findings.is_empty()).then_some(Screened { revision, findings }))
    }

    /// Decides about a request that cannot be screened. A retry books nothing, so it needs no screening.
    async fn pass_only_retries(
        &self,
        deadline: Instant,
        transfers: &[Transfer],
        error: AuthError,
    ) -> Result<(), AuthError> {
        let records = self
            .node
            .transfer_records(transfers.iter().map(|it| it.id).collect());
        let records = self.await_read(deadline, records).await?;
        match records.iter().filter(|it| **it == TransferRecord::Unused).count() {
            0 => Ok(()),
            unused if unused == records.len() => Err(error),
            // The error would claim that none of the transfers is booked.
            _ => Err(AuthError::OutcomeUnknown),
        }
    }
}
