//! `shanraq import`: payment files into a running node. Owns: files in, status reports out, and that what became of
//! every file is told, whatever became of the others.

mod reports;

use crate::causes::told;
use crate::port::GrpcPort;
use crate::progress::Bar;
use crate::remote::RemoteArgs;
use anyhow::{Context, Error, Result, anyhow, ensure};
use clap::{Args, ValueEnum};
use jiff::Timestamp;
use ledger::TimestampNs;
use payments::{
    ImportFailure, ImportOptions, ImportReport, Issue, LaterPayments, LedgerPort, Mapping, OpeningReport,
    Outcome, PaymentFile, PaymentReport, PaymentsError, StatusReportHeader, StatusReportSpool, Tell,
    import_file, import_opening_balances, open_payments,
};
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::fs::File;
use std::path::{Path, PathBuf};
use std::time::{SystemTime, UNIX_EPOCH};

/// Book payment files: ISO 20022 pain.001 (001.03 to 001.13) and CSV. Repeating an import changes nothing.
///
/// Exits with 2 when payments were refused; each file's status report (pain.002) says which and why. Exits with 1 when
/// a file could not be imported to its end; the files after it are imported all the same, unless the ledger no longer
/// answers or it is the opening balances that failed. A report never overwrites an earlier one that says otherwise, but
/// takes a number: NAME.2.pain002.xml.
#[derive(Debug, Args)]
pub struct ImportArgs {
    #[command(flatten)]
    remote: RemoteArgs,
    /// Says which accounts are our bank's own and how others settle; see docs/payments.md.
    #[arg(long)]
    mapping: PathBuf,
    /// Opening balances (CSV), booked before the payments.
    #[arg(long)]
    opening: Option<PathBuf>,
    /// What is done with payments that are to be executed on a later day.
    #[arg(long, value_enum, default_value_t = Later::Refuse)]
    later: Later,
    /// Also pay what version 0.1.0 refused. It asked for such payments under a new identification: those that were sent
    /// again so would be paid twice.
    #[arg(long)]
    retry_refused: bool,
    /// Where status reports are written; default: beside each file.
    #[arg(long)]
    reports: Option<PathBuf>,
    /// Payment files.
    #[arg(required = true)]
    files: Vec<PathBuf>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum Later {
    /// Refuse them (DT01); the same file pays them when their day has come.
    Refuse,
    /// Leave them alone and report them as pending; the same file pays them when their day has come.
    Wait,
    /// Put them on the ledger's schedule: it pays them when their day begins, if there are funds then.
    Schedule,
    /// Book them now.
    Book,
}

/// How payments are taken today, by the calendar of the bank.
pub fn options_today(mapping: &Mapping) -> ImportOptions {
    ImportOptions {
        today: Timestamp::now().to_zoned(mapping.zone()).date(),
        ..ImportOptions::default()
    }
}

impl ImportArgs {
    fn options(&self, mapping: &Mapping) -> ImportOptions {
        ImportOptions {
            later: match self.later {
                Later::Refuse => LaterPayments::Refuse,
                Later::Wait => LaterPayments::Wait,
                Later::Schedule => LaterPayments::Schedule,
                Later::Book => LaterPayments::Book,
            },
            retry_refused: self.retry_refused,
            ..options_today(mapping)
        }
    }
}

/// Runs the command; false when something was refused.
pub fn run(args: &ImportArgs) -> Result<bool> {
    let mapping = Mapping::read(&args.mapping)?;
    let mut port = GrpcPort::new(args.remote.connect()?);
    let summaries = import_all(args, &mapping, &mut port);
    if args.remote.json {
        let all: Vec<Value> = summaries.iter().map(Summary::to_json).collect();
        println!("{}", serde_json::to_string_pretty(&all)?);
    } else {
        summaries.iter().for_each(Summary::print);
    }
    let failed = summaries.iter().filter(|summary| summary.error.is_some()).count();
    let of = summaries.len();
    ensure!(
        failed == 0,
        "{failed} of {of} files could not be imported to their end"
    );
    Ok(summaries.iter().all(|summary| summary.refused == 0))
}

/// Imports every file, however the others fare. Two things stop the rest: opening balances that fail, since a payment
/// that is refused for want of them could never be made again, and a ledger that no longer answers.
fn import_all(args: &ImportArgs, mapping: &Mapping, port: &mut dyn LedgerPort) -> Vec<Summary> {
    let mut summaries = Vec::new();
    let mut barrier = None;
    if let Some(path) = &args.opening {
        let name = file_name(path);
        let done = read(path).and_then(|bytes| opening(&bytes, &name, mapping, port));
        let summary = Summary::of(&name, done);
        if summary.error.is_some() {
            barrier = Some("was not begun, since the opening balances failed");
        }
        summaries.push(summary);
    }
    for path in &args.files {
        let name = file_name(path);
        let summary = match barrier {
            Some(why) => Summary::of(&name, Err(anyhow!(why))),
            None => Summary::of(&name, file_at(path, &name, args, mapping, port)),
        };
        if barrier.is_none() && summary.is_without_answer() {
            barrier = Some("was not begun, since the ledger no longer answers");
        }
        summaries.push(summary);
    }
    summaries
}

fn file_at(
    path: &Path,
    name: &str,
    args: &ImportArgs,
    mapping: &Mapping,
    port: &mut dyn LedgerPort,
) -> Result<Summary> {
    if reports::is_report(path, name)? {
        let mut summary = Summary::new(name);
        summary
            .notes
            .push("a status report of an import, no payments: passed over".to_owned());
        return Ok(summary);
    }
    let beside = path.parent().filter(|parent| !parent.as_os_str().is_empty());
    let reports = args.reports.as_deref().or(beside);
    let reports = reports.unwrap_or(Path::new("."));
    let bar = Bar::new(name);
    let mut file =
        open_payments(path, mapping, &mut |progress| bar.show(progress)).with_context(|| refused(name))?;
    drop(bar);
    payments_file(file.as_mut(), name, mapping, args.options(mapping), port, reports)
}

/// What became of a file.
pub struct Summary {
    file: String,
    settled: u64,
    already_settled: u64,
    /// Payments or balances that were not booked.
    pub refused: u64,
    /// Payments that the ledger did not answer.
    pending: u64,
    /// Payments whose day has not come.
    waiting: u64,
    reasons: BTreeMap<&'static str, Refusals>,
    /// Every opening balance that was refused; what else is refused stands in the status report.
    refusals: Option<Vec<Refusal>>,
    notes: Vec<String>,
    report: Option<PathBuf>,
    /// Why it could not be imported to its end.
    error: Option<Error>,
}

/// An opening balance that was refused.
#[derive(Clone, Debug, serde::Serialize)]
struct Refusal {
    line: u64,
    account: String,
    currency: String,
    code: &'static str,
    text: String,
}

/// Payments refused for one reason.
#[derive(Clone, Debug, Default, serde::Serialize)]
struct Refusals {
    count: u64,
    example: String,
}

impl Summary {
    fn new(name: &str) -> Self {
        Self {
            file: name.to_owned(),
            settled: 0,
            already_settled: 0,
            refused: 0,
            pending: 0,
            waiting: 0,
            reasons: BTreeMap::new(),
            refusals: None,
            notes: Vec::new(),
            report: None,
            error: None,
        }
    }

