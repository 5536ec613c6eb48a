//! Lists the columns of a Parquet message type.

use super::{Fields, Shape};

pub fn fields(text: &str) -> Fields {
    let (header, body) = text.split_once('{').expect("the message has a body");
    let table = header.trim().strip_prefix("message ").expect("it is a message");
    let columns = body.trim().strip_suffix('}').expect("the message ends");
    let field = |column: &str| match column.split_whitespace().collect::<Vec<_>>()[..] {
        ["required" | "optional", kind, name, ..] if kind != "group" => {
            (format!("{table}.{name}"), Shape::Value)
        }
        _ => panic!("unknown column syntax: {column}"),
    };
    columns.trim().split_terminator(';').map(field).collect()
}
