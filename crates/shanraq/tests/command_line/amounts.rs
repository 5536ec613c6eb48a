//! Tests how integer and decimal amounts are parsed and printed.

use harness::binary::run;
use harness::node::Node;

/// A node with a euro ledger and two accounts.
pub(super) fn euro_node() -> Node {
    let node = Node::temporary();
    node.run_ok("ledger describe --ledger 978 --currency EUR --name Euro");
    for id in [1, 2] {
        node.run_ok(&format!("account create --id {id} --ledger 978 --code 1"));
    }
    node
}

const CREATE: &str = "transfer create --json --debit 1 --credit 2 --ledger 978 --code 1";

#[test]
#[ignore = "slow: runs the binary"]
fn an_integer_is_minor_units_and_a_decimal_is_currency_units() {
    let node = euro_node();
    for (id, amount) in [(1, "1250"), (2, "12.50")] {
        let output = node
            .run_ok(&format!("{CREATE} --id {id} --amount {amount}"))
            .json();
        assert_eq!(output[0]["amount"], "1250", "{output}");
        assert_eq!(output[0]["currency"], "EUR");
    }
    let shown = node.run_ok("transfer get 2").stdout;
    assert!(shown.contains("1250  (12.50 EUR)"), "{shown}");
    let shown = node.run_ok("account get 2").stdout;
    assert!(shown.contains("2500  (25.00 EUR)"), "{shown}");
    for (amount, parts) in [
        ("12.5", ["2 decimals, not 1", "minor units"]),
        ("12.500", ["2 decimals, not 3", "minor units"]),
    ] {
        node.run(&format!("{CREATE} --id 9 --amount {amount}"))
            .assert_fails(1, &parts);
    }
    for (amount, message) in [
        ("-5", "negative"),
        ("-5.00", "negative"),
        ("12,50", "1250 for 12.50"),
    ] {
        run(&format!("{CREATE} --id 9 --amount {amount}")).assert_fails(2, &["--amount", message]);
    }
    run(&format!("{CREATE} --id 9")).assert_fails(2, &["--amount is required"]);
    assert_eq!(node.run("transfer get 9").code, 2, "nothing was booked");
}

#[test]
#[ignore = "slow: runs the binary"]
fn a_wrong_amount_is_reported_with_its_own_flag_only() {
    let node = euro_node();
    for (command, flag) in [
        (format!("{CREATE} --id 9").as_str(), "--amount"),
        ("approval rule set --ledger 978", "--above"),
        ("compliance limit set --account 1", "--daily-amount"),
        ("transfer list --ledger 978", "--amount-max"),
    ] {
        let expected = format!("shanraq: {flag}: ledger 978 EUR has 2 decimals");
        node.run(&format!("{command} {flag} 12.5"))
            .assert_fails(1, &[&expected]);
    }
}

#[test]
#[ignore = "slow: runs the binary"]
fn a_decimal_amount_needs_a_described_ledger() {
    let node = Node::temporary();
    node.run_ok("account create --id 1 --ledger 7 --code 1");
    node.run_ok("account create --id 2 --ledger 7 --code 1");
    let create = "transfer create --id 1 --debit 1 --credit 2 --ledger 7 --code 1";
    node.run(&format!("{create} --amount 12.50"))
        .assert_fails(1, &["1250 for 12.50", "ledger describe --ledger 7"]);
    let output = node.run_ok(&format!("{create} --amount 1250")).stdout;
    assert!(output.contains("amount               1250\n"), "{output}");
}

#[test]
#[ignore = "slow: runs the binary"]
fn posting_and_voiding_default_to_the_full_amount() {
    let node = euro_node();
    let hold = |id: u32| node.run_ok(&format!("{CREATE} --id {id} --amount 40.00 --flag pending"));
    let post = "transfer create --json --flag post_pending_transfer";
    hold(1);
    assert_eq!(
        node.run_ok(&format!("{post} --id 11 --pending-id 1")).json()[0]["amount"],
        "4000"
    );
    hold(2);
    let partial_post = node
        .run_ok(&format!("{post} --id 12 --pending-id 2 --amount 15.00"))
        .json();
    assert_eq!(
        partial_post[0]["amount"], "1500",
        "the decimals of the pending transfer's ledger"
    );
    hold(3);
    node.run_ok("transfer create --flag void_pending_transfer --id 13 --pending-id 3");
    let account = node.run_ok("account get 1 --json").json();
    assert_eq!(account[0]["debits_posted"], "5500");
    assert_eq!(account[0]["debits_pending"], "0");
}
