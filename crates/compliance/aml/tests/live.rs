//! Outside parties, sums, full memory, and the life of a case.

use crate::support::{Random, SECOND_NS, rules};
use aml::{Alert, CaseState, Monitor, OutsideParties, Payment, Rule};

const STRUCTURING: &str = r#""structuring":{"thresholds":[{"ledger":1,"amount":"10000"}]}"#;
const SUM: &str = r#""sum":{"thresholds":[{"ledger":1,"amount":"50000"}],"window_s":50000}"#;
const CLEARING: u128 = 9;

/// A payment's id is its time in seconds.
struct Bank {
    monitor: Monitor,
    now_s: u64,
}

impl Bank {
    fn new(settings: &str) -> Self {
        let mut monitor = Monitor::new(&rules(&format!(r#"{{"exempt_accounts":["9"],{settings}}}"#)));
        // This makes the monitor live.
        monitor.cases();
        Self { monitor, now_s: 0 }
    }

    fn pay_outside(&mut self, payer: u128, payee: u128, amount: u128, outside: Option<u128>) -> Vec<Alert> {
        self.now_s += 1;
        let payment = Payment {
            id: self.now_s.into(),
            payer,
            payee,
            ledger: 1,
            amount,
            timestamp_ns: self.now_s * SECOND_NS,
        };
        self.monitor.observe_with(
            payment,
            OutsideParties {
                payer: None,
                payee: outside,
            },
        )
    }

    fn pay(&mut self, payer: u128, payee: u128, amount: u128) -> Vec<Alert> {
        self.pay_outside(payer, payee, amount, None)
    }

    fn deposit(&mut self, count: usize, amount: u128) -> Vec<Vec<u128>> {
        (0..count)
            .flat_map(|_| self.pay(CLEARING, 1, amount))
            .map(|it| it.transfers)
            .collect()
    }

    fn other_traffic(&mut self, accounts: u64, amount: u128) {
        let mut random = Random(self.now_s);
        for _ in 0..5_000 {
            let [payer, payee] = [(); 2].map(|()| u128::from(1_000 + random.below(accounts)));
            self.pay(payer, payee, amount + u128::from(random.below(5)));
            assert!(self.monitor.retained_payments() <= 400 && self.monitor.retained_accounts() <= 100);
        }
    }
}

#[test]
fn outside_parties_count_in_fans_and_are_never_listed_as_accounts() {
    let mut bank = Bank::new(STRUCTURING);
    let alerts: Vec<_> = (100..140)
        .flat_map(|it| bank.pay_outside(1, CLEARING, 500, Some(it)))
        .collect();
    assert!(matches!(&alerts[..], [it] if it.rule == Rule::FanOut && it.accounts == [1]));
    let alerts: Vec<_> = (20..60)
        .flat_map(|it| bank.pay_outside(it, CLEARING, 9_500, Some(777)))
        .collect();
    assert!(
        matches!(&alerts[..], [it] if it.rule == Rule::FanIn && it.account == 777 && it.is_about_outside_party())
    );
}

#[test]
fn structuring_and_sums_outlast_traffic_among_any_number_of_accounts() {
    for accounts in [2, 90, 1_000_000] {
        for (rule, amount) in [(STRUCTURING, 9_500), (SUM, 20_000)] {
            let mut bank = Bank::new(&format!(r#"{rule},"max_payments":400,"max_accounts":100"#));
            for _ in 0..2 {
                assert!(bank.deposit(1, amount).is_empty());
                bank.other_traffic(accounts, 2_600);
            }
            assert_eq!(
                bank.deposit(1, amount),
                [[1, 5_002, 10_003]],
                "{accounts} accounts"
            );
        }
    }
}

#[test]
fn busy_accounts_displace_only_their_own_payments() {
    let mut bank = Bank::new(r#""max_payments":400,"fan_out":{"min_counterparties":10}"#);
    for payee in 20..29 {
        bank.pay(1, payee, 50);
    }
    for (payer, payee) in [
        (CLEARING, 2),
        (2, CLEARING),
        (CLEARING, 2),
        (2, CLEARING),
        (CLEARING, 2),
    ] {
        bank.pay(payer, payee, 50);
    }
    bank.other_traffic(15, 1);
    assert_eq!(bank.pay(1, 29, 50)[0].rule, Rule::FanOut);
    assert_eq!(
        bank.pay(2, CLEARING, 50)[0].transfers,
        [10, 11, 12, 13, 14, 5_016]
    );
    assert_eq!(bank.pay(20, 1, 50)[0].transfers, [1, 5_017]);
}

#[test]
fn a_sum_counts_only_its_window() {
    let mut bank = Bank::new(SUM);
    assert!(bank.deposit(5, 8_500).is_empty());
    bank.now_s = 60_000;
    assert_eq!(bank.deposit(20, 8_500), [Vec::from_iter(60_001..=60_006)]);
    assert!(bank.deposit(3, u128::MAX).is_empty());
}

#[test]
fn later_payments_join_an_open_case_until_it_is_full() {
    let mut bank = Bank::new(STRUCTURING);
    assert_eq!(bank.deposit(2_000, 9_500), [[1, 2, 3]]);
    assert_eq!(
        bank.monitor.cases().take_additions(9)[0].transfers,
        Vec::from_iter(4..=1_000)
    );
    assert_eq!(bank.monitor.cases().take_additions(9), []);
}

#[test]
fn a_replay_repeats_nothing_and_a_closed_case_rearms_the_rule() {
    for closed_at_ns in [None, Some(30 * SECOND_NS)] {
        let mut bank = Bank::new(STRUCTURING);
        let state = CaseState {
            cited_until_ns: 30 * SECOND_NS,
            closed_at_ns,
            ..CaseState::default()
        };
        bank.monitor.cases().set(Rule::Structuring, 1, state);
        let opened = bank.deposit(33, 9_500);
        assert_eq!(opened.len(), usize::from(closed_at_ns.is_some()));
        let added = bank
            .monitor
            .cases()
            .take_additions(9)
            .into_iter()
            .map(|it| it.transfers);
        assert_eq!(added.chain(opened).collect::<Vec<_>>(), [[31, 32, 33]]);
    }
}

#[test]
fn a_payment_that_waits_while_its_case_is_closed_is_still_reported() {
    let mut bank = Bank::new(STRUCTURING);
    assert_eq!(bank.deposit(4, 9_500), [[1, 2, 3]]);
    let closed = CaseState {
        cited_until_ns: 3 * SECOND_NS,
        closed_at_ns: Some(5 * SECOND_NS),
        ..CaseState::default()
    };
    bank.monitor.cases().set(Rule::Structuring, 1, closed);
    assert_eq!(bank.monitor.cases().take_additions(9)[0].transfers, [4]);
}

#[test]
fn a_repeated_cycle_is_one_case_and_a_small_one_is_none() {
    let mut bank = Bank::new(r#""cycle":{"min_amount":"21"},"pass_through":{"enabled":false}"#);
    let opened = [20, 50, 50].map(|amount| bank.pay(1, 2, amount).len() + bank.pay(2, 1, amount).len());
    assert_eq!(opened, [0, 1, 0]);
    assert_eq!(bank.monitor.cases().take_additions(9)[0].transfers, [5, 6]);
}

#[test]
fn alerts_cite_their_subjects_payments_under_any_caps() {
    for seed in 0..60 {
        let mut random = Random(seed);
        let (payments, accounts) = (2 + random.below(60), 2 + random.below(14));
        let mut bank = Bank::new(&format!(
            r#"{STRUCTURING},{SUM},"fan_in":{{"min_counterparties":3}},"max_payments":{payments},"max_accounts":{accounts}"#
        ));
        let mut parties = std::collections::BTreeMap::new();
        for _ in 0..400 {
            bank.now_s += 1 << random.below(24) >> random.below(24);
            let pair = [(); 2].map(|()| u128::from(random.below(12)));
            let mut alerts = bank.pay(pair[0], pair[1], 8_000 + u128::from(random.below(3_000)));
            parties.insert(u128::from(bank.now_s), pair);
            alerts.extend(bank.monitor.cases().take_additions(9));
            for alert in alerts.iter().filter(|it| it.rule != Rule::Cycle) {
                assert!(
                    alert
                        .transfers
                        .iter()
                        .all(|id| parties[id].contains(&alert.account)),
                    "seed {seed}"
                );
            }
        }
    }
}
