//! A fake PostgreSQL cluster: three servers with sessions, streaming replication and in-flight statements.
//!
//! A statement that was sent is executed whenever the server gets to it, even if the client has stopped
//! waiting. That is how a block can be committed late.

use super::wal::{Entry, LoggedBlock, Record, SERVERS, Server};
use journal::WriterId;
use ledger::Height;
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use std::collections::BTreeMap;

/// A connection to a server.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Session {
    /// The server's index.
    pub server: usize,
    incarnation: u64,
    id: u64,
}

/// A statement that writes.
#[derive(Clone, Debug)]
pub enum Statement {
    /// Claims a new epoch, higher than both the current claim and `highest_epoch`.
    Claim {
        /// The highest epoch that was seen.
        highest_epoch: u64,
        /// The writer of the new term.
        writer: WriterId,
    },
    /// The conditional append.
    Append {
        /// The row to insert.
        row: LoggedBlock,
        /// The epoch and writer that the previous row must have.
        previous_term: (u64, WriterId),
        /// The writer that must hold the claim.
        claimant: WriterId,
    },
}

/// The result of a statement.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum StatementResult {
    /// The claim succeeded with this epoch.
    Claimed(u64),
    /// The row was inserted.
    Inserted,
    /// The condition did not hold.
    ConditionFailed,
    /// Another row exists at that height.
    Conflict,
}

/// A server's response to a statement.
#[derive(Clone, Copy, Debug)]
pub struct StatementResponse {
    pub result: StatementResult,
    /// A notice of severity WARNING preceded it.
    pub has_warning: bool,
}

struct QueuedStatement {
    session: Session,
    statement_id: u64,
    statement: Statement,
}

pub struct Servers {
    /// Indexed by server number.
    pub all: [Server; SERVERS],
    /// Which nodes can reach which servers.
    pub node_links: Vec<[bool; SERVERS]>,
    /// Which standbys can reach which other servers.
    pub replication_links: [[bool; SERVERS]; SERVERS],
    /// Canary: rows are inserted without checking the append condition.
    pub is_unconditional: bool,
    queued: Vec<QueuedStatement>,
    responses: BTreeMap<u64, StatementResponse>,
    /// The result that each waiting commit will return.
    waiting_commits: BTreeMap<u64, StatementResult>,
    closed_sessions: Vec<u64>,
    last_id: u64,
    last_timeline: u32,
    random: StdRng,
}

impl Servers {
    /// Creates three servers, with the first as primary.
    pub fn new(seed: u64, nodes: usize) -> Self {
        let mut servers = Self {
            all: std::array::from_fn(|_| Server::new()),
            node_links: vec![[true; SERVERS]; nodes],
            replication_links: [[true; SERVERS]; SERVERS],
            is_unconditional: false,
            queued: Vec::new(),
            responses: BTreeMap::new(),
            waiting_commits: BTreeMap::new(),
            closed_sessions: Vec::new(),
            last_id: 1,
            last_timeline: 0,
            random: StdRng::seed_from_u64(seed),
        };
        servers.promote(0);
        for standby in &mut servers.all[1..] {
            standby.upstream = Some(0);
        }
        servers
    }

    fn next_id(&mut self) -> u64 {
        self.last_id += 1;
        self.last_id
    }

    /// Promotes a server to primary on a new timeline.
    pub fn promote(&mut self, server: usize) {
        self.last_timeline += 1;
        let entry = Entry {
            id: self.next_id(),
            timeline: self.last_timeline,
            record: Record::Promoted,
        };
        let promoted = &mut self.all[server];
        promoted.is_primary = true;
        promoted.upstream = None;
        promoted.reported_flush = [0; SERVERS];
        promoted.sync_standbys = (0..SERVERS).filter(|other| *other != server).collect();
        promoted.log.push(entry);
    }

