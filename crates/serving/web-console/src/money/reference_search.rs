//! The search box's results among payments. A reference is a customer's text, so it travels only by `POST`.

use super::directory::Directory;
use super::transfers::{self, is_valid_reference};
use crate::params::Params;
use crate::problem::Problem;
use crate::ui;
use crate::visitor::Visitor;
use api_types::payments::{PaymentPage, QueryPayments};
use maud::{Html, html};

/// A card for each payment whose reference is the search text, or `None` if there are none.
pub(super) async fn results(v: &Visitor, form: &Params) -> Result<Option<Html>, Problem> {
    let reference = form.get("query");
    if !v.can("queryPayments") || !is_valid_reference(reference) {
        return Ok(None);
    }
    let query = QueryPayments {
        reference: Some(reference.to_owned()),
        page: form.given("page").map(str::to_owned),
        ..QueryPayments::default()
    };
    let page: PaymentPage = v.query_as("/v1/payments/query", &query).await?;
    if page.payments.is_empty() && page.next_page.is_none() {
        return Ok(None);
    }
    let accounts = transfers::account_ids(page.payments.iter().flat_map(|it| &it.legs));
    let directory = Directory::load(v, &accounts).await?;
    Ok(Some(html! {
        @for (index, payment) in page.payments.iter().enumerate() {
            @let title = t!(v, "search-payment", number = index + 1);
            (ui::card_with(&title, transfers::state_badge(v, payment.state), transfers::table(v, &directory, &title, &payment.legs)))
        }
        @if let Some(token) = &page.next_page {
            form method="post" action="/console/accounts" {
                (ui::hidden("query", reference))
                (ui::hidden("page", token))
                p.actions { button { (t!(v, "page-next")) } }
            }
        }
    }))
}
