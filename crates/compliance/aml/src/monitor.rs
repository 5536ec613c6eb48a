//! Applies the rules to a stream of payments.
//!
//! A rule's window includes its boundary. In a backtest, a rule reports an account at most once per window. In a
//! live monitor, [`Cases`] decides what is reported.

mod cases;
mod cycle;
mod fan;
mod pass_through;
mod past;
mod patterns;
mod payroll;
mod rare;
mod sum;
mod window;

pub use cases::{CaseState, Cases};
pub(crate) use past::PAST_S;

use crate::settings::{DAY_S, SECOND_NS, Settings};
use crate::{Alert, Currency, Customers, OutsideParties, Payment, Rule, Rules};
use cycle::CycleFinder;
use payroll::Recurrence;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use window::{Direction, Entry, Sequence, Slot, Window, sides};

/// A resumed monitor reports what adaptive rules find in this much of the stored history.
const REPORTED_HISTORY_NS: u64 = 14 * DAY_S as u64 * SECOND_NS;
/// A resumed monitor starts this much earlier than its other rules need, because its predecessor may have lagged.
const REPLAY_MARGIN_NS: u64 = 3_600 * SECOND_NS;

/// What a monitor has seen and what it had to leave out. Every counter only grows.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Counters {
    /// Every observed payment, including those that were skipped.
    pub payments: u64,
    /// Payments that were skipped because the payer is the payee, or one customer owns both accounts.
    pub self_payments: u64,
    /// Payments that were skipped because their ledger is not monitored, their amount is below `min_amount`,
    /// or both of their accounts are exempt.
    pub out_of_scope: u64,
    /// Payments that were older than their predecessor, and were given its time.
    pub out_of_order: u64,
    /// Payments that were forgotten early because of `max_payments` or `max_accounts`. A pattern that
    /// includes one of them can be missed.
    pub dropped_payments: u64,
    /// Cycle searches and pass-through matches that reached their work limit, and may have missed a pattern.
    pub truncated_searches: u64,
}

/// Finds patterns in payments. It keeps the payments of the longest window in memory, up to the rules' caps.
pub struct Monitor {
    settings: Settings,
    window: Window,
    /// The result of [`Settings::longest_window_ns`].
    retention_ns: u64,
    currencies: BTreeMap<u32, Currency>,
    /// The first payment in each rule's window.
    starts: [Sequence; Rule::ALL.len()],
    /// The first payment within the pass-through rule's delay.
    delay_start: Sequence,
    /// The first payment within [`past::PERIOD_NS`].
    period_start: Sequence,
    now_ns: u64,
    /// The time of the first retained payment ever.
    began_ns: Option<u64>,
    /// Before this time, adaptive rules only learn the accounts' past.
    warm_from_ns: u64,
    /// Before this time, a replay has not seen the previous month's salaries.
    payrolls_known_from_ns: u64,
    cycle_finder: CycleFinder,
    counters: Counters,
    cases: Option<Cases>,
    /// The payments of the current match, oldest first.
    evidence: Vec<Sequence>,
    /// The evidence of each alert that the latest payment raised. A live monitor keeps none.
    cited: Vec<Vec<Payment>>,
}

impl Monitor {
    /// Creates a monitor that has seen no payment. A setting that [`Rules::validate`] would reject is replaced
    /// with the nearest valid value.
    #[must_use]
    pub fn new(rules: &Rules) -> Self {
        let settings = Settings::resolve(rules).0;
        Self {
            retention_ns: settings.longest_window_ns(),
            settings,
            currencies: BTreeMap::new(),
            window: Window::new(),
            starts: [0; Rule::ALL.len()],
            delay_start: 0,
            period_start: 0,
            now_ns: 0,
            began_ns: None,
            warm_from_ns: 0,
            payrolls_known_from_ns: 0,
            cycle_finder: CycleFinder::default(),
            counters: Counters::default(),
            cases: None,
            evidence: Vec::new(),
            cited: Vec::new(),
        }
    }

