//! The `[pgbackrest]` table of the topology, which configures WAL archiving and backups of PostgreSQL.

use crate::TopologyError;
use crate::topology::check_path;
use serde::{Deserialize, Serialize};
use std::path::{Path, PathBuf};

/// The repository's location and retention. Credentials are in a file on each host, which `cluster render`
/// does not create.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
pub struct PgBackRest {
    /// A directory shared by all PostgreSQL servers, or `s3://bucket/path`.
    pub repository: String,
    /// The URL of an S3-compatible store: `https://name:port`. Default: Amazon S3.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub endpoint: Option<String>,
    /// The bucket's region. Default: us-east-1.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub region: Option<String>,
    /// The CA bundle (PEM) that verifies the store's certificate. Default: the system trust store.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[serde(alias = "authorities")]
    pub ca_file: Option<PathBuf>,
    /// The number of full backups to retain, together with the WAL since the oldest one. Default: 2.
    #[serde(default = "PgBackRest::default_full_backups")]
    pub full_backups: u32,
}

/// A parsed repository location.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Repository<'a> {
    Directory(&'a str),
    Bucket { bucket: &'a str, path: &'a str },
}

impl PgBackRest {
    fn default_full_backups() -> u32 {
        2
    }

    pub(crate) fn repository(&self) -> Repository<'_> {
        let Some(rest) = self.repository.strip_prefix("s3://") else {
            return Repository::Directory(&self.repository);
        };
        let slash = rest.find('/').unwrap_or(rest.len());
        let (bucket, path) = rest.split_at(slash);
        Repository::Bucket { bucket, path }
    }

    /// Host and port of an S3-compatible store.
    pub(crate) fn endpoint_host_and_port(&self) -> Option<(&str, u16)> {
        let authority = self.endpoint.as_ref()?.strip_prefix("https://")?;
        let (host, port) = authority.rsplit_once(':').unwrap_or((authority, "443"));
        Some((host, port.parse().ok()?))
    }

    pub(crate) fn check(&self) -> Result<(), TopologyError> {
        let reject =
            |name: &str, problem: &str| Err(TopologyError::field(format!("pgbackrest.{name}"), problem));
        match self.repository() {
            Repository::Directory(path) => {
                check_path("pgbackrest.repository", Path::new(path))?;
                let s3_settings = [
                    ("endpoint", self.endpoint.is_some()),
                    ("region", self.region.is_some()),
                    ("ca_file", self.ca_file.is_some()),
                ];
                if let Some((name, _)) = s3_settings.iter().find(|(_, is_given)| *is_given) {
                    return reject(
                        name,
                        "applies only to s3://bucket/path, but the repository is a directory",
                    );
                }
            }
            Repository::Bucket { bucket, path } => {
                let is_valid = !bucket.is_empty() && bucket.chars().all(is_hostname_char);
                if !is_valid || path.len() < 2 {
                    return reject("repository", "must be a directory, or s3://bucket/path");
                }
                check_path("pgbackrest.repository", Path::new(path))?;
            }
        }
        // pgBackRest does not match IP addresses in a certificate, so the endpoint must be a name.
        let is_dns_name = |host: &str| {
            host.chars().all(is_hostname_char) && host.ends_with(|c: char| c.is_ascii_lowercase())
        };
        let is_valid = |(host, port): (&str, u16)| is_dns_name(host) && port > 0;
        if self.endpoint.is_some() && !self.endpoint_host_and_port().is_some_and(is_valid) {
            let problem =
                "must be https://name or https://name:port, with the name that is in the store's certificate";
            return reject("endpoint", problem);
        }
        if self
            .region
            .as_ref()
            .is_some_and(|region| region.is_empty() || !region.chars().all(is_hostname_char))
        {
            return reject("region", "must contain only lower-case letters, digits and -");
        }
        if let Some(ca_file) = &self.ca_file {
            check_path("pgbackrest.ca_file", ca_file)?;
        }
        match self.full_backups {
            0 => reject("full_backups", "must be at least 1"),
            _ => Ok(()),
        }
    }
}

fn is_hostname_char(c: char) -> bool {
    c.is_ascii_lowercase() || c.is_ascii_digit() || "-.".contains(c)
}
