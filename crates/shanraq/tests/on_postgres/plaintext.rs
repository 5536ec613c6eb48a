//! Writes marked customer data, and searches everything that the ledger stores or logs for the marks.

use crate::on_postgres::support::{DATABASE, Fixture, Payments as _};
use data_encoding::{BASE64_NOPAD, HEXLOWER};
use harness::binary::{run_checked, shanraq, stdout};
use harness::node::Node;
use harness::wait::wait_for;
use serde_json::{Value, json};
use std::fs::{self, File};
use std::os::unix::ffi::OsStrExt;
use std::path::Path;
use std::process::Command;

/// Every marked text begins with this.
const MARK: &str = "zqxmarked";
const USER_DATA: u128 = u128::from_le_bytes(*b"QZmarkedUserData");

/// Writes marks through every kind of record, with a key rotation in between, and waits for the archive.
fn write_marks(fixture: &Fixture, node: &Node, key_file: &Path, archive_url: &str) {
    let cli = |line: &str| {
        let mut command = shanraq();
        command
            .args(line.split(' '))
            .env("SHANRAQ_ADDRESS", &node.address);
        command.env("XDG_CONFIG_HOME", fixture.path(&node.address));
        stdout(&run_checked(command.env_remove("SHANRAQ_KEY_FILE")))
    };
    let marked = |id: u32, mut record: Value| {
        record["id"] = json!(id);
        (record["ledger"], record["code"]) = (json!(1), json!(1));
        record["user_data_128"] = json!(USER_DATA.to_string());
        record["metadata"] = json!({ format!("{MARK}-field"): format!("{MARK}-value") });
        record
    };
    let accounts = json!({ "accounts": [marked(1, json!({})), marked(2, json!({}))] });
    assert_eq!(
        node.post_results("/v1/accounts", &accounts),
        ["created", "created"]
    );
    let label = json!({ "name": format!("{MARK} name"), "aliases": [format!("{MARK}:alias")] });
    let response = node.try_request("PUT", "/v1/accounts/2/label", "", &label.to_string());
    assert_eq!(response.unwrap().0, 200);
    for first_id in [1_000, 2_000] {
        let transfer = |id| {
            marked(
                id,
                json!({ "debit_account_id": 1, "credit_account_id": 2, "amount": 5 }),
            )
        };
        let body = json!({ "transfers": (first_id..first_id + 300).map(transfer).collect::<Value>() });
        let header = format!("idempotency-key: {MARK}-{first_id}\r\n");
        let response = node.try_request("POST", "/v1/transfers", &header, &body.to_string());
        assert_eq!(response.unwrap().0, 200);
        if first_id == 1_000 {
            cli(&format!("node keys rotate --key-file {}", key_file.display()));
        }
    }
    for path in ["/v1/transfers/1000", "/v1/transfers/2299", "/v1/accounts/2"] {
        let (_, record) = node.try_request("GET", path, "", "").unwrap();
        assert!(record.to_string().contains(MARK), "{record}");
    }
    let height = |value: &Value| value["height"].as_str().unwrap().parse::<u64>().unwrap();
    let height_before_users = height(&node.try_request("GET", "/status", "", "").unwrap().1);
    cli(&format!("access init --key-file {}", key_file.display()));
    cli(&format!("access user add {MARK}-user --role teller"));
    wait_for("every block is archived", || {
        let listed = shanraq()
            .args(["backup", "list", "--json", "--from", archive_url])
            .output();
        let timelines: Value = serde_json::from_slice(&listed.unwrap().stdout).ok()?;
        (height(timelines.get(0)?) >= height_before_users + 2).then_some(())
    });
}

/// Runs a node with the marks, and stops it cleanly so that it writes its index and a snapshot.
fn run_node(fixture: &Fixture, name: &str, config: &str, key_file: &Path) {
    fs::create_dir(fixture.path(&format!("{name}-archive"))).unwrap();
    let url = format!("file://{}", fixture.path(&format!("{name}-archive")).display());
    let config = config.replace(
        "[node]\n",
        "[node]\nsnapshot_rows = 100\nindex_flush_rows = 100\n",
    );
    let config = format!("{config}[archive]\nurl = {url:?}\n[log]\nlevel = \"debug\"\n");
    fs::write(fixture.path("marked.toml"), config).unwrap();
    let log = File::create(fixture.path(&format!("{name}.log"))).unwrap();
    let mut node = Node::start(
        fixture
            .serve_command("marked.toml", name, "127.0.0.1:0")
            .stderr(log),
    );
    write_marks(fixture, &node, key_file, &url);
    node.signal("TERM");
    assert!(harness::deadlines::wait_for_exit(&mut node.child).success());
    for folder in ["history", "snapshots"] {
        let files = fs::read_dir(fixture.path(name).join(folder)).unwrap();
        assert_ne!(
            files.count(),
            0,
            "{name}/{folder} is empty, so the search would prove nothing"
        );
    }
}

/// The files that contain a mark as bytes, as decimal or hexadecimal text, or in Base64 at any offset.
fn files_with_marks(directories: &[&Path]) -> String {
    let user_data = [USER_DATA.to_le_bytes(), USER_DATA.to_be_bytes()];
    let mut patterns = vec![USER_DATA.to_string().into_bytes()];
    for mark in [MARK.as_bytes(), &user_data[0], &user_data[1]] {
        patterns.extend([mark.to_vec(), HEXLOWER.encode(mark).into_bytes()]);
        patterns.extend((0..3).map(|offset| BASE64_NOPAD.encode(&mark[offset..offset + 6]).into_bytes()));
    }
    let mut grep = Command::new("grep");
    grep.env("LC_ALL", "C")
        .args(["--recursive", "--fixed-strings", "--files-with-matches"]);
    for pattern in &patterns {
        grep.arg("-e").arg(std::ffi::OsStr::from_bytes(pattern));
    }
    let output = grep.args(directories).output().unwrap();
    assert!(output.stderr.is_empty(), "{output:?}");
    stdout(&output)
}

#[test]
#[ignore = "needs PostgreSQL"]
fn marked_plaintext_is_in_no_data_directory_archive_log_or_postgresql_file() {
    let mut fixture = Fixture::start(0);
    let on_postgres = fs::read_to_string(fixture.path("config.toml")).unwrap();
    run_node(&fixture, "remote", &on_postgres, &fixture.path("keys"));
    run_node(&fixture, "local", "[node]\n", &fixture.path("local/keys"));
    let (nodes, postgres) = (fixture.path(""), fixture.servers.directory().to_owned());
    fixture.servers.primary.stop(harness::postgres::StopMode::Fast);
    assert_eq!(files_with_marks(&[&nodes, &postgres]), "");

    // The search does find a mark that PostgreSQL stores in plaintext, in both the table and the WAL.
    fixture.servers.primary.start();
    let sql = format!("create table control as select '{MARK}' as mark");
    let _ = fixture.servers.primary.sql_in(DATABASE, &sql);
    fixture.servers.primary.stop(harness::postgres::StopMode::Fast);
    let found = files_with_marks(&[&postgres]);
    assert!(found.contains("/base/") && found.contains("/pg_wal/"), "{found}");
}
