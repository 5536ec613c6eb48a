//! A regression test for the recall and precision of `anomaly::evaluate` on generated series. `cargo run
//! --release --package monitor --example recall` runs more of them.

#[allow(dead_code, reason = "the example uses all of it")]
mod generated;

use generated::{Fault, Tally, score_series};

#[test]
#[ignore = "slow: fits many weeks of data"]
fn silence_and_spikes_are_detected_with_few_false_alarms() {
    let mut total = Tally::default();
    total.add(score_series(Fault::Spike, 12..14));
    total.add(score_series(Fault::Silence, 48..50));
    eprintln!("{total:?}");
    assert!(total.recall() >= 0.75, "{total:?}");
    assert!(total.precision() >= 0.75, "{total:?}");
}
