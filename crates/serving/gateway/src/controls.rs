//! What approvers, compliance officers and auditors do: proposals, cases, freezes, limits, erasure and replay.

pub(crate) mod approvals;
pub(crate) mod approved_payments;
pub(crate) mod compliance;
pub(crate) mod facts;
pub(crate) mod privacy;
pub(crate) mod proposal_effects;
pub(crate) mod replay;
pub(crate) mod review_task;
pub(crate) mod rules_activation;
pub(crate) mod sanctions_lists;

use crate::{Enforcer, Reads, Writes};
use std::sync::Arc;

/// The operations on the controls.
#[derive(Clone)]
pub struct Controls {
    pub(crate) enforcer: Arc<Enforcer>,
    pub(crate) reads: Reads,
    pub(crate) writes: Writes,
}
