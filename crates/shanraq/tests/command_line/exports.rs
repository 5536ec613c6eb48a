//! Tests the anonymized export.

use harness::node::Node;
use std::fs;

#[test]
#[ignore = "slow: runs the binary"]
fn an_anonymized_export_joins_has_no_original_id_and_is_never_overwritten() {
    const PAYER: &str = "700000000000000000001";
    const PAYEE: &str = "700000000000000000002";
    let node = Node::temporary();
    for id in [PAYER, PAYEE] {
        node.run_ok(&format!("account create --id {id} --ledger 978 --code 1"));
    }
    let payment = format!("--debit {PAYER} --credit {PAYEE} --ledger 978 --code 1 --amount 1249");
    node.run_ok(&format!(
        "transfer create --id 1 {payment} --flag pending --metadata {{\"name\":\"Aigerim\"}}"
    ));
    node.run_ok("transfer create --id 2 --pending-id 1 --flag post_pending_transfer");

    let parent = tempfile::tempdir().expect("the directory is created");
    let command = |name: &str| {
        let to = parent.path().join(name);
        format!(
            "ledger export --anonymized --round-amounts 2 --json --out {}",
            to.display()
        )
    };
    let read = |path: &str| fs::read_to_string(parent.path().join(path)).expect("the file was exported");
    let summary = node.run_ok(&command("first")).json();
    assert_eq!(summary["accounts"], 2);
    assert_eq!(summary["transfers"], 2);
    assert_eq!(summary["unique_transfers"], 2);

    let (accounts, transfers) = (read("first/accounts.csv"), read("first/transfers.csv"));
    let rows: Vec<Vec<&str>> = transfers.lines().map(|line| line.split(',').collect()).collect();
    let (hold, post) = (&rows[1], &rows[2]);
    assert_eq!(hold[2..6], ["978", "1", "pending", "1200"]);
    assert_eq!(post[2..], ["978", "1", "post", "1200", hold[6], hold[7], hold[0]]);
    assert!(accounts.contains(hold[6]) && accounts.contains(hold[7]));
    for private in [PAYER, PAYEE, "Aigerim"] {
        assert!(
            !accounts.contains(private) && !transfers.contains(private),
            "{private}"
        );
    }
    assert!(read("first/README.md").contains("pseudonymous"));

    node.run(&command("first")).assert_fails(1, &["EXP-0001"]);
    assert_eq!(read("first/transfers.csv"), transfers);
    node.run_ok(&command("second"));
    assert!(!read("second/accounts.csv").contains(hold[6]));
    node.run(&command("third").replace(" --anonymized", ""))
        .assert_fails(2, &["--anonymized"]);
}
