//! Tests `status`, `transfer list`, the shared argument types and the help.

use super::amounts::euro_node;
use harness::binary::{run, shanraq};

const PAY: &str = "transfer create --json --debit 1 --credit 2 --code 1";
const IBAN: &str = "DE89370400440532013000";

#[test]
#[ignore = "slow: runs the binary"]
fn transfer_get_shows_the_details_and_accepts_the_id_of_a_capture() {
    let node = euro_node();
    node.run_ok(&format!(
        "{PAY} --id 1 --amount 1EUR --flag pending --creditor name=Hotel --remittance Room"
    ));
    node.send("POST", "/v1/transfers/1/capture", "", r#"{"id":"2"}"#)
        .expect("the node responds");
    let shown = node.run_ok("transfer get 1 2 --json").json();
    assert_eq!(shown[0]["creditor"]["name"], "Hotel");
    assert_eq!(shown[0]["remittance"], "Room");
    assert_eq!(shown[1]["transaction_id"], "2");
    assert_eq!(shown[1]["pending_id"], "1");
}

#[test]
#[ignore = "slow: runs the binary"]
fn currencies_account_numbers_and_dates_are_accepted() {
    let node = euro_node();
    node.run_ok(&format!("account set-number 2 {IBAN}"));
    node.run_ok("account describe 2 --name Aigerim");
    node.run_ok("ledger time-zone set Asia/Tokyo");
    node.run_ok(&format!("{PAY} --id 1 --amount 100EUR"));
    node.run_ok("transfer refund 1 --id 2 --amount 0.5EUR");
    let today = jiff::Timestamp::now().in_tz("Asia/Tokyo").unwrap().date();
    let balance = node.run_ok(&format!("account balance {IBAN} --at {today} --json"));
    assert_eq!(balance.json()[0]["balance"], "9950");
    let list = node.run_ok("account list --ledger EUR --names").stdout;
    assert!(list.contains(" 99.50  Aigerim"), "{list}");
    let report = node.run_ok(&format!("report accounts --ledger EUR --account {IBAN}"));
    assert!(report.stdout.contains("99.50"), "{report:?}");
    let limit = node.run_ok(&format!(
        "compliance limit set --account {IBAN} --daily-amount 5000EUR"
    ));
    assert!(limit.stdout.contains("account 2: 5000.00 EUR"), "{limit:?}");

    let due = today.tomorrow().unwrap().tomorrow().unwrap();
    node.run_ok(&format!("{PAY} --id 3 --amount 1EUR --not-before {due}"));
    let midnight: jiff::Timestamp = format!("{due}T00:00:00+09:00").parse().unwrap();
    let state = node.run_ok("transfer get --state 3 --json").json();
    assert_eq!(state[0]["not_before"], midnight.as_nanosecond().to_string());

    node.run(&format!("{PAY} --id 9 --ledger EUR --amount 1USD"))
        .assert_fails(1, &["EUR, not USD"]);
    node.run_ok("ledger describe --ledger 979 --currency EUR");
    node.run(&format!("{PAY} --id 9 --ledger EUR --amount 1EUR"))
        .assert_fails(1, &["978, 979"]);
    node.run_ok(&format!("{PAY} --id 9 --amount 1EUR"));
}

#[test]
#[ignore = "slow: runs the binary"]
fn a_payment_states_its_details_and_needs_no_ledger_or_code() {
    let node = euro_node();
    let payment = "--id 1 --debit 1 --credit 2 --amount 12.50 --creditor name=Alder --remittance Rent --reference order-1";
    for command in ["preview", "create"] {
        let pay = |number: &str| format!("transfer {command} {payment} --creditor account_number={number}");
        node.run(&pay("DE89370400440532013001"))
            .assert_fails(1, &["wrong check digits"]);
        node.run_ok(&pay(IBAN));
    }
    node.run_ok("transfer refund 1 --id 2 --amount 1.00 --remittance Overpaid");
    let found = node.run_ok("transfer find order-1 --json").json();
    let payee = serde_json::json!({ "name": "Alder", "account_number": IBAN });
    assert_eq!([&found[0]["creditor"], &found[1]["debtor"]], [&payee; 2]);
    assert_eq!(
        [&found[0]["remittance"], &found[1]["remittance"]],
        ["Rent", "Overpaid"]
    );
    assert_eq!([&found[0]["ledger"], &found[0]["code"]], [978, 1]);
}

#[test]
#[ignore = "slow: runs the binary"]
fn transfers_are_listed_by_amount_date_and_state() {
    let node = euro_node();
    node.run_ok(&format!("{PAY} --id 1 --amount 12.50EUR"));
    node.run_ok(&format!("{PAY} --id 2 --amount 40EUR --flag pending"));
    for (filter, expected) in [
        ("--from 2020-01-01", "2 1"),
        ("--on 2020-01-01", ""),
        ("--amount 12.50EUR", "1"),
        ("--amount-min 13EUR", "2"),
        ("--state booked", "1"),
        ("--limit 1", "2"),
    ] {
        let found = node.run_ok(&format!("transfer list --json {filter}")).json();
        let ids: Vec<&str> = found
            .as_array()
            .unwrap()
            .iter()
            .map(|it| it["id"].as_str().unwrap())
            .collect();
        assert_eq!(ids.join(" "), expected, "{filter}");
    }
    let table = node.run_ok("transfer list").stdout;
    assert!(table.contains("40.00 EUR  hold"), "{table}");
}

#[test]
#[ignore = "slow: runs the binary"]
fn the_status_shows_controls_and_waiting_work() {
    let status = euro_node().run_ok("status --json").json();
    assert_eq!(status["ready"], true);
    assert_eq!(status["ledgers"], 1);
    for control in ["authentication", "audit", "approval", "screening"] {
        assert_eq!(status[control], false, "{control}");
    }
    for work in [
        "pending_proposals",
        "open_security_cases",
        "open_compliance_cases",
    ] {
        assert_eq!(status[work], 0, "{work}");
    }
}

#[test]
#[ignore = "slow: runs the binary"]
fn the_help_lists_connection_options_apart() {
    let help = run("transfer create --help").stdout;
    let (own, connection) = help.split_once("Connection options:").unwrap();
    assert!(own.contains("--debit") && !own.contains("--ca-file"), "{help}");
    assert!(
        connection.contains("--ca-file") && !connection.contains("--debit"),
        "{help}"
    );
}

#[test]
#[ignore = "slow: runs the binary"]
fn a_closed_pipe_ends_a_command_quietly() {
    for shell in ["bash", "zsh", "fish"] {
        let (reader, writer) = std::io::pipe().unwrap();
        drop(reader);
        let output = shanraq()
            .args(["tools", "completion", shell])
            .stdout(writer)
            .output()
            .unwrap();
        assert_eq!(output.status.code(), Some(141), "{output:?}");
        assert!(output.stderr.is_empty(), "{output:?}");
    }
}
