//! A deterministic simulation of several shards. The real ledger and the real protocol run on one thread, inside
//! models of the journal, the network, the controls and the clients.

pub mod canary;
pub mod checks;
pub mod controls;
pub mod faults;
pub mod fixtures;
pub mod node;
pub mod workload;
pub mod world;

use std::ops::Range;

pub const MILLISECOND_NS: u64 = 1_000_000;
pub const SECOND_NS: u64 = 1_000 * MILLISECOND_NS;

/// `Err` describes a violated invariant.
pub type Checked<T = ()> = Result<T, String>;

macro_rules! ensure {
    ($condition:expr, $($message:tt)+) => {
        let holds: bool = $condition;
        if !holds {
            return Err(format!($($message)+));
        }
    };
}
pub(crate) use ensure;

/// The seeds of a randomized test. `SHARDS_FIRST_SEED` and `SHARDS_SEEDS` override the start and the count.
pub fn seeds(default_count: u64) -> Range<u64> {
    let number = |name: &str| {
        let value = std::env::var(name).ok()?;
        Some(
            value
                .parse()
                .unwrap_or_else(|_| panic!("{name} must be a number")),
        )
    };
    let first = number("SHARDS_FIRST_SEED").unwrap_or(0);
    first..first + number("SHARDS_SEEDS").unwrap_or(default_count)
}

/// Fails the test with the settings that repeat the seed.
pub fn expect_seed<T>(seed: u64, result: Checked<T>) -> T {
    result.unwrap_or_else(|violation| {
        panic!("{violation}\nrepeat with SHARDS_FIRST_SEED={seed} SHARDS_SEEDS=1")
    })
}
