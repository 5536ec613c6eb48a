//! Compares the monitor with a naive model that keeps every payment and scans all of them.

use crate::support::{Random, SECOND_NS, rules};
use aml::{Monitor, Payment, Rule};
use std::cmp::Reverse;
use std::collections::BTreeMap;

const EXEMPT: u128 = 0;
const DELAY_S: u64 = 8;
const RULES: &str = r#"{
    "exempt_accounts": ["0"],
    "structuring": {"thresholds": [{"ledger": 1, "amount": "100"}], "margin_percent": 10, "window_s": 30},
    "fan_in": {"min_counterparties": 3, "window_s": 20},
    "fan_out": {"min_counterparties": 4, "window_s": 40},
    "pass_through": {"max_delay_s": 8, "min_payments": 2, "window_s": 25},
    "cycle": {"min_amount": "1", "max_length": 4, "max_search_steps": 100000, "window_s": 35}
}"#;

/// A rule, its subject and the ids of its evidence.
type Finding = (Rule, u128, Vec<u128>);

/// The model of one ledger.
#[derive(Default)]
struct Model {
    payments: Vec<Payment>,
    now_ns: u64,
    reported_at_ns: BTreeMap<(Rule, u128), u64>,
    /// How much of each incoming payment has left.
    spent: BTreeMap<u128, u128>,
    /// Each forwarded payment, with the id of the payment that completed it.
    forwarded: Vec<(Payment, u128)>,
    findings: Vec<Finding>,
}

impl Model {
    fn observe(&mut self, payment: Payment) -> Vec<Finding> {
        if payment.payer == payment.payee {
            return Vec::new();
        }
        self.now_ns = payment.timestamp_ns;
        self.payments.push(payment);
        self.structuring(payment, |payment| payment.payer);
        self.structuring(payment, |payment| payment.payee);
        if is_between_customers(&payment) {
            self.fan(Rule::FanIn, 3, |payment| (payment.payee, payment.payer));
            self.fan(Rule::FanOut, 4, |payment| (payment.payer, payment.payee));
        }
        self.pass_through(payment);
        if is_between_customers(&payment) {
            self.cycle(payment);
        }
        std::mem::take(&mut self.findings)
    }

    fn is_in_window(&self, rule: Rule, time_ns: u64) -> bool {
        self.now_ns - time_ns <= [30, 20, 40, 25, 35][rule as usize] * SECOND_NS
    }

    fn newest_first(&self, rule: Rule) -> impl Iterator<Item = &Payment> {
        let payments = self.payments.iter().rev();
        payments.filter(move |payment| self.is_in_window(rule, payment.timestamp_ns))
    }

    fn is_reported(&self, rule: Rule, account: u128) -> bool {
        let time_ns = self.reported_at_ns.get(&(rule, account));
        time_ns.is_some_and(|&time_ns| self.is_in_window(rule, time_ns))
    }

    fn report_once(&mut self, rule: Rule, account: u128, evidence: Vec<u128>) {
        if account != EXEMPT && !self.is_reported(rule, account) {
            self.report(rule, account, evidence);
        }
    }

    fn report(&mut self, rule: Rule, account: u128, mut evidence: Vec<u128>) {
        evidence.sort_unstable();
        evidence.dedup();
        self.reported_at_ns.insert((rule, account), self.now_ns);
        self.findings.push((rule, account, evidence));
    }

    fn structuring(&mut self, new: Payment, side: fn(&Payment) -> u128) {
        let counts =
            |old: &Payment| old.ledger == 1 && (90..100).contains(&old.amount) && side(old) == side(&new);
        let matches = self.newest_first(Rule::Structuring).filter(|old| counts(old));
        let evidence: Vec<u128> = matches.take(3).map(|old| old.id).collect();
        if counts(&new) && evidence.len() == 3 {
            self.report_once(Rule::Structuring, side(&new), evidence);
        }
    }

    fn fan(&mut self, rule: Rule, count: usize, parties: fn(&Payment) -> (u128, u128)) {
        let subject = parties(self.payments.last().unwrap()).0;
        let mut latest = BTreeMap::new();
        for old in self.newest_first(rule).filter(|old| is_between_customers(old)) {
            if parties(old).0 == subject && latest.len() < count {
                latest.entry(parties(old).1).or_insert(old.id);
            }
        }
        if latest.len() == count {
            self.report_once(rule, subject, latest.into_values().collect());
        }
    }

