//! Runs a live monitor over the bank's transfers as a node does, and scores its cases.

use super::{Bank, DAY_S, MONTH_DAYS, Party, REPORTING_THRESHOLD, Transfer};
use aml::{
    Alert, CaseState, Currency, Customers, Decimal, Monitor, OutsideParties, Payment, Rule, Rules,
    StructuringRule, Threshold,
};
use std::collections::{BTreeMap, BTreeSet, VecDeque};

const LEDGER: u32 = 978;
const CASH: u128 = 1;
const CLEARING: u128 = 2;
const SECOND_NS: u64 = 1_000_000_000;
const DAY_NS: u64 = DAY_S as u64 * SECOND_NS;
/// An officer closes each case after this time, so an account that keeps matching gets new ones.
const REVIEW_NS: u64 = 7 * DAY_NS;
const NODE_MEMORY_BYTES: u64 = 4 << 30;

impl Party {
    /// The id of an account of this bank, or the hash of an outside account.
    fn id(self) -> u128 {
        let (kind, number) = match self {
            Self::Cash => return CASH,
            Self::Customer(number) => (1, number),
            Self::Savings(number) => (2, number),
            Self::OwnElsewhere(number) => (3, number),
            Self::Outside(number) => (4, number),
        };
        (kind << 64) + number as u128
    }

    fn outside(self) -> Option<u128> {
        matches!(self, Self::OwnElsewhere(_) | Self::Outside(_)).then(|| self.id())
    }

    fn account(self) -> u128 {
        self.outside().map_or(self.id(), |_| CLEARING)
    }

    fn owner(self) -> Option<u128> {
        match self {
            Self::Customer(number) | Self::Savings(number) => Some((5 << 64) + number as u128),
            _ => None,
        }
    }
}

impl Transfer {
    fn observe(&self, id: usize, euro: Currency, monitor: &mut Monitor) -> Vec<Alert> {
        let payment = Payment {
            id: id as u128,
            payer: self.payer.account(),
            payee: self.payee.account(),
            ledger: LEDGER,
            amount: self.cents.into(),
            timestamp_ns: self.time_s * SECOND_NS,
        };
        // A node recognizes a customer's own account by the name that the other bank states.
        let is_own =
            matches!(self.payer, Party::OwnElsewhere(_)) && payment.amount >= euro.own_account_minimum();
        let outside = OutsideParties {
            payer: self.payer.outside().filter(|_| !is_own),
            payee: self.payee.outside(),
        };
        let customers = Customers {
            payer: self.payer.owner(),
            payee: self.payee.owner(),
        };
        monitor.observe_for(payment, outside, customers)
    }
}

/// The rules that a node stores if it is given only a threshold and the bank's own accounts.
fn default_rules() -> Rules {
    let threshold = Threshold {
        ledger: LEDGER,
        amount: Decimal(REPORTING_THRESHOLD as u128 * 100),
    };
    let rules = Rules {
        exempt_accounts: Some(vec![Decimal(CASH), Decimal(CLEARING)]),
        structuring: Some(StructuringRule {
            thresholds: Some(vec![threshold]),
            ..StructuringRule::default()
        }),
        ..Rules::default()
    };
    rules.sized_for(NODE_MEMORY_BYTES).with_defaults()
}

/// For each rule and subject, the time of the last payment that joined a case.
type Additions = BTreeMap<(Rule, u128), u64>;

fn case_key(alert: &Alert) -> (Rule, u128) {
    (alert.rule, alert.customer.unwrap_or(alert.account))
}

/// Tells the monitor about a stored case, as it stands at `now_ns`.
fn learn_case(monitor: &mut Monitor, case: &Alert, additions: &Additions, now_ns: u64) {
    let (rule, subject) = case_key(case);
    let added_ns = additions.get(&(rule, subject)).copied().unwrap_or(0);
    let state = CaseState {
        cited_until_ns: case.timestamp_ns.max(added_ns),
        closed_at_ns: Some(case.timestamp_ns + REVIEW_NS).filter(|&at_ns| at_ns <= now_ns),
        ..CaseState::default()
    };
    monitor.cases().set(rule, subject, state);
}

