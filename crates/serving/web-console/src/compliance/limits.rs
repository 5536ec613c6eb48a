//! Limits and frozen accounts.

use super::{button, cases, complaint, find_account, finish, hidden_id, limit_review, review};
use crate::amount;
use crate::layout::PageResult;
use crate::money::directory::{Directory, ledger_name};
use crate::params::{Params, url};
use crate::problem::Problem;
use crate::ui::{self, Field};
use crate::visitor::Visitor;
use api_types::compliance::customers::{Customer, FrozenCustomerList};
use api_types::compliance::freezes::{AccountFreeze, ChangeFreeze, FreezeList};
use api_types::compliance::limits::{LimitFigures, LimitInForce, LimitList, LimitOwner, SetLimit};
use api_types::values::{Decimal, MinorUnits, Uint64};
use maud::{Html, html};

pub(super) const PATH: &str = "/console/limits";
pub(super) const CAPS: [&str; 4] = ["hourly_count", "hourly_amount", "daily_count", "daily_amount"];

pub(super) async fn show(v: Visitor, query: Params) -> PageResult {
    page(&v, &query, html! {}).await
}

pub(super) async fn change(v: Visitor, form: Params) -> PageResult {
    if review::is_due(&form) {
        return match limit_review::page(&v, form.clone()).await {
            Ok(question) => Ok(question),
            Err(problem) => finish(&v, Err(problem), async |notice| page(&v, &form, notice).await).await,
        };
    }
    let changed = async {
        match form.get("action") {
            verb @ ("freeze" | "unfreeze") => {
                let account = find_account(&v, form.get("frozen_account")).await?;
                let path = match form.get("extent") {
                    "customer" => format!("/v1/customers/{}/{verb}", account.user_data_128),
                    _ => format!("/v1/accounts/{}/{verb}", account.id),
                };
                v.post(&path, &freeze_change(&v, &form, account.ledger).await?)
                    .await
            }
            "remove" => v.post("/v1/limits/end", &removed_owner(&form)?).await,
            _ => v.put("/v1/limits", &new_limit(&v, &form).await?).await,
        }
    };
    finish(&v, changed.await.map(|_| PATH.to_owned()), async |notice| {
        page(&v, &form, notice).await
    })
    .await
}

pub(super) async fn freeze_change(v: &Visitor, form: &Params, ledger: u32) -> Result<ChangeFreeze, Problem> {
    let mut change = ChangeFreeze::total(form.get("reason").into());
    change.debits_only = (form.get("extent") == "debits").then_some(true);
    change.order = form
        .given("order")
        .map(|it| it.parse().map(Uint64))
        .transpose()
        .or(Err(complaint("not_a_number")))?;
    if let Some(text) = form.given("frozen_amount") {
        let directory = Directory::load(v, &[]).await?;
        let text = amount::without_currency(text, &directory.currency(v, ledger));
        change.amount = Some(MinorUnits(
            amount::parse(v.language, &text, directory.scale(ledger)).or(Err(complaint("not_an_amount")))?,
        ));
    }
    Ok(change)
}

pub(super) fn removed_owner(form: &Params) -> Result<LimitOwner, Problem> {
    Ok(LimitOwner {
        ledger: Some(form.get("ledger").parse().unwrap_or(0)),
        account_id: form.given("account_id").map(hidden_id).transpose()?,
        user: form.given("user").map(Into::into),
        every: form.given("every").map(str::to_owned),
    })
}

pub(super) async fn new_limit(v: &Visitor, form: &Params) -> Result<SetLimit, Problem> {
    let mut ledger = form.get("ledger").parse::<u32>().unwrap_or(0);
    let mut owner = LimitOwner::default();
    match form.get("scope") {
        "account" => {
            let account = find_account(v, form.get("whose")).await?;
            ledger = account.ledger;
            owner.account_id = Some(account.id.into());
        }
        "user" => owner.user = Some(form.get("whose").into()),
        // A name beside a scope for everybody is a slip that would limit the whole ledger.
        _ if !form.get("whose").is_empty() => return Err(complaint("scope_names_nobody")),
        scope => owner.every = Some(scope.trim_start_matches("every-").to_owned()),
    }
    owner.ledger = Some(ledger);
    let directory = Directory::load(v, &[]).await?;
    let scale = directory.scale(ledger);
    let currency = directory.currency(v, ledger);
    let count = |cap| {
        let count = form.given(cap).map(str::parse::<u32>);
        count.transpose().or(Err(complaint("not_a_number")))
    };
    let sum = |cap| {
        let sum = form.given(cap).map(|text| {
            amount::parse(v.language, &amount::without_currency(text, &currency), scale).map(MinorUnits)
        });
        sum.transpose().or(Err(complaint("not_an_amount")))
    };
    Ok(SetLimit {
        owner,
        hourly_count: count("hourly_count")?,
        hourly_amount: sum("hourly_amount")?,
        daily_count: count("daily_count")?,
        daily_amount: sum("daily_amount")?,
    })
}

