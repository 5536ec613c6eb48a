//! Decides on which thread a request is screened, so that no request holds up a cheaper one.
//!
//! A few short texts are screened where they arrive. A batch takes turns with others on one thread per core, at the
//! priority of monitoring, which it therefore cannot starve. A subject that proves expensive starts again in another queue.

use super::search::{Budget, Search, Stop};
use super::{Subject, SubjectText};
use crate::{Service, compute};
use boxed_async::boxed;
use controls_state::compliance::Target;
use node::{Node, Screened, SubmitError};
use std::cell::Cell;
use std::collections::VecDeque;
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::sync::Semaphore;

const INLINE_SUBJECTS_MAX: usize = 4;
const INLINE_CHARS_MAX: usize = 70;
const INLINE_TIME_MAX: Duration = Duration::from_micros(300);
/// A subject is expensive if its search checks for cancellation more often, which it does every 64 candidates. Unlike
/// time, this count does not grow on a busy machine.
const CHEAP_CHECKS_MAX: usize = 256;
/// Four lines of remittance text. A longer text is expensive before its first candidate is known.
const CHEAP_CHARS_MAX: usize = 560;
/// After this time, a batch queues again for its next subject.
const TURN: Duration = Duration::from_millis(5);
/// The findings of a request are journaled in one block. Encoding can nearly triple this size.
const EVIDENCE_BYTES_MAX: usize = 64 << 20;
/// The findings, their command, its block, the cached block and the cases.
const EVIDENCE_COPIES: usize = 5;

pub(crate) struct Lanes {
    cheap: Arc<Semaphore>,
    expensive: Arc<Semaphore>,
}

impl Default for Lanes {
    fn default() -> Self {
        let cores = std::thread::available_parallelism().map_or(2, usize::from);
        Self {
            cheap: Arc::new(Semaphore::new(cores)),
            expensive: Arc::new(Semaphore::new(cores.div_ceil(2))),
        }
    }
}

struct Batch {
    node: Node,
    search: Search,
    remaining: VecDeque<Subject>,
    named: Vec<Target>,
}

impl Batch {
    /// Screens at least one subject, and more until `pause_at`. A subject that is stopped remains.
    fn advance(&mut self, budget: &Budget<'_>, checks_max: usize, pause_at: Instant) -> Result<(), Stop> {
        while let Some(subject) = self.remaining.front() {
            let checks = Cell::new(0);
            let budget = &Budget {
                is_cancelled: &|| checks.replace(checks.get() + 1) >= checks_max || (budget.is_cancelled)(),
                ..*budget
            };
            let (flagged, evidence_bytes) = (self.search.flagged.len(), self.search.evidence_bytes);
            let screened = screen_subject(&mut self.search, &self.node, subject, budget);
            if screened.is_err() {
                self.search.flagged.truncate(flagged);
                self.search.evidence_bytes = evidence_bytes;
            }
            if screened? {
                self.named.push(subject.target);
            }
            self.remaining.pop_front();
            if Instant::now() >= pause_at {
                break;
            }
        }
        Ok(())
    }
}

/// Returns whether the subject has a name.
fn screen_subject(
    search: &mut Search,
    node: &Node,
    subject: &Subject,
    budget: &Budget<'_>,
) -> Result<bool, Stop> {
    let (target, transfer) = (subject.target, subject.transfer.as_ref());
    let has_name = match &subject.text {
        SubjectText::Stated(stated) => search.screen_stated(target, transfer, stated, budget)?,
        SubjectText::Stored(encrypted) => {
            let json = node
                .decrypt_metadata(Some(encrypted.clone()))
                .or(Err(Stop::Undecryptable))?;
            search.screen(target, transfer, &json.unwrap_or_default(), budget)?
        }
    };
    if let Some(stored) = subject
        .with_reference
        .as_ref()
        .filter(|_| search.screener.screens_references())
    {
        let text = node.decrypt_text(stored).or(Err(Stop::Undecryptable))?;
        if let Some(reference) = text.reference.as_deref() {
            search.screen_reference(target, transfer, reference, budget)?;
        }
    }
    Ok(has_name)
}

