//! Backups, restores and copies include every shard, or fail.

use super::{Ids, send};
use crate::command_line::backups::ArchiveFixture;
use harness::binary::run;
use harness::node::Node;
use harness::wait::eventually;
use std::fs;

#[test]
#[ignore = "slow: runs the binary"]
fn every_copy_has_all_shards_and_a_missing_shard_is_named() {
    let fixture = ArchiveFixture::new();
    let file = |name: &str| fixture.path(name).display().to_string();
    let node = fixture.serve("data");
    let ids = Ids::grow(&node);
    for (number, route, amount) in [(10, [1, 2], 1), (11, [2, 0], 10), (12, [0, 1], 100)] {
        assert_eq!(
            send(&node, "", &[ids.transfer(number, route, amount)]),
            ["created"]
        );
    }
    fixture.keep_keys();
    let moved = |node: &Node| node.get("/v1/ledgers/1/trial-balance")["totals"]["credits_posted"].clone();
    let now = jiff::Timestamp::now().to_string();
    eventually(|| fixture.restore("latest", &["--test", "--at", &now]).code == 0);
    assert_eq!(moved(&fixture.serve_restored(&["--at", &now])), "111");
    drop(node);

    let report = fixture
        .restore(
            "earlier",
            &[
                "--test",
                "--after-transfer",
                &ids.on(2, 11),
                "--discarded",
                &file("discarded"),
            ],
        )
        .json();
    assert_eq!([&report[0]["shards"], &report[0]["left_out_transfers"]], [3, 1]);
    let earlier = Node::start_in(&fixture.path("earlier"));
    eventually(|| moved(&earlier) == "11");
    earlier.run_ok(&format!("transfer replay {}", file("discarded")));
    assert_eq!(moved(&earlier), "111");

    let copied = run(&format!(
        "node migrate --from {} --to {}",
        file("data"),
        file("copy")
    ));
    assert_eq!(copied.code, 0, "{copied:?}");
    assert_eq!(moved(&Node::start_in(&fixture.path("copy"))), "111");
    let verify = |directory| run(&format!("node verify --dir {}", file(directory)));
    let verify_archive =
        || fixture.run_backup(&["verify", "--from", &fixture.url(), "--key-file", &file("keys")]);
    let without_bundle = verify_archive();
    assert!(without_bundle.code == 2 && without_bundle.stdout.contains("ARC-0008"));
    let bundle = [
        "bundle",
        "--json",
        "--to",
        &fixture.url(),
        "--key-file",
        &file("keys"),
    ];
    fixture.run_backup(&bundle).json();
    assert_eq!(
        [verify("latest").code, verify("copy").code, verify_archive().code],
        [0; 3]
    );

    for directory in ["copy", "archive"] {
        fs::remove_dir_all(fixture.path(directory).join("shards/2")).unwrap();
    }
    fs::create_dir(file("second")).unwrap();
    for output in [
        run(&format!("serve --listen 127.0.0.1:0 --dir {}", file("copy"))),
        run(&format!(
            "node migrate --from {} --to {}",
            file("copy"),
            file("incomplete")
        )),
        run(&format!(
            "backup create --dir {} --to file://{}",
            file("copy"),
            file("second")
        )),
        verify("copy"),
        verify_archive(),
        fixture.restore("partial", &["--test"]),
    ] {
        assert!(
            output.code != 0 && (output.stdout.clone() + &output.stderr).contains("shard 2"),
            "{output:?}"
        );
    }
    fs::rename(file("copy/shards/1"), file("copy/shards/2")).unwrap();
    assert!(
        verify("copy")
            .stdout
            .contains("the directory of shard 2 holds shard 1")
    );
}
