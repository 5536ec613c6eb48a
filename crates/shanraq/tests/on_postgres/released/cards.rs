//! Opens a released card vault.

use super::recording::Recording;
use super::surface::assert_metrics_exist;
use super::{Release, items, mismatch, text, write_secret};
use crate::on_postgres::support::{DATABASE, Fixture};
use harness::binary::shanraq;
use harness::node::Node;
use harness::postgres::SUPERUSER;
use serde_json::Value;

pub fn assert_open(release: Release) {
    let fixture = Fixture::empty(0);
    release.load_dump(&fixture, "cards.sql.gz", DATABASE);
    let cards = Recording {
        expected: release.read_json("cards-expected.json.gz"),
        folder: tempfile::tempdir().unwrap(),
    };
    write_secret(&cards.path("keys"), text(&cards.expected["key_file"]));
    let url = format!(
        "postgresql://{SUPERUSER}@127.0.0.1:{}/{DATABASE}",
        fixture.servers.primary.port
    );
    let database = format!(
        "[database]\nurl = '{url}'\npassword_file = {:?}",
        fixture.servers.password_file()
    );
    std::fs::write(
        cards.path("cards.toml"),
        format!("listen = '127.0.0.1:0'\nkey_file = 'keys'\n{database}"),
    )
    .unwrap();
    cards.run("cards init --config cards.toml");
    let log = cards.run("cards audit --json --config cards.toml").stdout;
    let rows: Vec<Value> = log
        .lines()
        .map(|line| serde_json::from_str(line).unwrap())
        .collect();
    assert_eq!(mismatch(&rows.into(), &cards.expected["audit"], true), None);
    let server = Node::start(
        shanraq()
            .args(["cards", "serve", "--json", "--config"])
            .arg(cards.path("cards.toml")),
    );
    for request in items(&cards.expected["requests"]) {
        cards.assert_response(&server, request);
    }
    assert_metrics_exist(&server, &release.read_json("surface.json")["card_vault_metrics"]);
}
