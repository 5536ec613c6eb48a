//! Closed periods, and what each of them keeps: its days, the chart of accounts, the accounting settings and the exchange rates.

use super::{Compliance, ComplianceRefusal, Stamp, pairs};
use crate::Map;
use serde::{Deserialize, Serialize};

/// The first rules version with a chart of accounts.
pub const CHART_SINCE: u32 = 9;
/// The first rules version with sealed periods, a fiscal year and exchange rates.
pub const ACCOUNTING_SINCE: u32 = 10;
/// Every snapshot holds the rates. This is enough for 50 currencies on each day of 20 years.
const RATES_MAX: usize = 400_000;

pub(crate) const CHART_ITEM: &str = "chart of accounts";
pub(crate) const SETTINGS_ITEM: &str = "accounting settings";
pub(crate) const RATES_ITEM: &str = "exchange rates";
pub(crate) const TIME_ZONE_ITEM: &str = "time zone";

/// What an account code stands for, in every ledger.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ChartEntry {
    /// The account code.
    pub code: u16,
    /// A name for people.
    pub name: String,
    /// Such as `asset`. The state does not read it.
    pub account_type: String,
    /// The code that shows the accounts whose balance has the opposite sign.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub opposite_code: Option<u16>,
}

/// How the bank presents its books.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct AccountingSettings {
    /// The first month of the fiscal year, from 1 to 12.
    pub first_month: u8,
    /// The currency of the reports that cover all ledgers.
    pub reporting_currency: Option<String>,
    /// The name that heads each report.
    pub bank_name: Option<String>,
}

static DEFAULT_SETTINGS: AccountingSettings = AccountingSettings {
    first_month: 1,
    reporting_currency: None,
    bank_name: None,
};

/// The price of one unit of a currency, from a day on.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ExchangeRate {
    /// The currency in which the price is stated.
    pub into: String,
    /// The currency that is priced.
    pub currency: String,
    /// As `YYYY-MM-DD`.
    pub day: String,
    /// A decimal number. The state does not read it.
    pub rate: String,
}

/// The days of a period.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ClosedDays {
    /// The bank's zone at the close.
    pub time_zone: String,
    /// Its offset at the period's end, so that no decision depends on a time zone database.
    pub utc_offset_s: i32,
    /// As `YYYY-MM-DD`. A close at an instant covers only a part of it.
    pub last_day: String,
}

/// A closed period. It covers the times before its cut-off and from the previous cut-off on.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Period {
    /// A name for people, such as `2026-11`. May be empty.
    pub name: String,
    /// Who closed it.
    pub closed: Stamp,
    /// The journal time of the entry that holds the trial balance, and the hash of all balances. `None` until the
    /// writer has computed them.
    pub trial_balance: Option<(u64, String)>,
    /// `None` if it was closed under earlier rules, which seal nothing.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub days: Option<ClosedDays>,
    /// The hash of its figures by accounting date, and of everything that it keeps.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub seal: Option<String>,
    /// Whether it was closed in lost history, so that its entries may be missing.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_carried: bool,
}

/// The zone of the entries and closes from before the first change of zone under [`ACCOUNTING_SINCE`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct FirstZone {
    /// Its IANA name.
    pub name: String,
    /// In nanoseconds since the epoch.
    pub until: u64,
}

/// A close of lost history, with everything that it keeps. Its trial balance is the command's attachment.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
#[allow(missing_docs, reason = "the types describe the fields")]
pub struct CarriedPeriod {
    pub cutoff: u64,
    pub period: Period,
    pub chart: Vec<ChartEntry>,
    pub settings: AccountingSettings,
    /// Those that the surviving history lacks.
    pub rates: Vec<ExchangeRate>,
    pub first_zone: Option<FirstZone>,
}

/// The part of the state that [`ACCOUNTING_SINCE`] has added.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Accounting {
    /// By the first time to which each applies.
    #[serde(with = "pairs")]
    pub(super) settings: Map<u64, AccountingSettings>,
    /// By [`ExchangeRate::into`], currency and day.
    #[serde(with = "pairs")]
    rates: Map<(String, String, String), String>,
    pub(super) first_zone: Option<FirstZone>,
}

