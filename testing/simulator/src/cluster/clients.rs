//! The cluster's virtual clients. They send requests to any node, get forwarded, time out and retry with the
//! same ids. This module also tracks the read floor: the newest state that a client has observed. No later
//! linearizable read may return an older state.

use super::ClusterCanary;
use super::election::Revision;
use super::world::World;
use crate::clients::check_acknowledgement;
use crate::clients::{AccountSelector, check_accounts, check_state, request_body};
use crate::oracle::CommandIndex;
use crate::{Violation, ensure};
use ledger::{AccountId, ActorId, CommandBody, Height, TimestampNs};
use ledger_model::Generator;
use node::parts::{FoundAccount, LedgerView, StateRead};
use node::{PendingReply, Reply, Request, SubmitError};
use rand::RngExt;
use tokio::sync::oneshot::error::TryRecvError;
use tokio::sync::oneshot::{self, Receiver};

/// The consistency level of a read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Consistency {
    Linearizable,
    /// Bounded staleness: the maximum age, in simulation steps.
    Bounded(u64),
    Any,
}

/// Identifies a process by its node number and incarnation.
type ProcessId = (usize, u64);

enum PendingRequest {
    Write {
        request_id: u128,
        process_id: ProcessId,
        receiver: PendingReply,
    },
    /// A linearizable read at the writer. It waits until the election confirms the writer, or until the block
    /// at `confirming_height` is final.
    Confirming {
        process_id: ProcessId,
        revision: Revision,
        confirming_height: Height,
        read_floor: CommandIndex,
    },
    Accounts {
        selector: AccountSelector,
        process_id: ProcessId,
        read_floor: CommandIndex,
        consistency: Consistency,
        receiver: Receiver<Vec<FoundAccount>>,
    },
    State {
        process_id: ProcessId,
        read_floor: CommandIndex,
        consistency: Consistency,
        receiver: Receiver<LedgerView>,
    },
}

/// Where a node routes a request that needs the writer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Route {
    /// This node.
    Local,
    /// Another node.
    Remote(usize),
    /// No writer is known.
    Unavailable,
}

pub struct Clients {
    pending: Vec<Option<PendingRequest>>,
    /// Each client's command to retry.
    retries: Vec<Option<CommandBody>>,
    generator: Generator,
    clock: TimestampNs,
    next_request: u128,
    /// The latest state that was acknowledged or returned by a linearizable read.
    read_floor: CommandIndex,
    /// The history of `read_floor` by step, for checking bounded-staleness reads.
    read_floor_history: Vec<(u64, CommandIndex)>,
}

impl Clients {
    /// Creates `count` idle clients.
    pub fn new(count: usize, generator: Generator, clock: TimestampNs) -> Self {
        Self {
            pending: (0..count).map(|_| None).collect(),
            retries: vec![None; count],
            generator,
            clock,
            next_request: 1,
            read_floor: CommandIndex(0),
            read_floor_history: Vec::new(),
        }
    }

    /// Whether no client has a request in flight.
    pub fn are_idle(&self) -> bool {
        self.pending.iter().all(Option::is_none)
    }

    fn raise_read_floor(&mut self, now: u64, index: CommandIndex) {
        if index > self.read_floor {
            self.read_floor = index;
            self.read_floor_history.push((now, index));
        }
    }

    /// The read floor as of the given step.
    fn read_floor_at(&self, step: u64) -> CommandIndex {
        let earlier = self.read_floor_history.iter().rev().find(|(at, _)| *at <= step);
        earlier.map_or(CommandIndex(0), |(_, index)| *index)
    }
}

impl World {
    /// Where this node routes requests for the writer, given its view of the election.
    pub(super) fn writer_route(&self, node: usize) -> Route {
        let Some(process) = &self.nodes[node].process else {
            return Route::Unavailable;
        };
        if let Some(term) = self.election.held_term(node, self.step_count) {
            // The promotion must be for this election term; state from an earlier term may be stale.
            let is_promoted_for_term = match self.canary {
                Some(ClusterCanary::AnyTerm) => true,
                _ => process.claimed_term == Some(term) && process.is_confirmed,
            };
            return match process.is_writer() && is_promoted_for_term {
                true => Route::Local,
                false => Route::Unavailable,
            };
        }
        match self.election.views[node].writer {
            Some(writer) if writer != node => Route::Remote(writer),
            _ => Route::Unavailable,
        }
    }

