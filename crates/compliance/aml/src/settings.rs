//! The rules with every default applied. This is the one place that holds the defaults and ranges.

use crate::monitor::{PAST_S, percent_of};
use crate::{
    AmlError, CycleRule, Decimal, FanRule, PassThroughRule, Rule, Rules, StructuringRule, SumRule, Threshold,
};
use std::collections::{BTreeMap, BTreeSet};
use std::ops::{Range, RangeInclusive};

pub(crate) const SECOND_NS: u64 = 1_000_000_000;
pub(crate) const DAY_S: u32 = 86_400;
const WINDOW_RANGE_S: RangeInclusive<u32> = 1..=366 * DAY_S;
/// The upper limit also bounds an alert's evidence and the work per payment.
const COUNT_RANGE: RangeInclusive<u32> = 2..=100;
const DEFAULT_MAX_PAYMENTS: u32 = 1_000_000;
const DEFAULT_MAX_ACCOUNTS: u32 = 250_000;
/// With half as many accounts, these take about a quarter of that memory.
const PAYMENTS_PER_GIB: u64 = 500_000;
const CAPACITY_RANGE: RangeInclusive<u32> = 2..=100_000_000;
const MAX_SUM: u128 = 10_u128.pow(37);
const MAX_CYCLE_LENGTH: u32 = 8;

#[derive(Debug)]
pub(crate) struct Settings {
    pub ledgers: BTreeSet<u32>,
    pub exempt_accounts: BTreeSet<u128>,
    pub min_amount: u128,
    pub small_totals: BTreeMap<u32, u128>,
    pub max_payments: u32,
    pub max_accounts: u32,
    pub structuring: Structuring,
    pub fan_in: Fan,
    pub fan_out: Fan,
    pub pass_through: PassThrough,
    pub cycle: Cycle,
    pub sum: Sum,
}

#[derive(Debug, Default)]
pub(crate) struct Sum {
    pub enabled: bool,
    pub thresholds: BTreeMap<u32, u128>,
    pub window_s: u32,
}

#[derive(Debug)]
pub(crate) struct Structuring {
    pub enabled: bool,
    pub thresholds: BTreeMap<u32, u128>,
    pub off_ledgers: BTreeSet<u32>,
    pub margin_percent: u32,
    pub min_payments: u32,
    pub window_s: u32,
}

impl Structuring {
    /// The amounts that are just under a threshold.
    pub fn range(&self, threshold: u128) -> Range<u128> {
        percent_of(threshold, 100 - self.margin_percent)..threshold
    }
}

#[derive(Clone, Copy, Debug)]
pub(crate) struct Fan {
    pub enabled: bool,
    /// `None` if the rule is adaptive.
    pub min_counterparties: Option<u32>,
    pub window_s: u32,
}

#[derive(Debug)]
pub(crate) struct PassThrough {
    pub enabled: bool,
    pub max_delay_s: u32,
    pub match_percent: u32,
    /// `None` if the rule is adaptive.
    pub min_payments: Option<u32>,
    pub window_s: u32,
}

#[derive(Debug)]
pub(crate) struct Cycle {
    pub enabled: bool,
    /// `None` if the rule is adaptive.
    pub min_amount: Option<Decimal>,
    pub min_length: u32,
    pub max_length: u32,
    pub match_percent: u32,
    pub max_search_steps: u32,
    pub window_s: u32,
}

