//! Recognizes a cancelled payment that its message repeats with another date.
//!
//! The ledger keeps only the id of a cancelled transfer, and that id depends on the date. Before a node cancels an
//! imported payment, it therefore uses up a second id, the marker, which depends on the message instead.

use crate::model::port::check_result_count;
use crate::model::{IdState, LedgerPort, PaymentsError, StoredTransfer, ids};
use crate::planning::identity::References;
use crate::planning::resolve::{IdConflict, Resolution};
use crate::planning::rows::BookableRow;
use ledger::{Transfer, TransferId};

/// The layout must never change.
fn marker_id(transfer: &Transfer, references: &References, creditor: &str) -> Option<TransferId> {
    (transfer.user_data_64 != 0 && !references.message_id().is_empty()).then(|| {
        ids::transfer_id(&[
            "cancelled",
            &transfer.user_data_64.to_string(),
            references.payment_id(),
            &transfer.debit_account_id.0.to_string(),
            creditor,
            &transfer.amount.0.to_string(),
        ])
    })
}

/// The id that records the cancellation of a scheduled transfer. `None` unless it is a payment with a message id.
#[must_use]
pub fn cancellation_marker(scheduled: &StoredTransfer) -> Option<TransferId> {
    let fields = scheduled.metadata_json();
    let creditor = match fields["creditor_account"].as_str() {
        Some(account) => account.to_owned(),
        None => format!("proxy:{}", fields["creditor_proxy"]["id"].as_str()?),
    };
    marker_id(
        &scheduled.transfer,
        &References::from_metadata(&fields),
        &creditor,
    )
}

/// Gives a conflict to each new row whose marker is used.
pub(crate) fn check_markers(
    rows: &[&BookableRow],
    resolutions: &mut [Resolution],
    port: &mut dyn LedgerPort,
) -> Result<(), PaymentsError> {
    let (mut markers, mut unused_ids) = (Vec::new(), Vec::new());
    for (row, resolution) in rows.iter().zip(resolutions) {
        let references = &row.identity.attributes.references;
        if let Resolution::Unused(unused_id) = resolution
            && unused_id.conflict.is_none()
            && let Some(marker) = marker_id(&row.plan.transfer, references, row.identity.creditor_key())
        {
            markers.push(marker);
            unused_ids.push(unused_id);
        }
    }
    if markers.is_empty() {
        return Ok(());
    }
    let states = port.transfer_states(&markers)?;
    check_result_count("ids", markers.len(), states.len())?;
    for (unused_id, state) in unused_ids.into_iter().zip(states) {
        if state != IdState::Unused {
            unused_id.conflict = Some(IdConflict::Cancelled);
        }
    }
    Ok(())
}
