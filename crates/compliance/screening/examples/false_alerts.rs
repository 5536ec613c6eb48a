//! Counts the ordinary payments that screening stops: `false_alerts LISTS_DIR PAYMENTS_CSV [--hits]`.
//!
//! `testing/tooling/python/ordinary_payments.py` writes the payments. `--hits` prints each text that is a hit, for tuning.

use screening::{DEFAULT_THRESHOLD, EntryKind, Index, Lookup, Searcher, TextKind, read_columns, read_list};
use std::collections::{BTreeMap, BTreeSet};
use std::error::Error;
use std::sync::Arc;

const LISTS: [&[&str]; 5] = [
    &[
        "ofac-2021/sdn.csv.gz",
        "ofac-2021/alt.csv.gz",
        "ofac-2021/add.csv.gz",
        "ofac-2021/sdn_comments.csv.gz",
    ],
    &["ofac-consolidated-2020-03-17.xml.gz"],
    &["un-consolidated-2026-02-27.xml.gz"],
    &["uk-conlist-2020-04-27.csv.gz"],
    &["eu-fsf-2020-04-15-excerpt.xml.gz"],
];

#[rustfmt::skip]
const COLUMNS: [&str; 10] = [
    "tradition", "name", "street", "town", "remittance", "description", "reference", "bank", "bank_street", "bank_town",
];

fn index(directory: &str) -> Result<Arc<Index>, Box<dyn Error>> {
    let mut lists = Vec::new();
    for names in LISTS {
        let files = names
            .iter()
            .map(|name| std::fs::read(format!("{directory}/{name}")))
            .collect::<Result<Vec<_>, _>>()?;
        lists.push(Arc::new(read_list(&Vec::from_iter(
            files.iter().map(Vec::as_slice),
        ))?));
    }
    Ok(Arc::new(Index::new(lists)))
}

/// Prints what the closer match for banks costs: how many listed banks are found as a party's name, and as a bank's.
fn print_listed_banks(index: &Index, searcher: &Searcher) {
    let entries = index.lists().iter().flat_map(|list| &list.entries);
    let names = entries
        .filter(|it| it.kind == EntryKind::Entity)
        .filter_map(|it| Some(it.names.first()?.text.as_str()));
    let banks = BTreeSet::from_iter(names.filter(|it| it.to_lowercase().contains("bank")));
    for ending in ["", " Ltd", " Head Office", " Dubai Branch", ", London"] {
        let [as_party, as_bank] = [TextKind::Name, TextKind::Bank].map(|kind| {
            let search = |name: &&str| searcher.search(kind, &format!("{name}{ending}"), &|| false);
            banks
                .iter()
                .filter_map(search)
                .filter(|hits| !hits.is_empty())
                .count()
        });
        println!(
            "listed banks + {ending:?}: {as_bank} of {} ({as_party} as a party)",
            banks.len()
        );
    }
}

/// The texts of a payment as a node screens them. The lines of an address are also searched together.
fn texts(row: &[String; 10]) -> Vec<(&'static str, TextKind, String)> {
    let mut texts = vec![("name", TextKind::Name, row[1].clone())];
    for column in [4, 5, 6] {
        texts.push((COLUMNS[column], TextKind::FreeText, row[column].clone()));
    }
    texts.push(("bank", TextKind::Bank, row[7].clone()));
    for (field, lines) in [("address", &row[2..4]), ("bank address", &row[8..10])] {
        for text in lines.iter().cloned().chain([lines.join(" ")]) {
            texts.push((field, TextKind::Address, text));
        }
    }
    texts
}

fn main() -> Result<(), Box<dyn Error>> {
    let arguments: Vec<String> = std::env::args().collect();
    let [_, directory, payments, flags @ ..] = &arguments[..] else {
        return Err("usage: false_alerts LISTS_DIR PAYMENTS_CSV [--hits]".into());
    };
    let index = index(directory)?;
    let lookup = Arc::new(Lookup::new(&index));
    let searcher = Searcher::new(index.clone(), lookup, DEFAULT_THRESHOLD, [0; 16], 64 << 20);
    print_listed_banks(&index, &searcher);
    let rows = read_columns(&std::fs::read(payments)?, COLUMNS)?;
    let mut counts = BTreeMap::<String, usize>::new();
    for row in &rows {
        let mut causes = BTreeSet::new();
        for (field, kind, text) in texts(row) {
            let hits = searcher.search(kind, &text, &|| false).unwrap_or_default();
            let Some(best) = hits.first() else { continue };
            if flags == ["--hits"] {
                let kind = best.kind.name();
                println!("  {field} {kind} {}: {text} | {}", best.score, best.listed_name);
            }
            causes.insert("anything".to_owned());
            let is_person = row[0] != "Companies";
            let is_namesake = hits
                .iter()
                .any(|it| (it.kind == EntryKind::Individual) == is_person);
            causes.extend(match field {
                "name" if !is_namesake => ["name".to_owned(), "name, as another kind of party".to_owned()],
                "name" => ["name".to_owned(), format!("name, {}", row[0])],
                _ => ["another field".to_owned(), format!("another field, {field}")],
            });
        }
        for cause in causes {
            *counts.entry(cause).or_default() += 1;
        }
    }
    for (cause, count) in counts {
        let percent = 100.0 * count as f64 / rows.len() as f64;
        println!("stopped by {cause}: {count} of {} ({percent:.2} %)", rows.len());
    }
    Ok(())
}
