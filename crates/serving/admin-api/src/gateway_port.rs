//! The ledger interfaces of imports and statements, inside the node.
//!
//! Every call is authorized as the operation that the command line would use for it, with the caller's own
//! identity, so the same policies and key scopes apply. The methods block, and belong on a worker thread.

use api::error::ApiError;
use api::service::call::Call;
use api::service::memory::run_within;
use api::service::state::ApiState;
use axum::http::StatusCode;
use budget::Allowance;
use gateway::{Action, AuthError, Caller, Gateway, QueryKey, Request, RequestKey, VisibleTransfer};
use history::{Filter, Order};
use ledger::{
    Account, AccountId, AccountReply, DescribeLedgerResult, EVENTS_PER_REQUEST_MAX, LedgerDescription,
    RowKind, RowNumber, TimestampNs, Transfer, TransferId, TransferReply,
};
use node::{AccountEntryFilter, LockRequest, ScheduledQuery, TransferState};
use payments::{
    BalanceReading, EntryPage, EntryRow, HistoryKey, HistoryQuery, IdState, LedgerPort, NewAccount,
    NewTransfer, PaymentsError, PortError, ReviewState, StatementPort, StoredTransfer,
};
use std::collections::BTreeMap;
use std::sync::{Arc, mpsc};
use std::time::{Duration, Instant};
use tokio::runtime::Handle;
use tokio::task::JoinHandle;

/// The only operation that books through this port.
const UPLOAD: &str = "uploadPaymentFile";
/// Transfers are read this many at a time, which bounds memory.
const PAGE_TRANSFERS: u32 = 2_000;
const LOCK_RETRY_INTERVAL: Duration = Duration::from_millis(200);
/// The node releases locks that are not renewed for 20 seconds.
const LOCK_RENEWAL_INTERVAL: Duration = Duration::from_secs(3);
/// The time for a step that must be tried even after the request's deadline.
const CLEANUP_TIMEOUT: Duration = Duration::from_secs(30);

/// One call of the gateway.
#[derive(Clone)]
pub(crate) struct Step {
    pub gateway: Arc<Gateway>,
    caller: Arc<Caller>,
    action: &'static Action,
    deadline: Instant,
}

impl Step {
    pub(crate) fn request(&self) -> Request<'_> {
        Request {
            action: self.action,
            caller: &self.caller,
            deadline: self.deadline,
        }
    }
}

struct HeldLocks {
    holder: u128,
    /// A plan holds no keys. It still renews, so that its lookups are not mistaken for enumeration.
    has_keys: bool,
    /// Renews the locks on the server's runtime, because a busy machine may starve the worker thread.
    renewal: JoinHandle<()>,
}

impl Drop for HeldLocks {
    fn drop(&mut self) {
        self.renewal.abort();
    }
}

/// A failure needs no handling here: if the locks are lost, the next write is rejected.
async fn renew_locks(step: Step, holder: u128) {
    while Instant::now() < step.deadline {
        tokio::time::sleep(LOCK_RENEWAL_INTERVAL).await;
        let _ = step
            .gateway
            .writes
            .renew_import_locks(step.request(), holder)
            .await;
    }
}

/// The ledger as the caller of one request sees it.
pub(crate) struct GatewayPort {
    state: ApiState,
    call: Call,
    runtime: Handle,
    locks: Option<HeldLocks>,
    last_error: Option<ApiError>,
    /// Whether a statement lists holds.
    pub with_pending: bool,
    /// Whether a request for transfers was applied, or may have been.
    pub may_have_booked: bool,
    /// If set, collects the transfers of a dry run.
    pub plan: Option<Vec<NewTransfer>>,
    /// The upload's idempotency key.
    pub key: Option<Arc<RequestKey>>,
}

impl GatewayPort {
    /// The ledger's time.
    pub fn now(&self) -> ledger::TimestampNs {
        self.state.gateway.now()
    }

    /// Must be called on the server's runtime.
    pub(crate) fn new(state: &ApiState, call: &Call) -> Self {
        Self {
            state: state.clone(),
            call: call.clone(),
            runtime: Handle::current(),
            locks: None,
            last_error: None,
            with_pending: false,
            may_have_booked: false,
            plan: None,
            key: None,
        }
    }

