//! Tests the real binary with its journal in a real PostgreSQL: acknowledged writes survive however the
//! process exits, and the data directory is disposable.

use crate::on_postgres::support::{DATABASE, Fixture, Payments as _, all_results_are};
use harness::binary::{run_checked, shanraq, stdout};
use harness::postgres::SUPERUSER;
use serde_json::{Value, json};
use std::io::{Read, Write};
use std::net::TcpStream;

#[test]
#[ignore = "needs PostgreSQL"]
fn acknowledged_writes_survive_losing_the_process_and_its_data_directory() {
    let fixture = Fixture::start(0);
    let mut node = fixture.serve("first");
    node.open_accounts();
    for block in 0..20 {
        assert!(all_results_are(
            &node.pay(100 + block * 50..100 + block * 50 + 50),
            "created"
        ));
    }
    node.kill();
    // The first directory is not needed, because state and history are rebuilt from the journal.
    let node = fixture.serve("second");
    assert_eq!(node.credited_total(), "5000");
    assert!(
        all_results_are(&node.pay(100..1_100), "exists"),
        "every id is known"
    );
    assert!(all_results_are(&node.pay(2_000..2_010), "created"));
    assert_eq!(node.credited_total(), "5050");
}

#[test]
#[ignore = "needs PostgreSQL"]
fn a_response_waits_for_a_standby_and_the_node_resumes_after_a_kill() {
    let fixture = Fixture::start(2);
    let mut node = fixture.serve("node");
    node.open_accounts();
    assert!(all_results_are(&node.pay(100..400), "created"));
    node.kill();
    let node = fixture.serve("node");
    assert_eq!(node.credited_total(), "1500");
    let on_standby = &fixture.servers.standbys[0];
    let has_blocks_query = "select count(distinct height) >= 4 from shanraq.journal";
    on_standby.wait_for_in(DATABASE, has_blocks_query, "t");
}

#[test]
#[ignore = "needs PostgreSQL"]
fn a_second_writer_fences_the_first_and_keeps_its_acknowledged_writes() {
    let fixture = Fixture::start(0);
    let mut first = fixture.serve("first");
    first.open_accounts();
    assert!(all_results_are(&first.pay(100..200), "created"));
    let second = fixture.serve("second");
    assert_eq!(second.credited_total(), "500");
    assert!(all_results_are(&second.pay(200..300), "created"));
    // The first writer finds out with its next block, and exits without responding.
    let address = first.address.clone();
    let request = std::thread::spawn(move || {
        let mut stream = TcpStream::connect(address).unwrap();
        let body = json!({ "transfers": [{ "id": 900, "debit_account_id": 1, "credit_account_id": 2, "amount": 5, "ledger": 1, "code": 7 }] }).to_string();
        let head = "POST /v1/transfers HTTP/1.1\r\nhost: localhost\r\ncontent-type: application/json\r\nconnection: close\r\n";
        write!(stream, "{head}content-length: {}\r\n\r\n{body}", body.len()).unwrap();
        let mut response = String::new();
        let _ = stream.read_to_string(&mut response);
        response
    });
    let response = request.join().unwrap();
    assert!(!response.starts_with("HTTP/1.1 200"), "{response}");
    let status = harness::deadlines::wait_for_exit(&mut first.child);
    assert!(!status.success(), "the fenced writer exits with an error");
    assert!(
        all_results_are(&second.pay(900..901), "created"),
        "the fenced write was not committed"
    );
    assert_eq!(second.credited_total(), "1005");
}

#[test]
#[ignore = "needs PostgreSQL"]
fn journal_maintain_reports_partitions_and_transaction_id_age() {
    let fixture = Fixture::start(0);
    let maintain = |arguments: &[&str]| {
        let mut command = shanraq();
        command
            .args(["node", "journal", "maintain", "--json"])
            .args(arguments);
        let report = stdout(&run_checked(
            command
                .arg("--password-file")
                .arg(fixture.servers.password_file()),
        ));
        serde_json::from_str::<Value>(&report).unwrap()
    };
    let url = format!(
        "postgresql://{SUPERUSER}@127.0.0.1:{}/{DATABASE}",
        fixture.servers.primary.port
    );
    let report = maintain(&["--url", &url]);
    assert_eq!(report["standby"], false, "{report}");
    assert_eq!(report["partitions_until"], "3000000", "{report}");
    assert_eq!(report["frozen"], 0, "{report}");
    assert!(report["xid_age"].as_u64().unwrap() > 0, "{report}");
}
