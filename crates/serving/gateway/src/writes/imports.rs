//! Protects imports against paying twice: locks that exclude other imports, and a check that the import can
//! see all of a debtor's payments.

use crate::controls::rules_activation::unexpected_reply;
use crate::{AuthError, Request, Writes};
use boxed_async::boxed;
use node::{LockRequest, Preconditions, Reply, RequestBody};

impl Writes {
    /// Acquires or releases import locks. Returns whether the request was granted.
    #[boxed]
    pub async fn lock_imports(&self, request: Request<'_>, locks: LockRequest) -> Result<bool, AuthError> {
        self.send_lock_request(request, RequestBody::LockImports(locks))
            .await
    }

    /// Keeps a holder's import locks alive. Returns whether it still has them.
    #[boxed]
    pub async fn renew_import_locks(&self, request: Request<'_>, holder: u128) -> Result<bool, AuthError> {
        self.send_lock_request(request, RequestBody::RenewImportLocks(holder))
            .await
    }

    async fn send_lock_request(&self, request: Request<'_>, body: RequestBody) -> Result<bool, AuthError> {
        self.admit(request.caller, request.action)?;
        self.abuse.mark_importing(request.caller);
        let pending = self.enqueue(request, request.caller.actor_id(), body, Preconditions::default())?;
        match self.await_reply(pending, request.deadline).await? {
            Reply::ImportLocksHeld(is_held) => Ok(is_held),
            other => Err(unexpected_reply(&other)),
        }
    }
}
