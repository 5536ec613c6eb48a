//! An account's page: its balance, chart, entries, open holds and statement.

use super::accounts::{PAGE_SIZE, page_links};
use super::directory::{Directory, account_name, metadata_text};
use super::transfers::{self, Effect, metadata_details, text_lines};
use super::{done_notice, parse_id};
use crate::compliance::restrictions::Restrictions;
use crate::layout::PageResult;
use crate::params::{Params, url};
use crate::problem::Problem;
use crate::reports::statement::{formats, hand_out};
use crate::ui::{self, Chart, Field, Tone};
use crate::visitor::Visitor;
use api_types::accounts::{BalancePoint, BalanceSeries, Side, StoredAccount};
use api_types::transfers::{StoredTransfer, TransferPage};
use api_types::values::Decimal;
use axum::extract::Path;
use axum::http::header;
use axum::response::Response;
use jiff::Timestamp;
use maud::{Html, html};
use std::collections::BTreeSet;

const CHART_SPAN_NS: u128 = 30 * 86_400 * 1_000_000_000;
const HOLDS_SHOWN: u32 = 20;

pub(super) async fn show(v: Visitor, Path(id): Path<String>, params: Params) -> PageResult {
    let id = parse_id(&id)?;
    let resource = format!("/v1/accounts/{id}");
    let account: StoredAccount = v.get_as(&resource).await?;
    let now = Timestamp::now().as_nanosecond().unsigned_abs();
    let from = account.timestamp.0.max(now.saturating_sub(CHART_SPAN_NS));
    let entries = url(
        &format!("{resource}/transfers"),
        &[
            ("order", "newest_first"),
            ("limit", &PAGE_SIZE.to_string()),
            ("page", params.get("page")),
        ],
    );
    let holds = format!("{resource}/holds?limit={HOLDS_SHOWN}");
    let series = format!("{resource}/balances?from={from}&points=90");
    let (entries, holds, series) = futures::join!(
        v.get_as::<TransferPage>(&entries),
        v.get_as(&holds),
        v.get_as(&series)
    );
    let rows = [&entries, &holds]
        .into_iter()
        .flatten()
        .flat_map(|page| &page.transfers);
    let mut directory = Directory::load(&v, &transfers::account_ids(rows)).await?;
    directory.add(account.clone());
    let restrictions = Restrictions::load(&v, &[account.id]).await;
    let page = AccountView {
        v: &v,
        directory: &directory,
        account: &account,
    };
    let content = html! {
        (done_notice(&v, &params))
        (restrictions.banner(&v))
        @if account.has_flag("closed") && !is_empty(&account) { (ui::notice(Tone::Warn, t!(v, "refusal-closed_with_money"))) }
        (page.actions())
        div.columns { (page.balance(&series, restrictions.is_frozen())) (page.details()) }
        (restrictions.cards(&v, &directory))
        (page.holds(&holds))
        (page.entries(&entries, &params))
        @if v.can("getStatement") { (page.statement_form()) }
    };
    Ok(v.page(&account_name(&v, &account), content))
}

pub(super) async fn statement(v: Visitor, Path(id): Path<String>, params: Params) -> PageResult {
    let path = format!("/v1/accounts/{}/statement", parse_id(&id)?);
    if formats(&v).iter().any(|(name, _)| *name == params.get("format")) {
        return hand_out(&v, &path, &params).await;
    }
    let query = ["from", "to", "format"].map(|name| (name, params.get(name)));
    let (file, body) = v.download(&url(&path, &query)).await?.into_parts();
    let mut response = Response::new(body);
    for name in [header::CONTENT_TYPE, header::CONTENT_DISPOSITION] {
        if let Some(value) = file.headers.get(&name) {
            response.headers_mut().insert(name, value.clone());
        }
    }
    Ok(response)
}

