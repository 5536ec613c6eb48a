//! What the readers refuse before they have stored it.

use budget::{Allowance, Budget, Class};
use screening::{ListError, read_list};

fn aliases(count: usize) -> String {
    (0..count).map(|it| format!("A{it};")).collect()
}

#[test]
fn a_limit_is_reported_on_the_line_that_exceeds_it() {
    let (commas, long, many) = (",".repeat(70_000), "a".repeat(5 << 20), aliases(1_998));
    let rows: String = (0..300).map(|it| format!("Orlo {it},{many}\n")).collect();
    for (file, line) in [
        (format!("name,kind{commas}\nOrlo"), 1),
        (format!("name,kind\nOrlo{commas}"), 2),
        (format!("name\n{long}"), 2),
        (format!("name,aliases\nOrlo,{}", aliases(2_000)), 2),
        (format!("name,aliases\n{rows}"), 252),
        (format!("<export>\n<{long}/></export>"), 2),
        (format!("<export>\n<!--{long}--></export>"), 2),
        (format!("<export>\n{long}</export>"), 2),
        (format!("<export>\n{}", format!("<a>{commas}</a>").repeat(500)), 2),
    ] {
        let error = read_list(&[file.as_bytes()]).unwrap_err().to_string();
        assert!(error.starts_with(&format!("SCR-0005: line {line}: ")), "{error}");
    }
}

#[test]
fn the_widest_spreadsheet_is_read_and_repeated_values_are_kept_once() {
    let (padding, values) = (",".repeat(16_381), aliases(100).repeat(2));
    let file = format!("name,aliases,programs{padding}\nOrlo,{values},{values}{padding}\n");
    let entry = &read_list(&[file.as_bytes()]).unwrap().entries[0];
    assert_eq!((entry.names.len(), entry.programs.len()), (101, 100));
}

#[test]
fn a_stopped_request_reads_no_list_but_can_load_a_stored_one() {
    let file = b"name\nOrlo Vantrek\n";
    let stored = read_list(&[file]).unwrap().encode();
    let request = Allowance::new(Budget::of_process(), Class::Other, budget::Phase::Reading);
    request.abandon();
    request.in_scope(|| {
        assert!(matches!(read_list(&[file]), Err(ListError::Stopped(_))));
        let list = screening::List::decode(&stored).unwrap();
        assert!(matches!(list.index_bytes_max(), Err(ListError::Stopped(_))));
        assert_eq!(
            screening::Index::new([list.into()])
                .search("Orlo Vantrek", 0.8)
                .len(),
            1
        );
    });
}
