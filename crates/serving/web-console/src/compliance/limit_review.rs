//! What a limit or a freeze is now, and what a form would make of it.

use super::find_account;
use super::limits::{CAPS, PATH, new_limit, removed_owner};
use super::review::{self, Setting};
use crate::controls::label;
use crate::layout::PageResult;
use crate::money::directory::Directory;
use crate::params::{Params, url};
use crate::problem::Problem;
use crate::ui::{self, Tone};
use crate::visitor::Visitor;
use api_types::compliance::customers::Customer;
use api_types::compliance::freezes::FreezeList;
use api_types::compliance::limits::{LimitFigures, LimitList, LimitOwner};
use api_types::values::Decimal;
use maud::html;

const UNLIMITED: LimitFigures = LimitFigures {
    hourly_count: None,
    hourly_amount: None,
    daily_count: None,
    daily_amount: None,
};

/// The confirmation names an account by its id, in case its name changes meanwhile.
pub(super) async fn page(v: &Visitor, form: Params) -> PageResult {
    if matches!(form.get("action"), "freeze" | "unfreeze") {
        return freeze(v, form).await;
    }
    limit(v, form).await
}

async fn freeze(v: &Visitor, mut form: Params) -> PageResult {
    let account = find_account(v, form.get("frozen_account")).await?;
    let id = account.id;
    form.set("frozen_account", format!("#{id}"));
    let (ids, is_frozen) = if form.get("extent") == "customer" {
        let customer: Customer = v
            .get_as(&format!("/v1/customers/{}", account.user_data_128))
            .await?;
        (customer.account_ids, Some(customer.frozen))
    } else {
        // An urgent freeze must not depend on the right to list freezes, or on the writer's release.
        let current: Option<FreezeList> = v.get_as(&format!("/v1/freezes?account_id={id}")).await.ok();
        (vec![id], current.map(|it| !it.freezes.is_empty()))
    };
    let directory = Directory::load(v, &ids).await?;
    let change = super::limits::freeze_change(v, &form, account.ledger).await?;
    let state = |is_frozen: bool| t!(v, if is_frozen { "freeze-on" } else { "freeze-off" });
    let setting = Setting {
        name: change.order.map_or_else(
            || t!(v, "compliance-status"),
            |order| format!("{} {order}", t!(v, "freeze-order")),
        ),
        old: is_frozen.map_or_else(|| "?".to_owned(), state),
        new: match (change.amount, change.debits_only) {
            (Some(amount), _) => format!(
                "{}: {}",
                t!(v, "freeze-amount"),
                directory.money_text(v, account.ledger, amount.0)
            ),
            (None, Some(true)) => t!(v, "freeze-debits"),
            _ => state(form.get("action") == "freeze"),
        },
    };
    let subject = ui::facts(&[
        (
            t!(v, "account"),
            html! { @for &id in &ids { div { (directory.link_with_number(v, id)) } } },
        ),
        (t!(v, "freeze-reason"), ui::user_text(form.given("reason"))),
    ]);
    Ok(review::page(v, PATH, &form, subject, &[setting]))
}

/// The caps that apply to an owner now: its own, or else those for everybody.
async fn caps_in_force(v: &Visitor, owner: &LimitOwner) -> Result<LimitFigures, Problem> {
    let account = owner.account_id.map(|id| id.to_string()).unwrap_or_default();
    let user = owner.user.as_ref().map_or("", |it| it.0.as_str());
    let mut offset = String::new();
    loop {
        let path = url(
            "/v1/limits",
            &[("account_id", &account), ("user", user), ("offset", &offset)],
        );
        let list: LimitList = v.get_as(&path).await?;
        let found = list
            .limits
            .into_iter()
            .find(|it| Some(it.ledger) == owner.ledger && (owner.every.is_none() || it.every == owner.every));
        match (found, list.next_offset) {
            (Some(limit), _) => return Ok(limit.caps),
            (None, Some(next)) => offset = next.to_string(),
            (None, None) => return Ok(UNLIMITED),
        }
    }
}

async fn caps_after_removal(v: &Visitor, owner: &LimitOwner) -> Result<LimitFigures, Problem> {
    if owner.every.is_some() {
        return Ok(UNLIMITED);
    }
    let every = if owner.user.is_some() { "user" } else { "account" };
    let everybody = LimitOwner {
        ledger: owner.ledger,
        every: Some(every.to_owned()),
        ..LimitOwner::default()
    };
    caps_in_force(v, &everybody).await
}

async fn limit(v: &Visitor, mut form: Params) -> PageResult {
    let (owner, new) = if form.get("action") == "remove" {
        let owner = removed_owner(&form)?;
        let caps = caps_after_removal(v, &owner).await?;
        (owner, caps)
    } else {
        let limit = new_limit(v, &form).await?;
        let caps = LimitFigures {
            hourly_count: limit.hourly_count,
            hourly_amount: limit.hourly_amount.map(|it| Decimal(it.0)),
            daily_count: limit.daily_count,
            daily_amount: limit.daily_amount.map(|it| Decimal(it.0)),
        };
        (limit.owner, caps)
    };
    let old = caps_in_force(v, &owner).await?;
    let account = owner.account_id.map(|id| Decimal(id.0));
    if let Some(id) = account {
        form.set("whose", format!("#{id}"));
    }
    let directory = Directory::load(v, account.as_slice()).await?;
    let ledger = owner.ledger.unwrap_or(0);
    // In the order of `CAPS`.
    let texts = |caps: LimitFigures| {
        let count = |count: u32| v.count(count);
        let money = |amount: Decimal| directory.money_text(v, ledger, amount);
        [
            caps.hourly_count.map(count),
            caps.hourly_amount.map(money),
            caps.daily_count.map(count),
            caps.daily_amount.map(money),
        ]
    };
    let mut settings = Vec::new();
    let mut removes_cap = false;
    for ((cap, old), new) in CAPS.into_iter().zip(texts(old)).zip(texts(new)) {
        removes_cap |= old.is_some() && new.is_none();
        let [old, new] = [old, new].map(|it| it.unwrap_or_else(|| t!(v, "limit-unlimited")));
        settings.push(Setting {
            name: label(v, "limit", cap),
            old,
            new,
        });
    }
    let scope = html! {
        @if let Some(id) = account { (directory.link_with_number(v, id)) }
        @if let Some(user) = &owner.user { bdi { (user.0) } }
        @if let Some(every) = &owner.every { (label(v, "limit-scope-every", every)) }
    };
    let currency = html! { (directory.currency(v, ledger)) };
    let subject = html! {
        @if removes_cap { (ui::notice(Tone::Warn, t!(v, "limit-removes-cap"))) }
        (ui::facts(&[(t!(v, "limit-scope"), scope), (t!(v, "ledger-currency"), currency)]))
    };
    Ok(review::page(v, PATH, &form, subject, &settings))
}