    fn pass_through(&mut self, new: Payment) {
        let (mut spent, mut forwarded, mut funded) = (self.spent.clone(), self.forwarded.clone(), 0);
        for old in &self.payments {
            let is_open = !forwarded.iter().any(|(receipt, _)| receipt.id == old.id);
            if old.payee == new.payer && self.now_ns - old.timestamp_ns <= DELAY_S * SECOND_NS && is_open {
                let spent = spent.entry(old.id).or_default();
                let taken = (old.amount - *spent).min(new.amount - funded);
                *spent += taken;
                funded += taken;
                if *spent * 100 >= old.amount * 90 {
                    forwarded.push((*old, new.id));
                }
            }
        }
        if funded * 100 < new.amount * 90 {
            return;
        }
        (self.spent, self.forwarded) = (spent, forwarded);
        let own = self
            .forwarded
            .iter()
            .filter(|(receipt, _)| receipt.payee == new.payer);
        if let [.., &(first, first_exit), &(second, second_exit)] = own.collect::<Vec<_>>()[..]
            && second_exit == new.id
            && self.is_in_window(Rule::PassThrough, first.timestamp_ns)
        {
            self.report_once(
                Rule::PassThrough,
                new.payer,
                vec![first.id, first_exit, second.id, new.id],
            );
        }
    }

    fn cycle(&mut self, new: Payment) {
        let (mut open, mut cycles) = (vec![vec![new]], Vec::new());
        while let Some(path) = open.pop() {
            let earliest = path[path.len() - 1];
            if earliest.payer == new.payee {
                cycles.push(path);
                continue;
            }
            for old in self
                .newest_first(Rule::Cycle)
                .filter(|old| is_between_customers(old))
            {
                if path.len() < 4
                    && old.id < earliest.id
                    && old.payee == earliest.payer
                    && path.iter().all(|hop| hop.payer != old.payer)
                    && old.amount.min(new.amount) * 100 >= old.amount.max(new.amount) * 80
                {
                    open.push([&path[..], &[*old]].concat());
                }
            }
        }
        let ids = |path: &[Payment]| path.iter().map(|hop| hop.id).collect::<Vec<_>>();
        cycles.retain(|path| path.iter().any(|hop| !self.is_reported(Rule::Cycle, hop.payer)));
        if let Some(path) = cycles.iter().min_by_key(|path| (path.len(), Reverse(ids(path)))) {
            for hop in path {
                let time_ns = self.reported_at_ns.entry((Rule::Cycle, hop.payer)).or_default();
                *time_ns = hop.timestamp_ns.max(*time_ns);
            }
            self.report(Rule::Cycle, new.payee, ids(path));
        }
    }
}

fn is_between_customers(payment: &Payment) -> bool {
    payment.payer != EXEMPT && payment.payee != EXEMPT
}

#[test]
fn the_monitor_agrees_with_a_naive_model_on_random_payments() {
    let mut alerts_by_rule = [0; Rule::Sum as usize];
    for seed in 0..100 {
        let mut random = Random(seed);
        let mut monitor = Monitor::new(&rules(RULES));
        let mut models = [Model::default(), Model::default()];
        let accounts = 4 + random.below(12);
        let mut time_s = 0;
        for id in 0..300 {
            let longest_gap_s = if random.below(40) == 0 { 50 } else { 2 };
            time_s += random.below(longest_gap_s);
            let payment = Payment {
                id,
                payer: random.below(accounts).into(),
                payee: random.below(accounts).into(),
                ledger: u32::from(random.below(4) > 0),
                amount: [10, 45, 80, 89, 90, 99, 100, 200][random.below(8) as usize],
                timestamp_ns: time_s * SECOND_NS,
            };
            let alerts = monitor.observe(payment).into_iter();
            let actual: Vec<Finding> = alerts
                .map(|alert| (alert.rule, alert.account, alert.transfers))
                .collect();
            assert_eq!(
                actual,
                models[payment.ledger as usize].observe(payment),
                "seed {seed}, {payment:?}"
            );
            for (rule, ..) in actual {
                alerts_by_rule[rule as usize] += 1;
            }
        }
    }
    assert!(
        alerts_by_rule.iter().all(|&count| count > 50),
        "{alerts_by_rule:?}"
    );
}
