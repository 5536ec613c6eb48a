//! Checks that `docs/development/requirements.md` lists every requirement with its state. Does no I/O.
//!
//! The document contains tables with the columns `id`, `state` and `shown by`, and possibly others. A row may
//! cover several ids, as in `C1-C2` or `G5, G8`. The state is `works`, `partly` or `missing`. Unless it is
//! `missing`, the row must name a command or test that demonstrates it.

use crate::markdown::table_rows;
use std::collections::BTreeMap;

/// The number of requirements in each chapter: A1 to A12, B1 to B20, and so on. Ids are never removed.
const CHAPTERS: &[(char, u32)] = &[
    ('A', 12),
    ('B', 20),
    ('C', 12),
    ('D', 12),
    ('E', 12),
    ('F', 12),
    ('G', 12),
    ('H', 12),
    ('I', 12),
    ('J', 12),
    ('K', 8),
    ('L', 12),
];
const STATES: &[&str] = &["works", "partly", "missing"];
/// The summary of a `partly` row begins with one of these.
const REASONS: &[&str] = &["**Not shown:**", "**Excluded:**", "**Missed:**", "**Not built:**"];

/// The indexes of a table's required columns.
struct Columns {
    id: usize,
    state: usize,
    summary: Option<usize>,
    shown_by: usize,
}

/// All problems in the document, each with its line number.
pub fn problems(markdown: &str) -> Vec<String> {
    let mut problems = Vec::new();
    let mut seen: BTreeMap<(char, u32), usize> = BTreeMap::new();
    let mut columns = None;
    for (line, cells) in table_rows(markdown) {
        if let Some(header) = parse_header(&cells) {
            columns = Some(header);
            continue;
        }
        let Some(ids) = parse_ids(&cells[0]) else { continue };
        let Some(columns) = &columns else {
            problems.push(format!(
                "line {line}: the table has no header with the columns id, state and shown by"
            ));
            continue;
        };
        for id in ids {
            if let Some(first) = seen.insert(id, line) {
                problems.push(format!(
                    "line {line}: {}{} is already listed on line {first}",
                    id.0, id.1
                ));
            }
        }
        problems.extend(
            row_problem(&cells, columns)
                .map(|problem| format!("line {line}: {}: {problem}", cells[columns.id])),
        );
    }
    for &(chapter, count) in CHAPTERS {
        let missing = (1..=count).filter(|number| !seen.contains_key(&(chapter, *number)));
        problems.extend(missing.map(|number| format!("{chapter}{number} is missing")));
    }
    let unknown = seen.iter().filter(|((chapter, number), _)| {
        !CHAPTERS
            .iter()
            .any(|(known, count)| known == chapter && (1..=*count).contains(number))
    });
    problems.extend(
        unknown.map(|((chapter, number), line)| format!("line {line}: {chapter}{number} is not a known id")),
    );
    problems
}

fn parse_header(cells: &[String]) -> Option<Columns> {
    let position = |name: &str| cells.iter().position(|cell| cell.eq_ignore_ascii_case(name));
    (position("id")? == 0).then_some(())?;
    Some(Columns {
        id: 0,
        state: position("state")?,
        summary: position("summary"),
        shown_by: position("shown by")?,
    })
}

fn row_problem(cells: &[String], columns: &Columns) -> Option<String> {
    let state = cells.get(columns.state).map_or("", |cell| cell.trim_matches('`'));
    if !STATES.contains(&state) {
        return Some(format!(
            "the state is `{state}`, not one of {}",
            STATES.join(", ")
        ));
    }
    let summary = columns.summary.and_then(|index| cells.get(index));
    if state == "partly" && summary.is_some_and(|it| !REASONS.iter().any(|reason| it.starts_with(reason))) {
        return Some(format!(
            "the summary must begin with one of {}",
            REASONS.join(", ")
        ));
    }
    let shown_by = cells.get(columns.shown_by).map_or("", String::as_str);
    (state != "missing" && shown_by.is_empty())
        .then(|| format!("the state is {state}, but `shown by` is empty"))
}

/// Parses the ids in a cell. Returns `None` if it contains none.
fn parse_ids(cell: &str) -> Option<Vec<(char, u32)>> {
    let mut ids = Vec::new();
    for part in cell.split(',') {
        let part = part.trim().trim_matches('`');
        let (from, to) = part.split_once(['-', '–']).unwrap_or((part, part));
        let (from, to) = (parse_id(from)?, parse_id(to)?);
        if from.0 != to.0 {
            return None;
        }
        ids.extend((from.1..=to.1).map(|number| (from.0, number)));
    }
    Some(ids)
}

fn parse_id(text: &str) -> Option<(char, u32)> {
    let text = text.trim();
    let chapter = text.chars().next().filter(char::is_ascii_uppercase)?;
    Some((chapter, text[1..].parse().ok()?))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_partly_met_requirement_names_its_reason() {
        let table = |summary: &str| {
            format!(
                "| id | state | summary | shown by |\n| --- | --- | --- | --- |\n| A1 | partly | {summary} | a test |\n"
            )
        };
        let is_refused = |summary| {
            problems(&table(summary))
                .iter()
                .any(|it| it.contains("must begin with"))
        };
        assert!(is_refused("Only some of it."));
        assert!(!is_refused("**Not built:** Only some of it."));
    }

    fn complete_document() -> String {
        let mut text = String::from("| id | promise | state | shown by |\n| --- | --- | --- | --- |\n");
        for (chapter, count) in CHAPTERS {
            for number in 1..=*count {
                text.push_str(&format!("| {chapter}{number} | p | partly | `cargo test` |\n"));
            }
        }
        text
    }

    #[test]
    fn a_complete_document_has_no_problems() {
        assert_eq!(problems(&complete_document()), Vec::<String>::new());
    }

    #[test]
    fn a_missing_id_is_reported() {
        let text = complete_document().replace("| K8 | p | partly | `cargo test` |\n", "");
        assert_eq!(problems(&text), ["K8 is missing"]);
    }

    #[test]
    fn ranges_and_lists_cover_each_of_their_ids() {
        let text = complete_document()
            .replace("| C1 |", "| C1-C2 |")
            .replace("| C2 | p | partly | `cargo test` |\n", "");
        let text = text
            .replace("| G5 |", "| G5, G8 |")
            .replace("| G8 | p | partly | `cargo test` |\n", "");
        assert_eq!(problems(&text), Vec::<String>::new());
    }

    #[test]
    fn an_unknown_state_missing_evidence_and_a_duplicate_are_reported() {
        let text = complete_document()
            .replace("| A1 | p | partly |", "| A1 | p | done |")
            .replace("| A2 | p | partly | `cargo test` |", "| A2 | p | works | |")
            .replace("| A4 |", "| A3 |");
        let found = problems(&text);
        assert_eq!(found.len(), 4, "{found:?}");
        assert!(found[0].contains("the state is `done`"), "{found:?}");
        assert!(found[1].contains("`shown by` is empty"), "{found:?}");
        assert!(found[2].contains("A3 is already listed on line 5"), "{found:?}");
        assert!(found[3].contains("A4 is missing"), "{found:?}");
    }

    #[test]
    fn an_unknown_id_is_reported() {
        let found = problems(&(complete_document() + "| L13 | p | works | x |\n"));
        assert_eq!(found, ["line 151: L13 is not a known id"]);
    }
}
