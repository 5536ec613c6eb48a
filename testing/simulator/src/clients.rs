//! Virtual clients: they send requests, check the responses, and track in-flight and acknowledged requests.

use crate::history_queries::HistoryQuery;
use crate::oracle::{CommandIndex, ExpectedReply, Oracle};
use crate::running_node::RunningNode;
use crate::statistics::Statistics;
use crate::timing::SimClock;
use crate::{Canary, Violation, ensure};
use ledger::{AccountId, AccountNumber, ActorId, CommandBody, Height};
use ledger_model::{Generator, Submission};
use node::parts::{FoundAccount, LedgerView, StateRead};
use node::{Clock, PendingReply, Preconditions, Reply, Request, RequestBody, Share, SubmitError};
use rand::rngs::StdRng;
use rand::{Rng, RngExt};
use std::collections::BTreeSet;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};
use tokio::sync::oneshot::error::TryRecvError;
use tokio::sync::oneshot::{self, Receiver};

/// A client's in-flight request.
enum PendingRequest {
    Write {
        request_id: u128,
        deadline: Option<Instant>,
        receiver: PendingReply,
    },
    Accounts {
        selector: AccountSelector,
        min_command: CommandIndex,
        receiver: Receiver<Vec<FoundAccount>>,
    },
    State {
        min_command: CommandIndex,
        receiver: Receiver<LedgerView>,
    },
    History {
        query: HistoryQuery,
        /// The last final block at the time of the query.
        min_height: Height,
    },
}

/// The accounts that a read selects.
pub enum AccountSelector {
    /// The accounts with these ids.
    Ids(Vec<AccountId>),
    /// The accounts with these numbers, which count in creation order.
    Numbers(Vec<AccountNumber>),
}

pub struct Clients {
    in_flight: Vec<Option<PendingRequest>>,
    /// Each client's unacknowledged command, which it may retry.
    retries: Vec<Option<CommandBody>>,
    generator: Generator,
    next_request_id: u128,
    /// The requests that were acknowledged.
    pub acknowledged: BTreeSet<u128>,
    /// The latest state that any client has observed. Later reads must not be older.
    min_command: CommandIndex,
    /// An earlier result to return again, for the stale-read canary.
    stale_view: Option<LedgerView>,
    canary: Option<Canary>,
}

/// The parts of the simulation that a client step needs.
pub struct ClientContext<'a> {
    pub node: &'a RunningNode,
    pub oracle: &'a mut Oracle,
    pub clock: &'a SimClock,
    pub random: &'a mut StdRng,
    pub statistics: &'a mut Statistics,
    /// Whether the node may have hit a disk fault.
    pub disk_may_have_failed: bool,
    /// Whether the node is about to terminate and may therefore drop replies.
    pub node_failed: bool,
}

impl Clients {
    /// Creates `count` idle clients.
    pub fn new(count: usize, generator: Generator, canary: Option<Canary>) -> Self {
        Self {
            in_flight: (0..count).map(|_| None).collect(),
            retries: vec![None; count],
            generator,
            next_request_id: 1,
            acknowledged: BTreeSet::new(),
            min_command: CommandIndex(0),
            stale_view: None,
            canary,
        }
    }

    /// Picks a random client and returns it if it is idle.
    fn pick_idle_client(&self, random: &mut StdRng) -> Option<usize> {
        let client = random.random_range(0..self.in_flight.len());
        self.in_flight[client].is_none().then_some(client)
    }

    /// Whether no client has a request in flight.
    pub fn is_idle(&self) -> bool {
        self.in_flight.iter().all(Option::is_none)
    }

