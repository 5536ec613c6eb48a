//! What plans and receipts share: the counts of outcomes and the table of payments.

use crate::ui::{self, Tone};
use crate::visitor::Visitor;
use api_types::payment_files::FilePaymentOutcome as Outcome;
use api_types::payment_files::{FilePayment, PaymentCounts};
use maud::{Markup, html};

fn tone(outcome: Outcome) -> Tone {
    match outcome {
        Outcome::Paid | Outcome::Scheduled => Tone::Good,
        Outcome::AlreadyPaid | Outcome::AlreadyScheduled => Tone::Neutral,
        Outcome::NotDue | Outcome::Unknown => Tone::Warn,
        Outcome::Refused => Tone::Bad,
    }
}

/// A plan words the outcomes that it would cause in the future tense.
fn outcome_label(v: &Visitor, outcome: Outcome, is_plan: bool) -> String {
    let outcome = outcome.name();
    let planned = v
        .language
        .lookup(&format!("files-planned-{outcome}"), None)
        .filter(|_| is_plan);
    planned.unwrap_or_else(|| t!(v, &format!("files-outcome-{outcome}")))
}

/// A badge for each outcome that occurs.
pub(super) fn counts(v: &Visitor, counts: &PaymentCounts, is_plan: bool) -> Markup {
    let counts = [
        (Outcome::Paid, counts.paid),
        (Outcome::Scheduled, counts.scheduled),
        (Outcome::AlreadyPaid, counts.already_paid),
        (Outcome::AlreadyScheduled, counts.already_scheduled),
        (Outcome::NotDue, counts.not_due),
        (Outcome::Refused, counts.refused),
        (Outcome::Unknown, counts.unknown),
    ];
    html! {
        div.file-counts {
            @for (outcome, count) in counts.into_iter().filter(|(_, count)| *count > 0) {
                (ui::badge(tone(outcome), &format!("{}: {}", outcome_label(v, outcome, is_plan), v.count(count))))
            }
        }
    }
}

/// The API gives amounts with a decimal point.
fn amount(v: &Visitor, payment: &FilePayment) -> Markup {
    let text = payment.details.amount.as_deref().unwrap_or_default();
    let scale = text.split_once('.').map_or(0, |(_, decimals)| decimals.len());
    html! {
        @if let Ok(minor_units) = text.replace('.', "").parse::<u128>() {
            (v.amount(minor_units, scale)) " " bdi.muted { (payment.details.currency.as_deref().unwrap_or_default()) }
        }
    }
}

fn outcome(v: &Visitor, payment: &FilePayment, is_plan: bool) -> Markup {
    let code = payment.reason_code.as_deref().unwrap_or_default();
    html! {
        @if payment.details.needs_confirmation == Some(true) {
            label.choice {
                input type="checkbox" name="confirm" value=(payment.number);
                (t!(v, "files-confirm", line = payment.line.to_string()))
            }
        } @else {
            (ui::badge(tone(payment.outcome), &outcome_label(v, payment.outcome, is_plan))) " " (payment.due.as_deref().unwrap_or_default())
            @if !code.is_empty() {
                (v.language.lookup(&format!("files-reason-{code}"), None).unwrap_or_default()) " " span.muted { (code) }
            }
        }
        @if let Some(reason) = payment.details.reason.as_deref() { p.muted lang="en" { (reason) } }
    }
}

pub(super) fn payments(v: &Visitor, label: &str, payments: &[&FilePayment], is_plan: bool) -> Markup {
    let head = html! {
        th { (t!(v, "files-line")) }
        th.secondary { (t!(v, "files-reference")) }
        th.secondary { (t!(v, "files-parties")) }
        th.number { (t!(v, "files-amount")) }
        th { (t!(v, "files-outcome")) }
    };
    let rows = html! {
        @for payment in payments {
            tr {
                td {
                    @match payment.transfer_id.filter(|_| !is_plan) {
                        Some(id) => { a href={ "/console/transfers/" (id) } { (payment.line) } }
                        None => { (payment.line) }
                    }
                }
                td.secondary { bdi { (payment.details.reference.as_deref().unwrap_or_default()) } }
                td.secondary {
                    bdi.id { (payment.details.debtor_account.as_deref().unwrap_or_default()) } br;
                    bdi.id { (payment.details.creditor_account.as_deref().unwrap_or_default()) }
                }
                td.number { (amount(v, payment)) }
                td.file-outcome { (outcome(v, payment, is_plan)) }
            }
        }
    };
    ui::table(label, head, rows)
}
