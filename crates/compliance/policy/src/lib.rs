//! Authorization decisions from roles and Cedar policies. Anything that no policy permits is denied.
//!
//! Cedar parses and validates policies. Each one is then compiled to a condition tree whose common
//! comparisons are evaluated directly, because calling Cedar for every transfer of a batch would cost more
//! than booking it. Cedar evaluates every other expression. This crate does no I/O and does not authenticate
//! anyone.
//!
//! # File map
//!
//! - The built-in roles' permissions: `roles.cedar`. Decisions: `grant.rs`.
//! - Actions: `action.rs`. Attributes: `event.rs`.
//! - Validation: `policies.rs`. Size limits: `source.rs`. Lint: `lint.rs`. Comparison: `compare.rs`.

#![deny(missing_docs)]

mod action;
mod carry_over;
mod cedar;
mod clock;
mod compare;
mod compile;
mod condition;
mod event;
mod grant;
mod lint;
mod policies;
mod samples;
mod source;

pub use action::{Action, PolicyControl, Target, schema};
pub use carry_over::{have_same_effect, with_restrictions};
pub use compare::{Comparer, Difference};
pub use event::{Environment, Event, Flags, KnownFields, Party};
pub use grant::{Decision, Evaluator, Grant, Verdict};
pub use policies::{Policies, PolicyError, Problem};
pub use source::{
    BYTES_MAX, INTERPRETED_OPERATORS_MAX, INTERPRETED_VALUES_MAX, NESTING_MAX, OPERATORS_MAX, POLICIES_MAX,
    compile_bytes_max,
};

/// The built-in roles.
pub const ROLE_NAMES: [&str; 9] = [
    "viewer",
    "teller",
    "accountant",
    "approver",
    "operator",
    "security_officer",
    "compliance_officer",
    "auditor",
    "administrator",
];

/// The policies of the built-in roles.
pub const ROLES: &str = include_str!("roles.cedar");
