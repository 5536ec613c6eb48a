//! The list of users and service accounts, and each one's page with its actions.

use super::{keys, may_change, paginate, roles, secret_page, strings, warnings};
use crate::json::Json as _;
use crate::layout::{PageResult, redirect};
use crate::operations::confirmation::Confirmation;
use crate::params::{Params, encode};
use crate::problem::Problem;
use crate::ui::{self, Field, Tone};
use crate::visitor::Visitor;
use axum::extract::Path;
use axum::http::StatusCode;
use axum::response::IntoResponse as _;
use maud::{Html, html};
use serde_json::{Value, json};

pub(super) const PATH: &str = "/console/users";
pub(super) const API: &str = "/v1/access/actors";

fn path_of(name: &str) -> String {
    format!("{PATH}/{}", encode(name))
}

pub(super) fn link(name: &str) -> Html {
    html! { a href=(path_of(name)) { bdi { (name) } } }
}

fn kind(v: &Visitor, user: &Value) -> String {
    t!(v, &format!("security-kind-{}", user.text("kind")))
}

fn state(v: &Visitor, user: &Value) -> Html {
    match user["disabled"] == true {
        true => ui::badge(Tone::Warn, &t!(v, "security-state-disabled")),
        false => ui::badge(Tone::Good, &t!(v, "security-state-enabled")),
    }
}

pub(super) async fn list(v: Visitor, query: Params) -> PageResult {
    list_page(&v, &query, html! {}).await
}

async fn list_page(v: &Visitor, form: &Params, notice: Html) -> PageResult {
    let list = v.get(API).await?;
    let (users, pagination) = paginate(v, PATH, "from", form, list.list("actors"));
    let title = t!(v, "security-users");
    let head = html! {
        th { (t!(v, "security-name")) }
        th.secondary { (t!(v, "security-kind")) }
        th { (t!(v, "security-roles")) }
        th.number { (t!(v, "security-state")) }
    };
    let rows = html! {
        @for user in users {
            tr {
                td { (link(user.text("name"))) }
                td.secondary { (kind(v, user)) }
                td { (strings(user, "roles").join(", ")) }
                td.number { (state(v, user)) }
            }
        }
    };
    let kinds = ["person", "program"].map(|kind| (kind, t!(v, &format!("security-kind-{kind}"))));
    let fields = html! {
        div.field-row {
            (Field::new("name", t!(v, "security-name"), form.get("name")).hint(t!(v, "security-name-hint")).required())
            (Field::new("kind", t!(v, "security-kind"), form.get("kind")).options(kinds).hint(t!(v, "security-kind-hint")))
        }
        (roles::fields(v, &roles::chosen(form)))
        p.actions { button.primary { (t!(v, "security-create-user")) } }
    };
    let content = html! {
        (notice)
        section.card {
            @if users.is_empty() { (ui::empty(&t!(v, "security-no-users"), html! {})) } @else { (ui::table(&title, head, rows)) }
            (pagination)
        }
        @if may_change(v, "createActor") { div.narrow { (ui::card(&t!(v, "security-new-user"), ui::form(v, PATH, fields))) } }
    };
    Ok(super::page(v, &title, &content))
}

pub(super) async fn create(v: Visitor, form: Params) -> PageResult {
    v.require("createActor")?;
    let (name, roles) = (form.get("name"), roles::chosen(&form));
    let confirmation = Confirmation {
        question: t!(v, "security-create-question", name = name),
        consequence: t!(
            v,
            "security-create-consequence",
            name = name,
            roles = role_list(&v, &roles)
        ),
        verb: t!(v, "security-create-user"),
        action: PATH,
        back: PATH,
    };
    if let Some(page) = confirmation.ask(&v, &form) {
        return Ok(page);
    }
    match v
        .post(
            API,
            &json!({ "name": name, "kind": form.get("kind"), "roles": roles }),
        )
        .await
    {
        Ok(_) => Ok(redirect(&path_of(name))),
        Err(problem) => {
            let page = list_page(&v, &form, ui::problem_notice(&v, &problem)).await?;
            Ok((problem.status, page).into_response())
        }
    }
}

fn role_list(v: &Visitor, roles: &[&str]) -> String {
    match roles {
        [] => t!(v, "security-none"),
        _ => roles.join(", "),
    }
}

pub(super) async fn show(v: Visitor, Path(name): Path<String>) -> PageResult {
    user_page(&v, &name, html! {}).await
}

