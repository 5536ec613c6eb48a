//! The rules for the `[parquet]` table, which a topology passes on to its nodes.

use crate::{Archive, ArchiveAddress, Topology, TopologyError};

/// Keeps the export's plaintext, and the credentials of its readers, away from the archives.
///
/// # Errors
/// [`TopologyError`] for `parquet.url`.
pub fn check_parquet_url<'a>(
    url: &str,
    mut archive_urls: impl Iterator<Item = &'a str>,
) -> Result<(), TopologyError> {
    let export = ArchiveAddress { url };
    if archive_urls.any(|url| export.overlaps(&ArchiveAddress { url })) {
        let problem = "must not share a bucket name or a directory with an archive, because the export is not encrypted";
        return Err(TopologyError::field("parquet.url", problem));
    }
    Ok(())
}

pub(crate) fn check(topology: &Topology) -> Result<(), TopologyError> {
    let Some(parquet) = &topology.parquet else {
        return Ok(());
    };
    let reject = |field: &str, problem: &str| Err(TopologyError::field(field, problem));
    if topology.kubernetes.is_some() {
        let problem = "is not supported on Kubernetes, because the pods have no credentials for its store";
        return reject("parquet", problem);
    }
    let location = Archive {
        interval: None,
        ..parquet.clone()
    };
    if location.has_more_than_a_location() {
        return reject(
            "parquet",
            "accepts only a location, its connection settings and `interval`",
        );
    }
    if !["file:///", "s3://"].iter().any(|it| parquet.url.starts_with(it)) {
        return reject("parquet.url", "must be file:///path or s3://bucket/path");
    }
    if parquet.role_arn.is_some() && parquet.check_sts_endpoint().is_err() {
        return reject(
            "parquet.sts_endpoint",
            "must be set when web identity is used with `endpoint`",
        );
    }
    parquet.check_table("parquet")?;
    let first = topology.archive.as_ref();
    let archives = first.into_iter().chain(first.and_then(|it| it.second.as_deref()));
    let physical_backups = topology.pgbackrest.iter().map(|it| it.repository.as_str());
    check_parquet_url(
        &parquet.url,
        archives.map(|it| it.url.as_str()).chain(physical_backups),
    )
}
