//! Editing an account's name and aliases, and giving it its number.

use super::directory::account_name;
use super::parse_id;
use crate::layout::{PageResult, redirect};
use crate::params::Params;
use crate::problem::Problem;
use crate::ui::{self, Field};
use crate::visitor::Visitor;
use api_types::account_numbers::SetAccountNumber;
use api_types::accounts::{DescribeAccount, StoredAccount};
use api_types::values::List;
use axum::extract::Path;
use axum::response::IntoResponse as _;
use maud::{Html, html};

const NAME_CHARS_MAX: usize = 140;
const ALIAS_CHARS_MAX: usize = 70;
const ALIASES_MAX: usize = 8;

pub(super) fn aliases(form: &Params) -> Vec<&str> {
    form.get("aliases")
        .lines()
        .map(str::trim)
        .filter(|alias| !alias.is_empty())
        .collect()
}

/// The body of `describeAccount`.
pub(super) fn body(form: &Params) -> DescribeAccount {
    DescribeAccount {
        name: form.given("name").map(Into::into),
        aliases: Some(List(aliases(form).into_iter().map(Into::into).collect())),
    }
}

/// The body of `setAccountNumber`, if a number was entered.
fn number(form: &Params) -> Option<SetAccountNumber> {
    form.given("account_number").map(|it| SetAccountNumber {
        account_number: it.into(),
    })
}

/// Whether the name and the aliases are within the API's limits.
pub(super) fn validity(form: &Params) -> [bool; 2] {
    let fits = |text: &str, max: usize| text.chars().count() <= max && !text.contains(char::is_control);
    let aliases = aliases(form);
    [
        fits(form.get("name"), NAME_CHARS_MAX),
        aliases.len() <= ALIASES_MAX && aliases.iter().all(|alias| fits(alias, ALIAS_CHARS_MAX)),
    ]
}

pub(super) fn fields(v: &Visitor, form: &Params) -> Html {
    let [name_error, aliases_error] = validity(form).map(|is_valid| !is_valid);
    html! {
        (Field::new("name", t!(v, "account-name"), form.get("name"))
            .error(name_error.then(|| t!(v, "money-error-too-long", max = NAME_CHARS_MAX))))
        (Field::new("aliases", t!(v, "account-aliases"), form.get("aliases"))
            .lines(3)
            .hint(t!(v, "account-aliases-hint"))
            .error(aliases_error.then(|| t!(v, "account-aliases-error"))))
    }
}

pub(super) async fn edit(v: Visitor, Path(id): Path<String>) -> PageResult {
    v.require("describeAccount")?;
    let id = parse_id(&id)?;
    let account: StoredAccount = v.get_as(&format!("/v1/accounts/{id}")).await?;
    let mut form = Params::default();
    form.set("name", account.name.as_deref().unwrap_or_default());
    form.set(
        "account_number",
        account.account_number.as_deref().unwrap_or_default(),
    );
    form.set("aliases", account.aliases.join("\n"));
    Ok(v.page(&account_name(&v, &account), card(&v, id, &form, None)))
}

async fn store(v: &Visitor, id: u128, form: &Params) -> Result<(), Problem> {
    if let Some(number) = number(form).filter(|_| validity(form) == [true; 2]) {
        v.put(&format!("/v1/accounts/{id}/number"), &number).await?;
    }
    v.put(&format!("/v1/accounts/{id}/label"), &body(form))
        .await
        .map(drop)
}

pub(super) async fn save(v: Visitor, Path(id): Path<String>, form: Params) -> PageResult {
    let id = parse_id(&id)?;
    let problem = match store(&v, id, &form).await {
        Ok(()) => return Ok(redirect(&format!("/console/accounts/{id}?done=saved"))),
        Err(problem) => problem,
    };
    let content = card(&v, id, &form, (validity(&form) == [true; 2]).then_some(&problem));
    Ok((problem.status, v.page(&t!(v, "edit-label"), content)).into_response())
}

fn card(v: &Visitor, id: u128, form: &Params, problem: Option<&Problem>) -> Html {
    let fields = html! {
        @if let Some(problem) = problem { (ui::problem_notice(v, problem)) }
        (fields(v, form))
        @if v.can("setAccountNumber") {
            (Field::new("account_number", t!(v, "account-iban"), form.get("account_number")).hint(t!(v, "account-iban-hint")))
        }
        p.actions {
            button.primary { (t!(v, "money-save")) }
            a.button href={ "/console/accounts/" (id) } { (t!(v, "money-back")) }
        }
    };
    let form = ui::form(v, &format!("/console/accounts/{id}/label"), fields);
    html! { div.narrow { (ui::card(&t!(v, "edit-label"), form)) } }
}
