//! A node's audit trail: it records requests, keeps the transparency log over all blocks, answers searches and
//! requests for proofs, and detects intrusions.
//!
//! No commit ever waits for this crate. It does not authorize its callers, and starts no threads that outlive a
//! call: the API server calls [`Trail::sync_records`] and [`Trail::maintain`] periodically. Unless a method says
//! otherwise, it blocks.
//!
//! # File map
//!
//! - Recording: `recorder.rs`, `spool.rs`. Searching: `search.rs`.
//! - The log and its checkpoints: `log.rs`. Proofs: `proofs.rs`. Witnesses: `witness.rs`.
//! - Intrusion rules and thresholds: `detection/rules.rs`. What they suspend: `detection/suspension.rs`.

mod batches;
mod detection;
mod facts;
mod intents;
mod log;
mod offline;
mod proofs;
mod recorder;
mod search;
mod spool;
mod store;
mod witness;

pub use batches::{name_unbooked, transfer_ids};
pub use detection::is_read;
pub use intents::IntentGuard;
pub use log::LogStatus;
pub use offline::{DirectoryDropbox, Dropbox, OfflineCommand, OfflineLog};
pub use search::{FoundRecord, SearchCursor, SearchPage, SearchQuery};
pub use spool::Batch;
pub use witness::check_witness;

use controls_state::{Action, CaseKind, ExternalSubject, ProposalStatus, Refusal};
use ledger::ActorId;
use metrics::Exposition;
use node::{Node, ReadError, Request, RequestBody, SubmitError};
use std::collections::BTreeSet;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Mutex, MutexGuard, PoisonError};
use storage::{KeyRingStatus, KeyState};

const SECOND_NS: u64 = 1_000_000_000;

