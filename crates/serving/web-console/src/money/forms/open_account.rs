//! The form that opens an account. It describes the ledger first if that is new, and ISO 4217 does not define it.

use super::draft::WHOLE_FORM;
use super::{Change, Check, Draft, MoneyForm, Plan, Subject};
use crate::compliance::monitoring;
use crate::money::directory::ledger_name;
use crate::money::{label, resolver};
use crate::problem::{Problem, refusal};
use crate::ui;
use crate::visitor::Visitor;
use api_types::account_numbers::{LookupAccountNumbers, NumberInCurrency, NumberRoutes};
use api_types::accounts::{AccountKind, AccountPage, CreateAccounts, NewAccount};
use api_types::compliance::monitoring::{MonitoringStatus, SetMonitoring};
use api_types::ledgers::{DescribeLedger, Ledger};
use api_types::queries::Query;
use api_types::reports::{ChartAccount, ChartOfAccounts};
use api_types::values::{Decimal, Id, MinorUnits};
use axum::http::StatusCode;
use maud::{Html, html};

const NEW_LEDGER: &str = "new";
const SCALE_MAX: u32 = 18;
const STRUCTURING: &str = "structuring";
/// The choice of an account without a kind, and so without a limit.
const UNLIMITED: &str = "unlimited";

pub(super) struct OpenAccount;

fn new_ledger_fields(draft: &Draft) -> Html {
    let v = &draft.v;
    html! {
        fieldset.fields.new-ledger {
            legend.visually-hidden { (t!(v, "ledger-new")) }
            p.muted { (t!(v, "ledger-new-hint")) }
            div.field-row {
                (draft.field("currency", t!(v, "ledger-currency-code")).hint(t!(v, "ledger-currency-hint")))
                (draft.field("scale", t!(v, "ledger-scale")).hint(t!(v, "ledger-scale-hint")))
                (draft.field("number", t!(v, "ledger-number")).hint(t!(v, "ledger-number-hint")))
            }
            @if v.can("setMonitoringRules") {
                (monitoring::decision_fields(v, STRUCTURING, draft.field(STRUCTURING, t!(v, "structuring-threshold")), &draft.params))
            }
        }
    }
}

/// The description of a new ledger. A description is permanent, so a ledger that is in use is never given one.
async fn new_ledger(draft: &mut Draft) -> Option<Ledger> {
    let currency = draft.get("currency").to_uppercase();
    if draft.get("number").is_empty() {
        let ledgers = &draft.directory.ledgers;
        if ledgers.iter().any(|it| it.currency == currency) {
            return draft.reject("currency", t!(draft.v, "ledger-error-exists"));
        }
        // Other numbers stay above those of ISO 4217, which payment files may need later.
        let next = ledgers
            .iter()
            .map(|it| it.ledger)
            .fold(999, u32::max)
            .saturating_add(1);
        let number = payments::iso_currency(&currency).map_or(next, |it| it.number.into());
        draft.params.set("number", number.to_string());
    }
    let number = draft.integer("number", 1..=u32::MAX);
    let scale = match payments::iso_currency(&currency) {
        Some(standard) if draft.get("scale").is_empty() => Some(u32::from(standard.minor_units)),
        _ => draft.integer("scale", 0..=SCALE_MAX),
    };
    if !(1..=12).contains(&currency.len()) || !currency.bytes().all(|byte| byte.is_ascii_alphanumeric()) {
        return draft.reject("currency", t!(draft.v, "ledger-error-currency"));
    }
    let ledger = Ledger {
        ledger: number?,
        name: currency.clone(),
        currency,
        scale: scale?.try_into().ok()?,
    };
    let any_account = Query {
        ledger: number,
        limit: Some(1),
        ..Query::default()
    };
    let is_free = match draft.directory.ledger(ledger.ledger) {
        None => match draft
            .v
            .query_as::<AccountPage>("/v1/accounts/query", &any_account)
            .await
        {
            Ok(page) => page.accounts.is_empty(),
            Err(problem) => return draft.reject(WHOLE_FORM, problem.message(draft.v.language)),
        },
        // An earlier submission of this form may have described it.
        Some(it) => it.name == ledger.name && it.currency == ledger.currency && it.scale == ledger.scale,
    };
    match is_free {
        true => Some(ledger),
        false => draft.reject("number", t!(draft.v, "ledger-error-taken")),
    }
}

/// Whether opening an account in the currency of this new ledger would describe exactly it.
fn is_standard(draft: &Draft, ledger: &Ledger) -> bool {
    let standard = payments::iso_currency(&ledger.currency);
    standard.is_some_and(|it| (u32::from(it.number), it.minor_units) == (ledger.ledger, ledger.scale))
        && draft
            .directory
            .ledgers
            .iter()
            .all(|it| it.currency != ledger.currency)
}

