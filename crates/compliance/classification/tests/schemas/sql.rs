//! The columns of the tables, views and table functions that a series of migrations leaves behind.

use super::{Fields, Shape, names, tokenize};

const CONSTRAINTS: [&str; 6] = ["primary", "unique", "check", "foreign", "constraint", "exclude"];

pub fn fields(migrations: &str) -> Fields {
    let text = migrations.to_lowercase();
    let mut fields = Fields::new();
    for statement in tokenize(&text, "--", &["$$", "'"]).split(|token| *token == ";") {
        let mut statement = statement.to_vec();
        if statement.starts_with(&["create", "or", "replace"]) {
            statement.drain(1..3);
        }
        statement
            .iter()
            .filter(|token| token.starts_with("$$"))
            .for_each(|body| assert_defines_no_column(body));
        apply(&statement, &mut fields);
    }
    fields
}

fn apply(statement: &[&str], fields: &mut Fields) {
    let mut add = |relation: &str, columns: Vec<&str>| {
        fields.extend(
            columns
                .iter()
                .map(|column| (format!("{relation}.{column}"), Shape::Value)),
        );
    };
    match statement {
        ["create", "table", name, "(", rest @ ..] => add(name, defined_columns(rest)),
        ["create", "view", name, "as", "select", rest @ ..] => add(name, selected_columns(rest)),
        ["create", "function", name, rest @ ..] => {
            assert!(
                !rest.contains(&"out") && !rest.contains(&"inout"),
                "{name}: use `returns table`"
            );
            if let Some(at) = rest.windows(3).position(|it| it == ["returns", "table", "("]) {
                add(name, defined_columns(&rest[at + 3..]));
            }
        }
        ["alter", "table", name, rest @ ..] => {
            for action in list_items(rest) {
                alter_table(name, action, fields);
            }
        }
        ["drop", "table" | "view", name] => fields.retain(|field, _| !field.starts_with(&format!("{name}."))),
        ["create" | "drop", "schema" | "index", ..]
        | ["create", "unique", "index", ..]
        | [
            "do" | "set" | "grant" | "revoke" | "insert" | "update" | "delete" | "comment",
            ..,
        ]
        | [] => {}
        _ => panic!("`{}` is not supported", statement.join(" ")),
    }
}

fn alter_table(table: &str, action: &[&str], fields: &mut Fields) {
    match action {
        ["add", "column", "if", "not", "exists", column, ..] | ["add", "column", column, ..] => {
            fields.insert(format!("{table}.{column}"), Shape::Value);
        }
        ["drop", "column", column] => drop(fields.remove(&format!("{table}.{column}"))),
        ["alter", "column", ..] | ["add" | "drop", "constraint", ..] | ["set", "(", ..] => {}
        _ => panic!("`alter table {table} {}` is not supported", action.join(" ")),
    }
}

/// Procedures may create partitions, which copy their parent's columns, but no other columns.
fn assert_defines_no_column(body: &str) {
    let body = body.split_whitespace().collect::<Vec<_>>().join(" ");
    let copies_a_table = |rest: &str| rest.split(' ').nth(1) == Some("(like");
    assert!(
        body.split("create table ").skip(1).all(copies_a_table)
            && !["add column", "rename ", " view "]
                .iter()
                .any(|words| body.contains(words)),
        "a procedure must not define columns: {body}"
    );
}

/// Splits a list at its commas. It ends at a `from` or a closing parenthesis outside its items.
fn list_items<'a>(tokens: &'a [&'a str]) -> Vec<&'a [&'a str]> {
    let (mut items, mut start, mut depth) = (Vec::new(), 0, 0);
    for (index, token) in tokens.iter().enumerate() {
        match (*token, depth) {
            (")" | "from", 0) => {
                items.push(&tokens[start..index]);
                return items;
            }
            (",", 0) => {
                items.push(&tokens[start..index]);
                start = index + 1;
            }
            ("(" | "[", _) => depth += 1,
            (")" | "]", _) => depth -= 1,
            _ => {}
        }
    }
    items.push(&tokens[start..]);
    items
}

fn defined_columns<'a>(tokens: &'a [&'a str]) -> Vec<&'a str> {
    let first_words = list_items(tokens).into_iter().map(|item| item[0]);
    let columns: Vec<&str> = first_words.filter(|word| !CONSTRAINTS.contains(word)).collect();
    assert!(
        !columns.contains(&"like") && !columns.contains(&"\"") && !tokens.contains(&"inherits"),
        "list the columns by their plain names: {}",
        tokens.join(" ")
    );
    columns
}

fn selected_columns<'a>(tokens: &'a [&'a str]) -> Vec<&'a str> {
    let name = |item: &[&'a str]| match item {
        [.., "as", name] => *name,
        [column] if *column != "*" => column.rsplit('.').next().unwrap(),
        _ => panic!("name the column `{}` with `as`", item.join(" ")),
    };
    list_items(tokens).into_iter().map(name).collect()
}

#[test]
fn later_migrations_add_and_drop_columns() {
    let found = fields(
        "CREATE TABLE s.t (a numeric(39, 0), b text default ';', primary key (a)); -- create table s.no (x int);
         alter table s.t add column c text, drop column b;
         create or replace view s.v as select t.a, f(a, c) as d from s.t t;
         create function s.f(p int) returns table (e int) as $$ select 1; $$;",
    );
    assert_eq!(names(&found), ["s.f.e", "s.t.a", "s.t.c", "s.v.a", "s.v.d"]);
}

#[test]
fn statements_that_could_hide_a_column_are_refused() {
    for statement in [
        "create view s.v as select * from s.t",
        "create table s.u as select a from s.t",
        "create table s.u (like s.t)",
        "create materialized view s.v as select a from s.t",
        "alter table s.t add c text",
        "do $$ begin alter table s.t add column c text; end $$",
    ] {
        assert!(
            std::panic::catch_unwind(|| fields(statement)).is_err(),
            "{statement}"
        );
    }
}
