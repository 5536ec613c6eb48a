//! The verifier as a program. `crates/shanraq/tests/command_line/auditing.rs` gives it real evidence.

use std::process::Command;

#[test]
fn a_missing_file_is_named_and_is_not_blamed_on_the_ledger() {
    let mut verify = Command::new(env!("CARGO_BIN_EXE_shanraq-verify"));
    let output = verify
        .args(["missing-export", "--key", "missing.key"])
        .output()
        .unwrap();
    let message = String::from_utf8(output.stderr).unwrap();
    assert_eq!(output.status.code(), Some(1));
    assert!(message.contains("AUD-0001: missing.key"), "{message}");
}
