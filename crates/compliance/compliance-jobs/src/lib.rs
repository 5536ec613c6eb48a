//! A node's compliance work: it screens names, monitors booked transfers, reconciles statements, computes the trial
//! balance of closed periods, and checks the integrity of the books.
//!
//! The replicated state in [`controls_state::compliance`] makes every decision; this crate only reports to it what it finds.
//! It must not authorize anything, and its background work must not delay a commit.
//!
//! # File map
//!
//! - Screening: `screener.rs`. Which fields hold names: `names.rs`. Cleared hits: `screener/run.rs`.
//! - Country rules: `screener/countries.rs`. List updates: `screener/updates.rs`, `rescreen.rs`, `screener/holders.rs`.
//! - Feeding transaction monitoring: `monitoring.rs`. Its backpressure: `monitoring/backpressure.rs`.
//! - The case that an alert joins: `monitoring/findings.rs`. Undecided ledgers and own accounts: `monitoring/setup.rs`.
//! - Reconciliation books: `books.rs`. Totals by accounting date: `dated_books.rs`.
//! - Seals of closed periods: `periods.rs`, `seal_checks.rs`. Integrity checks: `integrity.rs`.

#![deny(missing_docs)]

mod accounting_calendar;
mod bank_accounts;
mod books;
mod coverage;
mod customers;
mod dated_books;
mod facts;
mod integrity;
mod list_changes;
mod monitoring;
mod names;
mod periods;
mod rescreen;
mod screener;
mod seal_checks;
mod stats;

pub use accounting_calendar::AccountingCalendar;
pub use books::StatementImport;
pub use coverage::{Coverage, NameCount};
pub use dated_books::{CodeTotals, DatedBooks, Posted, sum_by_code};
pub use facts::outdated_edition;
pub use monitoring::BookedText;
pub use names::{default_field_of, names_somebody_new};
pub use periods::{ClosedLedger, ClosedLine, DatedFigures};
pub use rescreen::FINDINGS_PER_COMMAND;
pub use screener::{
    Evidence, ListUpdate, PreparedUpdate, Screener, Subject, SubjectText, summarize_list, with_birth_date,
};
pub use seal_checks::SealStatus;

use controls_state::Action;
use controls_state::compliance::{ComplianceAction, ComplianceCase};
use data_encoding::BASE64;
use ledger::{AccountId, ActorId, Height, LedgerId};
use node::{Node, ReadError, Request, RequestBody, SubmitError};
use runtime::tasks::{AsyncTasks, LONG_RUN_STUCK_AFTER, Run, Schedule};
use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::time::Duration;
use tokio::sync::{Mutex, Notify};

/// How often the background loops look for work. A change that arrives through this node wakes them at once.
const POLL_INTERVAL: Duration = Duration::from_secs(1);
/// How soon every node reports a ledger that has no decision about structuring. With shards, each reading calls all of them.
const LEDGER_READING_INTERVAL: Duration = Duration::from_secs(5);

