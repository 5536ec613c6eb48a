//! Compatibility with release 1a6ae8b and later ones, whose data adds base backups, a second timeline, shards that were
//! killed in the middle of transfers, and a projection with retention.

use super::recording::{Recording, command_line};
use super::{OLD_DATA, Release, items, mismatch, text, write_secret};
use crate::on_postgres::support::{DATABASE, Fixture};
use harness::binary::shanraq;
use harness::node::Node;
use harness::wait::wait_until;
use serde_json::{Value, json};

/// Makes each of these functions a test of each release.
macro_rules! test_each_release {
    ($($reason:literal => [$($test:ident,)*])*) => {
        test_each_release!(@ release_1a6ae8b "1a6ae8b" $($($reason $test)*)*);
        test_each_release!(@ release_03a8c76f "03a8c76f" $($($reason $test)*)*);
    };
    (@ $module:ident $commit:literal $($reason:literal $test:ident)*) => {
        mod $module {
            $(
                #[test]
                #[ignore = $reason]
                fn $test() {
                    super::$test(super::Release($commit));
                }
            )*
        }
    };
}

test_each_release! {
    "slow: runs the binary" => [
        a_data_directory_opens_completely_and_its_evidence_verifies,
        two_shards_open_completely_and_their_evidence_verifies,
        a_restored_ledger_accepts_the_rest_of_its_replay_list,
        the_journals_alone_give_the_same_responses,
        the_archives_restore_with_their_recovery_keys,
        a_restore_to_the_first_timeline_keeps_the_same_restrictions,
        a_node_starts_from_the_base_backup_instead_of_replaying_its_journal,
        killed_shards_finish_their_open_transfers,
        a_payment_completes_a_monitoring_pattern_that_the_release_began,
        a_webhook_resumes_at_its_stored_position_with_its_stored_secret,
    ]
    "needs PostgreSQL" => [
        a_journal_in_postgresql_and_its_projection_open_completely,
        both_projections_give_a_reader_the_same_rows,
        stored_cards_open_with_their_keys_and_audit_log,
    ]
}

fn a_data_directory_opens_completely_and_its_evidence_verifies(release: Release) {
    release.assert_main_ledger_opens(if release.0 == "1a6ae8b" { 255 } else { 259 });
}

fn two_shards_open_completely_and_their_evidence_verifies(release: Release) {
    let ledger = Recording::named(release, "shards");
    let request_count = if release.0 == "1a6ae8b" { 51 } else { 54 };
    assert_eq!(items(&ledger.expected["requests"]).len(), request_count);
    ledger.assert_opens(|node| ledger.assert_evidence_verifies(node));
}

fn a_restored_ledger_accepts_the_rest_of_its_replay_list(release: Release) {
    let ledger = Recording::named(release, "timeline");
    assert_eq!(items(&ledger.expected["requests"]).len(), 35);
    ledger.assert_opens(|_| ());
}

fn archived_ledgers(release: Release) -> [Recording; 3] {
    [
        Recording::of(release),
        Recording::named(release, "shards"),
        Recording::named(release, "timeline"),
    ]
}

fn the_journals_alone_give_the_same_responses(release: Release) {
    for ledger in archived_ledgers(release) {
        ledger.remove_derived_files();
        ledger.assert_responses(&ledger.serve("data", ""));
    }
}

fn the_archives_restore_with_their_recovery_keys(release: Release) {
    for ledger in archived_ledgers(release) {
        ledger.assert_restores();
    }
}

fn a_restore_to_the_first_timeline_keeps_the_same_restrictions(release: Release) {
    let ledger = Recording::named(release, "timeline");
    let recorded = &ledger.expected["earlier_restore"];
    let summaries = ledger.run(&format!(
        "backup restore --json --from file://{} --key-file data/keys --to restored {} {}",
        ledger.path("archive").display(),
        command_line(&recorded["arguments"]),
        ledger.key_store_options().join(" ")
    ));
    assert_eq!(mismatch(&summaries.json()[0], &recorded["answer"], true), None);
}

fn a_node_starts_from_the_base_backup_instead_of_replaying_its_journal(release: Release) {
    for ledger in [Recording::of(release), Recording::named(release, "shards")] {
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

fn killed_shards_finish_their_open_transfers(release: Release) {
    for replays_journals in [false, true] {
        let ledger = Recording::named(release, "open-shards");
        if replays_journals {
            ledger.remove_derived_files();
        }
        let shards = serve_separate_shards(&ledger);
        ledger.assert_responses(&shards[0]);
        drop(shards);
        ledger.run("node verify --dir data");
        ledger.run("node verify --dir shard-1 --key-file data/keys");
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
        format!("{OLD_DATA}[shard]\nnumber = 0"),
        format!(
            "{OLD_DATA}key_file = {:?}\n[shard]\nnumber = 1\nfirst = [{:?}]",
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

fn a_payment_completes_a_monitoring_pattern_that_the_release_began(release: Release) {
    let ledger = Recording::of(release);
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

fn a_webhook_resumes_at_its_stored_position_with_its_stored_secret(release: Release) {
    Recording::of(release).assert_webhook_resumes();
}

fn a_journal_in_postgresql_and_its_projection_open_completely(release: Release) {
    release.assert_opens_in_postgres();
}

fn both_projections_give_a_reader_the_same_rows(release: Release) {
    for projection in items(&release.read_json("projection-expected.json.gz")["databases"]) {
        let fixture = Fixture::empty(0);
        release.load_dump(&fixture, "roles.sql", "postgres");
        release.load_dump(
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

fn stored_cards_open_with_their_keys_and_audit_log(release: Release) {
    super::cards::assert_open(release);
}
