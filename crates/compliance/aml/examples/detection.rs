//! Measures the default rules against the labelled AMLSim sample.
//!
//! Usage: `cargo run --release -p aml --example detection -- DATA_DIR`. The directory holds
//! `transactions.csv.gz` and `open/labels.csv.gz`, whose first columns are the account and 1 if it launders.

use aml::{CsvOptions, Report, Rules, backtest_csv};
use flate2::read::MultiGzDecoder;
use std::collections::BTreeMap;
use std::error::Error;
use std::fs::File;
use std::path::{Path, PathBuf};

/// Whether each labelled account launders money.
type Labels = BTreeMap<String, bool>;

fn main() -> Result<(), Box<dyn Error>> {
    let directory = PathBuf::from(std::env::args_os().nth(1).ok_or("usage: detection DATA_DIR")?);
    let report = backtest_csv(
        open(&directory.join("transactions.csv.gz"))?,
        &Rules::default(),
        &CsvOptions::default(),
    )?;
    println!("{:?}", report.counters);

    let labels = read_labels(&directory.join("open/labels.csv.gz"))?;
    print_table(&report, &labels);
    Ok(())
}

fn open(path: &Path) -> Result<File, String> {
    File::open(path).map_err(|error| format!("cannot open {}: {error}", path.display()))
}

fn read_labels(path: &Path) -> Result<Labels, Box<dyn Error>> {
    let mut labels = Labels::new();
    for record in csv::Reader::from_reader(MultiGzDecoder::new(open(path)?)).records() {
        let record = record?;
        let label = record.get(1).ok_or("the labels need two columns")?;
        labels.insert(record[0].to_owned(), label == "1");
    }
    Ok(labels)
}

fn print_table(report: &Report, labels: &Labels) {
    let laundering = labels.values().filter(|&&label| label).count();
    println!(
        "\n{} accounts, of which {laundering} launder money\n",
        labels.len()
    );
    println!("| Rule | Flagged | Precision | Recall | F1 |\n| --- | --- | --- | --- | --- |");
    let rules = report.rules.iter().filter(|rule| rule.enabled);
    let rows = rules.map(|rule| (rule.rule.name(), &rule.flagged_accounts));
    for (name, accounts) in rows.chain([("together", &report.flagged_accounts)]) {
        let flagged = accounts.iter().filter_map(|account| labels.get(account));
        let correct = flagged.clone().filter(|&&label| label).count() as f64;
        let flagged = flagged.count();
        let share_of = |total: usize| correct / total.max(1) as f64;
        println!(
            "| {name} | {flagged} | {:.3} | {:.3} | {:.3} |",
            share_of(flagged),
            share_of(laundering),
            2.0 * share_of(flagged + laundering),
        );
    }
}
