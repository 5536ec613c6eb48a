//! Tests that two-person approval covers the live settings in etcd, which anybody with access to etcd can write.

use super::support::{call, case_kinds, text};
use crate::on_postgres::members::wait_for_writer;
use crate::on_postgres::support::Fixture;
use harness::binary::{run_checked, shanraq};
use harness::deadlines::OutputWithTimeout as _;
use harness::etcd::Servers;
use harness::node::Node;
use harness::totp::totp_code;
use harness::wait::wait_for;
use serde_json::{Value, json};

const PASSWORD: &str = "nine herons over Tengiz";

fn bearer(key: &str) -> String {
    format!("authorization: Bearer {}\r\n", key.trim())
}

/// Creates an approver with a password and an authenticator app, and returns the app's secret.
fn enroll_approver(node: &Node, root: &str, name: &str) -> String {
    let user = json!({ "name": name, "kind": "person", "roles": ["approver"] });
    call(node, root, "POST", "/v1/access/actors", &user);
    let invitation = call(
        node,
        root,
        "POST",
        &format!("/v1/access/actors/{name}/invitation"),
        &Value::Null,
    );
    let invited = bearer(text(&invitation["key"]));
    let factor = call(node, &invited, "GET", "/v1/access/me/factor", &Value::Null);
    let code = totp_code(text(&factor["secret"]), 0);
    let login = json!({ "password": PASSWORD, "factor": factor["factor"], "code": code });
    call(node, &invited, "POST", "/v1/access/me/login", &login);
    text(&factor["secret"]).to_owned()
}

#[test]
#[ignore = "needs PostgreSQL"]
fn live_settings_wait_for_approval_except_in_an_emergency() {
    let (fixture, etcd) = (Fixture::start(0), Servers::start(1));
    let endpoints = etcd.endpoints();
    let nodes = ["a", "b"].map(|name| fixture.serve_member_with_long_lease(name, &endpoints));
    let writer = &nodes[wait_for_writer(&nodes)];
    let mut init = shanraq();
    init.args(["access", "init", "--key-file"])
        .arg(fixture.path("keys"));
    run_checked(
        init.env("SHANRAQ_ADDRESS", &writer.address)
            .env("SHANRAQ_KEY_FILE", fixture.path("root")),
    );
    let root = bearer(&std::fs::read_to_string(fixture.path("root")).unwrap());
    let [secret, _] = ["aida", "timur"].map(|name| enroll_approver(writer, &root, name));
    call(
        writer,
        &root,
        "PUT",
        "/v1/approval-rules",
        &json!({ "enabled": true }),
    );
    // A follower learns of the rules a moment after the writer.
    let height = |node: &Node| -> u64 {
        text(&call(node, &root, "GET", "/status", &Value::Null)["height"])
            .parse()
            .unwrap()
    };
    let enabled_at = height(writer);
    wait_for("every node knows that approval is on", || {
        nodes.iter().all(|node| height(node) >= enabled_at).then_some(())
    });

    // The exit code says whether the nodes applied the change in time, which the test checks itself.
    let set = |setting: &str, reason: &str| {
        let mut command = shanraq();
        command.args([
            "cluster", "config", "set", setting, "--reason", reason, "--author", "tester",
        ]);
        eprintln!(
            "{:?}",
            command.args(["--etcd", &endpoints[0]]).output_with_timeout()
        );
    };
    let wait_for_settings = |version: Value, problem: Option<&str>| {
        for node in &nodes {
            wait_for(&format!("version {version} with the problem {problem:?}"), || {
                let settings = &node.try_request("GET", "/status", &root, "")?.1["settings"];
                let code = settings["problem"].as_str().and_then(|it| it.split(':').next());
                (settings["version"] == version && code == problem).then_some(())
            });
        }
    };
    let initial = call(writer, &root, "GET", "/status", &Value::Null)["settings"]["version"].clone();
    set("server.timeout_max_ms=20000", "a test");
    wait_for_settings(initial, Some("CFG-0008"));
    let proposal = call(
        writer,
        &root,
        "POST",
        "/v1/proposals",
        &json!({ "subject": "live_settings" }),
    );
    let login = json!({ "name": "aida", "password": PASSWORD, "code": totp_code(&secret, 1) });
    let approver = bearer(text(&call(writer, "", "POST", "/v1/access/login", &login)["key"]));
    let approval = format!("/v1/proposals/{}/approval", text(&proposal["id"]));
    call(
        writer,
        &approver,
        "POST",
        &approval,
        &json!({ "hash": proposal["hash"] }),
    );
    wait_for_settings(json!("1"), None);

    set("server.timeout_max_ms=21000", "the approval does not cover this");
    wait_for_settings(json!("1"), Some("CFG-0008"));
    assert_eq!(case_kinds(writer, &approver), ["setup"]);
    set("server.timeout_max_ms=22000", "emergency: a test");
    wait_for_settings(json!("3"), None);
    wait_for("the emergency opens a case", || {
        (case_kinds(writer, &approver) == ["emergency_settings", "setup"]).then_some(())
    });
}