    /// Creates a monitor for a history whose newest payment has the time `newest_ns`. Returns it with the time from which
    /// it needs that history.
    ///
    /// At the start of a replay every account looks new, so adaptive rules report nothing until they know its past.
    #[must_use]
    pub fn resume(rules: &Rules, newest_ns: u64) -> (Self, u64) {
        let mut monitor = Self::new(rules);
        monitor.warm_from_ns = newest_ns.saturating_sub(REPORTED_HISTORY_NS);
        let needs_ns = Rule::ALL.into_iter().filter_map(|rule| {
            let settings = &monitor.settings;
            let history_ns = settings.history_ns(rule)?;
            Some(match rule {
                _ if !settings.is_adaptive(rule) => history_ns + REPLAY_MARGIN_NS,
                // Whether the window's oldest payment is regular depends on the quarter before it.
                Rule::FanIn | Rule::FanOut => {
                    settings.window_ns(rule)? + u64::from(PAST_S) * SECOND_NS + REPORTED_HISTORY_NS
                }
                _ => history_ns + REPORTED_HISTORY_NS,
            })
        });
        let needs_ns = needs_ns.max().unwrap_or(0);
        // A short replay must still report all structuring in the rule's window.
        let structuring_ns = monitor.settings.window_ns(Rule::Structuring).unwrap_or(0) + REPLAY_MARGIN_NS;
        let known_ns = needs_ns.saturating_sub(payroll::MAX_PAY_INTERVAL_NS);
        monitor.payrolls_known_from_ns = newest_ns.saturating_sub(known_ns.max(structuring_ns));
        (monitor, newest_ns.saturating_sub(needs_ns))
    }

    /// States the currency of each ledger that has a known one. It decides which totals are small.
    pub fn set_currencies(&mut self, currencies: &BTreeMap<u32, Currency>) {
        self.currencies.clone_from(currencies);
    }

    /// The payments that each alert of the latest payment cites. An outside party replaces the account that stands for it.
    pub(crate) fn take_cited(&mut self) -> Vec<Vec<Payment>> {
        std::mem::take(&mut self.cited)
    }

    /// Returns the alerts that the payment completes, in the order of [`Rule::ALL`].
    ///
    /// Pass each payment once, in time order. The work of the rules has a fixed bound. The call also forgets
    /// the payments that have left the window, which takes constant time for each on average.
    pub fn observe(&mut self, payment: Payment) -> Vec<Alert> {
        self.observe_with(payment, OutsideParties::default())
    }

    /// The cases that the monitor knows. From the first call on it is live: it returns only the alerts that open a case.
    pub fn cases(&mut self) -> &mut Cases {
        self.cases.get_or_insert_default()
    }

    /// Like [`Self::observe`], for a payment that may come from or go to another bank.
    pub fn observe_with(&mut self, payment: Payment, outside: OutsideParties) -> Vec<Alert> {
        self.observe_for(payment, outside, Customers::default())
    }

    /// Like [`Self::observe_with`], for accounts that may belong to customers.
    pub fn observe_for(
        &mut self,
        mut payment: Payment,
        outside: OutsideParties,
        customers: Customers,
    ) -> Vec<Alert> {
        let mut alerts = Vec::new();
        self.cited.clear();
        self.counters.payments += 1;
        self.counters.out_of_order += u64::from(payment.timestamp_ns < self.now_ns);
        self.now_ns = self.now_ns.max(payment.timestamp_ns);
        payment.timestamp_ns = self.now_ns;
        if customers.payer.unwrap_or(payment.payer) == customers.payee.unwrap_or(payment.payee) {
            self.counters.self_payments += 1;
            return alerts;
        }
        if !self.is_in_scope(&payment) || outside.payer.and(outside.payee).is_some() {
            self.counters.out_of_scope += 1;
            return alerts;
        }

        payment.payer = outside.payer.unwrap_or(payment.payer);
        payment.payee = outside.payee.unwrap_or(payment.payee);
        let sequence = self.retain(&payment, outside, customers);
        let entry = self.window.entry(sequence);
        let (payer, payee) = (entry.payer, entry.payee);
        if let Some(threshold) = self.nearby_threshold(&payment) {
            for (slot, direction, _) in sides(payer, payee) {
                alerts.extend(self.check_structuring(slot, direction, sequence, threshold));
            }
        }
        self.check_patterns(sequence, &mut alerts);
        if self.settings.sum.enabled {
            for (slot, direction, _) in sides(payer, payee) {
                alerts.extend(self.check_sum(slot, direction, sequence, &payment));
            }
        }
        alerts
    }

