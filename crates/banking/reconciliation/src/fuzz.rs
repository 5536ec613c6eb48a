//! The fuzzing entry point. It must return without panicking for any input.

use crate::{Book, Options, read_statements, summarize};

/// Reads the bytes as statements, reports on them and imports them twice. The second import must change
/// nothing.
pub fn fuzz_statement(bytes: &[u8]) {
    let Ok(statements) = read_statements(bytes) else {
        return;
    };
    let text = summarize(&statements).to_string();
    assert!(
        text.chars().all(|c| c == '\n' || !c.is_control()),
        "the report contains a control character"
    );
    let (mut book, options) = (Book::default(), Options::default());
    let (first, last) = book.ledger_range(&statements, &options);
    assert!(first <= last, "the ledger range is reversed");
    let Ok(import) = book.plan_import(&statements, &[], &options, 0, 0) else {
        return;
    };
    assert!(
        import.record.is_some_and(|record| book.apply(&record)),
        "the first import is not applied"
    );
    assert_eq!(book.breaks(0).len(), import.report.open_breaks);
    let again = book.plan_import(&statements, &[], &options, 0, 0);
    assert_eq!(again.map(|import| import.record), Ok(None));
}
