//! Receives a request's body within the memory budget.
//!
//! A request waits for memory only once its body is spooled, because an unread body would fill the window of a connection that a
//! follower shares among clients.

use super::memory::reserve_for_body;
use super::spool::Spool;
use crate::error::{ApiError, ErrorLocation};
use axum::body::{Body, BodyDataStream, Bytes, HttpBody as _};
use futures::StreamExt as _;
use futures::future::BoxFuture;
use std::io::Write as _;
use std::time::Duration;

/// How long the rest of a refused body is read, so that a client that is still sending gets the refusal instead of a reset.
const DISCARD_TIME_MAX: Duration = Duration::from_secs(10);

/// The whole body, once the request has the memory to decode it.
pub(crate) async fn receive_body(body: Body, limit_bytes: usize) -> Result<Bytes, ApiError> {
    let spool = spool_body(body, limit_bytes).await?;
    reserve_for_body(spool.len()).await?;
    spool.into_bytes().map_err(spool_error)
}

async fn spool_body(body: Body, limit_bytes: usize) -> Result<Spool, ApiError> {
    let too_large = || ApiError::BodyTooLarge { limit_bytes };
    let declared_bytes = body.size_hint().lower() as usize;
    let mut pieces = body.into_data_stream();
    if declared_bytes > limit_bytes {
        discard(pieces);
        return Err(too_large());
    }
    let mut spool = Spool::expecting(declared_bytes);
    while let Some(piece) = pieces.next().await {
        let piece = piece
            .map_err(|_| ApiError::invalid_field(ErrorLocation::Pointer(String::new()), "was cut short"))?;
        let stored = match spool.len() + piece.len() > limit_bytes {
            true => Err(too_large()),
            false => append(&mut spool, &piece),
        };
        if let Err(error) = stored {
            discard(pieces);
            return Err(error);
        }
    }
    Ok(spool)
}

/// The body of another shard's response, once the current request has the memory to decode it.
pub(crate) fn receive_response(body: Body) -> BoxFuture<'static, Option<Bytes>> {
    Box::pin(async {
        let spool = spool_body(body, shard_network::BODY_BYTES_MAX).await.ok()?;
        if let Some(allowance) = budget::Allowance::current() {
            while !allowance.try_reserve(2 * spool.len() as u64).ok()? {
                tokio::time::sleep(budget::RETRY_INTERVAL).await;
            }
        }
        spool.into_bytes().map_err(spool_error).ok()
    })
}

/// Adds to a body that is being received. Fails if there is no room for it anywhere.
pub(crate) fn append(spool: &mut Spool, piece: &[u8]) -> Result<(), ApiError> {
    spool.write_all(piece).map_err(spool_error)?;
    match spool.is_paid_for()? {
        true => Ok(()),
        false => Err(budget::Refusal::Busy.into()),
    }
}

pub(crate) fn discard(mut pieces: BodyDataStream) {
    tokio::spawn(tokio::time::timeout(DISCARD_TIME_MAX, async move {
        while let Some(Ok(_)) = pieces.next().await {}
    }));
}

pub(crate) fn spool_error(error: std::io::Error) -> ApiError {
    match error.downcast::<budget::Refusal>() {
        Ok(refusal) => refusal.into(),
        Err(error) => {
            tracing::error!(%error, "failed to write or read a body");
            ApiError::Internal
        }
    }
}