async fn page(v: &Visitor, form: &Params, notice: Html) -> PageResult {
    let limits: LimitList = v
        .get_as(&url("/v1/limits", &[("offset", form.get("limits"))]))
        .await?;
    let freezes: Option<FreezeList> = match v.can("listFreezes") {
        true => Some(
            v.get_as(&url("/v1/freezes", &[("offset", form.get("freezes"))]))
                .await?,
        ),
        false => None,
    };
    let customers: Option<FrozenCustomerList> = match v.can("listFrozenCustomers") {
        true => Some(
            v.get_as(&url(
                "/v1/freezes/customers",
                &[("offset", form.get("customers"))],
            ))
            .await?,
        ),
        false => None,
    };
    let mut accounts: Vec<_> = limits.limits.iter().filter_map(|it| it.account_id).collect();
    accounts.extend(
        freezes
            .iter()
            .flat_map(|list| &list.freezes)
            .map(|it| it.account_id),
    );
    let directory = Directory::load(v, &accounts).await?;
    let pages = |next_offset: Option<u32>, name: &str| {
        let next = next_offset.map(|offset| url(PATH, &[(name, &offset.to_string())]));
        ui::pagination(v, (!form.get(name).is_empty()).then_some(PATH), next.as_deref())
    };
    let content = html! {
        (notice)
        (ui::card(&t!(v, "limits-in-force"), html! { (limits_table(v, &limits.limits, &directory)) (pages(limits.next_offset, "limits")) }))
        @if let Some(freezes) = &freezes {
            (ui::card(&t!(v, "freezes"), html! { (freezes_table(v, &freezes.freezes, &directory)) (pages(freezes.next_offset, "freezes")) }))
        }
        @if let Some(list) = customers.as_ref().filter(|it| !it.customers.is_empty()) {
            (ui::card(&t!(v, "frozen-customers"), html! { (customers_table(v, &list.customers)) (pages(list.next_offset, "customers")) }))
        }
        div.columns {
            @if v.can("setLimit") { (ui::card(&t!(v, "limit-set"), limit_form(v, form, &directory))) }
            @if v.can("freezeAccount") { (ui::card(&t!(v, "freeze-change"), freeze_form(v, form))) }
        }
    };
    Ok(v.page(&t!(v, "limits"), content))
}

pub(super) fn limits_table(v: &Visitor, limits: &[LimitInForce], directory: &Directory) -> Html {
    if limits.is_empty() {
        return ui::empty(&t!(v, "limits-none"), html! {});
    }
    // In the order of `CAPS`.
    let cells = |ledger: u32, figures: &LimitFigures| {
        let count = |count: u32| html! { (v.count(count)) };
        let money = |amount: Decimal| directory.money(v, ledger, amount);
        [
            figures.hourly_count.map(count),
            figures.hourly_amount.map(money),
            figures.daily_count.map(count),
            figures.daily_amount.map(money),
        ]
    };
    let head = html! {
        th { (t!(v, "limit-scope")) }
        @for cap in CAPS { th.number { (t!(v, &format!("limit-{cap}"))) } }
        th { span.visually-hidden { (t!(v, "limit-remove")) } }
    };
    let rows = html! {
        @for limit in limits {
            @let ledger = limit.ledger.to_string();
            @let account = limit.account_id.map(|id| id.to_string()).unwrap_or_default();
            @let (user, every) = (limit.user.as_deref().unwrap_or_default(), limit.every.as_deref().unwrap_or_default());
            @let owner = [("account_id", account.as_str()), ("user", user), ("every", every)];
            @let used = limit.used.as_ref().map(|used| cells(limit.ledger, used)).unwrap_or_default();
            tr {
                td {
                    @match (limit.account_id, user) {
                        (None, "") => (t!(v, &format!("limit-scope-every-{every}"))),
                        (None, user) => bdi { (user) },
                        (Some(account), _) => (directory.link(v, account)),
                    }
                    div.muted { bdi { (directory.currency(v, limit.ledger)) } " · " (limit.time_zone.as_deref().unwrap_or("UTC")) }
                }
                @for (cap, used) in cells(limit.ledger, &limit.caps).into_iter().zip(used) {
                    td.number {
                        @if let Some(cap) = cap {
                            (cap)
                            @if let Some(used) = used { div.muted { (t!(v, "limit-used")) " " (used) } }
                        } @else { "—" }
                    }
                }
                td {
                    @if limit.account_id.is_some() && limit.every.is_some() {
                        span.muted { (t!(v, "limit-scope-every-account")) }
                    } @else if v.can("removeLimit") {
                        (button(v, PATH, &t!(v, "limit-remove"), &[&owner[..], &[("action", "remove"), ("ledger", &ledger), review::FIELD]].concat()))
                    }
                }
            }
        }
    };
    ui::table(&t!(v, "limits-in-force"), head, rows)
}