    /// Connects to a random reachable server. If `needs_primary` is set, the server must claim to be a
    /// primary.
    pub fn connect(&mut self, node: usize, needs_primary: bool) -> Option<Session> {
        let eligible = |server: &usize| {
            let candidate = &self.all[*server];
            self.node_links[node][*server] && candidate.is_up && (candidate.is_primary || !needs_primary)
        };
        let eligible: Vec<usize> = (0..SERVERS).filter(eligible).collect();
        if eligible.is_empty() {
            return None;
        }
        let server = eligible[self.random.random_range(0..eligible.len())];
        Some(Session {
            server,
            incarnation: self.all[server].incarnation,
            id: self.next_id(),
        })
    }

    /// Whether a session is still alive.
    pub fn is_alive(&self, node: usize, session: Session) -> bool {
        let server = &self.all[session.server];
        server.is_up
            && server.incarnation == session.incarnation
            && self.node_links[node][session.server]
            && !self.closed_sessions.contains(&session.id)
    }

    /// Closes a session without cancelling its statement.
    pub fn close(&mut self, session: Session) {
        self.closed_sessions.push(session.id);
    }

    /// Sends a statement and returns its number.
    pub fn send(&mut self, session: Session, statement: Statement) -> u64 {
        let statement_id = self.next_id();
        self.queued.push(QueuedStatement {
            session,
            statement_id,
            statement,
        });
        statement_id
    }

    /// Takes the response to a statement, if there is one.
    pub fn take_response(&mut self, statement_id: u64) -> Option<StatementResponse> {
        self.responses.remove(&statement_id)
    }

    /// Executes a random queued statement. Returns a trace line.
    pub fn execute_random_statement(&mut self) -> Option<String> {
        if self.queued.is_empty() {
            return None;
        }
        let index = self.random.random_range(0..self.queued.len());
        let QueuedStatement {
            session, statement, ..
        } = &self.queued[index];
        let server = &self.all[session.server];
        if !server.is_up || server.incarnation != session.incarnation || !server.is_primary {
            let dropped = self.queued.remove(index);
            return Some(format!(
                "statement {} is lost with its session",
                dropped.statement_id
            ));
        }
        let is_locked = match statement {
            Statement::Claim { .. } => server.is_locked(None),
            Statement::Append { row, .. } => server.is_locked(Some(row.height)),
        };
        if is_locked {
            return None;
        }
        let QueuedStatement {
            session,
            statement_id,
            statement,
        } = self.queued.remove(index);
        let result = self.execute_statement(session.server, statement_id, statement);
        Some(format!(
            "server {} executes statement {statement_id}: {result:?}",
            session.server
        ))
    }

    fn execute_statement(
        &mut self,
        server: usize,
        statement_id: u64,
        statement: Statement,
    ) -> StatementResult {
        let id = self.next_id();
        let is_unconditional = self.is_unconditional;
        let target = &mut self.all[server];
        let (record, result) = match statement {
            Statement::Claim {
                highest_epoch,
                writer,
            } => {
                let epoch = target
                    .current_claim()
                    .map_or(0, |(epoch, _)| epoch)
                    .max(highest_epoch)
                    + 1;
                (Record::Claim { epoch, writer }, StatementResult::Claimed(epoch))
            }
            Statement::Append {
                row,
                previous_term,
                claimant,
            } if !is_unconditional => {
                let extends_chain = match row.height.0 {
                    1 => true,
                    height => target
                        .row(Height(height - 1))
                        .is_some_and(|previous| (previous.epoch, previous.writer) == previous_term),
                };
                let is_claimed = target
                    .current_claim()
                    .is_some_and(|(_, writer)| writer == claimant);
                if target.is_sync_disabled || !extends_chain || !is_claimed {
                    return self.respond(statement_id, StatementResult::ConditionFailed);
                }
                if target.row(row.height).is_some() {
                    return self.respond(statement_id, StatementResult::Conflict);
                }
                (Record::Block(row), StatementResult::Inserted)
            }
            Statement::Append { row, .. } => (Record::Block(row), StatementResult::Inserted),
        };
        let timeline = target.position().0;
        target.write(Entry { id, timeline, record }, statement_id);
        self.waiting_commits.insert(statement_id, result);
        self.respond_to_completed(server);
        result
    }