    /// Routes a request from the node that received it to the writer.
    fn route(&mut self, node: usize) -> Option<usize> {
        match self.writer_route(node) {
            Route::Local => Some(node),
            // Forward at most once.
            Route::Remote(writer) if self.links[node][writer] => {
                self.statistics.forwarded += 1;
                (self.writer_route(writer) == Route::Local).then_some(writer)
            }
            _ => None,
        }
    }

    fn random_idle_client(&mut self) -> Option<usize> {
        let client = self.random.random_range(0..self.clients.pending.len());
        self.clients.pending[client].is_none().then_some(client)
    }

    /// Has a random client send a write to a random node.
    pub(super) fn client_write(&mut self) -> Result<(), Violation> {
        let (Some(client), node) = (self.random_idle_client(), self.random_node()) else {
            return Ok(());
        };
        let should_retry = self.random.random_range(0..4) > 0;
        let retried = self.clients.retries[client].take().filter(|_| should_retry);
        let body = match retried {
            Some(body) => body,
            None => {
                let (time, command) = self.clients.generator.next_command(&self.oracle.model);
                let elapsed_ns = time.0.saturating_sub(self.clients.clock.0);
                self.clients.clock = time;
                for host in &self.nodes {
                    host.clock.advance(elapsed_ns);
                }
                self.true_clock.advance(elapsed_ns);
                command.body
            }
        };
        let Some(request_payload) = request_body(&body) else {
            return Ok(());
        };
        let Some(writer) = self.route(node) else {
            self.statistics.unavailable += 1;
            self.clients.retries[client] = Some(body);
            return Ok(());
        };
        let request_id = self.clients.next_request;
        self.clients.next_request += 1;
        let unanswered = self.oracle.control_request();
        let (process_id, process) = self.process_of(writer);
        if let Some(request) = unanswered {
            drop(process.shared.inbox.submit(request));
        }
        let submit_result = process.shared.inbox.submit(Request {
            actor: ActorId(request_id),
            body: request_payload,
            deadline: None,
        });
        match submit_result {
            Ok(receiver) => {
                self.oracle.sent.insert(request_id, body);
                self.clients.pending[client] = Some(PendingRequest::Write {
                    request_id,
                    process_id,
                    receiver,
                });
                self.log_step(format!(
                    "client {client} sends request {request_id} to node {writer} via {node}"
                ));
            }
            Err(SubmitError::Overloaded { .. } | SubmitError::Unavailable { .. }) => {
                self.clients.retries[client] = Some(body);
            }
            Err(error) => return Err(Violation(format!("request {request_id} was rejected: {error}"))),
        }
        Ok(())
    }

    fn process_of(&mut self, node: usize) -> (ProcessId, &mut super::process::NodeProcess) {
        let host = &mut self.nodes[node];
        let process = host
            .process
            .as_mut()
            .expect("only a running node receives requests");
        ((node, host.incarnation), process)
    }

    fn is_running(&self, (node, incarnation): ProcessId) -> bool {
        let host = &self.nodes[node];
        host.process.is_some() && host.incarnation == incarnation
    }

    fn has_appended(&self, process_id: ProcessId, height: Height) -> bool {
        let process = self.nodes[process_id.0]
            .process
            .as_ref()
            .filter(|_| self.is_running(process_id));
        process.is_some_and(|process| process.height() >= height)
    }