impl Settings {
    /// Returns usable settings for any rules, and the first invalid field. A value that is out of range is
    /// replaced with the nearest valid one.
    pub fn resolve(rules: &Rules) -> (Self, Option<AmlError>) {
        let mut resolver = Resolver::default();
        let ledgers = rules.ledgers.iter().flatten().copied().collect();
        let settings = Self {
            exempt_accounts: rules.exempt_accounts.iter().flatten().map(|id| id.0).collect(),
            min_amount: resolver.positive("min_amount", rules.min_amount.map_or(1, |amount| amount.0)),
            small_totals: resolver.amounts("small_totals", rules.small_totals.as_deref(), &ledgers),
            max_payments: resolver.number(
                "max_payments",
                rules.max_payments,
                DEFAULT_MAX_PAYMENTS,
                CAPACITY_RANGE,
            ),
            max_accounts: resolver.number(
                "max_accounts",
                rules.max_accounts,
                DEFAULT_MAX_ACCOUNTS,
                CAPACITY_RANGE,
            ),
            structuring: resolver.structuring(rules.structuring.clone().unwrap_or_default(), &ledgers),
            fan_in: resolver.fan(Rule::FanIn, rules.fan_in.clone().unwrap_or_default()),
            fan_out: resolver.fan(Rule::FanOut, rules.fan_out.clone().unwrap_or_default()),
            pass_through: resolver.pass_through(rules.pass_through.clone().unwrap_or_default()),
            cycle: resolver.cycle(rules.cycle.clone().unwrap_or_default()),
            sum: rules
                .sum
                .as_ref()
                .map(|rule| resolver.sum(rule, &ledgers))
                .unwrap_or_default(),
            ledgers,
        };
        (settings, resolver.first_error)
    }

    /// Returns `None` if the rule is off.
    pub fn window_ns(&self, rule: Rule) -> Option<u64> {
        let (enabled, window_s) = match rule {
            Rule::Structuring => (self.structuring.enabled, self.structuring.window_s),
            Rule::FanIn => (self.fan_in.enabled, self.fan_in.window_s),
            Rule::FanOut => (self.fan_out.enabled, self.fan_out.window_s),
            Rule::PassThrough => (self.pass_through.enabled, self.pass_through.window_s),
            Rule::Sum => (self.sum.enabled, self.sum.window_s),
            Rule::Cycle => (self.cycle.enabled, self.cycle.window_s),
        };
        enabled.then_some(u64::from(window_s) * SECOND_NS)
    }

    /// Whether the rule judges a pattern by the ledger's small total and the account's past.
    pub fn is_adaptive(&self, rule: Rule) -> bool {
        match rule {
            Rule::Structuring | Rule::Sum => false,
            Rule::FanIn => self.fan_in.min_counterparties.is_none(),
            Rule::FanOut => self.fan_out.min_counterparties.is_none(),
            Rule::PassThrough => self.pass_through.min_payments.is_none(),
            Rule::Cycle => self.cycle.min_amount.is_none(),
        }
    }

    /// How much history an enabled rule needs for one decision.
    pub fn history_ns(&self, rule: Rule) -> Option<u64> {
        let past_s = if self.is_adaptive(rule) { PAST_S } else { 0 };
        Some(self.window_ns(rule)?.max(u64::from(past_s) * SECOND_NS))
    }

    pub fn longest_window_ns(&self) -> u64 {
        let windows = Rule::ALL.into_iter().filter_map(|rule| self.history_ns(rule));
        windows.max().unwrap_or(0)
    }

    pub fn to_rules(&self) -> Rules {
        let fan = |fan: &Fan| FanRule {
            enabled: Some(fan.enabled),
            min_counterparties: fan.min_counterparties,
            window_s: Some(fan.window_s),
        };
        let threshold = |(&ledger, &amount)| Threshold {
            ledger,
            amount: Decimal(amount),
        };
        Rules {
            ledgers: Some(self.ledgers.iter().copied().collect()),
            exempt_accounts: Some(self.exempt_accounts.iter().copied().map(Decimal).collect()),
            min_amount: Some(Decimal(self.min_amount)),
            // Earlier releases refuse unknown fields, so an unused one is omitted.
            small_totals: (!self.small_totals.is_empty())
                .then(|| self.small_totals.iter().map(threshold).collect()),
            max_payments: Some(self.max_payments),
            max_accounts: Some(self.max_accounts),
            structuring: Some(StructuringRule {
                enabled: Some(self.structuring.enabled),
                thresholds: Some(self.structuring.thresholds.iter().map(threshold).collect()),
                off_ledgers: Some(Vec::from_iter(self.structuring.off_ledgers.clone()))
                    .filter(|it| !it.is_empty()),
                margin_percent: Some(self.structuring.margin_percent),
                min_payments: Some(self.structuring.min_payments),
                window_s: Some(self.structuring.window_s),
            }),
            fan_in: Some(fan(&self.fan_in)),
            fan_out: Some(fan(&self.fan_out)),
            pass_through: Some(PassThroughRule {
                enabled: Some(self.pass_through.enabled),
                max_delay_s: Some(self.pass_through.max_delay_s),
                match_percent: Some(self.pass_through.match_percent),
                min_payments: self.pass_through.min_payments,
                window_s: Some(self.pass_through.window_s),
            }),
            sum: (!self.sum.thresholds.is_empty()).then(|| SumRule {
                enabled: Some(self.sum.enabled),
                thresholds: Some(self.sum.thresholds.iter().map(threshold).collect()),
                window_s: Some(self.sum.window_s),
            }),
            cycle: Some(CycleRule {
                min_amount: self.cycle.min_amount,
                enabled: Some(self.cycle.enabled),
                min_length: Some(self.cycle.min_length),
                max_length: Some(self.cycle.max_length),
                match_percent: Some(self.cycle.match_percent),
                max_search_steps: Some(self.cycle.max_search_steps),
                window_s: Some(self.cycle.window_s),
            }),
        }
    }
}

