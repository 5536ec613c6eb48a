//! Checks a payment for fans, pass-through and cycles.
//!
//! Each of these rules is fixed or adaptive. A fixed rule fires at the count or the amount that its settings state. An
//! adaptive rule fires if the pattern's total is large for the ledger's currency and for the account's past.

use super::cycle::{self, Truncated};
use super::fan::{self, Limits, MAX_SPOKES};
use super::past::{self, Size, size_of};
use super::window::{Direction, Sequence, Slot, sides};
use super::{Monitor, counted, duration_text, pass_through};
use crate::settings::{DAY_S, SECOND_NS};
use crate::{Alert, Rule};

/// Without a known currency, the small total is the structuring threshold divided by this.
const THRESHOLD_DIVISOR: u128 = 5;
/// Adaptive rules ignore a payment below this share of the small total.
const MINOR_SHARE: Size = 0.05;
/// A pass-through or a cycle must move this multiple of the small total.
const TIMES_SMALL: Size = 2.0;
/// It must also move this share of the account's usual month. The share is below 1, so that repeating the pattern does not
/// make it usual.
const SHARE_OF_USUAL: Size = 0.5;
const MIN_FORWARDED: usize = 2;
/// With no more than that, the smaller payment must reach these multiples of the small total and of the usual month.
const PAIR_TIMES_SMALL: Size = 10.0;
const PAIR_TIMES_USUAL: Size = 2.0;
/// Until a monitor has seen this much, it cannot tell a new outside party from an employer or a landlord.
const FIRST_MONTH_NS: u64 = 35 * DAY_S as u64 * SECOND_NS;
/// Meanwhile, such a party's fan counts only payments of this multiple of the small total.
const FIRST_MONTH_TIMES_SMALL: Size = 2.5;

/// The newest payment, with the limits of its ledger.
#[derive(Clone, Copy)]
struct Candidate {
    sequence: Sequence,
    size: Size,
    small_total: Size,
}

impl Candidate {
    fn minor_limit(self) -> Size {
        MINOR_SHARE * self.small_total
    }

    fn is_minor(self) -> bool {
        self.size < self.minor_limit()
    }

    fn required_total(self, usual_month: Size) -> Size {
        (TIMES_SMALL * self.small_total).max(SHARE_OF_USUAL * usual_month)
    }
}

impl Monitor {
    pub(super) fn check_patterns(&mut self, sequence: Sequence, alerts: &mut Vec<Alert>) {
        let entry = self.window.entry(sequence);
        let (payer, payee, amount) = (entry.payer, entry.payee, entry.amount);
        let payment = Candidate {
            sequence,
            size: size_of(amount),
            small_total: size_of(self.small_total(self.window.account(payer).ledger)),
        };
        let are_monitored = !self.window.account(payer).is_exempt && !self.window.account(payee).is_exempt;
        if are_monitored {
            let may_have_crowd = self.may_have_crowd(payee, payment);
            let is_irregular = (may_have_crowd || !payment.is_minor())
                && !past::is_regular(&self.window, sequence, self.period_start);
            if may_have_crowd && is_irregular {
                alerts.extend(self.check_crowd(payee, payment));
            }
            let is_ordinary = payment.is_minor() || !is_irregular;
            for (slot, direction, counterparty) in sides(payer, payee).into_iter().rev() {
                alerts.extend(self.check_fan(slot, direction, counterparty, payment, is_ordinary));
            }
        }
        let rule = &self.settings.pass_through;
        let may_forward = rule.enabled && (rule.min_payments.is_some() || !payment.is_minor());
        if self.window.account(payer).is_customer() && may_forward {
            alerts.extend(self.check_pass_through(payer, payment));
        }
        let rule = &self.settings.cycle;
        let may_close_cycle = rule.min_amount.map_or(!payment.is_minor(), |min| amount >= min.0);
        if are_monitored && rule.enabled && may_close_cycle {
            alerts.extend(self.check_cycle(payee, payment));
        }
    }

    /// If nothing says what the ledger's unit is worth, no total is small.
    fn small_total(&self, ledger: u32) -> u128 {
        let stated = self.settings.small_totals.get(&ledger).copied();
        stated
            .or_else(|| Some(self.currencies.get(&ledger)?.small_total()))
            .or_else(|| Some(self.settings.structuring.thresholds.get(&ledger)? / THRESHOLD_DIVISOR))
            .unwrap_or(0)
    }

