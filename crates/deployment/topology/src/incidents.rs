//! The `[monitor.incidents]` and `[monitor.status_page]` tables of the topology.

use crate::TopologyError;
use crate::topology::check_path;
use serde::{Deserialize, Serialize};
use std::path::PathBuf;

/// When incidents escalate and resolve.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(deny_unknown_fields, default)]
pub struct IncidentTimes {
    /// The time to acknowledge an incident of the severity `page`. Default: 15 minutes.
    pub escalate_after_seconds: u32,
    /// The same for the severity `ticket`. Default: one day.
    pub escalate_tickets_after_seconds: u32,
    /// The time without alerts after which an outage is resolved. Default: 5 minutes.
    pub resolve_after_seconds: u32,
}

/// The public status page.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(deny_unknown_fields, default)]
pub struct StatusPage {
    /// Default: `Service status`.
    pub title: String,
    /// Where each monitor writes the files. Default: `status-page` in its data directory.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub directory: Option<PathBuf>,
    /// A program that copies the files out of the cluster. It gets the directory. Default: none.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub publish: Option<PathBuf>,
}

impl Default for IncidentTimes {
    fn default() -> Self {
        Self {
            escalate_after_seconds: 900,
            escalate_tickets_after_seconds: 86_400,
            resolve_after_seconds: 300,
        }
    }
}

impl Default for StatusPage {
    fn default() -> Self {
        Self {
            title: "Service status".to_owned(),
            directory: None,
            publish: None,
        }
    }
}

impl IncidentTimes {
    pub(crate) fn check(&self) -> Result<(), TopologyError> {
        let times = [
            ("escalate_after_seconds", self.escalate_after_seconds),
            (
                "escalate_tickets_after_seconds",
                self.escalate_tickets_after_seconds,
            ),
            ("resolve_after_seconds", self.resolve_after_seconds),
        ];
        match times
            .iter()
            .find(|(_, seconds)| !(10..=2_592_000).contains(seconds))
        {
            Some((name, _)) => Err(TopologyError::field(
                format!("monitor.incidents.{name}"),
                "must be 10 to 2592000, which is 30 days",
            )),
            None => Ok(()),
        }
    }
}

impl StatusPage {
    pub(crate) fn check(&self) -> Result<(), TopologyError> {
        if !(1..=200).contains(&self.title.trim().chars().count()) || self.title.contains(char::is_control) {
            let problem = "must be one line of 1 to 200 characters";
            return Err(TopologyError::field("monitor.status_page.title", problem));
        }
        for (name, path) in [("directory", &self.directory), ("publish", &self.publish)] {
            let field = format!("monitor.status_page.{name}");
            path.iter().try_for_each(|path| check_path(&field, path))?;
        }
        Ok(())
    }
}
