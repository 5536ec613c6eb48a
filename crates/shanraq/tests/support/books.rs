//! A separate PostgreSQL server for the SQL projection, set up as the manual says.

use harness::postgres::{Options, Servers};

pub const PASSWORD: &str = "only for tests";

/// Starts a server with the logins `shanraq_owner` and `projector`, and these empty databases.
pub fn start(databases: &[&str]) -> Servers {
    let books = Servers::start(&Options {
        standbys: 0,
        ..Options::default()
    });
    let _ = books.primary.sql(&format!(
        "create role shanraq_owner login password '{PASSWORD}'; create role shanraq_projection_reader; \
         create role shanraq_projection in role shanraq_projection_reader; \
         create role projector login password '{PASSWORD}' in role shanraq_projection"
    ));
    for database in databases {
        let _ = books
            .primary
            .sql(&format!("create database {database} owner shanraq_owner"));
    }
    books
}
