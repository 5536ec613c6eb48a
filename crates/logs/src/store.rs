//! What a store is told before lines come. Owns: the files that say it, in the words of Elasticsearch and OpenSearch.

/// One index a day, and the types of its fields.
pub const INDEX_TEMPLATE: &str = include_str!("../store/index-template.json");
/// For how long Elasticsearch keeps them (ILM).
pub const LIFECYCLE_ELASTICSEARCH: &str = include_str!("../store/lifecycle-elasticsearch.json");
/// For how long OpenSearch does (ISM). It has no `force_merge`, which would block writes of lines that arrive late.
pub const LIFECYCLE_OPENSEARCH: &str = include_str!("../store/lifecycle-opensearch.json");
/// What is often looked for, by name.
pub const SEARCHES: &str = include_str!("../store/searches.json");
