//! The largest input that an operation's schema describes, for operations that have no input of their own.

use serde_json::{Map, Value, json};

pub struct Specification(pub Value);

impl Specification {
    fn resolve<'a>(&'a self, schema: &'a Value) -> &'a Value {
        let target = schema["$ref"].as_str().and_then(|it| self.0.pointer(&it[1..]));
        let first_choice = ["oneOf", "anyOf", "allOf"]
            .iter()
            .find_map(|it| schema[it].get(0));
        target.or(first_choice).map_or(schema, |it| self.resolve(it))
    }

    /// The query with the required parameters, and with the highest limits.
    pub fn query(&self, method: &str, path: &str) -> String {
        let parameters = self.0["paths"][path][method.to_lowercase()]["parameters"].as_array();
        let pairs = parameters
            .into_iter()
            .flatten()
            .map(|it| self.resolve(it))
            .filter_map(|it| match it["name"].as_str()? {
                name @ ("limit" | "points" | "days") => Some(format!("{name}={}", it["schema"]["maximum"])),
                name => (it["in"] == "query" && it["required"] == true).then(|| format!("{name}=1")),
            });
        pairs.collect::<Vec<_>>().join("&")
    }

    /// A body of nearly `bytes`, or nothing if the operation takes none.
    pub fn body(&self, method: &str, path: &str, bytes: usize) -> String {
        let content = &self.0["paths"][path][method.to_lowercase()]["requestBody"]["content"];
        content.get("application/json").map_or_else(String::new, |it| {
            self.value(&it["schema"], bytes / 10 * 9).to_string()
        })
    }

    fn is_list(&self, schema: &Value) -> bool {
        self.resolve(schema).get("items").is_some()
    }

    fn value(&self, schema: &Value, bytes: usize) -> Value {
        let schema = self.resolve(schema);
        if let Some(choice) = schema["enum"].get(0) {
            return choice.clone();
        }
        match schema["type"].get(0).unwrap_or(&schema["type"]).as_str() {
            Some("boolean") => json!(true),
            Some("integer" | "number") => json!(1),
            Some("string") if schema.get("pattern").is_some() => json!("9"),
            Some("string") => json!("x".repeat(bytes.max(1))),
            Some("array") => {
                let item = self.value(&schema["items"], 0);
                let fitting = bytes / (item.to_string().len() + 1);
                json!(vec![
                    item;
                    fitting.min(
                        schema["maxItems"].as_u64().unwrap_or(u64::MAX) as usize
                    )
                ])
            }
            _ => {
                let is_required = |name: &str| {
                    schema["required"]
                        .as_array()
                        .is_some_and(|it| it.contains(&json!(name)))
                };
                let fields = schema["properties"].as_object().into_iter().flatten();
                let fields: Vec<_> = fields
                    .filter(|(name, it)| is_required(name) || self.is_list(it))
                    .collect();
                Map::from_iter(
                    fields
                        .iter()
                        .map(|(name, it)| (name.to_string(), self.value(it, bytes / fields.len()))),
                )
                .into()
            }
        }
    }
}
