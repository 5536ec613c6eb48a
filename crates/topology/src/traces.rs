//! Where the nodes send traces of requests. Owns: the table `[traces]` of the topology, which is that of every node's configuration.

use crate::TopologyError;
use serde::{Deserialize, Serialize};

/// What is traced where nothing else is said, beside what is slow or fails.
const SHARE: f64 = 0.001;

/// A collector of traces, and what it gets.
#[derive(Clone, Debug, PartialEq, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
pub struct Traces {
    /// Where it takes OTLP over gRPC, as every host reaches it: `http://host:4317`, or `https://…`.
    pub collector: String,
    /// The share of all requests that is traced, from 0 to 1; slow and failed ones always are. Default: 0.001.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub share: Option<f64>,
    /// Whether a collector that offers only TLS 1.2 is accepted. Default: false.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub allow_tls12: bool,
}

/// A share that is no number is refused.
impl Eq for Traces {}

impl Traces {
    #[must_use]
    pub fn share(&self) -> f64 {
        self.share.unwrap_or(SHARE)
    }

    /// Checks every field.
    ///
    /// # Errors
    /// The field that cannot work.
    pub fn check(&self) -> Result<(), TopologyError> {
        let is_port = |port: &str| port.parse::<u16>().is_ok_and(|port| port > 0);
        let place = match self.collector.split_once("://") {
            Some(("http" | "https", place)) => place.trim_end_matches('/').rsplit_once(':'),
            _ => None,
        };
        if !place.is_some_and(|(host, port)| !host.is_empty() && !host.contains('/') && is_port(port)) {
            let problem = format!(
                "{:?} is not http://host:port or https://host:port",
                self.collector
            );
            return Err(TopologyError::field("traces.collector", problem));
        }
        if !(0.0..=1.0).contains(&self.share()) {
            let problem = format!("{} is not from 0 to 1", self.share());
            return Err(TopologyError::field("traces.share", problem));
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_collector_has_a_url_with_a_port_and_a_share_is_from_0_to_1() {
        let traces = |collector: &str, share| Traces {
            collector: collector.to_owned(),
            share: Some(share),
            allow_tls12: false,
        };
        for good in ["http://127.0.0.1:4317", "https://[::1]:4317/"] {
            traces(good, 1.0).check().unwrap();
        }
        for (wrong, field) in [
            (traces("127.0.0.1:4317", 0.0), "traces.collector"),
            (traces("http://127.0.0.1", 0.0), "traces.collector"),
            (traces("http://127.0.0.1:4317/v1/traces", 0.0), "traces.collector"),
            (traces("http://127.0.0.1:4317", 1.5), "traces.share"),
            (traces("http://127.0.0.1:4317", f64::NAN), "traces.share"),
        ] {
            let refused = wrong.check().unwrap_err().to_string();
            assert!(refused.contains(field), "{refused}");
        }
    }
}
