//! What only release 03a8c76f stores: its banking features, a Parquet dataset, text without account keys, and new blocks
//! under earlier rules. [`super::since_1a6ae8b`] opens its other data.

use super::recording::Recording;
use super::{Release, items, text};
use harness::wait::wait_until;
use serde_json::json;
use std::collections::BTreeMap;
use std::os::unix::fs::DirBuilderExt as _;
use std::path::{Path, PathBuf};

const RELEASE: Release = Release("03a8c76f");
/// Each ledger, with the number of its recorded requests.
const LEDGERS: [(&str, usize); 3] = [("banking", 124), ("no-privacy", 11), ("rules-9", 14)];

#[test]
#[ignore = "slow: runs the binary"]
fn the_ledgers_open_completely() {
    for (name, request_count) in LEDGERS {
        let ledger = Recording::named(RELEASE, name);
        assert_eq!(items(&ledger.expected["requests"]).len(), request_count);
        ledger.assert_opens(|_| ());
    }
}

#[test]
#[ignore = "slow: runs the binary"]
fn the_journals_alone_give_the_same_responses() {
    for (name, _) in LEDGERS {
        let ledger = Recording::named(RELEASE, name);
        ledger.remove_derived_files();
        ledger.assert_responses(&ledger.serve("data", ""));
    }
}

#[test]
#[ignore = "slow: runs the binary"]
fn the_archives_restore_with_their_recovery_keys() {
    for (name, _) in LEDGERS {
        let ledger = Recording::named(RELEASE, name);
        ledger.assert_restores();
        if let Some(topology) = ledger.expected["topology"].as_str() {
            ledger.run(&format!("cluster inventory --topology kept/{topology}"));
        }
    }
}

#[test]
#[ignore = "slow: runs the binary"]
fn a_parquet_dataset_verifies_and_continues_without_a_changed_file() {
    const VERIFY: &str = "node parquet verify --from parquet --dir data";
    let ledger = Recording::named(RELEASE, "banking");
    let dataset = ledger.path("parquet");
    ledger.run(VERIFY);
    let stored = parquet_files(&dataset);
    assert!(!stored.is_empty());
    let table = format!(
        "[parquet]\nurl = 'file://{}'\ninterval = '10s'",
        dataset.display()
    );
    let mut node = ledger.serve("data", &table);
    let request = json!({ "transfers": [ledger.expected["parquet"]["transfer"]] });
    ledger.user(&node, "shop").call("POST", "/v1/transfers", &request);
    wait_until("the transfer is exported", || {
        parquet_files(&dataset).len() > stored.len()
    });
    node.kill();
    let continued = parquet_files(&dataset);
    for (path, contents) in &stored {
        assert!(continued.get(path) == Some(contents), "{path:?} has changed");
    }
    ledger.run(VERIFY);
}

#[test]
#[ignore = "slow: runs the binary"]
fn an_upgrade_stops_no_payment_and_closes_every_later_ledger() {
    let ledger = Recording::of(RELEASE);
    let node = ledger.serve("data", "");
    let admin = ledger.user(&node, "admin");
    assert_eq!(admin.get("/status")["rules_version"], ledger::RULES_VERSION);
    assert_eq!(
        admin.get("/v1/approval-rules")["unconfirmed_ledgers"],
        json!([7, 398, 756, 978])
    );
    assert_eq!(admin.get("/v1/audit")["durable_reads"], true);
    let report = admin.get("/v1/compliance/report");
    let control = items(&report["controls"])
        .iter()
        .find(|it| it["id"] == "two_person_approval");
    assert_eq!(control.unwrap()["status"], "fail");
    for (number, expected) in [(978, 201), (392, 403)] {
        let [debit, credit, id] = [1, 2, 3].map(|it| 9_000_000 + number * 10 + it);
        let accounts = [debit, credit].map(|id| json!({ "id": id, "ledger": number, "code": 1 }));
        admin.call("POST", "/v1/accounts", &json!({ "accounts": accounts }));
        let transfer = json!({ "debit_account_id": debit, "credit_account_id": credit, "amount": 1, "ledger": number, "code": 1 });
        let (status, response) =
            admin.request_when_available("PUT", &format!("/v1/transfers/{id}"), &transfer);
        assert_eq!(status, expected, "{response}");
    }
    assert!(
        admin
            .run_ok("node check-upgrade")
            .stdout
            .contains("upgraded already")
    );
}

/// The contents of both tables' files, by path.
fn parquet_files(dataset: &Path) -> BTreeMap<PathBuf, Vec<u8>> {
    let entries = |folder: PathBuf| std::fs::read_dir(folder).unwrap().map(|it| it.unwrap().path());
    let partitions = ["accounts", "transfers"]
        .into_iter()
        .flat_map(|table| entries(dataset.join(table)));
    partitions
        .flat_map(entries)
        .filter(|path| path.extension().is_some_and(|it| it == "parquet"))
        .map(|path| (path.clone(), std::fs::read(path).unwrap()))
        .collect()
}

#[test]
#[ignore = "slow: runs the binary"]
fn a_customer_is_erased_from_a_ledger_that_had_no_key_store() {
    let ledger = Recording::named(RELEASE, "no-privacy");
    let erasure = &ledger.expected["erasure"];
    std::fs::DirBuilder::new()
        .mode(0o700)
        .create(ledger.path("key-store"))
        .unwrap();
    for is_replayed in [false, true] {
        let node = ledger.serve("data", "");
        let admin = ledger.user(&node, "admin");
        if !is_replayed {
            admin.call("POST", "/v1/privacy/enable", &json!({}));
            for request in items(&erasure["requests"]) {
                ledger.assert_response(&node, request);
            }
        }
        for read in items(&erasure["reads"]) {
            let (status, response) = admin.request_when_available(text(&read[0]), text(&read[1]), &read[2]);
            assert_eq!(status, 200, "{read}: {response}");
            for erased in items(&erasure["erased_text"]) {
                assert!(!response.to_string().contains(text(erased)), "{read}: {response}");
            }
        }
        drop(node);
        ledger.remove_derived_files();
    }
}
