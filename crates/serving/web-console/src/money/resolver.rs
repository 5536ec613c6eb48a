//! Turns what a person typed into an account, for every form. Only an exact and unique id, number, alias or full
//! name selects one.

use crate::problem::Problem;
use crate::visitor::Visitor;
use api_types::accounts::{AccountPage, SearchAccounts, StoredAccount};
use api_types::queries::Query;

const CHOICES_MAX: u32 = 10;

pub(crate) enum Resolution {
    Selected(Box<StoredAccount>),
    /// The person must choose, even if only one account is similar. Empty if none is.
    Choices(Vec<StoredAccount>),
}

pub(super) async fn search(v: &Visitor, text: &str, is_exact: bool) -> Result<AccountPage, Problem> {
    let body = SearchAccounts {
        query: text.into(),
        ledger: None,
        limit: Some(CHOICES_MAX),
        exact: is_exact.then_some(true),
    };
    v.query_as("/v1/accounts/search", &body).await
}

/// `ledger` narrows several exact matches down to those that could be booked.
pub(crate) async fn resolve(v: &Visitor, text: &str, ledger: Option<u32>) -> Result<Resolution, Problem> {
    let page = match search(v, text, true).await {
        Err(problem) if problem.document["pointer"] == "/exact" => return resolve_by_id(v, text).await,
        page => page?,
    };
    let mut exact = page.accounts;
    if page.has_more != Some(true) && exact.iter().any(|it| Some(it.ledger) == ledger) {
        exact.retain(|it| Some(it.ledger) == ledger);
    }
    Ok(match exact.len() {
        0 => Resolution::Choices(search(v, text, false).await?.accounts),
        1 => Resolution::Selected(Box::new(exact.remove(0))),
        _ => Resolution::Choices(exact),
    })
}

/// Also accepts the code of a single open account. `ledger` excludes all other currencies.
pub(crate) async fn resolve_with_codes(
    v: &Visitor,
    text: &str,
    ledger: Option<u32>,
) -> Result<Resolution, Problem> {
    let is_in_ledger = |it: &StoredAccount| ledger.is_none_or(|ledger| it.ledger == ledger);
    let Ok(code @ 1..) = text.parse::<u16>() else {
        return Ok(match resolve(v, text, ledger).await? {
            Resolution::Selected(account) if !is_in_ledger(&account) => Resolution::Choices(Vec::new()),
            resolution => resolution,
        });
    };
    let query = Query {
        ledger,
        code: Some(code),
        limit: Some(CHOICES_MAX),
        ..Query::default()
    };
    let AccountPage {
        mut accounts,
        next_page,
        ..
    } = v.query_as("/v1/accounts/query", &query).await?;
    accounts.retain(|it| !it.has_flag("closed"));
    let mut others = search(v, text, true).await?.accounts;
    others.retain(|it| is_in_ledger(it) && it.code != code);
    if accounts.len() == 1 && next_page.is_none() && others.is_empty() {
        return Ok(Resolution::Selected(Box::new(accounts.remove(0))));
    }
    accounts.append(&mut others);
    Ok(Resolution::Choices(accounts))
}

/// During a rolling update, the writer may lack the exact search. Then only an id selects an account.
async fn resolve_by_id(v: &Visitor, text: &str) -> Result<Resolution, Problem> {
    let text = text.trim_start_matches('#');
    let mut found = search(v, text, false).await?.accounts;
    Ok(match found.iter().position(|it| it.id.to_string() == text) {
        Some(position) => Resolution::Selected(Box::new(found.remove(position))),
        None => Resolution::Choices(found),
    })
}
