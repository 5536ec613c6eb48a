//! Migrates a ledger from a directory to PostgreSQL and back. A node serves from each copy, and no target is
//! filled twice.

use crate::on_postgres::support::{DATABASE, Fixture, Payments as _, all_results_are};
use harness::binary::{run_checked, shanraq, stdout};
use harness::deadlines::OutputWithTimeout as _;
use harness::node::Node;
use harness::wait::wait_for;
use serde_json::Value;
use std::path::Path;
use std::process::{Command, Stdio};

fn migrate_command(fixture: &Fixture, from: &str, to: &str, extra_args: &[&str]) -> Command {
    let mut command = shanraq();
    command.args([
        "node",
        "migrate",
        "--json",
        "--from",
        from,
        "--to",
        to,
        "--durability",
        "local",
    ]);
    let password = fixture.path("password");
    for (location, option) in [(from, "--from-password-file"), (to, "--to-password-file")] {
        if location.contains("://") {
            command.arg(option).arg(&password);
        }
    }
    command.args(extra_args);
    command
}

fn writer_url(fixture: &Fixture) -> String {
    format!(
        "postgresql://test_writer@127.0.0.1:{}/{DATABASE}",
        fixture.servers.primary.port
    )
}

fn run_json(command: &mut Command) -> Value {
    serde_json::from_str(&stdout(&run_checked(command))).unwrap()
}

fn expect_failure(command: &mut Command) -> String {
    let output = command.output_with_timeout();
    assert!(!output.status.success(), "{output:?}");
    String::from_utf8_lossy(&output.stderr).into_owned()
}

fn verify_report(directory: &Path) -> Value {
    run_json(
        shanraq()
            .args(["node", "verify", "--json", "--dir"])
            .arg(directory),
    )
}

fn path_str(path: &Path) -> &str {
    path.to_str().unwrap()
}

fn kill(mut node: Node) {
    node.kill();
}

#[test]
#[ignore = "needs PostgreSQL"]
fn a_ledger_migrates_to_postgresql_and_back_with_identical_hashes() {
    let fixture = Fixture::start(0);
    let (embedded, round_trip_dir, url) = (
        fixture.path("embedded"),
        fixture.path("back"),
        writer_url(&fixture),
    );
    let node = fixture.serve_embedded("embedded");
    node.open_accounts();
    for block in 0..30 {
        assert!(all_results_are(
            &node.pay(100 + block * 10..110 + block * 10),
            "created"
        ));
    }
    assert!(
        expect_failure(&mut migrate_command(&fixture, path_str(&embedded), &url, &[])).contains("is in use"),
        "a running node blocks the migration"
    );
    kill(node);

    // A cluster node needs the same keys.
    std::fs::copy(embedded.join("keys"), fixture.path("keys")).unwrap();
    let sql = |sql| fixture.servers.primary.sql_in(DATABASE, sql);
    let _ = sql("alter table shanraq.journal add constraint interrupt check (height < 20)");
    expect_failure(&mut migrate_command(&fixture, path_str(&embedded), &url, &[]));
    let _ = sql("alter table shanraq.journal drop constraint interrupt");
    let incomplete = expect_failure(&mut fixture.serve_command("config.toml", "member", "127.0.0.1:0"));
    assert!(incomplete.contains("PGJ-0016"), "{incomplete}");

    let migrated = run_json(&mut migrate_command(&fixture, path_str(&embedded), &url, &[]));
    let verification = verify_report(&embedded);
    assert_eq!(migrated["height"], verification["height"]);
    assert_eq!(migrated["hash"], verification["hash"]);
    let second_error = expect_failure(&mut migrate_command(&fixture, path_str(&embedded), &url, &[]));
    assert!(
        second_error.contains("not empty") && second_error.contains("drop schema"),
        "{second_error}"
    );

    let node = fixture.serve("member");
    assert_eq!(node.credited_total(), "1500");
    assert!(all_results_are(&node.pay(100..400), "exists"));
    assert!(all_results_are(&node.pay(400..410), "created"));
    kill(node);

    let key_file = fixture.path("keys");
    let keys = ["--key-file", path_str(&key_file)];
    let migrated_back = run_json(&mut migrate_command(
        &fixture,
        &url,
        path_str(&round_trip_dir),
        &keys,
    ));
    let verification = verify_report(&round_trip_dir);
    assert_eq!(verification["ok"], true);
    assert_eq!(migrated_back["hash"], verification["hash"]);
    assert!(
        expect_failure(&mut migrate_command(
            &fixture,
            &url,
            path_str(&round_trip_dir),
            &keys
        ))
        .contains("not empty"),
        "a second migration is rejected"
    );
    let node = fixture.serve_embedded("back");
    assert_eq!(node.credited_total(), "1550");
    assert!(all_results_are(&node.pay(100..410), "exists"));
    assert!(all_results_are(&node.pay(410..420), "created"));
}