    /// Converts a failed import or statement to the error that the client sees.
    pub(crate) fn to_api_error(&self, error: &PaymentsError) -> ApiError {
        match error {
            PaymentsError::Port(_) | PaymentsError::Denied(_) => {
                self.last_error.clone().unwrap_or(ApiError::Internal)
            }
            other => ApiError::from(other),
        }
    }

    fn step(&self, operation: &str, deadline: Instant) -> Step {
        Step {
            gateway: self.state.gateway.clone(),
            caller: self.call.caller.clone(),
            action: self.state.operations.action_named(operation),
            deadline,
        }
    }

    /// Runs a call on the server's runtime, whose timers it needs, and waits for it.
    fn wait<T: Send + 'static>(
        &self,
        call: impl Future<Output = Result<T, AuthError>> + Send + 'static,
        allowance: Option<Allowance>,
    ) -> Result<T, ApiError> {
        let (sender, receiver) = mpsc::channel();
        self.runtime.spawn(async move {
            let call = std::pin::pin!(call);
            drop(sender.send(match allowance {
                Some(allowance) => run_within(&allowance, call).await,
                None => Ok(call.await),
            }));
        });
        let result = receiver.recv().map_err(|_| ApiError::ResponseLost)?;
        Ok(result??)
    }

    /// Makes a call that is not bound by the request's deadline or by shutdown.
    pub(crate) fn call_regardless<T: Send + 'static, F>(
        &self,
        operation: &str,
        call: impl FnOnce(Step) -> F,
    ) -> Result<T, ApiError>
    where
        F: Future<Output = Result<T, AuthError>> + Send + 'static,
    {
        self.wait(call(self.step(operation, Instant::now() + CLEANUP_TIMEOUT)), None)
    }

    /// Makes a call with a copy of `input`, and repeats it while the node is overloaded.
    fn call<I: Clone, T: Send + 'static, F>(
        &mut self,
        operation: &str,
        input: &I,
        call: impl Fn(Step, I) -> F,
    ) -> Result<T, PortError>
    where
        F: Future<Output = Result<T, AuthError>> + Send + 'static,
    {
        loop {
            budget::reserve(0).map_err(|refusal| self.fail(refusal.into()))?;
            let result = if *self.state.stopping.borrow() {
                Err(ApiError::Unavailable {
                    retry_after: Duration::from_secs(1),
                })
            } else if Instant::now() >= self.call.deadline {
                Err(ApiError::DeadlineExceeded)
            } else {
                self.wait(
                    call(self.step(operation, self.call.deadline), input.clone()),
                    Allowance::current(),
                )
            };
            match result {
                Err(ApiError::Overloaded { retry_after }) => std::thread::sleep(retry_after),
                result => return result.map_err(|error| self.fail(error)),
            }
        }
    }

    fn fail(&mut self, error: ApiError) -> PortError {
        let is_denied = error.status() == StatusCode::FORBIDDEN;
        let port_error = PortError {
            is_denied,
            is_lock_lost: error == ApiError::LockLost,
            ..PortError::new(error.to_string(), !is_denied)
        };
        self.last_error = Some(error);
        port_error
    }

    /// Whether a payment file can need approval.
    pub(crate) fn has_amount_rules(&self) -> bool {
        self.state.gateway.has_amount_rules()
    }

    /// Fails if the collected plan needs approval and does not have it.
    pub(crate) fn check_plan(&mut self, sha256: String) -> Result<(), ApiError> {
        let Some(plan) = self.plan.take().filter(|plan| !plan.is_empty()) else {
            return Ok(());
        };
        let events = self.payments(&plan);
        let step = self.step(UPLOAD, self.call.deadline);
        self.wait(
            async move {
                step.gateway
                    .controls
                    .check_payment_file(step.request(), sha256, events)
                    .await
            },
            Allowance::current(),
        )
    }

    fn payments(&self, transfers: &[NewTransfer]) -> gateway::Payments {
        let metadata = indexed(transfers.iter().map(|new| &new.metadata));
        let transfers = transfers.iter().map(|new| new.transfer).collect();
        self.state
            .gateway
            .build_transfers(transfers, metadata, Vec::new())
    }

    fn authorized_payments(&mut self, transfers: &[NewTransfer]) -> Result<gateway::Payments, PortError> {
        let payments = self.payments(transfers);
        self.require_may_book(UPLOAD, &payments.events)?;
        Ok(payments)
    }

    /// Applies the policies of an operation to transfers, without booking them.
    fn require_may_book(&mut self, operation: &str, transfers: &[Transfer]) -> Result<(), PortError> {
        self.call(operation, &transfers.to_vec(), |step, transfers| async move {
            step.gateway
                .writes
                .require_may_book(step.request(), &transfers)
                .await
        })
    }

    /// One page of transfers, and the query for the next. An account that is missing or hidden has none.
    fn transfer_page(
        &mut self,
        sides: Option<AccountEntryFilter>,
        query: Filter,
    ) -> Result<(Vec<VisibleTransfer>, Option<Filter>), PortError> {
        self.call("queryTransfers", &query, |step, mut query| async move {
            let page = match step
                .gateway
                .reads
                .query_transfers(step.request(), sides, query)
                .await
            {
                Err(AuthError::Read(node::ReadError::AccountNotFound(_))) => return Ok((Vec::new(), None)),
                page => page?.into_inner(),
            };
            let next_query = page.next.map(|token| {
                token.apply_to(&mut query);
                query
            });
            Ok((page.items, next_query))
        })
    }
}

