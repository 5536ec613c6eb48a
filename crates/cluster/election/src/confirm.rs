//! Confirms leadership for linearizable reads. One etcd read serves all callers that arrived before it
//! started, and none that arrived later.

use crate::shared::Shared;
use crate::{ElectionError, TermRevision};
use std::sync::{Mutex, PoisonError};
use tokio::sync::{Notify, oneshot};

type Confirmation = Result<TermRevision, ElectionError>;

/// The callers waiting for the next read.
#[derive(Default)]
pub(crate) struct Confirmations {
    waiting: Mutex<Vec<oneshot::Sender<Confirmation>>>,
    caller_arrived: Notify,
}

impl Confirmations {
    /// Queues the caller for a read that has not started yet.
    pub(crate) fn enqueue(&self) -> oneshot::Receiver<Confirmation> {
        let (sender, receiver) = oneshot::channel();
        let mut waiting = self.waiting.lock().unwrap_or_else(PoisonError::into_inner);
        waiting.push(sender);
        drop(waiting);
        self.caller_arrived.notify_one();
        receiver
    }

    fn take_waiting(&self) -> Vec<oneshot::Sender<Confirmation>> {
        let mut waiting = self.waiting.lock().unwrap_or_else(PoisonError::into_inner);
        std::mem::take(&mut *waiting)
    }
}

/// Serves confirmations for as long as it is polled.
pub(crate) async fn serve(shared: &Shared) {
    loop {
        shared.confirmations.caller_arrived.notified().await;
        let waiting = shared.confirmations.take_waiting();
        if waiting.iter().all(oneshot::Sender::is_closed) {
            continue;
        }
        let result = confirm(shared).await;
        for sender in waiting {
            // The caller may have been cancelled in the meantime.
            let _ = sender.send(result.clone());
        }
    }
}

async fn confirm(shared: &Shared) -> Confirmation {
    let term = shared.term().ok_or(ElectionError::NotLeading)?;
    let key = shared.etcd.get(&shared.keys.writer).await?;
    let own_lease = shared.read(|state, now| state.lease(now));
    let is_ours = key
        .is_some_and(|it| it.create_revision == term.0 && own_lease.is_some_and(|lease| lease.0 == it.lease));
    if !is_ours {
        shared.update(|state, _| state.depose(term));
        shared.wake.notify_one();
    }
    // The read may have outlasted the lease, or the member may have resigned in the meantime.
    match shared.term() {
        Some(current_term) if current_term == term && is_ours => Ok(term),
        _ => Err(ElectionError::NotLeading),
    }
}
