//! `shanraq payment-file import`: imports payment files into a running node, or previews the import. Every file gets a
//! summary, even if others fail.

mod listing;
mod summary;

pub use summary::Summary;

use super::encoding::PaymentEncodingArgs;
use crate::progress::StageProgressBar;
use anyhow::{Context, Error, Result, anyhow, ensure};
use clap::{Args, ValueEnum};
use cli_client::books::BooksClient;
use cli_client::grpc::RemoteArgs;
use cli_client::port::GrpcPort;
use cli_client::status_reports;
use jiff::Timestamp;
use ledger::TimestampNs;
use listing::Listing;
use payments::{
    BatchReport, Confirmation, DryRun, FuturePaymentPolicy, ImportFailure, ImportOptions, ImportReport,
    LedgerPort, Mapping, OpeningDate, PaymentFile, PaymentReport, PaymentsError, ReportSink,
    StatusReportHeader, StatusReportSpool, import_dated_opening_balances, import_file, open_payments,
    open_payments_from_bytes,
};
use serde_json::Value;
use std::collections::HashMap;
use std::io::{IsTerminal, Read};
use std::path::{Path, PathBuf};
use std::time::{SystemTime, UNIX_EPOCH};

/// Maximum attempts per file. An import starts over when it loses its locks, for example after a writer
/// change.
const ATTEMPTS_MAX: usize = 5;

