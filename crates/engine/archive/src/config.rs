//! The archive's location and connection settings, and the construction of an object store from them.

mod credentials;
#[cfg(test)]
mod requests_tests;

use crate::ArchiveError;
use crate::transport::Transport;
use connect::{Outbound, Proxy, Tls};
use credentials::CredentialSource;
use object_store::aws::{AmazonS3Builder, Checksum};
use object_store::local::LocalFileSystem;
use object_store::{ObjectStore, RetryConfig};
use serde::Deserialize;
use std::net::IpAddr;
use std::num::NonZeroU64;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

/// A placeholder for the default endpoint, which is Amazon's and uses TLS.
const DEFAULT_ENDPOINT: &str = "https://";

/// The location of an archive, and how to connect to it.
#[derive(Clone, Debug, Default, Deserialize, PartialEq, Eq)]
#[serde(deny_unknown_fields)]
pub struct ArchiveLocation {
    /// `file:///path`, or `s3://bucket/path`.
    pub url: String,
    /// Address of the S3-compatible store: `https://host:port`. Default: Amazon's.
    #[serde(default)]
    pub endpoint: Option<String>,
    /// The bucket's region. Default: `us-east-1`.
    #[serde(default)]
    pub region: Option<String>,
    /// A private file with `aws_access_key_id = …` and `aws_secret_access_key = …`, which is read again for
    /// every request. Default: the environment's `AWS_ACCESS_KEY_ID` and `AWS_SECRET_ACCESS_KEY`, or else web
    /// identity.
    #[serde(default, deserialize_with = "toml_file::path::deserialize_option")]
    pub credentials_file: Option<PathBuf>,
    /// The role to assume with a web identity token. Default: the environment's `AWS_ROLE_ARN`.
    #[serde(default)]
    pub role_arn: Option<String>,
    /// The file with that token, which is read again for every renewal. Default: the environment's
    /// `AWS_WEB_IDENTITY_TOKEN_FILE`.
    #[serde(default, deserialize_with = "toml_file::path::deserialize_option")]
    pub web_identity_token_file: Option<PathBuf>,
    /// The service that exchanges the token for credentials. It is required with `endpoint`. Default:
    /// Amazon's STS in `region`.
    #[serde(default)]
    pub sts_endpoint: Option<String>,
    /// An HTTP proxy through which the store and its STS are reached: `http://host:port`. Default: none.
    #[serde(default)]
    pub proxy: Option<String>,
    /// Whether TLS 1.2 is accepted from the store and its STS. Default: false.
    #[serde(default)]
    pub allow_tls12: bool,
    /// Whether uploads carry a SHA-256 checksum, which Object Lock requires. Default: true.
    #[serde(default)]
    pub checksums: Option<bool>,
    /// A PEM file with the CAs trusted for the store's certificate. Default: the system's trust store.
    #[serde(default, deserialize_with = "toml_file::path::deserialize_option")]
    #[serde(alias = "authorities")]
    pub ca_file: Option<PathBuf>,
    /// The average upload limit, in bytes per second. Default: no limit.
    #[serde(default)]
    pub bytes_per_second: Option<NonZeroU64>,
}

/// The store, and the archive's path prefix in it.
type OpenedStore = (Arc<dyn ObjectStore>, String);

impl ArchiveLocation {
    /// Returns the default settings for `url`.
    #[must_use]
    pub fn from_url(url: &str) -> Self {
        Self {
            url: url.to_owned(),
            ..Self::default()
        }
    }

    fn config_error(&self, reason: impl ToString) -> ArchiveError {
        ArchiveError::Config {
            url: self.url.clone(),
            reason: reason.to_string(),
        }
    }

    /// Validates the settings without contacting the store.
    ///
    /// # Errors
    /// [`ArchiveError::Config`].
    pub fn check(&self) -> Result<(), ArchiveError> {
        let reason = match self.url.split_once("://") {
            Some(("file", path)) if path.starts_with('/') => return Ok(()),
            Some(("s3", bucket_and_path))
                if bucket_and_path.is_empty() || bucket_and_path.starts_with('/') =>
            {
                "the URL has no bucket name"
            }
            Some(("s3", _)) => return self.check_s3(),
            _ => "the URL is neither file:///path nor s3://bucket/path",
        };
        Err(self.config_error(reason))
    }

