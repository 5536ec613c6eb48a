//! Election options and their validation. This module reads neither the environment nor files.

use crate::member::check_name;
use crate::{ElectionError, Member};
use connect::TokenSource;
use etcd::Tls;
use std::time::Duration;
use tonic::transport::Uri;

/// The upper limit on the timeout for one request to one etcd endpoint.
const ATTEMPT_TIMEOUT_MAX: Duration = Duration::from_millis(500);

/// The options for [`crate::Elector::start`].
#[derive(Clone, Debug)]
pub struct ElectionOptions {
    /// The client URLs of one etcd cluster, as `http://host:port`.
    pub endpoints: Vec<String>,
    /// TLS settings for etcd and the other members. Default: plaintext.
    pub tls: Tls,
    /// The credential that this member presents to the others. Default: none.
    pub token: TokenSource,
    /// The prefix of all keys; starts and ends with `/`. [`ElectionOptions::new`] sets it to
    /// `/shanraq/<ledger>/`.
    pub key_prefix: String,
    /// This member, as published to the others.
    pub member: Member,
    /// How long a writer that cannot reach etcd remains the writer, in seconds, 1 to 60. Default: 5. etcd
    /// enforces a minimum of 1.5 election timeouts, so with its defaults 1 becomes 2.
    pub lease_ttl_s: u32,
    /// How long a majority of members must get no heartbeat response from the writer before they end its
    /// term, in ms, 300 to 60,000. Default: 1,200.
    pub silent_after_ms: u32,
    /// How much earlier than etcd a member considers its lease expired, in ms. The margin allows for clock
    /// drift and for stepping down. At least 50 and at most a quarter of the lease. Default: 250.
    pub lease_margin_ms: u32,
    /// The maximum random delay before a candidate campaigns, in ms; at most half the lease. Default: 20.
    pub jitter_ms: u32,
    /// How long other members wait for the target of a handover, and how long a resigned member waits for any
    /// other to win, in seconds, 1 to 60. Default: 2.
    pub handover_wait_s: u32,
}

impl ElectionOptions {
    /// Default options for the ledger `ledger_name`.
    ///
    /// # Errors
    /// [`ElectionError::InvalidOption`], naming the offending field.
    pub fn new<E: Into<String>>(
        endpoints: impl IntoIterator<Item = E>,
        ledger_name: &str,
        member: Member,
    ) -> Result<Self, ElectionError> {
        check_name("ledger_name", ledger_name)?;
        let options = Self {
            endpoints: endpoints.into_iter().map(Into::into).collect(),
            tls: Tls::Off,
            token: TokenSource::default(),
            key_prefix: format!("/shanraq/{ledger_name}/"),
            member,
            lease_ttl_s: 5,
            silent_after_ms: 1_200,
            lease_margin_ms: 250,
            jitter_ms: 20,
            handover_wait_s: 2,
        };
        options.check()?;
        Ok(options)
    }

    /// Validates the options.
    ///
    /// # Errors
    /// [`ElectionError::InvalidOption`], naming the offending field.
    pub fn check(&self) -> Result<(), ElectionError> {
        let reject = |field, reason: String| Err(ElectionError::InvalidOption { field, reason });
        self.check_endpoints()?;
        let prefix = &self.key_prefix;
        if !(prefix.starts_with('/') && prefix.ends_with('/') && prefix.len() > 1) {
            return reject("key_prefix", format!("({prefix:?}) must begin and end with `/`"));
        }
        self.member.check()?;
        if !(1..=60).contains(&self.lease_ttl_s) {
            return reject("lease_ttl_s", format!("({}) must be 1 to 60", self.lease_ttl_s));
        }
        if !(300..=60_000).contains(&self.silent_after_ms) {
            let reason = format!("({}) must be 300 to 60,000", self.silent_after_ms);
            return reject("silent_after_ms", reason);
        }
        let ttl_ms = self.lease_ttl_s * 1_000;
        if !(50..=ttl_ms / 4).contains(&self.lease_margin_ms) {
            let given = self.lease_margin_ms;
            let reason = format!("({given}) must be 50 to {}, a quarter of the lease", ttl_ms / 4);
            return reject("lease_margin_ms", reason);
        }
        if self.jitter_ms > ttl_ms / 2 {
            let given = self.jitter_ms;
            let reason = format!("({given}) must be at most {}, half the lease", ttl_ms / 2);
            return reject("jitter_ms", reason);
        }
        if !(1..=60).contains(&self.handover_wait_s) {
            let reason = format!("({}) must be 1 to 60", self.handover_wait_s);
            return reject("handover_wait_s", reason);
        }
        Ok(())
    }