pub(super) fn freezes_table(v: &Visitor, freezes: &[AccountFreeze], directory: &Directory) -> Html {
    if freezes.is_empty() {
        return ui::empty(&t!(v, "freezes-none"), html! {});
    }
    let head = html! { th { (t!(v, "compliance-account")) } th { (t!(v, "freeze-since")) } th { (t!(v, "freeze-reason")) } };
    let rows = html! {
        @for freeze in freezes {
            tr {
                td { (directory.link_with_number(v, freeze.account_id)) }
                td { @if let Some(since) = freeze.since { (v.time(since)) } div.muted { bdi { (freeze.ordered_by.as_deref().unwrap_or_default()) } } }
                td {
                    @for order in &freeze.orders {
                        div {
                            @if order.extent != "all" {
                                @match order.amount { Some(amount) => (directory.money(v, directory.account(freeze.account_id).map_or(0, |it| it.ledger), amount)), None => (t!(v, "freeze-debits")) }
                                ": "
                            }
                            bdi { (order.reason) }
                        }
                        div.muted { (t!(v, "freeze-order")) " " (order.order) }
                    }
                    @if freeze.customer.is_some() { div { (t!(v, "freeze-with-customer")) } }
                    @for case in &freeze.cases { div { (cases::link(v, *case)) } }
                }
            }
        }
    };
    ui::table(&t!(v, "freezes"), head, rows)
}

fn customers_table(v: &Visitor, customers: &[Customer]) -> Html {
    let head = html! { th { (t!(v, "frozen-customer")) } th { (t!(v, "freeze-since")) } th { (t!(v, "freeze-reason")) } };
    let rows = html! {
        @for customer in customers {
            tr {
                td { span.id { (customer.owner) } }
                td { @if let Some(since) = customer.since { (v.time(since)) } }
                td {
                    @for order in &customer.orders {
                        div { bdi { (order.reason) } }
                        div.muted { (t!(v, "freeze-order")) " " (order.order) }
                    }
                    @for case in &customer.cases { div { (cases::link(v, *case)) } }
                }
            }
        }
    };
    ui::table(&t!(v, "frozen-customers"), head, rows)
}

fn limit_form(v: &Visitor, form: &Params, directory: &Directory) -> Html {
    let scopes = ["account", "user", "every-account", "every-user"]
        .map(|it| (it, t!(v, &format!("limit-scope-{it}"))));
    let ledgers = directory
        .ledgers
        .iter()
        .map(|ledger| (ledger.ledger.to_string(), ledger_name(ledger)));
    let content = html! {
        (Field::new("scope", t!(v, "limit-scope"), form.get("scope")).options(scopes))
        (Field::new("whose", t!(v, "limit-whose"), form.get("whose")).hint(t!(v, "limit-whose-hint")))
        (Field::new("ledger", t!(v, "ledger-currency"), form.get("ledger")).options(ledgers).hint(t!(v, "limit-ledger-hint")))
        div.grid { @for cap in CAPS { (Field::new(cap, t!(v, &format!("limit-{cap}")), form.get(cap)).amount()) } }
        p.muted { (t!(v, "limit-hint")) }
        p.actions { button.primary name="action" value="set" { (t!(v, "compliance-save")) } }
    };
    review::form(v, PATH, content)
}

fn freeze_form(v: &Visitor, form: &Params) -> Html {
    let account = Field::new(
        "frozen_account",
        t!(v, "compliance-account"),
        form.get("frozen_account"),
    );
    let extents = [
        ("account", t!(v, "freeze-one-account")),
        ("debits", t!(v, "freeze-debits")),
    ];
    let extents = extents.into_iter().chain(
        v.can("freezeCustomer")
            .then(|| ("customer", t!(v, "freeze-whole-customer"))),
    );
    let content = html! {
        (account.hint(t!(v, "compliance-account-hint")).required())
        (Field::new("extent", t!(v, "freeze-extent"), form.get("extent")).options(extents))
        (Field::new("frozen_amount", t!(v, "freeze-amount"), form.get("frozen_amount")).amount().hint(t!(v, "freeze-amount-hint")))
        @if v.can("unfreezeAccount") { (Field::new("order", t!(v, "freeze-order"), form.get("order")).hint(t!(v, "freeze-order-hint"))) }
        (Field::new("reason", t!(v, "freeze-reason"), form.get("reason")).hint(t!(v, "controls-note-hint")).required())
        p.actions {
            button.danger name="action" value="freeze" { (t!(v, "freeze")) }
            @if v.can("unfreezeAccount") { button name="action" value="unfreeze" { (t!(v, "unfreeze")) } }
        }
    };
    review::form(v, PATH, content)
}
