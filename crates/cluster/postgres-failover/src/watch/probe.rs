//! Queries Patroni for the state of its PostgreSQL. This module makes no decisions.

use connect::http::{HttpRequest, Options, send};
use connect::{Address, Tls};
use serde::Deserialize;
use std::time::Duration;
use tokio::task::spawn_blocking;
use tokio::time::timeout;

/// Patroni's responses are about 1 KiB, so one above this limit is not from Patroni.
const RESPONSE_BYTES_MAX: u64 = 64 << 10;

/// Patroni's report on its PostgreSQL.
#[derive(Deserialize)]
struct PatroniState {
    state: String,
    role: String,
    /// The standbys that are streaming or catching up. Patroni omits the field if there are none.
    #[serde(default)]
    replication: Vec<serde::de::IgnoredAny>,
}

impl PatroniState {
    fn is_primary(&self) -> bool {
        self.state == "running" && matches!(self.role.as_str(), "primary" | "master")
    }
}

/// Whether Patroni reports its PostgreSQL as a running primary.
pub(super) async fn reports_primary(address: &Address, time_limit: Duration, tls: &Tls) -> bool {
    fetch_state(address, time_limit, tls)
        .await
        .is_some_and(|it| it.is_primary())
}

/// Whether Patroni reports its PostgreSQL as a running primary with no connected standby.
pub(super) async fn reports_primary_without_standbys(
    address: &Address,
    time_limit: Duration,
    tls: &Tls,
) -> bool {
    let state = fetch_state(address, time_limit, tls).await;
    state.is_some_and(|it| it.is_primary() && it.replication.is_empty())
}

/// Whether Patroni reports its PostgreSQL as a running standby.
pub(super) async fn reports_standby(address: &Address, time_limit: Duration, tls: &Tls) -> bool {
    let state = fetch_state(address, time_limit, tls).await;
    state.is_some_and(|it| it.state == "running" && it.role == "replica")
}

async fn fetch_state(address: &Address, time_limit: Duration, tls: &Tls) -> Option<PatroniState> {
    let options = Options {
        tls: tls.clone(),
        answer_bytes_max: RESPONSE_BYTES_MAX,
        ..Options::new(time_limit)
    };
    let address = address.clone();
    let request = spawn_blocking(move || send(&address, "/patroni", HttpRequest::Get, &options));
    // The request has the same timeout, but on a busy machine its thread may be slow to report it.
    let response = timeout(time_limit, request).await.ok()?.ok()?.ok()?;
    serde_json::from_slice(&response.body).ok()
}

/// Host and port of a URL.
pub(super) fn url_authority(url: &str) -> Option<Address> {
    let (_, rest) = url.split_once("://")?;
    let authority = rest.split(['/', '?']).next()?;
    authority.rsplit('@').next()?.parse().ok()
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::net::TcpListener;
    use std::time::Instant;

    #[tokio::test]
    async fn an_unresponsive_patroni_costs_one_probe_timeout() {
        let unresponsive = TcpListener::bind("127.0.0.1:0").unwrap();
        let address = unresponsive.local_addr().unwrap().into();
        let started = Instant::now();
        assert!(!reports_primary(&address, Duration::from_millis(50), &Tls::Off).await);
        assert!(
            started.elapsed() < Duration::from_secs(5),
            "{:?}",
            started.elapsed()
        );
    }

    #[test]
    fn host_and_port_are_read_out_of_what_patroni_publishes() {
        let authority_of = |url| url_authority(url).map(|address| address.to_string());
        assert_eq!(
            authority_of("postgres://10.0.0.1:5432/postgres").as_deref(),
            Some("10.0.0.1:5432")
        );
        assert_eq!(
            authority_of("http://127.8.0.1:8008/patroni").as_deref(),
            Some("127.8.0.1:8008")
        );
        assert_eq!(
            authority_of("postgres://a:b@[::1]:5432/x").as_deref(),
            Some("[::1]:5432")
        );
        assert_eq!(authority_of("postgres://10.0.0.1/x"), None);
        assert_eq!(authority_of("10.0.0.1:5432"), None);
    }
}
