//! The offline verifier checks the shards' exports alone and as a set.

use super::{Ids, SHARDS, send, with};
use harness::binary::run;
use harness::node::Node;
use harness::wait::wait_for;
use serde_json::json;
use std::fs;

#[test]
#[ignore = "slow: runs the binary"]
fn a_set_needs_every_shard_and_a_single_export_names_what_is_missing() {
    let (node, files) = (Node::temporary(), tempfile::tempdir().unwrap());
    node.run_ok("audit enable");
    let ids = Ids::grow(&node);
    assert_eq!(send(&node, "", &[ids.transfer(10, [1, 2], 5)]), ["created"]);
    let hold = |number| {
        with(
            ids.transfer(number, [2, 0], 5),
            &json!({ "flags": ["pending"], "user_data_32": 7 }),
        )
    };
    let resolve = |number: u128, flag: &str, amount: u64| json!({ "id": ids.on(2, number + 10), "pending_id": ids.on(2, number), "flags": [flag], "amount": amount });
    let holds = [
        hold(11),
        hold(12),
        resolve(11, "post_pending_transfer", 3),
        resolve(12, "void_pending_transfer", 0),
    ];
    assert_eq!(send(&node, "", &holds), ["created"; 4]);
    node.run_ok(&format!("account freeze {} --reason order", ids.on(2, 1)));
    let path = |shard: usize| files.path().join(shard.to_string()).display().to_string();
    for shard in (0..SHARDS).rev() {
        for what in ["checkpoint", "key"] {
            let output = wait_for(what, || {
                Some(node.run(&format!("audit {what} --shard {shard}"))).filter(|it| it.code == 0)
            });
            fs::write(format!("{}.{what}", path(shard)), output.stdout).unwrap();
        }
        node.run_ok(&format!("audit export --shard {shard} --out {}", path(shard)));
    }
    let verify = |shards: &[usize]| {
        let arguments: Vec<String> = shards
            .iter()
            .map(|shard| format!("{0} --key {0}.key --checkpoint {0}.checkpoint", path(*shard)))
            .collect();
        run(&format!("audit verify --json {}", arguments.join(" ")))
    };

    for shard in 0..SHARDS {
        assert!(verify(&[shard]).json()["unchecked"][0].is_string());
    }
    let set = verify(&[2, 0, 1]).json();
    assert_eq!(set["transfers"], 5);
    assert!(set["shards"][0]["unchecked"][0].is_null(), "{set}");
    verify(&[0, 1]).assert_fails(2, &["AUD-0010"]);
    verify(&[1, 2]).assert_fails(2, &["AUD-0010"]);
    verify(&[0, 1, 1]).assert_fails(2, &["AUD-0010"]);
}
