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
    for shard in 0..2 {
        eventually(|| {
            path(&format!(
                "history/_manifest/transfers/shard={shard}/0000000001.json"
            ))
            .exists()
        });
    }
    let verify = "node parquet verify --from history";
    assert_eq!(run(verify).code, 0);
    run(&format!("{verify} --dir data")).assert_fails(1, &["in use"]);
    drop(node);
    // The demo's rows are dated in the past, and its last ones may not be exported yet.
    assert_eq!(
        run(&format!("{verify} --dir data --max-lag-s {}", u32::MAX)).code,
        0
    );
    let assert_problem = |options: &str, object: &str| {
        let output = run(&format!("{verify}{options}"));
        assert!(
            output.code == 2 && output.stdout.contains(&format!("PQT-0006: {object}")),
            "{output:?}"
        );
    };
    for folder in [
        "transfers/backup",
        "transfers/shard=00",
        "transfers/shard=1/old",
        "transfers",
    ] {
        let copy = path("history").join(folder).join("copy.parquet");
        fs::create_dir_all(copy.parent().unwrap()).unwrap();
        fs::copy(path("history/transfers/shard=1/0000000001.parquet"), &copy).unwrap();
        assert_problem("", folder);
        fs::remove_file(&copy).unwrap();
        let _ = fs::remove_dir(copy.parent().unwrap());
    }
    for folder in ["history/transfers/shard=0", "history/_manifest/transfers/shard=0"] {
        fs::remove_dir_all(path(folder)).unwrap();
    }
    assert_problem(" --dir data", "transfers/shard=0: lacks the rows");
    fs::write(path("history/accounts/shard=1/0000000001.parquet"), "").unwrap();
    assert_problem("", "accounts/shard=1/");

    fs::create_dir(path("rehearsal")).unwrap();
    fs::write(path("node.toml"), table(&path("rehearsal"))).unwrap();
    fs::write(path("data").join(node::TEST_RESTORE_MARKER), "").unwrap();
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
