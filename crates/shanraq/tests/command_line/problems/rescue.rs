//! Tests that a ledger survives deleted, damaged and read-only files.

use super::{SMALL_SEGMENTS, Scene};
use crate::on_postgres::support::Payments as _;
use harness::binary::run_checked;
use harness::wait::eventually;
use std::fs;
use std::os::unix::fs::FileExt as _;
use std::path::Path;

#[test]
#[ignore = "slow: runs the binary"]
fn what_was_acknowledged_after_the_journal_was_deleted_reaches_the_archive() {
    let mut scene = Scene::start("");
    eventually(|| fs::remove_dir_all(scene.files.path("data/journal")).is_ok());
    let refused = (5..50_000)
        .find(|&id| scene.node.try_pay(id..id + 1).is_none())
        .unwrap();
    scene.files.wait_for_archive(&scene.node);
    scene.node.kill();
    scene.files.restore("restored", &[]).json();
    assert_eq!(
        scene.files.verified_balance("restored"),
        u64::from(refused - 1) * 5
    );
}

#[test]
#[ignore = "slow: runs the binary"]
fn an_overwritten_segment_is_saved_and_archived_from_memory() {
    check_overwrite(|segment, outdated| fs::write(segment, outdated).unwrap());
    check_overwrite(|segment, outdated| {
        let first_change = fs::read(segment)
            .unwrap()
            .iter()
            .zip(outdated)
            .position(|(new, old)| new != old)
            .unwrap();
        let file = fs::File::options().write(true).open(segment).unwrap();
        file.write_all_at(b"damage", first_change as u64).unwrap();
    });
}

/// `overwrite` gets the open segment, and its content as far as it is archived.
fn check_overwrite(overwrite: fn(&Path, &[u8])) {
    let mut scene = Scene::start("");
    let segment = scene.segments().pop().unwrap();
    let outdated = fs::read(&segment).unwrap();
    scene.take_away("archive");
    scene.node.pay(5..6);
    scene.restart("");
    scene.node.pay(6..7);
    overwrite(&segment, &outdated);
    let refused = (7..50_000)
        .find(|&id| scene.node.try_pay(id..id + 1).is_none())
        .unwrap();
    scene.put_back("archive");
    scene.files.wait_for_archive(&scene.node);
    scene.files.restore("restored", &[]).json();
    assert_eq!(
        scene.files.verified_balance("restored"),
        u64::from(refused - 1) * 5
    );

    let mut files = fs::read_dir(scene.files.path("data"))
        .unwrap()
        .map(|it| it.unwrap().path());
    let rescued = files
        .find(|it| it.to_string_lossy().contains("shanraq-rescued-"))
        .unwrap();
    fs::copy(rescued.join(segment.file_name().unwrap()), &segment).unwrap();
    eventually(|| scene.node.try_pay(refused..refused + 1).is_some());
    scene.node.kill();
    assert_eq!(scene.files.verified_balance("data"), u64::from(refused) * 5);
}

#[test]
#[ignore = "slow: runs the binary"]
fn a_start_repairs_sealed_segments_from_the_archive() {
    let mut scene = Scene::start(SMALL_SEGMENTS);
    scene.node.kill();
    let segments = scene.segments();
    fs::remove_file(&segments[0]).unwrap();
    fs::write(&segments[1], "damaged").unwrap();
    scene.restart(SMALL_SEGMENTS);
    eventually(|| {
        scene
            .node
            .get_text("/metrics")
            .lines()
            .any(|it| it.starts_with("shanraq_journal_repaired_segments_total") && !it.ends_with(" 0"))
    });
    scene.node.kill();
    assert_eq!(scene.files.verified_balance("data"), 20);
}

#[test]
#[ignore = "needs root, to mount"]
fn a_ledger_mounted_read_only_by_root_is_rescued() {
    let mut scene = Scene::start("");
    scene.node.pay(5..6);
    scene.node.kill();
    let script = r#"mount --bind -o ro data data
        "$0" node verify --dir data
        "$0" node inspect --dir data
        "$0" node migrate --from data --to moved
        "$0" backup create --dir data --to archive"#;
    run_checked(
        harness::binary::isolated("unshare")
            .args(["--mount", "sh", "-ec", script, harness::binary::path()])
            .current_dir(scene.files.path("")),
    );
    scene.files.restore("restored", &[]).json();
    for directory in ["restored", "moved"] {
        assert_eq!(scene.files.verified_balance(directory), 25);
    }
}

#[test]
#[ignore = "slow: runs the binary"]
fn a_clean_stop_archives_the_last_blocks_of_every_shard() {
    let mut scene = Scene::start("");
    let id = harness::environment::add_shards(&scene.node, 2)[1] + 1;
    scene
        .node
        .run_ok(&format!("account create --id {id} --ledger 1 --code 1"));
    scene.node.signal("TERM");
    assert!(harness::deadlines::wait_for_exit(&mut scene.node.child).success());
    let restored = scene.serve_restored(&[]);
    assert_eq!(
        restored
            .request_when_available("GET", &format!("/v1/accounts/{id}"), &serde_json::Value::Null)
            .0,
        200
    );
}
