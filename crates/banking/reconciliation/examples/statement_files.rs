//! Reads every statement file of a data set, and compares the counts with the set's `index.csv`.
//!
//! Usage: `cargo run --release -p reconciliation --example statement_files -- DATA_DIR`

use reconciliation::{ReadLimits, read_statements_from, summarize};
use serde::Deserialize;
use std::error::Error;
use std::path::{Path, PathBuf};
use std::process::ExitCode;

#[derive(Deserialize)]
struct IndexRow {
    file: PathBuf,
    statements: usize,
    entries: usize,
    statements_that_add_up: usize,
}

fn main() -> ExitCode {
    let Some(directory) = std::env::args_os().nth(1) else {
        eprintln!("usage: measure DATA_DIR, where the directory contains index.csv");
        return ExitCode::from(2);
    };
    match measure(Path::new(&directory)) {
        Ok(true) => ExitCode::SUCCESS,
        Ok(false) => ExitCode::FAILURE,
        Err(error) => {
            eprintln!("cannot read index.csv in {}: {error}", directory.display());
            ExitCode::from(2)
        }
    }
}

/// Returns whether every file agrees with the index.
fn measure(directory: &Path) -> Result<bool, csv::Error> {
    let (mut files, mut agreeing, mut totals) = (0, 0, [0; 3]);
    println!("Counts are [statements, entries, statements that add up].");
    for row in csv::Reader::from_path(directory.join("index.csv"))?.deserialize() {
        let row: IndexRow = row?;
        let expected = [row.statements, row.entries, row.statements_that_add_up];
        let name = row.file.display();
        files += 1;
        match count(&directory.join(&row.file)) {
            Ok(found) => {
                totals = std::array::from_fn(|index| totals[index] + found[index]);
                if found == expected {
                    agreeing += 1;
                    println!("ok       {name}: {found:?}");
                } else {
                    println!("differs  {name}: {found:?}, but the index has {expected:?}");
                }
            }
            Err(error) => println!("failed   {name}: {error}"),
        }
    }
    println!("{agreeing} of {files} files agree with the index. Total read: {totals:?}.");
    Ok(files > 0 && agreeing == files)
}

fn count(path: &Path) -> Result<[usize; 3], Box<dyn Error>> {
    let report =
        summarize(&read_statements_from(std::fs::File::open(path)?, ReadLimits::STREAMED, None)?.statements);
    Ok([
        report.statements.len(),
        report.entries,
        report.statements_that_add_up,
    ])
}
