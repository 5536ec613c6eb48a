//! Sentinel options and their validation. This module reads neither the environment nor files.

use crate::{SentinelError, ServerName};
use connect::Tls;
use std::collections::BTreeSet;
use std::path::PathBuf;
use std::time::Duration;

/// The options for [`super::Sentinel::start`].
#[derive(Clone, Debug)]
pub struct SentinelOptions {
    /// Patroni's scope.
    pub scope: String,
    /// This node's name, the same as that of the host's PostgreSQL in Patroni.
    pub name: ServerName,
    /// All nodes that run a sentinel, including this one. A majority of them must agree.
    pub nodes: BTreeSet<ServerName>,
    /// etcd's client addresses, `http://host:port`.
    pub etcd: Vec<String>,
    /// TLS settings for etcd and Patroni. Default: plaintext.
    pub tls: Tls,
    /// The endpoint of this host's etcd member, if any. etcd's leadership is moved away from it while the
    /// primary is on this host.
    pub local_etcd: Option<String>,
    /// The data directory of this host's PostgreSQL, if it has one.
    pub local_postgres: Option<PathBuf>,
    /// The socket through which to watch and stop that server, if it belongs to another user.
    pub postmaster_socket: Option<PathBuf>,
    /// The probe interval, in ms, 50 to 1000. Default: 250.
    pub every_ms: u32,
    /// The confirmation window: how long the primary must have been dead before the sentinel acts, in ms; at
    /// least four probe intervals. Default: 1000.
    pub window_ms: u32,
}

impl SentinelOptions {
    /// Options with defaults for all other fields.
    #[must_use]
    pub fn new(scope: &str, name: ServerName, nodes: BTreeSet<ServerName>, etcd: Vec<String>) -> Self {
        Self {
            scope: scope.to_owned(),
            name,
            nodes,
            etcd,
            tls: Tls::Off,
            local_etcd: None,
            local_postgres: None,
            postmaster_socket: None,
            every_ms: 250,
            window_ms: 1000,
        }
    }

    pub(super) fn check(&self) -> Result<(), SentinelError> {
        let reject = |field, reason: String| Err(SentinelError::InvalidOption { field, reason });
        if self.etcd.is_empty() {
            return reject("etcd", "is empty".into());
        }
        if let Some(member) = &self.local_etcd
            && !self.etcd.contains(member)
        {
            return reject("local_etcd", format!("({member}) is not listed in `etcd`"));
        }
        if !self.nodes.contains(&self.name) {
            return reject("name", format!("({}) is not one of the nodes", self.name));
        }
        if !(50..=1000).contains(&self.every_ms) {
            return reject("every_ms", format!("({}) must be 50 to 1000", self.every_ms));
        }
        if self.window_ms < 4 * self.every_ms {
            let min_window_ms = 4 * self.every_ms;
            return reject(
                "window_ms",
                format!(
                    "({}) must be at least {min_window_ms}, four probe intervals",
                    self.window_ms
                ),
            );
        }
        Ok(())
    }

    pub(super) fn probe_interval(&self) -> Duration {
        Duration::from_millis(self.every_ms.into())
    }

    pub(super) fn window(&self) -> Duration {
        Duration::from_millis(self.window_ms.into())
    }

    /// The timeout for one probe. A lost packet is retransmitted only after a second, so a longer timeout
    /// would not help.
    pub(super) fn probe_timeout(&self) -> Duration {
        self.probe_interval()
    }

    /// The timeout for one etcd endpoint.
    pub(super) fn etcd_timeout(&self) -> Duration {
        self.probe_interval() * 2
    }

    /// The longest gap between probes within one streak. It allows for a round with unresponsive etcd
    /// endpoints.
    pub(super) fn max_probe_gap(&self) -> Duration {
        self.probe_interval() * 8
    }

    /// How long a streak must last before it is published: early enough for the others to have read it when
    /// the confirmation window ends.
    pub(super) fn publish_after(&self) -> Duration {
        self.window() * 2 / 5
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_invalid_option_is_rejected_by_name() {
        let nodes: BTreeSet<ServerName> = ["h1".into()].into();
        let valid = SentinelOptions::new("c", "h1".into(), nodes, vec!["http://127.0.0.1:2379".into()]);
        valid.check().unwrap();
        let error_after = |change: fn(&mut SentinelOptions)| {
            let mut options = valid.clone();
            change(&mut options);
            options.check().unwrap_err().to_string()
        };
        assert!(error_after(|it| it.etcd.clear()).contains("`etcd`"));
        assert!(error_after(|it| it.local_etcd = Some("http://h9:2379".into())).contains("`local_etcd`"));
        assert!(error_after(|it| it.name = "h9".into()).contains("`name`"));
        assert!(error_after(|it| it.every_ms = 10).contains("`every_ms`"));
        assert!(error_after(|it| it.window_ms = 999).contains("`window_ms`"));
    }
}