/// Why the audit trail cannot answer.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum AuditError {
    /// The audit trail is off.
    #[error("the audit trail is off; see `shanraq audit enable`")]
    Disabled,
    /// The log does not cover the newest blocks yet.
    #[error("the transparency log is still being built")]
    NotReady,
    /// A read's record must be durable before its response, and cannot be stored.
    #[error("the read's audit record cannot be stored")]
    NotDurable,
    /// A parameter does not fit the log.
    #[error("{name}: {detail}")]
    Parameter { name: &'static str, detail: String },
    #[error(transparent)]
    Read(#[from] ReadError),
}

/// The audit trail of one node.
pub struct Trail {
    node: Node,
    /// The node's name in its cluster, or `standalone`, to which an added shard appends its number.
    name: String,
    /// False on a read-only view, which never commits records.
    is_started: AtomicBool,
    /// Whether such a view leaves its records in a dropbox.
    is_offline: AtomicBool,
    skipped_batches: Mutex<BTreeSet<String>>,
    has_recorded_export: AtomicBool,
    intents: Mutex<intents::Intents>,
    recorder: Mutex<recorder::Recorder>,
    spool: Mutex<spool::Spool>,
    /// The bytes of records that are not committed yet, in the spool and in memory.
    backlog: spool::Backlog,
    tree: Mutex<log::Tree>,
    publisher: Mutex<log::Publisher>,
    witness_outbound: connect::Outbound,
    status: Mutex<LogStatus>,
    detector: Mutex<Option<detection::Watch>>,
    last_logged_case: AtomicU64,
    /// This many blocks at the start of the journal are known to hold no record.
    blocks_before_records: AtomicU64,
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

fn random_bytes<const N: usize>() -> [u8; N] {
    let mut bytes = [0; N];
    aws_lc_rs::rand::fill(&mut bytes).expect("the system's random generator works");
    bytes
}

impl Trail {
    /// Creates the trail. It touches no file while it is off.
    #[must_use]
    pub fn new(node: Node, member_name: Option<&str>, witness_outbound: connect::Outbound) -> Self {
        Self {
            name: match (member_name, node.shard().0) {
                (Some(name), 0) => name.to_owned(),
                (Some(name), shard) => format!("{name}-shard-{shard}"),
                (None, 0) => "standalone".to_owned(),
                (None, shard) => format!("standalone-{shard}"),
            },
            is_started: AtomicBool::new(false),
            is_offline: AtomicBool::new(false),
            skipped_batches: Mutex::default(),
            has_recorded_export: AtomicBool::new(false),
            intents: Mutex::default(),
            recorder: Mutex::default(),
            spool: Mutex::new(spool::Spool::new(node.directory().join("audit-spool"))),
            backlog: spool::Backlog::default(),
            tree: Mutex::default(),
            publisher: Mutex::default(),
            witness_outbound,
            status: Mutex::default(),
            detector: Mutex::default(),
            blocks_before_records: AtomicU64::new(0),
            last_logged_case: node
                .controls()
                .cases()
                .next_back()
                .map_or(0, |case| case.id)
                .into(),
            node,
        }
    }

    /// Whether the trail is on. Does not block.
    #[must_use]
    pub fn is_enabled(&self) -> bool {
        self.node.is_audit_enabled()
    }

    /// After how many days records leave the search. 0 is never. Does not block.
    #[must_use]
    pub fn search_days(&self) -> u32 {
        self.node.controls().audit_settings().search_days
    }

    /// Extends the log. The writer also signs a checkpoint when one is due, and looks for intrusions.
    ///
    /// # Errors
    /// [`AuditError`] if the log cannot be extended.
    pub fn maintain(&self) -> Result<(), AuditError> {
        let is_writer = self.node.status().writable;
        let extended = self.is_enabled().then(|| self.extend_log()).transpose();
        if matches!(extended, Ok(Some(_))) && is_writer {
            if self.node.is_first_writer() {
                self.detect_intrusions();
            }
            self.publish_if_due();
        }
        if !is_writer {
            *lock(&self.detector) = None;
        }
        let controls = self.node.controls();
        let last_logged = self.last_logged_case.load(Ordering::Relaxed);
        for case in controls.cases().filter(|case| case.id > last_logged) {
            self.last_logged_case.store(case.id, Ordering::Relaxed);
            if self.node.is_first_writer() {
                let (id, kind) = (case.id, case.kind.name());
                tracing::warn!(
                    code = "AUD-0023",
                    case = id,
                    kind,
                    "a case was opened; see `shanraq compliance case list`"
                );
            }
        }
        extended.map(drop)
    }

    /// Turns the trail on, unless somebody has ever turned it on or off.
    pub fn enable_by_default(&self) {
        if !self.node.controls().is_audit_configured() {
            let settings = controls_state::AuditSettings {
                enabled: true,
                durable_reads: self.node.controls().has_safe_defaults(),
                ..Default::default()
            };
            let restarts_log = false;
            let _ = self.submit(Action::Set(controls_state::Setting::Audit {
                settings,
                restarts_log,
            }));
        }
    }

    /// Reports the value of something outside the replicated state. A change without approval opens a case.
    /// Returns whether the state now knows the value, or does not need it.
    pub fn observe(&self, subject: ExternalSubject, value: &str) -> bool {
        let controls = self.node.controls();
        let is_known = controls.approval().is_none() || controls.external_value(subject) == Some(value);
        let value = value.to_owned();
        is_known || self.submit(Action::Observe { subject, value }).is_ok()
    }

    /// Like [`Trail::observe`], but only if the state knows no value yet.
    pub fn observe_first(&self, subject: ExternalSubject, value: &str) {
        if self.node.controls().external_value(subject).is_none() {
            self.observe(subject, value);
        }
    }

    /// The data keys that the node has loaded. Does not block.
    #[must_use]
    pub fn data_keys(&self) -> KeyRingStatus {
        self.node.keys().status()
    }

    /// The newest data key in this state, as proposals and cases name it. Does not block.
    #[must_use]
    pub fn describe_data_key(&self, state: KeyState) -> Option<String> {
        let key = self
            .data_keys()
            .keys
            .into_iter()
            .rfind(|key| key.state == state)?;
        Some(format!("key {} with fingerprint {}", key.id.0, key.fingerprint))
    }

    fn submit(&self, action: Action) -> Result<(), SubmitError> {
        self.submit_command(controls_state::Command::new(0, action))
    }

    /// Commits a command in the system's name. A duplicate counts as success.
    fn submit_command(&self, command: controls_state::Command) -> Result<(), SubmitError> {
        let pending = self.node.submit(Request {
            actor: ActorId(0),
            body: RequestBody::Controls(Box::new(command)),
            deadline: None,
        })?;
        match pending.blocking_recv().unwrap_or(Err(SubmitError::Unknown)) {
            Ok(_) | Err(SubmitError::ControlsRefused(Refusal::Duplicate)) => Ok(()),
            Err(error) => Err(error),
        }
    }

    /// Writes the metrics of the trail, of approvals and of cases. Does not block.
    pub fn write_metrics(&self, exposition: &mut Exposition) {
        let (controls, now) = (self.node.controls(), node::SystemClock::wall_clock_now());
        exposition
            .gauge("shanraq_audit_enabled", "Whether the audit trail is on.")
            .value(u8::from(controls.is_audit_enabled()));
        self.backlog.write_metrics(exposition, now);
        let status = self.log_status();
        exposition
            .gauge(
                "shanraq_audit_checkpoint_blocks",
                "The number of blocks in the last checkpoint that this node signed.",
            )
            .value(status.checkpoint.map_or(0, |signed| signed.checkpoint.size));
        exposition
            .gauge(
                "shanraq_audit_failing_witnesses",
                "The witnesses that did not cosign this node's last checkpoint.",
            )
            .value(status.witness_problems.len());
        exposition
            .gauge("shanraq_pending_proposals", "Requests that wait for an approver.")
            .value(
                controls
                    .proposals()
                    .filter(|it| {
                        it.status(now) == ProposalStatus::Pending
                            && it.request.reason != controls_state::Reason::Review
                    })
                    .count(),
            );
        let staged = self.describe_data_key(KeyState::Staged);
        exposition
            .gauge(
                "shanraq_data_key_awaits_approval",
                "Whether a data key is staged that may not become current yet.",
            )
            .value(u8::from(staged.is_some_and(|key| {
                !controls.allows_external(ExternalSubject::DataKey, &key)
            })));
        let mut open_cases = exposition.gauge("shanraq_open_cases", "Cases that nobody has closed yet.");
        for kind in CaseKind::ALL {
            let count = controls
                .cases()
                .filter(|it| it.kind == kind && it.closure.is_none())
                .count();
            open_cases.labelled(&[("kind", kind.name())], count);
        }
    }
}
