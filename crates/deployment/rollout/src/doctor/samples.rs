//! Reads the responses and metrics of services. A missing metric is an error, never a zero.

use super::REQUEST_TIMEOUT;
use crate::http::{self, Endpoint, HttpResponse};
use serde_json::Value;
use std::time::{Duration, SystemTime};

/// The body of a successful response.
pub(super) fn body(response: HttpResponse) -> Result<String, String> {
    if response.status == 200 {
        return Ok(String::from_utf8_lossy(&response.body).into_owned());
    }
    let problem: Value = serde_json::from_slice(&response.body).unwrap_or_default();
    let detail = problem["detail"].as_str().unwrap_or("no details given");
    Err(format!("HTTP {}: {detail}", response.status))
}

pub(super) fn get_text(endpoint: &Endpoint, path: &str, timeout: Duration) -> Result<String, String> {
    body(http::get(endpoint, path, timeout).map_err(|error| error.to_string())?)
}

pub(super) fn get_json(endpoint: &Endpoint, path: &str, timeout: Duration) -> Result<Value, String> {
    serde_json::from_str(&get_text(endpoint, path, timeout)?).map_err(|error| format!("{path}: {error}"))
}

pub(super) fn unix_time_s() -> f64 {
    SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default().as_secs_f64()
}

/// One scrape, with this machine's time before and after it.
pub(super) struct Samples {
    pub text: Result<String, String>,
    pub sent_s: f64,
    pub received_s: f64,
}

impl Samples {
    pub fn scrape(endpoint: &Endpoint) -> Self {
        Self::fetch(|| get_text(endpoint, "/metrics", REQUEST_TIMEOUT))
    }

    pub fn fetch(request: impl FnOnce() -> Result<String, String>) -> Self {
        let sent_s = unix_time_s();
        let text = request();
        Self {
            text,
            sent_s,
            received_s: unix_time_s(),
        }
    }

    /// The lines of a metric, without its name. `series` is a name, or a name with all of its labels.
    pub fn lines(&self, series: &str) -> Result<Vec<&str>, String> {
        let text = self.text.as_ref().map_err(String::clone)?;
        let rests = text.lines().filter_map(|line| line.strip_prefix(series));
        Ok(rests.filter(|rest| rest.starts_with([' ', '{'])).collect())
    }

    /// Combines the values of all matching series.
    pub fn reduce(&self, series: &str, combine: fn(f64, f64) -> f64) -> Result<f64, String> {
        let lines = self.lines(series)?;
        let values = lines
            .iter()
            .filter_map(|line| line.rsplit(' ').next()?.parse::<f64>().ok());
        values
            .reduce(combine)
            .ok_or_else(|| format!("{series} is not reported"))
    }

    pub fn sum(&self, series: &str) -> Result<f64, String> {
        self.reduce(series, |sum, value| sum + value)
    }

    pub fn label(&self, metric: &str, label: &str) -> Result<String, String> {
        let start = format!("{label}=\"");
        let mut pairs = self
            .lines(metric)?
            .into_iter()
            .flat_map(|line| line.split(['{', ',']));
        let value = pairs.find_map(|pair| pair.strip_prefix(start.as_str())?.split('"').next());
        value
            .map(str::to_owned)
            .ok_or_else(|| format!("{metric} is not reported"))
    }
}