    /// Has a random client send a write. Returns a trace line.
    pub fn send_write(&mut self, context: &mut ClientContext) -> Result<Option<String>, Violation> {
        let Some(client) = self.pick_idle_client(context.random) else {
            return Ok(None);
        };
        if let Some(orders) = &mut context.oracle.orders {
            return match orders.next_submission(context.clock.now()).map_err(Violation)? {
                Some(submission) => self.send_submission(client, submission, context),
                None => Ok(Some("the rules refuse a request".to_owned())),
            };
        }
        let retried = self.retries[client]
            .take()
            .filter(|_| context.random.random_range(0..4) > 0);
        let body = match retried {
            Some(body) => body,
            None => {
                let (time, command) = self.generator.next_command(&context.oracle.model);
                context.clock.advance_to(time);
                command.body
            }
        };
        maybe_activate_rules(context);
        if let Some(request) = context.oracle.control_request() {
            drop(context.node.shared.inbox.submit(request));
        }
        let Some(request_payload) = request_body(&body) else {
            return Ok(Some("time passes".to_owned()));
        };
        let request_id = self.next_request_id;
        self.next_request_id += 1;
        let deadline = (context.random.random_range(0..12) == 0).then(|| {
            context.clock.instant() + Duration::from_nanos(context.random.next_u64() % 1_000_000_000)
        });
        let make_request = |body| Request {
            actor: ActorId(request_id),
            body,
            deadline,
        };
        if self.canary == Some(Canary::AppliedTwice)
            && let Some(duplicate) = request_body(&body)
        {
            drop(context.node.shared.inbox.submit(make_request(duplicate)));
        }
        self.submit(client, make_request(request_payload), None, body, context)
    }

    /// Sends an attempt of the workload of orders. That workload chooses its own retries.
    fn send_submission(
        &mut self,
        client: usize,
        submission: Submission,
        context: &mut ClientContext,
    ) -> Result<Option<String>, Violation> {
        maybe_activate_rules(context);
        let request_id = self.next_request_id;
        self.next_request_id += 1;
        let body = submission.body.clone();
        let payload = match &body {
            CommandBody::CreateTransfers(events) if submission.is_refund => {
                RequestBody::Refund(events.clone())
            }
            other => request_body(other).expect("the workload sends only accounts and transfers"),
        };
        let request = Request {
            actor: ActorId(request_id),
            body: payload,
            deadline: None,
        };
        let preconditions = Preconditions {
            unused_transfers: submission.unused_ids.clone(),
            ..Preconditions::default()
        };
        context.oracle.submissions.insert(request_id, submission);
        self.submit(client, request, Some(Box::new(preconditions)), body, context)
    }

    fn submit(
        &mut self,
        client: usize,
        request: Request,
        preconditions: Option<Box<Preconditions>>,
        body: CommandBody,
        context: &mut ClientContext,
    ) -> Result<Option<String>, Violation> {
        let (request_id, deadline, event_count) = (request.actor.0, request.deadline, request.body.events());
        match context
            .node
            .shared
            .inbox
            .submit_for(Share::default(), request, preconditions)
        {
            Ok(receiver) => {
                context.oracle.sent.insert(request_id, body);
                self.in_flight[client] = Some(PendingRequest::Write {
                    request_id,
                    deadline,
                    receiver,
                });
                Ok(Some(format!(
                    "client {client} sends request {request_id} of {event_count} events"
                )))
            }
            Err(error) => {
                ensure!(
                    matches!(
                        error,
                        SubmitError::Overloaded { .. } | SubmitError::StorageFull { .. }
                    ),
                    "request {request_id} was rejected: {error}"
                );
                context.statistics.rejected_requests += 1;
                self.retries[client] = Some(body);
                Ok(Some(format!("client {client} is rejected: {error}")))
            }
        }
    }

