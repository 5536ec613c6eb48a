//! Applies the rules to a stream of payments.
//!
//! A rule's window includes its boundary. A rule reports an account at most once per window, so a pattern
//! that continues is reported again only after a whole window has passed.

mod cycle;
mod pass_through;
mod window;

use crate::settings::{DAY_S, SECOND_NS, Settings};
use crate::{Alert, Payment, Rule, Rules};
use cycle::{CycleFinder, Truncated};
use serde::{Deserialize, Serialize};
use window::{Direction, Link, Sequence, Slot, Window, sides};

/// What a monitor has seen and what it had to leave out. Every counter only grows.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Counters {
    /// Every observed payment, including those that were skipped.
    pub payments: u64,
    /// Payments that were skipped because the payer is the payee.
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
    /// The first payment in each rule's window.
    starts: [Sequence; Rule::ALL.len()],
    /// The first payment within the pass-through rule's delay.
    delay_start: Sequence,
    now_ns: u64,
    cycle_finder: CycleFinder,
    counters: Counters,
}

impl Monitor {
    /// Creates a monitor that has seen no payment. A setting that [`Rules::validate`] would reject is replaced
    /// with the nearest valid value.
    #[must_use]
    pub fn new(rules: &Rules) -> Self {
        Self {
            settings: Settings::resolve(rules).0,
            window: Window::new(),
            starts: [0; Rule::ALL.len()],
            delay_start: 0,
            now_ns: 0,
            cycle_finder: CycleFinder::default(),
            counters: Counters::default(),
        }
    }

