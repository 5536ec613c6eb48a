//! Tests `shanraq node projection` next to a node: the tables follow the journal, report their position, and can
//! be rebuilt with one command.

use crate::on_postgres::support::{DATABASE, Fixture, Payments as _, all_results_are};
use harness::binary::{run_checked, shanraq, stdout};
use serde_json::{Value, json};
use std::io::{Read, Write};
use std::net::TcpStream;
use std::process::{Child, Command, Stdio};

pub struct KillOnDrop(pub Child);

impl Drop for KillOnDrop {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

pub fn write_projection_config(fixture: &Fixture) {
    let port = fixture.servers.primary.port;
    let sql = "create role test_projection login password 'only for tests' in role shanraq_projection";
    let _ = fixture.servers.primary.sql_in(DATABASE, sql);
    let names: Vec<_> = fixture
        .servers
        .standbys
        .iter()
        .map(|it| it.name.clone())
        .collect();
    let connection_settings = format!(
        "hosts = [\"127.0.0.1:{port}\"]\ndatabase = {DATABASE:?}\nuser = \"test_projection\"\npassword_file = {:?}\n",
        fixture.path("password")
    );
    let config = format!(
        "key_file = {:?}\nmetrics = \"127.0.0.1:0\"\n[journal.postgres]\n{connection_settings}durability = \"standbys\"\n\
         standbys = {names:?}\n[target]\n{connection_settings}[pace]\ninterval_ms = 20\n",
        fixture.path("keys")
    );
    std::fs::write(fixture.path("projection.toml"), config).unwrap();
}

pub fn projection_command(fixture: &Fixture, args: &[&str]) -> Command {
    let mut command = shanraq();
    command
        .args(["node", "projection"])
        .args(args)
        .arg("--config")
        .arg(fixture.path("projection.toml"));
    command
}

/// A login can outlast its two seconds on a busy machine, and the command then says to try again.
fn run_connected(fixture: &Fixture, args: &[&str]) -> String {
    let attempts = (0..5).map(|_| projection_command(fixture, args).output().unwrap());
    let mut connected = attempts.filter(|it| !String::from_utf8_lossy(&it.stderr).contains("PRJ-0013"));
    let output = connected.next().expect("PostgreSQL responds");
    assert!(output.status.success(), "{output:?}");
    stdout(&output)
}

fn status(fixture: &Fixture) -> Value {
    serde_json::from_str(&run_connected(fixture, &["status", "--json"])).unwrap()
}

#[test]
#[ignore = "needs PostgreSQL"]
fn the_tables_follow_a_node_across_kills_and_can_be_rebuilt() {
    let fixture = Fixture::start(2);
    assert!(fixture.migrate("projection").contains("from version 0"));
    assert!(fixture.migrate("projection").contains("already"));
    let node = fixture.serve("node");
    write_projection_config(&fixture);
    node.open_accounts();
    let credits_query = "select trim_scale(credits_posted) from ledger.balance(ledger.to_uuid(2))";
    for round in 0..5 {
        assert!(all_results_are(
            &node.pay(100 + round * 100..200 + round * 100),
            "created"
        ));
        let mut child = projection_command(&fixture, &["run", "--json"])
            .stdout(Stdio::piped())
            .spawn()
            .unwrap();
        let output = child.stdout.take().unwrap();
        let child = KillOnDrop(child);
        let line = harness::deadlines::read_lines(output).next().unwrap_or_default();
        let startup_info: Value = serde_json::from_str(&line).unwrap();
        assert!(all_results_are(
            &node.pay(5_000 + round..5_001 + round),
            "created"
        ));
        // The newest transfer must be projected even though no block follows it.
        let expected = ((round + 1) * 505).to_string();
        fixture
            .servers
            .primary
            .wait_for_in(DATABASE, credits_query, &expected);
        let metrics = get(startup_info["metrics"].as_str().unwrap(), "/metrics");
        assert!(metrics.contains("shanraq_projection_lag_blocks"), "{metrics}");
        drop(child);
    }
    let original_status = status(&fixture);
    assert_eq!(
        (&original_status["lag_blocks"], &original_status["transfers"]),
        (&0.into(), &505.into())
    );
    let refused = projection_command(&fixture, &["rebuild"])
        .stdin(Stdio::null())
        .output()
        .unwrap();
    assert!(String::from_utf8_lossy(&refused.stderr).contains("--yes"));
    run_connected(&fixture, &["rebuild", "--yes"]);
    // The last block may still have been waiting for a standby when the rebuild finished; `run` picks it up.
    let running = KillOnDrop(projection_command(&fixture, &["run"]).spawn().unwrap());
    let count_query = "select transfers from ledger.position";
    fixture.servers.primary.wait_for_in(DATABASE, count_query, "505");
    drop(running);
    assert_eq!(status(&fixture), original_status);
    let totals_query = "select sum(debits_posted) = sum(credits_posted) and sum(debits_posted) = 2525 from ledger.trial_balance(1)";
    assert_eq!(fixture.servers.primary.sql_in(DATABASE, totals_query), "t");
}

#[test]
#[ignore = "needs PostgreSQL"]
fn tables_on_a_separate_server_are_refused_or_rebuilt_after_a_restore_to_an_earlier_point() {
    let fixture = Fixture::start(0);
    let mut node = fixture.serve_embedded("embedded");
    node.open_accounts();
    for first in [100, 150, 200] {
        assert!(all_results_are(&node.pay(first..first + 50), "created"));
    }
    node.kill();
    let books = crate::support::books::start(&["books"]);
    let write_config = |journal: &str, automatic_rebuild: bool| {
        let config = format!(
            r#"key_file = {keys:?}
            {journal}
            [target]
            separate_server = true
            automatic_rebuild = {automatic_rebuild}
            hosts = ["127.0.0.1:{port}"]
            database = "books"
            user = "projector"
            password_file = {password:?}
            owner = {{ user = "shanraq_owner", password_file = {password:?} }}
            [pace]
            interval_ms = 20"#,
            keys = fixture.path("keys"),
            password = fixture.path("password"),
            port = books.primary.port,
        );
        std::fs::write(fixture.path("projection.toml"), config).unwrap();
    };
    std::fs::copy(fixture.path("embedded/keys"), fixture.path("keys")).unwrap();
    write_config(
        &format!("journal.directory = {:?}", fixture.path("embedded")),
        false,
    );
    run_checked(&mut projection_command(&fixture, &["run"]));
    let totals_sql = "select count(*), sum(amount), (select sum(credits_posted) from ledger.accounts) from ledger.transfers";
    assert_eq!(books.primary.sql_in("books", totals_sql), "150|750|750");

    let (folder, port) = (
        fixture.path("").display().to_string(),
        fixture.servers.primary.port,
    );
    std::fs::create_dir(fixture.path("archive")).unwrap();
    for line in [
        format!("backup create --to file://{folder}archive --dir {folder}embedded"),
        format!(
            "backup restore --from file://{folder}archive --key-file {folder}keys --after-transfer 149 --without-names --durability local \
             --to postgresql://test_writer@127.0.0.1:{port}/{DATABASE} --to-password-file {folder}password"
        ),
    ] {
        run_checked(shanraq().args(line.split(' ')));
    }
    let sql =
        "create role test_reader login password 'only for tests' in role shanraq_reader, pg_read_all_stats";
    let _ = fixture.servers.primary.sql(sql);
    let journal = format!(
        "[journal.postgres]\nhosts = ['127.0.0.1:{port}']\nuser = 'test_reader'\npassword_file = '{folder}password'\ndurability = 'local'"
    );
    write_config(&journal, false);
    for command in ["run", "status"] {
        let refused = projection_command(&fixture, &[command]).output().unwrap();
        assert!(
            String::from_utf8_lossy(&refused.stderr).contains("PRJ-0005"),
            "{refused:?}"
        );
    }
    assert_eq!(books.primary.sql_in("books", totals_sql), "150|750|750");

    write_config(&journal, true);
    let _running = KillOnDrop(projection_command(&fixture, &["run"]).spawn().unwrap());
    books.primary.wait_for_in("books", totals_sql, "50|250|250");
    let node = fixture.serve("restored");
    assert!(all_results_are(&node.pay(900..910), "created"));
    let total = node.credited_total();
    books
        .primary
        .wait_for_in("books", totals_sql, &format!("60|{total}|{total}"));
}

fn get(address: &str, path: &str) -> String {
    let mut stream = TcpStream::connect(address).unwrap();
    write!(
        stream,
        "GET {path} HTTP/1.1\r\nhost: {address}\r\nconnection: close\r\n\r\n"
    )
    .unwrap();
    let mut response = String::new();
    stream.read_to_string(&mut response).unwrap();
    response
}

#[test]
#[ignore = "needs PostgreSQL"]
fn the_ledger_of_a_directory_is_projected_too() {
    let fixture = Fixture::start(0);
    fixture.migrate("projection");
    let mut node = fixture.serve_embedded("embedded");
    node.open_accounts();
    assert!(all_results_are(&node.pay(100..150), "created"));
    write_projection_config(&fixture);
    let target = std::fs::read_to_string(fixture.path("projection.toml")).unwrap();
    let (_, target) = target.split_once("[target]").unwrap();
    let config = format!(
        "[journal]\ndirectory = {:?}\n[target]{target}",
        fixture.path("embedded")
    );
    std::fs::write(fixture.path("projection.toml"), config).unwrap();
    let refused = projection_command(&fixture, &["run"]).output().unwrap();
    assert!(
        String::from_utf8_lossy(&refused.stderr).contains("is in use"),
        "{refused:?}"
    );
    node.kill();
    let _ = run_checked(&mut projection_command(&fixture, &["run"]));
    let count_query = "select count(*) from ledger.transfers";
    assert_eq!(fixture.servers.primary.sql_in(DATABASE, count_query), "50");
}

#[test]
#[ignore = "needs PostgreSQL"]
fn the_tables_of_a_shard_follow_transfers_and_holds_from_another() {
    let fixture = Fixture::start(2);
    fixture.migrate("projection");
    let node = fixture.serve("node");
    write_projection_config(&fixture);
    node.open_accounts();
    run_checked(shanraq().args(["cluster", "shard", "--address", &node.address, "add", "1"]));
    let (_, placement) = node.try_request("GET", "/v1/placement", "", "").unwrap();
    let prefix = u128::from_str_radix(placement["shards"][1]["prefix"].as_str().unwrap(), 16).unwrap();
    let id = |number: u128| ((prefix << 88) + number).to_string();
    node.call(
        "POST",
        "/v1/accounts",
        &json!({ "accounts": [{ "id": id(1), "ledger": 1, "code": 10 }] }),
    );
    let transfer = |id: String, debit: String, amount: u32, flags: &[&str]| json!({ "id": id, "debit_account_id": debit, "credit_account_id": 2, "amount": amount, "ledger": 1, "code": 1, "flags": flags });
    let mut expiring = transfer(id(12), id(1), 1_000, &["pending"]);
    expiring["timeout"] = 1.into();
    let transfers = [
        expiring,
        transfer(id(10), id(1), 1, &["linked"]),
        transfer(id(11), "1".to_owned(), 10, &[]),
        transfer("10".to_owned(), id(1), 100, &[]),
    ];
    assert_eq!(
        node.post_results("/v1/transfers", &json!({ "transfers": transfers })),
        ["created"; 4]
    );
    let _running = KillOnDrop(projection_command(&fixture, &["run"]).spawn().unwrap());
    let query = "select trim_scale(credits_posted), trim_scale(credits_pending) from ledger.balance(ledger.to_uuid(2))";
    fixture.servers.primary.wait_for_in(DATABASE, query, "111|0");
}
