//! Offline verification of a data directory.
//!
//! It walks every journal block (checksums, hashes, chain), replays the blocks into a scratch ledger and
//! history index, and compares the results with the recorded ones. It also recomputes balances from the rows
//! alone, checks the invariants, and finally compares the directory's index with the scratch index row by
//! row.
//!
//! After an interruption, the next run checks every block again, but resumes the replay from a snapshot in the scratch
//! directory. Such a snapshot is taken only while everything before it has verified.

mod incremental;

pub use incremental::IncrementalVerification;

use crate::background::BackgroundWorker;
use crate::rebuild::Rebuild;
use crate::recovery::{DataLayout, apply_block};
use crate::shadow_balances::ShadowBalances;
use crate::snapshots::{self, SnapshotMark, SnapshotPosition};
use crate::{NodeError, NodeOptions};
use history::{Filter, Order, Reader, Writer};
use journal::{Block, ShardId};
use ledger::{EVENTS_PER_REQUEST_MAX, Height, Outcome, RowNumber};
use state::State;
use std::ops::ControlFlow;
use std::path::Path;
use std::sync::Arc;
use storage::{FileSystem, KeyRing, Storage};

/// The most problems to list. Further ones are only counted.
const LISTED_PROBLEMS_MAX: usize = 100;
const OTHER_JOURNAL: &str = "the interrupted verification replayed another journal";

/// What verification found.
#[derive(Clone, Debug, Default)]
pub struct VerifyReport {
    /// The height of the last block in the chain.
    pub height: Height,
    pub hash: [u8; 32],
    /// The number of valid blocks.
    pub blocks: u64,
    /// The number of those that an interrupted verification had already replayed.
    pub resumed_blocks: u64,
    pub events: u64,
    /// Accounts after the replay.
    pub accounts: u64,
    /// Rows of history after the replay.
    pub rows: u64,
    /// Rows of the directory's own index that were compared.
    pub index_rows: u64,
    /// Bytes of all segments.
    pub journal_bytes: u64,
    /// The size of an incomplete, unacknowledged write at the end of the journal. This is not a problem.
    pub torn_bytes: u64,
    /// The first hundred problems; empty if verification passed.
    pub problems: Vec<String>,
    /// The total number of problems.
    pub problem_count: u64,
    /// The state of the cross-shard protocol after the replay, if the ledger has shards.
    pub shards: Option<shards::Shards>,
}

impl VerifyReport {
    /// Whether verification found no problems.
    #[must_use]
    pub fn is_ok(&self) -> bool {
        self.problem_count == 0
    }

    /// Counts a problem, and lists it if there is room.
    pub fn add_problem(&mut self, problem: String) {
        self.problem_count += 1;
        if self.problems.len() < LISTED_PROBLEMS_MAX {
            self.problems.push(problem);
        }
    }
}

/// The current stage, for a progress bar.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum VerifyStage {
    /// Walking and replaying; counted in bytes of segments.
    Replay,
    /// Comparing the index; counted in rows.
    Index,
}

/// Verifies a data directory. `progress` receives the stage, the amount done and the total.
///
/// # Errors
/// [`NodeError`] if verification cannot run, for example because a node has the directory open. Problems with
/// the data are listed in the report.
pub fn verify(
    options: &NodeOptions,
    progress: impl FnMut(VerifyStage, u64, u64),
) -> Result<VerifyReport, NodeError> {
    verify_with_storage(&(Arc::new(FileSystem) as Arc<dyn Storage>), options, progress)
}

/// Like [`verify`], with a custom storage backend.
///
/// # Errors
/// As [`verify`].
pub fn verify_with_storage(
    storage: &Arc<dyn Storage>,
    options: &NodeOptions,
    mut progress: impl FnMut(VerifyStage, u64, u64),
) -> Result<VerifyReport, NodeError> {
    let layout = DataLayout::new(options);
    if !storage
        .exists(&layout.journal)
        .map_err(|source| file_error(&layout.journal, source))?
    {
        let source = std::io::ErrorKind::NotFound.into();
        return Err(NodeError::File {
            path: layout.journal,
            source,
        });
    }
    let _lock = crate::node::checked_lock(
        &options.directory,
        storage::DirectoryLock::acquire_for_reading(&options.directory),
    )?;
    let keys = KeyRing::read_file(&**storage, &layout.key_file)?;
    let scratch_directory = options
        .scratch_directory
        .clone()
        .unwrap_or_else(|| options.directory.join("verify.tmp"));
    let source = match options.scratch_directory {
        Some(_) => Arc::new(storage::ReadOnlyFileSystem),
        None => storage.clone(),
    };
    let was_interrupted = scratch_directory.exists();
    let mut attempt = || {
        let verification = Verification::new(storage, options, &scratch_directory, &keys)?;
        verification.run(&source, &layout, (&keys, ShardId(options.shard)), &mut progress)
    };
    let mut result = attempt();
    if was_interrupted && !result.as_ref().is_ok_and(VerifyReport::is_ok) {
        // The scratch files may be damaged, or belong to another journal.
        remove_directory(&scratch_directory)?;
        result = attempt();
    }
    remove_directory(&scratch_directory)?;
    result
}

