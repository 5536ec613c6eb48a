//! The setup files for an Elasticsearch or OpenSearch log store, to be applied before any logs are shipped.

/// The template for the daily indexes, with the field mappings. A field must keep its type, or it conflicts
/// with the existing indexes: add a multi-field such as `shanraq.took_ms.number` instead.
pub const INDEX_TEMPLATE: &str = include_str!("../store/index-template.json");
/// The retention policy for Elasticsearch (ILM).
pub const LIFECYCLE_ELASTICSEARCH: &str = include_str!("../store/lifecycle-elasticsearch.json");
/// The retention policy for OpenSearch (ISM). It has no `force_merge`, which would block writes of lines that
/// arrive late.
pub const LIFECYCLE_OPENSEARCH: &str = include_str!("../store/lifecycle-opensearch.json");
/// Named saved searches.
pub const SEARCHES: &str = include_str!("../store/searches.json");
