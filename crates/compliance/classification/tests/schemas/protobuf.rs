//! The fields of the messages in a protobuf file.

use super::{Fields, Shape, names, tokenize};

/// A message that is one number. Its meaning depends on the field that holds it.
const NUMBER_MESSAGE: &str = "Uint128";

pub fn fields(text: &str) -> Fields {
    let tokens = tokenize(text, "//", &["\""]);
    let is_message = |name: &str| tokens.windows(2).any(|pair| pair == ["message", name]);
    let mut package = "";
    // The keyword and the name of each open block.
    let mut blocks: Vec<(&str, &str)> = Vec::new();
    let mut fields = Fields::new();
    for statement in tokens.split_inclusive(|token| ["{", "}", ";"].contains(token)) {
        let in_message = matches!(blocks.last(), Some(("message" | "oneof", _)));
        match statement {
            [keyword @ ("message" | "oneof" | "enum" | "service"), name, "{"]
            | [keyword @ "rpc", name, .., "{"] => {
                blocks.push((keyword, name));
            }
            ["}"] => drop(blocks.pop()),
            ["package", name, ";"] => package = name,
            ["syntax" | "import" | "option" | "reserved" | "rpc", .., ";"] | [";"] => {}
            [.., ";"] if matches!(blocks.last(), Some(("enum", _))) => {}
            [.., ";"] if in_message => {
                let declaration = statement.split(|token| *token == "=").next();
                let Some([.., type_name, name]) = declaration else {
                    panic!("`{}` is not a field", statement.join(" "));
                };
                let messages = blocks.iter().filter(|(keyword, _)| *keyword == "message");
                let path: Vec<&str> = messages.map(|(_, name)| *name).collect();
                let shape = if is_message(type_name) && *type_name != NUMBER_MESSAGE {
                    Shape::Nested
                } else {
                    Shape::Value
                };
                fields.insert(format!("{package}.{}.{name}", path.join(".")), shape);
            }
            _ => panic!("`{}` is not supported", statement.join(" ")),
        }
    }
    fields
}

#[test]
fn fields_of_nested_messages_and_oneofs_are_found_and_enum_values_are_not() {
    let found = fields(
        "package p; message A { // string no = 9;
           enum E { X = 0; } message B { map<string, string> m = 1; } reserved 5 to 9;
           oneof body { B b = 1; E e = 2 [deprecated = true]; } repeated string message = 3; }",
    );
    assert_eq!(names(&found), ["p.A.B.m", "p.A.b", "p.A.e", "p.A.message"]);
    assert_eq!([found["p.A.b"], found["p.A.e"]], [Shape::Nested, Shape::Value]);
}
