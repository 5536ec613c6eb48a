//! Measures the default rules on a simulated year of a retail bank with 5,000 customers and 100 laundering patterns.
//!
//! Usage: `cargo run --release -p aml --example retail_bank -- SEED`. All of the data is synthetic.

mod simulation;

use simulation::{Bank, Outcome, Size};
use std::error::Error;
use std::time::Instant;

const SIZE: Size = Size {
    customers: 5_000,
    months: 12,
    patterns: 100,
};

fn main() -> Result<(), Box<dyn Error>> {
    let seed = std::env::args().nth(1).ok_or("usage: retail_bank SEED")?;
    let bank = Bank::simulate(seed.parse()?, SIZE);
    let started_at = Instant::now();
    let cases = bank.monitor(None);
    let rate = bank.transfers.len() as f64 / started_at.elapsed().as_secs_f64();
    println!("{} payments, {rate:.0} a second", bank.transfers.len());

    let outcome = Outcome::of(&bank, &cases);
    let by_month = &outcome.ordinary_by_month;
    let percent = |count: usize| 100.0 * count as f64 / SIZE.customers as f64;
    println!("Ordinary customers with a case, by month: {by_month:?}");
    println!(
        "Mean {:.3} %, worst month {:.3} %",
        percent(by_month.iter().sum()) / by_month.len() as f64,
        percent(by_month.iter().copied().max().unwrap_or(0)),
    );
    println!("Their cases: {:?}", outcome.ordinary_by_rule);
    println!("Patterns found: {} of {}", outcome.found.len(), SIZE.patterns);
    for (index, pattern) in bank.patterns.iter().enumerate() {
        if !outcome.found.contains(&index) {
            println!("Missed: {}", pattern.description);
        }
    }

    let restarted = bank.monitor(Some(250));
    let new = restarted.iter().filter(|it| !cases.contains(it)).count();
    let lost = cases.iter().filter(|it| !restarted.contains(it)).count();
    println!(
        "A restart on day 250 adds {new} cases to these {}, and loses {lost}",
        cases.len()
    );
    Ok(())
}
