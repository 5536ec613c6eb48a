//! Tests the commands for labels, search, holds, previews and refunds, and that a restart or a restore keeps
//! the refund cap.

use crate::command_line::backups::ArchiveFixture;
use harness::node::Node;
use serde_json::{Value, json};

fn first(node: &Node, line: &str) -> Value {
    node.run_ok(&format!("{line} --json")).json()[0].take()
}

#[test]
#[ignore = "slow: runs the binary"]
fn labels_and_refunds_survive_a_restore_and_a_replay_of_what_it_discarded() {
    let fixture = ArchiveFixture::with_lost_node_after(|node| {
        node.run_ok("ledger describe --ledger 1 --name Main --currency EUR");
        node.run_ok("account describe 2 --name Müller --alias users:17");
        node.run_ok("account describe 2 --name Anna");
        let payment = "--id 60 --debit 1 --credit 2 --ledger 1 --code 1 --amount 9.00";
        assert_eq!(
            first(node, &format!("transfer preview {payment}"))["result"],
            "created"
        );
        assert_eq!(
            first(node, &format!("transfer create {payment}"))["result"],
            "created"
        );
        node.run_ok(
            "transfer create --id 61 --debit 2 --credit 1 --ledger 1 --code 1 --amount 7 --flag pending",
        );
        assert_eq!(
            first(node, "transfer refund 60 --id 62 --amount 2.00")["amount"],
            "200"
        );
        assert_eq!(
            first(node, "transfer refund 60 --id 63 --amount 300")["repeated"],
            false
        );
    });
    let list = fixture.path("discarded");
    let list = list.to_str().expect("the path is UTF-8");
    let restored = fixture.restore("new", &["--after-transfer", "62", "--discarded", list]);
    assert_eq!(restored.json()[0]["left_out_transfers"], 1);

    let node = fixture.serve("new");
    assert_eq!(first(&node, &format!("transfer replay {list}"))["done"], 1);
    assert_eq!(
        first(&node, &format!("transfer replay {list}"))["there_before"],
        1
    );
    let refused = node.run("transfer refund 60 --id 64 --amount 4.01");
    assert!(
        refused.code == 2 && refused.stdout.contains("exceeds_refundable_amount"),
        "{}",
        refused.stdout
    );
    assert_eq!(first(&node, "transfer reverse 60 --id 64")["amount"], "400");
    assert_eq!(
        first(&node, "transfer get --details 60")["refunds"]["ids"],
        json!(["62", "63", "64"])
    );

    let postings = [("1", "debit"), ("2", "credit")]
        .map(|(id, side)| json!({ "account_id": id, "ledger": 1, "side": side, "amount": "5" }));
    let file = fixture.path("transaction.json");
    std::fs::write(
        &file,
        format!("\u{feff}{}", json!({ "code": 1, "postings": postings })),
    )
    .expect("the file is written");
    let preview = first(&node, &format!("transfer preview-transaction {}", file.display()));
    assert_eq!(preview["result"], "created");

    let account = first(&node, "account search users 17");
    assert_eq!((&account["id"], &account["name"]), (&json!("2"), &json!("Anna")));
    assert_eq!(node.run("account search muller").code, 2);
    assert_eq!(first(&node, "account holds 2")["id"], "61");
    assert_eq!(
        first(&node, "account balance 2")["available"],
        account["available"]
    );
    let series = node.run_ok("account balance-history 2 --points 2 --json").json();
    assert_eq!(
        [&series[0]["balance"], &series[1]["balance"]],
        [&json!("0"), &account["balance"]]
    );
}

#[test]
#[ignore = "slow: runs the binary"]
fn a_transaction_is_found_by_reference_reversed_whole_and_described_in_a_statement() {
    let node = Node::temporary();
    node.run_ok("ledger describe --ledger 1 --name Main --currency EUR");
    let accounts = [1, 2, 3].map(|id| json!({ "id": id, "ledger": 1, "code": 1 }));
    node.post("/v1/accounts", &json!({ "accounts": accounts }).to_string());
    node.run_ok("account describe 1 --name Anna");
    node.run_ok("account describe 3 --name Boris");
    let postings = [("1", "debit", "5"), ("2", "credit", "2"), ("3", "credit", "3")]
        .map(|(id, side, amount)| json!({ "account_id": id, "ledger": 1, "side": side, "amount": amount }));
    let transaction = json!({ "id": "7", "code": 1, "reference": "order-1", "postings": postings });
    node.send("POST", "/v1/transactions", "", &transaction.to_string())
        .expect("the node responds");

    assert_eq!(node.run("transfer find order-2").code, 2);
    let leg = first(&node, "transfer find order-1");
    let leg = leg["id"].as_str().expect("an id is a string");
    assert_eq!(
        first(&node, &format!("transfer get --details {leg}"))["transaction_id"],
        "7"
    );
    let statement = node.run_ok("account statement 3").stdout;
    for text in ["Anna", "Boris", "order-1"] {
        assert!(statement.contains(text), "{text}: {statement}");
    }
    let partial = node.run_ok(&format!("transfer reverse {leg} --id 8"));
    assert!(partial.stderr.contains("--whole-transaction"));
    node.run_ok(&format!("transfer reverse {leg} --id 9 --whole-transaction"));
    assert_eq!(first(&node, "transfer find order-1")["payment_state"], "refunded");
}
