//! The fence's configuration, a small file next to Patroni's.

use crate::{SentinelError, ServerName};
use connect::tls::TlsTable;
use serde::Deserialize;
use std::path::{Path, PathBuf};
use std::time::Duration;

/// The fence's configuration.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct FenceOptions {
    /// Patroni's scope.
    pub scope: String,
    /// This host's name in Patroni.
    pub name: ServerName,
    /// etcd's client addresses, `http://host:port`.
    pub etcd: Vec<String>,
    /// The path of `psql`, which is used for the replication protocol, the only way to get a standby's
    /// timeline.
    pub psql: PathBuf,
    /// The database role used to poll servers and repoint standbys.
    pub user: String,
    /// The file that contains that role's password.
    pub password_file: PathBuf,
    /// The database role that standbys use for replication.
    pub replication_user: String,
    /// How long to let Patroni repoint the standbys before the fence does it, in ms. Default: 100.
    #[serde(default = "FenceOptions::default_patience_ms")]
    pub patience_ms: u32,
    /// How long another server may be ahead before the promotion is refused, in ms. Meanwhile the candidate
    /// streams the missing WAL from that server. Default: 3000.
    #[serde(default = "FenceOptions::default_grace_ms")]
    pub grace_ms: u32,
    /// How long to wait before giving up, in seconds. Another host may be able to reach servers that this one
    /// cannot. Default: 60.
    #[serde(default = "FenceOptions::default_give_up_s")]
    pub give_up_s: u32,
    /// In a cluster with regions: how many of this region's servers hold each block that the other region has
    /// acknowledged as copied. Default: none.
    pub region_copies: Option<usize>,
    /// TLS settings for etcd and PostgreSQL. PostgreSQL's own programs must be able to read the files too.
    /// Default: plaintext.
    pub tls: Option<TlsTable>,
    /// All PostgreSQL servers, including this one.
    pub servers: Vec<FenceServer>,
}

/// A PostgreSQL server.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct FenceServer {
    /// The server's name in Patroni.
    pub name: ServerName,
    /// The server's IP address. A host name would require a DNS lookup in the middle of a failover.
    pub host: std::net::IpAddr,
    pub port: u16,
    /// The path, on that server, of the `.pgpass` file with the replication role's password.
    pub passfile: PathBuf,
}

impl FenceOptions {
    fn default_patience_ms() -> u32 {
        100
    }

    fn default_grace_ms() -> u32 {
        3000
    }

    fn default_give_up_s() -> u32 {
        60
    }

    /// Reads and validates a configuration file.
    ///
    /// # Errors
    /// Fails if the file cannot be read or a field is invalid. The error names the field.
    pub fn read(path: &Path) -> Result<Self, SentinelError> {
        let text = toml_file::read_to_string(path).map_err(|source| SentinelError::UnreadableFile {
            path: path.to_owned(),
            source,
        })?;
        let mut options = Self::parse(&text)?;
        if let Some(tls) = &mut options.tls {
            tls.resolve_paths(path);
        }
        Ok(options)
    }

    /// Parses and validates the text of a configuration file.
    ///
    /// # Errors
    /// Fails if a field is invalid. The error names the field.
    pub fn parse(text: &str) -> Result<Self, SentinelError> {
        let options: Self = toml::from_str(text).map_err(|error| SentinelError::InvalidOption {
            field: "fence.toml",
            reason: error.to_string(),
        })?;
        options.check()?;
        Ok(options)
    }

