//! What plans and receipts share: the counts of outcomes and the table of payments.

use crate::json::Json as _;
use crate::ui::{self, Tone};
use crate::visitor::Visitor;
use maud::{Markup, html};
use serde_json::Value;

const OUTCOMES: [(&str, Tone); 7] = [
    ("paid", Tone::Good),
    ("scheduled", Tone::Good),
    ("already_paid", Tone::Neutral),
    ("already_scheduled", Tone::Neutral),
    ("not_due", Tone::Warn),
    ("refused", Tone::Bad),
    ("unknown", Tone::Warn),
];

/// A plan words the outcomes that it would cause in the future tense.
fn outcome_label(v: &Visitor, outcome: &str, is_plan: bool) -> String {
    let planned = v
        .language
        .lookup(&format!("files-planned-{outcome}"), None)
        .filter(|_| is_plan);
    planned.unwrap_or_else(|| t!(v, &format!("files-outcome-{outcome}")))
}

/// A badge for each outcome that occurs.
pub(super) fn counts(v: &Visitor, counts: &Value, is_plan: bool) -> Markup {
    html! {
        div.file-counts {
            @for (outcome, tone) in OUTCOMES.into_iter().filter(|(outcome, _)| counts.number(outcome) > 0) {
                (ui::badge(tone, &format!("{}: {}", outcome_label(v, outcome, is_plan), v.count(counts.number(outcome)))))
            }
        }
    }
}

/// The API gives amounts with a decimal point.
fn amount(v: &Visitor, payment: &Value) -> Markup {
    let text = payment.text("amount");
    let scale = text.split_once('.').map_or(0, |(_, decimals)| decimals.len());
    html! {
        @if let Ok(minor_units) = text.replace('.', "").parse::<u128>() {
            (v.amount(minor_units, scale)) " " bdi.muted { (payment.text("currency")) }
        }
    }
}

fn outcome(v: &Visitor, payment: &Value, is_plan: bool) -> Markup {
    let (name, code) = (payment.text("outcome"), payment.text("reason_code"));
    let tone = OUTCOMES
        .into_iter()
        .find(|(known, _)| *known == name)
        .map_or(Tone::Neutral, |(_, tone)| tone);
    html! {
        @if payment["needs_confirmation"] == true {
            label.choice {
                input type="checkbox" name="confirm" value=(payment.number("number"));
                (t!(v, "files-confirm", line = payment.number("line").to_string()))
            }
        } @else {
            (ui::badge(tone, &outcome_label(v, name, is_plan))) " " (payment.text("due"))
            @if !code.is_empty() {
                (v.language.lookup(&format!("files-reason-{code}"), None).unwrap_or_default()) " " span.muted { (code) }
            }
        }
        @if let Some(reason) = payment["reason"].as_str() { p.muted lang="en" { (reason) } }
    }
}

pub(super) fn payments(v: &Visitor, label: &str, payments: &[&Value], is_plan: bool) -> Markup {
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
                    @match payment["transfer_id"].as_str().filter(|_| !is_plan) {
                        Some(id) => { a href={ "/console/transfers/" (id) } { (payment.number("line")) } }
                        None => { (payment.number("line")) }
                    }
                }
                td.secondary { bdi { (payment.text("reference")) } }
                td.secondary { bdi.id { (payment.text("debtor_account")) } br; bdi.id { (payment.text("creditor_account")) } }
                td.number { (amount(v, payment)) }
                td.file-outcome { (outcome(v, payment, is_plan)) }
            }
        }
    };
    ui::table(label, head, rows)
}
