//! Webhooks on a standalone node, with endpoints on loopback.

use crate::command_line::backups::ArchiveFixture;
use crate::command_line::login::CliUser;
use harness::binary::shanraq;
use harness::endpoint::{Endpoint, STALL};
use harness::node::Node;
use harness::wait::eventually;
use serde_json::{Value, json};
use std::path::Path;
use tempfile::TempDir;

pub fn start_allowing(directory: &Path, endpoints: &[&Endpoint]) -> Node {
    let origins: Vec<_> = endpoints.iter().map(|it| &it.origin).collect();
    let config = directory.join("node.toml");
    std::fs::write(&config, format!("[webhooks]\nallow = {origins:?}\n")).unwrap();
    let mut serve = shanraq();
    serve.args(["serve", "--json", "--listen", "127.0.0.1:0", "--config"]);
    serve.arg(config).arg("--dir").arg(directory.join("data"));
    Node::start_with_log(&mut serve, &directory.join("node.log"))
}

/// A node with the accounts 1 and 2 in ledger 1, and 3 and 4 in ledger 2.
fn ledger(endpoints: &[&Endpoint]) -> (TempDir, Node) {
    let directory = tempfile::tempdir().unwrap();
    let node = start_allowing(directory.path(), endpoints);
    let accounts = [1, 2, 3, 4].map(|id: u32| json!({ "id": id, "ledger": id.div_ceil(2), "code": 1 }));
    node.post("/v1/accounts", &json!({ "accounts": accounts }).to_string());
    (directory, node)
}

fn book_in(node: &Node, key: &str, ledger: u32, ids: impl IntoIterator<Item = u64>) {
    let (debit, credit) = (2 * ledger - 1, 2 * ledger);
    let transfer = |id| json!({ "id": id, "debit_account_id": debit, "credit_account_id": credit, "amount": 1, "ledger": ledger, "code": 1 });
    let body = json!({ "transfers": ids.into_iter().map(transfer).collect::<Vec<_>>() });
    assert_eq!(node.request(key, "POST", "/v1/transfers", &body).0, 200);
}

fn book(node: &Node, ids: impl IntoIterator<Item = u64>) {
    book_in(node, "", 1, ids);
}

/// Runs a webhook command that shows a secret, and returns that.
fn secret_of(node: &Node, line: &str) -> String {
    node.run(&format!("webhook {line} --json")).json()[0]["secret"]
        .as_str()
        .unwrap()
        .to_owned()
}

fn wait_for_problem(node: &Node, key: &str, part: &str) {
    let problem = || node.request(key, "GET", "/v1/webhooks/1", &Value::Null).1["problem"].to_string();
    eventually(|| problem().contains(part));
}

#[test]
#[ignore = "slow: runs the binary"]
fn signed_events_arrive_in_order_across_an_endpoint_outage_and_a_killed_node() {
    let endpoint = Endpoint::listen();
    let (directory, node) = ledger(&[&endpoint]);
    book(&node, [999]);
    let secret = secret_of(&node, &format!("add {}/events", endpoint.origin));
    book(&node, 1..=20);
    endpoint.wait_for_transfer(20);
    endpoint.respond_with("503 Service Unavailable");
    book(&node, 21..=40);
    wait_for_problem(&node, "", "503");
    assert_eq!(node.run("webhook list").code, 2);
    assert!(node.get_text("/metrics").contains("shanraq_webhooks_failing 1"));
    assert!(
        node.get_text("/console/webhooks/1")
            .contains("the endpoint answered 503")
    );
    drop(node);
    assert!(
        !std::fs::read_to_string(directory.path().join("node.log"))
            .unwrap()
            .contains(&secret)
    );
    endpoint.respond_with("204 No Content");
    let node = start_allowing(directory.path(), &[&endpoint]);
    book(&node, 41..=60);
    assert_eq!(endpoint.wait_for_transfer(60), (1..=60).collect::<Vec<_>>());
    assert!(endpoint.deliveries().iter().all(|it| it.is_signed_with(&secret)));
    assert!(!node.run_ok("webhook list").stdout.contains(&secret));
    assert!(node.run_ok("webhook log 1").stdout.contains("delivered (204)"));
}

