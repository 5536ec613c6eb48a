use crate::samples::UN;
use screening::{DEFAULT_THRESHOLD, Index, OutputFormat, check_names, compare_pairs, read_list};
use serde_json::{Value, json};
use std::sync::Arc;

fn check(file: &str, format: OutputFormat) -> Result<String, &'static str> {
    let index = Index::new([Arc::new(read_list(&[UN.as_bytes()]).unwrap())]);
    let mut output = Vec::new();
    check_names(&index, file, DEFAULT_THRESHOLD, format, &mut output).map_err(|error| error.code())?;
    Ok(String::from_utf8(output).unwrap())
}

fn select(lines: &str, pointers: [&str; 2]) -> Value {
    let select = |line| {
        json!(pointers.map(|pointer| {
            serde_json::from_str::<Value>(line)
                .unwrap()
                .pointer(pointer)
                .cloned()
        }))
    };
    lines.lines().map(select).collect()
}

#[test]
fn each_name_gets_one_line_in_order() {
    for file in [
        "Vantrek, Orlo\n\nIlka Brumhalt",
        "\"Vantrek, Orlo\"\r\nIlka Brumhalt\r\n",
        "Name\nVantrek, Orlo\nIlka Brumhalt\n",
        "id,query\n1,\"Vantrek, Orlo\"\n2,Ilka Brumhalt\n",
        "Customers\nFull Name;id\nVantrek, Orlo;1\n;\nIlka Brumhalt;2\n",
    ] {
        let found = select(
            &check(file, OutputFormat::Json).unwrap(),
            ["/name", "/hits/0/reference"],
        );
        assert_eq!(
            found,
            json!([["Vantrek, Orlo", "XXi.001"], ["Ilka Brumhalt", null]]),
            "{file}"
        );
    }
}

#[test]
fn an_ambiguous_names_file_is_rejected() {
    assert_eq!(
        check("id,who,born\n1,Orlo,1970\n2,Ilka,1980\n", OutputFormat::Json),
        Err("SCR-0002")
    );
    assert_eq!(
        check("name,id\nVantrek, Orlo,1\n", OutputFormat::Json),
        Err("SCR-0004")
    );
    assert_eq!(check(&"a".repeat(5000), OutputFormat::Json), Err("SCR-0005"));
}

#[test]
fn text_output_escapes_control_characters() {
    let text = check("Orlo Vantrek \u{1b}[2J\u{202e}", OutputFormat::Text).unwrap();
    assert!(
        text.contains("XXi.001") && !text.contains(['\u{1b}', '\u{202e}']),
        "{text}"
    );
}

#[test]
fn each_pair_gets_one_line_with_or_without_a_header() {
    for file in [
        "\"Vantrek, Orlo\",Orlo Vantrek\nIlka,Orlo Vantrek\n",
        "Vantrek, Orlo;Orlo Vantrek\nIlka;Orlo Vantrek\n",
        "name2,note,name1\nOrlo Vantrek,,\"Vantrek, Orlo\"\nOrlo Vantrek,,Ilka\n",
    ] {
        let mut output = Vec::new();
        let summary = compare_pairs(file, DEFAULT_THRESHOLD, OutputFormat::Json, &mut output).unwrap();
        assert_eq!((summary.total, summary.matched), (2, 1));
        let found = select(str::from_utf8(&output).unwrap(), ["/name1", "/match"]);
        assert_eq!(found, json!([["Vantrek, Orlo", true], ["Ilka", false]]), "{file}");
    }
}

#[test]
fn a_bad_row_stops_the_comparison_before_any_output() {
    let mut output = Vec::new();
    let error =
        compare_pairs("a,b\nc,d,e\n", DEFAULT_THRESHOLD, OutputFormat::Json, &mut output).unwrap_err();
    assert_eq!((error.code(), output.len()), ("SCR-0004", 0));
}

#[test]
fn a_failed_write_is_reported() {
    let error = compare_pairs("a,b\n", DEFAULT_THRESHOLD, OutputFormat::Json, &mut [0; 4][..]).unwrap_err();
    assert_eq!(error.code(), "SCR-0008");
}
