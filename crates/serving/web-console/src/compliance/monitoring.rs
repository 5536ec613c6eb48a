//! Turns transaction monitoring on and off, and asks for the decisions that it needs. Its card is on the page of the cases.

use super::cases::{PATH, queue};
use super::{button, complaint, finish, review};
use crate::amount;
use crate::controls::label;
use crate::layout::PageResult;
use crate::money::directory::{Directory, account_name};
use crate::params::Params;
use crate::problem::Problem;
use crate::ui::{self, Field, Tone};
use crate::visitor::Visitor;
use api_types::compliance::monitoring::{MonitoringStatus, SetMonitoring, StructuringDecision};
use api_types::values::Decimal;
use maud::{Html, html};

pub(crate) const API: &str = "/v1/aml/rules";

/// The fields of one decision about structuring: a threshold, whose name is `name`, and the choice to have none.
pub(crate) fn decision_fields(v: &Visitor, name: &str, threshold: Field, form: &Params) -> Html {
    let off = format!("{name}_off");
    html! {
        (threshold.amount().hint(t!(v, "structuring-threshold-hint")))
        label.choice {
            input type="checkbox" name=(off) value="true" checked[form.get(&off) == "true"];
            (t!(v, "structuring-off"))
        }
    }
}

/// Reads [`decision_fields`]. Returns `None` unless exactly one of them holds a valid decision.
pub(crate) fn decision(v: &Visitor, name: &str, form: &Params, scale: usize) -> Option<StructuringDecision> {
    match (form.given(name), form.get(&format!("{name}_off")) == "true") {
        (None, true) => Some(StructuringDecision::Off),
        (Some(text), false) => amount::parse(v.language, text, scale)
            .ok()
            .filter(|amount| *amount > 0)
            .map(StructuringDecision::Threshold),
        _ => None,
    }
}

fn threshold_name(ledger: u32) -> String {
    format!("structuring_{ledger}")
}

fn threshold_label(v: &Visitor, directory: &Directory, ledger: u32) -> String {
    format!(
        "{}, {}",
        t!(v, "structuring-threshold"),
        directory.currency(v, ledger)
    )
}

fn exempt_name(account: Decimal) -> String {
    format!("exempt_{account}")
}

/// The request that a form stands for, and its changes for the review.
async fn plan(v: &Visitor, form: &Params) -> Result<(SetMonitoring, Vec<review::Setting>), Problem> {
    let enabled = form.get("enabled") == "true";
    let mut settings = vec![review::switch(v, t!(v, "monitoring"), enabled)];
    if !enabled {
        return Ok((SetMonitoring { enabled, rules: None }, settings));
    }
    let status: MonitoringStatus = v.get_as(API).await?;
    if status.enabled {
        settings.clear();
    }
    let directory = Directory::load(v, &status.proposed_exempt_accounts).await?;
    let mut decisions = Vec::new();
    for &ledger in &status.undecided_ledgers {
        let decided = decision(v, &threshold_name(ledger), form, directory.scale(ledger));
        let decided = decided.ok_or_else(|| complaint("structuring_undecided"))?;
        settings.push(review::Setting {
            name: threshold_label(v, &directory, ledger),
            old: String::new(),
            new: match decided {
                StructuringDecision::Threshold(amount) => directory.money_text(v, ledger, amount),
                StructuringDecision::Off => t!(v, "compliance-off"),
            },
        });
        decisions.push((ledger, decided));
    }
    let mut exempt = Vec::new();
    for &id in &status.proposed_exempt_accounts {
        if form.get(&exempt_name(id)) == "true" {
            settings.push(review::Setting {
                name: t!(v, "monitoring-exempt"),
                old: String::new(),
                new: directory
                    .account(id)
                    .map_or_else(|| id.to_string(), |it| account_name(v, it)),
            });
            exempt.push(id.0);
        }
    }
    let mut rules = status.rules;
    rules.decide_structuring(&decisions);
    rules.exempt(&exempt);
    Ok((
        SetMonitoring {
            enabled,
            rules: Some(rules),
        },
        settings,
    ))
}

pub(super) async fn switch(v: Visitor, form: Params) -> PageResult {
    let result = match plan(&v, &form).await {
        Ok((_, settings)) if review::is_due(&form) => {
            return Ok(review::page(&v, PATH, &form, html! {}, &settings));
        }
        Ok((body, _)) => v.put(API, &body).await.map(|_| PATH.to_owned()),
        Err(problem) => Err(problem),
    };
    finish(&v, result, async |notice| queue(&v, &form, notice).await).await
}

/// The form that turns monitoring on, or adds the decisions that it lacks. `form` is a refused submission, if there was one.
fn decision_form(v: &Visitor, status: &MonitoringStatus, directory: &Directory, form: &Params) -> Html {
    let is_fresh = form.given("enabled").is_none();
    let action = if status.enabled {
        "structuring-decide"
    } else {
        "monitoring-turn-on"
    };
    let fields = html! {
        (ui::hidden("enabled", "true"))
        @for &ledger in &status.undecided_ledgers {
            @let name = threshold_name(ledger);
            (decision_fields(v, &name, Field::new(&name, threshold_label(v, directory, ledger), form.get(&name)), form))
        }
        @if !status.proposed_exempt_accounts.is_empty() { p.muted { (t!(v, "monitoring-exempt-hint")) } }
        @for &id in &status.proposed_exempt_accounts {
            @let name = exempt_name(id);
            label.choice {
                input type="checkbox" name=(name) value="true" checked[is_fresh || form.get(&name) == "true"];
                (directory.link(v, id))
            }
        }
        div { button { (t!(v, action)) } }
    };
    review::form(v, PATH, fields)
}

/// Empty for a visitor who may not read the rules.
pub(super) async fn card(v: &Visitor, form: &Params) -> Result<Html, Problem> {
    if !v.can("getMonitoringRules") {
        return Ok(html! {});
    }
    let status: MonitoringStatus = v.get_as(API).await?;
    let directory = Directory::load(v, &status.proposed_exempt_accounts).await?;
    let is_incomplete = status.enabled && !status.undecided_ledgers.is_empty();
    let (tone, state) = match status.enabled {
        true if is_incomplete => (Tone::Bad, "monitoring-incomplete"),
        true => (Tone::Good, "compliance-on"),
        false => (Tone::Neutral, "compliance-off"),
    };
    let undecided: Vec<String> = status
        .undecided_ledgers
        .iter()
        .map(|it| directory.currency(v, *it))
        .collect();
    let rules_off: Vec<String> = status
        .rules_off
        .iter()
        .map(|it| label(v, "case-kind", it))
        .collect();
    let body = html! {
        p.muted { (t!(v, "monitoring-hint")) }
        @if is_incomplete { (ui::notice(Tone::Warn, t!(v, "structuring-undecided", currencies = undecided.join(", ")))) }
        @if !rules_off.is_empty() { p { (t!(v, "monitoring-rules-off", rules = rules_off.join(", "))) } }
        @if status.enabled { details { summary { (t!(v, "controls-rules-in-force")) } pre { (format!("{:#}", serde_json::json!(status.rules))) } } }
        @if v.can("setMonitoringRules") {
            @if is_incomplete || !status.enabled { (decision_form(v, &status, &directory, form)) }
            @if status.enabled { (button(v, PATH, &t!(v, "monitoring-turn-off"), &[("enabled", "false"), review::FIELD])) }
        }
    };
    Ok(ui::card_with(
        &t!(v, "monitoring"),
        ui::badge(tone, &t!(v, state)),
        body,
    ))
}