impl Accounting {
    pub(super) fn is_unused(&self) -> bool {
        self.settings.is_empty() && self.rates.is_empty() && self.first_zone.is_none()
    }
}

fn stored_rate(((into, currency, day), rate): (&(String, String, String), &String)) -> ExchangeRate {
    ExchangeRate {
        into: into.clone(),
        currency: currency.clone(),
        day: day.clone(),
        rate: rate.clone(),
    }
}

impl Compliance {
    /// The closed periods by cut-off, oldest first.
    pub fn periods(&self) -> impl DoubleEndedIterator<Item = (&u64, &Period)> {
        self.periods.iter()
    }

    /// The closed periods that end after a time, oldest first.
    pub fn periods_from(&self, time: u64) -> impl Iterator<Item = (&u64, &Period)> {
        self.periods.range(time.saturating_add(1)..)
    }

    /// The period with this cut-off.
    #[must_use]
    pub fn period(&self, cutoff: u64) -> Option<&Period> {
        self.periods.get(&cutoff)
    }

    /// The closed period that contains a time.
    #[must_use]
    pub fn period_containing(&self, time: u64) -> Option<&Period> {
        self.periods_from(time).next().map(|(_, period)| period)
    }

    /// The latest cut-off, or 0 if no period is closed.
    #[must_use]
    pub fn closed_before(&self) -> u64 {
        self.periods.last().map_or(0, |(cutoff, _)| *cutoff)
    }

    /// Like [`Self::closed_before`], for a replay, which must be able to fill the periods that were carried over.
    #[must_use]
    pub fn closed_to_replay_before(&self) -> u64 {
        let own = self.periods().rfind(|(_, it)| !it.is_carried);
        own.map_or(0, |(cutoff, _)| *cutoff)
    }

    /// The chart of the period that contains a time, by ascending code.
    #[must_use]
    pub fn chart_at(&self, time: u64) -> &[ChartEntry] {
        let newest = self.charts.range(..=time).next_back();
        newest.map(|(_, chart)| chart.as_slice()).unwrap_or_default()
    }

    /// The chart of the open period.
    #[must_use]
    pub fn chart(&self) -> &[ChartEntry] {
        self.chart_at(u64::MAX)
    }

    /// The settings of the period that contains a time.
    #[must_use]
    pub fn accounting_at(&self, time: u64) -> &AccountingSettings {
        let newest = self.accounting.settings.range(..=time).next_back();
        newest.map_or(&DEFAULT_SETTINGS, |(_, settings)| settings)
    }

    /// The settings of the open period.
    #[must_use]
    pub fn accounting(&self) -> &AccountingSettings {
        self.accounting_at(u64::MAX)
    }

    /// `None` while the zone has not changed under [`ACCOUNTING_SINCE`].
    #[must_use]
    pub fn first_zone(&self) -> Option<&FirstZone> {
        self.accounting.first_zone.as_ref()
    }

    /// All rates, by [`ExchangeRate::into`], currency and day.
    pub fn rates(&self) -> impl Iterator<Item = ExchangeRate> {
        self.accounting.rates.iter().map(stored_rate)
    }

    /// The latest rate up to a day.
    #[must_use]
    pub fn rate_on(&self, into: &str, currency: &str, day: &str) -> Option<ExchangeRate> {
        let key = |day: &str| (into.to_owned(), currency.to_owned(), day.to_owned());
        let latest = self.accounting.rates.range(key("")..=key(day)).next_back();
        latest.map(stored_rate)
    }

    /// The latest rate of each currency up to a day.
    #[must_use]
    pub fn rates_on(&self, into: &str, day: &str) -> Vec<ExchangeRate> {
        let after = |currency: &String| {
            // No day sorts after a tilde.
            let next = self
                .accounting
                .rates
                .range((into.to_owned(), currency.clone(), "~".to_owned())..)
                .next();
            next.filter(|(key, _)| key.0 == into)
                .map(|(key, _)| key.1.clone())
        };
        let currencies = std::iter::successors(after(&String::new()), after);
        currencies.filter_map(|it| self.rate_on(into, &it, day)).collect()
    }