fn metadata_text(json: Option<Vec<u8>>) -> Option<String> {
    json.and_then(|json| String::from_utf8(wire::metadata::repaired(json)).ok())
}

fn stored_transfer(visible: VisibleTransfer) -> StoredTransfer {
    StoredTransfer {
        transfer: visible.transfer,
        metadata: metadata_text(visible.metadata),
    }
}

fn history_filter(query: &HistoryQuery) -> Filter {
    Filter {
        ledger: query.ledger,
        user_data_128: query.user_data_128,
        user_data_64: query.user_data_64,
        user_data_32: query.execution_day,
        timestamp_min: *query.booked_between.start(),
        timestamp_max: *query.booked_between.end(),
        limit: PAGE_TRANSFERS,
        order: Order::OldestFirst,
        ..Filter::default()
    }
}

/// Pairs each metadata text with the index of its event.
fn indexed<'a>(metadata: impl Iterator<Item = &'a Option<String>>) -> Vec<(u32, String)> {
    (0..)
        .zip(metadata)
        .filter_map(|(index, text)| Some((index, text.clone()?)))
        .collect()
}

impl LedgerPort for GatewayPort {
    fn create_accounts(&mut self, accounts: &[NewAccount]) -> Result<Vec<AccountReply>, PortError> {
        let input = (
            Vec::from_iter(accounts.iter().map(|new| new.account)),
            indexed(accounts.iter().map(|new| &new.metadata)),
        );
        self.call(
            "createAccounts",
            &input,
            |step, (accounts, metadata)| async move {
                let events = step
                    .gateway
                    .build_accounts(step.request().deadline, accounts, metadata)
                    .await?;
                Ok(step
                    .gateway
                    .writes
                    .create_accounts(step.request(), events, None)
                    .await?
                    .into_inner())
            },
        )
    }

    fn create_transfers(&mut self, transfers: &[NewTransfer]) -> Result<Vec<TransferReply>, PortError> {
        let events = self.authorized_payments(transfers)?;
        let holder = self.locks.as_ref().filter(|it| it.has_keys).map(|it| it.holder);
        let input = (events, self.key.clone());
        let replies = self.call("createTransfers", &input, |step, (events, key)| async move {
            let results = step
                .gateway
                .writes
                .create_transfers(step.request(), events, key.as_deref(), holder)
                .await?;
            Ok(results.iter().map(|(reply, _)| *reply).collect())
        });
        self.may_have_booked |=
            replies.is_ok() || self.last_error.as_ref().is_some_and(ApiError::is_outcome_unknown);
        replies
    }