    fn check_fan(
        &mut self,
        slot: Slot,
        direction: Direction,
        counterparty: Slot,
        payment: Candidate,
        is_ordinary: bool,
    ) -> Option<Alert> {
        let (name, rule, verb) = match direction {
            Direction::Incoming => (Rule::FanIn, self.settings.fan_in, "was paid by"),
            Direction::Outgoing => (Rule::FanOut, self.settings.fan_out, "paid"),
        };
        let is_excused = || is_ordinary || self.may_be_salary_or_rent(slot, payment);
        if !rule.enabled || (rule.min_counterparties.is_none() && is_excused()) {
            return None;
        }
        let start = self.starts[name as usize];
        let usual_month = self.usual_month(slot, direction);
        let is_outside = self.window.account(slot).is_outside;
        let limits = Limits::new(direction, is_outside, payment.small_total, usual_month);
        let spokes = &mut self.window.account_mut(slot).flow_mut(direction).spokes;
        let is_fan = match rule.min_counterparties {
            Some(count) => {
                spokes.add(payment.sequence, counterparty, None, start, count);
                spokes.0.len() == count as usize
            }
            None => {
                spokes.add(
                    payment.sequence,
                    counterparty,
                    Some(payment.size),
                    start,
                    MAX_SPOKES,
                );
                spokes.exceed(&limits)
            }
        };
        if !is_fan {
            return None;
        }
        self.evidence.clear();
        self.evidence.extend(spokes.0.iter().map(|it| it.latest));
        self.evidence.sort_unstable();
        self.admit(name, slot, self.evidence[0])?;
        let summary = format!(
            "The account {verb} {} different accounts within {}.{}",
            self.evidence.len(),
            duration_text(rule.window_s),
            self.comparison(name, slot, direction),
        );
        Some(self.raise(name, slot, summary))
    }

    /// A crowd looks like the customers of a business. Only the payee's past tells them apart, so the monitor must know it.
    fn may_have_crowd(&self, payee: Slot, payment: Candidate) -> bool {
        self.settings.fan_in.enabled
            && self.settings.is_adaptive(Rule::FanIn)
            && self.age_ns() >= FIRST_MONTH_NS
            && payment.small_total > 0.0
            && self.window.account(payee).is_customer()
    }

    fn check_crowd(&mut self, payee: Slot, payment: Candidate) -> Option<Alert> {
        let (rule, direction) = (Rule::FanIn, Direction::Incoming);
        self.window
            .account_mut(payee)
            .incoming
            .links
            .back_mut()?
            .is_in_crowd = true;
        let limits = Limits::new(
            direction,
            false,
            payment.small_total,
            self.usual_month(payee, direction),
        );
        let start = self.period_start.max(self.starts[rule as usize]);
        self.evidence = fan::crowd(&self.window, payee, start, &limits)?;
        self.admit(rule, payee, self.evidence[0])?;
        let summary = format!(
            "The account was paid by {} different accounts within {}.{}",
            self.evidence.len(),
            duration_text(
                self.settings
                    .fan_in
                    .window_s
                    .min((past::PERIOD_NS / SECOND_NS) as u32)
            ),
            self.comparison(rule, payee, direction),
        );
        Some(self.raise(rule, payee, summary))
    }

    fn age_ns(&self) -> u64 {
        self.began_ns.map_or(0, |began_ns| self.now_ns - began_ns)
    }

    /// The lower of the account's two previous months, so that one unusual month excuses nothing. A monitor that has seen only
    /// one month takes that.
    fn usual_month(&self, account: Slot, direction: Direction) -> Size {
        let [last, earlier] = self.window.account(account).turnover.previous_months(direction);
        match (FIRST_MONTH_NS..past::TWO_MONTHS_KNOWN_NS).contains(&self.age_ns()) {
            true => last,
            false => last.min(earlier),
        }
    }

    fn may_be_salary_or_rent(&self, subject: Slot, payment: Candidate) -> bool {
        self.window.account(subject).is_outside
            && self.age_ns() < FIRST_MONTH_NS
            && payment.size < FIRST_MONTH_TIMES_SMALL * payment.small_total
    }

