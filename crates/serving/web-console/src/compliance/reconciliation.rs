//! Reconciliation: the clearing accounts, the upload of a statement, and each account's breaks.

mod proof;

use super::{find_account, finish, given};
use crate::controls::label;
use crate::json::parse_outcome;
use crate::layout::PageResult;
use crate::money::directory::{Directory, short_id};
use crate::multipart::{self, Upload};
use crate::params::{Params, encode, url};
use crate::problem::Problem;
use crate::ui::{self, Field, Tone};
use crate::visitor::Visitor;
use api_types::compliance::reconciliation::{
    ClearingAccount, Reconciliation, ReconciliationList, Report, Side,
};
use axum::extract::{Path, Request};
use maud::{Html, html};

pub(super) const PATH: &str = "/console/reconciliation";
const API: &str = "/v1/reconciliations";

fn breaks_badge(v: &Visitor, account: &ClearingAccount) -> Html {
    if account
        .balance
        .as_ref()
        .is_some_and(|it| it.unexplained_difference != 0)
    {
        return ui::badge(Tone::Warn, &t!(v, "reconciliation-unexplained"));
    }
    match account.summary.open_breaks {
        0 => ui::badge(Tone::Good, &t!(v, "reconciliation-agrees")),
        count => ui::badge(Tone::Warn, &t!(v, "reconciliation-open", count = v.count(count))),
    }
}

pub(super) async fn list(v: Visitor) -> PageResult {
    overview(&v, &Params::default(), html! {}).await
}

pub(super) async fn import(v: Visitor, request: Request) -> PageResult {
    let upload = Upload::read(request).await?;
    let form = &upload.fields;
    let imported = async {
        let account = find_account(&v, form.get("account")).await?;
        let (id, options) = (
            account.id,
            ["bank_account", "same_side", "encoding"].map(|name| (name, form.get(name))),
        );
        let response = upload
            .send(&v, &url(&format!("{API}/{id}/statements"), &options))
            .await?;
        Ok::<_, Problem>((id, parse_outcome::<Report>(response)?))
    };
    let location = match imported.await {
        Ok((id, report)) => {
            let statements = report.statements_imported;
            let matches = report.matched_by_reference + report.matched_by_batch + report.matched_by_amount;
            // A warning may show names, which must stay out of the address.
            if !report.warnings.is_empty() {
                let notice = html! {
                    (imported_notice(&v, statements, matches))
                    @for warning in &report.warnings { (ui::notice(Tone::Warn, html! { span lang="en" { (warning) } })) }
                };
                return page(&v, &id.to_string(), &Params::default(), notice).await;
            }
            Ok(format!("{PATH}/{id}?statements={statements}&matched={matches}"))
        }
        Err(problem) => Err(problem),
    };
    finish(&v, location, async |notice| overview(&v, form, notice).await).await
}

fn imported_notice(v: &Visitor, statements: usize, matches: usize) -> Html {
    let text = t!(
        v,
        "reconciliation-imported",
        statements = v.count(statements),
        matches = v.count(matches)
    );
    ui::notice(Tone::Neutral, text)
}

async fn overview(v: &Visitor, form: &Params, notice: Html) -> PageResult {
    let list: ReconciliationList = v.get_as(API).await?;
    let accounts = &list.reconciliations;
    let ids: Vec<_> = accounts.iter().map(|it| it.account_id).collect();
    let directory = Directory::load(v, &ids).await?;
    let head = html! {
        th { (t!(v, "reconciliation-bank-account")) } th { (t!(v, "reconciliation-account")) }
        th { (t!(v, "reconciliation-through")) } th { (t!(v, "compliance-status")) }
    };
    let rows = html! {
        @for it in accounts {
            tr {
                td { a href={ (PATH) "/" (it.account_id) } { bdi { (bank_account(it)) } } }
                td { (directory.link(v, it.account_id)) }
                td { @if let Some(day) = it.summary.last_day { (v.day(&day)) } }
                td { (breaks_badge(v, it)) }
            }
        }
    };
    let account = Field::new("account", t!(v, "reconciliation-account"), form.get("account"));
    let bank = Field::new(
        "bank_account",
        t!(v, "reconciliation-bank-account"),
        form.get("bank_account"),
    );
    let upload = html! {
        div.columns {
            (Field::new("file", t!(v, "files-file"), "").kind("file").hint(t!(v, "reconciliation-file-hint")).required())
            (multipart::encoding_field(v))
            (account.hint(t!(v, "compliance-account-hint")).required())
            (bank.hint(t!(v, "reconciliation-bank-account-hint")))
        }
        label.choice {
            input type="checkbox" name="same_side" value="true" checked[!form.get("same_side").is_empty()];
            (t!(v, "reconciliation-same-side"))
        }
        p.actions { button.primary { (t!(v, "reconciliation-import")) } }
    };
    let content = html! {
        (notice)
        section.card {
            @if accounts.is_empty() { (ui::empty(&t!(v, "reconciliation-none"), html! {})) }
            @else { (ui::table(&t!(v, "reconciliation"), head, rows)) }
        }
        @if v.can("reconcileStatements") { (ui::card(&t!(v, "reconciliation-import"), multipart::form(v, PATH, upload))) }
    };
    Ok(v.page(&t!(v, "reconciliation"), content))
}