    fn check_s3(&self) -> Result<(), ArchiveError> {
        for (name, url) in [("endpoint", &self.endpoint), ("sts_endpoint", &self.sts_endpoint)] {
            if url.as_deref().is_some_and(|url| !is_secure_url(url)) {
                return Err(self.config_error(format!(
                    "{name}: must be https://host:port; http:// is allowed only for a loopback address"
                )));
            }
        }
        if self.proxy()?.is_some()
            && !self
                .endpoint
                .as_deref()
                .unwrap_or(DEFAULT_ENDPOINT)
                .starts_with("https://")
        {
            return Err(self.config_error("proxy: applies only to a store with an https:// endpoint"));
        }
        if self.credentials_file.is_some()
            && (self.role_arn.is_some() || self.web_identity_token_file.is_some())
        {
            return Err(self.config_error(
                "credentials_file: cannot be combined with role_arn or web_identity_token_file",
            ));
        }
        Ok(())
    }

    fn proxy(&self) -> Result<Option<Proxy>, ArchiveError> {
        let proxy = self.proxy.as_deref().map(str::parse).transpose();
        proxy.map_err(|error| self.config_error(format!("proxy: {error}")))
    }

    pub(crate) fn open(&self) -> Result<OpenedStore, ArchiveError> {
        self.check()?;
        match self.url.strip_prefix("s3://") {
            Some(bucket_and_path) => self.open_s3(bucket_and_path),
            None => self.open_directory(Path::new(self.url.trim_start_matches("file://"))),
        }
    }

    /// A missing directory is not created, because its disk may not be mounted.
    fn open_directory(&self, path: &Path) -> Result<OpenedStore, ArchiveError> {
        if !path.is_dir() {
            return Err(self.config_error("there is no such directory; check that its disk is mounted"));
        }
        let store = LocalFileSystem::new_with_prefix(path).map_err(|error| self.config_error(error))?;
        Ok((Arc::new(store.with_fsync(true)), String::new()))
    }

    fn open_s3(&self, bucket_and_path: &str) -> Result<OpenedStore, ArchiveError> {
        let (bucket, path) = bucket_and_path.split_once('/').unwrap_or((bucket_and_path, ""));
        let source = CredentialSource::choose(self, |name| std::env::var(name).ok());
        let source = source.map_err(|reason| self.config_error(reason))?;
        let credentials = match source {
            CredentialSource::AccessKey(provider) => provider,
            CredentialSource::WebIdentity(role) => {
                let sts = self.s3_builder(bucket, self.sts_endpoint.as_deref())?;
                role.provider(sts).map_err(|error| self.config_error(error))?
            }
        };
        // Without explicit credentials, the library would query the instance metadata service.
        let mut builder = self
            .s3_builder(bucket, self.endpoint.as_deref())?
            .with_credentials(credentials);
        if let Some(endpoint) = &self.endpoint {
            builder = builder.with_endpoint(endpoint.trim_end_matches('/'));
        }
        if self.checksums.unwrap_or(true) {
            builder = builder.with_checksum_algorithm(Checksum::SHA256);
        }
        let store = builder.build().map_err(|error| self.config_error(error))?;
        Ok((Arc::new(store), path.trim_matches('/').to_owned()))
    }

    /// Returns a builder with the TLS settings that `endpoint` requires.
    fn s3_builder(&self, bucket: &str, endpoint: Option<&str>) -> Result<AmazonS3Builder, ArchiveError> {
        let tls = self.tls(endpoint.unwrap_or(DEFAULT_ENDPOINT))?;
        Ok(AmazonS3Builder::new()
            .with_bucket_name(bucket)
            .with_region(self.region.as_deref().unwrap_or("us-east-1"))
            .with_allow_http(!tls.is_on())
            .with_http_connector(Transport::new(tls, self.proxy()?))
            .with_retry(RetryConfig {
                max_retries: 3,
                retry_timeout: Duration::from_secs(15),
                ..RetryConfig::default()
            }))
    }