#[test]
#[ignore = "slow: runs the binary"]
fn a_stalled_endpoint_does_not_hold_up_another_that_takes_batches() {
    let (stalled, working) = (Endpoint::listen(), Endpoint::listen());
    stalled.respond_with(STALL);
    let (_directory, node) = ledger(&[&stalled, &working]);
    secret_of(&node, &format!("add {}", stalled.origin));
    let secret = secret_of(&node, &format!("add {} --batch-max 500", working.origin));
    book(&node, 1..=2_000);
    assert_eq!(working.wait_for_transfer(2_000), (1..=2_000).collect::<Vec<_>>());
    let batches = working.deliveries();
    assert!(batches[0].events().len() > 100);
    assert!(
        batches
            .iter()
            .all(|it| it.body.len() < 100_000 && it.is_signed_with(&secret))
    );
    eventually(|| !stalled.deliveries().is_empty());
    assert!(
        stalled
            .deliveries()
            .iter()
            .all(|it| it.events()[0]["data"]["transfer"]["id"] == "1")
    );
}

#[test]
#[ignore = "slow: runs the binary"]
fn nothing_is_sent_to_an_origin_that_is_not_on_the_allow_list() {
    let (allowed, other) = (Endpoint::listen(), Endpoint::listen());
    let (directory, node) = ledger(&[&allowed]);
    let add = |origin: &str| node.run(&format!("webhook add {origin}"));
    add(&other.origin).assert_fails(1, &["webhooks.allow"]);
    assert_eq!(add(&allowed.origin).code, 0);
    add(&allowed.origin).assert_fails(1, &["already has this URL"]);
    allowed.respond_with(&format!("307 Temporary Redirect\r\nlocation: {}/", other.origin));
    assert_eq!(node.run("webhook test 1").code, 2);
    book(&node, [1]);
    wait_for_problem(&node, "", "redirects are not followed");
    drop(node);
    allowed.respond_with("200 OK");
    let node = start_allowing(directory.path(), &[]);
    wait_for_problem(&node, "", "not on the allow-list");
    assert!(other.deliveries().is_empty());
    assert_eq!(allowed.transfer_ids(), []);
}

#[test]
#[ignore = "slow: runs the binary"]
fn a_rotation_signs_with_the_earlier_secrets_too_unless_the_overlap_is_zero() {
    let endpoint = Endpoint::listen();
    let (_directory, node) = ledger(&[&endpoint]);
    let mut secrets = vec![secret_of(&node, &format!("add {}", endpoint.origin))];
    for (options, expected) in [
        ("", &[true, true][..]),
        ("", &[true, true, true]),
        (" --overlap-hours 0", &[false, false, false, true]),
    ] {
        secrets.push(secret_of(&node, &format!("rotate 1{options}")));
        node.run_ok("webhook test 1");
        let last = endpoint.deliveries().pop().unwrap();
        assert_eq!(
            secrets
                .iter()
                .map(|it| last.is_signed_with(it))
                .collect::<Vec<_>>(),
            expected
        );
    }
}

#[test]
#[ignore = "slow: runs the binary"]
fn gone_disables_a_webhook_until_a_replay_and_removal_ends_it() {
    let endpoint = Endpoint::listen();
    let (_directory, node) = ledger(&[&endpoint]);
    book(&node, [1]);
    secret_of(&node, &format!("add {}", endpoint.origin));
    endpoint.respond_with("410 Gone");
    book(&node, [2]);
    eventually(|| node.get("/v1/webhooks/1")["state"] == "disabled");
    endpoint.respond_with("200 OK");
    node.run("webhook replay 1 --cursor b1")
        .assert_fails(1, &["cursor"]);
    node.run_ok("webhook replay 1 --since 2020-01-01T00:00:00Z");
    assert_eq!(endpoint.wait_for_transfer(2), [1, 2]);
    node.run_ok("webhook remove 1");
    secret_of(&node, &format!("add {}", endpoint.origin));
    book(&node, [3]);
    endpoint.wait_for_transfer(3);
    assert_eq!(endpoint.transfer_ids(), [1, 2, 3]);
    node.run("webhook test 1").assert_fails(1, &["webhook"]);
}