/// The key of the message that describes an account's limit.
pub(super) fn kind_key(flags: &[String]) -> &'static str {
    let has = |name: &str| flags.iter().any(|flag| flag == name);
    if has("debits_must_not_exceed_credits") {
        "account-kind-customer"
    } else if has("credits_must_not_exceed_debits") {
        "account-kind-asset"
    } else {
        "account-kind-unlimited"
    }
}

/// Whether an account has neither a balance nor held money.
pub(super) fn is_empty(account: &StoredAccount) -> bool {
    let totals = &account.totals;
    totals.debits_posted == totals.credits_posted
        && totals.debits_pending.0 == 0
        && totals.credits_pending.0 == 0
}

/// `plus - minus` as a decimal string. It may not fit in any integer type.
pub(super) fn difference(Decimal(plus): Decimal, Decimal(minus): Decimal) -> String {
    format!("{}{}", if plus < minus { "-" } else { "" }, plus.abs_diff(minus))
}

/// The corrected addresses and dates of birth of the accounts' holder. Each account has its own, so they may differ.
pub(super) fn holder_facts(v: &Visitor, accounts: &[StoredAccount]) -> [(String, Html); 2] {
    let addresses: BTreeSet<&String> = accounts.iter().flat_map(|it| &it.address).collect();
    let births: BTreeSet<&String> = accounts.iter().flat_map(|it| &it.date_of_birth).collect();
    [
        (
            t!(v, "account-address"),
            html! { @for address in addresses { div { bdi { (address) } } } },
        ),
        (
            t!(v, "hit-born"),
            html! { @for day in births { div { (v.day(day)) } } },
        ),
    ]
}

struct AccountView<'a> {
    v: &'a Visitor,
    directory: &'a Directory,
    account: &'a StoredAccount,
}

