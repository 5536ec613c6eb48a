//! The roles that one user should not combine.

use access_state::{ADMINISTRATOR, Actor, SECURITY_OFFICER};
use controls_state::APPROVER;

/// Roles that one user should not combine, and why.
const CONFLICTS: [(&str, &[&str], &str); 5] = [
    (
        SECURITY_OFFICER,
        &["teller", "accountant"],
        "manages access and moves money",
    ),
    (
        "operator",
        &["teller", "accountant"],
        "operates the cluster and moves money",
    ),
    (
        APPROVER,
        &[ADMINISTRATOR, SECURITY_OFFICER],
        "approves proposals and manages access",
    ),
    (
        "compliance_officer",
        &["teller", "accountant"],
        "decides on sanctions hits and moves money",
    ),
    (
        "auditor",
        &[
            "teller",
            "accountant",
            "operator",
            "compliance_officer",
            APPROVER,
            SECURITY_OFFICER,
            ADMINISTRATOR,
        ],
        "audits their own work",
    ),
];

/// Why the user's roles should not be combined.
pub fn role_conflicts(user: &Actor) -> impl Iterator<Item = &'static str> {
    let has = |role: &str| user.roles.contains(role);
    CONFLICTS
        .into_iter()
        .filter(move |(role, others, _)| has(role) && others.iter().any(|other| has(other)))
        .map(|(.., finding)| finding)
}
