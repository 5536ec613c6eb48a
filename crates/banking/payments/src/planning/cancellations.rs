//! Recognizes a cancelled payment that its message repeats with another date.
//!
//! The ledger keeps only the id of a cancelled transfer, and that id depends on the date. Before a node cancels an
//! imported payment, it therefore uses up a second id, the marker, which depends on the message instead.

use crate::planning::resolve::{IdConflict, Resolution};
use crate::planning::rows::BookableRow;
use payment_model::port::check_result_count;
use payment_model::references::marker_id;
use payment_model::{IdState, LedgerPort, PaymentsError};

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
