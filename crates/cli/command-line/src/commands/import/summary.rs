//! The result of importing one file, or of its dry run, as text and as JSON.

use super::listing::Listing;
use anyhow::{Error, Result};
use payments::{
    ImportReport, InitialLabel, Issue, OpeningReport, Outcome, PaymentReport, PaymentsError, SuspicionKind,
};
use runtime::causes::format_chain;
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::path::PathBuf;

/// The result of importing one file.
pub struct Summary {
    file: String,
    pub(super) settled: u64,
    already_settled: u64,
    /// Payments or balances that were not booked.
    pub refused: u64,
    /// Payments for which the ledger returned no result.
    pub(super) without_result: u64,
    /// Payments that are not due yet, scheduled or not.
    not_due: u64,
    /// The subset of `not_due` that an earlier import scheduled.
    already_scheduled: u64,
    /// Payments that look like one in the ledger and are not confirmed, whether they are paid or refused.
    pub(super) suspected_duplicates: u64,
    /// The file's code for `--confirm`, and how many payments it has.
    pub(super) code_and_count: Option<(u32, u64)>,
    /// Set in a dry run.
    pub(super) listing: Option<Listing>,
    refusals_by_reason: BTreeMap<&'static str, RefusalGroup>,
    /// Every refused opening balance. Refused payments are listed in the status report instead.
    opening_refusals: Option<Vec<OpeningRefusal>>,
    /// The account names in a file of opening balances.
    pub(super) labels: Vec<InitialLabel>,
    pub(super) notes: Vec<String>,
    /// The number of accounts that the payments opened.
    pub(super) accounts_opened: u64,
    pub(super) report_path: Option<PathBuf>,
    /// Why the file could not be imported completely.
    pub(super) error: Option<Error>,
}

/// An opening balance that was refused.
#[derive(Clone, Debug, serde::Serialize)]
struct OpeningRefusal {
    line: u64,
    account: String,
    currency: String,
    code: &'static str,
    text: String,
}

/// Payments refused for one reason.
#[derive(Clone, Debug, Default, serde::Serialize)]
struct RefusalGroup {
    count: u64,
    example: String,
}

impl Summary {
    pub(super) fn new(name: &str) -> Self {
        Self {
            file: name.to_owned(),
            settled: 0,
            already_settled: 0,
            refused: 0,
            without_result: 0,
            not_due: 0,
            already_scheduled: 0,
            suspected_duplicates: 0,
            code_and_count: None,
            listing: None,
            refusals_by_reason: BTreeMap::new(),
            opening_refusals: None,
            labels: Vec::new(),
            notes: Vec::new(),
            accounts_opened: 0,
            report_path: None,
            error: None,
        }
    }

    pub(super) fn from_result(name: &str, result: Result<Self>) -> Self {
        result.unwrap_or_else(|error| Self {
            error: Some(error),
            ..Self::new(name)
        })
    }

    /// Returns an error if the file could not be imported completely.
    pub fn into_result(mut self) -> Result<Self> {
        match self.error.take() {
            None => Ok(self),
            Some(error) => Err(error),
        }
    }

    pub(super) fn is_ledger_unresponsive(&self) -> bool {
        let causes = self.error.iter().flat_map(Error::chain);
        causes
            .filter_map(|cause| cause.downcast_ref())
            .any(|error| matches!(error, PaymentsError::Port(_) | PaymentsError::InvalidResponse(_)))
    }

    /// Summarizes a file of opening balances.
    pub fn from_opening(name: &str, reports: &[OpeningReport], notes: Vec<String>) -> Self {
        let mut summary = Self {
            opening_refusals: Some(reports.iter().flat_map(opening_refusals).collect()),
            labels: reports.iter().filter_map(|report| report.label.clone()).collect(),
            notes,
            ..Self::new(name)
        };
        reports
            .iter()
            .for_each(|report| summary.count_outcome(&report.outcome));
        summary
    }

    pub(super) fn add_payment(&mut self, payment: &PaymentReport) {
        let suspicion = payment.suspicion.as_ref();
        self.suspected_duplicates +=
            u64::from(suspicion.is_some_and(|it| !it.is_confirmed && it.kind != SuspicionKind::Cancelled));
        self.already_scheduled += u64::from(matches!(payment.outcome, Outcome::AlreadyScheduled(_)));
        self.count_outcome(&payment.outcome);
    }