    fn check_pass_through(&mut self, payer: Slot, payment: Candidate) -> Option<Alert> {
        let (rule, start) = (
            &self.settings.pass_through,
            self.starts[Rule::PassThrough as usize],
        );
        let min_receipt = rule.min_payments.map_or(payment.minor_limit(), |_| 0.0);
        let is_truncated = pass_through::forward(
            &mut self.window,
            rule,
            payer,
            payment.sequence,
            self.delay_start,
            min_receipt,
        );
        self.counters.truncated_searches += u64::from(is_truncated);
        let account = self.window.account(payer);
        let completed = &account.forwarding.completed;
        if completed.last()?[1] != payment.sequence {
            return None;
        }
        let completed = &completed[completed.partition_point(|[receipt, _]| *receipt < start)..];
        let count = completed.len();
        if count < rule.min_payments.map_or(MIN_FORWARDED, |it| it as usize) {
            return None;
        }
        if rule.min_payments.is_none() {
            // One large payment that moves on, such as a bonus, is ordinary.
            let sizes = completed
                .iter()
                .map(|[receipt, _]| size_of(self.window.entry(*receipt).amount));
            let total = sizes.clone().sum::<Size>() - sizes.fold(0.0, Size::max);
            let usual_month = self.usual_month(payer, Direction::Incoming);
            let required = match count {
                // Only its amounts distinguish a pair, so it needs a ledger in which they can be judged.
                MIN_FORWARDED if payment.small_total <= 0.0 => return None,
                MIN_FORWARDED => (PAIR_TIMES_SMALL * payment.small_total).max(PAIR_TIMES_USUAL * usual_month),
                _ => payment.required_total(usual_month),
            };
            if total < required {
                return None;
            }
        }
        completed.as_flattened().clone_into(&mut self.evidence);
        self.evidence.sort_unstable();
        self.evidence.dedup();
        self.admit(Rule::PassThrough, payer, self.evidence[0])?;
        let rule = &self.settings.pass_through;
        let summary = format!(
            "The account forwarded {} within {}, at most {} after arrival.{}",
            counted(count as u32, "incoming payment"),
            duration_text(rule.window_s),
            duration_text(rule.max_delay_s),
            self.comparison(Rule::PassThrough, payer, Direction::Incoming),
        );
        Some(self.raise(Rule::PassThrough, payer, summary))
    }

    fn check_cycle(&mut self, origin: Slot, payment: Candidate) -> Option<Alert> {
        let (rule, start) = (&self.settings.cycle, self.starts[Rule::Cycle as usize]);
        let required = rule
            .min_amount
            .is_none()
            .then(|| payment.required_total(self.usual_month(origin, Direction::Outgoing)));
        let hops = match self
            .cycle_finder
            .find(&self.window, rule, required, payment.sequence, start)
        {
            Ok(hops) => hops?,
            Err(Truncated) => {
                self.counters.truncated_searches += 1;
                return None;
            }
        };
        self.evidence = match required {
            Some(required) => cycle::rounds(&self.window, rule, &hops, start, required)?,
            None => hops.iter().rev().copied().collect(),
        };
        for &hop in &hops {
            let member = self.window.entry(hop).payer;
            let reported = &mut self.window.account_mut(member).reported.make_mut()[Rule::Cycle as usize];
            *reported = hop.max(*reported);
        }
        self.window.account_mut(origin).has_cycle_case = self.cases.is_some();
        self.admit(Rule::Cycle, origin, self.evidence[0])?;
        let summary = format!(
            "Money returned to the account through {} within {}.{}",
            counted(hops.len() as u32 - 1, "other account"),
            duration_text(self.settings.cycle.window_s),
            self.comparison(Rule::Cycle, origin, Direction::Outgoing),
        );
        Some(self.raise(Rule::Cycle, origin, summary))
    }

    /// For an adaptive rule, a sentence that compares the subject's cited payments in one direction with its past.
    fn comparison(&self, rule: Rule, subject: Slot, direction: Direction) -> String {
        if !self.settings.is_adaptive(rule) {
            return String::new();
        }
        let usual_month = self.usual_month(subject, direction);
        let cited = self.evidence.iter().map(|&sequence| self.window.entry(sequence));
        let total: Size = cited
            .filter(|it| match direction {
                Direction::Incoming => it.payee == subject,
                Direction::Outgoing => it.payer == subject,
            })
            .map(|it| size_of(it.amount))
            .sum();
        let verb = super::verb(direction);
        match usual_month > 0.0 {
            true => format!(
                " These payments are {:.1} times what it {verb} in a usual month.",
                total / usual_month
            ),
            false => format!(" It {verb} nothing in at least one of the two previous months."),
        }
    }
}
