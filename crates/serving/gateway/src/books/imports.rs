//! Protects imports against paying twice: locks that exclude other imports, and a check that the import can
//! see all of a debtor's payments.

use super::accounts::transfer_event;
use crate::action::{GET_ACCOUNT_TRANSFERS, LOOKUP_TRANSFERS, SCHEDULED_TRANSFERS};
use crate::gateway::unexpected_reply;
use crate::{AuthError, Gateway, Request};
use boxed_async::boxed;
use ledger::{AccountId, LedgerId, Transfer};
use node::{LockRequest, Preconditions, Reply, RequestBody};
use policy::{Event, KnownFields, Party};

impl Gateway {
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

    /// Whether [`Gateway::require_all_debits`] accepts the caller for every account.
    pub(super) fn shows_all_payments(&self, request: Request<'_>) -> bool {
        let access = self.node.access();
        let reads = [
            (request.action, Some(&GET_ACCOUNT_TRANSFERS)),
            (&SCHEDULED_TRANSFERS, None),
            (&LOOKUP_TRANSFERS, None),
        ];
        reads.into_iter().all(|(action, via)| {
            self.authorizer
                .permissions(&access, request.caller, action, via)
                .is_ok_and(|it| it.is_all())
        })
    }

    /// Rejects a caller whose policies could hide a booked or scheduled payment from this account.
    ///
    /// The decision depends on the policies and on what the caller may read of the account, never on its
    /// transfers, so it reveals no hidden record.
    #[boxed]
    pub async fn require_all_debits(
        &self,
        request: Request<'_>,
        id: AccountId,
        ledger: LedgerId,
    ) -> Result<(), AuthError> {
        let access = self.node.access();
        let permissions = |action, via| self.authorizer.permissions(&access, request.caller, action, via);
        let history_permissions = permissions(request.action, Some(&GET_ACCOUNT_TRANSFERS))?;
        let schedule_permissions = permissions(&SCHEDULED_TRANSFERS, None)?;
        let lookup_permissions = permissions(&LOOKUP_TRANSFERS, None)?;
        if history_permissions.is_all() && schedule_permissions.is_all() && lookup_permissions.is_all() {
            return Ok(());
        }
        let facts = self.account_facts(request.deadline, &[id]).await?[0];
        let facts = facts.filter(|facts| history_permissions.allows(&facts.read_event(id)));
        let (known_fields, account_event) = match facts {
            Some(facts) => (KnownFields::DebitedAccount, facts.read_event(id)),
            None => {
                let account = Party {
                    id: id.0,
                    ..Party::default()
                };
                (
                    KnownFields::AccountId,
                    Event {
                        ledger: ledger.0,
                        account,
                        ..Event::default()
                    },
                )
            }
        };
        let debit = Transfer {
            debit_account_id: id,
            ledger,
            ..Transfer::default()
        };
        let debit_event = transfer_event(&debit, [facts, None]);
        let shows_account = [&history_permissions, &schedule_permissions]
            .iter()
            .all(|it| it.allows_all(&account_event, known_fields));
        match shows_account
            && [&history_permissions, &schedule_permissions, &lookup_permissions]
                .iter()
                .all(|it| it.allows_all(&debit_event, known_fields))
        {
            true => Ok(()),
            false => Err(AuthError::Forbidden(
                "your policies can hide transfers of this account",
            )),
        }
    }
}
