//! Prometheus metrics: the text exposition format, histograms, and the standard process metrics. This crate
//! knows nothing about other metrics or how the text is served.
//!
//! The `prometheus-client` crate writes the same format but would save little. Its histograms take a lock and
//! its families look counters up by a hash of their labels, which is too slow per event, so the counters
//! would still live here. It also writes the bucket bound `0.00005` or `0.000050` as `5e-05`, which
//! Prometheus 2 treats as a different series.

mod caches;
mod durations;
mod log_lines;
mod process;

pub use caches::Cache;
pub use durations::DurationHistogram;
pub use log_lines::{LogLevel, count_dropped_log_line, count_log_line};
pub use process::process_start_time;

use std::fmt::{Display, Write};

/// The product's release number, as in CHANGELOG.md.
pub const RELEASE: &str = env!("CARGO_PKG_VERSION");

/// The content type of an [`Exposition`].
pub const CONTENT_TYPE: &str = "text/plain; version=0.0.4; charset=utf-8";

/// The content type of an [`Exposition`] in OpenMetrics format.
pub const OPENMETRICS_CONTENT_TYPE: &str = "application/openmetrics-text; version=1.0.0; charset=utf-8";

/// Builds a scrape response in Prometheus' text format, version 0.0.4.
#[derive(Debug, Default)]
pub struct Exposition {
    text: String,
    /// Whether to write OpenMetrics 1.0, the only format with exemplars, which link histogram buckets to
    /// traces.
    is_openmetrics: bool,
}

impl Exposition {
    /// Creates an exposition in OpenMetrics format. Names, labels and bucket bounds are spelled the same, so
    /// series continue.
    #[must_use]
    pub fn openmetrics() -> Self {
        Self {
            is_openmetrics: true,
            ..Self::default()
        }
    }

    /// Chooses the format from a scraper's `Accept` header: OpenMetrics if the header lists it.
    #[must_use]
    pub fn for_accept_header(accept: &str) -> Self {
        match accept.contains("application/openmetrics-text") {
            true => Self::openmetrics(),
            false => Self::default(),
        }
    }

    #[must_use]
    pub fn content_type(&self) -> &'static str {
        match self.is_openmetrics {
            true => OPENMETRICS_CONTENT_TYPE,
            false => CONTENT_TYPE,
        }
    }

    /// Starts a counter. Its name must end in `_total`.
    pub fn counter(&mut self, name: &'static str, help: &str) -> Family<'_> {
        self.family(name, help, "counter")
    }

    /// Starts a gauge.
    pub fn gauge(&mut self, name: &'static str, help: &str) -> Family<'_> {
        self.family(name, help, "gauge")
    }

    /// Starts a histogram of [`DurationHistogram`]. Its name must end in `_seconds`.
    pub fn histogram(&mut self, name: &'static str, help: &str) -> Family<'_> {
        self.family(name, help, "histogram")
    }

    fn family(&mut self, name: &'static str, help: &str, kind: &str) -> Family<'_> {
        let (text, is_openmetrics) = (&mut self.text, self.is_openmetrics);
        let family = name
            .strip_suffix("_total")
            .filter(|_| is_openmetrics && kind == "counter");
        let family = family.unwrap_or(name);
        let _ = writeln!(text, "# HELP {family} {help}\n# TYPE {family} {kind}");
        Family {
            text,
            name,
            is_openmetrics,
        }
    }

    /// Finishes the exposition and returns its text.
    #[must_use]
    pub fn into_text(mut self) -> String {
        if self.is_openmetrics {
            self.text += "# EOF\n";
        }
        self.text
    }
}

/// A component that exports its own metrics.
pub trait Collector: std::fmt::Debug + Send + Sync {
    /// Appends the component's metrics.
    fn write(&self, exposition: &mut Exposition);
}

/// A metric family, to which samples are added.
#[derive(Debug)]
pub struct Family<'a> {
    text: &'a mut String,
    name: &'static str,
    is_openmetrics: bool,
}

impl Family<'_> {
    /// Adds a sample without labels.
    pub fn value(&mut self, value: impl Display) {
        self.write_sample("", &[], value);
    }

    /// Adds a labelled sample. Label values must be names known to the code, never an account, a person or a
    /// tenant.
    pub fn labelled(&mut self, labels: &[(&str, &str)], value: impl Display) {
        self.write_sample("", labels, value);
    }

    fn write_sample(&mut self, suffix: &str, labels: &[(&str, &str)], value: impl Display) {
        let _ = write!(self.text, "{}{suffix}", self.name);
        for (index, (label, label_value)) in labels.iter().enumerate() {
            debug_assert!(
                !label_value.contains(['"', '\\', '\n']),
                "{label_value} needs escapes"
            );
            let separator = if index == 0 { '{' } else { ',' };
            let _ = write!(self.text, "{separator}{label}=\"{label_value}\"");
        }
        let closing_brace = if labels.is_empty() { "" } else { "}" };
        let _ = writeln!(self.text, "{closing_brace} {value}");
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_metric_has_its_help_its_type_and_its_values() {
        let mut exposition = Exposition::default();
        exposition.gauge("height", "Last block.").value(7);
        let mut counter = exposition.counter("answers_total", "Answers, by result.");
        counter.labelled(&[("result", "created"), ("by", "rest")], 2);
        counter.labelled(&[("result", "exists"), ("by", "grpc")], 1);
        let expected = "# HELP height Last block.\n# TYPE height gauge\nheight 7\n\
            # HELP answers_total Answers, by result.\n# TYPE answers_total counter\n\
            answers_total{result=\"created\",by=\"rest\"} 2\nanswers_total{result=\"exists\",by=\"grpc\"} 1\n";
        assert_eq!(exposition.into_text(), expected);
    }
}
