//! `account create` opens an account with all its parts.

use harness::node::Node;
use serde_json::json;

#[test]
#[ignore = "slow: runs the binary"]
fn one_command_opens_an_account_whose_parts_survive_a_crash() {
    let directory = tempfile::tempdir().unwrap();
    let data = directory.path().join("data");
    let mut node = Node::start_in(&data);
    let create =
        "account create --json --currency EUR --name Ann --number C1 --customer 7 --overdraft-limit 5.00";
    let opened = node.run_ok(create).json();
    node.run(create).assert_fails(1, &["account_number_taken"]);
    node.run("account create --name Ann")
        .assert_fails(1, &["--currency"]);
    node.kill();

    let node = Node::start_in(&data);
    let get = format!("account get {} --json", opened[0]["id"].as_str().unwrap());
    let it = node.run_ok(&get).json()[0].take();
    assert_eq!(
        json!([
            it["ledger"],
            it["name"],
            it["account_number"],
            it["user_data_128"],
            it["overdraft_limit"]
        ]),
        json!([978, "Ann", "C1", "7", "500"])
    );
}