    /// Returns the alerts that the payment completes, in the order of [`Rule::ALL`].
    ///
    /// Pass each payment once, in time order. The work of the rules has a fixed bound. The call also forgets
    /// the payments that have left the window, which takes constant time for each.
    pub fn observe(&mut self, mut payment: Payment) -> Vec<Alert> {
        let mut alerts = Vec::new();
        self.counters.payments += 1;
        self.counters.out_of_order += u64::from(payment.timestamp_ns < self.now_ns);
        self.now_ns = self.now_ns.max(payment.timestamp_ns);
        payment.timestamp_ns = self.now_ns;
        if payment.payer == payment.payee {
            self.counters.self_payments += 1;
            return alerts;
        }
        if !self.is_in_scope(&payment) {
            self.counters.out_of_scope += 1;
            return alerts;
        }

        let sequence = self.retain(&payment);
        let entry = self.window.entry(sequence);
        let (payer, payee) = (entry.payer, entry.payee);
        let is_exempt = |slot| self.window.account(slot).is_exempt;
        let (is_payer_monitored, is_payee_monitored) = (!is_exempt(payer), !is_exempt(payee));
        if let Some(threshold) = self.nearby_threshold(&payment) {
            for (slot, direction, _) in sides(payer, payee) {
                alerts.extend(self.check_structuring(slot, direction, sequence, threshold));
            }
        }
        if is_payer_monitored && is_payee_monitored {
            for (slot, direction, counterparty) in sides(payer, payee).into_iter().rev() {
                alerts.extend(self.check_fan(slot, direction, counterparty, sequence));
            }
        }
        if is_payer_monitored && self.settings.pass_through.enabled {
            alerts.extend(self.check_pass_through(payer, sequence));
        }
        if is_payer_monitored && is_payee_monitored && self.settings.cycle.enabled {
            alerts.extend(self.check_cycle(payee, sequence));
        }
        alerts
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
    fn retain(&mut self, payment: &Payment) -> Sequence {
        let (settings, window) = (&self.settings, &mut self.window);
        let cutoff_ns = |window_ns| payment.timestamp_ns.saturating_sub(window_ns);
        let oldest_ns = cutoff_ns(settings.longest_window_ns());
        while window
            .oldest()
            .is_some_and(|entry| entry.timestamp_ns < oldest_ns)
        {
            window.pop();
        }
        let sequence = window.push(payment, &settings.exempt_accounts);
        // Both caps are at least 2, so the new payment always stays.
        while window.payment_count() > settings.max_payments as usize
            || window.account_count() > settings.max_accounts as usize
        {
            window.pop();
            self.counters.dropped_payments += 1;
        }
        for (rule, start) in Rule::ALL.into_iter().zip(&mut self.starts) {
            if let Some(window_ns) = settings.window_ns(rule) {
                *start = window.advance(*start, cutoff_ns(window_ns));
            }
        }
        let delay_ns = u64::from(settings.pass_through.max_delay_s) * SECOND_NS;
        self.delay_start = window.advance(self.delay_start, cutoff_ns(delay_ns));
        sequence
    }

    /// The ledger's threshold, if the payment is just under it.
    fn nearby_threshold(&self, payment: &Payment) -> Option<u128> {
        let rule = &self.settings.structuring;
        let threshold = *rule.thresholds.get(&payment.ledger)?;
        let band = percent_of(threshold, 100 - rule.margin_percent)..threshold;
        (rule.enabled && band.contains(&payment.amount)).then_some(threshold)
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
        let account = self.window.account_mut(slot);
        if account.is_exempt {
            return None;
        }
        let is_reported = account.is_reported(Rule::Structuring, start);
        let latest = &mut account.flow_mut(direction).near_threshold;
        push_bounded(latest, sequence, rule.min_payments);
        if is_reported || latest.len() < rule.min_payments as usize || latest[0] < start {
            return None;
        }
        let evidence = latest.clone();
        let verb = match direction {
            Direction::Incoming => "received",
            Direction::Outgoing => "sent",
        };
        let summary = format!(
            "The account {verb} {} payments within {}, each at most {} % under the threshold of {threshold} minor units.",
            rule.min_payments,
            duration_text(rule.window_s),
            rule.margin_percent,
        );
        Some(self.raise(Rule::Structuring, slot, sequence, evidence, summary))
    }

    fn check_fan(
        &mut self,
        slot: Slot,
        direction: Direction,
        counterparty: Slot,
        sequence: Sequence,
    ) -> Option<Alert> {
        let (name, rule, verb) = match direction {
            Direction::Incoming => (Rule::FanIn, &self.settings.fan_in, "was paid by"),
            Direction::Outgoing => (Rule::FanOut, &self.settings.fan_out, "paid"),
        };
        if !rule.enabled {
            return None;
        }
        let start = self.starts[name as usize];
        let account = self.window.account_mut(slot);
        let is_reported = account.is_reported(name, start);
        let latest = &mut account.flow_mut(direction).counterparties;
        latest.retain(|link| link.counterparty != counterparty && link.sequence >= start);
        let link = Link {
            sequence,
            counterparty,
            is_counterparty_exempt: false,
        };
        push_bounded(latest, link, rule.min_counterparties);
        if is_reported || latest.len() < rule.min_counterparties as usize {
            return None;
        }
        let evidence = latest.iter().map(|link| link.sequence).collect();
        let summary = format!(
            "The account {verb} {} different accounts within {}.",
            rule.min_counterparties,
            duration_text(rule.window_s),
        );
        Some(self.raise(name, slot, sequence, evidence, summary))
    }

    fn check_pass_through(&mut self, payer: Slot, sequence: Sequence) -> Option<Alert> {
        let (rule, start) = (
            &self.settings.pass_through,
            self.starts[Rule::PassThrough as usize],
        );
        let is_truncated = pass_through::forward(&mut self.window, rule, payer, sequence, self.delay_start);
        self.counters.truncated_searches += u64::from(is_truncated);
        let account = self.window.account(payer);
        let completed = &account.forwarding.completed;
        if account.is_reported(Rule::PassThrough, start)
            || completed.len() < rule.min_payments as usize
            || completed[0][0] < start
            || completed[completed.len() - 1][1] != sequence
        {
            return None;
        }
        let evidence = completed.concat();
        let summary = format!(
            "The account forwarded {} within {}, at most {} after arrival.",
            counted(rule.min_payments, "incoming payment"),
            duration_text(rule.window_s),
            duration_text(rule.max_delay_s),
        );
        Some(self.raise(Rule::PassThrough, payer, sequence, evidence, summary))
    }

    fn check_cycle(&mut self, origin: Slot, sequence: Sequence) -> Option<Alert> {
        let (rule, start) = (&self.settings.cycle, self.starts[Rule::Cycle as usize]);
        let evidence = match self.cycle_finder.find(&self.window, rule, sequence, start) {
            Ok(evidence) => evidence?,
            Err(Truncated) => {
                self.counters.truncated_searches += 1;
                return None;
            }
        };
        for &hop in &evidence {
            let member = self.window.entry(hop).payer;
            let reported = &mut self.window.account_mut(member).reported[Rule::Cycle as usize];
            *reported = hop.max(*reported);
        }
        let summary = format!(
            "Money returned to the account through {} within {}.",
            counted(evidence.len() as u32 - 1, "other account"),
            duration_text(rule.window_s),
        );
        Some(self.raise(Rule::Cycle, origin, sequence, evidence, summary))
    }

    /// Builds the alert that the payment `sequence` completes, and marks its subject as reported.
    fn raise(
        &mut self,
        rule: Rule,
        subject: Slot,
        sequence: Sequence,
        mut evidence: Vec<Sequence>,
        summary: String,
    ) -> Alert {
        self.window.account_mut(subject).reported[rule as usize] = sequence;
        evidence.sort_unstable();
        evidence.dedup();
        let entries = evidence.iter().map(|&sequence| self.window.entry(sequence));
        let mut parties = vec![subject];
        for slot in entries.clone().flat_map(|entry| [entry.payer, entry.payee]) {
            if !parties.contains(&slot) {
                parties.push(slot);
            }
        }
        Alert {
            rule,
            account: self.window.account(subject).id,
            accounts: parties.iter().map(|&slot| self.window.account(slot).id).collect(),
            transfers: entries.map(|entry| entry.id).collect(),
            timestamp_ns: self.now_ns,
            summary,
        }
    }
}

/// Rounds up, and cannot overflow for a percentage of at most 100.
fn percent_of(amount: u128, percent: u32) -> u128 {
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