#[derive(Default)]
struct Resolver {
    /// The rule whose fields are being resolved, or `None` for the top-level fields.
    rule: Option<Rule>,
    first_error: Option<AmlError>,
}

impl Resolver {
    fn reject(&mut self, field: &str, reason: &str) {
        let prefix = self.rule.map(|rule| format!("{rule}.")).unwrap_or_default();
        self.first_error
            .get_or_insert_with(|| AmlError::setting(prefix + field, reason));
    }

    /// A range can depend on another field. A default outside it is adjusted, and is not an error.
    fn number(&mut self, field: &str, value: Option<u32>, default: u32, range: RangeInclusive<u32>) -> u32 {
        let (low, high) = (*range.start(), *range.end());
        if let Some(value) = value.filter(|value| !range.contains(value)) {
            self.reject(field, &format!("must be from {low} to {high}, but is {value}"));
        }
        value.unwrap_or(default).clamp(low, high)
    }

    fn positive(&mut self, field: &str, amount: u128) -> u128 {
        if amount == 0 {
            self.reject(field, "must be at least 1");
        }
        amount.max(1)
    }

    fn count(&mut self, field: &str, value: Option<u32>, range: RangeInclusive<u32>) -> Option<u32> {
        value.map(|count| self.number(field, value, count, range))
    }

    fn thresholds(&mut self, given: Option<&[Threshold]>, ledgers: &BTreeSet<u32>) -> BTreeMap<u32, u128> {
        self.amounts("thresholds", given, ledgers)
    }

    fn amounts(
        &mut self,
        list: &str,
        given: Option<&[Threshold]>,
        ledgers: &BTreeSet<u32>,
    ) -> BTreeMap<u32, u128> {
        let mut thresholds = BTreeMap::new();
        for (index, threshold) in given.into_iter().flatten().enumerate() {
            let amount = self.positive(&format!("{list}[{index}].amount"), threshold.amount.0);
            let field = format!("{list}[{index}].ledger");
            if thresholds.insert(threshold.ledger, amount).is_some() {
                self.reject(&field, "must differ from the ledgers of the other entries");
            }
            if !ledgers.is_empty() && !ledgers.contains(&threshold.ledger) {
                self.reject(&field, "must be one of the monitored ledgers");
            }
        }
        thresholds
    }

    fn sum(&mut self, rule: &SumRule, ledgers: &BTreeSet<u32>) -> Sum {
        self.rule = Some(Rule::Sum);
        let enabled = rule.enabled.unwrap_or(true);
        let mut thresholds = self.thresholds(rule.thresholds.as_deref(), ledgers);
        if enabled && thresholds.is_empty() {
            self.reject("thresholds", "must not be empty while the rule is enabled");
        }
        for amount in thresholds.values_mut().filter(|amount| **amount > MAX_SUM) {
            self.reject("thresholds", "must have amounts of at most 10^37");
            *amount = MAX_SUM;
        }
        Sum {
            enabled,
            thresholds,
            window_s: self.number("window_s", rule.window_s, 7 * DAY_S, WINDOW_RANGE_S),
        }
    }

