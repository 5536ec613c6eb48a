//! No route across shards bypasses a control.

use super::{Ids, send, with};
use crate::command_line::backups::ArchiveFixture;
use crate::command_line::login::{CliUser, PASSWORD, read_totp_secret};
use harness::binary::run;
use harness::node::Node;
use harness::totp::totp_code;
use harness::wait::eventually;
use serde_json::{Value, json};
use std::fs;

#[test]
#[ignore = "slow: runs the binary"]
fn freezes_limits_screening_monitoring_and_periods_hold_on_every_shard() {
    let (node, files) = (Node::temporary(), tempfile::tempdir().unwrap());
    let write = |name: &str, text: &str| {
        fs::write(files.path().join(name), text).unwrap();
        files.path().join(name).display().to_string()
    };
    node.run_ok(&format!(
        "compliance screening import {}",
        write("list.csv", "name\nOrlo Vantrek\n")
    ));
    node.run_ok(&format!(
        "compliance aml enable --structuring 1=off --rules {}",
        write("rules.toml", "[fan_out]\nmin_counterparties = 2\n")
    ));
    node.run_ok("compliance limit set --ledger 1 --every-user --daily-count 5");
    node.run("cluster shard add 1")
        .assert_fails(1, &["a limit per user"]);
    node.run_ok("compliance limit remove --ledger 1 --every-user");
    let ids = Ids::grow(&node);
    node.run("compliance limit set --ledger 1 --every-user --daily-count 5")
        .assert_fails(1, &["a limit per user"]);
    let pay = |transfer: Value| send(&node, "", &[transfer]).remove(0);

    let listed = json!({ "metadata": { "payee": "Vantrek, Orlo" } });
    assert_eq!(pay(with(ids.transfer(10, [1, 2], 1), &listed)), "compliance");
    eventually(|| node.run_ok("compliance case list").stdout.contains("Vantrek"));
    node.run_ok(&format!("account freeze {} --reason order", ids.on(2, 1)));
    assert_eq!(pay(ids.transfer(11, [1, 2], 1)), "compliance");
    node.run_ok(&format!("account unfreeze {} --reason lifted", ids.on(2, 1)));

    // The account's owner counts its payments, wherever their home is.
    node.run_ok(&format!(
        "compliance limit set --account {} --daily-count 2",
        ids.on(1, 1)
    ));
    let via = |home, credit| {
        with(
            ids.transfer(12, [1, credit], 5),
            &json!({ "id": ids.on(home, 12) }),
        )
    };
    assert_eq!(
        [via(0, 2), via(2, 0), via(1, 0)].map(pay),
        ["created", "created", "limit"]
    );
    eventually(|| node.run_ok("compliance case list").stdout.contains("fan_out"));

    node.run_ok("ledger period close now --name first --yes");
    let period = node.run_ok("ledger period show first --json").json();
    let totals = &period["ledgers"][0]["totals"];
    assert_eq!(
        [&totals["debits_posted"], &totals["credits_posted"]],
        ["10", "10"]
    );
}

#[test]
#[ignore = "slow: runs the binary"]
fn approvals_and_revocations_hold_on_every_shard() {
    let folder = tempfile::tempdir().unwrap();
    let node = Node::start_in(&folder.path().join("data"));
    let (ids, root) = (Ids::grow(&node), CliUser(folder.path().join("root")));
    root.run_ok(
        &node,
        &format!(
            "access init --key-file {}",
            folder.path().join("data/keys").display()
        ),
    );
    assert_eq!(
        node.request("", "GET", &format!("/v1/accounts/{}", ids.on(1, 1)), &Value::Null)
            .0,
        401
    );
    let [approver, _] = ["aida", "timur"].map(|name| {
        root.run_ok(&node, &format!("access user add {name} --role approver"));
        let (user, invitation) = (
            CliUser(folder.path().join(name)),
            root.run_ok(&node, &format!("access user invite {name}")).stdout,
        );
        user.run_with_input(
            &node,
            "login --invited",
            &[invitation.trim(), PASSWORD, PASSWORD],
            |stderr| Some(totp_code(&read_totp_secret(stderr), 0)),
        );
        user
    });
    root.run_ok(&node, "access user add shop --service-account --role accountant");
    let (_, created) = node.request(&root.key(), "POST", "/v1/access/keys", &json!({ "name": "shop" }));
    let on_shard_2 = |key: &str| {
        let request = ureq::get(format!("http://{}/v1/ledgers", node.address))
            .config()
            .proxy(None)
            .build();
        request
            .header("authorization", format!("Bearer {key}"))
            .header("shanraq-shard", "2")
            .call()
            .is_ok()
    };
    let key = created["key"].as_str().unwrap_or_else(|| panic!("{created}"));
    assert!(on_shard_2(key));
    root.run_ok(&node, "access user disable shop");
    assert!(!on_shard_2(key));

    let rules = json!({ "enabled": true, "rules": [{ "ledger": 1, "amount_max": "100" }] });
    let (status, reply) = node.request(&root.key(), "PUT", "/v1/approval-rules", &rules);
    assert_eq!(status, 200, "{reply}");
    let request = [ids.transfer(10, [2, 0], 1), ids.transfer(10, [1, 2], 101)];
    assert_eq!(send(&node, &root.key(), &request), ["API-0060"]);
    let credits = || {
        node.request(&root.key(), "GET", "/v1/ledgers/1/trial-balance", &Value::Null)
            .1["totals"]["credits_posted"]
            .take()
    };
    assert_eq!(credits(), "0", "no part is booked before the approval");
    let proposal = approver.run_ok(&node, "approval list --json").json()[0].take();
    let [id, hash] = ["id", "hash"].map(|it| proposal[it].as_str().unwrap());
    approver.run_ok(&node, &format!("approval approve {id} --hash {hash}"));
    assert_eq!(credits(), "102");
    assert_eq!(send(&node, &root.key(), &request), ["exists"; 2]);
}

