//! Measures recall and precision on generated series with injected faults: `cargo run --release --package
//! monitor --example recall`. An optional argument sets the number of series per kind of fault.

#[path = "../tests/generated/mod.rs"]
mod generated;

use generated::{FAULTS, Tally, score_series};

fn main() {
    let series_count = std::env::args().nth(1).map_or(100, |text| {
        text.parse().expect("the argument must be a number of series")
    });
    let mut total = Tally::default();
    println!("| injected fault | recall | median time to detect | precision |\n| --- | --- | --- | --- |");
    for (index, fault) in (0..).zip(FAULTS) {
        let tally = score_series(fault, index * series_count..(index + 1) * series_count);
        print_row(&format!("{fault:?}").to_lowercase(), &tally);
        total.add(tally);
    }
    print_row("all", &total);
    println!(
        "\n{} series of two weeks; {:.2} false alarms per series and month; {} of {} on holidays",
        total.series_count,
        total.false_alarms_per_month(),
        total.holiday_false_alarms,
        total.false_alarms
    );
}

fn print_row(name: &str, tally: &Tally) {
    let mut detection_hours = tally.detection_hours.clone();
    detection_hours.sort_unstable_by(f64::total_cmp);
    let median_detection = detection_hours
        .get(detection_hours.len() / 2)
        .map_or("-".to_owned(), |hours| format!("{hours:.2} h"));
    let percent = |share: f64| format!("{:.0} %", share * 100.0);
    println!(
        "| {name} | {} | {median_detection} | {} |",
        percent(tally.recall()),
        percent(tally.precision())
    );
}
