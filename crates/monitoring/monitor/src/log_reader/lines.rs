//! Log queries: reads this host's lines, and merges the lines of all hosts. Results are bounded, and an
//! unresponsive host never hides the others.

use super::alerts::is_request_report;
use crate::log_view::{LocalLogs, LogFilter, MergeEvent, merge};
use anyhow::{Result, anyhow, bail, ensure};
use connect::http::{HttpRequest, Options, send};
use connect::{Address, Tls};
use jiff::{SignedDuration, Timestamp};
use logs::{Level, Record, SERVICES};
use serde::Deserialize;
use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

/// The limit per host. Nobody reads more on one page.
const LINES_MAX: usize = 2_000;
/// A request to a node times out after 10 seconds by default, and must still get the other hosts' lines.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(7);
const RESPONSE_BYTES_MAX: u64 = 64 << 20;
/// How far before and after a request's timestamp its lines are searched for.
const TRACE_WINDOW: SignedDuration = SignedDuration::from_hours(1);

/// The URL query that selects log lines.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct LogQuery {
    pub since: Timestamp,
    pub until: Timestamp,
    /// The minimum severity.
    pub level: String,
    pub trace: Option<String>,
    /// Empty selects all hosts.
    #[serde(default)]
    pub host: String,
    /// Empty selects all services.
    #[serde(default)]
    pub service: String,
    /// Whether to select only the lines that report a slow or failed request.
    #[serde(default)]
    pub requests: bool,
    /// Whether a host with too many lines returns its newest, instead of its oldest.
    #[serde(default)]
    pub newest: bool,
}

/// A validated query.
pub struct ValidLogQuery {
    /// The parameters that pass it on to another host.
    parameters: String,
    pub filter: LogFilter,
    host: String,
    only_requests: bool,
    keeps_newest: bool,
}

impl LogQuery {
    /// Selects all lines of one request.
    pub fn for_trace(id: &str, at: Timestamp) -> Self {
        Self {
            since: at - TRACE_WINDOW,
            until: at + TRACE_WINDOW,
            level: Level::Trace.as_str().to_owned(),
            trace: Some(id.to_owned()),
            ..Self::default()
        }
    }

    /// Validates the query. Errors name the invalid field.
    pub fn check(self) -> Result<ValidLogQuery, String> {
        let level = self
            .level
            .parse()
            .map_err(|problem| format!("level: {problem}"))?;
        if let Some(trace) = &self.trace {
            logs::parse_trace_id(trace).map_err(|problem| format!("trace: {problem}"))?;
        }
        if self.until < self.since {
            return Err("until: is before since".to_owned());
        }
        require_one_of("service", &self.service, &SERVICES)?;
        let mut query = form_urlencoded::Serializer::new(String::new());
        query
            .append_pair("since", &self.since.to_string())
            .append_pair("until", &self.until.to_string())
            .append_pair("level", &self.level);
        if let Some(trace) = &self.trace {
            query.append_pair("trace", trace);
        }
        // Defaults are left out, because a host with an older release rejects these parameters.
        let services = Vec::from_iter(Some(self.service).filter(|name| !name.is_empty()));
        query.extend_pairs(services.iter().map(|name| ("service", name)));
        let flags = [("requests", self.requests), ("newest", self.newest)];
        query.extend_pairs(
            flags
                .iter()
                .filter(|(_, is_set)| *is_set)
                .map(|(name, _)| (name, "true")),
        );
        Ok(ValidLogQuery {
            parameters: query.finish(),
            host: self.host,
            only_requests: self.requests,
            keeps_newest: self.newest,
            filter: LogFilter {
                since: self.since,
                until: Some(self.until),
                level,
                trace_id: self.trace,
                services,
                follow: false,
            },
        })
    }
}

/// Accepts an empty filter, or one that can match something.
fn require_one_of(field: &str, filter: &str, names: &[&str]) -> Result<(), String> {
    match filter.is_empty() || names.contains(&filter) {
        true => Ok(()),
        false => Err(format!("{field}: must be one of {}", names.join(", "))),
    }
}

#[derive(Debug, thiserror::Error)]
#[error("the line limit was reached")]
struct LimitReached;

/// Returns this host's lines, one JSON object each.
pub fn read_local(local_logs: &LocalLogs, query: &ValidLogQuery) -> Result<String> {
    let mut lines = VecDeque::new();
    let result = merge(local_logs.sources(&query.filter), |event| {
        match event {
            MergeEvent::Line(record) if query.only_requests && !is_request_report(record) => {}
            MergeEvent::Line(record) => {
                if lines.len() == LINES_MAX {
                    ensure!(query.keeps_newest, LimitReached);
                    lines.pop_front();
                }
                lines.push_back(record.clone());
            }
            MergeEvent::Idle => {}
            // One unreadable source must not hide the others.
            MergeEvent::Failed { error, .. } => {
                let error = format!("{error:#}");
                tracing::warn!(error, "cannot read a log");
            }
        }
        Ok(())
    });
    match result {
        Err(error) if !error.is::<LimitReached>() => Err(error),
        _ => Ok(lines.iter().map(|record| record.to_json() + "\n").collect()),
    }
}

/// The log readers of all hosts.
pub struct LogReaders(Vec<(String, Address, Options)>);

