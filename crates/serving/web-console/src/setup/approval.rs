//! The step that turns approval on, in one change with a threshold for every currency.

use super::{Step, finish, page, require_permission, submit_button};
use crate::amount::{self, AmountError};
use crate::layout::{PageResult, redirect};
use crate::money::directory::{Directory, ledger_name};
use crate::params::Params;
use crate::ui::{self, Field, Tone};
use crate::visitor::Visitor;
use api_types::approvals::{ApprovalRulesInForce, NewAmountRule, SetApprovalRules, StoredAmountRule};
use api_types::ledgers::Ledger;
use api_types::values::MinorUnits;
use axum::http::StatusCode;
use axum::response::IntoResponse as _;
use maud::html;

pub(super) const PATH: &str = "/console/setup/approval";
pub(super) const API: &str = "/v1/approval-rules";

/// The ledgers without a rule.
pub(crate) fn without_threshold<'a>(
    rules: &ApprovalRulesInForce,
    directory: &'a Directory,
) -> Vec<&'a Ledger> {
    let ledgers = directory.ledgers.iter();
    ledgers
        .filter(|it| rules.rules.iter().all(|rule| rule.ledger != it.ledger))
        .collect()
}

pub(super) fn step(
    v: &Visitor,
    form: &Params,
    rules: &ApprovalRulesInForce,
    directory: &Directory,
    has_approvers: bool,
    is_sharded: bool,
) -> Step {
    let missing = without_threshold(rules, directory);
    let is_done = rules.enabled && !rules.rules.is_empty() && missing.is_empty();
    let field = |ledger: &Ledger, prefix: &str, key: &str| {
        let name = format!("{prefix}-{}", ledger.ledger);
        let label = format!("{}, {}", t!(v, key), directory.currency(v, ledger.ledger));
        Field::new(&name, label, form.get(&name)).amount()
    };
    let fields = html! {
        @for ledger in missing {
            div.field-row {
                (field(ledger, "above", "approvals-amount-max").required())
                @if !is_sharded { (field(ledger, "daily", "setup-daily-total")) }
            }
        }
        (submit_button(&t!(v, "setup-turn-on")))
    };
    let body = html! {
        @if is_done {
            p { a href="/console/approvals" { (t!(v, "approvals-rules")) } }
        } @else if directory.ledgers.is_empty() {
            p { a href="/console/accounts/new" { (t!(v, "setup-needs-currency")) } }
        } @else if has_approvers {
            (ui::form(v, PATH, fields))
        } @else {
            p { (t!(v, "setup-needs-approvers")) }
        }
    };
    Step {
        name: "approval",
        is_done,
        body,
    }
}

fn unchanged(rule: &StoredAmountRule) -> NewAmountRule {
    NewAmountRule {
        ledger: rule.ledger,
        amount_max: rule.amount_max.map(|it| MinorUnits(it.0)),
        daily_total_max: rule.daily_total_max.map(|it| MinorUnits(it.0)),
        exempt: Some(rule.exempt.iter().map(|name| name.as_str().into()).collect()),
        unlimited: rule.unlimited.then_some(true),
    }
}

fn parse_rule(v: &Visitor, form: &Params, ledger: &Ledger) -> Result<NewAmountRule, AmountError> {
    let parse = |text: &str| amount::parse(v.language, text, ledger.scale.into()).map(MinorUnits);
    let above = form.get(&format!("above-{}", ledger.ledger));
    let daily = form.given(&format!("daily-{}", ledger.ledger));
    Ok(NewAmountRule {
        ledger: ledger.ledger,
        amount_max: Some(parse(above)?),
        daily_total_max: daily.map(parse).transpose()?,
        exempt: None,
        unlimited: None,
    })
}

pub(super) async fn enable(v: Visitor, form: Params) -> PageResult {
    require_permission(&v)?;
    let current: ApprovalRulesInForce = v.get_as(API).await?;
    let directory = Directory::load(&v, &[]).await?;
    let missing = without_threshold(&current, &directory);
    if missing.is_empty() {
        return Ok(redirect(super::PATH));
    }
    let mut rules: Vec<NewAmountRule> = current.rules.iter().map(unchanged).collect();
    for ledger in missing {
        let Ok(rule) = parse_rule(&v, &form, ledger) else {
            let message = t!(v, "setup-bad-amount", currency = ledger_name(ledger));
            let checklist = page(&v, &form, ui::notice(Tone::Bad, message)).await?;
            return Ok((StatusCode::UNPROCESSABLE_ENTITY, checklist).into_response());
        };
        rules.push(rule);
    }
    let request = SetApprovalRules {
        enabled: true,
        rules: Some(rules),
    };
    let result = v.put(API, &request).await;
    finish(&v, "approval", &form, result).await
}
