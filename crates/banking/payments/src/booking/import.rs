//! Imports a payment file: plans first, then books.
//!
//! 1. [`FileOutline`] checks the counts and totals.
//! 2. The import locks the file's debtors against other imports, and [`history`] reads their booked and
//!    scheduled payments once a row is not found under its own ids.
//! 3. Each row is looked up under its own ids, and the rest is compared by content ([`crate::planning::duplicates`]) and by
//!    reference ([`crate::planning::corrections`]).
//! 4. [`BookingPass`] books the new rows in the order of the file.
//!
//! Nothing is written before step 4. After a failure in that step, booked payments remain, and the next
//! import of the file recognizes them and continues. A dry run takes the same steps against a
//! [`DryRun`](crate::booking::DryRun).

use crate::booking::run::BookingPass;
use crate::planning::ImportOptions;
use crate::planning::directory_reader::DirectoryReader;
use crate::planning::existing::find_existing_payments;
use crate::planning::options::ImportContext;
use crate::planning::outline::FileOutline;
use crate::readers::parsed_file::ParsedOnce;
use ledger::{DescribeLedgerResult, LedgerId};
use payment_model::calendar::Calendar;
use payment_model::{
    BatchReport, ImportReport, LedgerPort, Mapping, PaymentFile, PaymentReport, PaymentsError, Progress,
};
use std::fmt;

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
    let report = ImportReport::new(&outline.file, outline.confirmation_code);
    port.lock(&outline.lock_keys).map_err(PaymentsError::from)?;
    let findings = find_existing_payments(&context, &mut outline, file, port, progress);
    let result = findings.map_err(ImportFailure::from).and_then(|findings| {
        sink.begin(&report);
        BookingPass::new(&context, &outline, report).run(file, &findings, port, progress, sink)
    });
    port.unlock();
    result
}

/// An import that did not complete.
#[derive(Debug)]
pub struct ImportFailure {
    /// The cause.
    pub error: PaymentsError,
    /// The partial report, if booking had started. Payments without a response from the ledger are
    /// [`Outcome::Pending`](payment_model::Outcome::Pending).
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

/// Gives ledgers what the mapping states about them, before anything is booked on them.
pub(crate) fn describe_ledgers(
    mapping: &Mapping,
    port: &mut dyn LedgerPort,
    ledgers: impl IntoIterator<Item = LedgerId>,
) -> Result<(), PaymentsError> {
    let currencies: Vec<_> = ledgers
        .into_iter()
        .filter_map(|it| mapping.currency_of_ledger(it))
        .collect();
    if currencies.is_empty() {
        return Ok(());
    }
    let stored = port.ledger_descriptions()?;
    for currency in currencies {
        match port.describe_ledger(&currency.description(&stored))? {
            DescribeLedgerResult::Described | DescribeLedgerResult::Unchanged => {}
            rejection => {
                return Err(PaymentsError::Ledger {
                    ledger: currency.ledger.0,
                    text: format!(
                        "cannot hold {} with {} decimals: {rejection}",
                        currency.code, currency.scale
                    ),
                });
            }
        }
    }
    Ok(())
}