    /// Has a random client send a read to the sequencer.
    pub fn send_read(&mut self, context: &mut ClientContext) -> Result<Option<String>, Violation> {
        let Some(client) = self.pick_idle_client(context.random) else {
            return Ok(None);
        };
        let min_command = self.min_command;
        let (read, pending) = match context.random.random_range(0..3) {
            0 => {
                let (sender, receiver) = oneshot::channel();
                let receiver = self.maybe_stale(receiver);
                (
                    StateRead::Snapshot(sender),
                    PendingRequest::State {
                        min_command,
                        receiver,
                    },
                )
            }
            1 if !context.oracle.accounts.is_empty() => {
                let (sender, receiver) = oneshot::channel();
                let count = context.oracle.accounts.len() as u64;
                let numbers: Vec<_> = (0..3)
                    .map(|_| AccountNumber((context.random.next_u64() % count) as u32))
                    .collect();
                let selector = AccountSelector::Numbers(numbers.clone());
                (
                    StateRead::AccountsByNumber(numbers, sender),
                    PendingRequest::Accounts {
                        selector,
                        min_command,
                        receiver,
                    },
                )
            }
            _ => {
                let (sender, receiver) = oneshot::channel();
                let ids: Vec<_> = (0..context.random.random_range(1..6))
                    .map(|_| AccountId(context.random.random_range(1..14)))
                    .collect();
                let selector = AccountSelector::Ids(ids.clone());
                (
                    StateRead::Accounts(ids, sender),
                    PendingRequest::Accounts {
                        selector,
                        min_command,
                        receiver,
                    },
                )
            }
        };
        ensure!(
            context.node.shared.inbox.enqueue_read(read).is_ok(),
            "a read was rejected"
        );
        self.in_flight[client] = Some(pending);
        Ok(Some(format!(
            "client {client} reads, no older than command {}",
            min_command.0
        )))
    }

    fn maybe_stale(&mut self, receiver: Receiver<LedgerView>) -> Receiver<LedgerView> {
        match self
            .stale_view
            .take()
            .filter(|_| self.canary == Some(Canary::StaleRead))
        {
            Some(state) => {
                let (sender, stale_receiver) = oneshot::channel();
                drop(sender.send(state));
                stale_receiver
            }
            None => receiver,
        }
    }

    /// Has a random client query history.
    pub fn query_history(&mut self, context: &mut ClientContext) -> Option<String> {
        let client = self.pick_idle_client(context.random)?;
        let min_height = *context.node.shared.durable_height.borrow();
        let query = HistoryQuery::draw(context.random, context.oracle);
        let trace_line =
            format!("client {client} queries history, no older than height {min_height}: {query:?}");
        self.in_flight[client] = Some(PendingRequest::History { query, min_height });
        Some(trace_line)
    }

    /// Collects responses and checks them against the oracle.
    pub fn poll(&mut self, context: &mut ClientContext) -> Result<(), Violation> {
        for client in 0..self.in_flight.len() {
            let Some(pending) = self.in_flight[client].take() else {
                continue;
            };
            self.in_flight[client] = self.poll_client(client, pending, context)?;
        }
        Ok(())
    }

    fn poll_client(
        &mut self,
        client: usize,
        pending: PendingRequest,
        context: &mut ClientContext,
    ) -> Result<Option<PendingRequest>, Violation> {
        match pending {
            PendingRequest::Write {
                request_id,
                deadline,
                mut receiver,
            } => {
                let Some(response) = received_response(receiver.try_recv(), context.node_failed)? else {
                    return Ok(Some(PendingRequest::Write {
                        request_id,
                        deadline,
                        receiver,
                    }));
                };
                self.check_reply(client, request_id, deadline, response, context)?;
            }
            PendingRequest::Accounts {
                selector,
                min_command,
                mut receiver,
            } => {
                let Some(found) = received_response(receiver.try_recv(), context.node_failed)? else {
                    return Ok(Some(PendingRequest::Accounts {
                        selector,
                        min_command,
                        receiver,
                    }));
                };
                let index = check_accounts(context.oracle, &selector, &found, min_command)?;
                self.min_command = self.min_command.max(index);
                context.statistics.reads += 1;
            }
            PendingRequest::State {
                min_command,
                mut receiver,
            } => {
                let Some(state) = received_response(receiver.try_recv(), context.node_failed)? else {
                    return Ok(Some(PendingRequest::State {
                        min_command,
                        receiver,
                    }));
                };
                check_state(context.oracle, &state, min_command)?;
                self.min_command = self
                    .min_command
                    .max(context.oracle.block_summary(state.height).end_index);
                self.stale_view = Some(state);
                context.statistics.reads += 1;
            }
            PendingRequest::History { query, min_height } => {
                if *context.node.shared.indexed_height.borrow() < min_height {
                    return Ok(Some(PendingRequest::History { query, min_height }));
                }
                context.statistics.queries += 1;
                query.check(
                    context.node,
                    context.oracle,
                    min_height,
                    context.disk_may_have_failed,
                )?;
            }
        }
        Ok(None)
    }

