//! Compatibility with release 1a6ae8b, which adds base backups, a second timeline, shards that were killed in the middle
//! of transfers, and a projection with retention.

use super::recording::{Recording, command_line};
use super::{Release, items, mismatch, text, write_secret};
use crate::on_postgres::support::{DATABASE, Fixture};
use harness::binary::shanraq;
use harness::node::Node;
use harness::wait::wait_until;
use serde_json::{Value, json};

const RELEASE: Release = Release("1a6ae8b");

#[test]
#[ignore = "slow: runs the binary"]
fn a_data_directory_opens_completely_and_its_evidence_verifies() {
    RELEASE.assert_main_ledger_opens(255);
}

#[test]
#[ignore = "slow: runs the binary"]
fn two_shards_open_completely_and_their_evidence_verifies() {
    let ledger = Recording::named(RELEASE, "shards");
    assert_eq!(items(&ledger.expected["requests"]).len(), 51);
    ledger.assert_opens(|node| ledger.assert_evidence_verifies(node));
}

#[test]
#[ignore = "slow: runs the binary"]
fn a_restored_ledger_accepts_the_rest_of_its_replay_list() {
    let ledger = Recording::named(RELEASE, "timeline");
    assert_eq!(items(&ledger.expected["requests"]).len(), 35);
    ledger.assert_opens(|_| ());
}

fn archived_ledgers() -> [Recording; 3] {
    [
        Recording::of(RELEASE),
        Recording::named(RELEASE, "shards"),
        Recording::named(RELEASE, "timeline"),
    ]
}

#[test]
#[ignore = "slow: runs the binary"]
fn the_journals_alone_give_the_same_responses() {
    for ledger in archived_ledgers() {
        ledger.remove_derived_files();
        ledger.assert_responses(&ledger.serve("data", ""));
    }
}

#[test]
#[ignore = "slow: runs the binary"]
fn the_archives_restore_with_their_recovery_keys() {
    for ledger in archived_ledgers() {
        ledger.assert_restores();
    }
}

#[test]
#[ignore = "slow: runs the binary"]
fn a_restore_to_the_first_timeline_keeps_the_same_restrictions() {
    let ledger = Recording::named(RELEASE, "timeline");
    let recorded = &ledger.expected["earlier_restore"];
    let summaries = ledger.run(&format!(
        "restore --json --from file://{} --key-file data/keys --to restored {} {}",
        ledger.path("archive").display(),
        command_line(&recorded["arguments"]),
        ledger.key_store_options().join(" ")
    ));
    assert_eq!(mismatch(&summaries.json()[0], &recorded["answer"], true), None);
}

#[test]
#[ignore = "slow: runs the binary"]
fn a_node_starts_from_the_base_backup_instead_of_replaying_its_journal() {
    for ledger in [Recording::of(RELEASE), Recording::named(RELEASE, "shards")] {
        ledger.remove_derived_files();
        let node = ledger.serve_with_archive("data", "archive", "");
        let metrics = ledger.user(&node, "admin").get_text("/metrics");
        let sample = metrics
            .lines()
            .find(|line| line.starts_with("shanraq_startup_replayed_blocks"))
            .unwrap();
        let replayed: u64 = sample.rsplit(' ').next().unwrap().parse().unwrap();
        assert!(
            replayed < ledger.expected["base_backup"]["height"].as_u64().unwrap(),
            "{sample}"
        );
        ledger.assert_responses(&node);
    }
}

#[test]
#[ignore = "slow: runs the binary"]
fn killed_shards_finish_their_open_transfers() {
    for replays_journals in [false, true] {
        let ledger = Recording::named(RELEASE, "open-shards");
        if replays_journals {
            ledger.remove_derived_files();
        }
        let shards = serve_separate_shards(&ledger);
        ledger.assert_responses(&shards[0]);
        drop(shards);
        ledger.run("verify --dir data");
        ledger.run("verify --dir shard-1 --key-file data/keys");
    }
}

