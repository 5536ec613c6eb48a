//! The budget of a payment with names, under limits, privacy, screening and monitoring, in a debug build.

use super::performance_budgets::assert_within;
use harness::binary::run;
use harness::deadlines::wait_for_exit;
use harness::node::{Node, serve_command};
use harness::wait::wait_with_backoff;
use serde_json::{Value, json};
use std::fs;
use std::os::unix::fs::DirBuilderExt as _;
use std::process::Command;

const PAYMENTS: usize = 1_000;
/// Both budgets include screening the remittance text and the reference, which are new in every payment.
const ALLOCATIONS_MAX: f64 = 140.0;
const INSTRUCTIONS_MAX: f64 = 1_320_000.0;

#[test]
#[ignore = "slow: runs the binary"]
fn allocations_and_instructions_per_real_payment_are_within_budget() {
    assert_within("real payments", "budgets", 1.0, || {
        let [allocations, instructions] = count().map(|it| it / PAYMENTS as f64);
        println!("{allocations:.1} allocations and {instructions:.0} instructions per payment");
        (allocations / ALLOCATIONS_MAX).max(instructions / INSTRUCTIONS_MAX)
    });
}

/// Shares its given name with listed people.
fn name(party: usize) -> String {
    let syllable = |place: usize| ["bri", "cla", "gno", "phu", "squa", "thy", "vre"][party / place % 7];
    let given = ["Ahmed", "Elena", "Jürgen", "Maria"][party % 4];
    format!("{given} O{}worth", [1, 7, 49].map(syllable).concat())
}

/// One payment in four has a new name, as in the benchmark.
fn payment(number: usize, customer: usize, amount: usize) -> Value {
    let metadata = json!({
        "debtor_name": name(number / 4), "debtor_account": "NL91ABNA0417164300", "debtor_agent": "ABNANL2A",
        "creditor_name": name(customer), "creditor_account": "GB82WEST12345698765432",
        "end_to_end_id": format!("E2E-{number}"), "remittance": format!("Invoice {number:08} for our contract 123456"),
    });
    json!({
        "id": number + 1, "debit_account_id": 1, "credit_account_id": customer + 2, "amount": amount, "ledger": 1, "code": 1,
        "reference": format!("ORDER-{number}"), "metadata": metadata,
    })
}

fn book(node: &Node, payments: &[Value]) {
    let body = json!({ "transfers": payments }).to_string();
    let (_, response) = wait_with_backoff("the payments are decided", || {
        node.try_request("POST", "/v1/transfers", "request-timeout: 60", &body)
            .filter(|it| it.0 < 500)
    });
    let is_booked = |it: &Value| it["result"] == "created" || it["result"] == "exists";
    assert!(
        response["results"]
            .as_array()
            .is_some_and(|it| it.iter().all(is_booked)),
        "{response}"
    );
}

/// The allocations and the instructions of all threads of a node while it books and monitors the payments.
fn count() -> [f64; 2] {
    let directory = tempfile::tempdir().unwrap();
    let path = |name: &str| directory.path().join(name);
    fs::DirBuilder::new()
        .mode(0o700)
        .create(path("key-store"))
        .unwrap();
    fs::write(path("node.toml"), "[privacy]\nkey_store = 'key-store'\n").unwrap();
    let mut serve = serve_command(&path("data"));
    let mut node = Node::start(serve.args(["--config", "node.toml"]).current_dir(&directory));
    // The benchmark opens the accounts and turns the controls on.
    let setup = "tools bench --json --workload real-payments --accounts 200 --list-names 500 --transfers 2";
    run(&format!("{setup} --address {}", node.address)).json();
    node.kill();

    let mut valgrind = Command::new("valgrind");
    valgrind
        .args("--tool=callgrind --instr-atstart=no --compress-strings=no --callgrind-out-file=counts --fair-sched=yes".split(' '));
    valgrind.arg(serve.get_program()).args(serve.get_args());
    let mut node = Node::start(valgrind.current_dir(&directory));
    let pid = format!("--pid={}", node.child.id());
    let set_counting = |state| {
        assert!(
            Command::new("vgdb")
                .args([&pid, "--max-invoke-ms=0", "instrumentation", state])
                .status()
                .unwrap()
                .success()
        )
    };
    // The first payment waits for the index of the list.
    book(&node, &[payment(0, 0, 100)]);
    set_counting("on");
    for batch in Vec::from_iter((1..PAYMENTS).map(|it| payment(it, it % 100, 100))).chunks(100) {
        book(&node, batch);
    }
    // These open a case once the monitor has read all others.
    book(
        &node,
        &Vec::from_iter((0..5).map(|it| payment(PAYMENTS + it, 100, 990_000))),
    );
    wait_with_backoff("the monitor has caught up", || {
        let (_, cases) = node.try_request("GET", "/v1/compliance/cases", "", "")?;
        cases.to_string().contains("structuring").then_some(())
    });
    set_counting("off");
    node.signal("TERM");
    wait_for_exit(&mut node.child);
    read_counts(&fs::read_to_string(path("counts")).unwrap())
}

fn read_counts(profile: &str) -> [f64; 2] {
    let sum_after = |label: &str| -> f64 {
        profile
            .split(label)
            .skip(1)
            .map(|it| it.split_whitespace().next().unwrap().parse::<f64>().unwrap())
            .sum()
    };
    let allocations =
        ["alloc", "alloc_zeroed", "realloc"].map(|it| sum_after(&format!("__rust_{it}\ncalls=")));
    let counts = [allocations.iter().sum(), sum_after("\ntotals:")];
    assert!(
        counts.iter().all(|it| *it > PAYMENTS as f64),
        "Callgrind counted only {counts:?}"
    );
    counts
}
