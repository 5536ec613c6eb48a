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
    let it = node.get(&format!("/v1/accounts/{}", opened[0]["id"].as_str().unwrap()));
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
