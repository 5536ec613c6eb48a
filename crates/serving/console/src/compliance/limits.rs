//! Limits and frozen accounts.

use super::{button, cases, complaint, find_account, finish, given};
use crate::amount;
use crate::json::Json as _;
use crate::layout::PageResult;
use crate::money::directory::{Directory, ledger_name};
use crate::params::{Params, encode, url};
use crate::problem::Problem;
use crate::ui::{self, Field};
use crate::visitor::Visitor;
use maud::{Markup, html};
use serde_json::{Value, json};

pub(super) const PATH: &str = "/console/limits";
const CAPS: [&str; 4] = ["hourly_count", "hourly_amount", "daily_count", "daily_amount"];

pub(super) async fn show(v: Visitor, query: Params) -> PageResult {
    page(&v, &query, html! {}).await
}

pub(super) async fn change(v: Visitor, form: Params) -> PageResult {
    let changed = async {
        match form.get("action") {
            verb @ ("freeze" | "unfreeze") => {
                let account = find_account(&v, form.get("frozen_account")).await?;
                let path = format!("/v1/accounts/{}/{verb}", encode(account.text("id")));
                v.post(&path, &json!({ "reason": form.get("reason") })).await
            }
            "remove" => {
                let mut owner = given(&["account_id", "user", "every"].map(|name| (name, form.get(name))));
                owner["ledger"] = form.get("ledger").parse::<u32>().unwrap_or(0).into();
                v.post("/v1/limits/end", &owner).await
            }
            _ => v.put("/v1/limits", &new_limit(&v, &form).await?).await,
        }
    };
    finish(&v, changed.await.map(|_| PATH.to_owned()), async |notice| {
        page(&v, &form, notice).await
    })
    .await
}

async fn new_limit(v: &Visitor, form: &Params) -> Result<Value, Problem> {
    let ledger = form.get("ledger").parse::<u32>().unwrap_or(0);
    let owner = match form.get("scope") {
        "account" => {
            let account = find_account(v, form.get("whose")).await?;
            json!({ "ledger": account["ledger"], "account_id": account["id"] })
        }
        "user" => json!({ "ledger": ledger, "user": form.get("whose") }),
        // A name beside a scope for everybody is a slip that would limit the whole ledger.
        _ if !form.get("whose").is_empty() => return Err(complaint("scope_names_nobody")),
        scope => json!({ "ledger": ledger, "every": scope.trim_start_matches("every-") }),
    };
    let scale = Directory::load(v, &[]).await?.scale(&owner);
    let mut limit = json!({ "owner": owner });
    for cap in CAPS.into_iter().filter(|cap| !form.get(cap).is_empty()) {
        limit[cap] = match cap.ends_with("count") {
            true => json!(form.get(cap).parse::<u32>().or(Err(complaint("not_a_number")))?),
            false => json!(
                amount::parse(v.language, form.get(cap), scale)
                    .or(Err(complaint("not_an_amount")))?
                    .to_string()
            ),
        };
    }
    Ok(limit)
}

async fn page(v: &Visitor, form: &Params, notice: Markup) -> PageResult {
    let limits = v
        .get(&url("/v1/limits", &[("offset", form.get("limits"))]))
        .await?;
    let freezes = match v.can("listFreezes") {
        true => {
            v.get(&url("/v1/freezes", &[("offset", form.get("freezes"))]))
                .await?
        }
        false => Value::Null,
    };
    let directory = Directory::load(v, &[limits.list("limits"), freezes.list("freezes")].concat()).await?;
    let pages = |list: &Value, name: &str| {
        let next = list["next_offset"]
            .as_u64()
            .map(|offset| url(PATH, &[(name, &offset.to_string())]));
        ui::pagination(v, (!form.get(name).is_empty()).then_some(PATH), next.as_deref())
    };
    let content = html! {
        (notice)
        (ui::card(&t!(v, "limits-in-force"), html! { (limits_table(v, limits.list("limits"), &directory)) (pages(&limits, "limits")) }))
        @if !freezes.is_null() {
            (ui::card(&t!(v, "freezes"), html! { (freezes_table(v, freezes.list("freezes"), &directory)) (pages(&freezes, "freezes")) }))
        }
        div.columns {
            @if v.can("setLimit") { (ui::card(&t!(v, "limit-set"), limit_form(v, form, &directory))) }
            @if v.can("freezeAccount") { (ui::card(&t!(v, "freeze-change"), freeze_form(v, form))) }
        }
    };
    Ok(v.page(&t!(v, "limits"), content))
}

