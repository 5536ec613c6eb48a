//! The active problems in a node's status.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use std::fmt;

/// The part of `/status` that lists them.
#[derive(Clone, Debug, Default, Deserialize)]
pub struct ActiveProblems {
    /// Earlier releases have no such list.
    #[serde(default)]
    pub problems: Vec<ActiveProblem>,
}

/// Something that an operator must put right.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
pub struct ActiveProblem {
    /// A stable code, such as NOD-0040.
    pub code: String,
    /// The kind of problem.
    pub title: String,
    /// What the node has observed.
    pub cause: String,
    /// What to do.
    pub remedy: String,
}

impl ActiveProblem {
    /// Everything but the remedy.
    #[must_use]
    pub fn describe(&self) -> String {
        format!("{}: {}: {}", self.code, self.title, self.cause)
    }
}

impl fmt::Display for ActiveProblem {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "{}. {}", self.describe(), self.remedy)
    }
}
