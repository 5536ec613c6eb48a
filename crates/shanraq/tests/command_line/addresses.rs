//! Tests address parsing and the errors for unknown arguments.

use harness::binary::{CommandOutput, run, shanraq};
use harness::node::Node;
use std::process::Command;

#[test]
#[ignore = "slow: runs the binary"]
fn an_address_needs_host_and_port_and_the_error_shows_the_format() {
    for address in ["127.0.0.1", "localhost", "7400", "ftp://127.0.0.1:7400"] {
        run(&format!("account get 1 --address {address}")).assert_fails(1, &["--address", "127.0.0.1:7400"]);
    }
    run("serve --listen 127.0.0.1").assert_fails(2, &["--listen", "has no port"]);
}

#[test]
#[ignore = "slow: runs the binary"]
fn a_node_listens_on_a_host_name_and_is_found_through_the_environment() {
    let dir = tempfile::tempdir().expect("the directory is created");
    let mut command = shanraq();
    command
        .args(["serve", "--json", "--listen", "localhost:0"])
        .current_dir(dir.path());
    let node = Node::start_with_log(&mut command, &dir.path().join("log"));
    assert!(node.address.starts_with("127.0.0.1:"), "{}", node.address);
    node.run_ok("ledger trial-balance");
    let bad_address = CommandOutput::capture(
        shanraq()
            .args(["ledger", "trial-balance"])
            .env("SHANRAQ_ADDRESS", "nowhere"),
    );
    bad_address.assert_fails(1, &["\"nowhere\" has no port"]);
}

#[test]
#[ignore = "slow: runs the binary"]
fn errors_for_unknown_options_and_flags_list_the_valid_ones() {
    run("account create --id 1 --ledger 1 --code 1 --colour red")
        .assert_fails(2, &["--colour", "--flag", "--code"]);
    run("account create --id 1 --ledger 1 --code 1 --flag frozen")
        .assert_fails(1, &["\"frozen\"", "closed", "history"]);
    run("transfer create --id 1 --amount 1 --flag capture")
        .assert_fails(1, &["\"capture\"", "post_pending_transfer"]);
}

#[test]
#[ignore = "slow: runs the binary"]
fn the_error_for_an_invalid_id_explains_the_format() {
    run("account get abc").assert_fails(2, &["'abc'", "an id must be an integer"]);
    run("transfer create --id 1.5 --amount 1").assert_fails(2, &["--id", "an id must be an integer"]);
}

#[test]
#[ignore = "slow: runs the binary"]
fn completion_scripts_list_the_commands() {
    for (shell, part) in [
        ("bash", "complete -F"),
        ("zsh", "#compdef shanraq"),
        ("fish", "complete -c shanraq"),
    ] {
        let output = run(&format!("tools completion {shell}"));
        assert!(
            output.stdout.contains(part) && output.stdout.contains("trial-balance"),
            "{shell}: {}",
            output.stdout
        );
    }
    let script = tempfile::NamedTempFile::new().expect("the temporary file is created");
    std::fs::write(script.path(), run("tools completion bash").stdout).expect("the script is written");
    let syntax_check = Command::new("bash").arg("-n").arg(script.path()).status();
    assert!(syntax_check.expect("bash runs").success());
}
