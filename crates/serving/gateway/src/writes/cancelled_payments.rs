//! Records the cancellation of imported payments under their [`cancellation_marker`].
//!
//! A marker is journaled like the claim of an idempotency key, so the feed omits it and a replay restores it.

use crate::{AuthError, Request, Writes};
use ledger::{CommandBody, TransferId};
use node::{IdempotencyMarkers, Preconditions, ReadError, RequestBody};
use payment_model::{StoredTransfer, cancellation_marker};

const MARKERS_IN_FLIGHT_MAX: usize = 64;

/// A claim uses up two ids. This choice of the second tells a marker from the claim of a key.
pub(crate) fn companion_id(marker: TransferId) -> u128 {
    marker.0 ^ 1
}

impl Writes {
    /// Must precede the cancellation, which deletes the text that a marker derives from.
    pub(crate) async fn mark_cancelled_payments(
        &self,
        request: Request<'_>,
        ids: &[TransferId],
    ) -> Result<(), AuthError> {
        let actor = request.caller.actor_id();
        let lookup = self.node.lookup_scheduled(ids.to_vec());
        let scheduled = match self.await_read(request.deadline, lookup).await {
            // Unreadable text must not keep a payment from being stopped.
            Err(AuthError::Read(error @ ReadError::AccountKeysUnavailable)) => {
                tracing::warn!(%error, "an import will not recognize these cancelled payments under another date");
                Vec::new()
            }
            // The cancellation itself reports this.
            Err(AuthError::Read(ReadError::InvalidIdCount)) => Vec::new(),
            result => result?,
        };
        for chunk in scheduled.chunks(MARKERS_IN_FLIGHT_MAX) {
            let mut queued = Vec::new();
            for view in chunk {
                let stored = StoredTransfer {
                    transfer: view.transfer,
                    metadata: view
                        .metadata
                        .clone()
                        .and_then(|json| String::from_utf8(json).ok()),
                };
                let Some(key) = cancellation_marker(&stored) else {
                    continue;
                };
                let markers = IdempotencyMarkers {
                    key,
                    request: TransferId(companion_id(key)),
                };
                let claim = node::claim_command(actor, &markers, Some(view.transfer.id));
                let CommandBody::CreateTransfers(events) = claim.body else {
                    return Err(AuthError::Internal);
                };
                let ledgers = Some(vec![view.transfer.ledger]);
                let body = RequestBody::CreateTransfers(events);
                queued.push(self.enqueue_in(ledgers, request, actor, body, Preconditions::default())?);
            }
            for write in queued {
                self.await_reply(write, request.deadline).await?;
            }
        }
        Ok(())
    }
}
