//! Turns the failures that this node finds into cases.
//!
//! Invariant: a failure stays in a file until the replicated state has its case, so a restart cannot clear it.

use crate::Enforcer;
use controls_report::Failure;
use controls_state::{Action, CaseKind, Refusal};
use ledger::ActorId;
use node::{RequestBody, SubmitError, SystemClock};
use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::{self, Write as _};
use std::path::{Path, PathBuf};
use std::sync::{MutexGuard, PoisonError};

/// The failures that have no case yet.
pub(crate) struct PendingFailures {
    directory: PathBuf,
    /// When each was last seen, in nanoseconds since the epoch.
    observed_at: BTreeMap<Failure, u64>,
    /// The counters of this process at the last poll.
    counts: BTreeMap<Failure, u64>,
}

impl PendingFailures {
    pub(crate) fn load(data_directory: &Path) -> Self {
        let mut pending = Self {
            // The spool is kept when a node's copy of the ledger is replaced.
            directory: data_directory.join("audit-spool"),
            observed_at: BTreeMap::new(),
            counts: BTreeMap::new(),
        };
        for failure in Failure::ALL {
            let path = pending.path(failure);
            if path.exists() {
                let time: Option<u64> = fs::read_to_string(path).ok().and_then(|text| text.parse().ok());
                pending
                    .observed_at
                    .insert(failure, time.unwrap_or_else(|| SystemClock::wall_clock_now().0));
            }
        }
        pending
    }

    fn path(&self, failure: Failure) -> PathBuf {
        self.directory.join(format!("{}.failure", failure.name))
    }

    fn add(&mut self, failure: Failure, observed_at: u64) {
        if self.observed_at.insert(failure, observed_at).is_none()
            && let Err(error) = self.save(failure, observed_at)
        {
            tracing::error!(code = "AUD-0020", %error, failure = failure.name, "cannot write a failure to the spool");
        }
    }

    fn save(&self, failure: Failure, observed_at: u64) -> io::Result<()> {
        fs::create_dir_all(&self.directory)?;
        let mut file = File::create(self.path(failure))?;
        file.write_all(observed_at.to_string().as_bytes())?;
        file.sync_all()?;
        File::open(&self.directory)?.sync_all()
    }

    fn remove(&mut self, failure: Failure) {
        self.observed_at.remove(&failure);
        // If the file stays, the next start finds its case again.
        let _ = fs::remove_file(self.path(failure));
    }
}

impl Enforcer {
    fn lock_failures(&self) -> MutexGuard<'_, PendingFailures> {
        self.pending_failures
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
    }

    fn has_failure_case(&self, failure: Failure, observed_at: u64) -> bool {
        self.node
            .controls()
            .has_case(CaseKind::ControlFailure, failure.name, observed_at)
    }

    /// Notes a failure durably. Only the first call for each case waits for the disk.
    pub fn note_failure(&self, failure: Failure, observed_at: u64) {
        if !self.has_failure_case(failure, observed_at) {
            self.lock_failures().add(failure, observed_at);
        }
    }

    /// Notes what the background work has found, and returns the failures without a case, with their times. May block.
    pub fn poll_failures(&self) -> BTreeMap<Failure, u64> {
        if let Some(time) = self.privacy.store_rolled_back_at() {
            self.note_failure(Failure::KEY_STORE_ROLLED_BACK, time);
        }
        let (mut pending, now) = (self.lock_failures(), SystemClock::wall_clock_now().0);
        let lost_records = (Failure::AUDIT_RECORDS_LOST, self.trail.lost_records());
        for (failure, count) in self.compliance.failure_counts().into_iter().chain([lost_records]) {
            let before = pending.counts.insert(failure, count).unwrap_or(0);
            if count > before && !self.has_failure_case(failure, now) {
                pending.add(failure, now);
            }
        }
        for (failure, observed_at) in pending.observed_at.clone() {
            if self.has_failure_case(failure, observed_at) {
                pending.remove(failure);
            }
        }
        pending.observed_at.clone()
    }

    /// The failures that nobody has closed, with their cases.
    pub(crate) fn open_failures(&self) -> BTreeMap<Failure, Option<u64>> {
        // In this order, a failure whose case opens meanwhile is not missed.
        let mut failures: BTreeMap<_, _> = self.poll_failures().into_keys().map(|it| (it, None)).collect();
        let controls = self.node.controls();
        let open = controls
            .cases()
            .filter(|it| it.kind == CaseKind::ControlFailure && it.closure.is_none());
        failures.extend(open.filter_map(|case| Some((Failure::from_name(&case.subject)?, Some(case.id)))));
        failures
    }

    /// On a shard's writer, journals a failure that the node `finder` has found. A duplicate counts as success.
    ///
    /// # Errors
    /// [`SubmitError`].
    pub async fn journal_failure(
        &self,
        failure: Failure,
        observed_at: u64,
        finder: &str,
    ) -> Result<(), SubmitError> {
        let action = Action::OpenCase {
            kind: CaseKind::ControlFailure,
            subject: failure.name.to_owned(),
            user: None,
            detail: format!(
                "{} The node {finder} of shard {} reported it first.",
                failure.description,
                self.node.shard().0
            ),
            observed_at,
        };
        let request = node::Request {
            actor: ActorId(0),
            body: RequestBody::Controls(Box::new(controls_state::Command::new(0, action))),
            deadline: None,
        };
        match self.node.submit_and_wait(request).await {
            Ok(_) | Err(SubmitError::ControlsRefused(Refusal::Duplicate)) => Ok(()),
            Err(error) => Err(error),
        }
    }
}