    fn check_endpoints(&self) -> Result<(), ElectionError> {
        let field = "endpoints";
        let reject = |reason: String| Err(ElectionError::InvalidOption { field, reason });
        if self.endpoints.is_empty() {
            return reject("is empty".into());
        }
        for (i, endpoint) in self.endpoints.iter().enumerate() {
            let parsed: Option<Uri> = endpoint.parse().ok();
            let is_usable = |it: &Uri| {
                matches!(it.scheme_str(), Some("http" | "https"))
                    && it.port_u16().is_some_and(|port| port > 0)
                    && matches!(it.path(), "" | "/")
                    && it.query().is_none()
                    && !it.authority().is_some_and(|it| it.as_str().contains('@'))
            };
            if !parsed.as_ref().is_some_and(is_usable) {
                return reject(format!(
                    "has {endpoint:?}, which is not of the form http://host:port or https://host:port"
                ));
            }
            if self.endpoints[..i].contains(endpoint) {
                return reject(format!("names {endpoint} twice"));
            }
        }
        Ok(())
    }

    /// The timeout for one endpoint: short enough to try three endpoints within a lease, and not to delay a
    /// failover.
    pub(crate) fn attempt_timeout(&self) -> Duration {
        ATTEMPT_TIMEOUT_MAX.min(Duration::from_millis(u64::from(self.lease_ttl_s) * 1_000 / 4))
    }

    pub(crate) fn silent_after(&self) -> Duration {
        Duration::from_millis(self.silent_after_ms.into())
    }

    pub(crate) fn lease_margin(&self) -> Duration {
        Duration::from_millis(self.lease_margin_ms.into())
    }

    pub(crate) fn handover_wait(&self) -> Duration {
        Duration::from_secs(self.handover_wait_s.into())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::MemberName;

    fn options() -> ElectionOptions {
        let member = Member {
            name: MemberName::new("n1").unwrap(),
            grpc_address: "127.0.0.1:1".into(),
            rest_address: "127.0.0.1:2".into(),
            members_address: None,
            may_write: true,
            instance: String::new(),
        };
        ElectionOptions::new(["http://127.0.0.1:2379"], "main", member).unwrap()
    }

    fn error_after(change: impl FnOnce(&mut ElectionOptions)) -> String {
        let mut options = options();
        change(&mut options);
        options.check().unwrap_err().to_string()
    }

    #[test]
    fn every_invalid_option_is_rejected_by_name() {
        assert!(error_after(|it| it.endpoints.clear()).contains("`endpoints`"));
        assert!(error_after(|it| it.key_prefix = "shanraq/".into()).contains("`key_prefix`"));
        assert!(error_after(|it| it.key_prefix = "/".into()).contains("`key_prefix`"));
        assert!(error_after(|it| it.member.grpc_address.clear()).contains("`member.grpc_address`"));
        assert!(error_after(|it| it.lease_ttl_s = 0).contains("`lease_ttl_s`"));
        assert!(error_after(|it| it.lease_ttl_s = 61).contains("`lease_ttl_s`"));
        assert!(error_after(|it| it.silent_after_ms = 299).contains("`silent_after_ms`"));
        assert!(error_after(|it| it.silent_after_ms = 60_001).contains("`silent_after_ms`"));
        assert!(error_after(|it| it.lease_margin_ms = 49).contains("`lease_margin_ms`"));
        assert!(error_after(|it| it.lease_margin_ms = 1_251).contains("`lease_margin_ms`"));
        assert!(error_after(|it| it.jitter_ms = 2_501).contains("`jitter_ms`"));
        assert!(error_after(|it| it.handover_wait_s = 0).contains("`handover_wait_s`"));
        assert!(error_after(|it| it.handover_wait_s = 61).contains("`handover_wait_s`"));
        let error = ElectionOptions::new(["http://a:1"], "Main", options().member);
        assert!(error.unwrap_err().to_string().contains("`ledger_name`"));
    }

    #[test]
    fn an_invalid_endpoint_is_rejected_and_quoted_in_the_error() {
        let invalid = [
            "127.0.0.1:2379",
            "ftp://a:2379",
            "http://a",
            "http://a:0",
            "http://a:1/x",
            "http://a:1?x",
            "http://u@a:1",
            "",
        ];
        for endpoint in invalid {
            let error = error_after(|it| it.endpoints = vec![endpoint.into()]);
            assert!(
                error.contains("`endpoints`") && error.contains(endpoint),
                "{error}"
            );
        }
        let duplicate = "http://127.0.0.1:2379";
        assert!(error_after(|it| it.endpoints.push(duplicate.into())).contains("twice"));
    }
}
