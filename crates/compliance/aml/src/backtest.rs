//! Runs a monitor over past payments, and reports what it would have flagged.

use crate::settings::Settings;
use crate::{Alert, Counters, Currency, Customers, Decimal, Monitor, OutsideParties, Payment, Rule, Rules};
use serde::{Deserialize, Deserializer, Serialize, Serializer, de};
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

/// A report lists at most this many alerts. Its counts and flagged accounts cover all of them.
const MAX_LISTED_ALERTS: usize = 100_000;
/// The first of them also have the parties and amounts of their evidence.
const MAX_DETAILED_ALERTS: usize = 5_000;

/// Collects a monitor's alerts into a [`Report`].
pub struct Backtest {
    monitor: Monitor,
    tallies: [Tally; Rule::ALL.len()],
    /// Each with the payments that it cites.
    alerts: Vec<(Alert, Vec<Payment>)>,
}

struct Tally {
    enabled: bool,
    alerts: u64,
    flagged_accounts: BTreeSet<u128>,
}

impl Backtest {
    /// Treats invalid rules as [`Monitor::new`] does.
    #[must_use]
    pub fn new(rules: &Rules) -> Self {
        let settings = Settings::resolve(rules).0;
        Self {
            monitor: Monitor::new(rules),
            tallies: Rule::ALL.map(|rule| Tally {
                enabled: settings.window_ns(rule).is_some(),
                alerts: 0,
                flagged_accounts: BTreeSet::new(),
            }),
            alerts: Vec::new(),
        }
    }

    /// See [`Monitor::set_currencies`].
    pub fn set_currencies(&mut self, currencies: &BTreeMap<u32, Currency>) {
        self.monitor.set_currencies(currencies);
    }

    /// Pass each payment once, in time order.
    pub fn observe(&mut self, payment: Payment) {
        self.observe_for(payment, OutsideParties::default(), Customers::default());
    }

    /// See [`Monitor::observe_for`].
    pub fn observe_for(&mut self, payment: Payment, outside: OutsideParties, customers: Customers) {
        let alerts = self.monitor.observe_for(payment, outside, customers);
        for (alert, mut cited) in alerts.into_iter().zip(self.monitor.take_cited()) {
            let tally = &mut self.tallies[alert.rule as usize];
            tally.alerts += 1;
            tally.flagged_accounts.extend(alert.flagged_accounts());
            if self.alerts.len() < MAX_LISTED_ALERTS {
                if self.alerts.len() >= MAX_DETAILED_ALERTS {
                    cited = Vec::new();
                }
                self.alerts.push((alert, cited));
            }
        }
    }

    /// Returns the report, with ids as decimal strings.
    #[must_use]
    pub fn finish(self) -> Report {
        self.finish_with_names(&|id| id.to_string(), &|id| id.to_string())
    }

    pub(crate) fn finish_with_names(
        self,
        account_name: &dyn Fn(u128) -> String,
        transfer_name: &dyn Fn(u128) -> String,
    ) -> Report {
        let mut flagged_accounts = BTreeSet::<u128>::new();
        let mut alert_count = 0;
        let mut rules = Vec::new();
        for (rule, tally) in Rule::ALL.into_iter().zip(self.tallies) {
            flagged_accounts.extend(&tally.flagged_accounts);
            alert_count += tally.alerts;
            rules.push(RuleReport {
                rule,
                enabled: tally.enabled,
                alerts: tally.alerts,
                flagged_accounts: tally.flagged_accounts.into_iter().map(account_name).collect(),
            });
        }
        let payment_with_names = |payment: Payment| ReportedPayment {
            transfer: transfer_name(payment.id),
            payer: account_name(payment.payer),
            payee: account_name(payment.payee),
            ledger: payment.ledger,
            amount: Decimal(payment.amount),
        };
        let with_names = |(alert, cited): (Alert, Vec<Payment>)| ReportedAlert {
            payments: cited.into_iter().map(payment_with_names).collect(),
            rule: alert.rule,
            account: account_name(alert.account),
            accounts: alert.accounts.into_iter().map(account_name).collect(),
            transfers: alert.transfers.into_iter().map(transfer_name).collect(),
            timestamp_ns: alert.timestamp_ns,
            summary: alert.summary,
        };
        Report {
            counters: self.monitor.counters(),
            repeated_pairs: 0,
            rules,
            flagged_accounts: flagged_accounts.into_iter().map(account_name).collect(),
            omitted_alerts: alert_count - self.alerts.len() as u64,
            alerts: self.alerts.into_iter().map(with_names).collect(),
        }
    }
}

