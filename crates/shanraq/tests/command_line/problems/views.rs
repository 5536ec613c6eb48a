//! Injects each problem of a standalone node. `on_postgres::problems` has those of a cluster member.

use super::{SMALL_SEGMENTS, Scene};
use crate::command_line::scrubbing::archive_metric;
use crate::on_postgres::support::Payments as _;
use crate::support::problems::assert_views;
use harness::certificates::{CertificateSpec, TestCa};
use harness::wait::eventually;
use std::fs;
use std::os::unix::fs::{DirBuilderExt as _, FileExt as _};

const FULL_DISK: &str = "[node]\ndisk_reserve_bytes = 1000000000000000\n";
const KEY_STORE: &str = "[privacy]\nkey_store = 'key-store'\n";
const TLS: &str = "[tls]\nca_file = 'authorities.pem'\ncertificate = 'certificate.pem'\nkey = 'key.pem'\n";

type Change = fn(&mut Scene);

/// The code, the status of `/readyz`, the fault and its remedy.
#[rustfmt::skip]
const PROBLEMS: &[(&str, u16, Change, Change)] = &[
    ("NOD-0010", 200, |it| step_clock(it, "+400d"), |it| it.set_clock("+0")),
    ("NOD-0013", 503, |it| it.restart(FULL_DISK), |it| it.restart("")),
    ("NOD-0040", 503, |it| it.take_away("data/journal"), |it| it.put_back("data/journal")),
    ("NOD-0041", 503, supersede, |it| it.reclaim()),
    ("NOD-0042", 200, |it| step_clock(it, "-1h"), |it| it.set_clock("+0")),
    ("NOD-0043", 200, block_probe, |it| fs::remove_dir(it.files.path("data/health-probe")).unwrap()),
    ("NOD-0044", 503, flip_open_segment, flip_open_segment),
    ("NOD-0045", 200, lose_segment, |it| it.put_back("archive")),
    ("NOD-0046", 503, |it| it.restart(FULL_DISK), |it| it.restart("")),
    ("NOD-0048", 200, fail_uploads, |it| it.put_back("archive")),
    ("NOD-0049", 200, renew_half, |it| it.put_back("key.pem")),
    ("NOD-0050", 200, fail_uploads, |it| it.put_back("archive")),
    ("NOD-0052", 200, lose_added_journal, |it| it.put_back("data/shards/1/journal")),
    ("NOD-0053", 503, lose_unarchived_segment, |it| fs::rename(it.files.path("kept"), second_last_segment(it)).unwrap()),
    ("KEY-0014", 200, |it| it.take_away("data/keys"), |it| it.put_back("data/keys")),
    ("PRV-0002", 200, forget_key_store, |it| it.restart(KEY_STORE)),
];

fn step_clock(scene: &mut Scene, offset: &str) {
    scene.set_clock("+0");
    scene.restart("");
    scene.set_clock(offset);
}

fn supersede(scene: &mut Scene) {
    let restored = scene.serve_restored(&[]);
    restored.pay(5..6);
    eventually(|| scene.node.has_problem("NOD-0041"));
}

fn block_probe(scene: &mut Scene) {
    eventually(|| fs::create_dir(scene.files.path("data/health-probe")).is_ok());
}

fn flip_open_segment(scene: &mut Scene) {
    let path = scene.segments().pop().unwrap();
    let file = fs::File::options().write(true).open(&path).unwrap();
    file.write_all_at(&[fs::read(path).unwrap()[20] ^ 1], 20).unwrap();
}

fn lose_segment(scene: &mut Scene) {
    let first = &scene.segments()[0];
    eventually(|| first.metadata().unwrap().len() < 8192);
    // A failed upload makes the node look up its place in the archive again, which starts from the first block.
    fail_uploads(scene);
    fs::remove_file(first).unwrap();
    assert_views(&scene.node, "NOD-0045", true);
    let failures = || archive_metric(&scene.node, "failures_total");
    let failures_before = failures();
    eventually(|| failures() > failures_before);
}

fn second_last_segment(scene: &Scene) -> std::path::PathBuf {
    scene.segments().into_iter().nth_back(1).unwrap()
}

fn lose_unarchived_segment(scene: &mut Scene) {
    scene.take_away("archive");
    for id in 5..9 {
        scene.node.pay(id..id + 1);
    }
    let sealed = second_last_segment(scene);
    eventually(|| sealed.metadata().unwrap().len() < 8192);
    fs::copy(&sealed, scene.files.path("kept")).unwrap();
    fs::write(&sealed, "damaged").unwrap();
    scene.put_back("archive");
}

fn lose_added_journal(scene: &mut Scene) {
    scene.restart("");
    harness::environment::add_shards(&scene.node, 2);
    scene.take_away("data/shards/1/journal");
}

fn fail_uploads(scene: &mut Scene) {
    scene.take_away("archive");
    scene.node.pay(5..6);
}

fn renew_half(scene: &mut Scene) {
    TestCa::new("bank").write(&scene.files.path(""), &CertificateSpec::default());
    scene.restart(TLS);
    scene.take_away("key.pem");
}

fn forget_key_store(scene: &mut Scene) {
    fs::DirBuilder::new()
        .mode(0o700)
        .create(scene.files.path("key-store"))
        .unwrap();
    scene.restart(KEY_STORE);
    scene.node.run_ok("privacy enable");
    scene.restart("");
}

#[test]
#[ignore = "slow: runs the binary"]
fn every_view_names_each_problem_until_it_ends() {
    let client_of = |scene: &Scene| match scene.files.path("authorities.pem") {
        ca_file if ca_file.exists() => scene.node.with_ca_file(&ca_file),
        _ => scene.node.without_key(),
    };
    let check = |&(code, readiness, inject, repair): &(&str, u16, Change, Change)| {
        let mut scene = Scene::start(SMALL_SEGMENTS);
        scene.node.run_ok("status");
        for (change, is_active, readiness) in [(inject, true, readiness), (repair, false, 200)] {
            change(&mut scene);
            let node = client_of(&scene);
            assert_views(&node, code, is_active);
            assert_eq!(
                node.send("GET", "/readyz", "", "").unwrap().0,
                readiness,
                "{code}"
            );
        }
        assert_eq!(client_of(&scene).pay(9..10), ["created"], "{code}");
    };
    std::thread::scope(|scope| {
        for row in PROBLEMS {
            std::thread::Builder::new()
                .name(row.0.to_owned())
                .spawn_scoped(scope, || check(row))
                .unwrap();
        }
    });
}
