//! The list of accounts, and the search box's results.

use super::directory::{Directory, account_link, account_number};
use crate::json::Json as _;
use crate::layout::{PageResult, redirect};
use crate::params::{Params, url};
use crate::ui::{self, Tone};
use crate::visitor::Visitor;
use maud::{Markup, html};
use serde_json::{Value, json};

const PATH: &str = "/console/accounts";
pub(super) const PAGE_SIZE: u32 = 50;

/// The body of a query for the newest rows, or for the page that `params` names.
pub(super) fn page_query(params: &Params) -> Value {
    let mut query = json!({ "limit": PAGE_SIZE, "order": "newest_first" });
    if !params.get("page").is_empty() {
        query["page"] = params.get("page").into();
    }
    query
}

/// The links below one page of a list at `path`.
pub(super) fn page_links(v: &Visitor, path: &str, params: &Params, page: &Value) -> Markup {
    let next = page["next_page"]
        .as_str()
        .map(|token| url(path, &[("page", token)]));
    ui::pagination(
        v,
        (!params.get("page").is_empty()).then_some(path),
        next.as_deref(),
    )
}

pub(super) async fn list(v: Visitor, params: Params) -> PageResult {
    let page = v.query("/v1/accounts/query", &page_query(&params)).await?;
    let directory = Directory::load(&v, &[]).await?;
    let body = html! {
        @if page.list("accounts").is_empty() {
            (ui::empty(&t!(v, "accounts-empty"), html! { p.muted { (t!(v, "accounts-empty-hint")) } }))
        } @else {
            (table(&v, &directory, page.list("accounts")))
        }
        (page_links(&v, PATH, &params, &page))
    };
    let content = html! {
        @if v.can("createAccounts") {
            p.actions { a.button.primary href="/console/accounts/new" { (t!(v, "open-account")) } }
        }
        (ui::card(&t!(v, "newest-first"), body))
    };
    Ok(v.page(&t!(v, "accounts"), content))
}

/// Search terms arrive by `POST`, which keeps customers' names out of URLs and logs.
pub(super) async fn search(v: Visitor, form: Params) -> PageResult {
    let text = form.get("query");
    if text.is_empty() {
        return Ok(redirect(PATH));
    }
    let found = v
        .query(
            "/v1/accounts/search",
            &json!({ "query": text, "limit": PAGE_SIZE }),
        )
        .await?;
    let (accounts, booking) = (found.list("accounts"), find_booking(&v, text).await);
    if let Some(path) = booking.as_ref().filter(|_| accounts.is_empty()) {
        return Ok(redirect(path));
    }
    let directory = Directory::load(&v, &[]).await?;
    let body = html! {
        @if accounts.is_empty() {
            (ui::empty(&t!(v, "search-empty"), html! { p.muted { (t!(v, "search-hint")) } }))
        } @else {
            (table(&v, &directory, accounts))
        }
        @if found["has_more"] == true { p.muted { (t!(v, "search-has-more")) } }
    };
    let content = html! {
        @if let Some(path) = booking {
            (ui::notice(Tone::Neutral, html! { a href=(path) { (t!(v, "search-also-transfer")) } }))
        }
        (ui::card_with(&t!(v, "accounts"), html! { q.muted { bdi { (text) } } }, body))
    };
    Ok(v.page(&t!(v, "search-results"), content))
}

/// The page of the transaction or transfer that has `text` as its id.
async fn find_booking(v: &Visitor, text: &str) -> Option<String> {
    let id = match text.len() == 36 && text.contains('-') {
        true => u128::from_str_radix(&text.replace('-', ""), 16).ok()?,
        false => text.parse().ok()?,
    };
    for (kind, operation) in [("transfers", "getTransfer"), ("transactions", "getTransaction")] {
        if !v.can(operation) {
            continue;
        }
        let result = v.get(&format!("/v1/{kind}/{id}")).await;
        if result
            .err()
            .is_none_or(|problem| problem.document["state"] == "scheduled")
        {
            return Some(format!("/console/{kind}/{id}"));
        }
    }
    None
}

fn table(v: &Visitor, directory: &Directory, accounts: &[Value]) -> Markup {
    let head = html! {
        th { (t!(v, "account")) }
        th.secondary { (t!(v, "account-number")) }
        th.number.secondary { (t!(v, "available")) }
        th.number { (t!(v, "balance")) }
    };
    let rows = html! {
        @for account in accounts {
            tr {
                td {
                    (account_link(v, account))
                    @if account.has("flags", "closed") { " " (ui::badge(Tone::Neutral, &t!(v, "account-closed"))) }
                }
                td.secondary { bdi.id { (account_number(account)) } }
                td.number.secondary { (directory.money(v, account, account.text("available"))) }
                td.number { (directory.money(v, account, account.text("balance"))) }
            }
        }
    };
    ui::table(&t!(v, "accounts"), head, rows)
}