/// The shards have stored each other's address, so those are replaced with reserved ones first.
fn serve_separate_shards(ledger: &Recording) -> [Node; 2] {
    let directories = ["data", "shard-1"];
    let addresses = directories.map(|_| format!("127.0.0.1:{}", harness::ports::reserve(1)));
    for directory in directories {
        for name in ["shard-marks", "shard-peers"] {
            let path = ledger.path(directory).join(name);
            let mut contents = std::fs::read_to_string(&path).unwrap();
            for (recorded, address) in items(&ledger.expected["addresses"]).iter().zip(&addresses) {
                contents = contents.replace(text(recorded), address);
            }
            write_secret(&path, &contents);
        }
    }
    let settings = [
        "shard.number = 0".to_owned(),
        format!(
            "node.key_file = {:?}\nshard = {{ number = 1, first = [{:?}] }}",
            ledger.path("data/keys"),
            addresses[0]
        ),
    ];
    [0, 1].map(|shard| {
        let config = ledger.path(&format!("shard-{shard}.toml"));
        std::fs::write(&config, &settings[shard]).unwrap();
        let mut serve = shanraq();
        serve
            .args(["serve", "--json", "--listen", &addresses[shard], "--config"])
            .arg(config);
        Node::start(serve.arg("--dir").arg(ledger.path(directories[shard])))
    })
}

#[test]
#[ignore = "slow: runs the binary"]
fn a_payment_completes_a_monitoring_pattern_that_the_release_began() {
    let ledger = Recording::of(RELEASE);
    let window = &ledger.expected["window"];
    if jiff::Timestamp::now().as_second() > window["until"].as_i64().unwrap() {
        eprintln!("the recorded payments have left the longest monitoring window");
        return;
    }
    let node = ledger.serve("data", "");
    ledger.user(&node, "shop").call(
        "POST",
        "/v1/transfers",
        &json!({ "transfers": [window["transfer"]] }),
    );
    let officer = ledger.user(&node, "officer");
    for (account, count) in window["cases"].as_object().unwrap() {
        let path = format!("/v1/compliance/cases?account_id={account}");
        wait_until(&path, || *count == items(&officer.get(&path)["cases"]).len());
    }
}

#[test]
#[ignore = "slow: runs the binary"]
fn a_webhook_resumes_at_its_stored_position_with_its_stored_secret() {
    Recording::of(RELEASE).assert_webhook_resumes();
}

#[test]
#[ignore = "needs PostgreSQL"]
fn a_journal_in_postgresql_and_its_projection_open_completely() {
    RELEASE.assert_opens_in_postgres();
}

#[test]
#[ignore = "needs PostgreSQL"]
fn both_projections_give_a_reader_the_same_rows() {
    for projection in items(&RELEASE.read_json("projection-expected.json.gz")["databases"]) {
        let fixture = Fixture::empty(0);
        RELEASE.load_dump(&fixture, "roles.sql", "postgres");
        RELEASE.load_dump(
            &fixture,
            projection["dump"].as_str().unwrap_or("postgres.sql.gz"),
            DATABASE,
        );
        fixture.migrate("projection");
        for recorded in items(&projection["queries"]) {
            let sql = format!(
                "set timezone = 'UTC'; set role shanraq_projection_reader; {}",
                text(&recorded["query"])
            );
            let output = fixture.servers.primary.sql_in(DATABASE, &sql);
            let mut rows: Vec<&str> = output.lines().filter(|line| *line != "SET").collect();
            if recorded["ordered"] != true {
                rows.sort_unstable();
            }
            assert_eq!(
                mismatch(&Value::from(rows), &recorded["rows"], false),
                None,
                "{sql}"
            );
        }
    }
}

#[test]
#[ignore = "needs PostgreSQL"]
fn stored_cards_open_with_their_keys_and_audit_log() {
    super::cards::assert_open(RELEASE);
}