    pub(super) fn add_report(&mut self, report: &ImportReport) {
        self.code_and_count = Some((report.confirmation_code, report.totals.total()));
        self.notes.clone_from(&report.notes);
        let file_level_note =
            |issue: &Issue| format!("the whole file: {} {}", issue.reason.code(), format_issue(issue));
        self.notes.extend(report.issues.iter().map(file_level_note));
    }

    fn count_outcome(&mut self, outcome: &Outcome) {
        let issues = match outcome {
            Outcome::Settled => return self.settled += 1,
            Outcome::AlreadySettled => return self.already_settled += 1,
            Outcome::Pending | Outcome::Waiting => return self.without_result += 1,
            Outcome::NotDue(_) | Outcome::Scheduled(_) | Outcome::AlreadyScheduled(_) => {
                return self.not_due += 1;
            }
            Outcome::Refused(issues) => issues,
        };
        self.refused += 1;
        let Some(issue) = issues.first() else { return };
        let refusals = self.refusals_by_reason.entry(issue.reason.code()).or_default();
        refusals.count += 1;
        if refusals.example.is_empty() {
            refusals.example = format_issue(issue);
        }
    }

    /// Prints the summary as text.
    pub fn print(&self) {
        print!("{}", self.to_text());
    }

    pub(super) fn to_text(&self) -> String {
        let Self {
            file,
            settled,
            already_settled,
            refused,
            ..
        } = self;
        let dry_run_prefix = if self.listing.is_some() { "would be " } else { "" };
        let mut lines = vec![format!(
            "{file}: {settled} {dry_run_prefix}settled, {already_settled} settled before, {refused} {dry_run_prefix}refused"
        )];
        if self.without_result > 0 {
            lines[0] += &format!(", {} without a result", self.without_result);
        }
        if self.not_due > 0 {
            lines[0] += &format!(", {} not yet due", self.not_due);
        }
        if self.already_scheduled > 0 {
            lines[0] += &format!(" ({} scheduled before)", self.already_scheduled);
        }
        if let Some((code, _)) = self.code_and_count.filter(|_| self.suspected_duplicates > 0) {
            lines.push(format!(
                "    suspected duplicates: {}; list them with --dry-run, and pay them with --confirm NUMBERS@{code:08x}",
                self.suspected_duplicates
            ));
        }
        let by_reason = self
            .refusals_by_reason
            .iter()
            .filter(|_| self.opening_refusals.is_none());
        for (reason, RefusalGroup { count, example }) in by_reason {
            lines.push(format!("    {reason} {count:>6}  example: {example}"));
        }
        for refusal in self.opening_refusals.iter().flatten() {
            let OpeningRefusal {
                line,
                account,
                currency,
                code,
                text,
            } = refusal;
            lines.push(format!("    line {line}: {account} {currency}: {code} {text}"));
        }
        lines.extend(self.notes.iter().map(|note| format!("    note: {note}")));
        if let Some(report) = &self.report_path {
            lines.push(format!("    status report: {}", report.display()));
        }
        if let Some(error) = &self.error {
            lines.push(format!("    error: {}", format_chain(error)));
        }
        lines.join("\n") + "\n"
    }

    /// The summary as printed by `--json`.
    pub fn to_json(&self) -> Value {
        let mut value = json!({
            "file": self.file,
            "settled": self.settled,
            "already_settled": self.already_settled,
            "refused": self.refused,
            "not_answered": self.without_result,
            "waiting": self.not_due,
            "already_scheduled": self.already_scheduled,
            "suspected_duplicates": self.suspected_duplicates,
            "confirmation_code": self.code_and_count.map(|(code, _)| format!("{code:08x}")),
            "reasons": self.refusals_by_reason,
            "notes": self.notes,
            "status_report": self.report_path,
        });
        if let Some(refusals) = &self.opening_refusals {
            value["refusals"] = json!(refusals);
        }
        if let Some(error) = &self.error {
            value["error"] = json!(format_chain(error));
        }
        value
    }
}

pub(super) fn format_issue(issue: &Issue) -> String {
    match issue.line {
        0 => issue.sentence(),
        line => format!("line {line}: {}", issue.sentence()),
    }
}

fn opening_refusals(report: &OpeningReport) -> Vec<OpeningRefusal> {
    let issues = match &report.outcome {
        Outcome::Refused(issues) => issues.as_slice(),
        _ => &[],
    };
    let refusal = |issue: &Issue| OpeningRefusal {
        line: report.line,
        account: report.account.clone(),
        currency: report.currency.clone(),
        code: issue.reason.code(),
        text: issue.text.clone(),
    };
    issues.iter().map(refusal).collect()
}
