//! A client for Prometheus' query API. This module must not know any specific metric.

use crate::endpoint::Endpoint;
use anyhow::{Context, Result, anyhow, bail};
use clap::Args;
use connect::Tls;
use connect::http::HttpRequest;
use jiff::Timestamp;
use runtime::tls_config::TlsArgs;
use serde::Deserialize;
use serde::de::DeserializeOwned;
use std::collections::BTreeMap;
use std::time::Duration;
use topology::MonitoringAccess;

/// A query may have to read years of data from disk.
const QUERY_TIMEOUT: Duration = Duration::from_secs(60);
const RESPONSE_BYTES_MAX: u64 = 16 << 20;

const HOUR_S: i64 = 3_600;

/// Selects the Prometheus server.
#[derive(Clone, Debug, Args)]
pub struct PrometheusArgs {
    /// The cluster's Prometheus: host:port, or https://host:port for TLS.
    #[arg(long, env = "SHANRAQ_MONITOR", default_value = "127.0.0.1:9090")]
    monitor: String,
    /// TLS options.
    #[command(flatten)]
    tls: TlsArgs,
}

/// A Prometheus client.
#[derive(Clone)]
pub struct PrometheusClient {
    /// The option or configuration key that gave the address, for errors.
    setting_name: &'static str,
    server: Endpoint,
}

pub type Labels = BTreeMap<String, String>;
/// A series at one instant: its labels without the metric name, and its value.
pub type Sample = (Labels, f64);
/// A series over a range: its labels, and its values with their times in seconds since 1970.
pub type Range = (Labels, Vec<(i64, f64)>);

#[derive(Deserialize)]
struct ErrorResponse {
    error: String,
}

#[derive(Deserialize)]
struct SuccessResponse<T> {
    data: T,
}

#[derive(Deserialize)]
struct QueryData {
    result: Vec<Series>,
}

#[derive(Deserialize)]
struct Series {
    metric: BTreeMap<String, String>,
    /// The result of an instant query.
    value: Option<(f64, String)>,
    /// The result of a range query.
    #[serde(default)]
    values: Vec<(f64, String)>,
}

#[derive(Deserialize)]
struct RuleGroups {
    groups: Vec<RuleGroup>,
}

#[derive(Deserialize)]
struct RuleGroup {
    rules: Vec<Rule>,
}

#[derive(Deserialize)]
struct Rule {
    name: String,
    #[serde(default)]
    annotations: BTreeMap<String, String>,
    /// Its pending and firing alerts.
    #[serde(default)]
    alerts: Vec<ActiveAlert>,
}

#[derive(Deserialize)]
struct ActiveAlert {
    /// With their templates expanded.
    annotations: BTreeMap<String, String>,
}

/// Expands the labels in an annotation's template.
pub fn fill_labels(template: &str, labels: &Labels) -> String {
    labels.iter().fold(template.to_owned(), |text, (label, value)| {
        text.replace(&format!("{{{{ $labels.{label} }}}}"), value)
    })
}

impl PrometheusArgs {
    /// Creates the client without connecting.
    pub fn open(&self) -> Result<PrometheusClient> {
        PrometheusClient::new("--monitor", &self.monitor, &self.tls.tls()?)
    }
}

impl PrometheusClient {
    /// Creates a client for host:port or https://host:port, without connecting. `setting_name` names the address's
    /// source in errors.
    pub fn new(setting_name: &'static str, url: &str, tls: &Tls) -> Result<Self> {
        let mut server = Endpoint::new(setting_name, url, tls, QUERY_TIMEOUT)?;
        server.options.answer_bytes_max = RESPONSE_BYTES_MAX;
        Ok(Self { setting_name, server })
    }

    /// Uses these credentials instead of the cluster's.
    pub(crate) fn with_access(mut self, access: Option<&MonitoringAccess>) -> Self {
        self.server = self.server.with_access(access);
        self
    }

    /// Returns an alert's annotations, with label templates unexpanded.
    pub fn alert_annotations(&self, alert: &str) -> Result<BTreeMap<String, String>> {
        let RuleGroups { groups } = self.get("rules", &[("type", "alert")])?;
        let mut rules = groups.into_iter().flat_map(|group| group.rules);
        let Some(mut rule) = rules.find(|rule| rule.name == alert) else {
            return Ok(BTreeMap::new());
        };
        // Only Prometheus can expand an alert's value.
        let needs_value = rule.annotations.values().any(|text| text.contains("$value"));
        let active = rule.alerts.pop().filter(|_| needs_value);
        Ok(active.map_or(rule.annotations, |active| active.annotations))
    }

    pub fn with_timeout(&self, timeout: Duration) -> Self {
        let mut client = self.clone();
        client.server.options.within = timeout;
        client
    }

    /// Evaluates an expression at every step from a start to an end, all in seconds.
    pub fn query_range(&self, expression: &str, range: [i64; 3]) -> Result<Vec<Range>> {
        let [start, end, step] = range.map(|seconds| seconds.to_string());
        let params = [
            ("query", expression),
            ("start", &start),
            ("end", &end),
            ("step", &step),
        ];
        let QueryData { result } = self.get("query_range", &params)?;
        let point = |(at, value): (f64, String)| Some((at as i64, value.parse().ok()?));
        let range = |series: Series| {
            (
                series.metric,
                series.values.into_iter().filter_map(point).collect(),
            )
        };
        Ok(result.into_iter().map(range).collect())
    }

    /// Evaluates an instant query.
    pub fn query_instant(&self, expression: &str, at: Timestamp) -> Result<Vec<Sample>> {
        let at = at.as_second().to_string();
        let QueryData { result } = self.get("query", &[("query", expression), ("time", &at)])?;
        let sample = |series: Series| Some((series.metric, series.value?.1.parse().ok()?));
        Ok(result.into_iter().filter_map(sample).collect())
    }

    /// Evaluates a single-series expression hourly, for the `hours` hours up to `end`.
    pub fn hours(&self, expression: &str, hours: usize, end: Timestamp) -> Result<Vec<Option<f64>>> {
        let end = end.as_second();
        let begin = end - HOUR_S * (hours as i64 - 1);
        let result = self.query_range(expression, [begin, end, HOUR_S])?;
        let mut hourly_values = vec![None; hours];
        for (at, value) in result.into_iter().flat_map(|(_, points)| points) {
            let hour = (at - begin) / HOUR_S;
            if let Some(slot) = usize::try_from(hour)
                .ok()
                .and_then(|hour| hourly_values.get_mut(hour))
            {
                *slot = value.is_finite().then_some(value);
            }
        }
        Ok(hourly_values)
    }

    fn get<T: DeserializeOwned>(&self, endpoint: &str, params: &[(&str, &str)]) -> Result<T> {
        let mut query = form_urlencoded::Serializer::new(String::new());
        query.extend_pairs(params);
        let path = format!("/api/v1/{endpoint}?{}", query.finish());
        let (setting_name, address) = (self.setting_name, self.server.address());
        let response = self.server.send(&path, HttpRequest::Get);
        let response = response.map_err(|error| anyhow!("{setting_name}: {error:#}"))?;
        if response.status != 200
            && let Ok(failure) = serde_json::from_slice::<ErrorResponse>(&response.body)
        {
            bail!("{setting_name}: {address}: {}", failure.error);
        }
        let reply: SuccessResponse<T> = serde_json::from_slice(&response.body).with_context(|| {
            format!(
                "{setting_name}: {address} is not a Prometheus server (HTTP {})",
                response.status
            )
        })?;
        Ok(reply.data)
    }
}