/// Import payment files in ISO 20022 pain.001 (001.03 to 001.13) or CSV format. Repeating an import changes
/// nothing.
///
/// On a terminal, suspected duplicates stop the import before anything is booked. In a script, they are
/// refused and the other payments are booked.
///
/// Exits with 2 if any payment was refused; each file's status report (pain.002) lists them with reasons.
/// Exits with 1 if a file could not be imported completely. Later files are still imported, unless the ledger
/// stopped responding or the opening balances failed. A status report never overwrites a different one, but
/// gets a number: NAME.2.pain002.xml.
#[derive(Debug, Args)]
pub struct ImportArgs {
    #[command(flatten)]
    remote: RemoteArgs,
    /// The mapping file, which defines the bank's own accounts and how external ones settle. See
    /// docs/reference/payment-files.md.
    #[arg(long)]
    mapping: PathBuf,
    /// Opening balances (CSV), booked before the payments. An optional name column names unnamed accounts.
    #[arg(long)]
    opening: Option<PathBuf>,
    /// The day on which the opening balances count in the financial reports, such as 2026-10-31. Default: today.
    #[arg(long, value_name = "DAY", requires = "opening")]
    opening_date: Option<jiff::civil::Date>,
    #[command(flatten)]
    text: PaymentEncodingArgs,
    /// How to handle payments that are not due yet.
    #[arg(long, value_enum, default_value_t = FuturePayments::Refuse)]
    later: FuturePayments,
    /// Print the outcome that every payment would have, without changing anything.
    #[arg(long)]
    dry_run: bool,
    /// Pay these suspected duplicates: 3,5-9@CODE or all@CODE, with the numbers and the code that --dry-run prints.
    #[arg(long, value_name = "NUMBERS@CODE")]
    confirm: Vec<Confirmation>,
    /// On a terminal too, refuse suspected duplicates and book the rest without stopping.
    #[arg(long)]
    skip_duplicates: bool,
    /// Also pay payments that release 0.1.0 refused. That release required resubmitting them under a new id,
    /// so any that were resubmitted would be paid twice.
    #[arg(long)]
    retry_refused: bool,
    /// Directory for status reports. Default: next to each file.
    #[arg(long)]
    reports: Option<PathBuf>,
    /// Payment files.
    #[arg(required_unless_present = "opening")]
    files: Vec<PathBuf>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum FuturePayments {
    /// Refuse them (DT01). Import the same file again when they are due.
    Refuse,
    /// Skip them and report them as pending. Import the same file again when they are due.
    Wait,
    /// Schedule them in the ledger, which pays them on the due date if funds are available.
    Schedule,
    /// Book them now.
    Book,
}

impl ImportArgs {
    fn options(&self) -> ImportOptions {
        ImportOptions {
            now: Timestamp::now(),
            future_payments: match self.later {
                FuturePayments::Refuse => FuturePaymentPolicy::Refuse,
                FuturePayments::Wait => FuturePaymentPolicy::Wait,
                FuturePayments::Schedule => FuturePaymentPolicy::Schedule,
                FuturePayments::Book => FuturePaymentPolicy::Book,
            },
            retry_legacy_rejections: self.retry_refused,
            confirmations: self.confirm.clone(),
        }
    }
}

/// Runs the command. Returns false if anything was refused or the import stopped at suspected duplicates.
pub fn run(args: &ImportArgs) -> Result<bool> {
    // Otherwise the buffers that each pass frees would double the peak.
    allocator::set_eager_release(true);
    let mut mapping = Mapping::read(&args.mapping)?;
    mapping.encoding = args.text.encoding;
    let mut ledger = GrpcPort::new(args.remote.connect()?);
    if let Some(zone) = super::time_zone::resolve(&args.remote, Some(&mapping)) {
        mapping.set_time_zone(&zone)?;
    }
    let is_interactive = std::io::stdout().is_terminal() && !args.dry_run;
    let importer = Importer {
        args,
        mapping: &mapping,
        opening_date: args
            .opening_date
            .map(|day| super::period::opening_date(&args.remote, day))
            .transpose()?,
        piped_inputs: read_pipes(args)?,
    };
    let stops_at_suspects = is_interactive && !args.skip_duplicates;
    if args.dry_run || stops_at_suspects || !args.confirm.is_empty() {
        let mut plans = importer.import_all(&mut ImportTarget::DryRun(Box::new(DryRun::new(
            &mut ledger,
            Timestamp::now(),
        ))));
        check_confirmations(&args.confirm, &plans)?;
        if args.dry_run || stops_at_suspects && plans.iter().any(|plan| plan.suspected_duplicates > 0) {
            match args.remote.json {
                true => listing::print_json(&mut plans)?,
                false => listing::print(&mut plans, !args.dry_run)?,
            }
            if !args.dry_run {
                eprintln!(
                    "shanraq: nothing was booked because of suspected duplicates. Use --skip-duplicates to book \
                     the other payments, or --confirm to pay specific duplicates."
                );
            }
            return overall_result(&plans);
        }
    }
    let mut summaries = importer.import_all(&mut ImportTarget::Real(&mut ledger));
    if let Some(opening) = summaries.first_mut().filter(|summary| !summary.labels.is_empty()) {
        let named =
            BooksClient::new(&args.remote).and_then(|books| books.set_initial_labels(&opening.labels));
        opening.error = named
            .context("the names were not stored; importing the file again is safe")
            .err();
    }
    if args.remote.json {
        let values: Vec<Value> = summaries.iter().map(Summary::to_json).collect();
        println!("{}", serde_json::to_string_pretty(&values)?);
    } else {
        summaries.iter().for_each(Summary::print);
    }
    overall_result(&summaries)
}

fn overall_result(summaries: &[Summary]) -> Result<bool> {
    let failed_count = summaries.iter().filter(|summary| summary.error.is_some()).count();
    ensure!(
        failed_count == 0,
        "{failed_count} of {} files could not be imported completely",
        summaries.len()
    );
    Ok(summaries.iter().all(|summary| summary.refused == 0))
}

/// Rejects confirmations that match no file, which would otherwise be silently ignored. If a file could not
/// be planned, its own error is reported instead.
fn check_confirmations(confirmations: &[Confirmation], plans: &[Summary]) -> Result<()> {
    for Confirmation { code, rows } in confirmations {
        let Some((_, payment_count)) = plans
            .iter()
            .filter_map(|plan| plan.code_and_count)
            .find(|(file_code, _)| file_code == code)
        else {
            ensure!(
                plans.iter().any(|plan| plan.error.is_some()),
                "--confirm: no file has the code {code:08x}; if the file was changed, run --dry-run again. Nothing was booked"
            );
            continue;
        };
        let last_confirmed = rows.iter().flatten().map(|rows| *rows.end()).max().unwrap_or(0);
        ensure!(
            last_confirmed <= payment_count,
            "--confirm: there is no payment {last_confirmed}, the file has {payment_count}. Nothing was booked"
        );
    }
    Ok(())
}

/// Where an import writes.
enum ImportTarget<'p> {
    Real(&'p mut dyn LedgerPort),
    DryRun(Box<DryRun<'p>>),
}

impl ImportTarget<'_> {
    /// Adds the accounts that were opened for this file, or that a dry run would have opened.
    fn announce(&mut self, mut summary: Summary) -> Summary {
        if let Self::DryRun(ledger) = self {
            summary.notes.extend(ledger.take_announcements());
        } else if summary.accounts_opened > 0 {
            summary
                .notes
                .push(format!("new accounts opened: {}", summary.accounts_opened));
        }
        summary
    }

    fn ledger(&mut self) -> &mut dyn LedgerPort {
        match self {
            Self::Real(ledger) => *ledger,
            Self::DryRun(ledger) => ledger.as_mut(),
        }
    }
}

struct Importer<'a> {
    args: &'a ImportArgs,
    mapping: &'a Mapping,
    opening_date: Option<OpeningDate>,
    /// The contents of inputs that are pipes. They can be read only once, but may be planned and then imported.
    piped_inputs: HashMap<PathBuf, Vec<u8>>,
}