#[test]
#[ignore = "slow: runs the binary"]
fn an_endpoint_sees_only_what_its_owner_may_read_now() {
    let endpoint = Endpoint::listen();
    let (directory, node) = ledger(&[&endpoint]);
    let call = |key: &str, method, path: &str, body| node.request(key, method, path, &body);
    let key_of = |(status, body): (u16, Value)| {
        body["key"]
            .as_str()
            .unwrap_or_else(|| panic!("{status} {body}"))
            .to_owned()
    };
    let (root, data_keys) = (
        CliUser(directory.path().join("root")),
        directory.path().join("data/keys"),
    );
    root.run_ok(&node, &format!("access init --key-file {}", data_keys.display()));
    let root = root.key();
    let [shop, other, viewer, operator] = [
        ("shop", "teller"),
        ("other", "teller"),
        ("viewer", "viewer"),
        ("ops", "operator"),
    ]
    .map(|(name, role)| {
        call(
            &root,
            "POST",
            "/v1/access/actors",
            json!({ "name": name, "kind": "program", "roles": [role] }),
        );
        key_of(call(&root, "POST", "/v1/access/keys", json!({ "name": name })))
    });
    let policies = r#"forbid (principal == User::"shop", action, resource == Ledger::"2");"#;
    assert_eq!(
        call(
            &root,
            "PUT",
            "/v1/access/policies",
            json!({ "policies": policies })
        )
        .0,
        200
    );
    for (key, status) in [(&viewer, 403), (&operator, 403), (&shop, 200)] {
        assert_eq!(
            call(key, "POST", "/v1/webhooks", json!({ "url": endpoint.origin })).0,
            status
        );
    }
    for (key, status) in [(&other, 404), (&operator, 403), (&root, 403)] {
        assert_eq!(call(key, "POST", "/v1/webhooks/1/rotate", json!({})).0, status);
    }
    book_in(&node, &root, 2, [1]);
    book_in(&node, &root, 1, [2]);
    assert_eq!(endpoint.wait_for_transfer(2), [2]);
    let set_disabled = |disabled| {
        call(
            &root,
            "PUT",
            "/v1/access/actors/shop",
            json!({ "disabled": disabled }),
        )
    };
    set_disabled(true);
    book_in(&node, &root, 1, [3]);
    wait_for_problem(&node, &operator, "owner is disabled");
    assert_eq!(endpoint.transfer_ids(), [2]);
    set_disabled(false);
    assert_eq!(endpoint.wait_for_transfer(3), [2, 3]);
    // An auditor sees the webhooks of others, but neither a token in a URL nor a way to remove them.
    call(
        &root,
        "PUT",
        "/v1/access/actors/other",
        json!({ "roles": ["teller", "auditor"] }),
    );
    let shop = key_of(call(&root, "POST", "/v1/access/keys", json!({ "name": "shop" })));
    let with_token = json!({ "url": format!("{}/token", endpoint.origin) });
    assert_eq!(call(&shop, "POST", "/v1/webhooks", with_token).0, 200);
    let seen = node.request(&other, "GET", "/v1/webhooks/2", &Value::Null).1;
    assert!(
        seen["url"] == endpoint.origin.as_str() && seen["secret"].is_null(),
        "{seen}"
    );
    assert_eq!(call(&other, "POST", "/v1/webhooks/1/remove", json!({})).0, 404);
    assert_eq!(call(&operator, "POST", "/v1/webhooks/1/remove", json!({})).0, 200);
}