#[test]
#[ignore = "needs PostgreSQL"]
fn a_ledger_is_restored_from_its_archive_into_postgresql_to_a_chosen_transfer() {
    let fixture = Fixture::start(0);
    let node = fixture.serve_embedded("embedded");
    node.open_accounts();
    for id in 100..110 {
        assert!(all_results_are(&node.pay(id..id + 1), "created"));
    }
    kill(node);
    let (keys, archive) = (
        fixture.path("keys"),
        format!("file://{}", path_str(&fixture.path("archive"))),
    );
    std::fs::copy(fixture.path("embedded").join("keys"), &keys).unwrap();
    std::fs::create_dir(fixture.path("archive")).unwrap();
    let mut create = shanraq();
    create.args([
        "backup",
        "create",
        "--to",
        &archive,
        "--dir",
        path_str(&fixture.path("embedded")),
    ]);
    run_checked(&mut create);
    let mut restore = shanraq();
    restore.args([
        "backup",
        "restore",
        "--json",
        "--from",
        &archive,
        "--key-file",
        path_str(&keys),
        "--to",
        &writer_url(&fixture),
    ]);
    restore.args([
        "--durability",
        "local",
        "--to-password-file",
        path_str(&fixture.path("password")),
    ]);
    restore.args(["--after-transfer", "104", "--without-names"]);
    assert_eq!(run_json(&mut restore)[0]["left_out_blocks"], 5);
    let second_error = expect_failure(&mut restore);
    assert!(
        second_error.contains("not empty") || second_error.contains("--timeline"),
        "{second_error}"
    );
    let node = fixture.serve("member");
    assert_eq!(node.credited_total(), "25");
    assert!(all_results_are(&node.pay(100..105), "exists"));
    assert!(all_results_are(&node.pay(105..110), "created"));
}

#[test]
#[ignore = "needs PostgreSQL"]
fn a_killed_migration_leaves_no_usable_ledger_and_resumes_when_repeated() {
    let fixture = Fixture::start(0);
    let (embedded, copy) = (fixture.path("embedded"), fixture.path("copy"));
    let node = fixture.serve_embedded("embedded");
    node.open_accounts();
    for block in 0..300 {
        assert!(all_results_are(&node.pay(100 + block..101 + block), "created"));
    }
    kill(node);
    let source_report = verify_report(&embedded);
    let (complete, unfinished) = (copy.join("journal"), copy.join("journal.migrating"));
    // Retry if the migration finishes before it can be killed.
    wait_for("a migration is killed while it copies", || {
        let _ = std::fs::remove_dir_all(&copy);
        let mut command = migrate_command(&fixture, path_str(&embedded), path_str(&copy), &[]);
        let mut child = command.stdout(Stdio::null()).spawn().unwrap();
        let has_blocks = || std::fs::read_dir(&unfinished).is_ok_and(|mut it| it.next().is_some());
        while !has_blocks() && child.try_wait().unwrap().is_none() {
            std::thread::yield_now();
        }
        child.kill().unwrap();
        child.wait().unwrap();
        (!complete.exists()).then_some(())
    });
    for command in [
        &["serve", "--listen", "127.0.0.1:0"][..],
        &["up", "--once"],
        &["node", "verify"],
    ] {
        let error = expect_failure(shanraq().args(command).arg("--dir").arg(&copy));
        assert!(error.contains("NOD-0026"), "{error}");
    }
    run_json(&mut migrate_command(
        &fixture,
        path_str(&embedded),
        path_str(&copy),
        &[],
    ));
    let copy_report = verify_report(&copy);
    assert_eq!(
        (&copy_report["ok"], &copy_report["hash"]),
        (&Value::Bool(true), &source_report["hash"])
    );
}

