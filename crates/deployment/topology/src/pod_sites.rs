//! Regions in pods. Every site's Helm release has the whole topology, and runs its own part.
//! See docs/design/deployment.md.

use crate::{Region, RegionKind, Topology, TopologyError};
use std::borrow::Cow;

impl Topology {
    /// The region whose Helm release this topology comes from.
    pub fn release_region(&self) -> Option<&Region> {
        self.region(self.kubernetes.as_ref()?.site.as_ref()?).ok()
    }

    /// The view with the pods of that release. Without regions, it is this topology.
    pub fn release_site(&self) -> Cow<'_, Self> {
        match self.release_region() {
            Some(region) => Cow::Owned(self.site(region)),
            None => Cow::Borrowed(self),
        }
    }
}

pub(crate) fn check(topology: &Topology) -> Result<(), TopologyError> {
    let reject = |field: &str, problem: &str| Err(TopologyError::field(field, problem));
    let Some(kubernetes) = &topology.kubernetes else {
        return Ok(());
    };
    if !topology.has_regions() && kubernetes.site.is_none() {
        return Ok(());
    }
    if topology.release_region().is_none() {
        return reject(
            "kubernetes",
            "needs the chart's values regions.own and regions.sites for regions",
        );
    }
    if topology.regions.iter().any(|it| it.kind == RegionKind::Edge) {
        return reject("regions", "an edge needs dedicated hosts");
    }
    if topology.dns.is_some() {
        return reject(
            "dns",
            "needs dedicated hosts; let your own DNS check each region's /readyz",
        );
    }
    if topology.link().replication_cap_mbit.is_some() {
        return reject("link.replication_cap_mbit", "needs root, which pods do not have");
    }
    match topology.archive {
        Some(_) => Ok(()),
        None => reject(
            "archive",
            "is required for regions in pods, because a rejoin saves the lost writes there",
        ),
    }
}