    /// Has a random client read from a random node.
    pub(super) fn client_read(&mut self) -> Result<(), Violation> {
        let (Some(client), node) = (self.random_idle_client(), self.random_node()) else {
            return Ok(());
        };
        if self.nodes[node].process.is_none() {
            return Ok(());
        }
        let max_age = [5, 50, 500][self.random.random_range(0..3)];
        let consistency = [
            Consistency::Linearizable,
            Consistency::Bounded(max_age),
            Consistency::Any,
        ][self.random.random_range(0..3)];
        match consistency {
            Consistency::Any => return self.send_read(client, node, consistency, CommandIndex(0)),
            Consistency::Bounded(max_age) if self.is_fresh_within(node, max_age) => {
                let read_floor = self
                    .clients
                    .read_floor_at(self.step_count.saturating_sub(max_age));
                return self.send_read(client, node, consistency, read_floor);
            }
            _ => {}
        }
        let read_floor = self.clients.read_floor;
        let Some(writer) = self.route(node) else {
            self.statistics.unavailable += 1;
            return Ok(());
        };
        if self.canary == Some(ClusterCanary::UnconfirmedRead) {
            return self.send_read(client, writer, Consistency::Linearizable, read_floor);
        }
        let revision = self
            .election
            .held_term(writer, self.step_count)
            .expect("the node believes that it is the leader");
        let (process_id, process) = self.process_of(writer);
        let last_height = process.height();
        // The next block may already be in flight.
        self.clients.pending[client] = Some(PendingRequest::Confirming {
            process_id,
            revision,
            confirming_height: Height(last_height.0 + 2),
            read_floor,
        });
        self.log_step(format!(
            "client {client} reads at node {writer} via {node}, no older than command {}",
            read_floor.0
        ));
        Ok(())
    }

    fn is_fresh_within(&self, node: usize, max_age: u64) -> bool {
        let process = self.nodes[node].process.as_ref();
        let as_of = process.and_then(|process| process.fresh_as_of);
        as_of.is_some_and(|as_of| self.step_count - as_of <= max_age)
    }

    fn send_read(
        &mut self,
        client: usize,
        node: usize,
        consistency: Consistency,
        read_floor: CommandIndex,
    ) -> Result<(), Violation> {
        let reads_snapshot = self.one_in(2);
        let ids: Vec<_> = (0..self.random.random_range(1..5))
            .map(|_| AccountId(self.random.random_range(1..14)))
            .collect();
        let (process_id, process) = self.process_of(node);
        let (read, pending) = if reads_snapshot {
            let (sender, receiver) = oneshot::channel();
            let pending = PendingRequest::State {
                process_id,
                read_floor,
                consistency,
                receiver,
            };
            (StateRead::Snapshot(sender), pending)
        } else {
            let (sender, receiver) = oneshot::channel();
            let selector = AccountSelector::Ids(ids.clone());
            let pending = PendingRequest::Accounts {
                selector,
                process_id,
                read_floor,
                consistency,
                receiver,
            };
            (StateRead::Accounts(ids, sender), pending)
        };
        ensure!(
            process.shared.inbox.enqueue_read(read).is_ok(),
            "a read was rejected"
        );
        self.clients.pending[client] = Some(pending);
        Ok(())
    }

    /// Collects every client's responses and checks them against the oracle.
    pub(super) fn poll_clients(&mut self) -> Result<(), Violation> {
        for client in 0..self.clients.pending.len() {
            let Some(pending) = self.clients.pending[client].take() else {
                continue;
            };
            let pending = self.poll_client(client, pending)?;
            if pending.is_some() {
                self.clients.pending[client] = pending;
            }
        }
        Ok(())
    }

