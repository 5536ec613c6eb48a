//! The integration tests of `shanraq`, in one binary so that they are linked once.

mod acme;
mod audit_trail;
mod bank;
mod command_line;
mod currencies;
mod environment;
mod logs;
mod on_postgres;
mod parquet;
mod resources;
mod support;
mod system;
