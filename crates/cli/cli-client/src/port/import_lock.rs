//! Takes, renews and releases the node's import locks.

use super::port_error;
use crate::grpc::{CallFailed, GrpcClient};
use payments::PortError;
use std::time::{Duration, Instant};
use wire::v1::LockImportsRequest;

/// How long an import waits for other imports with the same debtors.
const WAIT_MAX: Duration = Duration::from_secs(30 * 60);
const RETRY_INTERVAL: Duration = Duration::from_millis(200);
/// The node releases locks that are not renewed for 20 seconds.
const RENEWAL_INTERVAL: Duration = Duration::from_secs(3);
/// Releasing is optional, so it does not wait long for an unreachable node.
const RELEASE_TIMEOUT: Duration = Duration::from_secs(2);

pub(super) struct ImportLock {
    holder_id: u128,
    /// A dry run holds no keys. It still renews, so that its lookups are not mistaken for enumeration.
    has_keys: bool,
    renewed_at: Instant,
}

fn lock_request(holder_id: u128, keys: &[u16], renew: bool) -> LockImportsRequest {
    LockImportsRequest {
        holder: Some(holder_id.into()),
        keys: keys.iter().copied().map(u32::from).collect(),
        renew,
    }
}

fn send_lock_request(remote: &mut GrpcClient, request: LockImportsRequest) -> Result<bool, PortError> {
    match remote.call(request, async |client, request| {
        client.lock_imports(request).await
    }) {
        Ok(reply) => Ok(reply.held),
        Err(error)
            if error
                .downcast_ref()
                .is_some_and(|it: &CallFailed| it.status == tonic::Code::Unimplemented) =>
        {
            Err(PortError {
                is_denied: true,
                ..PortError::new("the node is too old for import locks; upgrade it", false)
            })
        }
        Err(error) => Err(port_error(error)),
    }
}

impl ImportLock {
    pub(super) fn acquire(remote: &mut GrpcClient, keys: &[u16]) -> Result<Self, PortError> {
        let (holder_id, started) = (rand::random::<u128>().max(1), Instant::now());
        let mut is_first_try = true;
        while !send_lock_request(remote, lock_request(holder_id, keys, false))? {
            if std::mem::take(&mut is_first_try) {
                eprintln!("waiting for another import that may pay from the same accounts");
            }
            if started.elapsed() > WAIT_MAX {
                return Err(PortError::new(
                    "another import has held the same accounts for 30 minutes",
                    true,
                ));
            }
            std::thread::sleep(RETRY_INTERVAL);
        }
        Ok(Self {
            holder_id,
            has_keys: !keys.is_empty(),
            renewed_at: Instant::now(),
        })
    }

    /// The lock holder's id, which writes must carry. `None` in a dry run.
    pub(super) fn holder_id(&self) -> Option<u128> {
        self.has_keys.then_some(self.holder_id)
    }

    /// A failure needs no handling here: if the locks are lost, the next write is rejected.
    pub(super) fn renew_if_due(&mut self, remote: &mut GrpcClient) {
        if self.renewed_at.elapsed() >= RENEWAL_INTERVAL {
            let _ = send_lock_request(remote, lock_request(self.holder_id, &[], true));
            self.renewed_at = Instant::now();
        }
    }

    pub(super) fn release(self, remote: &mut GrpcClient) {
        let _ = remote.call(
            lock_request(self.holder_id, &[], false),
            async |client, request| {
                let released = tokio::time::timeout(RELEASE_TIMEOUT, client.lock_imports(request)).await;
                Ok(tonic::Response::new(released.is_ok()))
            },
        );
    }
}