/// The lines of all hosts, ordered by time.
#[derive(Default)]
pub struct CollectedLines {
    pub lines: Vec<Record>,
    /// Hosts whose lines were truncated at the limit.
    pub truncated_hosts: Vec<String>,
    /// Hosts that did not respond, with the error.
    pub failed_hosts: Vec<(String, String)>,
}

impl LogReaders {
    pub fn new(addresses: &BTreeMap<String, String>, tls: &Tls) -> Result<Self> {
        let entry = |(host, entry): (&String, &String)| {
            let options = Options {
                tls: tls.clone(),
                answer_bytes_max: RESPONSE_BYTES_MAX,
                ..Options::new(RESPONSE_TIMEOUT)
            };
            Ok((host.clone(), Address::parse("alerts.hosts", entry)?, options))
        };
        addresses.iter().map(entry).collect::<Result<_>>().map(Self)
    }

    /// Validates a query, including its host. Errors name the invalid field.
    pub fn check(&self, query: LogQuery) -> Result<ValidLogQuery, String> {
        let hosts: Vec<&str> = self.0.iter().map(|(host, ..)| host.as_str()).collect();
        require_one_of("host", &query.host, &hosts)?;
        query.check()
    }

    /// Passes a query to a route of the selected hosts in parallel, except those in `down_hosts`.
    pub fn ask_hosts(
        &self,
        route: &str,
        query: &ValidLogQuery,
        down_hosts: &[String],
    ) -> Vec<(&String, Result<Vec<u8>>)> {
        let path = &format!("{route}?{}", query.parameters);
        std::thread::scope(|scope| {
            let selected = self
                .0
                .iter()
                .filter(|(host, ..)| query.host.is_empty() || *host == query.host);
            let requests = selected.map(|(host, address, options)| {
                let response = scope.spawn(move || match down_hosts.contains(host) {
                    true => bail!("the host is down"),
                    false => fetch(address, options, path),
                });
                (host, response)
            });
            let requests: Vec<_> = requests.collect();
            let responses = requests.into_iter();
            responses
                .map(|(host, response)| (host, response.join().expect("the request thread does not panic")))
                .collect()
        })
    }

    pub fn collect_lines(&self, query: &ValidLogQuery, down_hosts: &[String]) -> CollectedLines {
        let mut collected = CollectedLines::default();
        for (host, response) in self.ask_hosts("/lines", query, down_hosts) {
            match response {
                Ok(body) => {
                    let text = String::from_utf8_lossy(&body);
                    let lines: Vec<Record> = text.lines().filter_map(Record::from_json).collect();
                    if lines.len() >= LINES_MAX {
                        collected.truncated_hosts.push(host.clone());
                    }
                    collected.lines.extend(lines);
                }
                Err(error) => collected.failed_hosts.push((host.clone(), format!("{error:#}"))),
            }
        }
        collected.lines.sort_by_key(|record| record.timestamp);
        collected
    }
}

fn fetch(address: &Address, options: &Options, path: &str) -> Result<Vec<u8>> {
    let response = send(address, path, HttpRequest::Get, options).map_err(|error| anyhow!("{error}"))?;
    if response.status != 200 {
        bail!("HTTP {}", response.status);
    }
    Ok(response.body)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn query() -> LogQuery {
        LogQuery {
            until: Timestamp::MAX,
            level: "info".to_owned(),
            ..LogQuery::default()
        }
    }

    #[test]
    fn a_host_that_never_answers_is_named_and_so_are_unknown_filters() {
        let frozen = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
        let addresses = BTreeMap::from([("h1".to_owned(), frozen.local_addr().unwrap().to_string())]);
        let readers = LogReaders::new(&addresses, &Tls::Off).unwrap();
        let collected = readers.collect_lines(&readers.check(query()).unwrap(), &[]);
        assert_eq!(collected.failed_hosts[0].0, "h1");

        let problem = |host: &str, service: &str| {
            let (host, service) = (host.to_owned(), service.to_owned());
            readers
                .check(LogQuery {
                    host,
                    service,
                    ..query()
                })
                .err()
                .unwrap()
        };
        assert_eq!(problem("H1", ""), "host: must be one of h1");
        assert!(problem("h1", "postgresql").starts_with("service: must be one of alertmanager, "));
    }

    #[test]
    fn a_long_log_yields_its_oldest_or_its_newest_lines() {
        let directory = tempfile::tempdir().unwrap();
        let line = |number| {
            format!(
                r#"{{"@timestamp":"2026-12-22T07:54:00Z","log.level":"info","message":"line {number}."}}"#
            )
        };
        let lines: Vec<String> = (0..=LINES_MAX).map(line).collect();
        std::fs::write(directory.path().join("node.log"), lines.join("\n") + "\n").unwrap();
        let logs = LocalLogs {
            host: "h1".to_owned(),
            directory: directory.path().to_owned(),
            reads_journal: false,
        };
        for newest in [false, true] {
            let text = read_local(&logs, &LogQuery { newest, ..query() }.check().unwrap()).unwrap();
            let ends = ["line 0.", &format!("line {LINES_MAX}.")].map(|message| text.contains(message));
            assert_eq!((text.lines().count(), ends), (LINES_MAX, [!newest, newest]));
        }
    }
}