/// The requests that add a new ledger's decision about structuring to the monitoring rules, if those need one.
async fn monitoring_changes(draft: &mut Draft, ledger: &Ledger) -> Option<Vec<Change>> {
    if draft.get("ledger") != NEW_LEDGER || !draft.v.can("setMonitoringRules") {
        return Some(Vec::new());
    }
    let status: MonitoringStatus = match draft.v.get_as(monitoring::API).await {
        Ok(status) => status,
        Err(problem) if problem.is_forbidden() => return Some(Vec::new()),
        Err(problem) => return draft.reject(WHOLE_FORM, problem.message(draft.v.language)),
    };
    let mut rules = status.rules;
    if !status.enabled || rules.undecided_ledgers(&[ledger.ledger]).is_empty() {
        return Some(Vec::new());
    }
    let Some(decision) = monitoring::decision(&draft.v, STRUCTURING, &draft.params, ledger.scale.into())
    else {
        return draft.reject(STRUCTURING, refusal(draft.v.language, "structuring_undecided"));
    };
    rules.decide_structuring(&[(ledger.ledger, decision)]);
    let body = SetMonitoring {
        enabled: true,
        rules: Some(rules),
    };
    Some(vec![Change::SetMonitoring(Box::new(body))])
}

async fn chosen_ledger(draft: &mut Draft) -> Option<Ledger> {
    if draft.get("ledger") == NEW_LEDGER {
        return new_ledger(draft).await;
    }
    let number = draft.get("ledger").parse().ok();
    let ledger = draft
        .directory
        .ledgers
        .iter()
        .find(|ledger| Some(ledger.ledger) == number);
    ledger
        .cloned()
        .or_else(|| draft.reject("ledger", t!(draft.v, "ledgers-empty")))
}

/// Whether another account in this currency carries the number.
async fn is_number_taken(draft: &Draft, number: &str, currency: &str) -> Result<bool, Problem> {
    let numbers = vec![NumberInCurrency {
        account_number: number.into(),
        currency: currency.into(),
    }];
    let found: NumberRoutes = draft
        .v
        .query_as(
            "/v1/accounts/numbers/lookup",
            &LookupAccountNumbers { numbers, payee: None },
        )
        .await?;
    let Some(holder) = found.routes.first().and_then(|it| it.account_id) else {
        return Ok(true);
    };
    let existing = resolver::search(&draft.v, &format!("#{holder}"), true).await?;
    Ok(holder.0 != draft.id() && !existing.accounts.is_empty())
}

/// Reports an invalid or used number at its field, before the confirmation.
async fn check_number(draft: &mut Draft, ledger: &Ledger) -> Option<()> {
    let number = draft.get("account_number").to_owned();
    if number.is_empty() {
        return Some(());
    }
    let language = draft.v.language;
    if ledger.currency.is_empty() {
        return draft.reject("account_number", refusal(language, "ledger_has_no_currency"));
    }
    let message = match is_number_taken(draft, &number, &ledger.currency).await {
        Ok(false) => return Some(()),
        Ok(true) => refusal(language, "account_number_taken"),
        Err(problem) if problem.status == StatusCode::BAD_REQUEST => t!(draft.v, "account-iban-error"),
        Err(problem) => problem.message(language),
    };
    draft.reject("account_number", message)
}

fn chosen_kind(draft: &Draft) -> Option<AccountKind> {
    let name = draft.get("kind");
    let kind = AccountKind::ALL.iter().copied().find(|it| it.name() == name);
    kind.or((name != UNLIMITED).then_some(AccountKind::Customer))
}

fn kind_label(v: &Visitor, kind: Option<AccountKind>) -> String {
    match kind {
        Some(AccountKind::Customer) => t!(v, "account-kind-of-customer"),
        Some(AccountKind::Asset) => t!(v, "account-kind-asset"),
        Some(AccountKind::Liability) => t!(v, "account-kind-liability"),
        Some(AccountKind::Equity) => t!(v, "account-kind-equity"),
        Some(AccountKind::Income) => t!(v, "account-kind-income"),
        Some(AccountKind::Expense) => t!(v, "account-kind-expense"),
        None => t!(v, "account-kind-unlimited"),
    }
}

