//! Closed periods, and the form that closes the next one.

use super::{complaint, finish, given};
use crate::json::Json as _;
use crate::layout::PageResult;
use crate::money::directory::{Directory, is_probe, ledger_name};
use crate::money::trial_balance;
use crate::params::{Params, encode};
use crate::ui::{self, Field, Tone};
use crate::visitor::Visitor;
use axum::extract::Path;
use maud::{Markup, html};
use serde_json::{Value, json};

pub(super) const PATH: &str = "/console/periods";
const API: &str = "/v1/periods";

fn name(v: &Visitor, period: &Value) -> String {
    match period.text("name") {
        "" => v.date(period.number("cutoff")),
        name => name.to_owned(),
    }
}

pub(super) async fn list(v: Visitor) -> PageResult {
    overview(&v, &Params::default(), html! {}).await
}

pub(super) async fn close(v: Visitor, form: Params) -> PageResult {
    let closed = match form.get("confirmed") {
        "" => Err(complaint("not_confirmed")),
        _ => {
            v.post(
                API,
                &given(&["through", "time_zone", "name"].map(|name| (name, form.get(name)))),
            )
            .await
        }
    };
    let location = closed.map(|period| format!("{PATH}/{}", period.text("cutoff")));
    finish(&v, location, async |notice| overview(&v, &form, notice).await).await
}

async fn overview(v: &Visitor, form: &Params, notice: Markup) -> PageResult {
    let list = v.get(API).await?;
    let head =
        html! { th { (t!(v, "period")) } th { (t!(v, "period-cutoff")) } th { (t!(v, "case-closed")) } };
    let rows = html! {
        @for period in list.list("periods") {
            tr {
                td { a href={ (PATH) "/" (period.text("cutoff")) } { bdi { (name(v, period)) } } }
                td { (v.time(period.number("cutoff"))) }
                td { (v.time(period.number("closed"))) div.muted { bdi { (period.text("closed_by")) } } }
            }
        }
    };
    let field = |name: &str| Field::new(name, t!(v, &format!("period-{name}")), form.get(name));
    let fields = html! {
        div.columns {
            (field("through").hint(t!(v, "period-through-hint")).required())
            (field("time_zone").hint(t!(v, "period-time_zone-hint")))
            (field("name"))
        }
        label.choice { input type="checkbox" name="confirmed" value="true" required; (t!(v, "period-confirm")) }
        p.actions { button.danger { (t!(v, "period-close")) } }
    };
    let content = html! {
        (notice)
        section.card {
            @if list.list("periods").is_empty() { (ui::empty(&t!(v, "periods-none"), html! {})) }
            @else { (ui::table(&t!(v, "periods"), head, rows)) }
        }
        @if v.can("closePeriod") { (ui::card(&t!(v, "period-close"), ui::form(v, PATH, fields))) }
    };
    Ok(v.page(&t!(v, "periods"), content))
}

pub(super) async fn show(v: Visitor, Path(cutoff): Path<String>) -> PageResult {
    let (period, directory) = (
        v.get(&format!("{API}/{}", encode(&cutoff))).await?,
        Directory::load(&v, &[]).await?,
    );
    let is_computing = period["sha256"].is_null();
    let facts = ui::facts(&[
        (t!(v, "period-cutoff"), v.time(period.number("cutoff"))),
        (t!(v, "case-closed"), v.time(period.number("closed"))),
        (
            t!(v, "case-closed-by"),
            html! { @if let Some(user) = period["closed_by"].as_str() { bdi { (user) } } },
        ),
        (
            t!(v, "period-hash"),
            html! { @if !is_computing { span.id { (period.text("sha256")) } } },
        ),
    ]);
    let content = html! {
        div.stack id="period" data-poll[is_computing] {
            section.card { (facts) }
            @if is_computing { (ui::notice(Tone::Neutral, t!(v, "period-computing"))) }
            @for ledger in period.list("ledgers").iter().filter(|ledger| !is_probe(ledger)) { (ledger_card(&v, ledger, &directory)) }
        }
    };
    Ok(v.page(&t!(v, "period-title", name = name(&v, &period)), content))
}

fn ledger_card(v: &Visitor, ledger: &Value, directory: &Directory) -> Markup {
    let verdict = match ledger["balanced"] == true {
        true => ui::badge(Tone::Good, &t!(v, "trial-balanced")),
        false => ui::badge(Tone::Bad, &t!(v, "trial-unbalanced")),
    };
    let trial = json!({
        "scale": directory.scale(ledger),
        "accounts": ledger["totals"]["accounts"],
        "totals": ledger["totals"],
        "by_code": ledger["by_code"],
    });
    let title = ledger_name(
        Some(directory.ledger(ledger))
            .filter(|it| !it.is_null())
            .unwrap_or(ledger),
    );
    ui::card_with(&title, verdict, trial_balance::table(v, &title, &trial))
}
