//! The rules for a second archive and for pruning the journal.

use crate::{Archive, Topology, TopologyError};
use std::path::{Path, PathBuf};

/// What identifies the storage of an archive.
#[derive(Clone, Copy, Debug)]
pub struct ArchiveAddress<'a> {
    pub url: &'a str,
}

impl ArchiveAddress<'_> {
    /// Rejects a second archive in the same bucket, or in a directory that overlaps with this one.
    ///
    /// # Errors
    /// [`TopologyError`] for `archive.second.url`.
    pub fn check_independent(&self, second: &ArchiveAddress<'_>) -> Result<(), TopologyError> {
        if self.overlaps(second) {
            let problem = "must not share a bucket name or a directory with archive.url";
            return Err(TopologyError::field("archive.second.url", problem));
        }
        Ok(())
    }

    /// Whether both are in one bucket, or one directory contains the other.
    pub(crate) fn overlaps(&self, other: &ArchiveAddress<'_>) -> bool {
        match (self.directory(), other.directory()) {
            (Some(first), Some(second)) => first.starts_with(&second) || second.starts_with(&first),
            (None, None) => self.bucket() == other.bucket(),
            _ => false,
        }
    }

    fn directory(&self) -> Option<PathBuf> {
        let path = Path::new(self.url.strip_prefix("file://")?);
        Some(path.canonicalize().unwrap_or_else(|_| path.to_owned()))
    }

    /// The endpoint does not count, because one store can have several.
    fn bucket(&self) -> Option<&str> {
        self.url.split('/').nth(2)
    }
}

impl Topology {
    /// The archive that every reader of the journal needs. Only a ledger with two archives can have been pruned.
    #[must_use]
    pub fn archive_of_pruned_blocks(&self) -> Option<&Archive> {
        let archive = self.archive.as_ref().or(self.whole().archive.as_ref());
        archive.filter(|it| it.second.is_some())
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
    let addresses = [first, second].map(|it| ArchiveAddress { url: &it.url });
    let is_one_machine = topology.hosts.iter().all(|host| host.address.is_loopback());
    if prunes && !is_one_machine && addresses.iter().all(|it| it.directory().is_some()) {
        return reject(
            "prune_after",
            "needs one archive at s3://, because two directories may be on a single host",
        );
    }
    if prunes
        && !is_one_machine
        && topology.has_regions()
        && addresses.iter().any(|it| it.directory().is_some())
    {
        return reject(
            "prune_after",
            "needs both archives at s3://, because every region reads them",
        );
    }
    addresses[0].check_independent(&addresses[1])
}
