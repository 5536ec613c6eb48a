//! What plans and receipts share: the counts of outcomes and the table of payments.

use crate::ui::{self, Tone};
use crate::visitor::Visitor;
use api_types::payment_files::{FilePayment, FilePaymentOutcome as Outcome, PaymentCounts};
use maud::{Html, html};
use std::collections::BTreeMap;

fn tone(outcome: Outcome) -> Tone {
    match outcome {
        Outcome::Paid | Outcome::Scheduled => Tone::Good,
        Outcome::AlreadyPaid | Outcome::AlreadyScheduled => Tone::Neutral,
        Outcome::NotDue | Outcome::Unknown | Outcome::Waiting => Tone::Warn,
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
pub(super) fn counts(v: &Visitor, counts: &PaymentCounts, is_plan: bool) -> Html {
    let counts = [
        (Outcome::Paid, counts.paid),
        (Outcome::Scheduled, counts.scheduled),
        (Outcome::AlreadyPaid, counts.already_paid),
        (Outcome::AlreadyScheduled, counts.already_scheduled),
        (Outcome::NotDue, counts.not_due),
        (Outcome::Refused, counts.refused),
        (Outcome::Unknown, counts.unknown),
        (Outcome::Waiting, counts.waiting.unwrap_or(0)),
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
fn amount(v: &Visitor, payment: &FilePayment) -> Html {
    let text = payment.details.amount.as_deref().unwrap_or_default();
    let scale = text.split_once('.').map_or(0, |(_, decimals)| decimals.len());
    html! {
        @if let Ok(minor_units) = text.replace('.', "").parse::<u128>() {
            (v.amount(minor_units, scale)) " " bdi.muted { (payment.details.currency.as_deref().unwrap_or_default()) }
        }
    }
}

/// The exact sum of decimals as the API gives them, or `None` if it overflows.
fn sum(v: &Visitor, amounts: &[&str], currency: &str) -> Option<String> {
    let decimals = |text: &str| text.split_once('.').map_or(0, |(_, decimals)| decimals.len());
    let usual = payments::iso_currency(currency).map_or(0, |it| usize::from(it.minor_units));
    let scale = amounts.iter().copied().map(decimals).fold(usual, usize::max);
    let mut total = 0u128;
    for &text in amounts {
        let digits = text.replace('.', "") + &"0".repeat(scale - decimals(text));
        total = total.checked_add(digits.parse().ok()?)?;
    }
    Some(v.amount(total, scale))
}

/// The total of some payments in each currency.
pub(super) fn totals(v: &Visitor, payments: &[&FilePayment]) -> Html {
    let mut by_currency: BTreeMap<&str, Vec<&str>> = BTreeMap::new();
    for details in payments.iter().map(|it| &it.details) {
        if let Some((currency, amount)) = details.currency.as_deref().zip(details.amount.as_deref()) {
            by_currency.entry(currency).or_default().push(amount);
        }
    }
    html! {
        @for (currency, amounts) in by_currency {
            div { (sum(v, &amounts, currency).unwrap_or_else(|| t!(v, "amount-error-large"))) " " bdi.muted { (currency) } }
        }
    }
}

fn outcome(v: &Visitor, payment: &FilePayment, is_plan: bool) -> Html {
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

pub(super) fn payments(v: &Visitor, label: &str, payments: &[&FilePayment], is_plan: bool) -> Html {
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
                    (ui::user_text(payment.details.debtor_name.as_deref())) " "
                    bdi.id { (payment.details.debtor_account.as_deref().unwrap_or_default()) } br;
                    (ui::user_text(payment.details.creditor_name.as_deref())) " "
                    bdi.id { (payment.details.creditor_account.as_deref().unwrap_or_default()) }
                }
                td.number { (amount(v, payment)) }
                td.file-outcome { (outcome(v, payment, is_plan)) }
            }
        }
    };
    ui::table(label, head, rows)
}
