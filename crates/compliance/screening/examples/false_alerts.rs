//! Counts the ordinary payments that screening stops: `false_alerts LISTS_DIR PAYMENTS_CSV [--tuning]`.
//!
//! `testing/tooling/python/ordinary_payments.py` writes the payments. The odd rows are held out; `--tuning` uses the even ones.

use screening::{DEFAULT_THRESHOLD, Index, Lookup, TextKind, read_columns, read_list};
use std::collections::BTreeMap;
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

fn main() -> Result<(), Box<dyn Error>> {
    let arguments: Vec<String> = std::env::args().collect();
    let [_, directory, payments, flags @ ..] = &arguments[..] else {
        return Err("usage: false_alerts LISTS_DIR PAYMENTS_CSV [--tuning]".into());
    };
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
    let index = Index::new(lists);
    let lookup = Lookup::new(&index);
    let rows = read_columns(
        &std::fs::read(payments)?,
        ["tradition", "name", "street", "town", "remittance"],
    )?;
    let mut outcomes = BTreeMap::<&str, Vec<bool>>::new();
    for [tradition, name, street, town, remittance] in
        rows.iter().skip(usize::from(flags != ["--tuning"])).step_by(2)
    {
        let address = format!("{street} {town}");
        let texts = [
            ("remittance", TextKind::Name, remittance),
            ("address", TextKind::Address, street),
            ("address", TextKind::Address, town),
            ("address", TextKind::Address, &address),
            ("name", TextKind::Name, name),
        ];
        let first = texts.into_iter().find_map(|(field, kind, text)| {
            let hit = lookup
                .search(&index, kind, text, DEFAULT_THRESHOLD)
                .into_iter()
                .next()?;
            Some(format!(
                "{field} {} {}: {text} | {}",
                hit.kind.name(),
                hit.score,
                hit.listed_name
            ))
        });
        first.iter().for_each(|line| println!("  {line}"));
        for group in [tradition, "all"] {
            outcomes.entry(group).or_default().push(first.is_some());
        }
    }
    for (group, outcomes) in outcomes {
        println!(
            "{group}: {} of {} stopped",
            outcomes.iter().filter(|it| **it).count(),
            outcomes.len()
        );
    }
    Ok(())
}