impl Importer<'_> {
    /// Imports every file, even if others fail. Only two failures skip the remaining files: failed opening
    /// balances, without which payments would be refused, and a ledger that stops responding.
    fn import_all(&self, target: &mut ImportTarget<'_>) -> Vec<Summary> {
        let mut summaries = Vec::new();
        let mut skip_reason = None;
        if let Some(path) = &self.args.opening {
            let name = file_name(path);
            let bytes = self
                .piped_inputs
                .get(path)
                .cloned()
                .map_or_else(|| read_with_size_limit(path), Ok);
            let result = bytes.and_then(|bytes| {
                book_opening_balances(&bytes, &name, self.mapping, self.opening_date, target.ledger())
            });
            let mut summary = Summary::from_result(&name, result);
            summary.listing = matches!(target, ImportTarget::DryRun(_)).then(Listing::default);
            if summary.error.is_some() {
                skip_reason = Some("skipped because the opening balances failed");
            }
            summaries.push(target.announce(summary));
        }
        for (index, path) in self.args.files.iter().enumerate() {
            if let ImportTarget::DryRun(ledger) = target
                && index + 1 == self.args.files.len()
            {
                ledger.begin_last_file();
            }
            let name = file_name(path);
            let summary = Summary::from_result(
                &name,
                skip_reason.map_or_else(
                    || self.import_one(path, &name, target),
                    |reason| Err(anyhow!(reason)),
                ),
            );
            if skip_reason.is_none() && summary.is_ledger_unresponsive() {
                skip_reason = Some("skipped because the ledger stopped responding");
            }
            summaries.push(target.announce(summary));
        }
        summaries
    }

    fn import_one(&self, path: &Path, name: &str, target: &mut ImportTarget<'_>) -> Result<Summary> {
        if status_reports::is_report(path, name)? {
            let mut summary = Summary::new(name);
            summary
                .notes
                .push("skipped: this is a status report, not a payment file".to_owned());
            return Ok(summary);
        }
        let file_dir = path.parent().filter(|parent| !parent.as_os_str().is_empty());
        let report_directory = self
            .args
            .reports
            .as_deref()
            .or(file_dir)
            .unwrap_or(Path::new("."));
        let report_directory = matches!(target, ImportTarget::Real(_)).then_some(report_directory);
        let bar = StageProgressBar::new(name);
        let file = match self.piped_inputs.get(path) {
            Some(bytes) => open_payments_from_bytes(bytes.clone(), self.mapping),
            None => open_payments(path, self.mapping, &mut |progress| bar.update(progress)),
        };
        let mut file = file.with_context(|| refused_message(name))?;
        drop(bar);
        let options = self.args.options();
        import_payment_file(
            file.as_mut(),
            name,
            self.mapping,
            &options,
            target.ledger(),
            report_directory,
        )
    }
}

/// Books opening balances.
fn book_opening_balances(
    bytes: &[u8],
    name: &str,
    mapping: &Mapping,
    date: Option<OpeningDate>,
    ledger: &mut dyn LedgerPort,
) -> Result<Summary> {
    let (bar, mut notes) = (StageProgressBar::new(name), Vec::new());
    let reports = import_dated_opening_balances(
        bytes,
        mapping,
        date,
        ledger,
        &mut |progress| bar.update(progress),
        &mut notes,
    )
    .with_context(|| format!("{name} was not booked completely"))?;
    Ok(Summary::from_opening(name, &reports, notes))
}

fn refused_message(name: &str) -> String {
    format!("{name} was refused; nothing in it was booked")
}

