//! Imports a payment file: plans first, then books.
//!
//! 1. [`FileOutline`] checks the counts and totals.
//! 2. The import locks the file's debtors against other imports, and [`history`] reads their booked and
//!    scheduled payments once a row is not found under its own ids.
//! 3. Each row is looked up under its own ids, and the rest is compared by content ([`crate::duplicates`]) and by
//!    reference ([`crate::corrections`]).
//! 4. [`BookingPass`] books the new rows in the order of the file.
//!
//! Nothing is written before step 4. After a failure in that step, booked payments remain, and the next
//! import of the file recognizes them and continues. A dry run takes the same steps against a
//! [`DryRun`](crate::DryRun).

use crate::calendar::Calendar;
use crate::confirmation::Confirmation;
use crate::corrected_rows::CorrectedRows;
use crate::directory::DirectoryReader;
use crate::findings::Findings;
use crate::fingerprint::Fingerprint;
use crate::mapping::{DuplicatePolicy, Mapping};
use crate::outline::FileOutline;
use crate::parsed_file::ParsedOnce;
use crate::port::{LedgerPort, METADATA_BYTES_PER_CALL_MAX};
use crate::progress::{Progress, Stage};
use crate::report::{BatchReport, ImportReport, PaymentReport};
use crate::resolve::{Resolution, RowToResolve, resolve_ids};
use crate::run::BookingPass;
use crate::sorter::SortedRecords;
use crate::walk::PaymentFile;
use crate::{PaymentsError, cancellations, history, id_prefix, reversals, rows};
use jiff::Timestamp;
use ledger::{DescribeLedgerResult, EVENTS_PER_REQUEST_MAX, LedgerId};
use std::fmt;

const INCOMPLETE_SEARCH: &str =
    "your policies can hide transfers of a debtor, so the search for duplicates may be incomplete";

/// How a file is imported.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ImportOptions {
    pub now: Timestamp,
    /// How to handle payments that are not due yet.
    pub future_payments: FuturePaymentPolicy,
    /// Whether to pay what release `790cf8f` rejected. That version told users to resend those payments under a
    /// new reference.
    pub retry_legacy_rejections: bool,
    /// Whether to reject suspected duplicates even if the mapping only warns about them.
    pub refuse_duplicates: bool,
    /// Suspected duplicates that an operator wants paid.
    pub confirmations: Vec<Confirmation>,
}

impl ImportOptions {
    /// Returns the default options for an import at `now`.
    #[must_use]
    pub fn new(now: Timestamp) -> Self {
        Self {
            now,
            future_payments: FuturePaymentPolicy::Refuse,
            retry_legacy_rejections: false,
            refuse_duplicates: false,
            confirmations: Vec::new(),
        }
    }
}

/// How to handle a payment that is not due yet.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum FuturePaymentPolicy {
    /// Reject it (DT01). Importing the same file when it is due pays it.
    #[default]
    Refuse,
    /// Report it as pending. Importing the same file when it is due pays it.
    Wait,
    /// Schedule it in the ledger, which checks the funds when it is due.
    Schedule,
    /// Book it now.
    Book,
}

/// Receives the outcomes in file order. An error aborts the import.
pub trait ReportSink {
    /// Called before the first payment, with the partial report.
    fn begin(&mut self, _report: &ImportReport) {}

    /// # Errors
    /// Fails if the outcome cannot be stored.
    fn add_payment(&mut self, payment: PaymentReport) -> Result<(), PaymentsError>;

    /// Called after the last payment of each batch. The batch's own list of payments is empty.
    ///
    /// # Errors
    /// Fails if the outcome cannot be stored.
    fn end_batch(&mut self, batch: BatchReport) -> Result<(), PaymentsError>;
}

/// Keeps every outcome in memory.
#[derive(Default)]
struct CollectingSink {
    batches: Vec<BatchReport>,
    payments: Vec<PaymentReport>,
}

impl ReportSink for CollectingSink {
    fn add_payment(&mut self, payment: PaymentReport) -> Result<(), PaymentsError> {
        self.payments.push(payment);
        Ok(())
    }

    fn end_batch(&mut self, batch: BatchReport) -> Result<(), PaymentsError> {
        self.batches.push(BatchReport {
            payments: std::mem::take(&mut self.payments),
            ..batch
        });
        Ok(())
    }
}

