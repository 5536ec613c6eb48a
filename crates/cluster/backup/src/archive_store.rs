//! Command-line options for connecting to an archive's object store.

use crate::data_directory::absolute_path;
use anyhow::Result;
use archive::{ArchiveLocation, Store};
use clap::Args;
use std::num::NonZeroU64;
use std::path::{Path, PathBuf};
use std::sync::Arc;

/// Options for an S3-compatible store.
#[derive(Debug, Args)]
pub struct StoreArgs {
    /// URL of an S3-compatible store: `https://host:port`. Default: Amazon S3.
    #[arg(long, global = true)]
    endpoint: Option<String>,
    /// The bucket's region. Default: us-east-1.
    #[arg(long, global = true)]
    region: Option<String>,
    /// A file with `aws_access_key_id = …` and `aws_secret_access_key = …`. Default: the environment's AWS_ACCESS_KEY_ID and
    /// AWS_SECRET_ACCESS_KEY, or else web identity.
    #[arg(long, global = true)]
    credentials_file: Option<PathBuf>,
    /// The role to assume with a web identity token. Default: the environment's AWS_ROLE_ARN.
    #[arg(long, global = true, value_name = "ARN")]
    role_arn: Option<String>,
    /// The file with the web identity token. Default: the environment's AWS_WEB_IDENTITY_TOKEN_FILE.
    #[arg(long, global = true, value_name = "FILE")]
    web_identity_token_file: Option<PathBuf>,
    /// The service that exchanges the token for credentials. Required with --endpoint. Default: Amazon's STS in the region.
    #[arg(long, global = true, value_name = "URL")]
    sts_endpoint: Option<String>,
    /// Reach the store through this HTTP proxy: `http://host:port`.
    #[arg(long, global = true, value_name = "URL")]
    proxy: Option<String>,
    /// Accept a store that offers only TLS 1.2.
    #[arg(long, global = true)]
    allow_tls12: bool,
    /// Upload without SHA-256 checksums, for a store that refuses them. Object Lock needs them.
    #[arg(long, global = true)]
    no_checksums: bool,
    /// CA bundle (PEM) for verifying the store's certificate. Default: the system trust store.
    #[arg(long, global = true)]
    store_ca_file: Option<PathBuf>,
    /// Limit the average upload rate to this many bytes per second.
    #[arg(long, global = true)]
    bytes_per_second: Option<NonZeroU64>,
}

impl StoreArgs {
    /// Opens the archive at `url`, which may also be the path of an existing directory.
    pub fn open(&self, url: &str) -> Result<Arc<Store>> {
        Ok(Arc::new(Store::open(&self.archive_location(url))?))
    }

    /// The location at `url`, which may also be the path of an existing directory.
    pub fn archive_location(&self, url: &str) -> ArchiveLocation {
        let path = Path::new(url);
        let url = match !url.contains("://") && path.is_dir() {
            true => format!("file://{}", absolute_path(path).display()),
            false => url.to_owned(),
        };
        ArchiveLocation {
            url,
            endpoint: self.endpoint.clone(),
            region: self.region.clone(),
            credentials_file: self.credentials_file.clone(),
            role_arn: self.role_arn.clone(),
            web_identity_token_file: self.web_identity_token_file.clone(),
            sts_endpoint: self.sts_endpoint.clone(),
            proxy: self.proxy.clone(),
            allow_tls12: self.allow_tls12,
            checksums: Some(!self.no_checksums),
            ca_file: self.store_ca_file.clone(),
            bytes_per_second: self.bytes_per_second,
        }
    }
}