/// The customer that the form names, by id or by one of their accounts. A new customer is identified by the id of their first
/// account, and the bank's own accounts have no customer.
async fn owner(draft: &mut Draft, kind: Option<AccountKind>) -> Option<Id> {
    match (draft.get("customer").is_empty(), draft.get("from").is_empty()) {
        (true, true) => matches!(kind, None | Some(AccountKind::Customer)).then(|| Id(draft.id())),
        (true, false) => match draft.account("from", None).await?.user_data_128.0 {
            0 => draft.reject("from", t!(draft.v, "customer-error-no-owner")),
            owner => Some(Id(owner)),
        },
        (false, is_only_choice) => match draft.get("customer").parse::<u128>() {
            Ok(id) if id > 0 && is_only_choice => Some(Id(id)),
            _ => draft.reject("customer", t!(draft.v, "account-customer-id-error")),
        },
    }
}

fn overdraft_limit(draft: &mut Draft, kind: Option<AccountKind>, ledger: &Ledger) -> Option<u128> {
    draft.params.given("overdraft_limit")?;
    if kind != Some(AccountKind::Customer) {
        return draft.reject("overdraft_limit", t!(draft.v, "account-overdraft-hint"));
    }
    draft.amount_in("overdraft_limit", &ledger.currency, ledger.scale.into())
}

/// The chart of accounts, or `None` if the visitor cannot read it.
pub(super) struct Chart(Option<Vec<ChartAccount>>);

impl Subject for Chart {
    async fn load(v: &Visitor, _: u128) -> Result<Self, Problem> {
        let chart: Option<ChartOfAccounts> = match v.can("getChartOfAccounts") {
            true => v.get_as("/v1/chart-of-accounts").await.ok(),
            false => None,
        };
        Ok(Self(chart.map(|it| it.accounts)))
    }

    fn accounts(&self) -> Vec<Decimal> {
        Vec::new()
    }
}

fn code_field(draft: &Draft, chart: &Chart) -> ui::Field {
    let known = chart.0.as_deref().unwrap_or_default();
    if known.is_empty() {
        return draft
            .field("code", t!(draft.v, "money-code"))
            .hint(t!(draft.v, "account-code-hint"));
    }
    let prompt = (String::new(), t!(draft.v, "account-code-suggest"));
    let codes = known
        .iter()
        .map(|it| (it.code.to_string(), format!("{} · {}", it.code, it.name.0)));
    draft
        .field("code", t!(draft.v, "money-code"))
        .options(std::iter::once(prompt).chain(codes))
}

/// The chosen code, or else the chart's first one for the kind. The confirmation carries it. Without either, the kind has its own.
fn chosen_code(draft: &mut Draft, chart: &Chart, kind: Option<AccountKind>) -> Option<u16> {
    let known = chart.0.as_deref().unwrap_or_default();
    if draft.get("code").is_empty() {
        let account_type = match kind {
            Some(AccountKind::Customer) => "liability",
            // The chart's first liability usually holds the customers' deposits.
            Some(AccountKind::Liability) => return None,
            Some(kind) => kind.name(),
            None => return draft.reject("code", t!(draft.v, "account-code-choose")),
        };
        let entry = known.iter().find(|it| it.account_type == account_type)?;
        draft.params.set("code", entry.code.to_string());
    }
    draft.code()
}

/// The code with its name in the chart of accounts. A code is permanent, so one that the chart lacks gets a warning.
fn describe_code(v: &Visitor, chart: &Chart, code: u16) -> Html {
    let known = chart.0.as_deref().unwrap_or_default();
    html! {
        (code)
        @if let Some(entry) = known.iter().find(|it| it.code == u32::from(code)) {
            " · " bdi { (entry.name.0) }
        } @else if !known.is_empty() {
            (ui::notice(ui::Tone::Bad, t!(v, "account-code-unknown")))
            @for entry in known { div { (entry.code) " · " bdi { (entry.name.0) } } }
        }
    }
}

impl MoneyForm for OpenAccount {
    type Subject = Chart;

    const OPERATION: &'static str = "createAccounts";
    const IS_PLACED_BY_WEIGHT: bool = true;

    fn title(v: &Visitor) -> String {
        t!(v, "open-account")
    }

    fn prefill(draft: &mut Draft, _: &Chart) {
        draft.params.set("code", "");
    }

