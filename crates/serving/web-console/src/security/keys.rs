//! Keys and sessions: the lists, issuing a key, and revocation.

use super::{may_change, paginate, secret_page, strings, users};
use crate::json::Json as _;
use crate::layout::{PageResult, redirect};
use crate::operations::confirmation::Confirmation;
use crate::params::{Params, encode};
use crate::problem::Problem;
use crate::ui::{self, Field};
use crate::visitor::Visitor;
use axum::http::StatusCode;
use jiff::Timestamp;
use maud::{Html, html};
use serde_json::{Value, json};
use std::cmp::Reverse;

pub(super) const PATH: &str = "/console/keys";
pub(super) const REVOKE: &str = "/console/keys/revoke";
pub(super) const API: &str = "/v1/access/keys";
const DAY_NS: i128 = 86_400 * 1_000_000_000;

pub(super) async fn list(v: Visitor, query: Params) -> PageResult {
    let (list, user_list) = tokio::join!(v.get(API), v.get(users::API));
    let list = list?;
    let mut all: Vec<&Value> = list.list("keys").iter().collect();
    all.sort_by_key(|key| Reverse(key.number("made")));
    let (keys, sessions): (Vec<_>, Vec<_>) = all.into_iter().partition(|key| key["session"].is_null());
    let card = |parameter: &str, all: &[&Value]| {
        let title = t!(v, &format!("security-{parameter}"));
        let (shown, pagination) = paginate(&v, PATH, parameter, &query, all);
        ui::card(&title, html! { (table(&v, &title, shown)) (pagination) })
    };
    let content = html! {
        (card("keys", &keys))
        (card("sessions", &sessions))
        @if may_change(&v, "createKey") {
            @let form = user_list.map_or_else(|problem| ui::failed(&v, &problem), |list| new_key_form(&v, &list, &query));
            div.narrow id="new-key" { (ui::card(&t!(v, "security-new-key"), form)) }
        }
    };
    Ok(super::page(&v, &t!(v, "security-keys-and-sessions"), &content))
}

pub(super) fn table(v: &Visitor, label: &str, keys: &[&Value]) -> Html {
    if keys.is_empty() {
        return ui::empty(&t!(v, "security-no-keys"), html! {});
    }
    let may_revoke = may_change(v, "endKey");
    let head = html! {
        th { (t!(v, "security-owner")) }
        th { (t!(v, "security-details")) }
        th.secondary { (t!(v, "security-created")) }
        th.secondary { (t!(v, "security-expires")) }
        @if may_revoke { th { span.visually-hidden { (t!(v, "security-revoke")) } } }
    };
    let rows = html! {
        @for key in keys {
            @let session = &key["session"];
            tr {
                td { (users::link(key.text("name"))) }
                td {
                    span.id { (key.text("id")) } " "
                    bdi.muted { (key.text("note")) " " (session.text("network")) " " (strings(session, "factors").join(", ")) }
                    @if !key["scope"].is_null() {
                        p.muted { (t!(v, "security-limited-to", scope = strings(key, "scope").join(", "))) }
                    }
                }
                td.secondary { (v.time(key.number("made"))) }
                td.secondary { @if key["ends"].is_null() { (t!(v, "security-never")) } @else { (v.time(key.number("ends"))) } }
                @if may_revoke {
                    @let label = format!("{} {}", t!(v, "security-revoke"), key.text("id"));
                    td.revoke {
                        (ui::form(v, REVOKE, html! {
                            button.danger name="id" value=(key.text("id")) aria-label=(label) { (t!(v, "security-revoke")) }
                        }))
                    }
                }
            }
        }
    };
    ui::table(label, head, rows)
}

fn new_key_form(v: &Visitor, user_list: &Value, query: &Params) -> Html {
    let owners = user_list
        .list("actors")
        .iter()
        .filter(|user| user["kind"] == "program" && user["disabled"] == false);
    let owners: Vec<_> = owners
        .rev()
        .map(|user| (user.text("name"), user.text("name").to_owned()))
        .collect();
    if owners.is_empty() {
        let next_step = html! { a.button href=(users::PATH) { (t!(v, "security-users")) } };
        return ui::empty(&t!(v, "security-no-service-accounts"), next_step);
    }
    let lifetimes = ["30", "90", "365"].map(|days| (days, t!(v, "security-in-days", days = days)));
    let lifetimes = lifetimes.into_iter().chain([("", t!(v, "security-never"))]);
    let fields = html! {
        div.field-row {
            (Field::new("name", t!(v, "security-kind-program"), query.get("name")).options(owners))
            (Field::new("days", t!(v, "security-expires"), "90").options(lifetimes))
        }
        (Field::new("note", t!(v, "security-purpose"), ""))
        (Field::new("scope", t!(v, "security-scope"), "").hint(t!(v, "security-scope-hint")))
        p.actions { button.primary { (t!(v, "security-create-key")) } }
    };
    ui::form(v, PATH, fields)
}

pub(super) async fn create(v: Visitor, form: Params) -> PageResult {
    v.require("createKey")?;
    let name = form.get("name");
    let confirmation = Confirmation {
        question: t!(v, "security-key-question", name = name),
        consequence: t!(v, "security-key-consequence", name = name),
        verb: t!(v, "security-create-key"),
        action: PATH,
        back: PATH,
    };
    if let Some(page) = confirmation.ask(&v, &form) {
        return Ok(page);
    }
    let mut body = json!({ "name": name });
    if !form.get("days").is_empty() {
        let days: u16 = form
            .get("days")
            .parse()
            .map_err(|_| Problem::from_status(StatusCode::BAD_REQUEST))?;
        body["ends"] = (Timestamp::now().as_nanosecond() + i128::from(days) * DAY_NS)
            .to_string()
            .into();
    }
    if !form.get("note").is_empty() {
        body["note"] = form.get("note").into();
    }
    if !form.get("scope").is_empty() {
        body["scope"] = form
            .get("scope")
            .split([',', ' '])
            .filter(|name| !name.is_empty())
            .collect();
    }
    let issued = v.post(API, &body).await?;
    let title = t!(v, "security-key-for", name = name);
    Ok(secret_page(
        &v,
        &title,
        t!(v, "security-key-usage"),
        &issued,
        PATH,
    ))
}

pub(super) async fn revoke(v: Visitor, form: Params) -> PageResult {
    v.require("endKey")?;
    let (id, list) = (form.get("id"), v.get(API).await?);
    let key = list.list("keys").iter().find(|key| key["id"] == id);
    let key = key.ok_or_else(|| Problem::from_status(StatusCode::NOT_FOUND))?;
    let confirmation = Confirmation {
        question: t!(v, "security-revoke-question", id = id),
        consequence: t!(v, "security-revoke-consequence", name = key.text("name")),
        verb: t!(v, "security-revoke"),
        action: REVOKE,
        back: PATH,
    };
    if let Some(page) = confirmation.ask(&v, &form) {
        return Ok(page);
    }
    v.post(&format!("{API}/{}/end", encode(id)), &json!({})).await?;
    Ok(redirect(PATH))
}
