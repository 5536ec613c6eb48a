//! Renders the parameters and JSON schemas of an operation as lists of fields.

use super::members;
use crate::json::Json as _;
use crate::visitor::Visitor;
use maud::{Html, html};
use serde_json::Value;

/// Bounds the page even if a schema contains itself.
const DEPTH_MAX: usize = 4;

/// Follows a `$ref`, if the value is one.
pub(super) fn resolve<'a>(specification: &'a Value, value: &'a Value) -> &'a Value {
    let target = value.text("$ref").strip_prefix('#');
    target
        .and_then(|pointer| specification.pointer(pointer))
        .unwrap_or(value)
}

/// Text in which backticks enclose code.
pub(super) fn prose(text: &str) -> Html {
    html! { @for (index, part) in text.split('`').enumerate() { @if index % 2 == 1 { code { (part) } } @else { (part) } } }
}

pub(super) fn parameters(v: &Visitor, specification: &Value, parameters: &[Value]) -> Html {
    html! {
        ul.schema {
            @for parameter in parameters.iter().map(|parameter| resolve(specification, parameter)) {
                li {
                    (heading(v, parameter.text("name"), parameter.text("in"), parameter["required"] == true))
                    p lang="en" { (prose(parameter.text("description"))) }
                    (allowed_values(v, &parameter["schema"]))
                }
            }
        }
    }
}

/// A request body or a response: its fields, beside its example if it has one.
pub(super) fn body(v: &Visitor, specification: &Value, body: &Value) -> Html {
    html! {
        @for (media_type, content) in members(&body["content"]) {
            p.muted { code { (media_type) } }
            div.columns {
                (fields(v, specification, resolve(specification, &content["schema"]), 0))
                @if !content["example"].is_null() {
                    div { h3 { (t!(v, "reference-example")) } pre { (format!("{:#}", content["example"])) } }
                }
            }
        }
    }
}

pub(super) fn fields(v: &Visitor, specification: &Value, schema: &Value, depth: usize) -> Html {
    html! {
        @if members(&schema["properties"]).next().is_some() {
            ul.schema {
                @for (name, property) in members(&schema["properties"]) {
                    li { (field(v, specification, (name, property), schema.has("required", name), depth)) }
                }
            }
        }
    }
}

fn field(
    v: &Visitor,
    specification: &Value,
    (name, property): (&str, &Value),
    is_required: bool,
    depth: usize,
) -> Html {
    let schema = resolve(specification, property);
    let (inner, brackets) = match schema["type"] == "array" {
        true => (resolve(specification, &schema["items"]), "[]"),
        false => (schema, ""),
    };
    let types: Vec<&str> = inner["type"]
        .as_str()
        .into_iter()
        .chain(inner.list("type").iter().filter_map(Value::as_str))
        .collect();
    let description = property["description"]
        .as_str()
        .unwrap_or_else(|| schema.text("description"));
    html! {
        (heading(v, name, &format!("{}{brackets}", types.join(" | ")), is_required))
        p lang="en" { (prose(description)) }
        (allowed_values(v, inner))
        @if depth < DEPTH_MAX && !inner["properties"].is_null() {
            details open[depth == 0 && !brackets.is_empty()] {
                summary { (t!(v, "reference-fields-of", name = name)) }
                (fields(v, specification, inner, depth + 1))
            }
        }
    }
}

fn heading(v: &Visitor, name: &str, kind: &str, is_required: bool) -> Html {
    html! {
        p {
            code { strong { (name) } } " " span.muted { (kind) }
            @if is_required { " " span.required { (t!(v, "reference-required")) } }
        }
    }
}

fn allowed_values(v: &Visitor, schema: &Value) -> Html {
    let values: Vec<&str> = schema.list("enum").iter().filter_map(Value::as_str).collect();
    html! { @if !values.is_empty() { p.muted { (t!(v, "reference-one-of")) " " code { (values.join(", ")) } } } }
}
