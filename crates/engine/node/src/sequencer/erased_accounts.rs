//! Keeps erased accounts closed. A reopened one would pay without a name, and its new text would be discarded.

use super::Sequencer;
use crate::SubmitError;
use controls_state::Refusal;
use controls_state::privacy::PrivacyRefusal;
use ledger::{AccountId, Archive, TransferFlags};
use state::Command;

impl<A: Archive> Sequencer<A> {
    /// Rejects a command that voids the closing hold of an erased account. A replay reproduces what was acknowledged.
    pub(super) fn reopening_rejection(&self, command: &Command) -> Option<SubmitError> {
        let privacy = self.state.controls().privacy();
        if privacy.erasure_count() == 0 || command.origin().is_some() {
            return None;
        }
        let is_erased = |id: AccountId| privacy.erasure(id.0).is_some();
        let (transfers, _) = self.transfers_of(command)?;
        let reopens = transfers
            .events
            .iter()
            .filter(|it| it.flags.contains(TransferFlags::VOID_PENDING_TRANSFER))
            .filter_map(|it| self.state.ledger().open_pending(it.pending_id))
            .any(|hold| {
                (hold.flags.contains(TransferFlags::CLOSING_DEBIT) && is_erased(hold.debit_account_id))
                    || (hold.flags.contains(TransferFlags::CLOSING_CREDIT)
                        && is_erased(hold.credit_account_id))
            });
        reopens.then_some(SubmitError::ControlsRefused(Refusal::Privacy(
            PrivacyRefusal::AccountIsErased,
        )))
    }
}
