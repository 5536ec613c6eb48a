//! Compares the classification table with the schemas and with the manual.

use crate::schemas::{Fields, Shape, fields_of, workspace_path};
use classification::{Class, Interface, Table, table};

/// The edits that make a table agree with an interface, each under its instruction.
fn required_edits(table: &Table, interface: Interface, fields: &Fields) -> String {
    let prefix = interface.name();
    let (mut add, mut remove, mut correct) = (String::new(), String::new(), String::new());
    for (field, shape) in fields {
        let is_nested = *shape == Shape::Nested;
        let line = format!(
            "{prefix},{field},{},\n",
            if is_nested { "nested" } else { "CLASS" }
        );
        match table.class_of(interface, field) {
            None => add.push_str(&line),
            Some(class) if (class == Class::Nested) != is_nested => correct.push_str(&line),
            Some(_) => {}
        }
    }
    for row in table.rows() {
        if row.interface == interface && !fields.contains_key(&row.field) {
            remove.push_str(&format!("{prefix},{},{},\n", row.field, row.class.name()));
        }
    }
    let sections = [("Add", add), ("Remove", remove), ("Change to", correct)];
    let needed = sections.iter().filter(|(_, lines)| !lines.is_empty());
    needed.map(|(verb, lines)| format!("{verb}:\n{lines}")).collect()
}

#[test]
fn every_field_has_a_row_and_every_row_has_a_field() {
    let edits = Interface::ALL.map(|interface| required_edits(table(), interface, &fields_of(interface)));
    assert!(
        edits.iter().all(String::is_empty),
        "crates/compliance/classification/fields.csv is out of date. Replace CLASS with a class from \
         docs/reference/data-classification.md.\n{}",
        edits.concat()
    );
}

#[test]
fn missing_stale_and_wrongly_nested_rows_are_reported_as_lines_of_the_table() {
    let text =
        "interface,field,class,note\nsql,gone,staff,\nsql,hidden,nested,\nsql,kept,staff,\nrest,new,staff,";
    let fields = ["hidden", "kept", "new"].map(|name| (name.to_owned(), Shape::Value));
    assert_eq!(
        required_edits(&Table::parse(text).unwrap(), Interface::Sql, &fields.into()),
        "Add:\nsql,new,CLASS,\nRemove:\nsql,gone,staff,\nChange to:\nsql,hidden,CLASS,\n"
    );
}

#[test]
fn a_malformed_table_is_refused_with_its_line() {
    for row in ["sql,b,CLASS,", "soap,b,staff,", "sql,a,secret,", "sql,b,staff"] {
        let text = format!("interface,field,class,note\nsql,a,staff,\n{row}\n");
        assert_eq!(Table::parse(&text).unwrap_err().line, 3, "{row}");
    }
    assert_eq!(Table::parse("sql,a,staff,\n").unwrap_err().line, 1);
}

#[test]
fn a_table_that_a_spreadsheet_saved_is_accepted() {
    let table = Table::parse("\u{feff}interface,field,class,note\r\nsql,a,staff,\"one, two\"\r\n").unwrap();
    assert_eq!(table.class_of(Interface::Sql, "a"), Some(Class::Staff));
    assert!(table.counts().contains(&(Class::Staff, 1)));
}

#[test]
fn fields_with_a_well_known_name_have_the_same_class_everywhere() {
    for row in table().rows() {
        let expected = match row.field.rsplit('.').next().unwrap() {
            "metadata_json" | "aliases" => Class::CustomerText,
            "password" => Class::Secret,
            name if name.starts_with("user_data_") || name.contains("account_id") => Class::Pseudonymous,
            _ => continue,
        };
        assert_eq!(row.class, expected, "{}", row.field);
    }
}

#[test]
fn the_manual_describes_each_class_as_the_code_does() {
    let page = std::fs::read_to_string(workspace_path("docs/reference/data-classification.md")).unwrap();
    for class in Class::ALL {
        let row = format!(
            "| `{}` | {} | {} |",
            class.name(),
            class.meaning(),
            class.on_erasure()
        );
        assert!(page.contains(&row), "the page lacks this row:\n{row}");
    }
}
