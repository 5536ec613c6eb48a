//! Accepts the loss of a journal's last blocks in place, while no node runs.

use super::known_heads::{KnownHead, KnownHeads};
use super::{has_lost, last_block_with_content};
use crate::config::Config;
use anyhow::{Context, Result, bail, ensure};
use archive::Chain;
use backup::copying::Cut;
use backup::lost_history::{
    Governance, ListSource, Loss, Plan, VisibleBlocks, archived_continuation, read_timelines,
};
use backup::restore_target::{lock_directory, open_local, read_keys};
use controls_state::recovery::GapCause;
use journal::{BlockReader, Journal};
use journal_postgres::PostgresJournal;
use ledger::{Height, TimestampNs};
use std::sync::Arc;
use storage::{DirectoryLock, KeyRing};

/// A journal that has lost blocks, with what the archive knows of them.
pub struct ShortenedJournal {
    pub keys: KeyRing,
    pub loss: Loss,
    /// The journal's last block.
    pub surviving: Height,
    journal: Box<dyn Journal>,
    governance: Governance,
    archived: Option<(Chain, Cut)>,
    lost_head: KnownHead,
    _lock: DirectoryLock,
}

impl ShortenedJournal {
    /// Opens the journal of a stopped node. It fails unless some source knows a block that the journal lacks.
    pub fn open(config: &Config, reads_archive: bool) -> Result<Self> {
        let keys = read_keys(&node::DataLayout::new(&config.node_options()).key_file)?;
        let lock = lock_directory(&config.node.directory).context("stop all nodes first")?;
        let heads = KnownHeads::load(config)?;
        let (blocks, journal): (Arc<dyn BlockReader>, Box<dyn Journal>) = match config.postgres_options()? {
            Some(options) => {
                let journal = PostgresJournal::open(options, keys.clone())?;
                (
                    Arc::new(VisibleBlocks::new(journal.postgres_reader())?),
                    Box::new(journal),
                )
            }
            None => {
                let journal = open_local(&config.node.directory, &keys)?;
                (journal.reader(), Box::new(journal))
            }
        };
        let surviving = blocks.head();
        ensure!(
            surviving > Height(0),
            "the journal is empty; use `shanraq backup restore`"
        );
        let last_content = last_block_with_content(&*blocks)?;
        let governance = Governance::read(&*blocks, last_content)?;
        ensure!(
            governance.added_shards == 0 && blocks.read(surviving)?.shard.0 == 0,
            "one shard cannot go back alone, because others have booked its transfers; restore all with `shanraq backup restore`"
        );
        let mut archived = None;
        if let Some(backup) = config.backup_settings()?.filter(|_| reads_archive) {
            let find =
                || archived_continuation(Arc::new(backup.open_store()?), &keys, &*blocks, last_content);
            archived = find().context("cannot read the archive; see --without-archive")?;
        }
        let mut loss = Loss {
            cause: GapCause::ShortenedJournal,
            tails: Vec::new(),
            leave_out: Vec::new(),
            has_list: false,
        };
        if let Some((chain, cut)) = &archived {
            heads.add(
                chain
                    .extent()
                    .last_readable
                    .map(|head| KnownHead::new(&chain.timeline().ledger, head, "the archive")),
            );
            loss.tails = read_timelines(chain, cut, &keys, Some(&governance))?;
        }
        match heads.newest() {
            Some(lost_head) if has_lost(&*blocks, &lost_head)? => Ok(Self {
                keys,
                loss,
                surviving,
                journal,
                governance,
                archived,
                lost_head,
                _lock: lock,
            }),
            _ => bail!("the journal has every block that this node knows of, so there is no loss to accept"),
        }
    }

    /// Plans the carry-over of [`Self::loss`].
    pub fn plan(&self) -> Result<Plan> {
        let mut plan = self.loss.plan(self.governance.clone(), &self.keys)?;
        plan.postdate(TimestampNs(self.lost_head.time));
        let readable = self
            .archived
            .as_ref()
            .map_or(self.surviving, |(chain, _)| chain.head());
        if readable < self.lost_head.height() {
            plan.warnings.push(format!(
                "no copy of the blocks after {readable} was read, so their payments and restrictions are lost"
            ));
        }
        Ok(plan)
    }

    /// The archive's copy of the lost blocks, if there is one.
    pub fn list_source(&self) -> Option<ListSource<'_>> {
        self.archived.as_ref().map(|(chain, cut)| (chain as _, *cut))
    }

    /// Journals the plan. The next writer starts a new timeline in the archive.
    pub fn accept(mut self, plan: &Plan) -> Result<()> {
        plan.append_to(&mut *self.journal)
    }
}