    /// Brings the accounts of the next payments into the CPU's cache, with overlapping misses. It changes nothing.
    pub fn prefetch<'a>(&self, payments: impl Iterator<Item = (&'a Payment, OutsideParties, Customers)>) {
        let parties = payments.flat_map(|(payment, outside, customers)| {
            [
                customers.payer.or(outside.payer).unwrap_or(payment.payer),
                customers.payee.or(outside.payee).unwrap_or(payment.payee),
            ]
            .map(|id| (payment.ledger, id))
        });
        self.window.prefetch(&Vec::from_iter(parties));
    }

    /// The totals since the monitor was created.
    #[must_use]
    pub fn counters(&self) -> Counters {
        self.counters
    }

    /// The number of payments in memory.
    #[must_use]
    pub fn retained_payments(&self) -> usize {
        self.window.payment_count()
    }

    /// The number of accounts in memory.
    #[must_use]
    pub fn retained_accounts(&self) -> usize {
        self.window.account_count()
    }

    fn is_in_scope(&self, payment: &Payment) -> bool {
        let (ledgers, exempt) = (&self.settings.ledgers, &self.settings.exempt_accounts);
        (ledgers.is_empty() || ledgers.contains(&payment.ledger))
            && payment.amount >= self.settings.min_amount
            && !(exempt.contains(&payment.payer) && exempt.contains(&payment.payee))
    }

    /// Adds the payment to the window, and moves the start of every rule's window.
    fn retain(&mut self, payment: &Payment, outside: OutsideParties, customers: Customers) -> Sequence {
        self.began_ns.get_or_insert(payment.timestamp_ns);
        let (settings, window) = (&self.settings, &mut self.window);
        let cutoff_ns = |window_ns| payment.timestamp_ns.saturating_sub(window_ns);
        let oldest_ns = cutoff_ns(self.retention_ns);
        while window
            .oldest()
            .is_some_and(|entry| entry.timestamp_ns < oldest_ns)
        {
            window.pop();
        }
        let sequence = window.push(payment, outside, customers, &settings.exempt_accounts);
        for (rule, start) in Rule::ALL.into_iter().zip(&mut self.starts) {
            if let Some(window_ns) = settings.window_ns(rule) {
                *start = window.advance(*start, cutoff_ns(window_ns));
            }
        }
        let delay_ns = u64::from(settings.pass_through.max_delay_s) * SECOND_NS;
        self.delay_start = window.advance(self.delay_start, cutoff_ns(delay_ns));
        self.period_start = window.advance(self.period_start, cutoff_ns(past::PERIOD_NS));
        self.enforce_caps(sequence)
    }

    /// Returns the number that the newest payment has afterwards. Both caps are at least 2, so it always fits.
    fn enforce_caps(&mut self, mut newest: Sequence) -> Sequence {
        let mut max_accounts = self.settings.max_accounts as usize;
        if self.window.account_count() > max_accounts {
            // An eviction visits everything, so it must make room for many accounts.
            max_accounts -= max_accounts / 8;
        }
        while self.window.payment_count() > self.settings.max_payments as usize
            || self.window.account_count() > max_accounts
        {
            let before = self.window.payment_count();
            let renumbering = self.window.evict(&self.settings, &self.starts);
            for sequence in
                self.starts
                    .iter_mut()
                    .chain([&mut self.delay_start, &mut self.period_start, &mut newest])
            {
                renumbering.apply(sequence);
            }
            self.cycle_finder = CycleFinder::default();
            self.counters.dropped_payments += (before - self.window.payment_count()) as u64;
        }
        newest
    }

    /// Returns `Some` if the match in `self.evidence`, which began with the payment `first`, raises an alert.
    fn admit(&mut self, rule: Rule, subject: Slot, first: Sequence) -> Option<()> {
        let account = self.window.account_mut(subject);
        // The search for a cycle has already considered all of its members.
        let is_due = rule == Rule::Cycle || !account.is_reported(rule, self.starts[rule as usize]);
        if is_due {
            account.reported.make_mut()[rule as usize] = *self.evidence.last()?;
        }
        if self.now_ns < self.warm_from_ns && self.settings.is_adaptive(rule) {
            return None;
        }
        let is_admitted = match &mut self.cases {
            Some(cases) => cases.admit(&self.window, rule, subject, first, &self.evidence),
            None => is_due,
        };
        is_admitted.then_some(())
    }

    fn check_sum(
        &mut self,
        slot: Slot,
        direction: Direction,
        sequence: Sequence,
        payment: &Payment,
    ) -> Option<Alert> {
        let threshold = *self.settings.sum.thresholds.get(&payment.ledger)?;
        let account = self.window.account_mut(slot);
        if !account.is_customer() {
            return None;
        }
        let sum = account.flow_mut(direction).sum.make_mut();
        sum.forget_before(self.starts[Rule::Sum as usize]);
        if !sum.add(sequence, payment.amount, threshold) {
            return None;
        }
        self.evidence.clear();
        self.evidence.extend(sum.latest().map(|(sequence, _)| sequence));
        let first = sum.first();
        self.admit(Rule::Sum, slot, first)?;
        let summary = format!(
            "The account {} at least {threshold} minor units within {}.",
            verb(direction),
            duration_text(self.settings.sum.window_s)
        );
        Some(self.raise(Rule::Sum, slot, summary))
    }

    /// The ledger's threshold, if the payment is just under it.
    fn nearby_threshold(&self, payment: &Payment) -> Option<u128> {
        let rule = &self.settings.structuring;
        let threshold = *rule.thresholds.get(&payment.ledger)?;
        (rule.enabled && rule.range(threshold).contains(&payment.amount)).then_some(threshold)
    }

    fn check_structuring(
        &mut self,
        slot: Slot,
        direction: Direction,
        sequence: Sequence,
        threshold: u128,
    ) -> Option<Alert> {
        let (rule, start) = (
            &self.settings.structuring,
            self.starts[Rule::Structuring as usize],
        );
        if !self.window.account(slot).is_customer() {
            return None;
        }
        let earlier = match direction {
            Direction::Incoming => None,
            Direction::Outgoing => match self.recurrence(sequence, threshold) {
                Recurrence::Monthly => return None,
                Recurrence::Soon(earlier) => Some(earlier),
                Recurrence::Unknown => None,
            },
        };
        let latest = self
            .window
            .account_mut(slot)
            .flow_mut(direction)
            .near_threshold
            .make_mut();
        // The earlier payment may have passed for a salary.
        if let Some(earlier) = earlier
            && let Err(index) = latest.binary_search(&earlier)
        {
            latest.insert(index, earlier);
            latest.drain(..latest.len().saturating_sub(rule.min_payments as usize));
        }
        push_bounded(latest, sequence, rule.min_payments);
        if latest.len() < rule.min_payments as usize || latest[0] < start {
            return None;
        }
        self.evidence.clone_from(latest);
        self.admit(Rule::Structuring, slot, self.evidence[0])?;
        let (rule, verb) = (&self.settings.structuring, verb(direction));
        let summary = format!(
            "The account {verb} {} payments within {}, each at most {} % under the threshold of {threshold} minor units.",
            rule.min_payments,
            duration_text(rule.window_s),
            rule.margin_percent,
        );
        Some(self.raise(Rule::Structuring, slot, summary))
    }

    /// Builds the alert for the match in `self.evidence`.
    fn raise(&mut self, rule: Rule, subject: Slot, summary: String) -> Alert {
        let entries = self.evidence.iter().map(|&sequence| self.window.entry(sequence));
        let sides = entries.clone().flat_map(Entry::sides);
        let own_sides = sides.clone().filter(|(slot, _)| *slot == subject);
        let mut accounts = Vec::new();
        for (slot, account) in own_sides.chain(sides) {
            if !self.window.account(slot).is_outside && !accounts.contains(&account) {
                accounts.push(account);
            }
        }
        let subject = self.window.account(subject);
        let cited = entries.clone().map(|entry| {
            let [(_, payer), (_, payee)] = entry.sides();
            Payment {
                id: entry.id,
                payer,
                payee,
                ledger: subject.ledger,
                amount: entry.amount,
                timestamp_ns: entry.timestamp_ns,
            }
        });
        if self.cases.is_none() {
            self.cited.push(cited.collect());
        }
        Alert {
            rule,
            account: if subject.is_owner { accounts[0] } else { subject.id },
            customer: subject.is_owner.then_some(subject.id),
            accounts,
            transfers: entries.map(|entry| entry.id).collect(),
            timestamp_ns: self.now_ns,
            summary,
        }
    }
}

