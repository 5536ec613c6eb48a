//! A journal in PostgreSQL: the export moves with the writer.

use super::{open, table, wait_for_rows};
use crate::on_postgres::members::wait_for_writer;
use crate::on_postgres::support::{Fixture, Payments as _};
use harness::binary::run;
use harness::node::Node;
use harness::s3::{self, S3Server};
use harness::wait::eventually;
use parquet_export::{Dataset, Objects};
use server::config::Config;
use std::fs;

fn configure(fixture: &Fixture, table: &str) {
    let path = fixture.path("config.toml");
    fs::write(&path, format!("{table}{}", fs::read_to_string(&path).unwrap())).unwrap();
}

/// Only a confirmed writer removes a file that does not continue the sequence.
fn wait_for_removal_of_a_stray_file(dataset: &Dataset) {
    let stray = "transfers/shard=0/0000009999.parquet";
    assert!(dataset.create(stray, b"PAR1".to_vec()).unwrap());
    eventually(|| dataset.get(stray).unwrap().is_none());
}

#[test]
#[ignore = "needs PostgreSQL and an S3 server"]
fn a_new_writer_continues_the_export_in_a_bucket() {
    let (fixture, etcd) = (Fixture::start(0), harness::etcd::Servers::start(1));
    let (store, port) = (tempfile::tempdir().unwrap(), harness::ports::reserve(8));
    s3::write_files(store.path());
    let _server = S3Server::start(store.path(), port, 1_000);
    let [credentials, ca] = ["credentials", "authorities.pem"].map(|it| store.path().join(it));
    configure(
        &fixture,
        &format!(
            "[parquet]\nurl = 's3://bank/history'\ninterval = '200ms'\nendpoint = 'https://127.0.0.1:{port}'\n\
             credentials_file = {credentials:?}\nca_file = {ca:?}\n"
        ),
    );
    let settings = Config::read(&fixture.path("config.toml"))
        .unwrap()
        .parquet
        .unwrap();
    let dataset = Dataset::open(&settings.place).unwrap();
    let mut nodes = Vec::from(["a", "b"].map(|name| fixture.serve_member(name, &etcd.endpoints())));
    let writer = nodes.swap_remove(wait_for_writer(&nodes));
    writer.open_accounts();
    writer.pay(100..150);
    wait_for_rows(&dataset, [2, 50]);
    writer.pay(150..200);
    drop(writer);
    eventually(|| nodes[0].try_pay(200..250).is_some());
    wait_for_rows(&dataset, [2, 150]);
    wait_for_removal_of_a_stray_file(&dataset);
    eventually(|| {
        nodes[0]
            .get_text("/metrics")
            .contains("shanraq_parquet_removed_files_total 1\n")
    });

    let report = run(&format!(
        "node parquet verify --json --config {}",
        fixture.path("a.toml").display()
    ))
    .json();
    let transfers = &report["tables"][1];
    assert!(
        report["ok"] == true && transfers["rows"] == 150 && transfers["unexported_rows"] == 0,
        "{report}"
    );
}

#[test]
#[ignore = "needs PostgreSQL"]
fn a_replaced_standalone_node_leaves_its_successors_files_alone() {
    let fixture = Fixture::start(0);
    fs::create_dir(fixture.path("history")).unwrap();
    configure(&fixture, &table(&fixture.path("history")));
    let (dataset, log) = (open(&fixture.path("history")), fixture.path("log"));
    let old = Node::start_with_log(
        &mut fixture.serve_command("config.toml", "old", "127.0.0.1:0"),
        &log,
    );
    old.open_accounts();
    old.pay(100..110);
    wait_for_rows(&dataset, [2, 10]);
    let new = fixture.serve("new");
    new.pay(110..120);
    let has_given_up = || fs::read_to_string(&log).unwrap().contains("PQT-0005");
    eventually(|| has_given_up() || old.try_request("GET", "/status", "", "").is_none());
    assert!(
        !fs::read_to_string(&log)
            .unwrap()
            .contains("removed Parquet files")
    );
    wait_for_removal_of_a_stray_file(&dataset);
    wait_for_rows(&dataset, [2, 20]);
}