    fn check(&self) -> Result<(), SentinelError> {
        let reject = |field, reason: String| Err(SentinelError::InvalidOption { field, reason });
        if self.etcd.is_empty() {
            return reject("etcd", "is empty".into());
        }
        // These values go into a connection string, where other characters would need quoting.
        let is_plain = |text: &str| {
            let is_plain_char = |c: char| c.is_ascii_alphanumeric() || "-_./".contains(c);
            !text.is_empty() && text.chars().all(is_plain_char)
        };
        if !is_plain(&self.replication_user) {
            let reason = format!(
                "({}) must consist of letters, digits, - and _",
                self.replication_user
            );
            return reject("replication_user", reason);
        }
        for (i, server) in self.servers.iter().enumerate() {
            let name = server.name.to_string();
            if !is_plain(&name) {
                return reject(
                    "servers.name",
                    format!("({name}) must consist of letters, digits, - and _"),
                );
            }
            if !server.passfile.to_str().is_some_and(is_plain) {
                let path = server.passfile.display();
                return reject(
                    "servers.passfile",
                    format!("({path}) must consist of letters, digits and the characters -_./"),
                );
            }
            if self.servers[..i].iter().any(|other| other.name == server.name) {
                return reject("servers.name", format!("({name}) appears twice"));
            }
        }
        if !self.servers.iter().any(|server| server.name == self.name) {
            return reject("name", format!("({}) is not listed in `servers`", self.name));
        }
        Ok(())
    }

    /// The TLS parameters for a libpq connection string.
    pub(super) fn libpq_tls_parameters(&self) -> String {
        let Some(tls) = &self.tls else {
            return "sslmode=prefer".to_owned();
        };
        let mode = if tls.plain { "prefer" } else { "verify-full" };
        let quoted = |path: &Path| {
            let text = path.display().to_string();
            format!("'{}'", text.replace('\\', "\\\\").replace('\'', "\\'"))
        };
        let mut parameters = format!(
            "sslmode={mode} sslrootcert={} sslcert={} sslkey={}",
            quoted(&tls.ca_file),
            quoted(&tls.certificate),
            quoted(&tls.key)
        );
        if let Some(revoked) = &tls.revoked {
            parameters.push_str(&format!(" sslcrl={}", quoted(revoked)));
        }
        parameters
    }

    pub(super) fn repoint_delay(&self) -> Duration {
        Duration::from_millis(self.patience_ms.into())
    }

    pub(super) fn ahead_grace_period(&self) -> Duration {
        Duration::from_millis(self.grace_ms.into())
    }

    pub(super) fn give_up_after(&self) -> Duration {
        Duration::from_secs(self.give_up_s.into())
    }

    /// This host's server.
    pub(super) fn own_server(&self) -> &FenceServer {
        let own = self.servers.iter().find(|server| server.name == self.name);
        own.expect("validation ensures that this host is listed")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const VALID_CONFIG: &str = r#"
scope = "c"
name = "h2"
etcd = ["http://10.0.0.2:2379"]
psql = "/usr/bin/psql"
user = "shanraq_fence"
password_file = "/etc/shanraq/fence.password"
replication_user = "shanraq_replication"
[[servers]]
name = "H2"
host = "10.0.0.2"
port = 5432
passfile = "/etc/shanraq/standby.pgpass"
"#;

    fn error_after(from: &str, to: &str) -> String {
        assert!(VALID_CONFIG.contains(from), "{from}");
        FenceOptions::parse(&VALID_CONFIG.replace(from, to))
            .unwrap_err()
            .to_string()
    }

    #[test]
    fn every_invalid_option_is_rejected_by_name() {
        assert_eq!(FenceOptions::parse(VALID_CONFIG).unwrap().give_up_s, 60);
        assert!(error_after("name = \"h2\"", "name = \"h9\"").contains("`name`"));
        assert!(error_after("[\"http://10.0.0.2:2379\"]", "[]").contains("`etcd`"));
        assert!(error_after("standby.pgpass", "a b").contains("`servers.passfile`"));
        assert!(error_after("\"H2\"", "\"h'2\"").contains("`servers.name`"));
        assert!(error_after("\"shanraq_replication\"", "\"x y\"").contains("`replication_user`"));
        assert!(error_after("\"10.0.0.2\"", "\"h2\"").contains("host"));
        assert!(error_after("scope", "skope").contains("skope"));
    }
}