#[test]
#[ignore = "needs PostgreSQL"]
fn invalid_migrations_are_rejected_with_the_reason() {
    let fixture = Fixture::start(0);
    let (missing, target, url) = (
        fixture.path("missing"),
        fixture.path("target"),
        writer_url(&fixture),
    );
    let node = fixture.serve_embedded("embedded");
    node.open_accounts();
    kill(node);
    let embedded = fixture.path("embedded");
    let migration_error = |from: &str, to: &str, extra_args: &[&str]| {
        expect_failure(&mut migrate_command(&fixture, from, to, extra_args))
    };
    assert!(migration_error(path_str(&missing), &url, &[]).contains("does not exist"));
    assert!(migration_error(&url, path_str(&target), &[]).contains("--key-file"));
    assert!(migration_error(&url, path_str(&target), &["--standbys", "a"]).contains("--standbys"));
    let with_password = url.replace("test_writer@", "test_writer:secret@");
    let error = migration_error(path_str(&embedded), &with_password, &[]);
    assert!(error.contains("password") && !error.contains("secret"), "{error}");
    let keys = embedded.join("keys");
    let empty_source_error = migration_error(&url, path_str(&target), &["--key-file", path_str(&keys)]);
    assert!(empty_source_error.contains("empty"), "{empty_source_error}");
    // With different keys, the encrypted data could never be read again.
    let other_keys = fixture.path("other-keys");
    let _ = run_checked(shanraq().args([
        "node",
        "migrate",
        "--from",
        path_str(&embedded),
        "--to",
        path_str(&fixture.path("second")),
    ]));
    std::fs::copy(fixture.path("second").join("keys"), &other_keys).unwrap();
    std::fs::write(&other_keys, "shanraq-keys 1\n").unwrap();
    let other_key_args = ["--to-key-file", path_str(&other_keys)];
    assert!(
        migration_error(path_str(&embedded), path_str(&target), &other_key_args).contains("different keys")
    );
    assert!(!target.exists());
}

#[test]
#[ignore = "needs PostgreSQL"]
fn a_ledger_is_copied_ahead_while_its_node_writes_and_completed_later() {
    let fixture = Fixture::start(0);
    let node = fixture.serve("node");
    node.open_accounts();
    let (copy, keys) = (fixture.path("copy"), fixture.path("keys"));
    let migrate = |options: &[&str]| {
        let options = [&["--key-file", path_str(&keys)], options].concat();
        run_json(&mut migrate_command(
            &fixture,
            &writer_url(&fixture),
            path_str(&copy),
            &options,
        ))
    };
    let pay = |ids: std::ops::Range<u32>| ids.for_each(|id| assert_eq!(node.pay(id..id + 1), ["created"]));
    let height = |report: &Value| report["height"].as_str().unwrap().parse::<u64>().unwrap();
    pay(100..130);
    let ahead = migrate(&["--ahead"]);
    assert_eq!(
        (&ahead["complete"], &ahead["blocks_compared"]),
        (&false.into(), &height(&ahead).into())
    );
    let error = expect_failure(shanraq().args(["node", "verify", "--dir"]).arg(&copy));
    assert!(error.contains("NOD-0026"), "{error}");

    // The node has kept its term.
    pay(130..135);
    let credited = node.credited_total();
    kill(node);
    let last = migrate(&["--compare", "new"]);
    assert_eq!(last["blocks_compared"], height(&last) - height(&ahead) + 1);
    assert_eq!(verify_report(&copy)["hash"], last["hash"]);
    assert_eq!(fixture.serve_embedded("copy").credited_total(), credited);
}