fn bank_account(book: &ClearingAccount) -> String {
    let name = book.summary.bank_account.clone().filter(|it| !it.is_empty());
    name.unwrap_or_else(|| book.account_id.to_string())
}

pub(super) async fn show(v: Visitor, Path(id): Path<String>, query: Params) -> PageResult {
    let notice = match ["statements", "matched"].map(|name| query.get(name).parse::<usize>().ok()) {
        [Some(statements), Some(matches)] => imported_notice(&v, statements, matches),
        _ => html! {},
    };
    page(&v, &id, &query, notice).await
}

/// The route and the request for whichever of the page's forms was sent.
fn decision(form: &Params) -> (&'static str, serde_json::Value) {
    if !form.get("match_id").is_empty() {
        return ("unmatch", given(&[("match_id", form.get("match_id"))]));
    }
    if !form.get("amount").is_empty() {
        return (
            "opening",
            given(&[("amount", form.get("amount")), ("note", form.get("explanation"))]),
        );
    }
    let mut others = form
        .get("match_with")
        .split([',', ' '])
        .filter(|id| !id.is_empty());
    let first = others.next().unwrap_or_default();
    let mut body = given(&[
        ("break_id", form.get("break_id")),
        ("match_with", first),
        ("note", form.get("note")),
    ]);
    let further: Vec<&str> = others.collect();
    if !further.is_empty() {
        body["group_with"] = further.into();
    }
    ("resolutions", body)
}

pub(super) async fn resolve(v: Visitor, Path(id): Path<String>, form: Params) -> PageResult {
    let (route, body) = decision(&form);
    let resolved = v.post(&format!("{API}/{}/{route}", encode(&id)), &body).await;
    let location = format!("{PATH}/{}", encode(&id));
    finish(&v, resolved.map(|_| location), async |notice| {
        page(&v, &id, &form, notice).await
    })
    .await
}

async fn page(v: &Visitor, id: &str, form: &Params, notice: Html) -> PageResult {
    let Reconciliation {
        account: book,
        breaks,
        next_offset,
    } = v
        .get_as(&url(
            &format!("{API}/{}", encode(id)),
            &[("offset", form.get("offset"))],
        ))
        .await?;
    let (summary, path) = (&book.summary, format!("{PATH}/{}", encode(id)));
    let directory = Directory::load(v, &[book.account_id]).await?;
    let balances = proof::balances(v, id, form).await?;
    let matches = proof::matches(v, id, form).await?;
    // Before the first import there is no exponent, and no amount either.
    let scale = summary.exponent.map_or(0, usize::from);
    let money = |minor_units: &str| {
        html! { @if !minor_units.is_empty() { span.money {
            (v.amount(minor_units, scale)) " " bdi.muted { (summary.currency.as_deref().unwrap_or_default()) }
        } } }
    };
    let facts = ui::facts(&[
        (
            t!(v, "reconciliation-account"),
            directory.link(v, book.account_id),
        ),
        (
            t!(v, "reconciliation-through"),
            html! { @if let Some(day) = summary.last_day { (v.day(&day)) } },
        ),
        (
            t!(v, "reconciliation-closing"),
            money(summary.closing_balance.as_deref().unwrap_or_default()),
        ),
        (
            t!(v, "reconciliation-matches"),
            html! { (v.count(summary.automatic_matches + summary.manual_matches)) },
        ),
    ]);
    let head = html! {
        th { (t!(v, "break")) } th { (t!(v, "break-age")) } th.number { (t!(v, "debit")) } th.number { (t!(v, "credit")) }
        th { (t!(v, "case-detail")) }
    };
    let rows = html! {
        @for item in &breaks {
            tr {
                td { (item.id) ". " (label(v, "break", item.kind.name())) }
                td { (v.count(item.age_days)) div.muted { (v.day(&item.date)) } }
                @for side in [Side::Debit, Side::Credit] { td.number { @if item.side == side { (money(&item.amount.to_string())) } } }
                td {
                    @if let Some(id) = &item.transfer_id { a.id href={ "/console/transfers/" (id) } { (short_id(id)) } " " }
                    bdi { (item.reference.as_deref().unwrap_or_default()) } div.muted { bdi { (item.description) } }
                }
            }
        }
    };
    let next = next_offset.map(|offset| url(&path, &[("offset", &offset.to_string())]));
    let content = html! {
        (notice)
        (ui::card_with(&bank_account(&book), breaks_badge(v, &book), facts))
        (balances)
        @if !breaks.is_empty() {
            (ui::card(&t!(v, "breaks"), html! {
                (ui::table(&t!(v, "breaks"), head, rows))
                (ui::pagination(v, (!form.get("offset").is_empty()).then_some(&path), next.as_deref()))
            }))
            @if v.can("resolveBreak") { (ui::card(&t!(v, "break-resolve"), resolution_form(v, &path, form))) }
        }
        (matches)
    };
    Ok(v.page(&t!(v, "reconciliation"), content))
}

fn resolution_form(v: &Visitor, action: &str, form: &Params) -> Html {
    let field = |name: &str, key: &str| Field::new(name, t!(v, key), form.get(name));
    let content = html! {
        div.columns {
            (field("break_id", "break-number").amount().required())
            (field("match_with", "break-match-with").hint(t!(v, "break-match-with-hint")))
        }
        (field("note", "controls-note").hint(t!(v, "break-note-hint")))
        p.actions { button.primary { (t!(v, "break-resolve")) } }
    };
    ui::form(v, action, content)
}