fn verb(direction: Direction) -> &'static str {
    match direction {
        Direction::Incoming => "received",
        Direction::Outgoing => "sent",
    }
}

/// Rounds up, and cannot overflow for a percentage of at most 100.
pub(crate) fn percent_of(amount: u128, percent: u32) -> u128 {
    // Division of 128-bit numbers is several times slower, and real amounts rarely need it.
    if let Ok(amount) = u64::try_from(amount)
        && let Some(product) = amount.checked_mul(percent.into())
    {
        return product.div_ceil(100).into();
    }
    let percent = u128::from(percent);
    amount / 100 * percent + (amount % 100 * percent).div_ceil(100)
}

/// Appends an item, and removes the oldest one if the list already has `limit` items.
fn push_bounded<T>(items: &mut Vec<T>, item: T, limit: u32) {
    if items.len() >= limit as usize {
        items.remove(0);
    }
    // Most lists never get a second item.
    if items.capacity() == 0 {
        items.reserve_exact(1);
    }
    items.push(item);
}

fn duration_text(seconds: u32) -> String {
    let units = [(DAY_S, "day"), (3600, "hour"), (60, "minute")];
    let unit = units.into_iter().find(|&(size, _)| seconds.is_multiple_of(size));
    let (size, name) = unit.unwrap_or((1, "second"));
    counted(seconds / size, name)
}

fn counted(count: u32, noun: &str) -> String {
    format!("{count} {noun}{}", if count == 1 { "" } else { "s" })
}
