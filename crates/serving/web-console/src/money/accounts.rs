//! The list of accounts, and the search box's results.

use super::directory::{Directory, account_link, account_number};
use super::reference_search;
use crate::layout::{PageResult, redirect};
use crate::params::{Params, url};
use crate::ui::{self, Tone};
use crate::visitor::Visitor;
use api_types::accounts::{AccountPage, SearchAccounts, StoredAccount};
use api_types::queries::{Order, Query};
use maud::{Html, html};

const PATH: &str = "/console/accounts";
pub(super) const PAGE_SIZE: u32 = 50;

/// The body of a query for the newest rows, or for the page that `params` names.
pub(super) fn page_query(params: &Params) -> Query {
    Query {
        limit: Some(PAGE_SIZE),
        order: Some(Order::NewestFirst),
        page: params.given("page").map(str::to_owned),
        ..Query::default()
    }
}

/// The links below one page of a list at `path`.
pub(super) fn page_links(v: &Visitor, path: &str, params: &Params, next_page: Option<&str>) -> Html {
    let next = next_page.map(|token| url(path, &[("page", token)]));
    ui::pagination(
        v,
        (!params.get("page").is_empty()).then_some(path),
        next.as_deref(),
    )
}

pub(super) async fn list(v: Visitor, params: Params) -> PageResult {
    let page: AccountPage = v.query_as("/v1/accounts/query", &page_query(&params)).await?;
    let directory = Directory::load(&v, &[]).await?;
    let body = html! {
        @if page.accounts.is_empty() {
            (ui::empty(&t!(v, "accounts-empty"), html! { p.muted { (t!(v, "accounts-empty-hint")) } }))
        } @else {
            (table(&v, &directory, &page.accounts))
        }
        (page_links(&v, PATH, &params, page.next_page.as_deref()))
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
    let found: AccountPage = v
        .query_as(
            "/v1/accounts/search",
            &SearchAccounts {
                query: text.into(),
                ledger: None,
                limit: Some(PAGE_SIZE),
                exact: None,
            },
        )
        .await?;
    let (accounts, booking) = (&found.accounts, find_booking(&v, text).await);
    let payments = reference_search::results(&v, &form).await;
    let has_payments = matches!(payments, Ok(Some(_)));
    if let Some(path) = booking.as_ref().filter(|_| accounts.is_empty() && !has_payments) {
        return Ok(redirect(path));
    }
    let directory = Directory::load(&v, &[]).await?;
    let body = html! {
        @if accounts.is_empty() {
            (ui::empty(&t!(v, "search-empty"), html! { p.muted { (t!(v, "search-hint")) } }))
        } @else {
            (table(&v, &directory, accounts))
        }
        @if found.has_more == Some(true) { p.muted { (t!(v, "search-has-more")) } }
    };
    let content = html! {
        (crate::resume::marker(&form))
        @if let Some(path) = booking {
            (ui::notice(Tone::Neutral, html! { a href=(path) { (t!(v, "search-also-transfer")) } }))
        }
        @if !accounts.is_empty() || !has_payments {
            (ui::card_with(&t!(v, "accounts"), html! { q.muted { bdi { (text) } } }, body))
        }
        @match payments {
            Ok(cards) => { (cards.unwrap_or_default()) }
            Err(problem) => { (ui::card(&t!(v, "transfers"), ui::failed(&v, &problem))) }
        }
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
            .is_none_or(|problem| problem.scheduled_for().is_some())
        {
            return Some(format!("/console/{kind}/{id}"));
        }
    }
    None
}

pub(super) fn table(v: &Visitor, directory: &Directory, accounts: &[StoredAccount]) -> Html {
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
                    @if account.has_flag("closed") { " " (ui::badge(Tone::Neutral, &t!(v, "account-closed"))) }
                }
                td.secondary { bdi.id { (account_number(account)) } }
                td.number.secondary { (directory.money(v, account.ledger, account.net.available)) }
                td.number { (directory.money(v, account.ledger, account.net.balance)) }
            }
        }
    };
    ui::table(&t!(v, "accounts"), head, rows)
}
