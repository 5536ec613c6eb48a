//! Finishes an interrupted append on the next primary, within the same term.
//!
//! Invariants: only the same bytes are sent again, under the same condition and finality rule. An append that cannot
//! be finished keeps its unknown outcome, whatever a later server said about it.

use super::{PostgresJournal, WritableServer, WriterSession};
use crate::PostgresError;
use crate::append::AppendCondition;
use crate::discovery::is_every_host_answering;
use crate::settings::require_settings;
use crate::tables::{BlockMarker, highest_visible_marker, read_block};
use journal::{BlockDecryptor, Head, Term};
use std::time::{Duration, Instant};

const RETRY_DELAY: Duration = Duration::from_millis(50);
/// The longest wait while all servers answer and none is the primary, as in a slow switchover. No other writer could append.
const SWITCHOVER_TIME_MAX: Duration = Duration::from_secs(30);
/// How often the servers are asked again during that wait.
const SWITCHOVER_CHECK_INTERVAL: Duration = Duration::from_secs(2);
/// How long a writer keeps its term after it finds that final blocks are gone. It may be their only witness, and this
/// covers the intervals at which its head reaches its disk, etcd and from there the other members.
const LOSS_REPORT_DELAY: Duration = Duration::from_millis(2_500);

/// An append that began on one primary and became final on its successor.
#[derive(Clone, Copy, Debug)]
pub struct Resumption {
    /// The last block that became final on the former primary.
    pub previous_head: Head,
    pub head: Head,
    /// When the block was first sent.
    pub sent_at: Instant,
}

impl PostgresJournal {
    /// Lets an append that loses its server wait for the next primary, until `timeout` after the block was sent. It waits
    /// longer while all servers answer and none is the primary.
    pub fn resume_appends_within(&mut self, timeout: Duration) {
        self.resume_timeout = Some(timeout);
    }

    /// Makes `block`, which is in the buffer, final on the next primary, and returns its replication wait. Otherwise
    /// fails with `cause`, the error that interrupted it.
    pub(super) fn resume(
        &mut self,
        block: Head,
        sent_at: Instant,
        cause: PostgresError,
    ) -> Result<Duration, PostgresError> {
        // A term begins on the server that its caller has checked, or not at all.
        let is_resumable = cause.is_outcome_unknown() && !cause.is_damage() && block.epoch == self.head.epoch;
        let Some(timeout) = self.resume_timeout.filter(|_| is_resumable) else {
            return Err(cause);
        };
        let former = self
            .session
            .take()
            .expect("the block was sent on a session")
            .server;
        let mut deadline = sent_at + timeout;
        while !self.abort.is_requested() {
            match self.finish_on_successor(&former, &block, deadline) {
                Ok(replication_wait) => {
                    let paused_ms = sent_at.elapsed().as_millis() as u64;
                    tracing::warn!(code = cause.code(), error = %cause, paused_ms, "an append resumed on the new primary");
                    // The block must be readable before the resumption is published.
                    self.reader.switch_server();
                    self.final_head.advance(BlockMarker::from_head(&block));
                    self.abort.record_resumption(Resumption {
                        previous_head: self.head,
                        head: block,
                        sent_at,
                    });
                    return Ok(replication_wait);
                }
                Err(PostgresError::NotPrimary { .. } | PostgresError::Connect { .. })
                    if Instant::now() >= deadline
                        && sent_at.elapsed() < SWITCHOVER_TIME_MAX
                        && is_every_host_answering(&self.options.connect) =>
                {
                    deadline = Instant::now() + SWITCHOVER_CHECK_INTERVAL;
                }
                Err(error)
                    if matches!(error, PostgresError::Superseded(_))
                        || error.is_damage()
                        || Instant::now() >= deadline =>
                {
                    tracing::info!(%error, "the append cannot resume");
                    break;
                }
                Err(_) => std::thread::sleep(RETRY_DELAY),
            }
        }
        Err(cause)
    }

    fn finish_on_successor(
        &mut self,
        former: &WritableServer,
        block: &Head,
        deadline: Instant,
    ) -> Result<Duration, PostgresError> {
        let mut options = self.options.clone();
        options.connect.hears_all_out = false;
        options.connect.primary_within_ms =
            deadline.saturating_duration_since(Instant::now()).as_millis() as u32;
        let mut session = WriterSession::open(&options, &self.abort)?;
        // On the same server, the interrupted statement may still be running.
        if !session.server.replaces(former) {
            return Err(PostgresError::Superseded(
                "the session ended without a change of primary",
            ));
        }
        let (shard, durability) = (options.shard, &options.durability);
        require_settings(&mut session.connection, durability)?;
        let highest = highest_visible_marker(&mut session.connection, shard)?;
        if highest.is_none_or(|marker| marker.height < self.head.height) {
            session
                .connection
                .pause("report lost blocks", LOSS_REPORT_DELAY)?;
            return Err(PostgresError::Superseded("the new primary lacks final blocks"));
        }
        let has_arrived = highest.is_some_and(|marker| marker.height >= block.height);
        if has_arrived {
            let mut decryptor = BlockDecryptor::new(self.keys.clone());
            if read_block(&mut session.connection, &mut decryptor, shard, block.height)?.hash != block.hash {
                return Err(PostgresError::Superseded(
                    "another block already exists at that height",
                ));
            }
        }
        let condition = AppendCondition {
            shard,
            previous_head: if has_arrived { block } else { &self.head },
            claimant: block.writer,
        };
        session.prepare_for_append(&options, condition.previous_head)?;
        let statements = session
            .statements
            .as_ref()
            .expect("the statements were just prepared");
        let term = Term {
            epoch: block.epoch,
            writer: block.writer,
        };
        let replication_wait = match has_arrived {
            true => statements.confirm(&mut session.connection, durability, &condition)?,
            false => statements.append(
                &mut session.connection,
                durability,
                &condition,
                term,
                &self.buffer,
            )?,
        };
        self.session = Some(session);
        Ok(replication_wait)
    }
}
