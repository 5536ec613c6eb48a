//! Normalizes the logs of a cluster's services to the Elastic Common Schema (ECS), which Elasticsearch and
//! OpenSearch understand.
//!
//! This crate defines the common format ([`Record`]), parses each service's own format into it
//! ([`LineParser`]), reads files from a given time ([`LogFile`]), and builds and interprets `_bulk` requests
//! ([`bulk`]). It must not use the network, start a process, or pass on customer data that a service wrote to
//! its log.
//!
//! # File map
//!
//! - The record format: `record.rs`. Each service's parser: `formats.rs`.
//! - What may leave the database's log: `postgres.rs`.
//! - The log store's protocol: `bulk.rs`. Its setup files: `../store/`.

pub mod bulk;
mod file;
mod formats;
mod journal;
mod logfmt;
mod postgres;
pub mod printing;
mod record;
pub mod store;
mod timestamp;

pub use file::{LogFile, SERVICES, files_of_host};
pub use formats::{LineParser, ecs_field_name};
pub use journal::{JournalParser, OUTPUT_FIELDS as JOURNAL_FIELDS};
pub use record::{ECS_VERSION, Fields, Level, Record, escape_for_terminal, parse_trace_id};
pub use timestamp::parse_since;
