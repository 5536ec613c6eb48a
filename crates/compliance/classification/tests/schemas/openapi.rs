//! The fields of an OpenAPI document: properties, parameters, headers, and bodies without properties.

use super::{Fields, Shape, names};
use serde_json::{Value, json};

/// The keywords that hold schemas for the same field.
const SUBSCHEMAS: [&str; 6] = [
    "items",
    "prefixItems",
    "additionalProperties",
    "allOf",
    "anyOf",
    "oneOf",
];
const UNSUPPORTED: [&str; 6] = [
    "patternProperties",
    "dependentSchemas",
    "unevaluatedProperties",
    "$defs",
    "if",
    "callbacks",
];

pub fn fields(document: &Value) -> Fields {
    assert!(document["webhooks"].is_null(), "webhooks are not supported");
    let mut reader = Reader {
        document,
        fields: Fields::new(),
    };
    for (section, components) in entries(&document["components"]) {
        for (name, component) in entries(components) {
            match section.as_str() {
                "schemas" => reader.top_level_schema(name, component),
                "parameters" => reader.field(&format!("parameter:{name}"), &component["schema"]),
                "responses" => reader.body(&format!("response:{name}"), component),
                "securitySchemes" => reader.field(&format!("security:{name}"), &Value::Null),
                _ => panic!("components.{section} is not supported"),
            }
        }
    }
    for (path, item) in entries(&document["paths"]) {
        for (method, operation) in entries(item) {
            let id = operation["operationId"].as_str();
            reader.operation(
                id.unwrap_or_else(|| panic!("{method} {path} has no id")),
                operation,
            );
        }
    }
    reader.fields
}

struct Reader<'a> {
    document: &'a Value,
    fields: Fields,
}

impl Reader<'_> {
    fn operation(&mut self, id: &str, operation: &Value) {
        assert_supported(id, operation);
        for parameter in operation["parameters"].as_array().into_iter().flatten() {
            if let Some(name) = parameter["name"].as_str() {
                self.field(&format!("parameter:{id}.{name}"), &parameter["schema"]);
            }
        }
        self.body(&format!("request:{id}"), &operation["requestBody"]);
        for (_, response) in entries(&operation["responses"]) {
            self.body(&format!("response:{id}"), response);
        }
    }

    fn body(&mut self, name: &str, body: &Value) {
        for (header, definition) in entries(&body["headers"]) {
            self.field(&format!("header:{header}"), &definition["schema"]);
        }
        for (_, content) in entries(&body["content"]) {
            if content["schema"]["$ref"].is_null() {
                self.top_level_schema(name, &content["schema"]);
            }
        }
    }

    /// A schema that is only the sum of its properties needs no row of its own.
    fn top_level_schema(&mut self, name: &str, schema: &Value) {
        match self.shape(schema) {
            Shape::Nested => self.properties(name, schema),
            Shape::Value => self.field(name, schema),
        }
    }

    fn field(&mut self, name: &str, schema: &Value) {
        self.fields.insert(name.to_owned(), self.shape(schema));
        self.properties(name, schema);
    }

    fn properties(&mut self, parent: &str, schema: &Value) {
        assert_supported(parent, schema);
        for (name, property) in entries(&schema["properties"]) {
            self.field(&format!("{parent}.{name}"), property);
        }
        for subschema in subschemas(schema) {
            self.properties(parent, subschema);
        }
    }

    fn shape(&self, schema: &Value) -> Shape {
        if let Some(reference) = schema["$ref"].as_str() {
            let target = self.document.pointer(reference.trim_start_matches('#'));
            return self.shape(target.unwrap_or_else(|| panic!("{reference} does not exist")));
        }
        // The keys of a map are data that no other row covers.
        let is_map = !matches!(schema["additionalProperties"], Value::Null | Value::Bool(false));
        let parts: Vec<&Value> = subschemas(schema).filter(|part| part["type"] != "null").collect();
        let has_fields = schema["properties"].is_object() || !parts.is_empty();
        if has_fields && !is_map && parts.iter().all(|part| self.shape(part) == Shape::Nested) {
            Shape::Nested
        } else {
            Shape::Value
        }
    }
}

fn assert_supported(name: &str, definition: &Value) {
    for keyword in UNSUPPORTED {
        assert!(
            definition[keyword].is_null(),
            "{name}: `{keyword}` is not supported"
        );
    }
}

fn entries(object: &Value) -> impl Iterator<Item = (&String, &Value)> {
    object.as_object().into_iter().flatten()
}

fn subschemas(schema: &Value) -> impl Iterator<Item = &Value> {
    let all = SUBSCHEMAS.iter().flat_map(|keyword| match &schema[keyword] {
        Value::Array(several) => several.as_slice(),
        one => std::slice::from_ref(one),
    });
    all.filter(|subschema| subschema.is_object())
}

#[test]
fn inline_properties_parameters_and_files_are_fields() {
    let inner = json!({ "properties": { "b": { "type": "string" } } });
    let found = fields(&json!({
        "components": { "schemas": { "A": { "properties": {
            "list": { "items": inner },
            "map": { "additionalProperties": inner },
            "optional": { "anyOf": [{ "$ref": "#/components/schemas/A" }, { "type": "null" }] },
        }}}},
        "paths": { "/x": { "post": {
            "operationId": "x",
            "parameters": [{ "name": "q" }],
            "requestBody": { "content": { "text/csv": {} } },
            "responses": { "200": { "headers": { "H": {} }, "content": { "application/json": { "schema": inner } } } },
        }}},
    }));
    let expected = "A.list A.list.b A.map A.map.b A.optional header:H parameter:x.q request:x response:x.b";
    assert_eq!(names(&found).join(" "), expected);
    assert_eq!(
        [found["A.list"], found["A.map"], found["A.optional"]],
        [Shape::Nested, Shape::Value, Shape::Nested]
    );
}