impl Lanes {
    async fn run(&self, mut batch: Batch, deadline: Instant) -> Result<Batch, Stop> {
        if batch.remaining.len() <= INLINE_SUBJECTS_MAX {
            let end = Instant::now() + INLINE_TIME_MAX;
            let budget = Budget {
                chars_max: INLINE_CHARS_MAX,
                evidence_bytes_max: EVIDENCE_BYTES_MAX,
                is_cancelled: &|| Instant::now() >= end,
            };
            let _continues_below = batch.advance(&budget, CHEAP_CHECKS_MAX, end);
        }
        let mut is_expensive = false;
        while !batch.remaining.is_empty() {
            let (lane, checks_max, chars_max) = if is_expensive {
                (&self.expensive, usize::MAX, usize::MAX)
            } else {
                (&self.cheap, CHEAP_CHECKS_MAX, CHEAP_CHARS_MAX)
            };
            let permit = Cell::new(Some(lane.clone().acquire_owned().await.or(Err(Stop::Cancelled))?));
            let turn = compute(move || {
                let pause_at = Instant::now() + TURN;
                let is_cancelled = || {
                    let now = Instant::now();
                    // A subject that overruns its turn lets the queue pass.
                    if !is_expensive && now >= pause_at + TURN {
                        permit.set(None);
                    }
                    now >= deadline
                };
                let result = batch.advance(
                    &Budget {
                        chars_max,
                        evidence_bytes_max: EVIDENCE_BYTES_MAX,
                        is_cancelled: &is_cancelled,
                    },
                    checks_max,
                    pause_at,
                );
                (batch, result)
            });
            (batch, is_expensive) = match turn
                .await
                .ok()
                .filter(|_| Instant::now() < deadline)
                .ok_or(Stop::Cancelled)?
            {
                (batch, Ok(())) => (batch, false),
                (batch, Err(Stop::TooLong | Stop::Cancelled)) => (batch, true),
                (_, Err(stop)) => return Err(stop),
            };
        }
        Ok(batch)
    }
}

impl Service {
    /// Screens a request that the user `sender` submits. Returns `None` if screening is off or cannot run; the
    /// sequencer tells the two apart. The work stops at the deadline.
    /// The second result lists the subjects that have a name, in their order.
    ///
    /// # Errors
    /// [`SubmitError::Invalid`] if the hits are too many to record.
    #[boxed]
    pub async fn screen(
        &self,
        subjects: Vec<Subject>,
        sender: String,
        deadline: Instant,
    ) -> Result<Option<(Screened, Vec<Target>)>, SubmitError> {
        self.screen_as_born(subjects, sender, deadline, None).await
    }

    /// Like [`Self::screen`]. `born` replaces the stored date of birth of every holder.
    pub(super) async fn screen_as_born(
        &self,
        subjects: Vec<Subject>,
        sender: String,
        deadline: Instant,
        born: Option<&str>,
    ) -> Result<Option<(Screened, Vec<Target>)>, SubmitError> {
        let Ok(Some(screener)) = self.screener().await else {
            return Ok(None);
        };
        let batch = Batch {
            node: self.node.clone(),
            search: screener.start(),
            named: Vec::with_capacity(subjects.len()),
            remaining: subjects.into(),
        };
        let Batch { search, named, .. } = match self.lanes.run(batch, deadline).await {
            Ok(batch) => batch,
            Err(Stop::TooManyHits) => {
                return Err(SubmitError::Invalid(
                    "has more sanctions hits than one request can record; send fewer items at once",
                ));
            }
            Err(_) => return Ok(None),
        };
        let reserved_bytes = EVIDENCE_COPIES * search.evidence_bytes;
        let findings = Box::pin(screener.findings(&self.node, sender, search.flagged, reserved_bytes, born));
        let Ok(Ok(findings)) = tokio::time::timeout_at(deadline.into(), findings).await else {
            return Ok(None);
        };
        let revision = screener.revision;
        Ok(Some((Screened { revision, findings }, named)))
    }
}
