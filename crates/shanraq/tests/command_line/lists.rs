//! Tests listing and looking up accounts, transfers and ledgers.

use harness::node::Node;

#[test]
#[ignore = "slow: runs the binary"]
fn accounts_are_filtered_by_ledger_and_code_and_missing_ids_are_reported() {
    let node = Node::temporary();
    node.run_ok("ledger describe --ledger 392 --currency JPY");
    for (id, ledger, code) in [(5, 978, 1), (3, 978, 2), (4, 392, 1)] {
        node.run_ok(&format!(
            "account create --id {id} --ledger {ledger} --code {code}"
        ));
    }
    let ids = |filter: &str| -> Vec<String> {
        let found = node.run_ok(&format!("account list --json{filter}")).json();
        let found = found.as_array().expect("the accounts are an array").iter();
        found
            .map(|it| it["id"].as_str().expect("the id is a string").to_owned())
            .collect()
    };
    assert_eq!(ids(""), ["5", "3", "4"]);
    assert_eq!(ids(" --ledger 978"), ["5", "3"]);
    assert_eq!(ids(" --ledger 978 --code 2"), ["3"]);
    assert_eq!(ids(" --code 1 --limit 1"), ["5"]);
    assert_eq!(ids(" --ledger 1"), [""; 0]);
    let table = node.run_ok("account list").stdout;
    assert_eq!(table.lines().count(), 4, "{table}");
    assert!(
        table
            .lines()
            .last()
            .is_some_and(|line| line.contains("JPY") && line.ends_with(" 4")),
        "{table}"
    );

    let output = node.run("account get 5 99");
    output.assert_fails(2, &["there is no account 99"]);
    assert!(output.stdout.contains("id                   5\n"), "{output:?}");
    node.run("transfer get 77")
        .assert_fails(2, &["there is no transfer 77"]);
    for subcommand in ["transfers", "balance"] {
        node.run(&format!("account {subcommand} 99"))
            .assert_fails(1, &["account 99", "does not exist"]);
    }
}

#[test]
#[ignore = "slow: runs the binary"]
fn a_list_continues_across_pages() {
    let node = Node::temporary();
    let accounts: Vec<_> = (1..=8_200)
        .map(|id| format!("{{\"id\":\"{id}\",\"ledger\":1,\"code\":1}}"))
        .collect();
    for page in accounts.chunks(4_100) {
        node.post("/v1/accounts", &format!("{{\"accounts\":[{}]}}", page.join(",")));
    }
    let listed = node.run_ok("account list --json").json();
    assert_eq!(listed.as_array().map(Vec::len), Some(8_200));
    assert_eq!(listed[8_199]["id"], "8200");
}

#[test]
#[ignore = "slow: runs the binary"]
fn a_ledger_takes_its_decimals_from_its_currency() {
    let node = Node::temporary();
    let described = node
        .run_ok("ledger describe --ledger 414 --currency KWD --json")
        .json();
    assert_eq!(
        (&described[0]["result"], &described[0]["scale"]),
        (&"described".into(), &3.into())
    );
    node.run_ok("ledger describe --ledger 9 --currency POINTS --scale 0 --name Loyalty");
    node.run("ledger describe --ledger 8 --currency MILES")
        .assert_fails(1, &["--scale: is required"]);
    node.run("ledger describe --ledger 414 --currency KWD --scale 2 --json")
        .assert_fails(2, &[]);
    // Omitting --name keeps the current name.
    node.run_ok("ledger describe --ledger 9 --currency POINTS --scale 0");
    let listed = node.run_ok("ledger list --json").json();
    assert_eq!(listed[0]["name"], "Loyalty");
    assert_eq!(listed[1]["currency"], "KWD");
    assert!(node.run_ok("ledger list").stdout.contains("KWD"));
}
