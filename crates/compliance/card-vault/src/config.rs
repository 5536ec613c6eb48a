//! The vault's configuration file.

use anyhow::{Context, Result, ensure};
use connect::Secret;
use connect::postgres::ConnectOptions;
use connect::tls::KeyPairPaths;
use runtime::log_config::LogConfig;
use runtime::tls_config::TlsConfig;
use serde::Deserialize;
use std::net::{Ipv4Addr, SocketAddr};
use std::num::NonZeroU32;
use std::path::{Path, PathBuf};

/// Relative paths are resolved against the directory of the configuration file.
#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Config {
    /// Default: `127.0.0.1:7490`. Any address but loopback requires `[tls]`.
    #[serde(default = "default_listen")]
    pub listen: SocketAddr,
    #[serde(deserialize_with = "toml_file::path::deserialize")]
    pub key_file: PathBuf,
    /// The most detokenization requests per API key in an hour, across all processes. Default: 1,000.
    #[serde(default = "default_detokenize_per_hour")]
    pub detokenize_per_hour: NonZeroU32,
    database: DatabaseTable,
    tls: Option<TlsTable>,
    #[serde(default)]
    pub log: LogConfig,
    #[serde(skip)]
    path: PathBuf,
}

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
struct DatabaseTable {
    /// `postgresql://user@host:port,host:port/database`, optionally with libpq's TLS parameters.
    url: String,
    #[serde(default, deserialize_with = "toml_file::path::deserialize_option")]
    password_file: Option<PathBuf>,
    /// The time limit for connecting to each host. Default: 2,000.
    connect_timeout_ms: Option<NonZeroU32>,
}

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
struct TlsTable {
    #[serde(deserialize_with = "toml_file::path::deserialize")]
    certificate: PathBuf,
    #[serde(deserialize_with = "toml_file::path::deserialize")]
    key: PathBuf,
}

fn default_listen() -> SocketAddr {
    (Ipv4Addr::LOCALHOST, 7490).into()
}

fn default_detokenize_per_hour() -> NonZeroU32 {
    NonZeroU32::new(1_000).expect("the default is not zero")
}

impl Config {
    pub fn read(path: &Path) -> Result<Self> {
        let context = || format!("cannot read {}", path.display());
        let text = toml_file::read_to_string(path).with_context(context)?;
        let mut config: Self = toml::from_str(&text).with_context(context)?;
        config.path = std::path::absolute(path)?;
        for file in [&mut config.key_file]
            .into_iter()
            .chain(&mut config.database.password_file)
        {
            *file = config.path.parent().unwrap_or(Path::new("")).join(&*file);
        }
        Ok(config)
    }

    pub fn connect_options(&self) -> Result<ConnectOptions> {
        let password = self.database.password_file.as_deref().map(Secret::from_file);
        Ok(ConnectOptions {
            password: password.transpose().context("database.password_file")?,
            application_name: "shanraq-cards".into(),
            connect_timeout_ms: self.database.connect_timeout_ms.map_or(2_000, NonZeroU32::get),
            ..ConnectOptions::from_url(&self.database.url).context("database.url")?
        })
    }

    /// Loads the certificate. Unlike a node, the vault has no setting that allows plaintext on a network.
    pub fn load_tls(&self) -> Result<TlsConfig> {
        ensure!(
            self.tls.is_some() || self.listen.ip().is_loopback(),
            "listen: {} is not loopback; add [tls] with `certificate` and `key`",
            self.listen
        );
        let key_pair = self.tls.as_ref().map(|tls| KeyPairPaths {
            certificate: tls.certificate.clone(),
            key: tls.key.clone(),
        });
        TlsConfig::read(None, key_pair, &self.path)
    }
}