    fn tls(&self, endpoint: &str) -> Result<Tls, ArchiveError> {
        // The transport applies the proxy. An STS on loopback is reached without it.
        let outbound = Outbound {
            proxy: None,
            ca_file: self.ca_file.clone(),
            allow_tls12: self.allow_tls12,
        };
        let tls = outbound.tls(!endpoint.to_ascii_lowercase().starts_with("http://"));
        tls.map_err(|error| self.config_error(format!("ca_file: {error}")))
    }
}

/// Whether requests to this URL are encrypted or stay on this machine.
fn is_secure_url(url: &str) -> bool {
    // The library panics on a URL that it cannot turn into a request.
    let Ok(url) = url.parse::<hyper::Uri>() else {
        return false;
    };
    let host = url.host().unwrap_or_default().trim_matches(['[', ']']);
    match url.scheme_str() {
        Some("https") => !host.is_empty(),
        Some("http") => host == "localhost" || host.parse::<IpAddr>().is_ok_and(|it| it.is_loopback()),
        _ => false,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::fs;
    use std::os::unix::fs::PermissionsExt;

    fn open_error(location: &ArchiveLocation) -> String {
        location.open().map(drop).unwrap_err().to_string()
    }

    #[test]
    fn invalid_locations_are_rejected_with_a_reason() {
        let directory = tempfile::tempdir().unwrap();
        let file = directory.path().join("credentials");
        fs::write(&file, "\u{feff}[default]\r\naws_access_key_id = \"me\"\r\n").unwrap();
        let s3 = |endpoint: &str| ArchiveLocation {
            endpoint: Some(endpoint.to_owned()),
            credentials_file: Some(file.clone()),
            ..ArchiveLocation::from_url("s3://bank/archive")
        };
        for (location, reason) in [
            (
                ArchiveLocation::from_url("/backup"),
                "neither file:///path nor s3://bucket/path",
            ),
            (
                ArchiveLocation::from_url("file://backup"),
                "neither file:///path nor s3://bucket/path",
            ),
            (ArchiveLocation::from_url("s3://"), "has no bucket name"),
            (s3("http://192.0.2.1:9000"), "must be https://"),
            (s3("http://127.0.0.1.invalid:9000"), "must be https://"),
            (s3("https://local host"), "must be https://"),
            (s3("http://127.0.0.1:9000"), "accessible to other users"),
            (
                ArchiveLocation {
                    sts_endpoint: Some("http://192.0.2.1".to_owned()),
                    ..s3("http://[::1]:9000")
                },
                "sts_endpoint: must be",
            ),
            (
                ArchiveLocation {
                    proxy: Some("127.0.0.1:3128".to_owned()),
                    ..s3("https://127.0.0.1:9000")
                },
                "proxy: must be",
            ),
            (
                ArchiveLocation {
                    proxy: Some("http://127.0.0.1:3128".to_owned()),
                    ..s3("http://127.0.0.1:9000")
                },
                "proxy: applies only",
            ),
            (
                ArchiveLocation {
                    role_arn: Some("role".to_owned()),
                    ..s3("http://127.0.0.1:9000")
                },
                "cannot be combined",
            ),
        ] {
            let error = open_error(&location);
            assert!(error.starts_with("ARC-0001") && error.contains(reason), "{error}");
        }
        fs::set_permissions(&file, fs::Permissions::from_mode(0o600)).unwrap();
        let missing_secret_error = open_error(&s3("http://127.0.0.1:9000"));
        assert!(
            missing_secret_error.starts_with("ARC-0001")
                && missing_secret_error.contains("aws_secret_access_key"),
            "{missing_secret_error}"
        );
        fs::write(&file, "AWS_ACCESS_KEY_ID=me\naws_secret_access_key = it\n").unwrap();
        assert!(s3("http://127.0.0.1:9000").open().is_ok());
    }
}