fn limits_table(v: &Visitor, limits: &[Value], directory: &Directory) -> Markup {
    if limits.is_empty() {
        return ui::empty(&t!(v, "limits-none"), html! {});
    }
    let figure = |limit: &Value, of: &str, cap: &str| match cap.ends_with("count") {
        true => html! { (v.count(limit[of].number(cap))) },
        false => directory.money(v, limit, limit[of].number(cap)),
    };
    let head = html! {
        th { (t!(v, "limit-scope")) }
        @for cap in CAPS { th.number { (t!(v, &format!("limit-{cap}"))) } }
        th { span.visually-hidden { (t!(v, "limit-remove")) } }
    };
    let rows = html! {
        @for limit in limits {
            @let ledger = limit["ledger"].to_string();
            @let owner = ["account_id", "user", "every"].map(|name| (name, limit.text(name)));
            tr {
                td {
                    @match (limit.text("account_id"), limit.text("user")) {
                        ("", "") => (t!(v, &format!("limit-scope-every-{}", limit.text("every")))),
                        ("", user) => bdi { (user) },
                        (account, _) => (directory.link(v, account)),
                    }
                    div.muted { bdi { (directory.currency(v, limit)) } }
                }
                @for cap in CAPS {
                    td.number {
                        @if limit["caps"][cap].is_null() { "—" } @else {
                            (figure(limit, "caps", cap))
                            @if !limit["used"].is_null() { div.muted { (t!(v, "limit-used")) " " (figure(limit, "used", cap)) } }
                        }
                    }
                }
                td {
                    @if v.can("removeLimit") {
                        (button(v, PATH, &t!(v, "limit-remove"), &[&owner[..], &[("action", "remove"), ("ledger", &ledger)]].concat()))
                    }
                }
            }
        }
    };
    ui::table(&t!(v, "limits-in-force"), head, rows)
}

fn freezes_table(v: &Visitor, freezes: &[Value], directory: &Directory) -> Markup {
    if freezes.is_empty() {
        return ui::empty(&t!(v, "freezes-none"), html! {});
    }
    let head = html! { th { (t!(v, "compliance-account")) } th { (t!(v, "freeze-since")) } th { (t!(v, "freeze-reason")) } };
    let rows = html! {
        @for freeze in freezes {
            tr {
                td { (directory.link(v, freeze.text("account_id"))) div.id.muted { (freeze.text("account_id")) } }
                td { (v.time(freeze.number("since"))) div.muted { bdi { (freeze.text("ordered_by")) } } }
                td {
                    bdi { (freeze.text("reason")) }
                    @for case in freeze.list("cases") { div { (cases::link(v, case.as_str().unwrap_or_default())) } }
                }
            }
        }
    };
    ui::table(&t!(v, "freezes"), head, rows)
}

fn limit_form(v: &Visitor, form: &Params, directory: &Directory) -> Markup {
    let scopes = ["account", "user", "every-account", "every-user"]
        .map(|it| (it, t!(v, &format!("limit-scope-{it}"))));
    let ledgers = directory
        .ledgers
        .iter()
        .map(|ledger| (ledger["ledger"].to_string(), ledger_name(ledger)));
    let content = html! {
        (Field::new("scope", t!(v, "limit-scope"), form.get("scope")).options(scopes))
        (Field::new("whose", t!(v, "limit-whose"), form.get("whose")).hint(t!(v, "limit-whose-hint")))
        (Field::new("ledger", t!(v, "approvals-ledger"), form.get("ledger")).options(ledgers).hint(t!(v, "limit-ledger-hint")))
        div.grid { @for cap in CAPS { (Field::new(cap, t!(v, &format!("limit-{cap}")), form.get(cap)).amount()) } }
        p.muted { (t!(v, "limit-hint")) }
        p.actions { button.primary name="action" value="set" { (t!(v, "compliance-save")) } }
    };
    ui::form(v, PATH, content)
}

fn freeze_form(v: &Visitor, form: &Params) -> Markup {
    let account = Field::new(
        "frozen_account",
        t!(v, "compliance-account"),
        form.get("frozen_account"),
    );
    let content = html! {
        (account.hint(t!(v, "compliance-account-hint")).required())
        (Field::new("reason", t!(v, "freeze-reason"), form.get("reason")).hint(t!(v, "controls-note-hint")).required())
        p.actions {
            button.danger name="action" value="freeze" { (t!(v, "freeze")) }
            @if v.can("unfreezeAccount") { button name="action" value="unfreeze" { (t!(v, "unfreeze")) } }
        }
    };
    ui::form(v, PATH, content)
}