/// The result of a backtest. `Display` gives its text form.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Report {
    /// How many payments were read, and how many were left out. These fields are at the top level in JSON.
    #[serde(flatten)]
    pub counters: Counters,
    /// The payments that [`CsvOptions::distinct_pairs`](crate::CsvOptions::distinct_pairs) skipped.
    pub repeated_pairs: u64,
    /// One entry for each of [`Rule::ALL`], but for [`Rule::Sum`] only if it ran.
    pub rules: Vec<RuleReport>,
    /// The accounts that at least one rule flagged.
    pub flagged_accounts: Vec<String>,
    /// The first 100,000 alerts, oldest first.
    pub alerts: Vec<ReportedAlert>,
    /// The number of later alerts, which are not listed.
    pub omitted_alerts: u64,
}

/// What one rule found in a backtest.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RuleReport {
    /// The rule that these figures describe.
    pub rule: Rule,
    /// Whether the rule ran.
    pub enabled: bool,
    /// The number of alerts.
    pub alerts: u64,
    /// See [`Alert::flagged_accounts`].
    pub flagged_accounts: Vec<String>,
}

/// An [`Alert`] whose accounts and transfers are named as in the backtest's input.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ReportedAlert {
    /// The rule that matched.
    pub rule: Rule,
    /// The subject.
    pub account: String,
    /// The subject, followed by the other parties.
    pub accounts: Vec<String>,
    /// The evidence, oldest first. A CSV row without an id is named by its line, as in `line 7`.
    pub transfers: Vec<String>,
    /// The parties and the amount of each of `transfers`. Only a report's first 5,000 alerts have them.
    #[serde(default)]
    pub payments: Vec<ReportedPayment>,
    /// The time of the payment that completed the pattern. It is a decimal string in JSON.
    #[serde(serialize_with = "as_string", deserialize_with = "from_string")]
    pub timestamp_ns: u64,
    /// One sentence for an investigator.
    pub summary: String,
}

/// A payment that an alert cites.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ReportedPayment {
    /// One of [`ReportedAlert::transfers`].
    pub transfer: String,
    /// An account, or the hash of an outside party.
    pub payer: String,
    /// An account, or the hash of an outside party.
    pub payee: String,
    /// The ledger of both.
    pub ledger: u32,
    /// In the ledger's minor units.
    pub amount: Decimal,
}

fn as_string<S: Serializer>(value: &u64, serializer: S) -> Result<S::Ok, S::Error> {
    serializer.collect_str(value)
}

fn from_string<'de, D: Deserializer<'de>>(deserializer: D) -> Result<u64, D::Error> {
    let text = String::deserialize(deserializer)?;
    text.parse().map_err(de::Error::custom)
}

impl fmt::Display for Report {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let counters = &self.counters;
        writeln!(f, "Payments read: {}", counters.payments)?;
        let notes = [
            ("Self-payments skipped", counters.self_payments),
            ("Repeated pairs skipped", self.repeated_pairs),
            ("Payments outside the rules' scope", counters.out_of_scope),
            ("Payments out of time order", counters.out_of_order),
            (
                "Payments dropped early (raise max_payments or max_accounts)",
                counters.dropped_payments,
            ),
            (
                "Searches that reached their work limit",
                counters.truncated_searches,
            ),
            ("Alerts counted but not listed", self.omitted_alerts),
        ];
        for (label, count) in notes.into_iter().filter(|&(_, count)| count > 0) {
            writeln!(f, "{label}: {count}")?;
        }

        writeln!(f, "\nRULE            ALERTS  FLAGGED ACCOUNTS")?;
        for report in &self.rules {
            let (rule, flagged) = (report.rule, report.flagged_accounts.len());
            if report.enabled {
                writeln!(f, "{rule:<12}{:>10}{flagged:>18}", report.alerts)?;
            } else {
                writeln!(f, "{rule:<12}{:>10}", "off")?;
            }
        }
        let total = self.alerts.len() as u64 + self.omitted_alerts;
        writeln!(f, "{:<12}{total:>10}{:>18}", "total", self.flagged_accounts.len())?;
        self.alerts.iter().try_for_each(|alert| writeln!(f, "\n{alert}"))
    }
}

impl fmt::Display for ReportedAlert {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let time = jiff::Timestamp::from_nanosecond(self.timestamp_ns.into()).map_err(|_| fmt::Error)?;
        writeln!(f, "{time}  {}  {}", self.rule, printable(&self.account))?;
        writeln!(f, "  {}", self.summary)?;
        writeln!(f, "  Accounts: {}", printable(&self.accounts.join(", ")))?;
        write!(f, "  Transfers: {}", printable(&self.transfers.join(", ")))?;
        self.payments.iter().try_for_each(|it| {
            let [transfer, payer, payee] = [&it.transfer, &it.payer, &it.payee].map(|name| printable(name));
            write!(
                f,
                "\n    {transfer}: {payer} paid {payee} {} minor units",
                it.amount.0
            )
        })
    }
}

/// Names come from a file, so they must not be able to send control sequences to a terminal.
pub(crate) fn printable(text: &str) -> String {
    text.replace(char::is_control, "\u{fffd}")
}
