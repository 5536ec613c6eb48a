//! Imports a file of payments: first it plans, then it books.
//!
//! 1. [`Outline`] checks the counts and totals.
//! 2. The import locks the file's debtors against other imports, and [`history`] reads their booked and scheduled payments.
//! 3. Each row is looked up under its own ids, and the rest is compared by content ([`Comparison`]).
//! 4. [`Run`] books the new rows in the order of the file.
//!
//! Nothing is written before step 4. A failure in it leaves what was booked, and the next import of the file finds that and goes on.
//! A dry run takes the same steps against a [`DryRun`](crate::DryRun).

use crate::calendar::Calendar;
use crate::confirmation::Confirmation;
use crate::duplicates::Comparison;
use crate::findings::{Findings, Relation};
use crate::fingerprint::Fingerprint;
use crate::mapping::{Mapping, Repeated};
use crate::outline::Outline;
use crate::port::{LedgerPort, METADATA_BYTES_PER_CALL_MAX};
use crate::progress::{Progress, Stage};
use crate::report::{BatchReport, ImportReport, PaymentReport};
use crate::resolve::{Candidate, Resolution, resolve};
use crate::run::Run;
use crate::sorter::Sorted;
use crate::walk::PaymentFile;
use crate::{PaymentsError, history, rows};
use jiff::Timestamp;
use ledger::{DescribeLedgerResult, EVENTS_PER_REQUEST_MAX, LedgerId};
use std::fmt;

/// How a file is imported.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ImportOptions {
    pub now: Timestamp,
    /// What is done with payments that are not due yet.
    pub later: LaterPayments,
    /// Whether to pay what version 0.1.0 refused. It told people to send those payments under another reference.
    pub retry_refused: bool,
    /// Whether suspected duplicates are refused even if the mapping only warns about them.
    pub refuse_duplicates: bool,
    /// Suspected duplicates that an operator wants paid.
    pub confirmations: Vec<Confirmation>,
}

impl ImportOptions {
    /// The defaults, for an import at that time.
    #[must_use]
    pub fn at(now: Timestamp) -> Self {
        Self {
            now,
            later: LaterPayments::Refuse,
            retry_refused: false,
            refuse_duplicates: false,
            confirmations: Vec::new(),
        }
    }
}

/// What is done with a payment that is not due yet.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum LaterPayments {
    /// It is refused (DT01); the same file pays it when it is due.
    #[default]
    Refuse,
    /// It waits: it is reported as pending, and the same file pays it when it is due.
    Wait,
    /// It goes on the ledger's schedule, which checks the funds when it is due.
    Schedule,
    /// It is booked now.
    Book,
}

/// Receives the outcomes, in the order of the file. An error ends the import.
pub trait Tell {
    /// Called before the first payment, with the report as far as it is known.
    fn begin(&mut self, _report: &ImportReport) {}

    /// # Errors
    /// When the outcome cannot be stored.
    fn payment(&mut self, payment: PaymentReport) -> Result<(), PaymentsError>;

    /// Called after the last payment of each batch. The batch's own list of payments is empty.
    ///
    /// # Errors
    /// When the outcome cannot be stored.
    fn batch(&mut self, batch: BatchReport) -> Result<(), PaymentsError>;
}

/// Keeps every outcome in memory.
#[derive(Default)]
struct Collected {
    batches: Vec<BatchReport>,
    payments: Vec<PaymentReport>,
}

impl Tell for Collected {
    fn payment(&mut self, payment: PaymentReport) -> Result<(), PaymentsError> {
        self.payments.push(payment);
        Ok(())
    }

    fn batch(&mut self, batch: BatchReport) -> Result<(), PaymentsError> {
        self.batches.push(BatchReport {
            payments: std::mem::take(&mut self.payments),
            ..batch
        });
        Ok(())
    }
}

/// As [`import_file`], with every batch and payment in the report. For small files.
///
/// # Errors
/// As [`import_file`].
pub fn import_collecting(
    mapping: &Mapping,
    options: &ImportOptions,
    file: &mut dyn PaymentFile,
    port: &mut dyn LedgerPort,
    progress: &mut dyn FnMut(Progress),
) -> Result<ImportReport, ImportFailure> {
    let mut collected = Collected::default();
    let mut done = import_file(mapping, options, file, port, progress, &mut collected);
    if let Some(report) = done
        .as_mut()
        .map_or_else(|failure| failure.report.as_deref_mut(), Some)
    {
        report.batches = collected.batches;
    }
    done
}

/// What stays the same throughout one import.
pub(crate) struct Context<'a> {
    pub(crate) mapping: &'a Mapping,
    pub(crate) options: &'a ImportOptions,
    pub(crate) calendar: Calendar,
}

/// Imports a file, and hands the outcome of each payment and batch to `tell`. The report holds none of them.
///
/// # Errors
/// When the file cannot be read, the ledger does not answer or denies a request, or a ledger's description contradicts the mapping.
/// The next import of the same file finds whatever was booked by then.
pub fn import_file(
    mapping: &Mapping,
    options: &ImportOptions,
    file: &mut dyn PaymentFile,
    port: &mut dyn LedgerPort,
    progress: &mut dyn FnMut(Progress),
    tell: &mut dyn Tell,
) -> Result<ImportReport, ImportFailure> {
    let context = Context {
        mapping,
        options,
        calendar: Calendar::new(mapping, options.now),
    };
    let mut outline = Outline::read(mapping, &context.calendar, file)?;
    let mut report = ImportReport::of(&outline.file, outline.code);
    match port.lock(&outline.locks) {
        Err(error) if error.is_denied && mapping.repeated() == Repeated::Warn => {
            report.notes.push(format!(
                "other imports of the same payments are not locked out: {error}"
            ));
        }
        locked => locked.map_err(PaymentsError::from)?,
    }
    let planned = plan(&context, &mut outline, file, port, progress, &mut report.notes);
    let done = planned.map_err(ImportFailure::from).and_then(|findings| {
        tell.begin(&report);
        Run::new(&context, &outline, report).book(file, &findings, port, progress, tell)
    });
    port.unlock();
    done
}

