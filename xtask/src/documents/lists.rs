//! Checks that the reference pages list exactly the error codes and metrics that appear in the source.
//!
//! An entry counts as documented if it is in the first cell of a table row. A page may mention entries
//! elsewhere too, but only ones that exist in the source.

use crate::markdown::table_rows;
use anyhow::{Context, Result};
use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

/// The calls that register a metric, whose first argument is its name.
const METRIC_CALLS: [&str; 3] = [".counter(", ".gauge(", ".histogram("];
/// The suffixes of a histogram's series.
const HISTOGRAM_SUFFIXES: [&str; 3] = ["_bucket", "_count", "_sum"];

/// A reference page for one kind of entry.
struct ReferencePage {
    path: &'static str,
    /// Extracts the entries from a source file.
    extract_from_source: fn(&str) -> BTreeSet<String>,
    /// Extracts the entries from a piece of the page.
    extract_from_page: fn(&str) -> BTreeSet<String>,
}

const REFERENCE_PAGES: [ReferencePage; 2] = [
    ReferencePage {
        path: "docs/reference/errors.md",
        extract_from_source: error_codes,
        extract_from_page: error_codes,
    },
    ReferencePage {
        path: "docs/reference/metrics.md",
        extract_from_source: registered_metrics,
        extract_from_page: metric_names,
    },
];

/// All differences between the reference pages and the source.
pub fn problems(root: &Path) -> Result<Vec<String>> {
    let mut sources = Vec::new();
    let mut folders = vec![root.join("crates")];
    while let Some(folder) = folders.pop() {
        if folder.join("src").is_dir() {
            read_sources(&folder.join("src"), &mut sources)?;
        } else if folder.is_dir() {
            folders.extend(list_directory(&folder)?);
        }
    }
    let mut problems = Vec::new();
    for reference in REFERENCE_PAGES {
        let known = sources
            .iter()
            .flat_map(|source| (reference.extract_from_source)(source));
        let page = super::read_document(root, reference.path)?;
        let found = differences(&page, &known.collect(), reference.extract_from_page);
        problems.extend(
            found
                .into_iter()
                .map(|problem| format!("{}{problem}", reference.path)),
        );
    }
    Ok(problems)
}

/// A page's problems, each formatted to follow the page's file name.
fn differences(
    page: &str,
    known: &BTreeSet<String>,
    extract_from_page: impl Fn(&str) -> BTreeSet<String>,
) -> Vec<String> {
    let names_in = |text: &str| {
        extract_from_page(text)
            .into_iter()
            .map(|name| metric_family(name, known))
    };
    let mut problems = Vec::new();
    for (index, line) in page.lines().enumerate() {
        let unknown = names_in(line).filter(|name| !known.contains(name));
        problems.extend(unknown.map(|name| format!(":{}: {name} is not in the source", index + 1)));
    }
    let mut documented = BTreeMap::new();
    for (line, cells) in table_rows(page) {
        for name in names_in(&cells[0]) {
            if let Some(first) = documented.insert(name.clone(), line) {
                problems.push(format!(":{line}: {name} is already documented on line {first}"));
            }
        }
    }
    let missing = known.iter().filter(|name| !documented.contains_key(*name));
    problems.extend(missing.map(|name| format!(": no row begins with {name}")));
    problems
}

/// Extracts error codes such as `API-0001`, but not words such as `ISO-8859-1`.
fn error_codes(text: &str) -> BTreeSet<String> {
    let words = text.split(|c: char| !c.is_ascii_alphanumeric() && c != '-');
    let is_code = |word: &&str| {
        word.split_once('-').is_some_and(|(area, number)| {
            (area.len(), number.len()) == (3, 4)
                && area.bytes().all(|byte| byte.is_ascii_uppercase())
                && number.bytes().all(|byte| byte.is_ascii_digit())
        })
    };
    words.filter(is_code).map(str::to_owned).collect()
}

fn metric_names(text: &str) -> BTreeSet<String> {
    let words = text.split(|c: char| !c.is_ascii_alphanumeric() && c != '_');
    words
        .filter(|word| word.starts_with("shanraq_") || word.starts_with("process_"))
        .map(str::to_owned)
        .collect()
}

/// The metrics that a source file registers, as in `text.counter("name", …)`.
fn registered_metrics(source: &str) -> BTreeSet<String> {
    let source = source.replace("\\\"", "");
    // Every second part is a string literal.
    let parts: Vec<&str> = source.split('"').collect();
    let strings = parts.windows(2).step_by(2);
    let names = strings.filter(|pair| METRIC_CALLS.iter().any(|call| pair[0].trim_end().ends_with(call)));
    names.map(|pair| pair[1].to_owned()).collect()
}

