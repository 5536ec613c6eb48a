//! Data protection: data subject requests, legal holds, retention periods and the state of the account keys.

pub(super) mod erasures;
pub(super) mod export;
pub(super) mod person;
pub(super) mod settings;
#[cfg(test)]
mod tests;

use super::find_account;
use crate::params::{Params, url};
use crate::problem::Problem;
use crate::ui::{self, Field, Tone};
use crate::visitor::Visitor;
use api_types::privacy::PrivacyStatus;
use maud::{Html, html};

const STATUS_API: &str = "/v1/privacy";

/// The ids in a field, which commas or spaces separate.
fn split_ids(text: &str) -> Vec<&str> {
    let ids = text.split(|c: char| c == ',' || c.is_whitespace());
    ids.filter(|id| !id.is_empty()).collect()
}

/// Appends a form's owner and account ids to a path of the console or of the API, which name them alike.
fn selection_url(path: &str, form: &Params, page: &str) -> String {
    let ids = split_ids(form.get("account_ids")).join(",");
    url(
        path,
        &[
            ("owner", form.get("owner")),
            ("account_ids", &ids),
            ("page", page),
        ],
    )
}

fn person_field(v: &Visitor, form: &Params) -> Field {
    Field::new("person", t!(v, "privacy-person"), form.get("person")).hint(t!(v, "account-hint"))
}

/// Adds the account that the field `person` names to a form's selection, and its owner unless one is given.
async fn with_named_person(v: &Visitor, form: &Params) -> Result<Params, Problem> {
    let mut selection = form.clone();
    if let Some(name) = form.given("person") {
        let account = find_account(v, name).await?;
        selection.set(
            "account_ids",
            format!("{} {}", form.get("account_ids"), account.id),
        );
        if form.get("owner").is_empty() && account.user_data_128.0 != 0 {
            selection.set("owner", account.user_data_128.to_string());
        }
    }
    Ok(selection)
}

fn selection_fields(v: &Visitor, form: &Params) -> Html {
    html! {
        div.columns {
            (Field::new("owner", t!(v, "privacy-owner"), form.get("owner")).hint(t!(v, "privacy-owner-hint")))
            (Field::new("account_ids", t!(v, "privacy-account-ids"), form.get("account_ids")).hint(t!(v, "privacy-account-ids-hint")))
        }
    }
}

/// A banner for each condition that keeps text from being read, or keys from being destroyed.
fn warnings(v: &Visitor, status: &PrivacyStatus) -> Html {
    let overdue = status.overdue_erasures;
    html! {
        @if let Some(error) = status.key_store_error.as_deref() {
            (ui::notice(Tone::Bad, html! { p { strong { (t!(v, "privacy-store-failed")) } } p lang="en" { (error) } }))
        }
        @if status.enabled && !status.keys_loaded { (ui::notice(Tone::Bad, t!(v, "privacy-keys-missing"))) }
        @if status.keys_inherited { (ui::notice(Tone::Warn, t!(v, "privacy-restored"))) }
        @if overdue > 0 { (ui::notice(Tone::Warn, t!(v, "privacy-overdue", count = v.count(overdue)))) }
    }
}
