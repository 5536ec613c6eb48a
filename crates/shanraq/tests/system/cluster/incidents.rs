//! Incidents on the cluster of `cluster.rs`.

use super::Cluster;
use crate::support::webhook::wait_for_page;
use harness::deadlines::OutputWithTimeout as _;
use harness::wait::wait_with_backoff;
use serde_json::Value;

impl Cluster {
    /// Runs `shanraq monitor incident` or `shanraq monitor autoscale`, and returns its JSON. Returns null if it fails.
    pub(super) fn ask_monitor(&self, arguments: &[&str]) -> Value {
        let mut command = harness::binary::shanraq();
        let output = command
            .args(arguments)
            .args(["--json", "--dir"])
            .arg(self.path())
            .output_with_timeout();
        serde_json::from_slice(&output.stdout).unwrap_or_default()
    }

    /// Follows the incident that the killed processes have opened, up to its finished review.
    pub(super) fn assert_faults_are_reviewed(&self) {
        let incident = |arguments: &[&str]| self.ask_monitor(&[&["incident"], arguments].concat());
        let id = wait_with_backoff("an outage has its downtime", || {
            let list = incident(&["list"]);
            let measured = list
                .as_array()?
                .iter()
                .find(|it| it["downtime_seconds"].is_number())?;
            measured["id"].as_str().map(str::to_owned)
        });
        incident(&["ack", &id, "--by", "ada"]);
        incident(&["resolve", &id, "--force"]);
        incident(&[
            "action",
            "add",
            &id,
            "Watch the kills.",
            "--owner",
            "ada",
            "--due",
            "2999-01-01",
        ]);
        let details = incident(&["review", &id, "--cause", "A test killed the primary."]);
        let review = details["review"].as_str().unwrap();
        for part in [
            "is the writer in term",
            "% of a month's",
            "by ada",
            "Watch the kills.",
            "A test killed",
        ] {
            assert!(review.contains(part), "{part}: {review}");
        }
        let responses = incident(&["responses"]);
        for name in ["election", "restart", "rollback"] {
            let response = responses.as_array().unwrap().iter().find(|it| it["name"] == name);
            assert!(
                response.unwrap()["last_time"].is_string(),
                "{name}: {responses:#}"
            );
        }
        let console = format!("http://{}/console", self.balancers[0]);
        wait_for_page(&format!("{console}/incidents/{id}"), "A test killed the primary.");
        wait_for_page(&format!("{console}/logs/volume"), "h3: ");
    }
}
