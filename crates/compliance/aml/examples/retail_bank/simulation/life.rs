//! Ordinary life: work, bills, shopping, saving, friends and occasional large events.

use super::{Bank, MONTH_DAYS, Party};
use std::collections::BTreeMap;

#[derive(Clone, Copy)]
struct Employer {
    party: Party,
    payday: f64,
    first_day: f64,
}

/// The businesses. Most of them bank elsewhere.
struct Town {
    employers: Vec<Employer>,
    landlords: Vec<Party>,
    utilities: Vec<Party>,
    shops: Vec<Party>,
    /// Travel agents, car dealers and furniture shops.
    dealers: Vec<Party>,
}

struct Person {
    account: Party,
    first_day: f64,
    salary: f64,
    payday: f64,
    savings: Party,
    friends: Vec<Party>,
}

pub fn simulate(bank: &mut Bank) {
    let town = Town::new(bank);
    let is_here = |party: &Party| matches!(party, Party::Customer(_));
    let businesses = town.employers.iter().map(|it| it.party);
    let businesses = businesses.chain(town.sellers()).filter(is_here).count();
    let people = bank.size.customers - businesses;
    let accounts: Vec<Party> = (0..people).map(|_| bank.new_party(1.0)).collect();
    // A tenth of the customers join during the year.
    bank.residents = accounts[..people * 9 / 10].to_vec();
    for (index, &account) in accounts.iter().enumerate() {
        let first_day = match index < bank.residents.len() {
            true => 0.0,
            false => bank.random.between(0.0, bank.days()),
        };
        let mut person = Person::new(bank, account, first_day);
        person.work(bank, &town);
        person.pay_bills(bank, &town);
        person.shop(bank, &town);
        person.save(bank);
        person.meet_friends(bank);
        person.have_large_events(bank, &town);
    }
    settle_businesses(bank, &town);
}

impl Town {
    fn new(bank: &mut Bank) -> Self {
        let mut parties = |customers_for_each: usize, share_here: f64| -> Vec<Party> {
            let count = bank.size.customers.div_ceil(customers_for_each).max(3);
            (0..count).map(|_| bank.new_party(share_here)).collect()
        };
        let (employers, landlords) = (parties(12, 0.15), parties(10, 0.15));
        let (utilities, shops, dealers) = (parties(300, 0.15), parties(4, 0.05), parties(100, 0.1));
        let employers = employers.into_iter().map(|party| Employer {
            party,
            payday: bank.random.pick(&[0.4, 14.4, 24.4, 27.4]),
            first_day: match bank.random.chance(0.1) {
                true => bank.random.between(0.0, bank.days()),
                false => 0.0,
            },
        });
        Self {
            employers: employers.collect(),
            landlords,
            utilities,
            shops,
            dealers,
        }
    }

    fn sellers(&self) -> impl Iterator<Item = Party> {
        [&self.landlords, &self.utilities, &self.shops, &self.dealers]
            .into_iter()
            .flatten()
            .copied()
    }
}

impl Person {
    fn new(bank: &mut Bank, account: Party, first_day: f64) -> Self {
        let friends = (0..bank.random.count(2, 10)).map(|_| match bank.random.chance(0.4) {
            true => bank.random.pick(&bank.residents),
            false => bank.new_party(0.0),
        });
        let friends = friends.collect();
        let savings = match account {
            Party::Customer(id) if bank.random.chance(0.5) => Party::Savings(id),
            Party::Customer(id) => Party::OwnElsewhere(id),
            other => other,
        };
        Self {
            account,
            first_day,
            salary: bank.random.around(2_500.0, 0.45),
            payday: 0.0,
            savings,
            friends,
        }
    }

    fn monthly(&self, bank: &Bank, day_of_month: f64) -> Vec<f64> {
        let days = (0..bank.size.months).map(|month| (month as f64 * MONTH_DAYS).floor() + day_of_month);
        days.filter(|&day| day >= self.first_day).collect()
    }

    fn sometimes(&self, bank: &mut Bank, per_year: f64) -> Vec<f64> {
        bank.random.days(per_year, self.first_day, bank.days())
    }

