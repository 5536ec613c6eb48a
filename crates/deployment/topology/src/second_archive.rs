//! The rules for a second archive and for pruning the journal.

use crate::{Topology, TopologyError};
use std::path::{Path, PathBuf};

/// What identifies the storage of an archive.
#[derive(Clone, Copy, Debug)]
pub struct ArchiveAddress<'a> {
    pub url: &'a str,
    pub endpoint: Option<&'a str>,
}

impl ArchiveAddress<'_> {
    /// Rejects a second archive in the same bucket, or in a directory that overlaps with this one.
    ///
    /// # Errors
    /// [`TopologyError`] for `archive.second.url`.
    pub fn check_independent(&self, second: &ArchiveAddress<'_>) -> Result<(), TopologyError> {
        let overlaps = match (self.directory(), second.directory()) {
            (Some(first), Some(second)) => first.starts_with(&second) || second.starts_with(&first),
            (None, None) => self.bucket() == second.bucket(),
            _ => false,
        };
        if overlaps {
            let problem = "must not share a bucket or a directory with archive.url";
            return Err(TopologyError::field("archive.second.url", problem));
        }
        Ok(())
    }

    fn directory(&self) -> Option<PathBuf> {
        let path = Path::new(self.url.strip_prefix("file://")?);
        Some(path.canonicalize().unwrap_or_else(|_| path.to_owned()))
    }

    fn bucket(&self) -> String {
        let endpoint = self.endpoint.unwrap_or_default().trim_end_matches('/');
        format!("{endpoint}/{}", self.url.split('/').nth(2).unwrap_or_default())
    }
}

pub(crate) fn check(topology: &Topology) -> Result<(), TopologyError> {
    let reject = |field: &str, problem: &str| Err(TopologyError::field(format!("archive.{field}"), problem));
    let Some(first) = &topology.archive else {
        return Ok(());
    };
    let prunes = first.prune_after.is_some();
    let second = match &first.second {
        Some(second) => &**second,
        None if prunes => return reject("prune_after", "needs [archive.second]"),
        None => return Ok(()),
    };
    if second.has_more_than_a_location() {
        return reject("second", "accepts only a location and its connection settings");
    }
    second.check_table("archive.second")?;
    if topology.kubernetes.is_some() {
        return reject("second", "is not supported on Kubernetes");
    }
    if prunes && !topology.regions.is_empty() {
        return reject("prune_after", "a cluster with regions cannot prune its journal");
    }
    let addresses = [first, second].map(|it| ArchiveAddress {
        url: &it.url,
        endpoint: it.endpoint.as_deref(),
    });
    let is_one_machine = topology.hosts.iter().all(|host| host.address.is_loopback());
    if prunes && !is_one_machine && addresses.iter().all(|it| it.directory().is_some()) {
        return reject(
            "prune_after",
            "needs one archive at s3://, because two directories may be on a single host",
        );
    }
    addresses[0].check_independent(&addresses[1])
}