impl AccountView<'_> {
    fn path(&self, suffix: &str) -> String {
        format!("/console/accounts/{}{suffix}", self.account.id)
    }

    fn amount(&self, minor_units: impl std::fmt::Display) -> String {
        self.v
            .amount(minor_units, self.directory.scale(self.account.ledger))
    }

    fn actions(&self) -> Html {
        let (v, id) = (self.v, self.account.id);
        let can_post = v.can("putTransfer") && !self.account.has_flag("closed");
        html! {
            p.actions {
                @if can_post {
                    a.button.primary href={ "/console/transfers/new?from=" (id) } { (t!(v, "send-money")) }
                    a.button href={ "/console/transfers/new-outside?from=" (id) } { (t!(v, "pay-outside")) }
                    a.button href={ "/console/transfers/new?to=" (id) } { (t!(v, "receive-money")) }
                    a.button href={ "/console/transfers/new-hold?from=" (id) } { (t!(v, "place-hold")) }
                }
                @if v.can("getStatement") { a.button href="#statement" { (t!(v, "statement")) } }
                @if v.can("describeAccount") { a.button href=(self.path("/label")) { (t!(v, "edit-label")) } }
                @if v.can("queryAccounts") { a.button href=(self.path("/customer")) { (t!(v, "customer-show")) } }
                @if can_post { a.button href=(self.path("/close")) { (t!(v, "close-account")) } }
            }
        }
    }

    fn balance(&self, series: &Result<BalanceSeries, Problem>, is_frozen: bool) -> Html {
        let Self {
            v,
            directory,
            account,
        } = *self;
        let body = html! {
            div {
                p.figure {
                    strong id="balance" { (self.amount(account.net.balance)) } " "
                    bdi.muted { (directory.currency(v, account.ledger)) }
                }
                @if is_frozen {
                    p { (ui::badge(Tone::Bad, &t!(v, "freeze-on"))) }
                } @else {
                    p { span.muted { (t!(v, "available")) } " " (directory.money(v, account.ledger, account.net.available)) }
                    @if let Some(available) = account.available_with_overdraft {
                        p { span.muted { (t!(v, "available-with-overdraft")) } " " (directory.money(v, account.ledger, available)) }
                    }
                }
            }
            @match series {
                Ok(series) => { (self.chart(&series.points)) }
                Err(problem) => { (ui::failed(v, problem)) }
            }
        };
        let closed =
            html! { @if account.has_flag("closed") { (ui::badge(Tone::Warn, &t!(v, "account-closed"))) } };
        ui::card_with(&t!(v, "balance"), closed, body)
    }

    fn chart(&self, points: &[BalancePoint]) -> Html {
        let balances = points
            .iter()
            .map(|point| point.net.balance.to_string().parse::<i128>());
        let balances: Vec<i128> = balances.collect::<Result<_, _>>().unwrap_or_default();
        let (Some(high), Some(low)) = (balances.iter().max(), balances.iter().min()) else {
            return html! {};
        };
        if *high == 0 && *low == 0 {
            return html! {};
        }
        let values: Vec<f64> = balances.iter().map(|balance| *balance as f64).collect();
        let times = [0, points.len() - 1].map(|index| points[index].at.0);
        let dates = times.map(|time| self.v.date(time));
        let clock_times = times.map(|time| self.v.local_time(time).strftime("%H:%M").to_string());
        let chart = Chart {
            label: &t!(
                self.v,
                "balance-chart",
                low = self.amount(low),
                high = self.amount(high)
            ),
            values: &values,
            y_labels: [self.amount(high), self.amount(low.min(&0))],
            x_labels: if dates[0] == dates[1] { clock_times } else { dates },
        };
        html! { (chart) }
    }

    fn details(&self) -> Html {
        let Self {
            v,
            directory,
            account,
        } = *self;
        let iban = account
            .account_number
            .as_deref()
            .or(metadata_text(&account.metadata, "account"));
        let aliases = account
            .aliases
            .iter()
            .filter(|alias| iban != Some(alias.as_str()));
        let ledger_name = directory.ledger(account.ledger).map_or("", |it| &it.name);
        let ledger = html! { bdi { (ledger_name) } " " span.muted { "#" (account.ledger) } };
        let [address, birth] = holder_facts(v, std::slice::from_ref(account));
        let facts = ui::facts(&[
            (
                t!(v, "account-iban"),
                html! { @if let Some(iban) = iban { bdi.id { (iban) } } },
            ),
            (
                t!(v, "account-aliases"),
                html! { @for alias in aliases { div { bdi { (alias) } } } },
            ),
            address,
            birth,
            (
                t!(v, "account-kind"),
                html! {
                    @match account.overdraft_limit {
                        Some(limit) => { (t!(v, "account-kind-overdraft")) " " (self.directory.money(v, account.ledger, limit)) }
                        None => { (t!(v, kind_key(&account.flags))) }
                    }
                },
            ),
            (t!(v, "money-ledger"), ledger),
            (t!(v, "money-code"), html! { (account.code) }),
            (t!(v, "account-opened"), v.time(account.timestamp)),
            (t!(v, "money-id"), html! { span.id { (account.id) } }),
        ]);
        ui::card(
            &t!(v, "money-details"),
            html! { (facts) (metadata_details(v, &account.metadata, &account.metadata_withheld)) },
        )
    }

    fn holds(&self, holds: &Result<TransferPage, Problem>) -> Html {
        let (v, title) = (self.v, t!(self.v, "open-holds"));
        match holds {
            Ok(page) if page.transfers.is_empty() => html! {},
            Ok(page) => {
                let body = html! {
                    (transfers::table(v, self.directory, &title, &page.transfers))
                    @if page.next_page.is_some() { p.muted { (t!(v, "open-holds-more")) } }
                };
                ui::card(&title, body)
            }
            Err(problem) => ui::card(&title, ui::failed(v, problem)),
        }
    }

    fn entries(&self, entries: &Result<TransferPage, Problem>, params: &Params) -> Html {
        let (v, title) = (self.v, t!(self.v, "entries"));
        let page = match entries {
            Ok(page) => page,
            Err(problem) => return ui::card(&title, ui::failed(v, problem)),
        };
        let head = html! {
            th.secondary { (t!(v, "money-time")) }
            th { (t!(v, "counterparty")) }
            th.number { (t!(v, "amount")) }
            th.number.secondary { (t!(v, "balance")) }
        };
        let rows = html! { @for row in &postings(self.account.id, &page.transfers) { (self.entry(row)) } };
        let body = html! {
            @if page.transfers.is_empty() {
                (ui::empty(&t!(v, "entries-empty"), html! {}))
            } @else {
                (ui::table(&title, head, rows))
            }
            (page_links(v, &self.path(""), params, page.next_page.as_deref()))
        };
        ui::card(&title, body)
    }

    fn entry(&self, row: &StoredTransfer) -> Html {
        let Self {
            v,
            directory,
            account,
        } = *self;
        let (side, counterparty, party, totals) = match row.debit_account_id == account.id {
            true => (
                Side::Debit,
                row.credit_account_id,
                &row.facts.details.creditor,
                row.debit_account,
            ),
            false => (
                Side::Credit,
                row.debit_account_id,
                &row.facts.details.debtor,
                row.credit_account,
            ),
        };
        let balance = totals.map(|totals| match account.normal_side {
            Side::Debit => difference(totals.debits_posted, totals.credits_posted),
            Side::Credit => difference(totals.credits_posted, totals.debits_posted),
        });
        let effect = Effect::of(row);
        let (class, sign) = match (effect.moves_money(), account.normal_side == side) {
            (false, _) => ("muted", ""),
            (true, true) => ("incoming", "+"),
            (true, false) => ("outgoing", "−"),
        };
        html! {
            tr {
                td.secondary { (transfers::time_link(v, row)) }
                td {
                    (transfers::counterparty(v, directory, counterparty, party, row.facts.pooled)) " " (effect.badge(v))
                    (text_lines(v, &row.facts, &row.metadata_withheld))
                    div.phone-only { (transfers::time_link(v, row)) }
                }
                td.number { span class=(class) { (sign) (self.amount(row.amount)) } }
                td.number.secondary { @if let Some(balance) = balance { (self.amount(balance)) } }
            }
        }
    }

    fn statement_form(&self) -> Html {
        let (v, now) = (self.v, Timestamp::now().to_zoned_datetime(self.v.zone.clone()));
        let (first_day, today) = (
            now.strftime("%Y-%m-01").to_string(),
            now.strftime("%F").to_string(),
        );
        let of_api = [
            ("csv", "CSV"),
            ("camt053", "ISO 20022 camt.053"),
            ("json", "JSON"),
        ];
        let choices = formats(v)
            .into_iter()
            .chain(of_api.map(|(value, name)| (value, name.to_owned())));
        let form = html! {
            form.fields.narrow id="statement" action=(self.path("/statement")) {
                div.field-row {
                    (Field::new("from", t!(v, "statement-from"), &first_day).kind("date").required())
                    (Field::new("to", t!(v, "statement-to"), &today).kind("date").required())
                    (Field::new("format", t!(v, "statement-format"), "xlsx").options(choices))
                }
                p.actions { button { (t!(v, "statement-download")) } }
            }
        };
        ui::card(&t!(v, "statement"), form)
    }
}

/// Joins the transfers into which a transaction has split one posting. They are newest first, so the first has the balance, and the
/// last has the stated parties.
fn postings(account: Decimal, transfers: &[StoredTransfer]) -> Vec<StoredTransfer> {
    let key = |it: &StoredTransfer| {
        Some((
            it.facts.pooled_in()?,
            it.debit_account_id == account,
            Effect::of(it),
        ))
    };
    let join = |legs: &[StoredTransfer]| StoredTransfer {
        amount: Decimal(legs.iter().fold(0, |sum, it| it.amount.0.saturating_add(sum))),
        facts: legs[legs.len() - 1].facts.clone(),
        ..legs[0].clone()
    };
    transfers
        .chunk_by(|a, b| key(a).is_some() && key(a) == key(b))
        .map(join)
        .collect()
}