/// Maps a histogram series to its histogram's name. Other names are returned unchanged.
fn metric_family(name: String, known: &BTreeSet<String>) -> String {
    let mut stems = HISTOGRAM_SUFFIXES.iter().filter_map(|end| name.strip_suffix(end));
    let histogram = stems.find(|stem| known.contains(*stem)).map(str::to_owned);
    histogram.unwrap_or(name)
}

fn list_directory(folder: &Path) -> Result<Vec<std::path::PathBuf>> {
    let listed = std::fs::read_dir(folder).and_then(Iterator::collect::<Result<Vec<_>, _>>);
    let listed = listed.with_context(|| format!("cannot list {}", folder.display()))?;
    Ok(listed.into_iter().map(|entry| entry.path()).collect())
}

fn read_sources(folder: &Path, sources: &mut Vec<String>) -> Result<()> {
    for path in list_directory(folder)? {
        let stem = path.file_stem().unwrap_or_default().to_string_lossy();
        if path.is_dir() {
            read_sources(&path, sources)?;
        } else if path.extension().is_some_and(|end| end == "rs") && !stem.ends_with("tests") {
            let text = std::fs::read_to_string(&path);
            let text = text.with_context(|| format!("cannot read {}", path.display()))?;
            sources.push(production_code(&text));
        }
    }
    Ok(())
}

/// Strips comments and test-only items from a source file. Relies on rustfmt's layout.
fn production_code(source: &str) -> String {
    let mut kept = String::new();
    let mut lines = source.lines();
    while let Some(line) = lines.next() {
        let code = line.trim_start();
        if code == "#[cfg(test)]" {
            let indent = &line[..line.len() - code.len()];
            let item = lines.find(|line| !line.trim_start().starts_with("#["));
            if item.is_some_and(|first| !first.ends_with([';', ',', '}'])) {
                let is_end = |line: &str| matches!(line.strip_prefix(indent), Some("}" | "};"));
                lines.find(|line| is_end(line));
            }
        } else if !code.starts_with("//") {
            kept.push_str(line);
            kept.push('\n');
        }
    }
    kept
}

#[cfg(test)]
mod tests {
    use super::*;

    fn set(names: &[&str]) -> BTreeSet<String> {
        names.iter().map(|name| (*name).to_owned()).collect()
    }

    #[test]
    fn codes_are_distinguished_from_other_words() {
        let text = "\"NOD-0001: {0}\", `API-0002`, ISO-8859-1, AES-256, nod-0001, XAPI-0001, RFC-9457x";
        assert_eq!(error_codes(text), set(&["API-0002", "NOD-0001"]));
    }

    #[test]
    fn comments_and_test_code_are_ignored() {
        let source = r#"
/// Like `DOC-0001`.
const A: &str = "AAA-0001";
#[cfg(test)]
mod file_of_tests;
const B: &str = "BBB-0001";
impl X {
    #[cfg(test)]
    fn only_in_tests() {
        say("TST-0001");
    }

    fn shipped() {
        say("CCC-0001");
    }
}

#[cfg(test)]
#[rustfmt::skip]
mod tests {
    fn test() {
        say("TST-0002");
    }
}
const D: &str = "DDD-0001";
"#;
        let found = error_codes(&production_code(source));
        assert_eq!(found, set(&["AAA-0001", "BBB-0001", "CCC-0001", "DDD-0001"]));
    }

    #[test]
    fn metrics_are_found_at_their_registration() {
        let source = r##"
            text.histogram("shanraq_a_seconds", "Help for \"a\".").durations(&[], &a);
            text.counter(
                "shanraq_b_total",
                "Help.",
            )
            .labelled(&[("by", "shanraq_c")], 1);
            login("shanraq_writer");
        "##;
        assert_eq!(
            registered_metrics(source),
            set(&["shanraq_a_seconds", "shanraq_b_total"])
        );
    }

    #[test]
    fn missing_duplicate_and_unknown_entries_are_reported() {
        let page = "| code | |\n| --- | --- |\n| `AAA-0001`, `AAA-0002` | see `AAA-0003` |\n| AAA-0001 | |\n\nAAA-0009\n";
        let known = set(&["AAA-0001", "AAA-0002", "AAA-0003"]);
        assert_eq!(
            differences(page, &known, error_codes),
            [
                ":6: AAA-0009 is not in the source",
                ":4: AAA-0001 is already documented on line 3",
                ": no row begins with AAA-0003"
            ]
        );
    }

    #[test]
    fn a_histogram_series_counts_as_its_histogram() {
        let page = "| metric | |\n| --- | --- |\n| `shanraq_a_seconds` | |\n\nrate(shanraq_a_seconds_bucket[5m]), shanraq_b_sum\n";
        let found = differences(page, &set(&["shanraq_a_seconds"]), metric_names);
        assert_eq!(found, [":5: shanraq_b_sum is not in the source"]);
    }
}