struct Verification {
    state: State,
    resumed_at: Option<SnapshotPosition>,
    scratch: Rebuild,
    scratch_reader: Reader,
    shadow_balances: ShadowBalances,
    outcomes: Vec<Outcome>,
    report: VerifyReport,
}

impl Verification {
    fn new(
        storage: &Arc<dyn Storage>,
        options: &NodeOptions,
        scratch_directory: &Path,
        keys: &KeyRing,
    ) -> Result<Self, NodeError> {
        // With a key of its own, the scratch directory cannot accept a node's unverified snapshot.
        let keys = KeyRing::new(keys.current().derive(b"verify"));
        let (writer, reader) = Writer::open(
            storage.clone(),
            scratch_directory,
            &keys,
            history::Options::default(),
        )?;
        let seed = crate::node::random_u64();
        let is_indexed = |position: SnapshotPosition| position.is_within(writer.durable_position());
        let (resumed_at, state) =
            snapshots::load_newest(&**storage, scratch_directory, &keys, seed, is_indexed)?.unzip();
        let mut state = state.unwrap_or_else(|| State::with_hash_seed(seed));
        let start = SnapshotMark::of(&state, resumed_at.map_or(Height(0), |position| position.height));
        let worker = BackgroundWorker {
            storage: storage.clone(),
            snapshot_directory: scratch_directory.to_owned(),
            keys,
        };
        Ok(Self {
            shadow_balances: ShadowBalances::from_snapshot(&state.ledger_mut().snapshot()),
            state,
            resumed_at,
            scratch: Rebuild::new(writer, worker, options, start),
            scratch_reader: reader,
            outcomes: Vec::new(),
            report: VerifyReport::default(),
        })
    }

    fn run(
        mut self,
        storage: &Arc<dyn Storage>,
        layout: &DataLayout,
        (keys, shard): (&KeyRing, ShardId),
        progress: &mut impl FnMut(VerifyStage, u64, u64),
    ) -> Result<VerifyReport, NodeError> {
        let total_bytes = segment_bytes(&**storage, &layout.journal)?;
        let (mut bytes_read, mut fatal_error) = (0, None);
        let summary = journal::walk(&**storage, &layout.journal, keys, shard, &mut |block_report| {
            bytes_read += block_report.disk_bytes;
            progress(VerifyStage::Replay, bytes_read, total_bytes);
            if let Some(problem) = block_report.problem {
                self.report.add_problem(problem.to_string());
            }
            // After the first problem the state is unknown, so the walk continues but the replay stops.
            if let (Some(block), true) = (block_report.block, self.report.is_ok())
                && let Err(error) = self.replay_block(block)
            {
                fatal_error = Some(error);
                return ControlFlow::Break(());
            }
            ControlFlow::Continue(())
        })?;
        if let Some(fatal_error) = fatal_error {
            return Err(fatal_error);
        }
        self.report.height = summary.head.height;
        self.report.hash = summary.head.hash.0;
        self.report.blocks = summary.blocks;
        self.report.events = summary.events;
        self.report.journal_bytes = summary.disk_bytes;
        self.report.torn_bytes = summary.torn_tail.map_or(0, |torn| torn.bytes);
        self.report.accounts = u64::from(self.state.ledger().accounts_len());
        self.report.rows = self.state.ledger().rows().0;
        if self.report.is_ok() && self.scratch_reader.published_position().height > summary.head.height {
            self.report.add_problem(OTHER_JOURNAL.to_owned());
        }
        if self.report.is_ok() {
            self.report.shards = self.state.shards().cloned();
            self.check_totals();
            self.check_index(storage, layout, keys, progress)?;
        }
        Ok(self.report)
    }

