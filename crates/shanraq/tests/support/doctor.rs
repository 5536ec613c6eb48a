//! Runs `shanraq node doctor`, and reads its report.

use harness::binary::CommandOutput;
use serde_json::Value;
use std::process::Command;

#[derive(Debug)]
pub struct Report(pub Value);

impl Report {
    /// Runs the command on a machine whose clock is not synchronized, and checks its exit code and remedies.
    pub fn of(command: &mut Command) -> Self {
        let programs = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/support/unsynchronized");
        command.env("PATH", format!("{programs}:{}", std::env::var("PATH").unwrap()));
        let output = CommandOutput::capture(command.arg("--json"));
        let report: Value = serde_json::from_str(&output.stdout).unwrap_or_else(|_| panic!("{output:?}"));
        assert_eq!(output.code, if report["ready"] == true { 0 } else { 2 });
        for finding in report["findings"].as_array().unwrap() {
            assert_eq!(
                finding["remedy"].is_null(),
                finding["status"] == "pass",
                "{finding}"
            );
            assert!(finding["status"] != "fail" || output.code == 2, "{finding}");
        }
        Self(report)
    }

    /// The subjects that have this status in a check.
    pub fn subjects(&self, check: &str, status: &str) -> Vec<&str> {
        let findings = self.0["findings"].as_array().unwrap().iter();
        let matching = findings.filter(|it| it["check"] == check && it["status"] == status);
        matching.map(|it| it["subject"].as_str().unwrap()).collect()
    }
}
