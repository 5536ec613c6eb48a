//! Tests a ledger whose old blocks have left PostgreSQL.

use crate::on_postgres::support::{DATABASE, Fixture, Payments as _, payments_body};
use harness::binary::{run_checked, shanraq};
use harness::client::Client;
use harness::environment::LISTED_NAME;
use harness::postgres::SUPERUSER;
use harness::wait::wait_until;
use serde_json::{Value, json};
use std::fs;

fn run(fixture: &Fixture, line: &str) {
    run_checked(
        shanraq()
            .args(line.split_whitespace())
            .current_dir(fixture.path("")),
    );
}

fn database_url(fixture: &Fixture, user: &str) -> String {
    format!(
        "postgresql://{user}@127.0.0.1:{}/{DATABASE}",
        fixture.servers.primary.port
    )
}

fn archive_url(fixture: &Fixture, name: &str) -> String {
    format!("file://{}", fixture.path(name).display())
}

/// The directory of the second archive does not exist yet.
fn prunable_fixture() -> Fixture {
    let fixture = Fixture::empty(0);
    let owner = format!(
        "--url {} --password-file {}",
        database_url(&fixture, SUPERUSER),
        fixture.servers.password_file().display()
    );
    run(
        &fixture,
        &format!("node journal migrate {owner} --partition-heights 16"),
    );
    run(
        &fixture,
        &format!("node journal maintain {owner} --allow-pruning-after 1s"),
    );
    fixture.add_writer();
    fs::create_dir(fixture.path("first")).unwrap();
    let config = fs::read_to_string(fixture.path("config.toml")).unwrap();
    let config = format!(
        "{}[archive]\nallow_other_ledgers = true\nurl = {:?}\nprune_after = '1s'\n[archive.second]\nurl = {:?}\n",
        config.replace("[node]\n", "[node]\nsnapshot_rows = 8\nindex_flush_rows = 8\n"),
        archive_url(&fixture, "first"),
        archive_url(&fixture, "second"),
    );
    fs::write(fixture.path("config.toml"), config).unwrap();
    fixture
}

fn pay_to(node: &Client, id: u32, name: &str) -> Value {
    let mut body = payments_body(id..id + 1);
    body["transfers"][0]["metadata"] = json!({ "payee": name });
    node.request_when_available("POST", "/v1/transfers", &body).1["results"][0].clone()
}

/// A page ends after a time limit, so a busy node needs several.
fn first_events(node: &Client, count: usize) -> Vec<Value> {
    let (mut events, mut cursor) = (Vec::new(), String::new());
    while events.len() < count {
        let page = node.get(&format!(
            "/v1/events?limit={}&cursor={cursor}",
            count - events.len()
        ));
        events.extend_from_slice(page["events"].as_array().unwrap());
        assert_eq!(page["has_more"], true, "{page}");
        page["cursor"].as_str().unwrap().clone_into(&mut cursor);
    }
    events
}

#[test]
#[ignore = "needs PostgreSQL"]
fn a_pruned_ledger_keeps_its_history_and_pays_without_its_archives() {
    let fixture = prunable_fixture();
    let path = |name: &str| fixture.path(name).display().to_string();
    let lowest_height = || -> u64 {
        let sql = "select min(height) from shanraq.journal";
        fixture.servers.primary.sql_in(DATABASE, sql).parse().unwrap()
    };
    let mut node = fixture.serve("a");
    node.open_accounts();
    node.run_ok("audit enable");
    fs::write(path("list.csv"), format!("name\n{LISTED_NAME}\n")).unwrap();
    node.run_ok(&format!("compliance screening import {}", path("list.csv")));
    for id in 100..180 {
        assert_eq!(node.pay(id..id + 1), ["created"]);
    }
    let events = first_events(&node, 50);
    assert_eq!(lowest_height(), 1, "one archive is not enough");
    assert!(
        node.get_text("/metrics").contains("\nshanraq_archive_height 0\n"),
        "the gauge shows the worse archive"
    );
    fs::create_dir(path("second")).unwrap();
    wait_until("two partitions are pruned", || lowest_height() >= 32);
    let second = archive_url(&fixture, "second");
    run(&fixture, &format!("backup bundle --to {second} --key-file keys"));

    node.kill();
    fs::rename(path("first"), path("first-away")).unwrap();
    fs::rename(path("second"), path("second-away")).unwrap();
    let mut node = fixture.serve("a");
    assert_eq!(pay_to(&node, 200, "Shop")["result"], "created");
    assert_eq!(pay_to(&node, 201, LISTED_NAME)["refused_by"], "compliance");
    let (_, problem) = node.request("", "GET", "/v1/events?limit=50", &Value::Null);
    assert_eq!(problem["code"], "API-0076");

    // The first archive is lost, and a new node fills it from the second.
    node.kill();
    fs::create_dir(path("first")).unwrap();
    fs::rename(path("second-away"), path("second")).unwrap();
    let mut node = fixture.serve("b");
    assert_eq!(node.credited_total(), "405");
    assert_eq!(node.pay(100..101), ["exists"]);
    assert!(node.get_text("/v1/accounts/2/transfers").contains("\"150\""));
    assert_eq!(first_events(&node, 50), events);
    node.run_ok(&format!("audit prove 101 --out {}", path("proof")));
    node.run_ok(&format!("audit export --out {}", path("export")));
    node.run_ok(&format!(
        "ledger export --anonymized --out {}",
        path("anonymized")
    ));
    wait_until("the first archive is filled", || {
        !node.get_text("/metrics").contains("\nshanraq_archive_height 0\n")
    });
    wait_until("the first archive has the recovery bundle", || {
        let mut ledgers = fs::read_dir(path("first")).unwrap();
        ledgers.any(|ledger| ledger.unwrap().path().join("kit-index").exists())
    });

    node.kill();
    let (archive, database) = (
        archive_url(&fixture, "first"),
        database_url(&fixture, "test_writer"),
    );
    run(
        &fixture,
        &format!("backup verify --from {archive} --key-file keys"),
    );
    run(
        &fixture,
        &format!("backup restore --from {archive} --key-file keys --to restored"),
    );
    fs::remove_file(path("restored/was-archived")).unwrap();
    assert_eq!(fixture.serve_embedded("restored").credited_total(), "405");
    let source = format!("--from {database} --from-password-file password --from-config config.toml");
    run(
        &fixture,
        &format!("node migrate {source} --durability local --key-file keys --to moved"),
    );
    run(&fixture, "node verify --dir moved");
}