    fn poll_client(
        &mut self,
        client: usize,
        pending: PendingRequest,
    ) -> Result<Option<PendingRequest>, Violation> {
        match pending {
            PendingRequest::Write {
                request_id,
                process_id,
                mut receiver,
            } => match receiver.try_recv() {
                Ok(response) => self.check_reply(request_id, response)?,
                Err(TryRecvError::Empty) if self.is_running(process_id) && !self.client_times_out() => {
                    return Ok(Some(PendingRequest::Write {
                        request_id,
                        process_id,
                        receiver,
                    }));
                }
                Err(_) => {
                    self.statistics.unknown += 1;
                    self.clients.retries[client] = self.oracle.sent.get(&request_id).cloned();
                }
            },
            PendingRequest::Confirming {
                process_id,
                confirming_height,
                read_floor,
                ..
            } if self.has_appended(process_id, confirming_height) => {
                self.statistics.confirmed_by_blocks += 1;
                self.send_read(client, process_id.0, Consistency::Linearizable, read_floor)?;
            }
            PendingRequest::Confirming { .. } => return Ok(Some(pending)),
            PendingRequest::Accounts {
                selector,
                process_id,
                read_floor,
                consistency,
                mut receiver,
            } => match receiver.try_recv() {
                Ok(found) => {
                    let index = check_accounts(&self.oracle, &selector, &found, read_floor);
                    let index = index.map_err(|violation| {
                        Violation(format!("{consistency:?} at node {}: {violation}", process_id.0))
                    })?;
                    self.record_read(consistency, index);
                }
                Err(TryRecvError::Empty) if self.is_running(process_id) => {
                    return Ok(Some(PendingRequest::Accounts {
                        selector,
                        process_id,
                        read_floor,
                        consistency,
                        receiver,
                    }));
                }
                Err(_) => {}
            },
            PendingRequest::State {
                process_id,
                read_floor,
                consistency,
                mut receiver,
            } => match receiver.try_recv() {
                Ok(state) => {
                    let checked = check_state(&self.oracle, &state, read_floor);
                    checked.map_err(|violation| {
                        Violation(format!("{consistency:?} at node {}: {violation}", process_id.0))
                    })?;
                    let index = self.oracle.block_summary(state.height).end_index;
                    self.record_read(consistency, index);
                }
                Err(TryRecvError::Empty) if self.is_running(process_id) => {
                    return Ok(Some(PendingRequest::State {
                        process_id,
                        read_floor,
                        consistency,
                        receiver,
                    }));
                }
                Err(_) => {}
            },
        }
        Ok(None)
    }

    fn client_times_out(&mut self) -> bool {
        self.one_in(400)
    }

    fn record_read(&mut self, consistency: Consistency, index: CommandIndex) {
        match consistency {
            Consistency::Linearizable => self.statistics.linearizable += 1,
            Consistency::Bounded(_) => self.statistics.bounded += 1,
            Consistency::Any => self.statistics.unbounded_reads += 1,
        }
        // A stale read gives no guarantee to later reads.
        if consistency == Consistency::Linearizable {
            self.clients.raise_read_floor(self.step_count, index);
        }
    }

    /// Completes the election check for a client's linearizable read. The check started after the read
    /// arrived.
    pub(super) fn confirm_read(&mut self, client: usize) -> Result<(), Violation> {
        let client = client % self.clients.pending.len();
        let Some(PendingRequest::Confirming {
            process_id,
            revision,
            read_floor,
            ..
        }) = self.clients.pending[client]
        else {
            return Ok(());
        };
        self.clients.pending[client] = None;
        if self.is_running(process_id) && self.election.confirms(process_id.0, revision) {
            return self.send_read(client, process_id.0, Consistency::Linearizable, read_floor);
        }
        self.statistics.unavailable += 1;
        Ok(())
    }

    fn check_reply(
        &mut self,
        request_id: u128,
        response: Result<Reply, SubmitError>,
    ) -> Result<(), Violation> {
        let reply = response
            .map_err(|error| Violation(format!("request {request_id} failed unexpectedly: {error}")))?;
        let (index, reply) = check_acknowledgement(&self.oracle, request_id, reply)?;
        self.statistics.acknowledged_events += reply.events();
        self.statistics.refused_by_controls += reply.refused_by_controls();
        self.clients.raise_read_floor(self.step_count, index);
        Ok(())
    }

    /// Completes all pending election checks, at the end of a schedule.
    pub(super) fn confirm_all_reads(&mut self) -> Result<(), Violation> {
        (0..self.clients.pending.len()).try_for_each(|client| self.confirm_read(client))
    }
}
