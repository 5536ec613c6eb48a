//! Tests `shanraq payment-file import` against a real node: dry runs, confirmations, terminal behaviour, concurrency and
//! access control.

use crate::command_line::backups::ArchiveFixture;
use crate::command_line::login::node_with_authentication;
use crate::resources::status_kibibytes;
use harness::binary::{CommandOutput, shanraq};
use harness::node::Node;
use harness::wait::eventually;
use serde_json::{Value, json};
use std::process::{Command, Stdio};
use tempfile::TempDir;

const MAPPING: &str = "[bank]\nname = 'Bank'\n[[currency]]\ncode = 'EUR'\n[[own]]\niban_prefix = 'KZ??998'\ncode = 2010\n\
                       opened_by_payments = true\n[[clearing]]\naccount = 'TARGET-EUR'\ncode = 1110\n";
const DEBTOR: &str = "KZ719980000000009001";

/// A directory with `mapping.toml`.
struct ImportFixture(TempDir);

impl ImportFixture {
    fn new() -> Self {
        let fixture = Self(tempfile::tempdir().unwrap());
        fixture.write("mapping.toml", MAPPING);
        fixture
    }

    fn write(&self, name: &str, text: &str) {
        std::fs::write(self.0.path().join(name), text).unwrap();
    }

    /// Writes `NAME.csv` with one payment of each amount, under references that begin with the name.
    fn write_payments(&self, name: &str, amounts: impl IntoIterator<Item = u32>) {
        let rows = amounts
            .into_iter()
            .map(|amount| format!("{name}{amount},{DEBTOR},DE89370400440532013000,{amount}.00,EUR\n"));
        let header = "payment_id,debtor_account,creditor_account,amount,currency\n".to_owned();
        self.write(
            &format!("{name}.csv"),
            &std::iter::once(header).chain(rows).collect::<String>(),
        );
    }

    fn import_command(&self, node: &Node, line: &str) -> Command {
        let mut command = shanraq();
        command
            .args(["payment-file", "import"])
            .args(line.split(' '))
            .env("SHANRAQ_ADDRESS", &node.address)
            .current_dir(self.0.path());
        command
    }

    /// Runs the import with a terminal as its standard output.
    fn import_on_terminal(&self, node: &Node, line: &str) -> CommandOutput {
        let line = format!("{} payment-file import {line}", harness::binary::path());
        let mut command = harness::binary::isolated("script");
        command.env("SHELL", "/bin/bash");
        command
            .args(["--quiet", "--return", "--command", &line, "/dev/null"])
            .stdin(Stdio::null());
        CommandOutput::capture(
            command
                .env("SHANRAQ_ADDRESS", &node.address)
                .current_dir(self.0.path()),
        )
    }
}

/// Returns the total debited from the debtor's account, in euros.
fn euros_paid(node: &Node) -> u64 {
    let account = payments::account_id(
        payments::AccountKind::Own,
        &payments::AccountRef::parse(DEBTOR).unwrap(),
        "EUR",
    );
    node.get(&format!("/v1/accounts/{account}"))["debits_posted"]
        .as_str()
        .unwrap()
        .parse::<u64>()
        .unwrap()
        / 100
}

/// The peak resident memory of a process, without its code. Returns `None` once the process has ended.
fn peak_data_mib(process_id: u32) -> Option<u64> {
    let status = std::fs::read_to_string(format!("/proc/{process_id}/status")).ok()?;
    let kibibytes = |name: &str| status_kibibytes(&status, name);
    Some(kibibytes("VmHWM:")?.saturating_sub(kibibytes("RssFile:")?) >> 10)
}

fn summaries(output: &CommandOutput) -> Value {
    serde_json::from_str(&output.stdout).unwrap_or_else(|_| panic!("{output:#?}"))
}

