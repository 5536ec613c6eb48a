//! A customer's page: the accounts that share an owner, with their freezes, limits and open cases.

use super::account::holder_facts;
use super::directory::{Directory, account_name};
use super::{accounts, parse_id};
use crate::compliance::restrictions::Restrictions;
use crate::layout::PageResult;
use crate::params::Params;
use crate::ui;
use crate::visitor::Visitor;
use api_types::accounts::{AccountPage, StoredAccount};
use api_types::queries::Query;
use api_types::values::Decimal;
use axum::extract::Path;
use maud::html;

/// Each account costs three reads.
const ACCOUNTS_PER_PAGE: u32 = 20;

pub(super) async fn show(v: Visitor, Path(id): Path<String>, params: Params) -> PageResult {
    let id = parse_id(&id)?;
    let account: StoredAccount = v.get_as(&format!("/v1/accounts/{id}")).await?;
    let title = account_name(&v, &account);
    let owner = account.user_data_128;
    let mut owned = vec![account];
    let mut next_page = None;
    if owner.0 != 0 {
        let query = Query {
            user_data_128: Some(owner.into()),
            limit: Some(ACCOUNTS_PER_PAGE),
            ..accounts::page_query(&params)
        };
        let page: AccountPage = v.query_as("/v1/accounts/query", &query).await?;
        owned = page.accounts;
        next_page = page.next_page;
    }
    let ids: Vec<Decimal> = owned.iter().map(|it| it.id).collect();
    let directory = Directory::load(&v, &ids).await?;
    let restrictions = Restrictions::load(&v, &ids).await;
    let list = html! {
        (accounts::table(&v, &directory, &owned))
        (accounts::page_links(&v, &format!("/console/accounts/{id}/customer"), &params, next_page.as_deref()))
    };
    let content = html! {
        (restrictions.banner(&v))
        @if v.can("createAccounts") && owner.0 != 0 {
            p.actions { a.button href={ "/console/accounts/new?from=" (id) } { (t!(v, "open-account")) } }
        }
        @if owned.iter().any(|it| it.address.is_some() || it.date_of_birth.is_some()) {
            (ui::card(&t!(v, "money-details"), ui::facts(&holder_facts(&v, &owned))))
        }
        (ui::card(&t!(v, "accounts"), list))
        (restrictions.cards(&v, &directory))
    };
    Ok(v.page(&title, content))
}
