//! How the export is turned on, and where it is refused.

use super::{open, table};
use harness::binary::{CommandOutput, shanraq};
use harness::node::Node;
use harness::wait::eventually;
use parquet_export::exported_shards;
use std::fs;

#[test]
#[ignore = "slow: runs the binary"]
fn up_exports_every_shard_and_a_test_restore_exports_nothing() {
    let root = tempfile::tempdir().unwrap();
    let path = |name: &str| root.path().join(name);
    let command = |line: &str| {
        let mut command = shanraq();
        command
            .args(line.split(' '))
            .current_dir(root.path())
            .env("XDG_CONFIG_HOME", root.path());
        command
    };
    let run = |line: &str| CommandOutput::capture(&mut command(line));
    let up = "up --json --listen 127.0.0.1:0 --dir data --shards 2";
    run(&format!("{up} --parquet data/history")).assert_fails(1, &["parquet.url"]);
    run(&format!("{up} --archive backup --parquet backup/history")).assert_fails(1, &["parquet.url"]);

    let node = Node::start(&mut command(&format!("{up} --parquet history")));
    eventually(|| path("history/_manifest/transfers/shard=1/0000000001.json").exists());
    let verify = "node parquet verify --from history";
    assert_eq!(run(verify).code, 0);
    run(&format!("{verify} --dir data")).assert_fails(1, &["in use"]);
    drop(node);
    assert_eq!(run(&format!("{verify} --dir data")).code, 0);
    fs::write(path("history/accounts/shard=1/0000000001.parquet"), "").unwrap();
    let damaged = run(verify);
    assert!(
        damaged.code == 2 && damaged.stdout.contains("PQT-0006: accounts/shard=1/"),
        "{damaged:?}"
    );

    fs::create_dir(path("rehearsal")).unwrap();
    fs::write(path("node.toml"), table(&path("rehearsal"))).unwrap();
    fs::write(path("data").join(backup::archiving::TEST_RESTORE_MARKER), "").unwrap();
    let node = Node::start(&mut command(
        "serve --json --listen 127.0.0.1:0 --dir data --config node.toml",
    ));
    assert!(!node.get_text("/metrics").contains("parquet"));
    assert!(exported_shards(&open(&path("rehearsal"))).unwrap().is_empty());
}

#[test]
fn a_mistake_in_the_table_is_refused_by_its_key() {
    let directory = tempfile::tempdir().unwrap();
    for (text, key) in [
        ("url = 's3://history'\ninterval = '0s'", "parquet.interval"),
        ("url = 's3://history'\nintervall = '1m'", "intervall"),
        ("url = 'history'", "parquet"),
        (
            "url = 's3://bank/history'\n[archive]\nurl = 's3://bank/archive'",
            "parquet.url",
        ),
    ] {
        let file = directory.path().join("node.toml");
        fs::write(&file, format!("[parquet]\n{text}")).unwrap();
        let error = format!("{:#}", server::config::Config::read(&file).unwrap_err());
        assert!(error.contains(key), "{error}");
    }
}
