//! The audit records of reads: across a crash, with a failing disk, and without a writing node.

use harness::binary::shanraq;
use harness::client::Client;
use harness::environment::{Control, Environment, Layout};
use harness::node::Node;
use harness::wait::eventually;
use serde_json::{Value, json};

/// Waits until the search finds this many records.
fn records(client: &Client, filters: &str, count: usize) -> Vec<Value> {
    let search = || {
        client.get(&format!("/v1/audit/records?{filters}"))["records"]
            .as_array()
            .unwrap()
            .clone()
    };
    eventually(|| search().len() >= count);
    search()
}

fn bank_with_durable_reads() -> (Environment, u128) {
    let bank = Environment::start(Layout::Shards(2), Control::ALL);
    let account = bank.id_on_last_shard(4_242);
    bank.administer(
        "POST",
        "/v1/accounts",
        &json!({ "accounts": [{ "id": account.to_string(), "ledger": 1, "code": 1 }] }),
    );
    bank.administer("PUT", "/v1/audit", &json!({ "durable_reads": true }));
    (bank, account)
}

#[test]
#[ignore = "slow: runs the binary"]
fn every_answered_read_keeps_its_record_through_a_crash() {
    let (mut bank, account) = bank_with_durable_reads();
    for answered in 1..=3 {
        bank.admin.get(&format!("/v1/accounts/{account}"));
        bank.kill_and_restart();
        assert_eq!(
            records(
                &bank.admin,
                &format!("operation=getAccount&account={account}"),
                answered
            )
            .len(),
            answered
        );
    }
}

#[test]
#[ignore = "slow: runs the binary"]
fn durable_reads_are_refused_while_the_spool_cannot_be_written() {
    let directory = tempfile::tempdir().unwrap();
    let data = directory.path().join("data");
    let node = Node::start_in(&data);
    let spool = data.join("audit-spool");
    std::fs::write(&spool, "not a directory").unwrap();
    node.run_ok("account create --id 1 --ledger 1 --code 1");
    node.run_ok("audit enable");
    let read = || node.request("", "GET", "/v1/accounts/1", &Value::Null);
    assert_eq!(read().1["code"], "API-0064");
    node.run_ok("audit records --durable-reads false");
    assert_eq!(read().0, 200);
    node.run_ok("audit records --durable-reads true");
    std::fs::remove_file(spool).unwrap();
    assert_eq!(read().0, 200);
}

#[test]
#[ignore = "slow: runs the binary"]
fn offline_commands_and_views_of_the_past_reach_the_trail() {
    let (mut bank, account) = bank_with_durable_reads();
    let source = format!(
        "--from file://{} --key-file data/keys",
        bank.path("archive").display()
    );
    bank.while_stopped(|bank| {
        // Neither an unreadable file nor a foreign one holds up the records behind it.
        let dropbox = bank.path("data/audit-offline");
        std::fs::create_dir_all(dropbox.join("0-1")).unwrap();
        std::fs::write(dropbox.join("0-2"), "not a batch").unwrap();
        for line in [
            "node inspect --dir data --commands".to_owned(),
            format!("backup restore {source} --discarded list.jsonl"),
        ] {
            let output = bank.run_offline(&line);
            assert!(
                output.code == 0 && !output.stderr.contains("no record"),
                "{output:?}"
            );
        }
    });
    let mut command = shanraq();
    command
        .current_dir(bank.path(""))
        .args(format!("backup restore {source} --serve --json --listen 127.0.0.1:0").split(' '));
    let view = Node::start(&mut command);
    let mut past = bank.admin.clone();
    past.address.clone_from(&view.address);
    past.get(&format!("/v1/accounts/{account}"));
    // The view is killed, and has no chance to store anything after its response.
    drop(view);

    for operation in ["inspectJournal", "writeReplayList", "viewPast"] {
        let found = records(&bank.admin, &format!("operation={operation}"), 1);
        assert!(
            found.len() == 1 && found[0]["node"].as_str().unwrap().starts_with("offline/"),
            "{found:?}"
        );
    }
    let read = &records(&bank.admin, &format!("operation=getAccount&account={account}"), 1)[0];
    assert!(
        read["node"].as_str().unwrap().starts_with("offline/") && read["user"].is_string(),
        "{read}"
    );
}

#[test]
#[ignore = "slow: runs the binary"]
fn todays_settings_bind_a_view_of_a_time_before_them() {
    let directory = tempfile::tempdir().unwrap();
    let path = |name: &str| directory.path().join(name);
    let node = Node::start_in(&path("data"));
    node.run_ok("account create --id 1 --ledger 1 --code 1");
    node.run_ok("account create --id 2 --ledger 1 --code 1");
    node.run_ok("transfer create --id 7 --debit 1 --credit 2 --amount 5 --ledger 1 --code 1");
    node.run_ok("audit enable");
    node.run_ok("audit records --durable-reads true");
    drop(node);
    let command = |line: &str| {
        let mut command = shanraq();
        let archive = format!("file://{}", path("archive").display());
        command
            .current_dir(directory.path())
            .args(line.replace("ARCHIVE", &archive).split(' '));
        command
    };
    std::fs::create_dir(path("archive")).unwrap();
    let archived = command("backup create --dir data --to ARCHIVE").output().unwrap();
    assert!(archived.status.success(), "{archived:?}");
    let serve = "backup restore --from ARCHIVE --key-file data/keys --after-transfer 7 --serve --json --listen 127.0.0.1:0";
    let view = Node::start(&mut command(serve));
    let read = || view.request("", "GET", "/v1/accounts/1", &Value::Null);
    assert_eq!(read().0, 200);

    let ledgers = std::fs::read_dir(path("archive")).unwrap().flatten();
    let dropbox = ledgers
        .map(|it| it.path().join("accesses"))
        .find(|it| it.exists())
        .unwrap();
    assert!(std::fs::read_dir(&dropbox).unwrap().count() >= 2);
    std::fs::remove_dir_all(&dropbox).unwrap();
    std::fs::write(dropbox, "not a directory").unwrap();
    assert_eq!(read().1["code"], "API-0064");
    let refused = command(serve).output().unwrap();
    assert!(
        String::from_utf8_lossy(&refused.stderr).contains("requires durable reads"),
        "{refused:?}"
    );
}
