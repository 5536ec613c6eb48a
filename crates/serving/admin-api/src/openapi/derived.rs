//! OpenAPI schemas that are derived from the body types of their operations, and converted to the
//! forms that `fields` describes.

use super::fields;
use schemars::generate::SchemaSettings;
use schemars::transform::RecursiveTransform;
use schemars::{Schema, SchemaGenerator};
use serde_json::{Map, Value, json};

/// Collects the schemas of the operations' bodies, and of the types that those contain.
pub(super) struct DerivedSchemas {
    pub requests: SchemaGenerator,
    pub responses: SchemaGenerator,
}

impl DerivedSchemas {
    pub(super) fn new() -> Self {
        let settings = SchemaSettings::draft2020_12()
            .with(|settings| settings.definitions_path = "/components/schemas".into())
            .with_transform(RecursiveTransform(simplify));
        Self {
            requests: settings.clone().for_deserialize().into_generator(),
            responses: settings.for_serialize().into_generator(),
        }
    }

    /// All collected schemas by name.
    pub(super) fn finish(mut self) -> Map<String, Value> {
        // No operation has these as its body.
        self.responses.subschema_for::<api::error::Problem<'_>>();
        self.responses
            .subschema_for::<api_types::transactions::TransactionUpdate>();
        let mut all = self.requests.take_definitions(true);
        all.extend(self.responses.take_definitions(true));
        all
    }
}

/// The fields of a query of transfers, which are also parameters.
pub(super) fn filter_fields() -> Map<String, Value> {
    let mut schemas = DerivedSchemas::new();
    schemas.requests.subschema_for::<api_types::queries::Query>();
    fields::into_members(schemas.finish()["QueryTransfers"]["properties"].take())
}

/// Converts one schema from the output of `schemars` to the forms that `fields` describes.
fn simplify(schema: &mut Schema) {
    let Some(schema) = schema.as_object_mut() else {
        return;
    };
    // Generators map `uniqueItems` to a set type instead of a list.
    schema.shift_remove("uniqueItems");
    // They also disagree about what a default means.
    schema.shift_remove("default");
    if let Some(Value::String(text)) = schema.get_mut("description") {
        *text = text.replace('\n', " ");
    }
    // A `usize` in a body counts items that are in memory, so it fits 32 bits.
    if schema
        .get("format")
        .is_some_and(|format| format == "uint32" || format == "uint")
    {
        schema.extend(without_description(fields::uint32("")));
    }
    if schema
        .get("format")
        .is_some_and(|format| format == "uint8" || format == "uint16")
    {
        schema.insert("format".into(), "int32".into());
    }
    let Some(Value::Object(properties)) = schema.shift_remove("properties") else {
        return;
    };
    let required_names = schema.entry("required").or_insert(json!([]));
    let is_required = |name: &str| {
        required_names
            .as_array()
            .is_some_and(|names| names.contains(&name.into()))
    };
    let (required, mut optional): (Map<_, _>, Map<_, _>) =
        properties.into_iter().partition(|(name, _)| is_required(name));
    // An optional field is omitted, never null.
    for property in optional.values_mut() {
        if let Some(Value::Array(mut choices)) =
            property.as_object_mut().and_then(|it| it.shift_remove("anyOf"))
        {
            property["$ref"] = choices[0]["$ref"].take();
        }
        if property["type"][1] == "null" {
            if let Some(names) = property.get_mut("enum").and_then(Value::as_array_mut) {
                names.retain(|name| !name.is_null());
            }
            property["type"] = property["type"][0].take();
        }
    }
    schema.insert(
        "properties".into(),
        required.into_iter().chain(optional).collect(),
    );
}

/// Removes the description from a schema that `fields` built, because the field's doc comment provides it.
fn without_description(schema: Value) -> Map<String, Value> {
    let mut schema = crate::openapi::fields::into_members(schema);
    schema.shift_remove("description");
    schema
}