/// Why compliance work failed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ComplianceError {
    /// The ledger cannot be read.
    #[error(transparent)]
    Read(#[from] ReadError),
    /// The node did not journal a result.
    #[error(transparent)]
    Submit(#[from] SubmitError),
    /// A statement or a decision does not fit the reconciliation so far.
    #[error(transparent)]
    Reconcile(#[from] reconciliation::ReconcileError),
    /// This version cannot parse something that the journal holds.
    #[error("CMP-0001: {0} in the journal cannot be read")]
    Unreadable(&'static str),
    /// A reconciliation would have to hold too many transfers in memory.
    #[error(
        "CMP-0002: the clearing account has more than {0} unmatched transfers in the statements' period; import a shorter one, or lower `window_days`"
    )]
    TooManyEntries(usize),
}

/// The compliance work of one node.
pub struct Service {
    node: Node,
    /// The ledger of the synthetic probe, whose transfers are not monitored.
    probe_ledger: LedgerId,
    screener: Mutex<Option<Arc<Screener>>>,
    /// Those of the latest change of the lists that arrived through this node.
    prepared_tables: Arc<Mutex<Option<Arc<screener::Tables>>>>,
    lanes: screener::Lanes,
    is_monitor_live: AtomicBool,
    ledger_reading: std::sync::Mutex<monitoring::LedgerReading>,
    books: Mutex<books::Books>,
    seal_results: seal_checks::Results,
    booked_texts: monitoring::BookedTexts,
    wakeup: Arc<Notify>,
    metrics: stats::Metrics,
}

impl Service {
    /// Creates the service. Its background work starts with [`Service::run`].
    #[must_use]
    pub fn new(node: Node, probe_ledger: LedgerId) -> Self {
        Self {
            node,
            probe_ledger,
            screener: Mutex::default(),
            prepared_tables: Arc::default(),
            lanes: screener::Lanes::default(),
            is_monitor_live: AtomicBool::new(false),
            ledger_reading: std::sync::Mutex::default(),
            books: Mutex::default(),
            seal_results: seal_checks::Results::default(),
            booked_texts: monitoring::BookedTexts::default(),
            wakeup: Arc::default(),
            metrics: stats::Metrics::default(),
        }
    }

    /// Starts the background work. Each task resumes from the replicated state, so a restart or a failover loses nothing.
    pub fn start_tasks(self: &Arc<Self>, tasks: &mut AsyncTasks) {
        let schedule = |name| Schedule {
            wakeup: self.wakeup.clone(),
            error_code: Some("CMP-0003"),
            ..Schedule::new(name, POLL_INTERVAL)
        };
        let long = |name| Schedule {
            stuck_after: LONG_RUN_STUCK_AFTER,
            ..schedule(name)
        };
        tasks.spawn(schedule("rescreen"), self.clone(), |it| {
            it.run(it.rescreen_if_due())
        });
        tasks.spawn(long("name-count"), self.clone(), |it| {
            it.run(it.count_accounts_if_due())
        });
        tasks.spawn(schedule("period-close"), self.clone(), |it| {
            it.run(it.complete_periods())
        });
        tasks.spawn(long("seal-check"), self.clone(), |it| it.run(it.compare_seals()));
        tasks.spawn(
            schedule("reconciliation"),
            (self.clone(), None),
            |(it, measured)| it.run(it.measure_breaks(measured)),
        );
        tasks.spawn(long("aml"), (self.clone(), None), |(it, monitor)| {
            it.run(it.monitor_new_rows(monitor))
        });
        let ledgers = Schedule::new("aml-ledgers", LEDGER_READING_INTERVAL);
        tasks.spawn(ledgers, self.clone(), |it| {
            Box::pin(async move {
                it.read_monitored_ledgers().await;
                Ok(())
            })
        });
        tasks.spawn(long("integrity"), (self.clone(), None), |(it, checker)| {
            it.run(it.check_integrity(checker))
        });
    }

    /// An error while the node stops is no failure of the task.
    fn run<'a>(&'a self, work: impl Future<Output = Result<(), ComplianceError>> + Send + 'a) -> Run<'a> {
        Box::pin(async move {
            match work.await {
                Err(error) if !self.node.is_stopping() => Err(error.into()),
                _ => Ok(()),
            }
        })
    }

    /// Starts the background work that a change has made due, and waits until `is_done` holds. Cancel safe.
    pub async fn wait_until(&self, is_done: impl Fn(&controls_state::compliance::Compliance) -> bool) {
        self.wakeup.notify_waiters();
        loop {
            let height = self.node.status().height;
            if is_done(self.node.controls().compliance()) {
                return;
            }
            self.node.wait_for_height(Height(height.0 + 1)).await;
        }
    }

    /// Encrypts the note of a step in a case.
    #[must_use]
    pub fn encrypt(&self, case: &ComplianceCase, plaintext: &[u8]) -> String {
        encrypt(&self.node, case.subject_accounts(), plaintext)
    }

    /// Decrypts a case's evidence or one of its notes. Returns `None` if an erasure has covered it.
    ///
    /// # Errors
    /// [`ComplianceError`] if the text is damaged or its key is missing.
    pub fn decrypt(&self, case: &ComplianceCase, encoded: &str) -> Result<Option<Vec<u8>>, ComplianceError> {
        let ciphertext = BASE64.decode(encoded.as_bytes());
        let ciphertext = ciphertext.or(Err(ComplianceError::Unreadable("a case")))?;
        Ok(match case.status.is_closed() {
            true => {
                self.node
                    .read_text(case.subject_accounts().map(AccountId), Some(&ciphertext))?
                    .0
            }
            // Somebody has to decide a case that was opened after an erasure.
            false => self.node.decrypt_metadata(Some(ciphertext.into()))?,
        })
    }

    /// Journals a result in the system's name, and waits until it is final.
    async fn submit(&self, action: ComplianceAction, attachment: Vec<u8>) -> Result<(), SubmitError> {
        let command = controls_state::Command {
            attachment: attachment.into(),
            ..controls_state::Command::new(0, Action::Compliance(action))
        };
        let request = Request {
            actor: ActorId(0),
            body: RequestBody::Controls(Box::new(command)),
            deadline: None,
        };
        self.node.submit_and_wait(request).await.map(drop)
    }
}

fn encrypt(node: &Node, accounts: [u128; 2], plaintext: &[u8]) -> String {
    let set = node.key_set().ok().flatten();
    BASE64.encode(&node.encrypt_text(set.as_deref(), &accounts.map(AccountId), plaintext))
}

/// Runs CPU-bound work on the node's low-priority threads.
async fn compute<T: Send + 'static>(work: impl FnOnce() -> T + Send + 'static) -> Result<T, ReadError> {
    node::run_query(move || Ok(work())).await
}

/// A filter for full pages of history, oldest first.
fn oldest_first() -> history::Filter {
    history::Filter {
        limit: ledger::EVENTS_PER_REQUEST_MAX as u32,
        order: history::Order::OldestFirst,
        ..history::Filter::default()
    }
}

/// Whether a row of history posted money, as opposed to reserving or releasing it.
fn posts_money(row: &ledger::Row) -> bool {
    row.kind == ledger::RowKind::Applied && records::is_refundable(&row.transfer)
}

/// A service on a new ledger, without its background tasks.
#[cfg(test)]
struct TestService {
    service: Service,
    _directory: tempfile::TempDir,
}

#[cfg(test)]
impl TestService {
    fn start() -> Self {
        let directory = tempfile::tempdir().unwrap();
        let options = node::NodeOptions {
            disk_reserve_bytes: 0,
            ..node::NodeOptions::new(directory.path())
        };
        Self {
            service: Service::new(Node::open(&options, |_, _| {}).unwrap(), LedgerId(0)),
            _directory: directory,
        }
    }
}

#[cfg(test)]
impl Drop for TestService {
    /// A node aborts the process if it commits after its directory is gone.
    fn drop(&mut self) {
        tokio::task::block_in_place(|| self.service.node.stop());
    }
}
