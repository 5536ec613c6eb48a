//! Checks the saved objects in `deploy/logs/dashboard.ndjson` against each other and against the index
//! template. No OpenSearch Dashboards or Kibana is involved.

use logs::store::INDEX_TEMPLATE;
use serde_json::{Value, json};
use std::collections::{BTreeMap, BTreeSet};

const SAVED_OBJECTS: &str = include_str!("../../../../deploy/logs/dashboard.ndjson");

/// The last migration of each type that both products have. They reject an object with an unknown, newer
/// version, and apply the migrations of Kibana 6 to an object without a version.
const MIGRATION_VERSIONS: [(&str, &str); 4] = [
    ("index-pattern", "7.6.0"),
    ("search", "7.9.3"),
    ("visualization", "7.10.0"),
    ("dashboard", "7.9.3"),
];

/// Mapping types that suit a use of a field.
type FieldTypes = &'static [&'static str];
const ANY_TYPE: FieldTypes = &["keyword", "text", "date", "long", "double"];
const ORDERED_TYPES: FieldTypes = &["date", "long", "double"];

fn saved_objects() -> Vec<Value> {
    let parse = |line| serde_json::from_str(line).unwrap();
    SAVED_OBJECTS.lines().map(parse).collect()
}

fn text(value: &Value) -> &str {
    value
        .as_str()
        .unwrap_or_else(|| panic!("{value} is not a string"))
}

fn items(value: &Value) -> impl Iterator<Item = &Value> {
    value.as_array().into_iter().flatten()
}

/// Parses an attribute that holds JSON in a string. An absent attribute is `null`.
fn embedded_json(attribute: &Value) -> Value {
    serde_json::from_str(attribute.as_str().unwrap_or("null")).unwrap()
}

fn search_source(object: &Value) -> Value {
    embedded_json(&object["attributes"]["kibanaSavedObjectMeta"]["searchSourceJSON"])
}

/// The template's explicit field types by dotted name, including multi-fields.
fn mapped_fields() -> BTreeMap<String, String> {
    fn collect(prefix: &str, mapping: &Value, fields: &mut BTreeMap<String, String>) {
        let children = mapping["properties"]
            .as_object()
            .or(mapping["fields"].as_object());
        for (name, child) in children.into_iter().flatten() {
            if let Some(field_type) = child["type"].as_str() {
                fields.insert(format!("{prefix}{name}"), field_type.to_owned());
            }
            collect(&format!("{prefix}{name}."), child, fields);
        }
    }
    let template: Value = serde_json::from_str(INDEX_TEMPLATE).unwrap();
    let mut fields = BTreeMap::new();
    collect("", &template["template"]["mappings"], &mut fields);
    fields
}

/// The fields that an object aggregates, filters on, sorts by or displays.
fn used_fields(object: &Value) -> Vec<(String, FieldTypes)> {
    let attributes = &object["attributes"];
    let mut fields = Vec::new();
    let mut add = |name: &str, types: FieldTypes| fields.push((name.to_owned(), types));
    for aggregation in items(&embedded_json(&attributes["visState"])["aggs"]) {
        let types: FieldTypes = match text(&aggregation["type"]) {
            "count" => continue,
            "terms" => &["keyword"],
            "date_histogram" => &["date"],
            "avg" | "max" => ORDERED_TYPES,
            other => panic!("add the field types that suit the aggregation {other} to this test"),
        };
        add(text(&aggregation["params"]["field"]), types);
    }
    let source = search_source(object);
    assert_eq!(
        items(&source["filter"]).count(),
        0,
        "this test reads only queries"
    );
    let query = source["query"]["query"].as_str().unwrap_or_default();
    for (name, _) in query.split([' ', '(']).filter_map(|word| word.split_once(':')) {
        add(name, &["keyword", "text"]);
    }
    items(&attributes["columns"]).for_each(|column| add(text(column), ANY_TYPE));
    items(&attributes["sort"]).for_each(|key| add(text(&key[0]), ORDERED_TYPES));
    if let Some(name) = attributes["timeFieldName"].as_str() {
        add(name, &["date"]);
    }
    fields
}

#[test]
fn every_reference_resolves_and_every_object_is_used() {
    let objects = saved_objects();
    let key = |value: &Value| format!("{}/{}", text(&value["type"]), text(&value["id"]));
    let defined: BTreeSet<_> = objects.iter().map(key).collect();
    assert_eq!(defined.len(), objects.len(), "an id occurs twice");

    let mut referenced = BTreeSet::from(["dashboard/shanraq-logs-overview".to_owned()]);
    for object in &objects {
        let source = search_source(object);
        let panels = embedded_json(&object["attributes"]["panelsJSON"]);
        let panel_names = items(&panels).map(|panel| text(&panel["panelRefName"]));
        let used: BTreeSet<_> = panel_names.chain(source["indexRefName"].as_str()).collect();
        let declared = items(&object["references"]).map(|reference| text(&reference["name"]));
        assert_eq!(used, declared.collect(), "{}", key(object));
        referenced.extend(items(&object["references"]).map(key));
    }
    assert_eq!(referenced, defined);
}

#[test]
fn every_used_field_is_mapped_with_a_suitable_type() {
    let mapped = mapped_fields();
    for object in saved_objects() {
        let (id, fields) = (&object["id"], used_fields(&object));
        assert!(
            object["type"] == "dashboard" || !fields.is_empty(),
            "{id} uses no field"
        );
        for (name, types) in fields {
            let actual = mapped.get(&name).map_or("unmapped", String::as_str);
            assert!(
                types.contains(&actual),
                "{id}: {name} is {actual}, expected one of {types:?}"
            );
        }
    }
}

/// OpenSearch Dashboards uses the stored field list instead of reading the mappings.
#[test]
fn the_index_pattern_lists_the_indexes_and_fields_of_the_template() {
    let objects = saved_objects();
    let pattern = objects.iter().find(|object| object["type"] == "index-pattern");
    let attributes = &pattern.unwrap()["attributes"];
    let template: Value = serde_json::from_str(INDEX_TEMPLATE).unwrap();
    assert_eq!(template["index_patterns"], json!([attributes["title"]]));

    let listed: BTreeMap<_, _> = items(&embedded_json(&attributes["fields"]))
        .map(|field| {
            (
                text(&field["name"]).to_owned(),
                text(&field["esTypes"][0]).to_owned(),
            )
        })
        .filter(|(name, _)| !name.starts_with('_'))
        .collect();
    assert_eq!(listed, mapped_fields());
}

#[test]
fn every_object_has_a_version_that_both_products_know() {
    let versions = BTreeMap::from(MIGRATION_VERSIONS);
    for object in saved_objects() {
        let object_type = text(&object["type"]);
        let expected = json!({ object_type: versions[object_type] });
        assert_eq!(object["migrationVersion"], expected, "{}", object["id"]);
    }
}