    /// One in eight changes jobs in a year. Three in ten get a bonus, and pass most of it to their savings.
    fn work(&mut self, bank: &mut Bank, town: &Town) {
        let jobs = [(); 2].map(|()| bank.random.pick_popular(&town.employers));
        let change_day = bank.random.between(0.0, 8.0 * 365.0).max(jobs[1].first_day);
        let bonus_month = bank.random.chance(0.3).then(|| bank.random.pick(&[2, 5, 10]));
        self.payday = jobs[0].payday;
        for (job, period) in [
            (jobs[0], jobs[0].first_day..change_day),
            (jobs[1], change_day..f64::MAX),
        ] {
            for day in self.monthly(bank, job.payday) {
                if !period.contains(&day) {
                    continue;
                }
                let salary = bank.random.around(self.salary, 0.04);
                bank.pay(day, job.party, self.account, salary);
                if bonus_month == Some((day / MONTH_DAYS) as usize) {
                    let bonus = self.salary * bank.random.between(0.5, 3.0);
                    bank.pay(day + 0.01, job.party, self.account, bonus);
                    let (delay, share) = (bank.random.between(0.1, 3.0), bank.random.between(0.8, 1.0));
                    bank.pay(day + delay, self.account, self.savings, bonus * share);
                }
            }
        }
    }

    fn pay_bills(&self, bank: &mut Bank, town: &Town) {
        if bank.random.chance(0.6) {
            let landlord = bank.random.pick_popular(&town.landlords);
            let rent = self.salary * bank.random.between(0.25, 0.4);
            let due = bank.random.between(0.5, 3.0);
            for day in self.monthly(bank, due) {
                bank.pay(day, self.account, landlord, rent);
            }
        }
        for _ in 0..bank.random.count(2, 5) {
            let (utility, usual) = (bank.random.pick(&town.utilities), bank.random.around(65.0, 0.6));
            let due = bank.random.between(0.0, 28.0);
            for day in self.monthly(bank, due) {
                let bill = bank.random.around(usual, 0.15);
                bank.pay(day, self.account, utility, bill);
            }
        }
    }

    fn shop(&self, bank: &mut Bank, town: &Town) {
        let favourites = [(); 6].map(|()| bank.random.pick_popular(&town.shops));
        let per_year = bank.random.between(80.0, 320.0);
        for day in self.sometimes(bank, per_year) {
            let shop = match bank.random.chance(0.7) {
                true => bank.random.pick(&favourites),
                false => bank.random.pick_popular(&town.shops),
            };
            let price = bank.random.around(self.salary / 90.0, 1.0);
            bank.pay(day, self.account, shop, price);
        }
        for day in self.sometimes(bank, 12.0) {
            let cash = bank.random.pick(&[50.0, 100.0, 200.0, 400.0]);
            bank.pay(day, self.account, Party::Cash, cash);
        }
    }

    fn save(&self, bank: &mut Bank) {
        if bank.random.chance(0.6) {
            let amount = self.salary * bank.random.between(0.05, 0.3);
            for day in self.monthly(bank, self.payday + 0.5) {
                bank.pay(day, self.account, self.savings, amount);
            }
            for day in self.sometimes(bank, 2.0) {
                let back = amount * bank.random.log_between(0.5, 6.0);
                bank.pay(day, self.savings, self.account, back);
            }
        }
        // Money is parked for some weeks.
        for day in self.sometimes(bank, 0.1) {
            let (amount, stay) = (
                bank.random.log_between(1_000.0, 20_000.0),
                bank.random.between(7.0, 120.0),
            );
            bank.pay(day, self.account, self.savings, amount);
            bank.pay(day + stay, self.savings, self.account, amount);
        }
    }

    /// Friends split bills, and lend each other money.
    fn meet_friends(&self, bank: &mut Bank) {
        for day in self.sometimes(bank, 18.0) {
            let (friend, amount) = (bank.random.pick(&self.friends), bank.random.around(25.0, 0.8));
            match bank.random.chance(0.5) {
                true => bank.pay(day, self.account, friend, amount),
                false => bank.pay(day, friend, self.account, amount),
            }
        }
        for day in self.sometimes(bank, 0.6) {
            let (friend, loan) = (bank.random.pick(&self.friends), bank.random.around(150.0, 1.2));
            let term = bank.random.log_between(1.0, 120.0);
            bank.pay(day, self.account, friend, loan);
            bank.pay(day + term, friend, self.account, loan);
        }
    }

