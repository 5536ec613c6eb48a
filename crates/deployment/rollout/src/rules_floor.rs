//! Refuses to upgrade a running cluster whose rules are older than those under which the new binary serves.
//!
//! The first new writer would activate the floor while nodes of an older release still follow it, and those would stop.

use crate::ClusterError;
use crate::health_check::HealthChecker;
use std::collections::BTreeMap;
use std::path::Path;
use topology::{Role, Topology};

/// The release whose newest rules version is the floor.
const PREVIOUS_RELEASE: &str = "0.5.0";

/// The active rules version of each shard that has a running node.
pub struct ActiveRules(BTreeMap<u8, u32>);

impl ActiveRules {
    /// Asks every node. A follower may lag, so a shard has the highest version that one of its nodes reports.
    ///
    /// # Errors
    /// The operator's credentials cannot be read.
    pub fn observe(topology: &Topology, secrets_dir: &Path) -> Result<Self, ClusterError> {
        let (checker, tls) = HealthChecker::open(topology, secrets_dir)?;
        let mut by_shard = BTreeMap::<u8, u32>::new();
        for host in topology.hosts_with(Role::Node) {
            let endpoint = checker.endpoint(host, topology.ports.node, &tls);
            if let Some(version) = endpoint.probe_json("/status").as_ref().and_then(reported_version) {
                let highest = by_shard.entry(host.shard).or_default();
                *highest = version.max(*highest);
            }
        }
        Ok(Self(by_shard))
    }

    /// `None` if no node responds.
    pub(crate) fn highest(&self) -> Option<u32> {
        self.0.values().copied().max()
    }

    /// A stopped cluster passes, because its next writer activates the floor. `activation` names the way to activate rules.
    ///
    /// # Errors
    /// A shard runs below `floor`.
    pub fn require_floor(&self, floor: u32, activation: &str) -> Result<(), ClusterError> {
        match self.0.values().min().filter(|lowest| **lowest < floor) {
            None => Ok(()),
            Some(lowest) => Err(ClusterError::Refused(format!(
                "the cluster runs under rules version {lowest}, but a rolling upgrade to this release needs version {floor}. \
                 Upgrade it to release {PREVIOUS_RELEASE} first, and then {activation}"
            ))),
        }
    }
}

/// A node that has applied no block has no rules yet. The first release does not report its version, which is 1.
fn reported_version(status: &serde_json::Value) -> Option<u32> {
    status["height"].as_str().filter(|height| *height != "0")?;
    u32::try_from(status["rules_version"].as_u64().unwrap_or(1)).ok()
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn one_shard_below_the_floor_is_enough_for_a_refusal() {
        let passes = |versions: &[u32]| {
            let active = ActiveRules((0..).zip(versions.iter().copied()).collect());
            active.require_floor(10, "activate").is_ok()
        };
        assert!(passes(&[]) && passes(&[10]) && passes(&[10, 11]));
        assert!(!passes(&[9]) && !passes(&[9, 10]) && !passes(&[11, 9]));
    }

    #[test]
    fn only_a_node_with_blocks_has_a_version() {
        for (status, version) in [
            (json!({ "height": "7", "rules_version": 9 }), Some(9)),
            (json!({ "height": "7" }), Some(1)),
            (json!({ "height": "0", "rules_version": 1 }), None),
            (json!({ "code": "API-0001" }), None),
        ] {
            assert_eq!(reported_version(&status), version, "{status}");
        }
    }
}