    fn check_reply(
        &mut self,
        client: usize,
        request_id: u128,
        deadline: Option<Instant>,
        response: Result<Reply, SubmitError>,
        context: &mut ClientContext,
    ) -> Result<(), Violation> {
        let reply = match response {
            Ok(reply) => reply,
            Err(SubmitError::PreconditionFailed | SubmitError::RefundRefused(_)) => {
                return check_rejection(request_id, context);
            }
            Err(error) => {
                let has_deadline_passed =
                    deadline.is_some_and(|deadline| deadline <= context.clock.instant());
                // The request was queued, then rejected because the disk filled up before it was processed.
                let is_storage_full = matches!(error, SubmitError::StorageFull { .. });
                ensure!(
                    is_storage_full || error == SubmitError::Expired && has_deadline_passed,
                    "request {request_id} failed unexpectedly: {error}"
                );
                ensure!(
                    !context.oracle.applied.contains_key(&request_id),
                    "request {request_id} was reported as not applied, but it was applied"
                );
                self.retries[client] = context.oracle.sent.remove(&request_id);
                context.statistics.expired_requests += 1;
                return Ok(());
            }
        };
        let (index, reply) = check_acknowledgement(context.oracle, request_id, reply)?;
        self.min_command = self.min_command.max(index);
        context.statistics.acknowledged_events += reply.events();
        context.statistics.refused_by_controls += reply.refused_by_controls();
        self.acknowledged.insert(request_id);
        Ok(())
    }

    /// Disconnects all clients after the node has terminated. Those with a write in flight may retry it.
    pub fn disconnect(&mut self, oracle: &Oracle) {
        for (pending, retry) in self.in_flight.iter_mut().zip(&mut self.retries) {
            if let Some(PendingRequest::Write {
                request_id: request, ..
            }) = pending.take()
            {
                *retry = oracle.sent.get(&request).cloned();
            }
        }
    }
}

/// The response, if one has arrived. Only a node that has failed may drop a reply.
fn received_response<T>(
    received: Result<T, TryRecvError>,
    node_failed: bool,
) -> Result<Option<T>, Violation> {
    match received {
        Ok(response) => Ok(Some(response)),
        Err(TryRecvError::Empty) => Ok(None),
        Err(TryRecvError::Closed) if node_failed => Ok(None),
        Err(TryRecvError::Closed) => Err(Violation("a running node dropped a reply".to_owned())),
    }
}

/// Checks a request that its preconditions or the refund cap have rejected. It must never appear in a block.
fn check_rejection(request_id: u128, context: &mut ClientContext) -> Result<(), Violation> {
    let oracle = &mut *context.oracle;
    oracle.sent.remove(&request_id);
    ensure!(
        !oracle.applied.contains_key(&request_id),
        "request {request_id} was reported as rejected, but it was applied"
    );
    match (&mut oracle.orders, oracle.submissions.get(&request_id)) {
        (Some(orders), Some(submission)) => orders
            .observe_rejection(submission, context.clock.now())
            .map_err(Violation),
        _ => Err(Violation(format!(
            "request {request_id} has no conditions, but was rejected"
        ))),
    }
}

/// Sometimes sends a request that activates the latest rules. No client waits for its reply.
fn maybe_activate_rules(context: &mut ClientContext) {
    let rules_version = context.node.shared.rules_version.load(Ordering::Relaxed);
    if rules_version < ledger::RULES_VERSION && context.random.random_range(0..60) == 0 {
        drop(context.node.shared.inbox.submit(Request {
            actor: ActorId(0),
            body: RequestBody::ActivateRules(ledger::RULES_VERSION),
            deadline: None,
        }));
    }
}