    /// Whether exactly this rate is stored.
    #[must_use]
    pub fn has_rate(&self, rate: &ExchangeRate) -> bool {
        self.rate_on(&rate.into, &rate.currency, &rate.day).as_ref() == Some(rate)
    }

    /// The last day whose rates a close has fixed.
    #[must_use]
    pub fn last_sealed_day(&self) -> Option<&str> {
        let sealed = self.periods().filter_map(|(_, it)| it.days.as_ref());
        sealed.map(|it| it.last_day.as_str()).max()
    }

    pub(super) fn check_rates(&self, rates: &[ExchangeRate]) -> Result<(), ComplianceRefusal> {
        let last_sealed = self.last_sealed_day();
        if rates.iter().any(|it| Some(it.day.as_str()) <= last_sealed) {
            return Err(ComplianceRefusal::RateIsFixed);
        }
        match self.accounting.rates.size() + rates.len() <= RATES_MAX {
            true => Ok(()),
            false => Err(ComplianceRefusal::TooManyRates),
        }
    }

    pub(super) fn store_rates(&mut self, rates: &[ExchangeRate]) {
        for it in rates.iter().cloned() {
            self.accounting
                .rates
                .insert_mut((it.into, it.currency, it.day), it.rate);
        }
    }

    /// The close with this cut-off, for a history that continues from `surviving`.
    #[must_use]
    pub fn period_to_carry(&self, cutoff: u64, surviving: &Self) -> Option<CarriedPeriod> {
        let period = self.period(cutoff)?.clone();
        let last_day = period.days.as_ref().map(|it| &it.last_day);
        let is_needed = |it: &ExchangeRate| Some(&it.day) <= last_day && !surviving.has_rate(it);
        Some(CarriedPeriod {
            cutoff,
            chart: self.chart_at(cutoff - 1).to_vec(),
            settings: self.accounting_at(cutoff - 1).clone(),
            rates: self.rates().filter(is_needed).collect(),
            first_zone: self.first_zone().cloned(),
            period,
        })
    }

    /// The period's chart and settings also apply to the open period.
    pub(crate) fn carry_period(&mut self, now: u64, carried: &CarriedPeriod) {
        let start = self.closed_before();
        if carried.cutoff <= start {
            return;
        }
        self.revision += 1;
        self.charts.insert_mut(start, carried.chart.clone());
        let accounting = &mut self.accounting;
        accounting.settings.insert_mut(start, carried.settings.clone());
        accounting.first_zone = accounting.first_zone.take().or(carried.first_zone.clone());
        self.store_rates(&carried.rates);
        let mut period = carried.period.clone();
        period.is_carried = true;
        period.trial_balance = period.trial_balance.map(|(_, sha256)| (now, sha256));
        self.periods.insert_mut(carried.cutoff, period);
    }

    pub(super) fn describe_rates(&self, rates: &[ExchangeRate]) -> (String, String) {
        let line = |it: &ExchangeRate| format!("{}: 1 {} = {} {}", it.day, it.currency, it.rate, it.into);
        let replaced = |new: &ExchangeRate| {
            let old = self.rate_on(&new.into, &new.currency, &new.day)?;
            (old.day == new.day).then(|| line(&old))
        };
        let before: Vec<String> = rates.iter().filter_map(replaced).collect();
        let after: Vec<String> = rates.iter().map(line).collect();
        (before.join("\n"), after.join("\n"))
    }
}

pub(super) fn describe_chart(chart: &[ChartEntry]) -> String {
    let line = |it: &ChartEntry| {
        let opposite = it
            .opposite_code
            .map(|code| format!("; opposite balances under {code}"));
        format!(
            "{} {} {}{}",
            it.code,
            it.account_type,
            it.name,
            opposite.unwrap_or_default()
        )
    };
    chart.iter().map(line).collect::<Vec<_>>().join("\n")
}

pub(super) fn describe_settings(settings: &AccountingSettings) -> String {
    format!(
        "the fiscal year starts in month {}\nreporting currency: {}\nname: {}",
        settings.first_month,
        settings.reporting_currency.as_deref().unwrap_or("none"),
        settings.bank_name.as_deref().unwrap_or("none")
    )
}
