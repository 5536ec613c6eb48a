//! Runs requests within the memory budget. See `docs/design/sequencer.md`.

use crate::error::ApiError;
use budget::{Allowance, Budget, Class, Phase, RETRY_INTERVAL, Refusal};
use ledger::EVENTS_PER_REQUEST_MAX;
use metrics::Exposition;
use std::future::poll_fn;
use std::pin::Pin;
use std::sync::atomic::Ordering::Relaxed;
use std::task::Poll;
use std::time::Duration;

/// A body is held as received, decoded, encrypted and journaled, and in the buffers between those stages.
const BODY_COPIES: usize = 6;
/// What an account or a transfer and its result take besides text, and the least that one usually takes in a body.
const ITEM_BYTES: usize = 512;
const ENCODED_ITEM_BYTES: usize = 32;
const LARGE_BODY_BYTES: usize = 1 << 20;
const GAP_FOR_PAYMENTS: Duration = Duration::from_millis(5);
const TURN_WAIT_MAX: Duration = Duration::from_secs(5);

/// The memory that a request with a body of this length is expected to need.
pub(crate) fn estimate_for_body(length: usize) -> u64 {
    (length * BODY_COPIES + estimate_item_count(length) * ITEM_BYTES) as u64
}

/// The most accounts or transfers that a body of this length usually holds.
pub(crate) fn estimate_item_count(length: usize) -> usize {
    (length / ENCODED_ITEM_BYTES).min(EVENTS_PER_REQUEST_MAX)
}

/// Waits briefly until the current request may load and decode its body. It must not have changed anything yet.
pub(crate) async fn reserve_for_body(length: usize) -> Result<(), ApiError> {
    admit(estimate_for_body(length), length as u64).await?;
    if length > LARGE_BODY_BYTES && Allowance::current().is_some_and(|it| it.class() == Class::Other) {
        Box::pin(wait_for_turn()).await;
    }
    Ok(())
}

/// Decoding a large body occupies an API thread. This leaves a gap for payments between two of them.
async fn wait_for_turn() {
    static TURN: tokio::sync::Mutex<()> = tokio::sync::Mutex::const_new(());
    let _turn = tokio::time::timeout(TURN_WAIT_MAX, TURN.lock()).await;
    tokio::time::sleep(GAP_FOR_PAYMENTS).await;
}

/// Waits briefly for memory that the current request keeps until it ends. It must not have changed anything yet.
pub async fn reserve_before_changes(bytes: u64) -> Result<(), ApiError> {
    admit(bytes, bytes).await
}

async fn admit(estimated_bytes: u64, certain_bytes: u64) -> Result<(), ApiError> {
    let Some(allowance) = Allowance::current() else {
        return Ok(());
    };
    before_changes(async {
        while !allowance.try_reserve_estimate(estimated_bytes, certain_bytes)? {
            Box::pin(tokio::time::sleep(RETRY_INTERVAL)).await;
        }
        Ok(())
    })
    .await
}

/// Runs the part of a request that precedes its first change, and that can therefore be refused or cancelled.
pub async fn before_changes<T>(work: impl Future<Output = Result<T, ApiError>>) -> Result<T, ApiError> {
    let Some(allowance) = Allowance::current() else {
        return work.await;
    };
    let phase = allowance.phase();
    allowance.set_phase(Phase::Reading);
    let output = work.await?;
    allowance.set_phase(phase);
    Ok(output)
}

/// Measures each step of `work`, and takes the next one only when there is memory for it.
///
/// Once the budget has refused the request, `work` is not polled again. It therefore never acts on a read that failed for lack
/// of memory, and a read never returns a part of its result.
pub async fn run_within<F: Future>(
    allowance: &Allowance,
    mut work: Pin<&mut F>,
) -> Result<F::Output, ApiError> {
    loop {
        let steps = poll_fn(|context| {
            if !allowance.may_take_step()? {
                return Poll::Ready(Ok(None));
            }
            let step = allowance.in_scope(|| work.as_mut().poll(context));
            allowance.settle();
            step.map(|output| allowance.refusal().map_or(Ok::<_, Refusal>(Some(output)), Err))
        });
        match (steps.await, allowance.phase()) {
            (Ok(Some(output)), _) => return Ok(output),
            (Ok(None), _) => {}
            (Err(refusal), Phase::Reading) => return Err(refusal.into()),
            (Err(refusal), Phase::Changing) => {
                tracing::warn!(error = %refusal, "a request was interrupted for lack of memory");
                return Err(ApiError::ResponseLost);
            }
        }
        Box::pin(tokio::time::sleep(RETRY_INTERVAL)).await;
    }
}

/// Whether the current request holds so much data that processing it would delay the other requests of this thread.
pub(crate) fn is_request_large() -> bool {
    budget::checkpoint().is_err() || Allowance::current().is_some_and(|it| it.is_large())
}

pub fn write_metrics(exposition: &mut Exposition) {
    let budget = Budget::of_process();
    let shares = budget.shares;
    exposition
        .gauge(
            "shanraq_memory_limit_bytes",
            "The memory that this process may use.",
        )
        .value(shares.limit);
    exposition
        .gauge(
            "shanraq_memory_allocated_bytes",
            "The size of all live allocations.",
        )
        .value(budget::heap::total_bytes());
    let mut sizes = exposition.gauge(
        "shanraq_memory_share_bytes",
        "The size of each share of the memory limit.",
    );
    let lasting = [
        ("state", shares.state),
        ("caches", shares.caches),
        ("monitoring", shares.monitoring),
    ];
    for (name, bytes) in budget
        .pools()
        .map(|it| (it.name, it.capacity_bytes))
        .chain(lasting)
    {
        sizes.labelled(&[("share", name)], bytes);
    }
    let mut used = exposition.gauge(
        "shanraq_memory_reserved_bytes",
        "How much of a share is reserved.",
    );
    used.labelled(&[("share", "state")], budget.state_bytes.load(Relaxed));
    for pool in budget.pools() {
        used.labelled(&[("share", pool.name)], pool.used_bytes());
    }
    exposition
        .counter(
            "shanraq_memory_refusals_total",
            "Requests that were stopped for lack of memory.",
        )
        .value(budget.refusals());
}
