//! Cases about exceptions to the controls and suspected intrusions.

use crate::values::{Note, Uint64};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// Cases.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
pub struct CaseList {
    /// Newest first.
    pub cases: Vec<StoredCase>,
}

/// An exception to the controls, or a suspected intrusion.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
pub struct StoredCase {
    /// The case's number.
    pub id: Uint64,
    /// The exception or the rule, such as `recovery` or `password_guessing`.
    pub kind: String,
    /// The user, network or witness concerned.
    pub subject: String,
    /// What happened.
    pub detail: String,
    /// In nanoseconds since 1970.
    pub opened: Uint64,
    /// Whether only an approver may close it.
    pub needs_approver: bool,
    /// When it was closed, in nanoseconds since 1970. Absent while it is open.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub closed: Option<Uint64>,
    /// The name of the user who closed it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub closed_by: Option<String>,
    /// What they found.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub note: Option<String>,
    /// The suspensions in force. Closing the case lifts them.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub suspensions: Vec<StoredSuspension>,
}

/// A credential or a network that an intrusion rule has suspended.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
pub struct StoredSuspension {
    /// The id of a key or session, `certificate` or `token` for those of the case's user, or a network.
    pub target: String,
    /// When the suspension ends, in nanoseconds since 1970.
    pub until: Uint64,
}

/// The closure of a case.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct CloseCase {
    /// What you found, in at most 1,000 characters. It stays in the journal, so leave out personal data.
    pub note: Note,
}
