//! Tests single sign-on as the manual describes it: an administrator configures the provider, and users log
//! in through a browser.

use crate::command_line::browser::Browser;
use crate::command_line::provider::Provider;
use harness::binary::{CommandOutput, shanraq};
use harness::node::Node;
use std::path::Path;
use std::process::{Command, Stdio};

fn command_with_key(node: &Node, key: &Path, args: &[&str]) -> Command {
    let mut command = shanraq();
    command
        .args(args)
        .env("SHANRAQ_ADDRESS", &node.address)
        .env("SHANRAQ_KEY_FILE", key);
    command
}

#[test]
#[ignore = "needs Node.js"]
fn users_log_in_through_a_configured_identity_provider() {
    let folder = tempfile::tempdir().expect("the directory is created");
    let (data, root_key) = (folder.path().join("data"), folder.path().join("root"));
    let (node, provider) = (Node::start_in(&data), Provider::start());
    let run_ok = |key: &Path, args: &[&str]| {
        let output = CommandOutput::capture(&mut command_with_key(&node, key, args));
        assert_eq!(output.code, 0, "{args:?}: {output:#?}");
        output
    };
    let keys = data.join("keys").display().to_string();
    run_ok(&root_key, &["access", "init", "--key-file", &keys]);
    run_ok(
        &root_key,
        &["access", "user", "add", "anna@bank", "--role", "teller"],
    );

    let secret = folder.path().join("secret");
    std::fs::write(&secret, "one more secret of at least 32 letters\n").expect("the file is written");
    let secret = secret.display().to_string();
    let redirect = format!("http://{}/login/bank/back", node.address);
    let set_args = [
        "access",
        "issuer",
        "set",
        "bank",
        "--url",
        &provider.url,
        "--client",
        "ledger",
    ];
    let client_args = [
        "--secret-file",
        &secret,
        "--redirect",
        &redirect,
        "--scope",
        "profile",
    ];
    let claim_args = ["--name-claim", "preferred_username"];
    run_ok(&root_key, &[&set_args[..], &client_args, &claim_args].concat());
    let listed = run_ok(&root_key, &["access", "issuer", "list", "--json"]);
    assert!(listed.stdout.contains(&provider.url) && !listed.stdout.contains("one more secret"));

    // The client secret was encrypted with the data key that this retires.
    run_ok(&root_key, &["node", "keys", "rotate", "--key-file", &keys]);

    let anna_key = folder.path().join("anna");
    let mut login = command_with_key(&node, &anna_key, &["login", "--issuer", "bank"]);
    let mut login = login.stderr(Stdio::piped()).spawn().expect("the program starts");
    let stderr = harness::deadlines::read_lines(login.stderr.take().expect("stderr is piped"));
    let mut links = stderr.filter(|line| line.contains("/login/bank?"));
    let link = links.next().expect("the link is printed");
    let port = link
        .split_once("port=")
        .and_then(|(_, rest)| rest.split_once('&'));
    let callback_url = format!("http://127.0.0.1:{}/", port.expect("the link has a port").0);
    let ticket = Browser::new().log_in(link.trim(), "anna", &callback_url);
    ureq::get(format!("{callback_url}?{ticket}"))
        .call()
        .expect("the CLI accepts the redirect");
    assert!(harness::deadlines::wait_for_exit(&mut login).success());
    let me = run_ok(&anna_key, &["access", "show", "--json"]).json();
    assert!(me.to_string().contains("anna@bank"), "{me}");

    run_ok(&root_key, &["access", "issuer", "remove", "bank"]);
    let refused = CommandOutput::capture(&mut command_with_key(
        &node,
        &root_key,
        &["access", "issuer", "remove", "bank"],
    ));
    refused.assert_fails(1, &["identity provider"]);
}