    fn of(name: &str, done: Result<Self>) -> Self {
        done.unwrap_or_else(|error| Self {
            error: Some(error),
            ..Self::new(name)
        })
    }

    /// An error when the file could not be imported to its end.
    pub fn complete(mut self) -> Result<Self> {
        match self.error.take() {
            None => Ok(self),
            Some(error) => Err(error),
        }
    }

    fn is_without_answer(&self) -> bool {
        let causes = self.error.iter().flat_map(Error::chain);
        causes
            .filter_map(|cause| cause.downcast_ref())
            .any(|error| matches!(error, PaymentsError::Port(_) | PaymentsError::Answer(_)))
    }

    fn count(&mut self, outcome: &Outcome) {
        let issues = match outcome {
            Outcome::Settled => return self.settled += 1,
            Outcome::AlreadySettled => return self.already_settled += 1,
            Outcome::Pending => return self.pending += 1,
            Outcome::Waits(_) | Outcome::Scheduled(_) => return self.waiting += 1,
            Outcome::Refused(issues) => issues,
        };
        self.refused += 1;
        let Some(issue) = issues.first() else { return };
        let refusals = self.reasons.entry(issue.reason.code()).or_default();
        refusals.count += 1;
        if refusals.example.is_empty() {
            refusals.example = told_issue(issue);
        }
    }

    /// For people.
    pub fn print(&self) {
        print!("{}", self.text());
    }

    fn text(&self) -> String {
        let Self {
            file,
            settled,
            already_settled,
            refused,
            ..
        } = self;
        let mut lines = vec![format!(
            "{file}: {settled} settled, {already_settled} settled before, {refused} refused"
        )];
        if self.pending > 0 {
            lines[0] += &format!(", {} without a result", self.pending);
        }
        if self.waiting > 0 {
            lines[0] += &format!(", {} wait for their day", self.waiting);
        }
        let in_short = self.reasons.iter().filter(|_| self.refusals.is_none());
        for (reason, Refusals { count, example }) in in_short {
            lines.push(format!("    {reason} {count:>6}  such as: {example}"));
        }
        for refusal in self.refusals.iter().flatten() {
            let Refusal {
                line,
                account,
                currency,
                code,
                text,
            } = refusal;
            lines.push(format!("    line {line}: {account} {currency}: {code} {text}"));
        }
        lines.extend(self.notes.iter().map(|note| format!("    note: {note}")));
        if let Some(report) = &self.report {
            lines.push(format!("    status report: {}", report.display()));
        }
        if let Some(error) = &self.error {
            lines.push(format!("    error: {}", told(error)));
        }
        lines.join("\n") + "\n"
    }

