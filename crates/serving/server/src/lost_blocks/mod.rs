//! Keeps a node from leading on a journal that has lost its last blocks, until the loss has taken the
//! [path for lost history](backup::lost_history).
//!
//! The node's disk, etcd and the archive each know a recent head. A journal that lacks the newest of them must have
//! recorded a gap since.

mod accept;
mod forced_failover;
mod known_heads;

pub use accept::ShortenedJournal;
pub(crate) use known_heads::{HeadFileTask, KnownHeads};

use crate::config::ClusterConfig;
use anyhow::{Result, bail};
use backup::lost_history::{VisibleBlocks, last_block_where};
use backup::settings::BackupSettings;
use controls_state::recovery::RecoveryAction;
use journal::{BlockReader, Command, Journal as _, WriterId};
use journal_postgres::PostgresJournal;
use known_heads::KnownHead;
use ledger::Height;
use node::{Node, SystemClock};
use regions::{Failover, FailoverKind, Record};
use std::sync::{Mutex, PoisonError};

/// Whether the journal records lost history after a block.
fn has_gap_after(journal: &dyn BlockReader, height: Height) -> Result<bool> {
    for block in journal.scan(Height(height.0 + 1)) {
        let is_gap = |entry: &journal::Entry| {
            matches!(
                entry.command.recovery_action(),
                Some(RecoveryAction::RecordGap(_) | RecoveryAction::AwaitGap(_))
            )
        };
        if block?.entries.iter().any(is_gap) {
            return Ok(true);
        }
    }
    Ok(false)
}

/// The last block that does more than begin a term. An interrupted carry-over leaves only such blocks.
fn last_block_with_content(journal: &dyn BlockReader) -> Result<Height> {
    let mut height = journal.head();
    while height > Height(1)
        && journal
            .read(height)?
            .entries
            .iter()
            .all(|it| it.command == Command::BeginEpoch)
    {
        height.0 -= 1;
    }
    Ok(height)
}

/// Whether the journal has lost this head, and nobody has accepted that.
fn has_lost(journal: &dyn BlockReader, known: &KnownHead) -> Result<bool> {
    if journal.head() == Height(0) {
        return Ok(true);
    }
    if journal.contains_final_block(known.height(), known.hash())?
        || archive::ledger_name(journal)? != known.ledger
    {
        return Ok(false);
    }
    let before_loss = last_block_where(journal, |block| block.timestamp.0 <= known.time)?;
    Ok(!has_gap_after(journal, before_loss)? && !has_discarded_future(journal, known)?)
}

/// Whether the head was written with a wrong clock, and a restore has returned to the true time.
fn has_discarded_future(journal: &dyn BlockReader, known: &KnownHead) -> Result<bool> {
    if !known.is_in_future() {
        return Ok(false);
    }
    let covers = |entry: &journal::Entry| matches!(entry.command.recovery_action(), Some(RecoveryAction::RecordGap(gap)) if gap.known_until >= known.time);
    for block in journal.scan(Height(1)) {
        if block?.entries.iter().any(covers) {
            return Ok(true);
        }
    }
    Ok(false)
}

/// Fails if the journal has lost the head.
pub(crate) fn require_complete(journal: &dyn BlockReader, known: Option<KnownHead>) -> Result<()> {
    match describe_loss(journal, known)? {
        Some(loss) => bail!(loss),
        None => Ok(()),
    }
}

fn describe_loss(journal: &dyn BlockReader, known: Option<KnownHead>) -> Result<Option<String>> {
    Ok(match known {
        Some(known) if has_lost(journal, &known)? => Some(format!(
            "NOD-0028: the journal has lost acknowledged blocks: it ends at block {}, but {} knows block {}. Put the complete \
             journal back, restore the ledger, or, without shards, run `shanraq node journal accept-loss`",
            journal.head(),
            known.source,
            known.height()
        )),
        _ => None,
    })
}

/// A loss that kept this member from leading.
pub(crate) struct Refusal {
    message: String,
    /// The node's epoch at that time. A later term has ended the loss.
    epoch: u64,
}

/// Begins the empty term by which a restore pairs the shards' timelines, unless the journal has it.
fn mark_failover(journal: &mut PostgresJournal, failover: &Failover) -> Result<()> {
    let writer = WriterId::of_failover(failover.decided_ns);
    let blocks = VisibleBlocks::new(journal.postgres_reader())?;
    let surviving = last_block_where(&blocks, |block| block.epoch <= failover.previous_epoch)?;
    for block in blocks.scan(Height(surviving.0 + 1)) {
        if block?.writer == writer {
            return Ok(());
        }
    }
    journal.begin_term(writer, SystemClock::wall_clock_now())?;
    Ok(())
}

/// The checks of a cluster member before each term.
pub(crate) struct Guard {
    pub heads: KnownHeads,
    pub backup: Option<BackupSettings>,
    pub cluster: ClusterConfig,
    pub refusal: Mutex<Option<Refusal>>,
}

impl Guard {
    fn record_refusal(&self, node: &Node, loss: &str) {
        let refusal = Refusal {
            message: loss.to_owned(),
            epoch: node.last_received_head().epoch,
        };
        let previous = self
            .refusal
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
            .replace(refusal);
        if previous.is_none_or(|it| it.message != loss) {
            tracing::error!(code = "NOD-0028", error = loss, "writes are refused");
        }
    }

    fn check(&self, node: &Node, journal: &mut PostgresJournal, record: Option<&Record>) -> Result<()> {
        let failover = record.and_then(|it| it.failovers.last());
        self.heads.observe(node);
        // When all hosts start together, a node can be elected before it has read the head in etcd.
        self.heads.ask_etcd_once(&self.cluster)?;
        // A region failover accounts for its own loss. The old home may have committed blocks even after the decision.
        let known = self
            .heads
            .newest()
            .filter(|head| failover.is_none_or(|it| head.epoch > it.previous_epoch));
        let reader = journal.postgres_reader();
        if let Some(known) = known
            && !(known.height() <= reader.visible_height()?
                && reader.contains_final_block(known.height(), known.hash())?)
            && let Some(loss) = describe_loss(&VisibleBlocks::new(reader)?, Some(known))?
        {
            self.record_refusal(node, &loss);
            bail!(loss);
        }
        let Some(failover) = record.and_then(Record::unvalidated_failover) else {
            return Ok(());
        };
        if failover.shards.len() > 1 && failover.kind != FailoverKind::Switchover {
            mark_failover(journal, failover)?;
        }
        // An added shard moves no money before it has received the restrictions from shard 0.
        if failover.kind == FailoverKind::Forced && node.shard() == node::ShardId::FIRST {
            forced_failover::carry_over(node, journal, failover, self.backup.as_ref())?;
        }
        Ok(())
    }
}

impl member::TermGuard for Guard {
    fn refusal(&self, node: &Node) -> Option<String> {
        let epoch = node.last_received_head().epoch;
        let refusal = self.refusal.lock().unwrap_or_else(PoisonError::into_inner);
        refusal
            .as_ref()
            .filter(|it| it.epoch == epoch)
            .map(|it| it.message.clone())
    }

    fn prepare(
        &self,
        node: &Node,
        journal: &mut PostgresJournal,
        record: Option<&Record>,
    ) -> Result<(), Box<dyn std::error::Error>> {
        self.check(node, journal, record)
            .map_err(|error| format!("{error:#}").into())
    }
}