    fn refused_fields(&mut self, transfers: &[NewTransfer]) -> BTreeMap<TransferId, String> {
        let is_suspect = |new: &&NewTransfer| {
            new.metadata
                .as_ref()
                .is_some_and(|it| card_numbers::contains_in_json(it.as_bytes()))
        };
        let suspects = Vec::from_iter(transfers.iter().filter(is_suspect).cloned());
        self.payments(&suspects).refused_fields()
    }

    fn hold_for_review(
        &mut self,
        transfers: &[NewTransfer],
    ) -> Result<BTreeMap<TransferId, ReviewState>, PortError> {
        if !self.call.caller.wants_review && !self.state.gateway.writes.has_open_reviews() {
            return Ok(BTreeMap::new());
        }
        let payments = self.authorized_payments(transfers)?;
        let waiting = self.call("createTransfers", &payments, |step, payments| async move {
            step.gateway
                .writes
                .hold_file_payments(step.request(), payments)
                .await
        });
        self.may_have_booked |= waiting
            .as_ref()
            .map_or_else(|error| !error.is_denied, |ids| !ids.is_empty());
        waiting
    }

    fn record_planned(&mut self, transfers: &[NewTransfer]) {
        self.plan
            .iter_mut()
            .for_each(|plan| plan.extend_from_slice(transfers));
    }

    fn authorize_transfers(&mut self, transfers: Vec<Transfer>) -> Result<(), PortError> {
        if transfers.is_empty() {
            return Ok(());
        }
        self.require_may_book(UPLOAD, &transfers)?;
        self.require_may_book("createTransfers", &transfers)
    }

    fn lookup_accounts(&mut self, ids: &[AccountId]) -> Result<Vec<Account>, PortError> {
        self.call("lookupAccounts", &ids.to_vec(), |step, ids| async move {
            let page = step.gateway.reads.lookup_accounts(step.request(), ids).await?;
            Ok(page.items.iter().map(|view| view.account).collect())
        })
    }

    fn overdraft_limits(&mut self, ids: &[AccountId]) -> Result<Vec<(AccountId, ledger::Amount)>, PortError> {
        self.call("lookupAccounts", &ids.to_vec(), |step, ids| async move {
            Ok(step
                .gateway
                .reads
                .overdraft_limits(step.request(), ids)
                .await?
                .into_inner())
        })
    }

    fn number_states(
        &mut self,
        numbers: &[payments::AccountNumber],
    ) -> Result<Vec<payments::NumberState>, PortError> {
        self.call("lookupAccounts", &numbers.to_vec(), |step, numbers| async move {
            Ok(step
                .gateway
                .reads
                .number_states(step.request(), numbers)
                .await?
                .into_inner())
        })
    }

    fn lookup_transfers(&mut self, ids: &[TransferId]) -> Result<Vec<StoredTransfer>, PortError> {
        self.call("lookupTransfers", &ids.to_vec(), |step, ids| async move {
            let page = step
                .gateway
                .reads
                .lookup_transfers(step.request(), ids)
                .await?
                .into_inner();
            Ok(page.items.into_iter().map(stored_transfer).collect())
        })
    }

    fn transfer_states(&mut self, ids: &[TransferId]) -> Result<Vec<IdState>, PortError> {
        let states = self.call("transferStates", &ids.to_vec(), |step, ids| async move {
            step.gateway.reads.transfer_states(step.request(), &ids).await
        })?;
        let states = states.iter().map(|state| match *state {
            TransferState::Unused => IdState::Unused,
            TransferState::Scheduled { not_before } => IdState::Scheduled(not_before),
            TransferState::Applied { timestamp } => IdState::Applied(timestamp),
            TransferState::Failed { reason, .. } => IdState::Failed(reason),
        });
        Ok(states.collect())
    }

