//! The account codes that stand for a kind of account. They have a name and a type without a chart of accounts.
//!
//! Accounts store them, so they never change. An earlier release gave them no meaning, so a code that an account had at the upgrade
//! stands for no kind, and reports show its accounts as they did before.

#![allow(missing_docs, reason = "`ENTRIES` describes each code")]

use super::{ChartEntry, Compliance};
use std::collections::BTreeSet;
use std::sync::LazyLock;

pub const ASSET: u16 = 65_501;
pub const CUSTOMER: u16 = 65_502;
pub const LIABILITY: u16 = 65_503;
pub const EQUITY: u16 = 65_504;
pub const INCOME: u16 = 65_505;
pub const EXPENSE: u16 = 65_506;

pub const ALL: [u16; 6] = [ASSET, CUSTOMER, LIABILITY, EQUITY, INCOME, EXPENSE];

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

fn default_entry(code: u16) -> Option<&'static ChartEntry> {
    ENTRIES.iter().find(|it| it.code == code)
}

/// The chart of accounts of one period, together with the default codes that stand for a kind.
#[derive(Clone, Copy)]
pub struct ReportChart<'a> {
    /// Sorted by code.
    listed: &'a [ChartEntry],
    compliance: &'a Compliance,
}

impl<'a> ReportChart<'a> {
    /// What a code stands for. The stored chart takes precedence.
    #[must_use]
    pub fn entry(self, code: u16) -> Option<&'a ChartEntry> {
        let Compliance {
            has_default_codes,
            earlier_codes,
            ..
        } = self.compliance;
        match self.listed.binary_search_by_key(&code, |it| it.code) {
            Ok(index) => Some(&self.listed[index]),
            Err(_) if *has_default_codes && !earlier_codes.contains(&code) => default_entry(code),
            Err(_) => None,
        }
    }

    /// The stored entries, and then the default ones that apply.
    pub fn entries(self) -> impl Iterator<Item = &'a ChartEntry> {
        let unlisted = ALL
            .into_iter()
            .filter(move |code| self.listed.iter().all(|it| it.code != *code));
        self.listed
            .iter()
            .chain(unlisted.filter_map(move |code| self.entry(code)))
    }

    /// Whether reports would show an account with this default code under the type of its kind.
    #[must_use]
    pub fn has_default_type(self, code: u16) -> bool {
        self.entry(code).map(|it| &it.account_type) == default_entry(code).map(|it| &it.account_type)
    }
}

impl Compliance {
    /// How reports classify the codes in the period that contains a time.
    #[must_use]
    pub fn report_chart(&self, time: u64) -> ReportChart<'_> {
        ReportChart {
            listed: self.chart_at(time),
            compliance: self,
        }
    }

    /// Gives the default codes their meaning, except for those `in_use`.
    pub(crate) fn adopt_default_codes(&mut self, in_use: &BTreeSet<u16>) {
        self.has_default_codes = true;
        self.earlier_codes.extend(in_use);
    }
}