    fn respond(&mut self, statement_id: u64, result: StatementResult) -> StatementResult {
        let has_warning = false;
        self.responses
            .insert(statement_id, StatementResponse { result, has_warning });
        result
    }

    /// Responds to the commits that have completed.
    pub fn respond_to_completed(&mut self, server: usize) {
        for statement_id in self.all[server].take_completed() {
            if let Some(result) = self.waiting_commits.remove(&statement_id) {
                self.respond(statement_id, result);
            }
        }
    }

    /// Cancels a commit's wait for its standbys. The commit then reports success with a warning.
    pub fn cancel_sync_wait(&mut self, server: usize) -> bool {
        let nth = self.random.random_range(0..8);
        let Some(statement_id) = self.all[server].cancel_sync_wait(nth) else {
            return false;
        };
        if let Some(result) = self.waiting_commits.remove(&statement_id) {
            self.responses.insert(
                statement_id,
                StatementResponse {
                    result,
                    has_warning: true,
                },
            );
        }
        true
    }

    /// Has a standby receive the next record from its upstream. A diverged standby is rewound.
    pub fn receive_record(&mut self, standby: usize) -> Option<String> {
        let upstream = self.streaming_from(standby)?;
        let [standby_server, upstream_server] = self.pair_mut(standby, upstream);
        let common_len = standby_server.common_prefix_len(upstream_server);
        if common_len < standby_server.log.len() {
            // Rewind only against a primary, never against a standby.
            if !upstream_server.is_primary {
                return None;
            }
            let lost = standby_server.log.len() - common_len;
            standby_server.log.truncate(common_len);
            standby_server.end_sessions();
            return Some(format!(
                "server {standby} is rewound to follow {upstream}, losing {lost} records"
            ));
        }
        let next = upstream_server.log.get(common_len)?.clone();
        standby_server.log.push(next);
        Some(format!(
            "server {standby} receives record {common_len} from {upstream}"
        ))
    }

    /// Has a standby report its flush position to its upstream.
    pub fn report_flush(&mut self, standby: usize) -> Option<String> {
        let upstream = self.streaming_from(standby)?;
        let [standby_server, upstream_server] = self.pair_mut(standby, upstream);
        if !standby_server.is_prefix_of(upstream_server)
            || upstream_server.reported_flush[standby] == standby_server.log.len()
        {
            return None;
        }
        upstream_server.reported_flush[standby] = standby_server.log.len();
        let length = standby_server.log.len();
        self.respond_to_completed(upstream);
        Some(format!("server {standby} reports {length} to {upstream}"))
    }

    fn streaming_from(&self, standby: usize) -> Option<usize> {
        let server = &self.all[standby];
        let upstream = server.upstream.filter(|_| server.is_up && !server.is_primary)?;
        (self.all[upstream].is_up && self.replication_links[standby][upstream]).then_some(upstream)
    }

    fn pair_mut(&mut self, standby: usize, upstream: usize) -> [&mut Server; 2] {
        self.all
            .get_disjoint_mut([standby, upstream])
            .expect("no server streams from itself")
    }

    /// Whether a standby streams from this upstream only.
    pub fn follows(&self, standby: usize, upstream: usize) -> bool {
        self.streaming_from(standby) == Some(upstream) && self.all[standby].is_prefix_of(&self.all[upstream])
    }

    /// Kills a server's process.
    pub fn kill(&mut self, server: usize) {
        let killed = &mut self.all[server];
        killed.is_up = false;
        killed.end_sessions();
    }

    /// Demotes a primary to a standby of `upstream`.
    pub fn demote(&mut self, server: usize, upstream: usize) {
        let demoted = &mut self.all[server];
        demoted.is_primary = false;
        demoted.upstream = Some(upstream);
        demoted.end_sessions();
    }
}
