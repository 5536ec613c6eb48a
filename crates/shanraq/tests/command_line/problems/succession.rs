//! Tests that only one copy of a restored ledger writes.

use super::Scene;
use crate::on_postgres::support::Payments as _;
use harness::wait::eventually;

#[test]
#[ignore = "slow: runs the binary"]
fn the_first_payment_of_a_restored_ledger_supersedes_its_source() {
    let mut scene = Scene::start("");
    scene.node.kill();
    let restored = scene.serve_restored(&[]);
    scene.files.wait_for_archive(&restored);
    scene.restart("");
    assert_eq!(
        scene.node.pay(5..6),
        ["created"],
        "an unused restore supersedes nothing"
    );

    restored.pay(6..7);
    eventually(|| scene.files.path("data/superseded").exists());
    assert_eq!(scene.node.try_pay(7..8), None);
    scene.take_away("archive");
    scene.restart("");
    assert_eq!(scene.node.try_pay(7..8), None, "the verdict needs no archive");
    assert_eq!(restored.pay(7..8), ["created"]);

    scene.put_back("archive");
    scene.reclaim();
    eventually(|| restored.has_problem("NOD-0041") && !scene.node.has_problem("NOD-0041"));
    assert_eq!(restored.try_pay(8..9), None);
    assert_eq!(scene.node.pay(8..9), ["created"]);
}

#[test]
#[ignore = "slow: runs the binary"]
fn a_directory_whose_copy_has_written_stops_once_it_reaches_the_archive() {
    let mut scene = Scene::start("");
    scene.node.kill();
    harness::binary::run_checked(
        std::process::Command::new("cp")
            .args(["-a", "data", "copy"])
            .current_dir(scene.files.path("")),
    );
    let copy = super::serve(&scene.files, "copy", "");
    copy.pay(5..6);
    scene.files.wait_for_archive(&copy);
    scene.take_away("archive");
    scene.restart("");
    scene.put_back("archive");
    eventually(|| scene.files.path("data/superseded").exists());
    scene.restart("");
    assert_eq!(scene.node.try_pay(6..7), None);
    assert_eq!(copy.pay(6..7), ["created"]);
    scene.reclaim();
    eventually(|| scene.node.try_pay(7..8).is_some());
}

#[test]
#[ignore = "slow: runs the binary"]
fn a_restore_is_refused_until_its_source_stops_growing() {
    let mut scene = Scene::start("");
    let booked = std::thread::scope(|scope| {
        let restore = scope.spawn(|| {
            eventually(|| scene.node.credited_total().len() > 3);
            scene.files.wait_for_archive(&scene.node);
            scene
                .files
                .restore("restored", &[])
                .assert_fails(1, &["still growing", "--test"]);
        });
        let ids = (5..u32::MAX).take_while(|_| !restore.is_finished());
        ids.map(|id| scene.node.pay(id..id + 1).len()).sum::<usize>() + 4
    });
    scene.files.wait_for_archive(&scene.node);
    scene.node.kill();
    scene.files.restore("restored", &[]).json();
    assert_eq!(scene.files.verified_balance("restored"), booked as u64 * 5);
}