/// Converts a command to a request; `None` for commands that clients cannot send.
pub fn request_body(body: &CommandBody) -> Option<RequestBody> {
    match body {
        CommandBody::CreateAccounts(events) => Some(RequestBody::CreateAccounts(events.clone())),
        CommandBody::CreateTransfers(events) => Some(RequestBody::CreateTransfers(events.clone())),
        CommandBody::DescribeLedger(description) => Some(RequestBody::DescribeLedger(description.clone())),
        CommandBody::CancelScheduled(ids) => Some(RequestBody::CancelScheduled(ids.clone())),
        CommandBody::ExpirePending { .. } | CommandBody::ApplyScheduled(_) => None,
    }
}

/// Checks that the result matches the state between two durable commands, no earlier than the given minimum. Returns
/// the earliest such point.
pub fn check_accounts(
    oracle: &Oracle,
    selector: &AccountSelector,
    found: &[FoundAccount],
    min_command: CommandIndex,
) -> Result<CommandIndex, Violation> {
    let found: Vec<_> = found.iter().map(|found| (found.number, found.account)).collect();
    for index in (min_command.0..=oracle.head_index().0).map(CommandIndex) {
        let expected: Vec<_> = match selector {
            AccountSelector::Ids(ids) => ids
                .iter()
                .filter_map(|id| oracle.account_at(*id, index))
                .collect(),
            AccountSelector::Numbers(numbers) => {
                let with_account =
                    |number: &AccountNumber| Some((*number, oracle.account_by_number_at(*number, index)?));
                numbers.iter().filter_map(with_account).collect()
            }
        };
        if expected == found {
            return Ok(index);
        }
    }
    Err(Violation(format!(
        "a read no older than command {} returned {found:?}, which matches no state up to the last durable command, {}",
        min_command.0,
        oracle.head_index().0
    )))
}

/// Checks that a whole-ledger read matches the state after the block at its reported height.
pub fn check_state(oracle: &Oracle, state: &LedgerView, min_command: CommandIndex) -> Result<(), Violation> {
    let height = state.height;
    ensure!(
        height <= oracle.head(),
        "a state read returned height {height}, but the last durable block is {}",
        oracle.head()
    );
    let summary = oracle.block_summary(height);
    ensure!(
        summary.end_index >= min_command,
        "a state read returned height {height}, which is older than command {}",
        min_command.0
    );
    ensure!(
        state.timestamp == summary.timestamp,
        "the state at height {height} has timestamp {}, expected {}",
        state.timestamp,
        summary.timestamp
    );
    let accounts: Vec<_> = state.snapshot.accounts().copied().map(Some).collect();
    let expected = (0..summary.account_count)
        .map(|number| oracle.account_by_number_at(AccountNumber(number), summary.end_index));
    ensure!(
        expected.eq(accounts),
        "the accounts at height {height} differ from the model"
    );
    Ok(())
}

/// Checks an acknowledgement against the oracle. Returns the command's position and the reply.
pub fn check_acknowledgement(
    oracle: &Oracle,
    request_id: u128,
    reply: Reply,
) -> Result<(CommandIndex, ExpectedReply), Violation> {
    let reply = match reply {
        Reply::Accounts(replies) => ExpectedReply::Accounts(replies),
        Reply::Transfers(replies) => ExpectedReply::Transfers(replies),
        Reply::LedgerDescribed(result) => ExpectedReply::Described(result),
        Reply::Cancelled(results) => ExpectedReply::Cancelled(results),
        other => {
            return Err(Violation(format!(
                "request {request_id} got the unexpected reply {other:?}"
            )));
        }
    };
    let Some((index, expected)) = oracle.applied.get(&request_id) else {
        return Err(Violation(format!(
            "request {request_id} was acknowledged before its block was durable"
        )));
    };
    ensure!(
        *expected == reply,
        "request {request_id}: got {reply:?}, expected {expected:?}"
    );
    Ok((*index, reply))
}
