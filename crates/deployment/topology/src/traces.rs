//! The `[traces]` table of the topology, which is copied into every node's configuration.

use crate::TopologyError;
use serde::{Deserialize, Serialize};

/// The default sampling ratio. Slow and failed requests are always traced.
const DEFAULT_SAMPLING_RATIO: f64 = 0.001;

/// The trace collector and the sampling ratio.
#[derive(Clone, Debug, PartialEq, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
pub struct Traces {
    /// The OTLP/gRPC endpoint, reachable from every host: `http://host:4317` or `https://…`.
    pub collector: String,
    /// The fraction of requests to trace, from 0 to 1. Slow and failed requests are always traced. Default:
    /// 0.001.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub share: Option<f64>,
    /// Whether a collector that offers only TLS 1.2 is accepted. Default: false.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub allow_tls12: bool,
}

/// Equality is total because validation rejects a `sampling_ratio` of NaN.
impl Eq for Traces {}

impl Traces {
    #[must_use]
    pub fn sampling_ratio(&self) -> f64 {
        self.share.unwrap_or(DEFAULT_SAMPLING_RATIO)
    }

    /// Validates every field.
    ///
    /// # Errors
    /// A field is invalid; the error names it.
    pub fn check(&self) -> Result<(), TopologyError> {
        let is_port = |port: &str| port.parse::<u16>().is_ok_and(|port| port > 0);
        let authority = match self.collector.split_once("://") {
            Some(("http" | "https", authority)) => authority.trim_end_matches('/').rsplit_once(':'),
            _ => None,
        };
        if !authority.is_some_and(|(host, port)| !host.is_empty() && !host.contains('/') && is_port(port)) {
            let problem = format!(
                "{:?} is not http://host:port or https://host:port",
                self.collector
            );
            return Err(TopologyError::field("traces.collector", problem));
        }
        if !(0.0..=1.0).contains(&self.sampling_ratio()) {
            let problem = format!("{} is not between 0 and 1", self.sampling_ratio());
            return Err(TopologyError::field("traces.share", problem));
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn collector_needs_a_url_with_a_port_and_share_must_be_between_0_and_1() {
        let traces = |collector: &str, share| Traces {
            collector: collector.to_owned(),
            share: Some(share),
            allow_tls12: false,
        };
        for valid in ["http://127.0.0.1:4317", "https://[::1]:4317/"] {
            traces(valid, 1.0).check().unwrap();
        }
        for (invalid, field) in [
            (traces("127.0.0.1:4317", 0.0), "traces.collector"),
            (traces("http://127.0.0.1", 0.0), "traces.collector"),
            (traces("http://127.0.0.1:4317/v1/traces", 0.0), "traces.collector"),
            (traces("http://127.0.0.1:4317", 1.5), "traces.share"),
            (traces("http://127.0.0.1:4317", f64::NAN), "traces.share"),
        ] {
            let error = invalid.check().unwrap_err().to_string();
            assert!(error.contains(field), "{error}");
        }
    }
}
