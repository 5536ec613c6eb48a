//! Logging to standard error: sets the format and level, and tags each line with its request. Logs must never
//! contain amounts or names.

use crate::log_config::{LogConfig, LogFormat};
use crate::log_ecs::EcsFormatter;
use crate::request_context::RequestLogContext;
use anyhow::{Result, anyhow};
use std::fmt;
use tracing::{Event, Level, Subscriber};
use tracing_subscriber::EnvFilter;
use tracing_subscriber::fmt::FmtContext;
use tracing_subscriber::fmt::format::{FormatEvent, FormatFields, Writer};
use tracing_subscriber::registry::LookupSpan;
use tracing_subscriber::reload::Error;

/// Replaces the active filter.
type ReloadFilter = Box<dyn Fn(EnvFilter) -> Result<(), Error> + Send>;

/// A handle for changing the log level at run time.
pub struct LogLevelHandle {
    reload: ReloadFilter,
}

impl LogLevelHandle {
    /// Sets the minimum severity.
    pub fn set(&self, level: &str) -> Result<()> {
        (self.reload)(env_filter(level)?)?;
        Ok(())
    }
}

/// At `debug`, per-frame messages from libraries would bury ours, so they appear only at `trace`.
fn env_filter(level: &str) -> Result<EnvFilter> {
    let library_overrides = match level {
        "debug" => ",h2=info,hyper=info,hyper_util=info,tonic=info,tower=info",
        _ => "",
    };
    Ok(EnvFilter::try_new(format!("{level}{library_overrides}"))?)
}

/// Starts logging. Call once per process. `service` is the process's service name in a cluster.
pub fn start(config: &LogConfig, service: &'static str) -> Result<LogLevelHandle> {
    let filter = env_filter(&config.level)?;
    let builder = tracing_subscriber::fmt()
        .with_env_filter(filter)
        .with_writer(|| crate::log_output::LogOutput);
    let (reload, init_result): (ReloadFilter, _) = match config.format()? {
        LogFormat::Ecs => {
            let builder = builder
                .event_format(EcsFormatter::new(service))
                .with_filter_reloading();
            let handle = builder.reload_handle();
            (Box::new(move |filter| handle.reload(filter)), builder.try_init())
        }
        LogFormat::Json => {
            let with_request = |inner| RequestContextFormatter { inner, is_json: true };
            let builder = builder
                .json()
                .map_event_format(with_request)
                .with_filter_reloading();
            let handle = builder.reload_handle();
            (Box::new(move |filter| handle.reload(filter)), builder.try_init())
        }
        LogFormat::Text => {
            let with_request = |inner| RequestContextFormatter {
                inner,
                is_json: false,
            };
            let builder = builder.map_event_format(with_request).with_filter_reloading();
            let handle = builder.reload_handle();
            (Box::new(move |filter| handle.reload(filter)), builder.try_init())
        }
    };
    init_result.map_err(|error| anyhow!("cannot start logging: {error}"))?;
    Ok(LogLevelHandle { reload })
}

/// Wraps another event formatter, adding the operation and trace id of the current request, if any.
struct RequestContextFormatter<Inner> {
    inner: Inner,
    is_json: bool,
}

impl<S, N, Inner> FormatEvent<S, N> for RequestContextFormatter<Inner>
where
    S: Subscriber + for<'a> LookupSpan<'a>,
    N: for<'a> FormatFields<'a> + 'static,
    Inner: FormatEvent<S, N>,
{
    fn format_event(
        &self,
        context: &FmtContext<'_, S, N>,
        mut writer: Writer<'_>,
        event: &Event<'_>,
    ) -> fmt::Result {
        count_line(*event.metadata().level());
        let Some(request) = RequestLogContext::current() else {
            return self.inner.format_event(context, writer, event);
        };
        let mut line = String::new();
        self.inner.format_event(context, Writer::new(&mut line), event)?;
        writer.write_str(&append_request(
            &line,
            self.is_json,
            request.operation,
            &request.trace,
        ))
    }
}

/// Counts a written line in the log metrics.
pub fn count_line(level: Level) {
    metrics::count_log_line(match level {
        Level::ERROR => metrics::LogLevel::Error,
        Level::WARN => metrics::LogLevel::Warn,
        Level::INFO => metrics::LogLevel::Info,
        Level::DEBUG => metrics::LogLevel::Debug,
        Level::TRACE => metrics::LogLevel::Trace,
    });
}

/// Appends the operation and trace id. Both are alphanumeric, so they need no escaping.
fn append_request(line: &str, is_json: bool, operation: &str, trace_id: &impl fmt::Display) -> String {
    let line = line.trim_end();
    match line.strip_suffix('}').filter(|_| is_json) {
        Some(fields) => format!("{fields},\"operation\":\"{operation}\",\"trace\":\"{trace_id}\"}}\n"),
        None => format!("{line} operation={operation} trace={trace_id}\n"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_line_names_its_request() {
        let text = append_request("ERROR node: it is damaged\n", false, "getAccount", &"0a");
        assert_eq!(text, "ERROR node: it is damaged operation=getAccount trace=0a\n");
        let json = append_request("{\"level\":\"ERROR\",\"fields\":{}}\n", true, "getAccount", &"0a");
        let parsed: serde_json::Value = serde_json::from_str(&json).unwrap();
        assert_eq!(
            (&parsed["operation"], &parsed["trace"]),
            (&"getAccount".into(), &"0a".into())
        );
    }

    #[test]
    fn the_log_level_can_be_raised_and_lowered_at_run_time() {
        let level_handle = start(&LogConfig::default(), "node").unwrap();
        let is_enabled = |level: Level| match level {
            Level::WARN => tracing::enabled!(Level::WARN),
            Level::INFO => tracing::enabled!(Level::INFO),
            _ => tracing::enabled!(Level::DEBUG),
        };
        assert!(
            is_enabled(Level::INFO) && !is_enabled(Level::DEBUG),
            "the initial level is info"
        );
        level_handle.set("debug").unwrap();
        assert!(is_enabled(Level::DEBUG));
        let logs_frames = || tracing::enabled!(target: "h2::codec", Level::DEBUG);
        assert!(!logs_frames(), "HTTP/2 frames are not logged at debug level");
        level_handle.set("trace").unwrap();
        assert!(logs_frames());
        level_handle.set("warn").unwrap();
        assert!(is_enabled(Level::WARN) && !is_enabled(Level::INFO));
    }
}