impl Bank {
    /// Returns the alerts that opened a case. The node may restart at the start of a day.
    pub fn monitor(&self, restart_day: Option<u64>) -> Vec<Alert> {
        let (mut cases, mut additions) = (Vec::new(), Additions::new());
        let restart = restart_day.map(|day| self.first_since(day * DAY_NS));
        let mut stored = 0;
        for end in restart.into_iter().chain([self.transfers.len()]) {
            self.run_node(stored, end, &mut cases, &mut additions);
            stored = end;
        }
        cases
    }

    fn first_since(&self, time_ns: u64) -> usize {
        self.transfers
            .partition_point(|it| it.time_s * SECOND_NS < time_ns)
    }

    /// Starts a node whose history has `stored` transfers, and runs it until there are `end`.
    fn run_node(&self, stored: usize, end: usize, cases: &mut Vec<Alert>, additions: &mut Additions) {
        let euro = Currency::new("EUR", 2).expect("the euro is known");
        let newest_ns = self.transfers[..stored]
            .last()
            .map_or(0, |it| it.time_s * SECOND_NS);
        let (mut monitor, replay_from_ns) = Monitor::resume(&default_rules(), newest_ns);
        monitor.set_currencies(&BTreeMap::from([(LEDGER, euro)]));
        monitor.cases();
        for case in cases.iter() {
            learn_case(&mut monitor, case, additions, newest_ns);
        }
        let is_open = |case: &&Alert| case.timestamp_ns + REVIEW_NS > newest_ns;
        let mut open: VecDeque<Alert> = cases.iter().filter(is_open).cloned().collect();
        let first = self.first_since(replay_from_ns);
        for (id, transfer) in (first..).zip(&self.transfers[first..end]) {
            let now_ns = transfer.time_s * SECOND_NS;
            while let Some(case) = open.pop_front_if(|it| it.timestamp_ns + REVIEW_NS <= now_ns) {
                learn_case(&mut monitor, &case, additions, now_ns);
            }
            for case in transfer.observe(id, euro, &mut monitor) {
                open.push_back(case.clone());
                cases.push(case);
            }
            for addition in monitor.cases().take_additions(usize::MAX) {
                additions.insert(case_key(&addition), addition.timestamp_ns);
            }
        }
    }
}

pub struct Outcome {
    /// The ordinary customers whom a new case flags in each month. A flagged outside party counts as a customer.
    pub ordinary_by_month: Vec<usize>,
    pub ordinary_by_rule: BTreeMap<Rule, usize>,
    /// The patterns of which one case cites at least two payments.
    pub found: BTreeSet<usize>,
}

impl Outcome {
    pub fn of(bank: &Bank, cases: &[Alert]) -> Self {
        let mut ordinary = vec![BTreeSet::<u128>::new(); bank.size.months];
        let (mut ordinary_by_rule, mut found) = (BTreeMap::new(), BTreeSet::new());
        for case in cases {
            let cited = case.transfers.iter().map(|&id| &bank.transfers[id as usize]);
            let mut planted: Vec<usize> = cited.filter_map(|it| it.pattern).collect();
            planted.sort_unstable();
            found.extend(planted.windows(2).filter(|it| it[0] == it[1]).map(|it| it[0]));

            let members = planted.iter().flat_map(|&it| &bank.patterns[it].members);
            let is_innocent = |id: &&u128| !members.clone().any(|it| it.id() == **id);
            let innocent: Vec<&u128> = case.flagged_accounts().iter().filter(is_innocent).collect();
            if !innocent.is_empty() {
                *ordinary_by_rule.entry(case.rule).or_default() += 1;
                let month = (case.timestamp_ns as f64 / DAY_NS as f64 / MONTH_DAYS) as usize;
                ordinary[month].extend(innocent);
            }
        }
        Self {
            ordinary_by_month: ordinary.iter().map(BTreeSet::len).collect(),
            ordinary_by_rule,
            found,
        }
    }
}
