//! Lists the fields of the APIs and the SQL schemas by reading their source files.
//!
//! Each reader panics on syntax that it does not know, so that a field cannot be overlooked.

mod openapi;
mod parquet;
mod protobuf;
mod sql;

use classification::Interface;
use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};

/// What a field holds.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Shape {
    Value,
    /// Only other fields, which are listed too.
    Nested,
}

pub type Fields = BTreeMap<String, Shape>;

pub fn workspace_path(path: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../../..").join(path)
}

/// Every field that an interface has today.
pub fn fields_of(interface: Interface) -> Fields {
    let fields = match interface {
        Interface::Rest => {
            let text = fs::read_to_string(workspace_path("openapi/shanraq.json")).unwrap();
            openapi::fields(&serde_json::from_str(&text).unwrap())
        }
        Interface::Grpc => read_all("crates/shanraq-wire/proto", "proto")
            .iter()
            .flat_map(|text| protobuf::fields(text))
            .collect(),
        Interface::Sql => [
            "crates/engine/journal-postgres/src",
            "crates/banking/sql-projection/src",
        ]
        .iter()
        .flat_map(|directory| sql::fields(&read_all(directory, "sql").join("\n")))
        .collect(),
        Interface::Parquet => read_all("crates/banking/parquet-export/src", "schema")
            .iter()
            .flat_map(|text| parquet::fields(text))
            .collect(),
    };
    assert!(!fields.is_empty(), "no {} field was found", interface.name());
    fields
}

/// The text of every file with an extension under a directory, ordered by path.
fn read_all(directory: &str, extension: &str) -> Vec<String> {
    let mut pending = vec![workspace_path(directory)];
    let mut files = Vec::new();
    while let Some(path) = pending.pop() {
        if path.is_dir() {
            pending.extend(fs::read_dir(&path).unwrap().map(|entry| entry.unwrap().path()));
        } else if path.extension().is_some_and(|found| found == extension) {
            files.push(path);
        }
    }
    assert!(!files.is_empty(), "{directory} has no .{extension} file");
    files.sort();
    files
        .iter()
        .map(|path| fs::read_to_string(path).unwrap())
        .collect()
}

/// Splits source text into dotted names, quoted strings and single symbols, without its comments.
fn tokenize<'a>(mut text: &'a str, line_comment: &str, quotes: &[&str]) -> Vec<&'a str> {
    let is_name = |c: char| c.is_alphanumeric() || c == '_' || c == '.';
    let mut tokens = Vec::new();
    loop {
        text = text.trim_start();
        let Some(first) = text.chars().next() else {
            return tokens;
        };
        if text.starts_with(line_comment) {
            text = text.split_once('\n').map_or("", |(_, rest)| rest);
            continue;
        }
        if text.starts_with("/*") {
            text = text.split_once("*/").expect("the comment ends").1;
            continue;
        }
        let length = match quotes.iter().find(|quote| text.starts_with(**quote)) {
            Some(quote) => text[quote.len()..].find(quote).expect("the string ends") + 2 * quote.len(),
            None if is_name(first) => text.find(|c| !is_name(c)).unwrap_or(text.len()),
            None => first.len_utf8(),
        };
        let (token, rest) = text.split_at(length);
        tokens.push(token);
        text = rest;
    }
}

fn names(fields: &Fields) -> Vec<&str> {
    fields.keys().map(String::as_str).collect()
}
