//! Accesses Kubernetes through the operator's `kubectl`, with its context and permissions.
//!
//! A secret must never appear on a command line or in an error.

use super::objects::Objects;
use super::sets::StatefulSets;
use crate::ClusterError;
use crate::host_manager::run_to_completion;
use serde_json::{Value, json};
use std::process::Command;
use topology::{HostName, ProcessKind};

pub struct Kubectl<'a> {
    pub namespace: Option<&'a str>,
}

impl Kubectl<'_> {
    /// The StatefulSets of the named cluster, and their pods.
    pub fn stateful_sets(&self, cluster: &str) -> Result<StatefulSets, ClusterError> {
        let selector =
            format!("--selector=app.kubernetes.io/name=shanraq,app.kubernetes.io/instance={cluster}");
        Ok(StatefulSets::parse(
            &self.get(&["statefulsets,pods", &selector], "")?,
        ))
    }

    /// The last applied configuration of those `objects` that exist.
    pub fn last_applied(&self, objects: &Objects) -> Result<Objects, ClusterError> {
        let found = self.get(&["--filename=-"], &to_list_json(&objects.with_updates_resumed()))?;
        Ok(Objects::from_last_applied(&found))
    }

    pub fn apply(&self, objects: &[Value]) -> Result<(), ClusterError> {
        self.run(&["apply", "--filename=-"], &to_list_json(objects))
            .map(drop)
    }

    /// Deletes an object and waits until it is gone.
    pub fn delete(&self, kind: &str, name: &str) -> Result<(), ClusterError> {
        let args = ["delete", kind, name, "--ignore-not-found", "--timeout=300s"];
        self.run(&args, "").map(drop)
    }

    pub fn has_job_succeeded(&self, job: &str) -> Result<bool, ClusterError> {
        let found = self.get(&["job", job], "")?;
        Ok(found.iter().any(|job| job["status"]["succeeded"] == 1))
    }

    /// The job's output; empty if none of its containers has started.
    pub fn job_logs(&self, job: &str) -> String {
        let selector = format!("--selector=job-name={job}");
        let args = ["logs", &selector, "--all-containers", "--ignore-errors"];
        self.run(&args, "").unwrap_or_default()
    }

    /// Runs a command in the container of a pod that runs PostgreSQL.
    pub fn exec_in_patroni(
        &self,
        pod: &HostName,
        program: &[String],
        input: &str,
    ) -> Result<(), ClusterError> {
        let container = format!("--container={}", ProcessKind::Patroni);
        let mut args = vec!["exec", "--stdin", &container, &pod.0, "--", "timeout", "60"];
        args.extend(program.iter().map(String::as_str));
        self.run(&args, input).map(drop)
    }

    fn get(&self, resources: &[&str], input: &str) -> Result<Vec<Value>, ClusterError> {
        let options = [
            "get",
            "--output=json",
            "--ignore-not-found",
            "--request-timeout=30s",
        ];
        let output = self.run(&[&options, resources].concat(), input)?;
        if output.trim().is_empty() {
            return Ok(Vec::new());
        }
        let mut found: Value = serde_json::from_str(&output).map_err(|error| ClusterError::Endpoint {
            endpoint: "kubectl".to_owned(),
            problem: format!("the output is not JSON: {error}"),
        })?;
        Ok(match found.get_mut("items").map(Value::take) {
            Some(Value::Array(items)) => items,
            _ => vec![found],
        })
    }

    fn run(&self, args: &[&str], input: &str) -> Result<String, ClusterError> {
        let mut command = Command::new("kubectl");
        command.args(self.namespace.map(|namespace| format!("--namespace={namespace}")));
        let output = run_to_completion(
            command.args(args),
            &format!("kubectl {}", args[0]),
            input.as_bytes(),
        );
        output.map_err(|mut error| {
            if let ClusterError::Program { output, .. } = &mut error {
                *output = redact_json(output);
            }
            error
        })
    }
}

fn to_list_json(objects: &[Value]) -> String {
    json!({ "apiVersion": "v1", "kind": "List", "items": objects }).to_string()
}

/// Removes JSON from an error message: `kubectl` echoes the object that it could not apply, which may be a
/// Secret.
fn redact_json(output: &str) -> String {
    let lines = output.lines().filter(|line| !line.contains('{'));
    lines.collect::<Vec<_>>().join("\n")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn error_message_omits_the_rejected_secret() {
        let output = "Error from server (Forbidden): error when applying patch:\n{\"data\":{\"node-0\":\"c2VjcmV0\"}}\nto:\n\
                    for: \"STDIN\": secrets \"node\" is forbidden";
        let redacted = redact_json(output);
        assert!(
            redacted.ends_with("is forbidden") && !redacted.contains("c2VjcmV0"),
            "{redacted}"
        );
    }
}