/// Like [`import_file`], but collects every batch and payment in the report. Intended for small files.
///
/// # Errors
/// See [`import_file`].
pub fn import_collecting(
    mapping: &Mapping,
    options: &ImportOptions,
    file: &mut dyn PaymentFile,
    port: &mut dyn LedgerPort,
    progress: &mut dyn FnMut(Progress),
) -> Result<ImportReport, ImportFailure> {
    let mut sink = CollectingSink::default();
    let mut result = import_file(mapping, options, file, port, progress, &mut sink);
    if let Some(report) = result
        .as_mut()
        .map_or_else(|failure| failure.report.as_deref_mut(), Some)
    {
        report.batches = sink.batches;
    }
    result
}

/// The settings that are constant during one import.
pub(crate) struct ImportContext<'a> {
    pub(crate) mapping: &'a Mapping,
    pub(crate) options: &'a ImportOptions,
    pub(crate) calendar: Calendar,
}

/// Imports a file, passing the outcome of each payment and batch to `sink`. The returned report does not list
/// them.
///
/// # Errors
/// Fails if the file cannot be read, a ledger request fails or is denied, or a ledger's description
/// contradicts the mapping. The next import of the same file recognizes whatever was already booked.
pub fn import_file(
    mapping: &Mapping,
    options: &ImportOptions,
    file: &mut dyn PaymentFile,
    port: &mut dyn LedgerPort,
    progress: &mut dyn FnMut(Progress),
    sink: &mut dyn ReportSink,
) -> Result<ImportReport, ImportFailure> {
    let file = &mut ParsedOnce::new(file);
    let calendar = Calendar::new(mapping, options.now);
    let mut directory = DirectoryReader::new(&mut *port);
    let mut outline = FileOutline::read(mapping, &calendar, file, Some(&mut directory))?;
    let mapping = &mapping.with_directory(directory.finish()?);
    if !mapping.directory.is_empty() {
        // The outline holds account ids, which the directory has changed.
        outline = FileOutline::read(mapping, &calendar, file, None)?;
    }
    let context = ImportContext {
        mapping,
        options,
        calendar,
    };
    let mut report = ImportReport::new(&outline.file, outline.confirmation_code);
    match port.lock(&outline.lock_keys) {
        Err(error) if error.is_denied && mapping.duplicate_policy() == DuplicatePolicy::Warn => {
            report.notes.push(format!(
                "could not lock out concurrent imports of the same payments: {error}"
            ));
        }
        lock_result => lock_result.map_err(PaymentsError::from)?,
    }
    let findings = find_existing_payments(&context, &mut outline, file, port, progress, &mut report.notes);
    let result = findings.map_err(ImportFailure::from).and_then(|findings| {
        sink.begin(&report);
        BookingPass::new(&context, &outline, report).run(file, &findings, port, progress, sink)
    });
    port.unlock();
    result
}

