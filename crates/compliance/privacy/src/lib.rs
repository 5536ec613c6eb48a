//! A node's data protection work: it finds what stands in the way of an erasure, destroys the keys of erasures that are
//! due, and runs the retention job.
//!
//! The replicated state in [`controls_state::privacy`] makes every decision, and each step here resumes from it after a crash
//! or a failover. The crate must not authorize anything, or delay a commit.
//!
//! # File map
//!
//! - What blocks an erasure: `person.rs`, `protection.rs`. Suspended erasures: `suspension.rs`.
//! - Destroying keys: `destruction.rs`. The retention job: `expiry.rs`.

#![deny(missing_docs)]

#[cfg(test)]
mod caps_tests;
mod destruction;
mod expiry;
mod person;
mod protection;
mod stats;
mod suspension;

pub use person::{Obstacle, Person, PersonAccount, Selection};
pub use stats::ErasureCounts;

use account_keys::StoreError;
use controls_state::Action;
use controls_state::privacy::{Privacy, PrivacyAction};
use ledger::{ActorId, Height};
use node::{Node, ReadError, Request, RequestBody, SubmitError};
use runtime::tasks::{AsyncTasks, Schedule};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;
use tokio::sync::{Notify, watch};

/// How often the background loop looks for work. A change that arrives through this node wakes it at once.
const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// Why data protection work failed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum PrivacyError {
    /// The ledger cannot be read.
    #[error(transparent)]
    Read(#[from] ReadError),
    /// The node did not journal a step.
    #[error(transparent)]
    Submit(#[from] SubmitError),
    /// The key store cannot be used.
    #[error(transparent)]
    Store(#[from] StoreError),
    /// An owner has more accounts than one request can cover.
    #[error("the owner has more than 1,000 accounts; name them in groups instead")]
    TooManyAccounts,
    /// Keys that can still be loaded must not be replaced.
    #[error("the account keys are not lost: this node has them")]
    KeysAreNotLost,
}

/// The data protection work of one node.
pub struct Service {
    node: Node,
    wakeup: Arc<Notify>,
    /// The key set whose last synchronization with the key store failed, and why.
    store_error: Mutex<Option<(u32, StoreError)>>,
    counts: Mutex<stats::CountsCache>,
    store_rolled_back_at: Mutex<Option<u64>>,
    /// The revision of privacy that the suspensions reflect.
    suspensions_checked: watch::Sender<u64>,
}

impl Service {
    /// Creates the service. Its background work starts with [`Service::run`].
    #[must_use]
    pub fn new(node: Node) -> Self {
        Self {
            node,
            wakeup: Arc::default(),
            store_error: Mutex::default(),
            counts: Mutex::default(),
            store_rolled_back_at: Mutex::default(),
            suspensions_checked: watch::channel(0).0,
        }
    }

    /// Starts the background work.
    pub fn start_tasks(self: &Arc<Self>, tasks: &mut AsyncTasks) {
        let schedule = Schedule {
            wakeup: self.wakeup.clone(),
            error_code: Some("PRV-0001"),
            ..Schedule::new("privacy", POLL_INTERVAL)
        };
        tasks.spawn(
            schedule,
            (self.clone(), destruction::Progress::default()),
            |(service, progress)| {
                Box::pin(async move {
                    match service.run_once(progress).await {
                        Err(error) if !service.node.is_stopping() => Err(error.into()),
                        _ => Ok(()),
                    }
                })
            },
        );
    }

    async fn run_once(&self, progress: &mut destruction::Progress) -> Result<(), PrivacyError> {
        self.lift_caps_if_due().await?;
        // Investigators need the text even while the key store fails.
        let synchronized = self.synchronize_keys(progress).await;
        if self.is_indexing(progress).await {
            return synchronized;
        }
        self.update_suspensions(&mut progress.suspensions).await?;
        synchronized?;
        // A failing retention job must not delay the destructions that are already ordered.
        let expired = self.expire_if_due().await;
        self.begin_destructions(progress).await?;
        self.synchronize_keys(progress).await?;
        expired
    }

    async fn lift_caps_if_due(&self) -> Result<(), SubmitError> {
        let is_due = self.node.is_first_writer() && self.node.controls().is_near_a_cap();
        if is_due {
            self.submit(PrivacyAction::LiftCaps).await?;
        }
        Ok(())
    }

    /// Starts the background work that a change has made due, and waits until `is_done` holds. Cancel safe.
    pub async fn wait_until(&self, is_done: impl Fn(&Privacy) -> bool) {
        self.wakeup.notify_waiters();
        loop {
            let height = self.node.status().height;
            if is_done(self.node.controls().privacy()) {
                return;
            }
            self.node.wait_for_height(Height(height.0 + 1)).await;
        }
    }

    /// The location of this node's key store.
    #[must_use]
    pub fn key_store(&self) -> Option<String> {
        self.node
            .account_keys()
            .store()
            .ok()
            .map(|store| store.describe())
    }

    /// Why the key store could not be used at the last attempt.
    #[must_use]
    pub fn store_error(&self) -> Option<StoreError> {
        let (key_set, error) = self
            .store_error
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
            .clone()?;
        (self.node.controls().privacy().keys()?.id == key_set).then_some(error)
    }

    /// When this process, as the writer, last found that the store had a destroyed key again, in nanoseconds since the
    /// epoch. Destroying the key again does not reset it.
    #[must_use]
    pub fn store_rolled_back_at(&self) -> Option<u64> {
        *self
            .store_rolled_back_at
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
    }

    /// Whether privacy is on and this node has the account keys.
    #[must_use]
    pub fn has_keys(&self) -> bool {
        self.node.key_set().is_ok_and(|set| set.is_some())
    }

    /// Journals a step in the system's name, and waits until it is final.
    async fn submit(&self, action: PrivacyAction) -> Result<(), SubmitError> {
        let request = Request {
            actor: ActorId(0),
            body: RequestBody::Controls(Box::new(controls_state::Command::new(0, Action::Privacy(action)))),
            deadline: None,
        };
        self.node.submit_and_wait(request).await.map(drop)
    }
}