async fn user_page(v: &Visitor, name: &str, notice: Html) -> PageResult {
    let (list, key_list) = tokio::join!(v.get(API), v.get(keys::API));
    let list = list?;
    let user = list.list("actors").iter().find(|user| user["name"] == name);
    let user = user.ok_or_else(|| Problem::from_status(StatusCode::NOT_FOUND))?;
    let pairs = |field: &str| {
        let entries = user[field].as_object().into_iter().flatten();
        html! { @for (key, value) in entries { p { bdi { (key) } " = " bdi { (value.as_str().unwrap_or_default()) } } } }
    };
    let facts = ui::facts(&[
        (t!(v, "security-kind"), html! { (kind(v, user)) }),
        (t!(v, "security-state"), state(v, user)),
        (
            t!(v, "security-roles"),
            html! { (role_list(v, &strings(user, "roles"))) },
        ),
        (
            t!(v, "security-credentials"),
            html! { (strings(user, "credentials").join(", ")) },
        ),
        (t!(v, "security-attributes"), pairs("attributes")),
        (t!(v, "security-links"), pairs("links")),
        (t!(v, "security-created"), v.time(user.number("created"))),
    ]);
    let role_fields = html! {
        (ui::hidden("revision", user.text("revision")))
        (roles::fields(v, &strings(user, "roles")))
        p.actions { button { (t!(v, "security-change-roles")) } }
    };
    let own_keys = key_list.map(|list| {
        let own: Vec<_> = list
            .list("keys")
            .iter()
            .filter(|key| key["name"] == name)
            .collect();
        keys::table(v, &t!(v, "security-keys-and-sessions"), &own)
    });
    let content = html! {
        (notice)
        div.columns {
            (ui::card(&t!(v, "security-details"), html! { (facts) (actions(v, user)) }))
            @if may_change(v, "changeActor") {
                section.card { (ui::form(v, &format!("{}/roles", path_of(name)), role_fields)) }
            }
        }
        (ui::card(&t!(v, "security-keys-and-sessions"), own_keys.unwrap_or_else(|problem| ui::failed(v, &problem))))
    };
    Ok(super::page(v, name, &content))
}

fn actions(v: &Visitor, user: &Value) -> Html {
    let (name, is_enabled) = (user.text("name"), user["disabled"] == false);
    let button = |action: &str, class: &str| {
        let label = t!(v, &format!("security-{action}"));
        ui::form(
            v,
            &format!("{}/{action}", path_of(name)),
            html! { button class=(class) { (label) } },
        )
    };
    html! {
        div.actions {
            @if is_enabled && user["kind"] == "person" && may_change(v, "inviteActor") { (button("invite", "primary")) }
            @if is_enabled && user["kind"] == "program" && may_change(v, "createKey") {
                a.button.primary href={ (keys::PATH) "?name=" (encode(name)) "#new-key" } { (t!(v, "security-new-key")) }
            }
            @if may_change(v, "changeActor") {
                @if is_enabled { (button("disable", "danger")) } @else { (button("enable", "")) }
            }
        }
    }
}

/// Asks before an action on a user. The keys of its messages begin with `security-` and the action.
fn ask(v: &Visitor, name: &str, action: &str, form: &Params) -> Option<axum::response::Response> {
    let roles = role_list(v, &roles::chosen(form));
    let message = |part: &str| {
        t!(
            v,
            &format!("security-{action}-{part}"),
            name = name,
            roles = roles.as_str()
        )
    };
    let back = path_of(name);
    let confirmation = Confirmation {
        question: message("question"),
        consequence: message("consequence"),
        verb: message("confirm"),
        action: &format!("{back}/{action}"),
        back: &back,
    };
    confirmation.ask(v, form)
}

async fn change(v: &Visitor, name: &str, action: &str, form: &Params, body: Value) -> PageResult {
    v.require("changeActor")?;
    if let Some(page) = ask(v, name, action, form) {
        return Ok(page);
    }
    match v.put(&format!("{API}/{}", encode(name)), &body).await {
        Ok(response) if response.list("warnings").is_empty() => Ok(redirect(&path_of(name))),
        Ok(response) => user_page(v, name, warnings(&response)).await,
        Err(problem) => {
            let page = user_page(v, name, ui::problem_notice(v, &problem)).await?;
            Ok((problem.status, page).into_response())
        }
    }
}

pub(super) async fn set_roles(v: Visitor, Path(name): Path<String>, form: Params) -> PageResult {
    let body = json!({ "roles": roles::chosen(&form), "revision": form.get("revision") });
    change(&v, &name, "roles", &form, body).await
}

pub(super) async fn disable(v: Visitor, Path(name): Path<String>, form: Params) -> PageResult {
    change(&v, &name, "disable", &form, json!({ "disabled": true })).await
}

pub(super) async fn enable(v: Visitor, Path(name): Path<String>, form: Params) -> PageResult {
    change(&v, &name, "enable", &form, json!({ "disabled": false })).await
}

pub(super) async fn invite(v: Visitor, Path(name): Path<String>, form: Params) -> PageResult {
    v.require("inviteActor")?;
    if let Some(page) = ask(&v, &name, "invite", &form) {
        return Ok(page);
    }
    let issued = v
        .post(&format!("{API}/{}/invitation", encode(&name)), &Value::Null)
        .await?;
    let title = t!(v, "security-invitation-for", name = name.as_str());
    Ok(secret_page(
        &v,
        &title,
        html! {
            p { (t!(v, "security-invitation-usage")) }
            @if issued["partial"] != true { (super::invitation_link(&issued)) }
        },
        &issued,
        &path_of(&name),
    ))
}