#[test]
#[ignore = "slow: runs the binary"]
fn a_dry_run_changes_nothing_and_a_confirmed_duplicate_is_paid_once() {
    let (fixture, node) = (ImportFixture::new(), Node::temporary());
    fixture.write_payments("a", [1, 2]);
    fixture.write_payments("b", [2, 1, 4]);
    let plan = CommandOutput::capture(
        &mut fixture.import_command(&node, "--mapping mapping.toml --dry-run --json a.csv b.csv"),
    );
    let statuses = |file: usize| {
        summaries(&plan)[file]["payments"]
            .as_array()
            .unwrap()
            .iter()
            .map(|it| it["status"].clone())
            .collect::<Value>()
    };
    assert_eq!(
        (statuses(0), statuses(1)),
        (
            json!(["new", "new"]),
            json!(["suspected_duplicate", "suspected_duplicate", "new"])
        )
    );
    assert_eq!(
        (plan.code, node.get("/v1/ledgers")),
        (2, json!({ "ledgers": [] }))
    );
    assert!(!fixture.0.path().join("a.csv.pain002.xml").exists());

    assert_eq!(
        CommandOutput::capture(&mut fixture.import_command(&node, "--mapping mapping.toml a.csv b.csv")).code,
        2
    );
    assert_eq!(euros_paid(&node), 7);
    let code = summaries(&plan)[1]["confirmation_code"]
        .as_str()
        .unwrap()
        .to_owned();
    CommandOutput::capture(
        &mut fixture.import_command(&node, &format!("--mapping mapping.toml --confirm 1@{code} a.csv")),
    )
    .assert_fails(1, &["no file has the code"]);
    CommandOutput::capture(
        &mut fixture.import_command(&node, &format!("--mapping mapping.toml --confirm 4@{code} b.csv")),
    )
    .assert_fails(1, &["no payment 4"]);
    for _ in 0..2 {
        CommandOutput::capture(
            &mut fixture.import_command(&node, &format!("--mapping mapping.toml --confirm 1@{code} b.csv")),
        );
        assert_eq!(euros_paid(&node), 9);
    }
    assert_eq!(
        CommandOutput::capture(&mut fixture.import_command(
            &node,
            &format!("--mapping mapping.toml --confirm all@{code} b.csv")
        ))
        .code,
        0
    );
    assert_eq!(euros_paid(&node), 10);
}

#[test]
#[ignore = "slow: runs the binary"]
fn on_a_terminal_suspected_duplicates_stop_every_file() {
    let (fixture, node) = (ImportFixture::new(), Node::temporary());
    fixture.write_payments("a", [1]);
    fixture.write_payments("b", [2]);
    fixture.write_payments("c", [4, 1]);
    assert_eq!(
        fixture
            .import_on_terminal(&node, "--mapping mapping.toml a.csv")
            .code,
        0
    );
    let stopped = fixture.import_on_terminal(&node, "--mapping mapping.toml b.csv c.csv");
    assert!(
        stopped.stdout.contains("suspected duplicate") && stopped.stdout.contains("nothing was booked"),
        "{stopped:#?}"
    );
    assert_eq!((stopped.code, euros_paid(&node)), (2, 1));
    let skipped = fixture.import_on_terminal(&node, "--mapping mapping.toml --skip-duplicates b.csv c.csv");
    assert_eq!((skipped.code, euros_paid(&node)), (2, 7));
    fixture.write_payments("d", [16]);
    let piped = fixture.import_on_terminal(&node, "--mapping mapping.toml --reports . <(cat d.csv)");
    assert_eq!((piped.code, euros_paid(&node)), (0, 23), "{piped:#?}");
    // Without a terminal, only the duplicate is refused.
    let scripted =
        CommandOutput::capture(&mut fixture.import_command(&node, "--mapping mapping.toml --json c.csv"));
    assert_eq!(summaries(&scripted)[0]["suspected_duplicates"], 1);
    assert_eq!((scripted.code, euros_paid(&node)), (2, 23));
}

#[test]
#[ignore = "slow: runs the binary"]
fn concurrent_imports_of_the_same_payments_pay_once() {
    let (fixture, node) = (ImportFixture::new(), Node::temporary());
    let names = ["a", "b", "c", "d"];
    names
        .iter()
        .for_each(|name| fixture.write_payments(name, 1..=5_000));
    let children = names.map(|name| {
        let mut command = fixture.import_command(&node, &format!("--mapping mapping.toml {name}.csv"));
        command
            .stdout(Stdio::null())
            .stderr(Stdio::null())
            .spawn()
            .unwrap()
    });
    let mut codes = children.map(|mut child| child.wait().unwrap().code().unwrap());
    codes.sort_unstable();
    assert_eq!((codes, euros_paid(&node)), ([0, 2, 2, 2], 5_000 * 5_001 / 2));
}

