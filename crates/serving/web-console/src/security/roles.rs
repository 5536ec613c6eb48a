//! The roles, what they allow and who holds them, and the form fields that choose them.

use super::{strings, users};
use crate::json::Json as _;
use crate::layout::PageResult;
use crate::params::Params;
use crate::ui::{self, Field};
use crate::visitor::Visitor;
use maud::{Html, html};
use std::collections::BTreeSet;

pub(super) const PATH: &str = "/console/roles";
const HOLDERS_MAX: usize = 10;

const BUILT_IN: [&str; 9] = [
    "viewer",
    "teller",
    "accountant",
    "approver",
    "operator",
    "security_officer",
    "compliance_officer",
    "auditor",
    "administrator",
];

fn purpose(v: &Visitor, role: &str) -> String {
    let role = if BUILT_IN.contains(&role) { role } else { "custom" };
    t!(v, &format!("security-role-{role}"))
}

pub(super) async fn list(v: Visitor) -> PageResult {
    let list = v.get(users::API).await?;
    let enabled: Vec<_> = list
        .list("actors")
        .iter()
        .filter(|user| user["disabled"] == false)
        .collect();
    let held = enabled.iter().flat_map(|user| strings(user, "roles"));
    let custom: BTreeSet<&str> = held.filter(|role| !BUILT_IN.contains(role)).collect();
    let head = html! {
        th { (t!(v, "security-role")) } th { (t!(v, "security-holders")) }
    };
    let rows = html! {
        @for role in BUILT_IN.into_iter().chain(custom) {
            @let holders: Vec<_> = enabled.iter().filter(|user| user.has("roles", role)).collect();
            tr {
                td { code { strong { (role) } } p.muted { (purpose(&v, role)) } }
                td {
                    @for (index, user) in holders.iter().take(HOLDERS_MAX).enumerate() {
                        @if index > 0 { ", " } (users::link(user.text("name")))
                    }
                    @if holders.len() > HOLDERS_MAX { " +" (v.count(holders.len() - HOLDERS_MAX)) }
                    @if holders.is_empty() { span.muted { (t!(v, "security-nobody")) } }
                }
            }
        }
    };
    let title = t!(v, "security-roles");
    let content =
        html! { section.card { p.muted { (t!(v, "security-roles-hint")) } (ui::table(&title, head, rows)) } };
    Ok(super::page(&v, &title, &content))
}

/// A checkbox for each built-in role, and a text field for the others.
pub(super) fn fields(v: &Visitor, held: &[&str]) -> Html {
    let custom: Vec<&str> = held
        .iter()
        .copied()
        .filter(|role| !BUILT_IN.contains(role))
        .collect();
    html! {
        fieldset.role-choices {
            legend { (t!(v, "security-roles")) }
            @for role in BUILT_IN {
                label.choice {
                    input type="checkbox" name="role" value=(role) checked[held.contains(&role)];
                    span { code { (role) } " " span.muted { (purpose(v, role)) } }
                }
            }
        }
        (Field::new("role", t!(v, "security-custom-roles"), &custom.join(", ")).hint(t!(v, "security-custom-roles-hint")))
    }
}

/// The roles that were chosen in [`fields`].
pub(super) fn chosen(form: &Params) -> Vec<&str> {
    let values = form.iter().filter(|(name, _)| *name == "role");
    let roles = values.flat_map(|(_, value)| value.split([',', ' ']));
    let roles: BTreeSet<&str> = roles.filter(|role| !role.is_empty()).collect();
    roles.into_iter().collect()
}
