//! Measures the detector: false positives by kind of text, recall by scheme, and speed.
//!
//! `cargo run --release -p card-numbers --example false_positives -- [DIRECTORY]`
//!
//! Every line of the camt.053 and MT940 files under the directory is scanned too. They may be gzipped.

#[path = "../tests/generate.rs"]
mod generate;

use card_numbers::{contains, contains_in_json, redact};
use generate::{AMBIGUOUS, DISTINGUISHABLE, FORMS, Random, SCHEMES};
use std::hint::black_box;
use std::io::{self, Read};
use std::path::Path;
use std::time::Instant;

const SAMPLES: usize = 1_000_000;
const CARDS: usize = 10_000;

#[rustfmt::skip]
const DOCUMENTS: &[(&str, &str)] = &[
    ("words", r#"{"description":"Monthly rent for the flat in Abay Avenue","channel":"mobile","category":"housing"}"#),
    ("short numbers", r#"{"order":"ORD-2026-001234","at":"2026-12-28T10:15:00Z","amount":"125.50","customer":48213,"n":12}"#),
    ("Cyrillic", r#"{"description":"Оплата аренды за декабрь 2026","order":"ORD-2026-001234","n":12}"#),
    ("escapes", r#"{"description":"Miete f\u00fcr M\u00e4rz, 950 \u20ac","order":"ORD-2026-001234","channel":"web"}"#),
    ("escaped Cyrillic", r#"{"description":"\u041e\u043f\u043b\u0430\u0442\u0430 \u0437\u0430 2026","order":"ORD-2026-001234"}"#),
    ("IBAN and UUID", r#"{"iban":"DE89370400440532013000","request":"123e4567-e89b-42d3-a456-426614174000","channel":"web"}"#),
];

fn main() -> io::Result<()> {
    let mut random = Random(1);
    println!("False positives in {SAMPLES} generated values of each kind");
    for (kind, generate) in DISTINGUISHABLE.iter().chain(AMBIGUOUS) {
        let flagged = (0..SAMPLES).filter(|_| contains(&generate(&mut random))).count();
        println!(
            "  {kind:<40}{flagged:>8}{:>9.3}%",
            100.0 * flagged as f64 / SAMPLES as f64
        );
    }
    println!(
        "Recall on {CARDS} generated numbers of each scheme, in {} forms",
        FORMS.len()
    );
    for scheme in SCHEMES {
        let cards = (0..CARDS).map(|_| random.card(*scheme));
        let found: usize = cards
            .map(|card| FORMS.iter().filter(|form| contains(&form(&card))).count())
            .sum();
        println!("  {:<40}{found:>8} of {}", scheme.0, CARDS * FORMS.len());
    }
    println!("Time per JSON document, best of 200 rounds");
    for (kind, json) in DOCUMENTS {
        let rounds = (0..200).map(|_| {
            let started = Instant::now();
            (0..1_000).for_each(|_| assert!(!contains_in_json(black_box(json.as_bytes()))));
            started.elapsed().as_nanos() / 1_000
        });
        println!(
            "  {kind:<40}{:>8} ns for {} bytes",
            rounds.min().unwrap_or(0),
            json.len()
        );
    }
    if let Some(directory) = std::env::args_os().nth(1) {
        println!("Statements");
        let mut totals = Totals::default();
        scan_directory(Path::new(&directory), &mut totals)?;
        println!("  {totals:?}");
    }
    Ok(())
}

#[derive(Debug, Default)]
struct Totals {
    files: usize,
    lines: usize,
    lines_with_13_digits_in_a_row: usize,
    flagged_lines: usize,
}

fn scan_directory(directory: &Path, totals: &mut Totals) -> io::Result<()> {
    for entry in std::fs::read_dir(directory)? {
        let path = entry?.path();
        if path.is_dir() {
            scan_directory(&path, totals)?;
            continue;
        }
        let mut bytes = std::fs::read(&path)?;
        if path.extension().is_some_and(|extension| extension == "gz") {
            let compressed = std::mem::take(&mut bytes);
            flate2::read::GzDecoder::new(&compressed[..]).read_to_end(&mut bytes)?;
        }
        let text = String::from_utf8_lossy(&bytes);
        if !text.contains("BkToCstmrStmt") && !text.contains("\n:61:") {
            continue;
        }
        totals.files += 1;
        for line in text.lines() {
            let mut runs = line.split(|character: char| !character.is_ascii_digit());
            totals.lines += 1;
            totals.lines_with_13_digits_in_a_row += usize::from(runs.any(|run| run.len() >= 13));
            if contains(line) {
                totals.flagged_lines += 1;
                println!("  {}: {}", path.display(), redact(line.trim()));
            }
        }
    }
    Ok(())
}