    fn structuring(&mut self, rule: StructuringRule, ledgers: &BTreeSet<u32>) -> Structuring {
        self.rule = Some(Rule::Structuring);
        let thresholds = self.thresholds(rule.thresholds.as_deref(), ledgers);
        if rule.enabled == Some(true) && thresholds.is_empty() {
            self.reject("thresholds", "must not be empty while the rule is enabled");
        }
        let off_ledgers: BTreeSet<u32> = rule.off_ledgers.iter().flatten().copied().collect();
        if rule.enabled != Some(false) && thresholds.keys().any(|it| off_ledgers.contains(it)) {
            self.reject("off_ledgers", "must not name a ledger that has a threshold");
        }
        Structuring {
            off_ledgers,
            enabled: rule.enabled != Some(false) && !thresholds.is_empty(),
            thresholds,
            margin_percent: self.number("margin_percent", rule.margin_percent, 20, 1..=99),
            min_payments: self.number("min_payments", rule.min_payments, 3, COUNT_RANGE),
            window_s: self.number("window_s", rule.window_s, 21 * DAY_S, WINDOW_RANGE_S),
        }
    }

    fn fan(&mut self, name: Rule, rule: FanRule) -> Fan {
        self.rule = Some(name);
        // People pay many more parties than they are paid by.
        let window_days = if name == Rule::FanIn { 60 } else { 30 };
        Fan {
            enabled: rule.enabled.unwrap_or(true),
            min_counterparties: self.count("min_counterparties", rule.min_counterparties, COUNT_RANGE),
            window_s: self.number("window_s", rule.window_s, window_days * DAY_S, WINDOW_RANGE_S),
        }
    }

    fn pass_through(&mut self, rule: PassThroughRule) -> PassThrough {
        self.rule = Some(Rule::PassThrough);
        let window_s = self.number("window_s", rule.window_s, 21 * DAY_S, WINDOW_RANGE_S);
        PassThrough {
            enabled: rule.enabled.unwrap_or(true),
            max_delay_s: self.number("max_delay_s", rule.max_delay_s, 2 * DAY_S, 1..=window_s),
            match_percent: self.number("match_percent", rule.match_percent, 90, 1..=100),
            min_payments: self.count("min_payments", rule.min_payments, 1..=*COUNT_RANGE.end()),
            window_s,
        }
    }

    fn cycle(&mut self, rule: CycleRule) -> Cycle {
        self.rule = Some(Rule::Cycle);
        let min_length = self.number("min_length", rule.min_length, 2, 2..=MAX_CYCLE_LENGTH);
        Cycle {
            enabled: rule.enabled.unwrap_or(true),
            min_amount: rule.min_amount,
            min_length,
            max_length: self.number("max_length", rule.max_length, 6, min_length..=MAX_CYCLE_LENGTH),
            match_percent: self.number("match_percent", rule.match_percent, 80, 0..=100),
            max_search_steps: self.number("max_search_steps", rule.max_search_steps, 500, 10..=100_000),
            window_s: self.number("window_s", rule.window_s, 90 * DAY_S, WINDOW_RANGE_S),
        }
    }
}

impl Rules {
    /// Sizes the caps that are not stated by a node's memory. It is rounded, so that equal nodes agree.
    #[must_use]
    pub fn sized_for(mut self, memory_bytes: u64) -> Self {
        let quarters = match memory_bytes.div_ceil(1 << 28) {
            small @ ..4 => small,
            quarters => quarters.next_multiple_of(4),
        };
        let payments = (quarters * PAYMENTS_PER_GIB / 4).min((*CAPACITY_RANGE.end()).into()) as u32;
        let (payments, accounts) = if payments == 0 {
            (DEFAULT_MAX_PAYMENTS, DEFAULT_MAX_ACCOUNTS)
        } else {
            (payments, payments / 2)
        };
        self.max_payments.get_or_insert(payments);
        self.max_accounts.get_or_insert(accounts);
        self
    }
}
