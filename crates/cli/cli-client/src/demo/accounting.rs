//! The demo bank's own books: its chart of accounts, capital, income and expenses. No customer's balance changes.

use crate::admin_client::AdminClient;
use anyhow::{Context, Result};
use api_types::compliance::periods::PeriodList;
use jiff::tz::TimeZone;
use ledger::TimestampNs;
use payments::Mapping;
use serde_json::{Value, json};

/// Far above the ids that the manual tells readers to use.
const FIRST_ID: u128 = 9_100_000_000;
const EURO_LEDGER: u32 = 978;
const INTEREST: u16 = 4100;
const FEES: u16 = 4200;
const SALARIES: u16 = 5100;

const CHART: [(u16, &str, &str); 11] = [
    (1110, "asset", "Central bank reserves"),
    (1111, "asset", "Due from Musterbank"),
    (1120, "asset", "Due from the New York correspondent"),
    (1130, "asset", "Due from the Kuwait City correspondent"),
    (1140, "asset", "Due from the Tokyo correspondent"),
    (2010, "liability", "Personal deposits"),
    (2110, "liability", "Business deposits"),
    (3900, "equity", "Opening equity"),
    (INTEREST, "income", "Interest income"),
    (FEES, "income", "Card interchange fees"),
    (SALARIES, "expense", "Salaries"),
];

/// The currency, clearing account and amount of the funds that cover the opening deposits.
const OPENING_FUNDS: [(&str, &str, u64); 2] =
    [("EUR", "TARGET-EUR", 350_000_000), ("JPY", "TOKYO", 65_000_000)];

/// Invented prices in euros.
const RATES: [(&str, &str); 3] = [("USD", "0.92"), ("KWD", "3.01"), ("JPY", "0.0061")];

/// Ends with the close of last month. It can be repeated. The clearing accounts must exist.
pub(super) fn book(client: &AdminClient, mapping: &Mapping, opened_at: TimestampNs) -> Result<()> {
    if !client.get_as::<PeriodList>("/v1/periods")?.periods.is_empty() {
        return Ok(());
    }
    let month_end = jiff::Timestamp::now()
        .to_zoned_datetime(TimeZone::UTC)
        .date()
        .first_of_month()
        .yesterday()?
        .to_string();
    let chart = CHART.map(
        |(code, account_type, name)| json!({ "code": code, "account_type": account_type, "name": name }),
    );
    client.put("/v1/chart-of-accounts", &json!({ "accounts": chart }))?;
    let own = |code: u16| FIRST_ID + u128::from(code);
    for (code, _, name) in CHART.into_iter().filter(|(code, ..)| *code >= INTEREST) {
        let flags: &[&str] = if code == SALARIES {
            &["credits_must_not_exceed_debits"]
        } else {
            &[]
        };
        let account =
            json!({ "id": own(code).to_string(), "ledger": EURO_LEDGER, "code": code, "flags": flags });
        client.post("/v1/accounts", &json!({ "accounts": [account] }))?;
        client.put(
            &format!("/v1/accounts/{}/label", own(code)),
            &json!({ "name": name }),
        )?;
    }
    let mut id = FIRST_ID;
    let mut post = |ledger: u32,
                    [debit, credit]: [u128; 2],
                    amount: u64,
                    text: &str,
                    date: Option<&str>|
     -> Result<()> {
        id += 1;
        let posting = |account: u128, side: &str| json!({ "account_id": account.to_string(), "ledger": ledger, "side": side, "amount": amount });
        let postings = [posting(debit, "debit"), posting(credit, "credit")];
        let mut body = json!({ "id": id.to_string(), "code": 3, "postings": postings, "metadata": { "remittance": text } });
        if let Some(date) = date {
            body["accounting_date"] = date.into();
        }
        // A run on a later day computes a later date.
        let has_other_date = |problem: &Value| problem["result"] == "exists_with_different_user_data_32";
        match client.post("/v1/transactions", &body) {
            Err(error) if AdminClient::problem(&error).is_some_and(has_other_date) => Ok(()),
            result => result.map(drop).context("a transaction of the demo was refused"),
        }
    };
    let opening_day = jiff::Timestamp::from_nanosecond(opened_at.0.into())?
        .to_zoned_datetime(TimeZone::UTC)
        .date()
        .to_string();
    for (currency, name, amount) in OPENING_FUNDS {
        let currency = mapping
            .currency(currency)
            .context("the demo's mapping lacks a currency")?;
        let clearing = mapping
            .clearing_by_name(name, currency)
            .ok()
            .context("the demo's mapping lacks a clearing account")?
            .id()
            .0;
        let equity = mapping.opening_account(currency).id().0;
        post(
            currency.ledger.0,
            [clearing, equity],
            amount,
            "Opening funds",
            Some(&opening_day),
        )?;
        if name == "TARGET-EUR" {
            for date in [None, Some(&*month_end)] {
                post(
                    EURO_LEDGER,
                    [clearing, own(INTEREST)],
                    2_583_340,
                    "Interest on reserves",
                    date,
                )?;
                post(
                    EURO_LEDGER,
                    [clearing, own(FEES)],
                    if date.is_some() { 1_318_460 } else { 1_426_015 },
                    "Card scheme settlement",
                    date,
                )?;
                post(
                    EURO_LEDGER,
                    [own(SALARIES), clearing],
                    2_840_000,
                    "Staff salaries",
                    date,
                )?;
            }
        }
    }
    close(client, &month_end)
}

fn close(client: &AdminClient, month_end: &str) -> Result<()> {
    client.put(
        "/v1/accounting-settings",
        &json!({ "first_month": 1, "reporting_currency": "EUR", "bank_name": "Demo Bank" }),
    )?;
    let rates = RATES.map(|(currency, rate)| json!({ "currency": currency, "day": month_end, "rate": rate }));
    client.post("/v1/exchange-rates", &json!({ "rates": rates }))?;
    let (month, _) = month_end.rsplit_once('-').unwrap_or_default();
    client.post("/v1/periods", &json!({ "through": month })).map(drop)
}
