//! A node's health, and the reports on changes of the writer.

use schemars::JsonSchema;
use serde_json::{Map, Value};

/// The process is responding.
#[derive(JsonSchema)]
pub struct Health {
    /// Always `ok`.
    #[schemars(extend("enum" = ["ok"]))]
    pub status: String,
}

/// The report on one writer change.
#[derive(JsonSchema)]
pub struct Report(pub Map<String, Value>);

/// Reports on writer changes.
#[derive(JsonSchema)]
pub struct ReportList {
    /// Newest first.
    pub reports: Vec<Report>,
}