#[test]
#[ignore = "slow: runs the binary"]
fn an_import_plans_again_when_its_node_is_killed_and_pays_once() {
    let fixture = ImportFixture::new();
    let serve = |address: &str| {
        let mut command = shanraq();
        command
            .args(["serve", "--json", "--dir", "data", "--listen", address])
            .current_dir(fixture.0.path());
        Node::start_with_log(&mut command, &fixture.0.path().join("log"))
    };
    let node = serve("127.0.0.1:0");
    fixture.write_payments("a", [1]);
    fixture.write_payments("b", 2..=30_000);
    assert_eq!(
        CommandOutput::capture(&mut fixture.import_command(&node, "--mapping mapping.toml a.csv")).code,
        0
    );
    let mut import = fixture.import_command(&node, "--mapping mapping.toml --json b.csv");
    let import = std::thread::spawn(move || CommandOutput::capture(&mut import));
    eventually(|| euros_paid(&node) > 1);
    let address = node.address.clone();
    drop(node);
    let node = serve(&address);
    let summary = &import.join().unwrap().json()[0];
    let counts = ["settled", "already_settled"].map(|name| summary[name].as_u64().unwrap());
    assert_eq!(
        (counts[0] + counts[1], euros_paid(&node)),
        (29_999, 30_000 * 30_001 / 2),
        "{summary}"
    );
}

#[test]
#[ignore = "slow: runs the binary"]
fn an_importer_that_may_not_read_the_debtors_history_refuses() {
    let fixture = ImportFixture::new();
    let (node, root) = node_with_authentication(&fixture.0.path().join("data"), fixture.0.path());
    let run = |line: &str| CommandOutput::capture(root.command(&node, line).current_dir(fixture.0.path()));
    let forbid = |condition: &str| {
        fixture.write(
            "hide.cedar",
            &format!(
                "forbid (principal, action in Action::\"read_books\", resource) when {{ {condition} }};"
            ),
        );
        assert_eq!(run("access policy apply hide.cedar").code, 0);
    };
    // A plan looks up more new ids than the guard against id probing allows.
    fixture.write_payments("a", 1..=12_000);
    assert_eq!(run("payment-file import --mapping mapping.toml a.csv").code, 0);
    fixture.write_payments("b", [101]);
    forbid("context.amount > 10000");
    let denied = run("payment-file import --mapping mapping.toml b.csv");
    assert!(
        denied.code == 1 && denied.stdout.contains("PAY-0014"),
        "{denied:#?}"
    );
    let planned = run("payment-file import --mapping mapping.toml --dry-run b.csv");
    assert!(
        planned.code == 1 && planned.stdout.contains("PAY-0014"),
        "{planned:#?}"
    );
    // A policy that cannot hide this debtor's payments is no obstacle.
    forbid("context.debit.code == 9");
    assert_eq!(
        summaries(&run("payment-file import --mapping mapping.toml --json b.csv"))[0]["suspected_duplicates"],
        1
    );
}

#[test]
#[ignore = "slow: runs the binary"]
fn the_number_of_a_lost_account_is_not_given_to_another_before_the_replay() {
    let files = ImportFixture::new();
    files.write_payments("a", [1]);
    let archive = ArchiveFixture::with_lost_node_after(|node| {
        node.run_ok("ledger describe --ledger 1 --name Main --currency EUR");
        node.run_ok("transfer create --id 60 --debit 1 --credit 2 --ledger 1 --code 1 --amount 1");
        let output = CommandOutput::capture(&mut files.import_command(node, "--mapping mapping.toml a.csv"));
        assert_eq!(output.code, 0, "{output:#?}");
    });
    let list = archive.path("discarded").display().to_string();
    archive.restore("new", &["--after-transfer", "60", "--discarded", &list]);
    let node = archive.serve("new");
    let body = json!({ "account_number": DEBTOR }).to_string();
    let assign = || {
        node.try_request("PUT", "/v1/accounts/1/number", "", &body)
            .unwrap()
    };

    assert_eq!(assign().1["code"], "API-0075");
    node.run_ok(&format!("transfer replay {list}"));
    assert_eq!(assign().0, 409);
}

#[test]
#[ignore = "slow: runs the binary"]
fn an_import_of_100_000_payments_needs_at_most_32_mib() {
    let (fixture, node) = (ImportFixture::new(), Node::temporary());
    fixture.write_payments("a", 1..=100_000);
    let mut command = fixture.import_command(&node, "--mapping mapping.toml a.csv");
    let mut import = command.stdout(Stdio::null()).spawn().unwrap();
    let mut peak_mib = 0;
    eventually(|| {
        let sample = peak_data_mib(import.id());
        peak_mib = sample.unwrap_or(peak_mib);
        sample.is_none()
    });
    assert!(import.wait().unwrap().success());
    assert_eq!(euros_paid(&node), (1..=100_000).sum::<u64>());
    assert!((1..=32).contains(&peak_mib), "{peak_mib} MiB");
}