#[test]
#[ignore = "slow: runs the binary"]
fn erasure_and_proofs_cover_every_shard() {
    let fixture = ArchiveFixture::new();
    let node = fixture.serve_with(
        "data",
        &format!("[privacy]\nkey_store = {:?}\n", fixture.path("store")),
    );
    node.run_ok("privacy enable");
    node.run_ok("audit enable");
    let (ids, file) = (Ids::grow(&node), |name: &str| {
        fixture.path(name).display().to_string()
    });
    let (person, payment) = (ids.on(2, 2), ids.on(1, 10));
    node.post(
        "/v1/accounts",
        &json!({ "accounts": [{ "id": person, "user_data_128": 77, "ledger": 1, "code": 1 }] }).to_string(),
    );
    let named = json!({ "credit_account_id": person, "metadata": { "name": "Solvang" } });
    let closing = json!({ "credit_account_id": person, "flags": ["pending", "closing_credit"] });
    let transfers = [
        with(ids.transfer(10, [1, 2], 5), &named),
        with(ids.transfer(11, [2, 2], 0), &closing),
    ];
    assert_eq!(
        transfers.map(|it| send(&node, "", &[it]).remove(0)),
        ["created"; 2]
    );
    let texts = || {
        [
            format!("/v1/transfers/{payment}"),
            format!("/v1/accounts/{person}/transfers"),
        ]
        .map(|path| node.get_text(&path).contains("Solvang"))
    };
    assert_eq!(texts(), [true; 2]);
    assert!(
        node.run_ok("privacy person export --owner 77")
            .stdout
            .contains("Solvang")
    );
    let erased = node.run_ok("privacy person erase --owner 77 --reference R-1 --now --yes --json");
    assert_eq!(
        (erased.json()["status"].as_str(), texts()),
        (Some("destroyed"), [false; 2])
    );
    let reopen =
        json!({ "id": ids.on(2, 12), "pending_id": ids.on(2, 11), "flags": ["void_pending_transfer"] });
    let (status, problem) = node.request("", "POST", "/v1/transfers", &json!({ "transfers": [reopen] }));
    assert_eq!(status, 422, "{problem}");

    eventually(|| {
        node.run_ok(&format!("audit search --json --transfer {payment}"))
            .json()
            != json!([])
    });
    node.run(&format!("audit export --out {}", file("export")))
        .assert_fails(1, &["--shard"]);
    fs::write(file("log.key"), node.run_ok("audit key --shard 1").stdout).unwrap();
    fs::write(
        file("checkpoint"),
        node.run_ok("audit checkpoint --shard 1").stdout,
    )
    .unwrap();
    let checkpoint = format!("--checkpoint {}", file("checkpoint"));
    node.run_ok(&format!(
        "audit prove {payment} {checkpoint} --out {}",
        file("1.tlog-proof")
    ));
    node.run_ok(&format!("audit export --shard 1 --out {}", file("export")));
    for evidence in ["1.tlog-proof", "export"] {
        let verified = run(&format!(
            "audit verify {} {checkpoint} --key {}",
            file(evidence),
            file("log.key")
        ));
        assert_eq!(verified.code, 0, "{verified:?}");
    }
}
