//! The whole-bank test: seeded steps against the real binary with every control on, compared with a model.
//!
//! An even seed runs on one shard, and an odd one on two. `cargo xtask bank` selects the seeds.

mod base_backups;
mod closing;
mod contracts;
mod control_failures;
mod customers;
mod hledger;
mod journal_files;
mod keys;
mod lifetime_caps;
mod order_model;
mod orders;
mod parties;
mod planted;
mod pruning;
mod recovery;
mod renewals;
mod reviews;
mod screening;
mod uploads;
mod views;

use harness::bank::model::{self, Bank};
use harness::bank::{STEPS, Step, money};
use rand::rngs::StdRng;
use rand::seq::IndexedRandom;
use rand::{RngExt, SeedableRng};
use std::panic::{AssertUnwindSafe, catch_unwind};

const STEPS_PER_SEED: usize = 30;
/// The most runs that are spent on shortening a failing list.
const SHRINK_RUNS_MAX: usize = 20;

fn run(shards: usize, steps: &[Step]) -> Bank {
    let mut bank = Bank::start(shards);
    for step in steps {
        bank.random = StdRng::seed_from_u64(step.seed);
        (step.run)(&mut bank);
        bank.mark();
    }
    bank.restore_and_replay();
    bank.check_everything();
    bank
}

fn run_seed(seed: u64) -> Result<(), String> {
    let mut random = StdRng::seed_from_u64(seed);
    let draw = |_| Step {
        seed: random.random(),
        ..*STEPS.choose_weighted(&mut random, |it| it.weight).unwrap()
    };
    let mut steps: Vec<Step> = (0..STEPS_PER_SEED).map(draw).collect();
    let fails =
        |steps: &[Step]| catch_unwind(AssertUnwindSafe(|| run(1 + seed as usize % 2, steps))).is_err();
    if !fails(&steps) {
        return Ok(());
    }
    eprintln!("seed {seed} has failed; looking for a shorter list of steps");
    let (mut size, mut start) = (steps.len() / 2, 0);
    for _ in 0..number_from("BANK_SHRINK_RUNS").unwrap_or(SHRINK_RUNS_MAX as u64) {
        if start >= steps.len() {
            (size, start) = (size.div_ceil(2), 0);
        }
        let shorter = [&steps[..start], &steps[steps.len().min(start + size)..]].concat();
        if fails(&shorter) {
            steps = shorter;
        } else {
            start += size;
        }
    }
    let names: Vec<&str> = steps.iter().map(|it| it.name).collect();
    Err(format!(
        "`cargo xtask bank --first {seed} --seeds 1` fails with {names:?} and a restore"
    ))
}

fn number_from(variable: &str) -> Option<u64> {
    std::env::var(variable).ok().map(|it| it.parse().unwrap())
}

#[test]
#[ignore = "slow: runs the binary"]
fn seeds_agree_with_the_model() {
    const THREADS: usize = 4;
    let first = number_from("BANK_FIRST_SEED").unwrap_or(0);
    let seeds = std::sync::Mutex::new(first..first + number_from("BANK_SEEDS").unwrap_or(2));
    let work = || {
        std::iter::from_fn(|| seeds.lock().unwrap().next())
            .try_for_each(|seed| run_seed(seed).map(|()| println!("seed {seed} passed")))
    };
    let results = std::thread::scope(|scope| {
        [(); THREADS]
            .map(|()| scope.spawn(work))
            .map(|it| it.join().unwrap())
    });
    let failures: Vec<String> = results.into_iter().filter_map(Result::err).collect();
    assert!(failures.is_empty(), "{}", failures.join("\n"));
}