#[test]
#[ignore = "slow: runs the binary"]
fn a_restore_keeps_later_removals_and_rotations_but_no_later_webhook() {
    let (endpoint, fixture) = (Endpoint::listen(), ArchiveFixture::new());
    let config = format!("[webhooks]\nallow = [{:?}]\n", endpoint.origin);
    let node = fixture.serve_with("data", &config);
    let add = |path: &str| secret_of(&node, &format!("add {}/{path}", endpoint.origin));
    let (leaked, _) = (add("rotated"), add("removed"));
    let target = node.get("/status")["height"].as_str().unwrap().to_owned();
    let secret = secret_of(&node, "rotate 1 --overlap-hours 0");
    node.run_ok("webhook remove 2");
    node.run_ok(&format!("webhook edit 1 --url {}/moved", endpoint.origin));
    add("later");
    fixture.wait_for_archive(&node);
    drop(node);
    fixture.keep_keys();
    fixture.restore("rehearsal", &["--test"]).json();
    let mut serve = harness::node::serve_command(&fixture.path("rehearsal"));
    std::fs::write(fixture.path("rehearsal.toml"), &config).unwrap();
    let rehearsal = Node::start(serve.arg("--config").arg(fixture.path("rehearsal.toml")));
    assert_ne!(rehearsal.run("webhook test 1").code, 0);
    assert!(endpoint.deliveries().is_empty());
    let restored = fixture.restore("new", &["--height", &target]);
    assert!(
        restored.code == 0 && restored.stderr.contains("undone: adding webhook 3"),
        "{restored:?}"
    );
    let node = fixture.serve_with("new", &config);
    assert_eq!(node.get("/v1/webhooks")["webhooks"].as_array().unwrap().len(), 1);
    assert_eq!(
        node.get("/v1/webhooks/1")["url"],
        format!("{}/moved", endpoint.origin)
    );
    node.run_ok("webhook test 1");
    let delivery = endpoint.deliveries().pop().unwrap();
    assert!(delivery.is_signed_with(&secret) && !delivery.is_signed_with(&leaked));
}

#[test]
#[ignore = "slow: runs the binary"]
fn a_dead_endpoint_is_a_problem_until_it_is_removed() {
    let endpoint = Endpoint::listen();
    let (_directory, node) = ledger(&[&endpoint]);
    secret_of(&node, &format!("add {}", endpoint.origin));
    endpoint.respond_with("500 Internal Server Error");
    book(&node, [1]);
    eventually(|| node.has_problem("NOD-0059"));
    node.run_ok("webhook remove 1");
    eventually(|| !node.has_problem("NOD-0059"));
}

#[test]
#[ignore = "slow: runs the binary"]
fn a_failing_batch_keeps_its_id_then_shrinks_and_follows_an_edit() {
    let [old, new, unlisted] = [(); 3].map(|()| Endpoint::listen());
    let (_directory, node) = ledger(&[&old, &new]);
    let secret = secret_of(&node, &format!("add {} --batch-max 500", old.origin));
    old.respond_with("500 Internal Server Error");
    book(&node, 1..=8);
    eventually(|| !old.deliveries().is_empty());
    book(&node, [9]);
    eventually(|| old.deliveries().len() >= 3);
    let sent = old.deliveries();
    assert_eq!(
        [0, 1, 2].map(|index: usize| sent[index].events().len()),
        [8, 8, 4]
    );
    assert_eq!(sent[0].headers["webhook-id"], sent[1].headers["webhook-id"]);
    assert_ne!(sent[1].headers["webhook-id"], sent[2].headers["webhook-id"]);
    assert_eq!(
        sent[0].headers["user-agent"],
        format!("shanraq/{}", metrics::RELEASE)
    );

    node.run(&format!("webhook edit 1 --url {}", unlisted.origin))
        .assert_fails(1, &["webhooks.allow"]);
    node.run_ok(&format!("webhook edit 1 --url {}", new.origin));
    assert_eq!(new.wait_for_transfer(9), (1..=9).collect::<Vec<_>>());
    assert!(new.deliveries()[0].is_signed_with(&secret));

    let replay = "webhook replay 1 --since 2200-01-01T00:00:00Z";
    node.run(replay).assert_fails(1, &["future"]);
    node.run_ok(&format!("{replay} --allow-future"));
}
