//! The step that creates and invites several users at once.

use super::{Step, require_permission, submit_button};
use crate::json::Json as _;
use crate::layout::{PageResult, redirect};
use crate::params::{Params, encode};
use crate::problem::Problem;
use crate::security;
use crate::ui::{self, Field, Tone};
use crate::visitor::Visitor;
use maud::html;
use serde_json::{Value, json};
use std::collections::{BTreeMap, BTreeSet};

pub(super) const PATH: &str = "/console/setup/staff";
pub(super) const API: &str = "/v1/access/actors";
const ROLES: [&str; 4] = ["approver", "teller", "accountant", "compliance_officer"];

fn people(users: &Value) -> impl Iterator<Item = &Value> {
    let all = users.list("actors").iter();
    all.filter(|user| user["kind"] == "person" && user["disabled"] == false)
}

fn has_login(user: &Value) -> bool {
    !user.list("credentials").is_empty()
}

pub(super) fn has_approvers(users: &Value) -> bool {
    people(users)
        .filter(|user| user.has("roles", "approver") && has_login(user))
        .count()
        >= 2
}

pub(super) fn step(v: &Visitor, users: &Value, needs_approval: bool) -> Step {
    let is_done = has_approvers(users);
    let waiting: Vec<&str> = people(users)
        .filter(|user| !has_login(user))
        .map(|user| user.text("name"))
        .collect();
    let fields = html! {
        p.muted { (t!(v, "setup-names-hint")) }
        div.field-row { @for role in ROLES { (Field::new(role, t!(v, &format!("setup-role-{role}")), "")) } }
        (submit_button(&t!(v, "setup-invite")))
    };
    let body = html! {
        @if !waiting.is_empty() { (ui::notice(Tone::Neutral, t!(v, "setup-no-login", names = waiting.join(", ")))) }
        @if !is_done && !needs_approval { (ui::form(v, PATH, fields)) }
        p { a href="/console/users" { (t!(v, "security-users")) } }
    };
    Step {
        name: "staff",
        is_done,
        body,
    }
}

fn roles_by_name(form: &Params) -> BTreeMap<String, BTreeSet<&'static str>> {
    let mut users: BTreeMap<String, BTreeSet<&'static str>> = BTreeMap::new();
    for role in ROLES {
        for name in form
            .get(role)
            .split(',')
            .map(str::trim)
            .filter(|name| !name.is_empty())
        {
            users.entry(name.to_lowercase()).or_default().insert(role);
        }
    }
    users
}

/// Fails for an existing user, whose login an invitation could reset.
async fn create_and_invite(v: &Visitor, name: &str, roles: &BTreeSet<&str>) -> Result<Value, Problem> {
    v.post(API, &json!({ "name": name, "kind": "person", "roles": roles }))
        .await?;
    v.post(&format!("{API}/{}/invitation", encode(name)), &Value::Null)
        .await
}

pub(super) async fn invite(v: Visitor, form: Params) -> PageResult {
    require_permission(&v)?;
    let users = roles_by_name(&form);
    if users.is_empty() || v.me["closed"] != true {
        return Ok(redirect(super::PATH));
    }
    let mut cards = Vec::new();
    for (name, roles) in users {
        let body = match create_and_invite(&v, &name, &roles).await {
            Ok(issued) => security::invitation_link(&issued),
            Err(problem) => ui::problem_notice(&v, &problem),
        };
        cards.push(ui::card(&name, body));
    }
    let content = html! {
        (ui::notice(Tone::Warn, t!(v, "setup-pass-links-on")))
        @for card in cards { (card) }
        p.actions { a.button.primary href=(super::PATH) { (t!(v, "setup-continue")) } }
    };
    Ok(v.page(&t!(v, "setup-staff"), content))
}