    /// For scripts.
    pub fn to_json(&self) -> Value {
        let mut value = json!({
            "file": self.file,
            "settled": self.settled,
            "already_settled": self.already_settled,
            "refused": self.refused,
            "not_answered": self.pending,
            "waiting": self.waiting,
            "reasons": self.reasons,
            "notes": self.notes,
            "status_report": self.report,
        });
        if let Some(refusals) = &self.refusals {
            value["refusals"] = json!(refusals);
        }
        if let Some(error) = &self.error {
            value["error"] = json!(told(error));
        }
        value
    }
}

fn told_issue(issue: &Issue) -> String {
    match issue.line {
        0 => issue.text.clone(),
        line => format!("line {line}: {}", issue.text),
    }
}

/// Books opening balances.
pub fn opening(bytes: &[u8], name: &str, mapping: &Mapping, port: &mut dyn LedgerPort) -> Result<Summary> {
    let bar = Bar::new(name);
    let reports: Vec<OpeningReport> =
        import_opening_balances(bytes, mapping, port, &mut |progress| bar.show(progress))
            .with_context(|| format!("{name} was not booked as a whole"))?;
    let mut summary = Summary::new(name);
    reports.iter().for_each(|report| summary.count(&report.outcome));
    summary.refusals = Some(reports.iter().flat_map(refusals).collect());
    Ok(summary)
}

fn refusals(report: &OpeningReport) -> Vec<Refusal> {
    let issues = match &report.outcome {
        Outcome::Refused(issues) => issues.as_slice(),
        _ => &[],
    };
    let refusal = |issue: &Issue| Refusal {
        line: report.line,
        account: report.account.clone(),
        currency: report.currency.clone(),
        code: issue.reason.code(),
        text: issue.text.clone(),
    };
    issues.iter().map(refusal).collect()
}

fn refused(name: &str) -> String {
    format!("{name} is refused; nothing of it was booked")
}

/// Books a payment file and writes its status report; also when the ledger stops answering midway.
pub fn payments_file(
    file: &mut dyn PaymentFile,
    name: &str,
    mapping: &Mapping,
    options: ImportOptions,
    port: &mut dyn LedgerPort,
    reports: &Path,
) -> Result<Summary> {
    let bar = Bar::new(name);
    let broke_off = || format!("{name} was not booked to its end; importing it again is safe");
    let mut told = Told {
        summary: Summary::new(name),
        payments: StatusReportSpool::new(tempfile::tempfile().context("no room for the status report")?),
    };
    let done = import_file(
        mapping,
        options,
        file,
        port,
        &mut |progress| bar.show(progress),
        &mut told,
    );
    let (report, mut error) = match done {
        Ok(report) => (report, None),
        Err(ImportFailure {
            error,
            report: Some(report),
        }) => (*report, Some(Error::new(error).context(broke_off()))),
        Err(ImportFailure { error, report: None }) => {
            let is_ledger = matches!(
                error,
                PaymentsError::Port(_)
                    | PaymentsError::Answer(_)
                    | PaymentsError::Ledger { .. }
                    | PaymentsError::Denied(_)
            );
            let said = if is_ledger { broke_off() } else { refused(name) };
            return Err(error).context(said);
        }
    };
    let Told {
        mut summary,
        payments,
    } = told;
    summary.notes.clone_from(&report.notes);
    for issue in &report.issues {
        summary.notes.push(format!(
            "the whole file: {} {}",
            issue.reason.code(),
            told_issue(issue)
        ));
    }
    match write_report(&report, payments, name, mapping, reports) {
        Ok(path) => summary.report = Some(path),
        Err(unwritten) => error = error.or(Some(unwritten.context("the status report was not written"))),
    }
    summary.error = error;
    Ok(summary)
}

/// Counts payments and keeps them for the status report, as they are told.
struct Told {
    summary: Summary,
    payments: StatusReportSpool<File>,
}

impl Tell for Told {
    fn begin(&mut self, report: &ImportReport) {
        self.payments.begin(report);
    }

    fn payment(&mut self, batch: usize, payment: PaymentReport) -> Result<(), PaymentsError> {
        self.summary.count(&payment.outcome);
        self.payments.payment(batch, payment)
    }
}

fn write_report(
    report: &ImportReport,
    payments: StatusReportSpool<File>,
    name: &str,
    mapping: &Mapping,
    directory: &Path,
) -> Result<PathBuf> {
    let now = SystemTime::now().duration_since(UNIX_EPOCH)?.as_nanos();
    let created = TimestampNs(u64::try_from(now)?);
    let header = StatusReportHeader {
        message_id: format!("S{:x}", created.0),
        created,
        agent_bic: mapping.bank_bic().map(str::to_owned),
    };
    reports::keep(directory, name, |out| Ok(payments.write(report, &header, out)?))
}

fn read(path: &Path) -> Result<Vec<u8>> {
    let length = std::fs::metadata(path)
        .with_context(|| format!("cannot read {}", path.display()))?
        .len();
    let most = payments::FILE_BYTES_MAX;
    ensure!(
        length <= most,
        "{} has {length} bytes; at most {most} are read",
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