/// Finds out which rows the ledger already has, in any form. It only reads.
fn plan(
    context: &Context<'_>,
    outline: &mut Outline,
    file: &mut dyn PaymentFile,
    port: &mut dyn LedgerPort,
    progress: &mut dyn FnMut(Progress),
    notes: &mut Vec<String>,
) -> Result<Sorted<5>, PaymentsError> {
    let (mut comparison, mut findings) = (Comparison::default(), Findings::default());
    if !outline.file.issues.is_empty() {
        return Ok(findings.finish()?);
    }
    outline.branches.read_history(port)?;
    if history::read(context, outline, port, &mut comparison)? {
        notes.push(
            "your policies can hide transfers of a debtor, so the search for duplicates may be incomplete"
                .to_owned(),
        );
    }
    rows::for_each_chunk(context, outline, file, &mut |chunk| {
        let open = || {
            chunk
                .iter()
                .filter_map(|row| Some((row.number, row.open.as_ref()?)))
        };
        let candidates = open().map(|(_, open)| Candidate {
            identity: &open.identity,
            from_attempt: open.first_attempt(context),
        });
        let resolutions = resolve(context, &candidates.collect::<Vec<_>>(), port)?;
        for ((row, open), resolution) in open().zip(resolutions) {
            let mut own = Default::default();
            match resolution {
                Resolution::Free(free) => findings.free_id(row, free),
                Resolution::Stored(transfer) => {
                    findings.relate(row, Relation::Same, transfer);
                    own = transfer;
                }
            }
            if comparison.has_transfers() {
                let mut fingerprint = Fingerprint::new(
                    &open.identity.facts,
                    open.identity.first,
                    outline.undated,
                    &context.calendar,
                );
                (fingerprint.row, fingerprint.transfer) = (row, own);
                comparison.add_row(fingerprint);
            }
        }
        progress(Progress {
            stage: Stage::Planning,
            done: chunk.last().map_or(0, |row| row.number),
            total: outline.rows,
        });
        Ok(())
    })?;
    comparison.finish(&context.calendar, &mut findings)?;
    Ok(findings.finish()?)
}

/// An import that was not carried to its end.
#[derive(Debug)]
pub struct ImportFailure {
    /// What stopped it.
    pub error: PaymentsError,
    /// What is known of each payment, when booking had begun: those that the ledger did not answer are
    /// [`Outcome::Pending`](crate::Outcome::Pending).
    pub report: Option<Box<ImportReport>>,
}

impl fmt::Display for ImportFailure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.error.fmt(f)
    }
}

impl std::error::Error for ImportFailure {
    fn source(&self) -> Option<&(dyn std::error::Error + 'static)> {
        self.error.source()
    }
}

impl From<PaymentsError> for ImportFailure {
    fn from(error: PaymentsError) -> Self {
        Self { error, report: None }
    }
}

impl From<ImportFailure> for PaymentsError {
    fn from(failure: ImportFailure) -> Self {
        failure.error
    }
}

/// Cuts events into calls as [`LedgerPort`] wants them, bounded in number and in bytes; the order stays.
pub(crate) fn calls<T>(events: &[T], metadata: impl Fn(&T) -> Option<&str>) -> impl Iterator<Item = &[T]> {
    let mut rest = events;
    std::iter::from_fn(move || {
        let mut bytes = 0;
        let fitting = rest
            .iter()
            .take(EVENTS_PER_REQUEST_MAX)
            .take_while(|event| {
                bytes += metadata(event).map_or(0, str::len);
                bytes <= METADATA_BYTES_PER_CALL_MAX
            })
            .count();
        // One event alone is never too large; should it be, refusing it is the ledger's.
        let (call, after) = rest.split_at(fitting.max(1).min(rest.len()));
        rest = after;
        (!call.is_empty()).then_some(call)
    })
}

/// Names a ledger and gives it currency and scale, before anything is booked on it.
pub(crate) fn describe_ledger(
    mapping: &Mapping,
    port: &mut dyn LedgerPort,
    ledger: LedgerId,
) -> Result<(), PaymentsError> {
    let Some(currency) = mapping.currency_of(ledger) else {
        return Ok(());
    };
    match port.describe_ledger(&currency.description())? {
        DescribeLedgerResult::Described | DescribeLedgerResult::Unchanged => Ok(()),
        refused => Err(PaymentsError::Ledger {
            ledger: ledger.0,
            text: format!(
                "cannot hold {} with {} decimals: {refused}",
                currency.code, currency.scale
            ),
        }),
    }
}

pub(crate) fn same_count(what: &str, asked: usize, answered: usize) -> Result<(), PaymentsError> {
    if asked == answered {
        return Ok(());
    }
    Err(PaymentsError::Answer(format!(
        "{answered} results for {asked} {what}"
    )))
}