    fn visit_history(
        &mut self,
        query: &HistoryQuery,
        visit: &mut dyn FnMut(StoredTransfer),
    ) -> Result<(), PortError> {
        if let Some(debtor) = query.debtor.filter(|_| query.must_be_complete) {
            self.call("queryTransfers", &query.ledger, |step, ledger| async move {
                step.gateway
                    .reads
                    .require_all_debits(step.request(), debtor, ledger)
                    .await
            })?;
        }
        let sides = query.debtor.map(|account| AccountEntryFilter {
            account,
            debits: true,
            credits: false,
        });
        let mut next_query = Some(history_filter(query));
        while let Some(query) = next_query {
            let page;
            (page, next_query) = self.transfer_page(sides, query)?;
            page.into_iter()
                .filter(|it| !it.is_expiry)
                .map(stored_transfer)
                .for_each(&mut *visit);
        }
        Ok(())
    }

    fn visit_histories(
        &mut self,
        query: &HistoryQuery,
        key: HistoryKey,
        mut values: &[u128],
        visit: &mut dyn FnMut(StoredTransfer),
    ) -> Result<(), PortError> {
        let filter = history_filter(query);
        let query_key = match key {
            HistoryKey::Debtor => QueryKey::Debtor {
                must_be_complete: query.must_be_complete,
            },
            HistoryKey::PaymentReference => QueryKey::UserData128,
            HistoryKey::FileReference => QueryKey::UserData64,
            HistoryKey::Refunded => QueryKey::Refunded,
        };
        while let Some(&first) = values.first() {
            let (answered, page) =
                self.call("queryTransfers", &values.to_vec(), |step, values| async move {
                    step.gateway
                        .reads
                        .query_transfer_batch(step.request(), filter, query_key, &values)
                        .await
                })?;
            let booked = page.into_inner().items.into_iter().filter(|it| !it.is_expiry);
            booked.map(stored_transfer).for_each(&mut *visit);
            if answered == 0 {
                self.visit_history(&query.with(key, first), visit)?;
            }
            values = &values[answered.max(1)..];
        }
        Ok(())
    }

    fn visit_scheduled(
        &mut self,
        account: Option<AccountId>,
        visit: &mut dyn FnMut(StoredTransfer),
    ) -> Result<(), PortError> {
        let mut query = ScheduledQuery {
            account: account.unwrap_or(AccountId(0)),
            after: None,
            // The node scans its whole schedule for each page.
            limit: EVENTS_PER_REQUEST_MAX,
        };
        loop {
            let page = self.call("scheduledTransfers", &query, |step, query| async move {
                Ok(step
                    .gateway
                    .reads
                    .scheduled_transfers(step.request(), query)
                    .await?
                    .into_inner())
            })?;
            for item in page.items {
                visit(StoredTransfer {
                    transfer: item.scheduled.transfer,
                    metadata: metadata_text(item.scheduled.metadata),
                });
            }
            if page.next.is_none() {
                return Ok(());
            }
            query.after = page.next;
        }
    }

    fn latest_transfers(
        &mut self,
        account: AccountId,
        limit: usize,
    ) -> Result<Vec<StoredTransfer>, PortError> {
        let sides = AccountEntryFilter {
            account,
            debits: true,
            credits: true,
        };
        let query = Filter {
            limit: limit as u32,
            order: Order::NewestFirst,
            ..Filter::default()
        };
        let (page, _) = self.transfer_page(Some(sides), query)?;
        Ok(page.into_iter().map(stored_transfer).collect())
    }

    fn lock(&mut self, keys: &[u16]) -> Result<(), PortError> {
        let (holder, has_keys) = (rand::random::<u128>().max(1), !keys.is_empty());
        let request = LockRequest {
            holder,
            keys: keys.to_vec(),
        };
        loop {
            let is_held = self.call("lockImports", &request, |step, request| async move {
                step.gateway.writes.lock_imports(step.request(), request).await
            });
            // Only a locked batch records its idempotency key, so such an upload must not continue without locks.
            let is_held = is_held.map_err(|error| PortError {
                is_denied: error.is_denied && self.key.is_none(),
                ..error
            });
            // Without keys there is nothing to exclude, and a plan also runs on a node that cannot write.
            if !has_keys || is_held? {
                break;
            }
            budget::let_others_borrow();
            std::thread::sleep(LOCK_RETRY_INTERVAL);
        }
        self.locks = Some(HeldLocks {
            holder,
            has_keys,
            renewal: self
                .runtime
                .spawn(renew_locks(self.step("lockImports", self.call.deadline), holder)),
        });
        Ok(())
    }

