//! A separate PostgreSQL server for the SQL projection.

use harness::postgres::{Options, Servers};

pub fn start(databases: &[&str]) -> Servers {
    let books = Servers::start(&Options {
        standbys: 0,
        ..Options::default()
    });
    books.create_projection_databases(databases);
    books
}