    fn have_large_events(&self, bank: &mut Bank, town: &Town) {
        // The person books a shared holiday, collects the shares, and spends in new places.
        for day in self.sometimes(bank, 0.15) {
            let share = bank.random.around(500.0, 0.5);
            let party = bank.random.count(2, self.friends.len());
            for &friend in &self.friends[..party] {
                let paid_on = day + bank.random.between(-3.0, 7.0);
                bank.pay(paid_on, friend, self.account, share);
            }
            let agent = bank.random.pick(&town.dealers);
            bank.pay(day, self.account, agent, share * (party + 1) as f64);
            for _ in 0..bank.random.count(5, 20) {
                let (place, price) = (bank.new_party(0.0), bank.random.around(45.0, 0.9));
                let paid_on = day + bank.random.between(30.0, 42.0);
                bank.pay(paid_on, self.account, place, price);
            }
        }
        // A car is paid from savings, and perhaps from the sale of the old one.
        for day in self.sometimes(bank, 0.08) {
            let (dealer, price) = (bank.random.pick(&town.dealers), bank.random.around(12_000.0, 0.6));
            let sale = if bank.random.chance(0.4) { price * 0.3 } else { 0.0 };
            if sale > 0.0 {
                let (buyer, sold_on) = (bank.new_party(0.0), day - bank.random.between(0.2, 10.0));
                bank.pay(sold_on, buyer, self.account, sale);
            }
            bank.pay(day - 0.5, self.savings, self.account, price - sale);
            bank.pay(day, self.account, dealer, price);
        }
        for day in self.sometimes(bank, 1.0) {
            let (dealer, price) = (bank.random.pick(&town.dealers), bank.random.around(600.0, 0.7));
            bank.pay(day, self.account, dealer, price);
        }
        // Guests send gifts for a wedding or a birthday.
        for day in self.sometimes(bank, 0.02) {
            for _ in 0..bank.random.count(10, 40) {
                let (guest, gift) = (bank.new_party(0.0), bank.random.around(60.0, 0.7));
                let paid_on = day + bank.random.between(0.0, 14.0);
                bank.pay(paid_on, guest, self.account, gift);
            }
        }
    }
}

/// Each month, a business of this bank earns what its payroll costs, or spends most of what it took.
fn settle_businesses(bank: &mut Bank, town: &Town) {
    let businesses = town.employers.iter().map(|it| it.party).chain(town.sellers());
    let businesses = businesses.filter(|it| matches!(it, Party::Customer(_)));
    let mut surpluses: BTreeMap<Party, Vec<f64>> =
        businesses.map(|it| (it, vec![0.0; bank.size.months])).collect();
    for transfer in &bank.transfers {
        let month = (transfer.time_s as f64 / super::DAY_S / MONTH_DAYS) as usize;
        for (party, sign) in [(transfer.payer, -1.0), (transfer.payee, 1.0)] {
            if let Some(months) = surpluses.get_mut(&party) {
                months[month] += sign * transfer.cents as f64 / 100.0;
            }
        }
    }
    for (business, months) in surpluses {
        let partners = [(); 8].map(|()| bank.new_party(0.0));
        for (month, surplus) in months.into_iter().enumerate().filter(|(_, it)| *it != 0.0) {
            let invoices = bank.random.count(2, 8);
            for _ in 0..invoices {
                let day = (month as f64 + bank.random.unit()) * MONTH_DAYS;
                let amount = bank.random.around(surplus.abs() / invoices as f64, 0.3);
                let partner = bank.random.pick(&partners);
                match surplus > 0.0 {
                    true => bank.pay(day, business, partner, amount * 0.9),
                    false => bank.pay(day, partner, business, amount),
                }
            }
        }
    }
}