    fn fields(draft: &Draft, chart: &Chart) -> Html {
        let v = &draft.v;
        let known = draft
            .directory
            .ledgers
            .iter()
            .map(|ledger| (ledger.ledger.to_string(), ledger_name(ledger)));
        let new = v
            .can("describeLedger")
            .then(|| (NEW_LEDGER.to_owned(), t!(v, "ledger-new")));
        // A wrong currency cannot be corrected later, so none of several is preselected.
        let prompt = (draft.directory.ledgers.len() > 1).then(|| (String::new(), t!(v, "ledger-choose")));
        let kinds = AccountKind::ALL.iter().copied().map(Some).chain([None]);
        let kinds = kinds.map(|kind| (kind.map_or(UNLIMITED, AccountKind::name), kind_label(v, kind)));
        html! {
            @if v.can("describeAccount") { (label::fields(v, &draft.params)) }
            @if v.can("setAccountNumber") { (draft.field("account_number", t!(v, "account-iban")).hint(t!(v, "account-iban-hint"))) }
            (draft.field("ledger", t!(v, "ledger-currency")).options(prompt.into_iter().chain(known).chain(new)).required())
            @if v.can("describeLedger") { (new_ledger_fields(draft)) }
            (draft.field("kind", t!(v, "account-kind")).options(kinds).hint(t!(v, "account-kind-hint")))
            (draft.account_field("from", draft.field("from", t!(v, "customer-existing")).hint(t!(v, "customer-existing-hint"))))
            (draft.field("customer", t!(v, "account-customer-id")).hint(t!(v, "account-customer-id-hint")))
            @if v.can("setOverdraft") {
                (draft.field("overdraft_limit", t!(v, "account-overdraft")).hint(t!(v, "account-overdraft-hint")))
            }
            (code_field(draft, chart))
        }
    }

    async fn plan(draft: &mut Draft, chart: &Chart) -> Option<Plan> {
        let kind = chosen_kind(draft);
        let (code, ledger) = (chosen_code(draft, chart, kind), chosen_ledger(draft).await?);
        if label::validity(&draft.params) != [true; 2] {
            return None;
        }
        check_number(draft, &ledger).await?;
        let monitoring_changes = monitoring_changes(draft, &ledger).await?;
        // These record their errors in the draft, which discards the plan.
        let customer = owner(draft, kind).await;
        let overdraft_limit = overdraft_limit(draft, kind, &ledger);
        let described_code = match code {
            Some(code) => describe_code(&draft.v, chart, code),
            None => html! { (t!(draft.v, "account-code-of-kind")) },
        };
        let (v, id, label) = (&draft.v, draft.id(), label::body(&draft.params));
        let is_new_ledger = draft.directory.ledger(ledger.ledger).is_none();
        let comes_with_account = is_new_ledger && is_standard(draft, &ledger);
        let account = NewAccount {
            id: Some(Id(id)),
            currency: comes_with_account.then(|| ledger.currency.as_str().into()),
            ledger: (!comes_with_account).then_some(ledger.ledger),
            code,
            name: label.name,
            aliases: label.aliases,
            account_number: draft.params.given("account_number").map(Into::into),
            kind,
            customer,
            overdraft_limit: overdraft_limit.map(MinorUnits),
            ..NewAccount::default()
        };
        let aliases = label::aliases(&draft.params);
        let summary = ui::facts(&[
            (t!(v, "account-name"), ui::user_text(draft.params.given("name"))),
            (
                t!(v, "account-iban"),
                ui::user_text(draft.params.given("account_number")),
            ),
            (
                t!(v, "account-aliases"),
                html! { @for alias in &aliases { div { bdi { (alias) } } } },
            ),
            (t!(v, "ledger-currency"), html! { bdi { (ledger_name(&ledger)) } }),
            (
                t!(v, "ledger-scale"),
                html! { @if is_new_ledger { (ledger.scale) } },
            ),
            (t!(v, "account-kind"), html! { (kind_label(v, kind)) }),
            (
                t!(v, "account-overdraft"),
                html! {
                    @if let Some(limit) = overdraft_limit { (v.amount(limit, ledger.scale.into())) " " bdi { (ledger.currency) } }
                },
            ),
            (
                t!(v, "account-customer-id"),
                ui::user_text(draft.params.given("customer")),
            ),
            (
                t!(v, "customer-existing"),
                ui::user_text(draft.params.given("from")),
            ),
            (t!(v, "money-code"), described_code),
        ]);
        let mut requests = Vec::new();
        if is_new_ledger && !comes_with_account {
            let description = DescribeLedger {
                name: Some(ledger.name),
                currency: Some(ledger.currency),
                scale: Some(ledger.scale),
            };
            requests.push(Change::DescribeLedger(ledger.ledger, description));
        }
        requests.push(Change::CreateAccount(CreateAccounts {
            accounts: vec![account],
        }));
        // These come last, because they may wait for approval.
        requests.extend(monitoring_changes);
        Some(Plan {
            summary,
            check: Check::Nothing,
            requests,
            result: format!("accounts/{id}"),
            done: "opened",
        })
    }
}
