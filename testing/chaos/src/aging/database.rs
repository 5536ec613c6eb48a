//! One PostgreSQL server with a journal that may be pruned.

use harness::binary::{run_checked, shanraq};
use harness::postgres::{Options, SUPERUSER, Servers};
use std::path::Path;

const NAME: &str = "shanraq";
const PASSWORD: &str = "only for tests";

pub struct Database(Servers);

impl Database {
    pub fn start(partition_heights: u64) -> Self {
        let servers = Servers::start(&Options {
            standbys: 0,
            ..Options::default()
        });
        let _ = servers.primary.sql(&format!("create database {NAME}"));
        let url = format!(
            "postgresql://{SUPERUSER}@127.0.0.1:{}/{NAME}",
            servers.primary.port
        );
        for line in [
            format!("node journal migrate --partition-heights {partition_heights} --url {url}"),
            format!("node journal maintain --allow-pruning-after 1s --url {url}"),
        ] {
            run_checked(
                shanraq()
                    .args(line.split(' '))
                    .arg("--password-file")
                    .arg(servers.password_file()),
            );
        }
        let role = format!("create role test_writer login password '{PASSWORD}' in role shanraq_writer");
        let _ = servers.primary.sql_in(NAME, &role);
        Self(servers)
    }

    /// Writes the password into `directory`, and returns the table for a node's configuration.
    pub fn settings(&self, directory: &Path) -> String {
        let file = directory.join("password");
        std::fs::write(&file, PASSWORD).expect("the password is written");
        format!(
            "[journal.postgres]\nhosts = ['127.0.0.1:{}']\nuser = 'test_writer'\npassword_file = {file:?}\ndurability = 'local'\n",
            self.0.primary.port
        )
    }

    pub fn lowest_height(&self) -> u64 {
        self.number("select min(height) from shanraq.journal")
    }

    /// The schema's tables and indexes. The catalog and the WAL would hide the growth of a small journal.
    pub fn bytes(&self) -> u64 {
        self.number(
            "select sum(pg_total_relation_size(oid)) from pg_class \
             where relkind = 'r' and relnamespace = 'shanraq'::regnamespace",
        )
    }

    fn number(&self, sql: &str) -> u64 {
        self.0
            .primary
            .sql_in(NAME, sql)
            .parse()
            .expect("the result is a number")
    }
}
