//! The plan of a dry run: one entry per payment, kept in a temporary file until it is printed.

use super::summary::{Summary, format_issue};
use anyhow::Result;
use payments::{Decimal, Outcome, PaymentReport, SuspicionKind};
use serde::{Deserialize, Serialize};
use std::io::{self, BufRead, BufReader, BufWriter, Seek, Write};
use tempfile::SpooledTempFile;

/// A plan that is longer than this goes to disk.
const IN_MEMORY_BYTES_MAX: usize = 256 << 10;
/// A stopped import shows this many suspected duplicates of each file.
const SUSPECTS_SHOWN_MAX: usize = 20;

#[derive(Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
enum PaymentStatus {
    New,
    AlreadyPaid,
    AlreadyScheduled,
    SuspectedDuplicate,
    Refused,
}

#[derive(Serialize, Deserialize)]
struct PlanEntry {
    number: u64,
    line: u64,
    status: PaymentStatus,
    /// What the import would do: `pay`, `schedule`, `wait`, `refuse` or `nothing`.
    action: String,
    reference: Option<String>,
    debtor: Option<String>,
    creditor: Option<String>,
    amount: Option<String>,
    currency: Option<String>,
    /// The due date of a future payment.
    due: Option<String>,
    /// The ISO 20022 reason of a refusal.
    code: Option<String>,
    reason: Option<String>,
    /// Whether `--confirm` would lift the refusal or the warning.
    needs_confirmation: bool,
}

impl PlanEntry {
    fn from_report(payment: &PaymentReport) -> Self {
        let (status, action, due) = match &payment.outcome {
            Outcome::Settled | Outcome::Pending | Outcome::Waiting => (PaymentStatus::New, "pay", None),
            Outcome::Scheduled(date) => (PaymentStatus::New, "schedule", Some(date)),
            Outcome::NotDue(date) => (PaymentStatus::New, "wait", Some(date)),
            Outcome::AlreadySettled => (PaymentStatus::AlreadyPaid, "nothing", None),
            Outcome::AlreadyScheduled(date) => (PaymentStatus::AlreadyScheduled, "nothing", Some(date)),
            Outcome::Refused(_) => (PaymentStatus::Refused, "refuse", None),
        };
        let issues = if let Outcome::Refused(issues) = &payment.outcome {
            issues.as_slice()
        } else {
            &[]
        };
        let suspicion = payment.suspicion.as_ref();
        let issue_texts: Vec<String> = issues
            .iter()
            .map(|issue| {
                if issue.line == payment.line {
                    issue.sentence()
                } else {
                    format_issue(issue)
                }
            })
            .collect();
        Self {
            number: payment.number,
            line: payment.line,
            status: match suspicion {
                Some(it) if it.kind == SuspicionKind::Duplicate => PaymentStatus::SuspectedDuplicate,
                _ => status,
            },
            action: action.to_owned(),
            reference: payment
                .instruction_id
                .clone()
                .or_else(|| payment.end_to_end_id.clone()),
            debtor: payment.debtor.as_ref().map(ToString::to_string),
            creditor: payment.creditor.as_ref().map(ToString::to_string),
            amount: payment.amount.map(Decimal::to_text),
            currency: payment.currency.clone(),
            due: due.map(ToString::to_string),
            code: issues.first().map(|issue| issue.reason.code().to_owned()),
            reason: (!issue_texts.is_empty())
                .then(|| issue_texts.join("; "))
                .or_else(|| suspicion.map(|it| it.text.clone())),
            needs_confirmation: suspicion.is_some_and(|it| !it.is_confirmed),
        }
    }

    fn print(&self) {
        let Self {
            number, line, action, ..
        } = self;
        let status = match self.status {
            PaymentStatus::New => "new",
            PaymentStatus::AlreadyPaid => "already paid",
            PaymentStatus::AlreadyScheduled => "already scheduled",
            PaymentStatus::SuspectedDuplicate => "suspected duplicate",
            PaymentStatus::Refused => "refused",
        };
        let [amount, currency, creditor] =
            [&self.amount, &self.currency, &self.creditor].map(|it| it.as_deref().unwrap_or("?"));
        let remarks = [&self.due, &self.code, &self.reason].into_iter().flatten();
        let remarks: String = remarks.map(|text| format!("  {text}")).collect();
        let text = format!(
            "{number:>10} {line:>6}  {status:<19} {action:<8} {amount:>12} {currency} to {creditor}{remarks}"
        );
        println!("{}", logs::escape_for_terminal(&text));
    }
}

pub(super) struct Listing(BufWriter<SpooledTempFile>);

impl Default for Listing {
    fn default() -> Self {
        Self(BufWriter::new(SpooledTempFile::new(IN_MEMORY_BYTES_MAX)))
    }
}

impl Listing {
    pub(super) fn add(&mut self, payment: &PaymentReport) -> io::Result<()> {
        serde_json::to_writer(&mut self.0, &PlanEntry::from_report(payment))?;
        self.0.write_all(b"\n")
    }

    /// The entries as JSON.
    fn lines(&mut self) -> io::Result<impl Iterator<Item = io::Result<String>>> {
        self.0.flush()?;
        self.0.get_mut().rewind()?;
        Ok(BufReader::new(self.0.get_mut()).lines())
    }
}

/// Prints each file's summary and plan. With `only_suspects`, the plan is cut to the first payments that need
/// a confirmation.
pub(super) fn print(summaries: &mut [Summary], only_suspects: bool) -> Result<()> {
    for summary in summaries {
        summary.print();
        let Some(listing) = &mut summary.listing else {
            continue;
        };
        let mut shown_count = 0;
        for line in listing.lines()? {
            let entry: PlanEntry = serde_json::from_str(&line?)?;
            if only_suspects && (!entry.needs_confirmation || shown_count == SUSPECTS_SHOWN_MAX) {
                continue;
            }
            if shown_count == 0 {
                println!(
                    "{:>10} {:>6}  {:<19} {:<8} {:>12}",
                    "number", "line", "status", "action", "amount"
                );
            }
            entry.print();
            shown_count += 1;
        }
    }
    Ok(())
}

/// Prints an array of the summaries, each with its plan as `payments`.
pub(super) fn print_json(summaries: &mut [Summary]) -> Result<()> {
    print!("[");
    for (index, summary) in summaries.iter_mut().enumerate() {
        let mut summary_json = summary.to_json();
        summary_json["dry_run"] = true.into();
        let summary_json = summary_json.to_string();
        print!(
            "{}\n{},\"payments\":[",
            if index == 0 { "" } else { "," },
            &summary_json[..summary_json.len() - 1]
        );
        if let Some(listing) = &mut summary.listing {
            for (index, line) in listing.lines()?.enumerate() {
                print!("{}\n{}", if index == 0 { "" } else { "," }, line?);
            }
        }
        print!("]}}");
    }
    println!("\n]");
    Ok(())
}