    fn unlock(&mut self) {
        if let Some(holder) = self.locks.take().map(|locks| locks.holder) {
            let _ = self.call_regardless("lockImports", |step| async move {
                let request = LockRequest {
                    holder,
                    keys: Vec::new(),
                };
                step.gateway.writes.lock_imports(step.request(), request).await
            });
        }
    }

    fn ledger_descriptions(&mut self) -> Result<Vec<LedgerDescription>, PortError> {
        let ledgers = self.call("listLedgers", &(), |step, ()| async move {
            step.gateway.reads.ledgers(step.request()).await
        })?;
        let mut ledgers = ledgers.into_inner();
        ledgers.retain(|ledger| !ledger.currency.is_empty() || !ledger.name.is_empty());
        Ok(ledgers)
    }

    /// Leaves a ledger alone that has the right currency and scale, so that a teller can upload files.
    fn describe_ledger(
        &mut self,
        description: &LedgerDescription,
    ) -> Result<DescribeLedgerResult, PortError> {
        let agrees = |stored: &LedgerDescription| {
            (stored.ledger, &stored.currency, stored.scale)
                == (description.ledger, &description.currency, description.scale)
        };
        if self
            .ledger_descriptions()
            .is_ok_and(|ledgers| ledgers.iter().any(agrees))
        {
            return Ok(DescribeLedgerResult::Unchanged);
        }
        self.call("describeLedger", description, |step, description| async move {
            step.gateway
                .writes
                .describe_ledger(step.request(), description)
                .await
        })
    }
}

impl StatementPort for GatewayPort {
    fn account(&mut self, id: AccountId) -> Result<Option<Account>, PortError> {
        Ok(self.lookup_accounts(&[id])?.pop())
    }

    fn balances_at(&mut self, id: AccountId, at: TimestampNs) -> Result<BalanceReading, PortError> {
        let balance = self.call("getAccountBalance", &at, |step, at| async move {
            step.gateway.reads.balance_at(step.request(), id, at).await
        })?;
        Ok(BalanceReading {
            balances: balance.balances,
            timestamp: balance.timestamp,
        })
    }

    fn entries(
        &mut self,
        id: AccountId,
        from: TimestampNs,
        to: TimestampNs,
        after: Option<RowNumber>,
    ) -> Result<EntryPage, PortError> {
        let query = Filter {
            timestamp_min: from,
            timestamp_max: to,
            limit: PAGE_TRANSFERS,
            order: Order::OldestFirst,
            after,
            ..Filter::default()
        };
        let (statement, with_pending) = (&self.call.operation.action, self.with_pending);
        let page = self.call("queryTransfers", &query, |step, query| async move {
            step.gateway
                .reads
                .statement_page(step.request(), statement, id, query, with_pending)
                .await
        })?;
        let Some(page) = page.map(gateway::Filtered::into_inner) else {
            let error =
                PaymentsError::Statement("a policy hides some entries of this period from you".to_owned());
            return Err(self.fail(ApiError::from(&error)));
        };
        let rows = page.entries.into_iter().map(|mut entry| EntryRow {
            // Only the order of the numbers matters, and timestamps have the same one.
            number: RowNumber(entry.transfer.timestamp.0),
            kind: if entry.is_expiry {
                RowKind::Expired
            } else {
                RowKind::Applied
            },
            pooled_in: entry
                .transaction_id
                .filter(|_| entry.facts.as_ref().is_some_and(|it| it.is_pooled)),
            transfer: entry.transfer,
            metadata: Some(
                api::views::take_payment_facts(&mut entry).into_statement_metadata(entry.metadata.as_deref()),
            ),
        });
        Ok(EntryPage {
            rows: rows.collect(),
            next_cursor: page.next,
        })
    }
}