    fn replay_block(&mut self, block: &Block) -> Result<(), NodeError> {
        if let Some(resumed_at) = self.resumed_at.filter(|position| block.height <= position.height) {
            if block.height == resumed_at.height && block.hash.0 != resumed_at.hash {
                self.report.add_problem(OTHER_JOURNAL.to_owned());
            }
            self.report.resumed_blocks += 1;
            return Ok(());
        }
        match apply_block(&mut self.state, &self.scratch_reader, block, &mut self.outcomes) {
            Err(error @ (NodeError::ReplayDiffers { .. } | NodeError::UnknownRules { .. })) => {
                self.report.add_problem(error.to_string());
                return Ok(());
            }
            other => other?,
        }
        for outcome in &self.outcomes {
            let account_results = outcome
                .new_accounts
                .iter()
                .map(|account| self.shadow_balances.add_account(account.timestamp));
            let mismatch = account_results.collect::<Result<Vec<()>, String>>().err();
            let mismatch = mismatch.or_else(|| {
                outcome
                    .rows
                    .iter()
                    .find_map(|row| self.shadow_balances.apply_row(row).err())
            });
            if let Some(mismatch) = mismatch {
                self.report
                    .add_problem(format!("block {}: {mismatch}", block.height));
            }
        }
        self.scratch.index_block(block, &self.outcomes)?;
        if self.report.is_ok() && self.scratch.is_snapshot_due(&self.state, block.height) {
            self.check_totals();
            if self.report.is_ok() {
                self.scratch.save(&mut self.state, block)?;
            }
        }
        self.state
            .ledger_mut()
            .forget_archived(self.scratch_reader.archived_below());
        Ok(())
    }

    fn check_totals(&mut self) {
        let ledger = self.state.ledger();
        for violation in self.state.violations() {
            self.report.add_problem(violation.to_string());
        }
        for number in 0..ledger.accounts_len() {
            let account = ledger.account_at(ledger::AccountNumber(number));
            if self.shadow_balances.balances(ledger::AccountNumber(number)) != Some(&account.balances) {
                self.report.add_problem(format!(
                    "account {}: its totals are not the sum of its entries",
                    account.id
                ));
            }
        }
    }

    /// Compares the directory's index, up to its last row, with the scratch index.
    fn check_index(
        &mut self,
        storage: &Arc<dyn Storage>,
        layout: &DataLayout,
        keys: &KeyRing,
        progress: &mut impl FnMut(VerifyStage, u64, u64),
    ) -> Result<(), NodeError> {
        let opened = Writer::open(
            storage.clone(),
            &layout.history,
            keys,
            history::Options::default(),
        );
        let (writer, index) = match opened {
            Ok(opened) => opened,
            Err(error) if error.needs_rebuild() => {
                self.report.add_problem(format!(
                    "the history index will be rebuilt at the next start: {error}"
                ));
                return Ok(());
            }
            Err(error) => return Err(error.into()),
        };
        let total_rows = writer.durable_position().next_row.0;
        let mut filter = Filter {
            limit: EVENTS_PER_REQUEST_MAX as u32,
            order: Order::OldestFirst,
            ..Filter::default()
        };
        loop {
            let actual = match index.query_transfers(&filter) {
                Ok(found) => found,
                Err(error) if error.needs_rebuild() => {
                    self.report
                        .add_problem(format!("the history index must be rebuilt: {error}"));
                    return Ok(());
                }
                Err(error) => return Err(error.into()),
            };
            let expected = self.scratch_reader.query_transfers(&filter)?;
            let compared_rows = actual.items.len();
            if actual.items[..] != expected.items[..compared_rows.min(expected.items.len())] {
                self.report.add_problem(
                    "the history index differs from the journal; delete it to have it rebuilt".to_owned(),
                );
                return Ok(());
            }
            self.report.index_rows += compared_rows as u64;
            let Some(last) = actual.items.last().filter(|_| actual.has_more) else {
                break;
            };
            filter.after = Some(RowNumber(last.number.0));
            progress(VerifyStage::Index, last.number.0, total_rows);
        }
        Ok(())
    }
}

fn segment_bytes(storage: &dyn Storage, directory: &Path) -> Result<u64, NodeError> {
    let names = storage
        .list(directory)
        .map_err(|source| file_error(directory, source))?;
    let file_length = |name: &String| {
        let path = directory.join(name);
        storage
            .open(&path)
            .and_then(|file| file.length())
            .map_err(|source| file_error(&path, source))
    };
    names
        .iter()
        .filter(|name| name.ends_with(".segment"))
        .map(file_length)
        .sum()
}

fn remove_directory(directory: &Path) -> Result<(), NodeError> {
    match std::fs::remove_dir_all(directory) {
        Err(source) if source.kind() != std::io::ErrorKind::NotFound => Err(file_error(directory, source)),
        _ => Ok(()),
    }
}

fn file_error(path: &Path, source: std::io::Error) -> NodeError {
    NodeError::File {
        path: path.to_owned(),
        source,
    }
}
