//! Tests a start with a wrong clock.

use super::Scene;
use crate::on_postgres::support::Payments as _;
use harness::bank::model::number;
use harness::client::Client;
use harness::wait::eventually;
use serde_json::json;
use std::time::{Duration, UNIX_EPOCH};

/// Books a transfer, and returns by how many days its date is wrong.
fn days_off(node: &Client, id: u32) -> u128 {
    assert_eq!(node.pay(id..id + 1), ["created"]);
    let booked_ns = number(&node.get(&format!("/v1/transfers/{id}"))["timestamp"]);
    let day_ns = Duration::from_hours(24).as_nanos();
    (UNIX_EPOCH.elapsed().unwrap().as_nanos().abs_diff(booked_ns) + day_ns / 2) / day_ns
}

#[test]
#[ignore = "slow: runs the binary"]
fn a_long_gap_needs_a_confirmation_which_a_restore_undoes() {
    let mut scene = Scene::start("");
    let hold = json!({ "id": 9, "debit_account_id": 1, "credit_account_id": 2, "amount": 7, "ledger": 1, "code": 1, "flags": ["pending"], "timeout": 604_800 });
    assert_eq!(
        scene
            .node
            .post_results("/v1/transfers", &json!({ "transfers": [hold] })),
        ["created"]
    );
    let held = |node: &Client| number(&node.get("/v1/accounts/2")["credits_pending"]);
    scene.set_clock("+400d");
    scene.restart("");
    assert_eq!((days_off(&scene.node, 5), held(&scene.node)), (0, 7));
    assert!(
        scene
            .node
            .run("status")
            .stdout
            .contains("shanraq node confirm-clock")
    );

    scene.node.run_ok("node confirm-clock");
    eventually(|| held(&scene.node) == 0);
    assert_eq!(days_off(&scene.node, 6), 400);
    scene.set_clock("+0");
    scene.restart("");
    assert!(scene.node.has_problem("NOD-0042"));
    scene.files.wait_for_archive(&scene.node);
    scene.node.kill();

    let list = scene.files.path("discarded.jsonl").display().to_string();
    let restored = scene.serve_restored(&["--after-transfer", "5", "--discarded", &list]);
    let lines = std::fs::read_to_string(&list).unwrap();
    std::fs::write(
        &list,
        String::from_iter(
            lines
                .split_inclusive('\n')
                .filter(|it| !it.contains("\"expired\"")),
        ),
    )
    .unwrap();
    for _ in 0..2 {
        restored.run_ok(&format!("transfer replay {list}"));
        assert_eq!(restored.credited_total(), "30");
    }
    assert_eq!((days_off(&restored, 7), held(&restored)), (0, 7));
    restored.run_ok("status");
}

#[test]
#[ignore = "slow: runs the binary"]
fn a_gap_within_the_setting_is_followed() {
    let mut scene = Scene::start("");
    for (id, days, config) in [(5, 30, ""), (6, 100, "[node]\nclock_gap_max_days = 80\n")] {
        scene.set_clock(&format!("+{days}d"));
        scene.restart(config);
        assert_eq!(days_off(&scene.node, id), days);
        assert!(!scene.node.has_problem("NOD-0010"));
    }
}

#[test]
#[ignore = "slow: runs the binary"]
fn a_doubted_step_outlasts_a_restart_and_only_a_gap_ends_a_key() {
    let mut scene = Scene::start("");
    let admin = scene.node.run_ok(&format!(
        "access init --print --key-file {}",
        scene.files.path("data/keys").display()
    ));
    let admin = scene.node.with_key(&admin.stdout);
    admin.call(
        "POST",
        "/v1/access/actors",
        &json!({ "name": "app", "kind": "program", "roles": ["administrator"] }),
    );
    let ends = (UNIX_EPOCH.elapsed().unwrap() + Duration::from_hours(24))
        .as_nanos()
        .to_string();
    let issued = admin.call("POST", "/v1/access/keys", &json!({ "name": "app", "ends": ends }));
    scene.set_clock("+0");
    scene.restart("");
    scene.set_clock("+20d");
    eventually(|| scene.files.path("data/clock-in-doubt").exists());
    scene.restart("");
    let app = scene.node.with_key(issued["key"].as_str().unwrap());
    assert_eq!(days_off(&app, 5), 0);
    scene.set_clock("+0");
    eventually(|| !scene.files.path("data/clock-in-doubt").exists() && !app.has_problem("NOD-0010"));
    scene.node.kill();
    scene.set_clock("+40d");
    for _ in 0..2 {
        scene.restart("");
        let app = scene.node.with_key(issued["key"].as_str().unwrap());
        assert_eq!(app.send("GET", "/v1/accounts/1", "", "").unwrap().0, 401);
    }
}

#[test]
#[ignore = "slow: runs the binary"]
fn a_doubted_step_shortens_no_renewed_hold() {
    let mut scene = Scene::start("");
    let hold = json!({ "debit_account_id": 1, "credit_account_id": 2, "amount": 7, "ledger": 1, "code": 1, "flags": ["pending"], "timeout": 604_800 });
    assert_eq!(scene.node.request("", "PUT", "/v1/transfers/9", &hold).0, 201);
    scene.set_clock("+0");
    scene.restart("");
    scene.set_clock("+8d");
    eventually(|| scene.node.has_problem("NOD-0010"));
    let capture = json!({ "id": "10", "amount": "1", "final": false });
    assert_eq!(
        scene
            .node
            .request("", "POST", "/v1/transfers/9/capture", &capture)
            .0,
        201
    );
    let transfers = scene.node.get("/v1/accounts/1/transfers");
    let timeouts = transfers["transfers"]
        .as_array()
        .unwrap()
        .iter()
        .filter_map(|it| it["timeout"].as_u64());
    assert_eq!(timeouts.filter(|it| *it > 600_000).count(), 2, "{transfers}");
}