/// Determines which rows the ledger already has, in any form. Read-only.
fn find_existing_payments(
    context: &ImportContext<'_>,
    outline: &mut FileOutline,
    file: &mut dyn PaymentFile,
    port: &mut dyn LedgerPort,
    progress: &mut dyn FnMut(Progress),
    notes: &mut Vec<String>,
) -> Result<SortedRecords<5>, PaymentsError> {
    let mut findings = Findings::default();
    if !outline.file.issues.is_empty() {
        return Ok(findings.finish()?);
    }
    outline.branches.read_history(port)?;
    let (mut history, mut is_history_loaded) = (history::History::default(), false);
    let mut corrected_rows = CorrectedRows::default();
    rows::for_each_chunk(context, outline, file, &mut |chunk| {
        budget::reserve(0)?;
        let bookable_rows = || {
            chunk
                .iter()
                .filter_map(|row| Some((row.number, row.bookable.as_ref()?)))
        };
        let candidates = bookable_rows().map(|(_, bookable)| RowToResolve {
            identity: &bookable.identity,
            min_attempt: bookable.min_attempt(context),
        });
        let mut resolutions = resolve_ids(context, &candidates.collect::<Vec<_>>(), port)?;
        if !is_history_loaded && resolutions.iter().any(|it| matches!(it, Resolution::Unused(_))) {
            history::load_transfers(context, outline, port, &mut history)?;
            is_history_loaded = true;
        }
        let bookables: Vec<_> = bookable_rows().map(|(_, bookable)| bookable).collect();
        history
            .schedule_ids
            .resolve(context, &bookables, &mut resolutions, port)?;
        id_prefix::check_unprefixed_ids(
            context,
            &mut history.schedule_ids,
            &bookables,
            &mut resolutions,
            port,
        )?;
        cancellations::check_markers(&bookables, &mut resolutions, port)?;
        for ((row_number, bookable), resolution) in bookable_rows().zip(resolutions) {
            let is_stored = matches!(resolution, Resolution::AlreadyStored(_));
            corrected_rows.add_row(row_number, &bookable.identity.attributes, is_stored);
            let mut own_transfer = Default::default();
            match resolution {
                Resolution::Unused(unused_id) => {
                    findings.record_unused_id(row_number, unused_id);
                    history
                        .corrections
                        .add_row(row_number, bookable, &context.calendar);
                }
                Resolution::AlreadyStored(transfer) => {
                    findings.record_own_transfer(row_number, transfer);
                    own_transfer = transfer;
                }
            }
            if !is_history_loaded || history.comparison.has_transfers() {
                let mut fingerprint = Fingerprint::new(
                    &bookable.identity.attributes,
                    bookable.identity.primary_id(),
                    outline.undated_day,
                    &context.calendar,
                );
                (fingerprint.row_number, fingerprint.transfer) = (row_number, own_transfer);
                history.comparison.add_row(fingerprint);
            }
        }
        progress(Progress {
            stage: Stage::Planning,
            done: chunk.last().map_or(0, |row| row.number),
            total: outline.row_count,
        });
        Ok(())
    })?;
    if !is_history_loaded {
        history::check_readable(context, outline, port, &mut history)?;
    }
    notes.extend(history.may_be_incomplete.then(|| INCOMPLETE_SEARCH.to_owned()));
    if is_history_loaded {
        history.comparison.finish(&context.calendar, &mut findings)?;
        let claimed = findings.take_claimed()?;
        corrected_rows.finish(&claimed, &mut findings)?;
        reversals::check_claimed(port, &claimed, &mut findings)?;
        history
            .corrections
            .finish(context, port, &claimed, &mut findings)?;
    }
    Ok(findings.finish()?)
}

/// An import that did not complete.
#[derive(Debug)]
pub struct ImportFailure {
    /// The cause.
    pub error: PaymentsError,
    /// The partial report, if booking had started. Payments without a response from the ledger are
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

/// Splits events into requests within the count and size limits of [`LedgerPort`], preserving their order.
pub(crate) fn split_requests<T>(
    events: &[T],
    metadata_of: impl Fn(&T) -> Option<&str>,
) -> impl Iterator<Item = &[T]> {
    let mut rest = events;
    std::iter::from_fn(move || {
        let mut bytes = 0;
        let fitting_count = rest
            .iter()
            .take(EVENTS_PER_REQUEST_MAX)
            .take_while(|event| {
                bytes += metadata_of(event).map_or(0, str::len);
                bytes <= METADATA_BYTES_PER_CALL_MAX
            })
            .count();
        // A single event should never be too large. If it is, the ledger rejects it.
        let (request, remaining) = rest.split_at(fitting_count.max(1).min(rest.len()));
        rest = remaining;
        (!request.is_empty()).then_some(request)
    })
}

/// Sets a ledger's name, currency and scale before anything is booked on it.
pub(crate) fn describe_ledger(
    mapping: &Mapping,
    port: &mut dyn LedgerPort,
    ledger: LedgerId,
) -> Result<(), PaymentsError> {
    let Some(currency) = mapping.currency_of_ledger(ledger) else {
        return Ok(());
    };
    match port.describe_ledger(&currency.description())? {
        DescribeLedgerResult::Described | DescribeLedgerResult::Unchanged => Ok(()),
        rejection => Err(PaymentsError::Ledger {
            ledger: ledger.0,
            text: format!(
                "cannot hold {} with {} decimals: {rejection}",
                currency.code, currency.scale
            ),
        }),
    }
}

pub(crate) fn check_result_count(
    item_name: &str,
    requested: usize,
    received: usize,
) -> Result<(), PaymentsError> {
    if requested == received {
        return Ok(());
    }
    Err(PaymentsError::InvalidResponse(format!(
        "{received} results for {requested} {item_name}"
    )))
}
