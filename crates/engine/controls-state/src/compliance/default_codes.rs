//! The account codes that stand for a kind of account. They have a name and a type without a chart of accounts.
//!
//! They are far above the codes that banks usually choose. Accounts store them, so they never change.

#![allow(missing_docs, reason = "`ENTRIES` describes each code")]

use super::ChartEntry;
use std::sync::LazyLock;

pub const ASSET: u16 = 65_501;
pub const CUSTOMER: u16 = 65_502;
pub const LIABILITY: u16 = 65_503;
pub const EQUITY: u16 = 65_504;
pub const INCOME: u16 = 65_505;
pub const EXPENSE: u16 = 65_506;

static ENTRIES: LazyLock<[ChartEntry; 6]> = LazyLock::new(|| {
    let rows = [
        (ASSET, "Assets", "asset"),
        (CUSTOMER, "Customer accounts", "liability"),
        (LIABILITY, "Liabilities", "liability"),
        (EQUITY, "Equity", "equity"),
        (INCOME, "Income", "income"),
        (EXPENSE, "Expenses", "expense"),
    ];
    rows.map(|(code, name, account_type)| ChartEntry {
        code,
        name: name.to_owned(),
        account_type: account_type.to_owned(),
        opposite_code: None,
    })
});

/// What a code stands for: the entry of the chart, which is sorted by code, or else the default one.
#[must_use]
pub fn chart_entry(chart: &[ChartEntry], code: u16) -> Option<&ChartEntry> {
    match chart.binary_search_by_key(&code, |it| it.code) {
        Ok(index) => Some(&chart[index]),
        Err(_) => ENTRIES.iter().find(|it| it.code == code),
    }
}

/// The entries of a chart, and then the default ones that it does not replace.
pub fn with_defaults(chart: &[ChartEntry]) -> impl Iterator<Item = &ChartEntry> {
    let is_unlisted = move |default: &&ChartEntry| chart.iter().all(|it| it.code != default.code);
    chart.iter().chain(ENTRIES.iter().filter(is_unlisted))
}
