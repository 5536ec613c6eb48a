//! A seeded simulation of a retail bank in euros. It knows nothing of the rules, except the reporting threshold.

mod laundering;
mod life;
mod monitoring;

pub use monitoring::Outcome;

const DAY_S: f64 = 86_400.0;
const MONTH_DAYS: f64 = 365.0 / 12.0;
const REPORTING_THRESHOLD: f64 = 10_000.0;

#[derive(Clone, Copy)]
pub struct Size {
    pub customers: usize,
    pub months: usize,
    pub patterns: usize,
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Party {
    Cash,
    /// A customer's current account.
    Customer(usize),
    /// That customer's savings account at this bank.
    Savings(usize),
    /// That customer's account at another bank.
    OwnElsewhere(usize),
    Outside(usize),
}

pub struct Transfer {
    time_s: u64,
    payer: Party,
    payee: Party,
    cents: u64,
    /// The index of the planted pattern to which it belongs.
    pattern: Option<usize>,
}

pub struct Pattern {
    pub description: String,
    members: Vec<Party>,
}

pub struct Bank {
    size: Size,
    random: Random,
    /// The number of parties so far, here and at other banks.
    parties: usize,
    /// The private customers who are here from the first day.
    residents: Vec<Party>,
    /// In time order.
    pub transfers: Vec<Transfer>,
    pub patterns: Vec<Pattern>,
}

impl Bank {
    pub fn simulate(seed: u64, size: Size) -> Self {
        let mut bank = Self {
            size,
            random: Random(seed),
            parties: 0,
            residents: Vec::new(),
            transfers: Vec::new(),
            patterns: Vec::new(),
        };
        life::simulate(&mut bank);
        laundering::plant(&mut bank);
        bank.transfers.sort_by_key(|it| it.time_s);
        bank
    }

    fn days(&self) -> f64 {
        self.size.months as f64 * MONTH_DAYS
    }

    /// Returns a new party, which is a customer with the given probability.
    fn new_party(&mut self, share_here: f64) -> Party {
        self.parties += 1;
        match self.random.chance(share_here) {
            true => Party::Customer(self.parties),
            false => Party::Outside(self.parties),
        }
    }

    /// Books a payment, if this bank sees it.
    fn pay(&mut self, day: f64, payer: Party, payee: Party, euros: f64) {
        let is_here = |party| matches!(party, Party::Customer(_) | Party::Savings(_));
        if (0.0..self.days()).contains(&day) && payer != payee && (is_here(payer) || is_here(payee)) {
            self.transfers.push(Transfer {
                time_s: (day * DAY_S) as u64,
                payer,
                payee,
                cents: (euros * 100.0) as u64,
                pattern: self.patterns.len().checked_sub(1),
            });
        }
    }
}

/// SplitMix64, so that a seed gives the same bank in every build.
struct Random(u64);

impl Random {
    fn unit(&mut self) -> f64 {
        self.0 = self.0.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let mixed = (self.0 ^ (self.0 >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        let mixed = (mixed ^ (mixed >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        ((mixed ^ (mixed >> 31)) >> 11) as f64 / (1_u64 << 53) as f64
    }

    fn chance(&mut self, probability: f64) -> bool {
        self.unit() < probability
    }

    fn between(&mut self, low: f64, high: f64) -> f64 {
        low + (high - low) * self.unit()
    }

    /// Each order of magnitude is equally likely.
    fn log_between(&mut self, low: f64, high: f64) -> f64 {
        self.between(low.ln(), high.ln()).exp()
    }

    /// A log-normal value. `sigma` is the standard deviation of its logarithm.
    fn around(&mut self, median: f64, sigma: f64) -> f64 {
        let radius = (-2.0 * (1.0 - self.unit()).ln()).sqrt();
        median * (sigma * radius * (std::f64::consts::TAU * self.unit()).cos()).exp()
    }

    fn count(&mut self, low: usize, high: usize) -> usize {
        low + (self.unit() * (high - low + 1) as f64) as usize
    }

    fn pick<T: Copy>(&mut self, items: &[T]) -> T {
        items[self.count(0, items.len() - 1)]
    }

    /// Prefers the first items.
    fn pick_popular<T: Copy>(&mut self, items: &[T]) -> T {
        items[(self.unit().powi(3) * items.len() as f64) as usize]
    }

    /// The days of independent events that happen `per_year` times a year on average.
    fn days(&mut self, per_year: f64, from: f64, until: f64) -> Vec<f64> {
        let gaps = std::iter::repeat_with(|| -(1.0 - self.unit()).ln() * 365.0 / per_year);
        let days = gaps.scan(from, |day, gap| {
            *day += gap;
            Some(*day)
        });
        days.take_while(|&day| day < until).collect()
    }
}
