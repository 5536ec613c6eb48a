//! The ledger node: sequencer, group commit, recovery, snapshots, reads.
//!
//! The node orders commands and decides when a response may be sent. It must not depend on wire formats.
//!
//! # File map
//!
//! - The public handle: `node.rs`. Its messages: `messages.rs`. Option defaults: `options.rs`.
//! - Ordering: `sequencer.rs`. Group commit: `committer.rs`.
//! - Admission to the queue: `inbox.rs`. Backpressure: `limits.rs`. Fair queuing: `shares.rs`.
//! - Scheduled transfers and expiries: `sequencer/due_work.rs`. Proposals: `sequencer/approvals.rs`.
//! - What is stored together with new accounts: `account_parts.rs`.
//! - Idempotency keys: `idempotency.rs`. Encrypting metadata: `metadata.rs`. Clock jumps: `clock.rs`.
//! - Recovery: `recovery.rs`. Snapshots: `snapshots.rs`. When one is due: `snapshots/policy.rs`.
//! - Following a writer: `follower.rs`. Verifying a journal: `verify.rs`.
//! - Reads: `node/queries.rs`. Indexing: `indexer.rs`. The trial balance: `trial_balance.rs`.
//! - Health checks: `health.rs`. Kinds of problem: `problems/kinds.rs`. Metrics: `metrics.rs`.
//! - The I/O of shards, such as routing writes and merging reads: `node/sharding/`.
//! - Holding responses for the partner region: `release_gate.rs`.

mod account_parts;
mod background;
mod booking_metrics;
mod checkpoint;
mod clock;
mod clock_agreement;
mod clock_doubt;
mod cluster;
mod coalescing;
mod committer;
mod error;
mod follower;
mod health;
mod holds;
mod idempotency;
mod import_locks;
mod inbox;
mod indexer;
mod journal_loss;
mod kernel_clock;
mod lent_ledger;
mod limits;
mod messages;
mod metadata;
mod metrics;
mod node;
mod options;
mod outbox;
mod outcome_pool;
mod preconditions;
mod priority;
pub mod problems;
mod query_threads;
mod reads;
mod rebuild;
mod recent;
mod recovery;
mod release_gate;
pub mod replay;
mod reply;
mod scratch_file;
mod sequencer;
mod sequencing;
mod shadow_balances;
mod shared;
mod shares;
mod snapshots;
mod staged_checkpoint;
mod state_size;
mod threads;
mod throttle;
mod trial_balance;
mod verify;

pub use account_keys::ACCOUNTS_MAX as ACCOUNTS_PER_TEXT_MAX;
pub use account_parts::AccountParts;
pub use checkpoint::Checkpoint;
pub use clock::{CLOCK_GAP_MAX, Clock, SystemClock};
pub use clock_agreement::{
    AHEAD_MAX, ClockOffset, ClockReadings, ClockReference, ClockVerdict, check_clocks, lag_behind_majority,
};
pub use cluster::{ClusterView, MemberAddress, WriterLocation};
pub use error::{NodeError, STEPPED_DOWN_EXIT_CODE};
pub use idempotency::{
    claim_command, claim_extensions, claim_in, fails_validation, is_marker_command, marker_command,
    markers_in,
};
pub use import_locks::LockRequest;
pub use limits::BackpressureLimits;
pub use messages::*;
pub use metadata::{MetadataCipher, PlainText, Withheld};
pub use node::sharding::{
    CLIENT_CACHE_WAIT, CallKind, ClosingTotals, GrowthError, Relations, ShardStatus, ShardTransport,
    TransportError, WriterGate, WriterHealth, WriterHeights, fuzz_shard_call, page_end,
};
pub use node::{AccountFilter, ChangeFeed, Node, StoredText, TextCensus};
pub use node::{TextInventory, UnbookedState, UnbookedText};
pub use options::NodeOptions;
pub use preconditions::{Preconditions, Proposer, Screened, first_to_pay, increases};
pub use priority::{Priority, run_at_low_priority};
pub use query_threads::{read_audit_trail, run_job, run_query};
pub use reads::{AccountRange, LedgerView};
pub use recent::EncryptedFeed;
pub use recovery::{DataLayout, RecoverySource};
pub use release_gate::ReleaseGate;
pub use reply::{BlockTimes, PendingReply, WriteTimes};
pub use shadow_balances::ShadowBalances;
pub use shards::{Placement, ShardId};
pub use shares::Share;
pub use staged_checkpoint::{CheckpointSource, StagedCheckpoint, StagedSnapshot};
pub use threads::LostTermCallback;
pub use trial_balance::{BalanceCheck, add_balances};
pub use verify::{IncrementalVerification, VerifyReport, VerifyStage, verify, verify_with_storage};

/// The node's components, exposed for the simulator, which schedules them itself on a simulated disk and
/// clock. All other callers use [`Node`].
pub mod parts {
    pub use crate::background::{BackgroundJob, BackgroundQueues, BackgroundWorker, DiskMonitor};
    pub use crate::committer::publish_durable_block;
    pub use crate::follower::{Follower, FollowerStep};
    pub use crate::inbox::{Promotion, StorageArea};
    pub use crate::indexer::{IndexerLoop, IndexerMessage};
    pub use crate::reads::{DeferredReply, FoundAccount, LedgerView, StateRead};
    pub use crate::rebuild::run_flushes;
    pub use crate::recovery::{
        OpenJournal, ReadMode, Recovered, apply_block, discard_damaged_index, recover,
    };
    pub use crate::sequencer::{Batch, Sequencer};
    pub use crate::sequencing::{SequencerLoop, SequencerStep};
    pub use crate::shared::SharedState;
    pub use crate::snapshots::SnapshotMark;
}

/// `restore --test` leaves this file in the data directory. Such a ledger sends nothing outside.
pub const TEST_RESTORE_MARKER: &str = "test-restore";