/// Imports a payment file and writes its status report to `report_directory`, even if the ledger stops responding
/// midway. A dry run passes `None` and collects a listing instead.
pub fn import_payment_file(
    file: &mut dyn PaymentFile,
    name: &str,
    mapping: &Mapping,
    options: &ImportOptions,
    ledger: &mut dyn LedgerPort,
    report_directory: Option<&Path>,
) -> Result<Summary> {
    let bar = StageProgressBar::new(name);
    let interrupted_message = || format!("{name} was not booked completely; importing it again is safe");
    let mut attempts = 1;
    let (result, OutcomeCollector { mut summary, spool }) = loop {
        let mut outcomes = OutcomeCollector {
            summary: Summary::new(name),
            spool: StatusReportSpool::default(),
        };
        outcomes.summary.listing = report_directory.is_none().then(Listing::default);
        match import_file(
            mapping,
            options,
            file,
            ledger,
            &mut |progress| bar.update(progress),
            &mut outcomes,
        ) {
            Err(ImportFailure {
                error: PaymentsError::Port(error),
                ..
            }) if error.is_lock_lost && attempts < ATTEMPTS_MAX => attempts += 1,
            result => break (result, outcomes),
        }
    };
    let report = match result {
        Ok(report) => report,
        Err(ImportFailure {
            error,
            report: Some(report),
        }) => {
            summary.error = Some(Error::new(error).context(interrupted_message()));
            *report
        }
        Err(ImportFailure { error, report: None }) => {
            let is_file_error = error.location().is_some() || matches!(error, PaymentsError::TooLarge { .. });
            // If the file became unreadable midway, the counts still show what was booked.
            summary.error = Some(Error::new(error).context(if is_file_error {
                refused_message(name)
            } else {
                interrupted_message()
            }));
            return Ok(summary);
        }
    };
    summary.add_report(&report);
    summary.accounts_opened = report.accounts_opened;
    if attempts > 1 {
        summary.notes.push(
            "the import lost its locks and restarted; payments booked until then count as settled before"
                .to_owned(),
        );
    }
    match report_directory
        .map(|directory| write_report(&report, spool, name, mapping, directory))
        .transpose()
    {
        Ok(path) => summary.report_path = path,
        Err(write_error) => {
            _ = summary
                .error
                .get_or_insert(write_error.context("the status report was not written"))
        }
    }
    Ok(summary)
}

/// Counts payments and collects them for the listing or the status report.
struct OutcomeCollector {
    summary: Summary,
    spool: StatusReportSpool,
}

impl ReportSink for OutcomeCollector {
    fn begin(&mut self, report: &ImportReport) {
        self.spool.begin(report);
    }

    fn add_payment(&mut self, payment: PaymentReport) -> Result<(), PaymentsError> {
        self.summary.add_payment(&payment);
        match &mut self.summary.listing {
            Some(listing) => Ok(listing.add(&payment)?),
            None => self.spool.add_payment(payment),
        }
    }

    fn end_batch(&mut self, batch: BatchReport) -> Result<(), PaymentsError> {
        match self.summary.listing {
            Some(_) => Ok(()),
            None => self.spool.end_batch(batch),
        }
    }
}

fn write_report(
    report: &ImportReport,
    spool: StatusReportSpool,
    name: &str,
    mapping: &Mapping,
    directory: &Path,
) -> Result<PathBuf> {
    let now = SystemTime::now().duration_since(UNIX_EPOCH)?.as_nanos();
    let created = TimestampNs(u64::try_from(now)?);
    let header = StatusReportHeader {
        message_id: format!("S{:x}", created.0),
        created_at: created,
        agent_bic: mapping.bank_bic().map(str::to_owned),
    };
    status_reports::save(directory, name, |out| Ok(spool.write(report, &header, out)?))
}

fn read_pipes(args: &ImportArgs) -> Result<HashMap<PathBuf, Vec<u8>>> {
    let is_pipe = |path: &&PathBuf| path.metadata().is_ok_and(|it| !it.is_file() && !it.is_dir());
    let pipes = args
        .opening
        .iter()
        .chain(&args.files)
        .filter(is_pipe)
        .map(|path| {
            let mut bytes = Vec::new();
            let read = std::fs::File::open(path)
                .and_then(|pipe| pipe.take(payments::FILE_BYTES_MAX + 1).read_to_end(&mut bytes));
            read.with_context(|| format!("cannot read {}", path.display()))?;
            Ok((path.clone(), bytes))
        });
    pipes.collect()
}

fn read_with_size_limit(path: &Path) -> Result<Vec<u8>> {
    let length = std::fs::metadata(path)
        .with_context(|| format!("cannot read {}", path.display()))?
        .len();
    let max_bytes = payments::FILE_BYTES_MAX;
    ensure!(
        length <= max_bytes,
        "{} has {length} bytes; the limit is {max_bytes}",
        path.display()
    );
    std::fs::read(path).with_context(|| format!("cannot read {}", path.display()))
}

fn file_name(path: &Path) -> String {
    path.file_name()
        .unwrap_or(path.as_os_str())
        .to_string_lossy()
        .into_owned()
}

#[cfg(test)]
mod tests;
