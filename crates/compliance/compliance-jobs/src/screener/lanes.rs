//! Decides on which thread a request is screened, so that no request holds up a cheaper one.
//!
//! A few short texts are screened where they arrive. A batch takes turns with others on one thread per core, at the
//! priority of monitoring, which it therefore cannot starve. A subject that proves expensive starts again in another queue.

use super::search::{Budget, Search, Stop};
use super::{Subject, SubjectText};
use crate::{Service, compute};
use boxed_async::boxed;
use controls::compliance::Target;
use node::{Node, Screened};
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
            let flagged = self.search.flagged.len();
            let screened = screen_subject(&mut self.search, &self.node, subject, budget);
            if screened.inspect_err(|_| self.search.flagged.truncate(flagged))? {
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
        let json = search.screener.reference_as_json(text.reference.as_deref());
        search.screen(target, transfer, &json.unwrap_or_default(), budget)?;
    }
    Ok(has_name)
}

impl Lanes {
    /// Returns `None` at the deadline, or if a text cannot be decrypted.
    async fn run(&self, mut batch: Batch, deadline: Instant) -> Option<Batch> {
        if batch.remaining.len() <= INLINE_SUBJECTS_MAX {
            let end = Instant::now() + INLINE_TIME_MAX;
            let budget = Budget {
                chars_max: INLINE_CHARS_MAX,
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
            let permit = Cell::new(Some(lane.clone().acquire_owned().await.ok()?));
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
                        is_cancelled: &is_cancelled,
                    },
                    checks_max,
                    pause_at,
                );
                (batch, result)
            });
            (batch, is_expensive) = match turn.await.ok().filter(|_| Instant::now() < deadline)? {
                (batch, Ok(())) => (batch, false),
                (batch, Err(Stop::TooLong | Stop::Cancelled)) => (batch, true),
                (_, Err(Stop::Undecryptable)) => return None,
            };
        }
        Some(batch)
    }
}

impl Service {
    /// Screens a request that the user `sender` submits. Returns `None` if screening is off or cannot run; the
    /// sequencer tells the two apart. The work stops at the deadline.
    /// The second result lists the subjects that have a name, in their order.
    #[boxed]
    pub async fn screen(
        &self,
        subjects: Vec<Subject>,
        sender: String,
        deadline: Instant,
    ) -> Option<(Screened, Vec<Target>)> {
        let screener = self.screener().await.ok()??;
        let batch = Batch {
            node: self.node.clone(),
            search: screener.start(),
            named: Vec::with_capacity(subjects.len()),
            remaining: subjects.into(),
        };
        let Batch { search, named, .. } = self.lanes.run(batch, deadline).await?;
        let findings = Box::pin(screener.findings(&self.node, sender, search.flagged));
        let findings = tokio::time::timeout_at(deadline.into(), findings).await.ok()?;
        Some((
            Screened {
                revision: screener.revision,
                findings: findings.ok()?,
            },
            named,
        ))
    }
}
