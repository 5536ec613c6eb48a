//! Plants laundering patterns. Each moves 8,000 to 200,000 euros over half a day to six weeks, and half of them use
//! accounts with an ordinary life.

use super::{Bank, Party, Pattern, REPORTING_THRESHOLD};

struct Plan {
    subject: Party,
    has_past: bool,
    first_day: f64,
    days: f64,
    euros: f64,
}

/// Books a pattern, and returns its description.
type Typology = fn(&mut Bank, &Plan) -> String;

pub fn plant(bank: &mut Bank) {
    let typologies: [Typology; 5] = [structuring, fan_in, fan_out, pass_through, cycle];
    for typology in typologies.into_iter().cycle().take(bank.size.patterns) {
        bank.patterns.push(Pattern {
            description: String::new(),
            members: Vec::new(),
        });
        let (has_past, days) = (bank.random.chance(0.5), bank.random.log_between(0.5, 42.0));
        let plan = Plan {
            subject: member(bank, has_past, 1.0),
            has_past,
            first_day: bank.random.between(0.0, bank.days() - days),
            days,
            euros: bank.random.log_between(8_000.0, 200_000.0),
        };
        let shape = typology(bank, &plan);
        let account = if has_past { "an ordinary" } else { "a new" };
        current(bank).description = format!("{shape} in {days:.1} days, through {account} account");
    }
}

fn current(bank: &mut Bank) -> &mut Pattern {
    bank.patterns.last_mut().expect("a pattern is being planted")
}

fn member(bank: &mut Bank, has_past: bool, share_here: f64) -> Party {
    let party = match has_past && bank.random.chance(share_here) {
        true => bank.random.pick(&bank.residents),
        false => bank.new_party(if has_past { 0.0 } else { share_here }),
    };
    current(bank).members.push(party);
    party
}

impl Plan {
    fn any_day(&self, bank: &mut Bank) -> f64 {
        self.first_day + self.days * bank.random.unit()
    }
}

/// Cash is deposited or withdrawn in amounts that stay under the threshold.
fn structuring(bank: &mut Bank, plan: &Plan) -> String {
    let count = ((plan.euros / REPORTING_THRESHOLD) as usize).max(3);
    let (is_deposit, lowest) = (bank.random.chance(0.7), bank.random.between(0.8, 0.97));
    for _ in 0..count {
        let (day, amount) = (
            plan.any_day(bank),
            REPORTING_THRESHOLD * bank.random.between(lowest, 0.999),
        );
        match is_deposit {
            true => bank.pay(day, Party::Cash, plan.subject, amount),
            false => bank.pay(day, plan.subject, Party::Cash, amount),
        }
    }
    format!("structuring with {count} payments")
}

fn fan_in(bank: &mut Bank, plan: &Plan) -> String {
    let payers = bank.random.count(6, 30);
    // One in five collects at another bank.
    let (collector, share_here) = match bank.random.chance(0.2) {
        true => (member(bank, false, 0.0), 1.0),
        false => (plan.subject, 0.3),
    };
    for _ in 0..payers {
        let (payer, day) = (member(bank, plan.has_past, share_here), plan.any_day(bank));
        let amount = bank.random.around(plan.euros / payers as f64, 0.3);
        bank.pay(day, payer, collector, amount);
    }
    let exit = member(bank, false, 0.0);
    let day = plan.first_day + plan.days + bank.random.between(1.0, 20.0);
    bank.pay(day, collector, exit, plan.euros * 0.9);
    format!("fan-in of {:.0} euros from {payers} payers", plan.euros)
}

fn fan_out(bank: &mut Bank, plan: &Plan) -> String {
    let payees = bank.random.count(6, 30);
    let (source, day) = (
        member(bank, false, 0.0),
        plan.first_day - bank.random.between(1.0, 20.0),
    );
    bank.pay(day, source, plan.subject, plan.euros);
    for _ in 0..payees {
        let (payee, day) = (member(bank, plan.has_past, 0.3), plan.any_day(bank));
        let amount = bank.random.around(plan.euros / payees as f64, 0.3);
        bank.pay(day, plan.subject, payee, amount);
    }
    format!("fan-out of {:.0} euros to {payees} payees", plan.euros)
}

/// A mule forwards each payment within an hour to three days, and keeps up to 8 %.
fn pass_through(bank: &mut Bank, plan: &Plan) -> String {
    let rounds = bank.random.count(3, 10);
    let [sources, exits] = [(); 2].map(|()| [(); 2].map(|()| member(bank, false, 0.0)));
    let (longest_delay, kept) = (bank.random.log_between(0.1, 3.0), bank.random.between(0.0, 0.08));
    for _ in 0..rounds {
        let (day, amount) = (
            plan.any_day(bank),
            bank.random.around(plan.euros / rounds as f64, 0.3),
        );
        let (source, exit) = (bank.random.pick(&sources), bank.random.pick(&exits));
        let delay = bank.random.between(0.04, longest_delay);
        bank.pay(day, source, plan.subject, amount);
        bank.pay(day + delay, plan.subject, exit, amount * (1.0 - kept));
    }
    format!("pass-through of {:.0} euros in {rounds} rounds", plan.euros)
}

/// The money goes round up to four times, and each account keeps up to 4 %. One of them may be at another bank.
fn cycle(bank: &mut Bank, plan: &Plan) -> String {
    let (length, rounds) = (bank.random.count(2, 5), bank.random.count(1, 4));
    let mut ring = vec![plan.subject, member(bank, plan.has_past, 0.6)];
    ring.extend((2..length).map(|_| member(bank, plan.has_past, 1.0)));
    let pause = plan.days / (length * rounds) as f64;
    for round in 0..rounds {
        let mut amount = bank.random.around(plan.euros / rounds as f64, 0.1);
        for hop in 0..length {
            let day = plan.first_day + pause * ((round * length + hop) as f64 + bank.random.unit());
            bank.pay(day, ring[hop], ring[(hop + 1) % length], amount);
            amount *= bank.random.between(0.96, 1.0);
        }
    }
    format!(
        "cycle of {:.0} euros among {length} accounts in {rounds} rounds",
        plan.euros
    )
}
