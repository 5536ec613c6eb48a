//! Parses each service's log format into a [`Record`]. A line in no known format becomes a plain message with
//! the timestamp and level of the previous line, which keeps a stack trace together.

use crate::{Fields, Level, Record, logfmt, postgres, timestamp};
use jiff::Timestamp;
use serde_json::Value;
use std::borrow::Cow;

/// The fields parsed from a line itself.
#[derive(Debug, Default, PartialEq)]
pub(crate) struct ParsedLine {
    pub timestamp: Option<Timestamp>,
    pub level: Option<Level>,
    pub message: String,
    pub extra: Fields,
}

/// Parses the lines of one service on one host, in order.
#[derive(Clone, Debug)]
pub struct LineParser {
    service: String,
    host: String,
    previous: Option<(Timestamp, Level)>,
}

impl LineParser {
    pub fn new(service: &str, host: &str) -> Self {
        Self {
            service: service.to_owned(),
            host: host.to_owned(),
            previous: None,
        }
    }

    /// Parses a line. `fallback` is used as the timestamp if neither this line nor an earlier one has one.
    pub fn parse(&mut self, line: &str, fallback: Timestamp) -> Record {
        let parsed = parse_line(&self.service, line);
        let (previous_timestamp, previous_level) = self.previous.unwrap_or((fallback, Level::Info));
        // A line with its own timestamp starts a new entry, so it does not inherit the previous level.
        let level = match parsed.timestamp {
            Some(_) => parsed.level.unwrap_or(Level::Info),
            None => parsed.level.unwrap_or(previous_level),
        };
        self.build_record(parsed.timestamp.unwrap_or(previous_timestamp), level, parsed)
    }

    /// Parses a line whose timestamp is already known.
    pub(crate) fn parse_with_timestamp(&mut self, line: &str, timestamp: Timestamp, level: Level) -> Record {
        let parsed = parse_line(&self.service, line);
        let level = parsed.level.unwrap_or(level);
        self.build_record(timestamp, level, parsed)
    }

    fn build_record(&mut self, timestamp: Timestamp, level: Level, parsed: ParsedLine) -> Record {
        self.previous = Some((timestamp, level));
        Record {
            timestamp,
            level,
            service: self.service.clone(),
            host: self.host.clone(),
            message: parsed.message,
            extra: parsed.extra,
        }
    }
}

/// The line's own timestamp, if it has one.
pub(crate) fn timestamp_of(service: &str, line: &str) -> Option<Timestamp> {
    parse_line(service, line).timestamp
}

/// The ECS name for a field in Shanraq's own log lines.
pub fn ecs_field_name(field: &str) -> Cow<'_, str> {
    match field {
        "code" => "error.code".into(),
        "error" => "error.message".into(),
        "trace" => "trace.id".into(),
        _ => format!("shanraq.{field}").into(),
    }
}

fn parse_line(service: &str, line: &str) -> ParsedLine {
    let line = line.trim_end();
    let json_fields = || match line.starts_with('{') {
        true => serde_json::from_str::<Fields>(line).ok(),
        false => None,
    };
    let parsed = match service {
        "etcd" | "global-etcd" => json_fields().map(parse_etcd),
        "postgres" => json_fields().map(postgres::parse_line),
        "haproxy" => parse_haproxy(line),
        "patroni" => parse_patroni(line),
        "pgbouncer" => parse_pgbouncer(line),
        "keepalived" => parse_keepalived(line),
        "prometheus" | "prometheus-history" | "alertmanager" | "node-exporter" | "postgres-exporter" => {
            logfmt::parse_line(line)
        }
        _ => json_fields()
            .and_then(parse_shanraq_json)
            .or_else(|| parse_shanraq_text(line)),
    };
    parsed.unwrap_or_else(|| ParsedLine {
        message: line.to_owned(),
        ..ParsedLine::default()
    })
}

/// Removes a field from the map and returns it as a string.
pub(crate) fn take_string(map: &mut Fields, name: &str) -> Option<String> {
    match map.remove(name)? {
        Value::String(text) => Some(text),
        Value::Null => None,
        other => Some(other.to_string()),
    }
}

/// Parses a JSON line from one of our own services, in either ECS or the `log.json` format.
fn parse_shanraq_json(mut map: Fields) -> Option<ParsedLine> {
    if map.contains_key("@timestamp") {
        let record = Record::from_map(map)?;
        return Some(ParsedLine {
            timestamp: Some(record.timestamp),
            level: Some(record.level),
            message: record.message,
            extra: record.extra,
        });
    }
    let timestamp = timestamp::parse(&take_string(&mut map, "timestamp")?);
    let level = take_string(&mut map, "level").and_then(|word| Level::from_name(&word));
    let Some(Value::Object(fields)) = map.remove("fields") else {
        return None;
    };
    let mut fields: Fields = fields.into_iter().collect();
    let message = take_string(&mut fields, "message").unwrap_or_default();
    let mut extra = Fields::new();
    if let Some(target) = take_string(&mut map, "target") {
        extra.insert("log.logger".to_owned(), target.into());
    }
    for (name, value) in fields.into_iter().chain(map) {
        extra.insert(ecs_field_name(&name).into_owned(), value);
    }
    Some(ParsedLine {
        timestamp,
        level,
        message,
        extra,
    })
}

/// `2026-12-22T07:54:11.773634Z  INFO node: message`.
fn parse_shanraq_text(line: &str) -> Option<ParsedLine> {
    let (timestamp, rest) = line.split_once(' ')?;
    let timestamp = timestamp::parse(timestamp)?;
    let (level, message) = rest.trim_start().split_once(' ')?;
    Some(ParsedLine {
        timestamp: Some(timestamp),
        level: Some(Level::from_name(level)?),
        message: message.to_owned(),
        extra: Fields::new(),
    })
}

/// `{"level":"warn","ts":"…","caller":"etcdserver/util.go:163","msg":"…", …}`.
fn parse_etcd(mut map: Fields) -> ParsedLine {
    let timestamp = take_string(&mut map, "ts").and_then(|text| timestamp::parse(&text));
    let level = take_string(&mut map, "level").and_then(|word| Level::from_name(&word));
    let message = take_string(&mut map, "msg").unwrap_or_default();
    let mut extra = Fields::new();
    for (name, value) in map {
        let name = match name.as_str() {
            "caller" => "log.origin.file.name".to_owned(),
            "error" => "error.message".to_owned(),
            _ => format!("etcd.{name}"),
        };
        // etcd logs the same field sometimes as a number and sometimes as a string, but a log store needs one
        // type.
        let value = match value {
            Value::String(_) => value,
            other => other.to_string().into(),
        };
        extra.insert(name, value);
    }
    ParsedLine {
        timestamp,
        level,
        message,
        extra,
    }
}

/// `<5>2026-12-22T07:54:11.773634+00:00 message`. For a request, the message is a JSON object that is already
/// in ECS.
fn parse_haproxy(line: &str) -> Option<ParsedLine> {
    let (priority, rest) = match line.strip_prefix('<').and_then(|rest| rest.split_once('>')) {
        Some((priority, rest)) => (priority.parse().ok(), rest),
        None => (None, line),
    };
    let (timestamp, message) = rest.split_once(' ')?;
    let Some(timestamp) = timestamp::parse(timestamp) else {
        // HAProxy's standard error has the form `[ALERT]    (123) : message`.
        let (word, rest) = line.strip_prefix('[')?.split_once(']')?;
        let (pid, message) = rest.trim_start().strip_prefix('(')?.split_once(") : ")?;
        let level = match is_logged_twice(message) {
            true => Some(Level::Debug),
            false => Level::from_name(word),
        };
        return Some(ParsedLine {
            level,
            message: message.to_owned(),
            extra: Fields::from_iter([("process.pid".to_owned(), pid.parse::<u64>().ok()?.into())]),
            ..ParsedLine::default()
        });
    };
    let mut extra: Fields = match message.starts_with('{') {
        true => serde_json::from_str(message).unwrap_or_default(),
        false => Fields::new(),
    };
    extra.retain(|_, value| !matches!(value.as_str(), Some("" | "-")));
    let message = take_string(&mut extra, "message").unwrap_or_else(|| message.to_owned());
    Some(ParsedLine {
        timestamp: Some(timestamp),
        level: priority.map(Level::from_syslog),
        message,
        extra,
    })
}

/// Whether this is a server state change, which HAProxy also writes to its log with a timestamp.
fn is_logged_twice(message: &str) -> bool {
    message.starts_with("Server ")
        || message.starts_with("Backup Server ")
        || message.ends_with("has no server available!")
}

/// `2026-12-22 07:54:11,773 INFO: message`.
fn parse_patroni(line: &str) -> Option<ParsedLine> {
    let timestamp = timestamp::parse(line.get(..23)?)?;
    let (level, message) = line.get(24..)?.split_once(": ")?;
    // Every member logs this on every loop while all is well.
    let level = match message.starts_with("no action. ") {
        true => Level::Debug,
        false => Level::from_name(level)?,
    };
    Some(ParsedLine {
        timestamp: Some(timestamp),
        level: Some(level),
        message: message.to_owned(),
        extra: Fields::new(),
    })
}

/// `2026-12-22 07:54:11.773 UTC [123] LOG message`.
fn parse_pgbouncer(line: &str) -> Option<ParsedLine> {
    let timestamp = timestamp::parse(line.get(..23)?)?;
    let (pid, rest) = line.get(24..)?.split_once('[')?.1.split_once("] ")?;
    let (level, message) = rest.split_once(' ')?;
    Some(ParsedLine {
        timestamp: Some(timestamp),
        level: Some(Level::from_name(level)?),
        message: message.to_owned(),
        extra: Fields::from_iter([("process.pid".to_owned(), pid.parse::<u64>().ok()?.into())]),
    })
}

/// `Tue Dec 22 07:54:11 2026: message`.
fn parse_keepalived(line: &str) -> Option<ParsedLine> {
    let timestamp = timestamp::parse_asctime(line.get(..24)?)?;
    Some(ParsedLine {
        timestamp: Some(timestamp),
        level: None,
        message: line.get(24..)?.strip_prefix(": ")?.to_owned(),
        extra: Fields::new(),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    const TIMESTAMP: &str = "2026-12-22T07:54:11.773Z";

    fn parse(service: &str, line: &str) -> Record {
        LineParser::new(service, "h1").parse(line, Timestamp::UNIX_EPOCH)
    }

    #[test]
    fn every_services_lines_get_the_same_fields() {
        let lines = [
            (
                "node",
                r#"{"@timestamp":"2026-12-22T07:54:11.773Z","log.level":"warn","message":"m m"}"#,
            ),
            (
                "node",
                r#"{"timestamp":"2026-12-22T07:54:11.773Z","level":"WARN","fields":{"message":"m m"}}"#,
            ),
            ("maintenance", "2026-12-22T07:54:11.773Z  WARN m m"),
            (
                "etcd",
                r#"{"level":"warn","ts":"2026-12-22T07:54:11.773Z","msg":"m m"}"#,
            ),
            ("haproxy", "<4>2026-12-22T07:54:11.773000+00:00 m m"),
            (
                "haproxy",
                r#"<4>2026-12-22T07:54:11.773000+00:00 {"message":"m m","trace.id":"-"}"#,
            ),
            ("patroni", "2026-12-22 07:54:11,773 WARNING: m m"),
            (
                "postgres",
                r#"{"timestamp":"2026-12-22 07:54:11.773 UTC","error_severity":"WARNING","message":"m m"}"#,
            ),
        ];
        for (service, line) in lines {
            let mut record = parse(service, line);
            record.extra.clear();
            let expected = format!("{TIMESTAMP} h1 {service} WARN  m m");
            assert_eq!(record.to_text(), expected, "{line}");
        }
        let record = parse("pgbouncer", "2026-12-22 07:54:11.773 UTC [123] WARNING m m");
        assert_eq!(
            record.to_text(),
            format!("{TIMESTAMP} h1 pgbouncer WARN  m m process.pid=123")
        );
        let record = parse("keepalived", "Tue Dec 22 07:54:11 2026: m m");
        assert_eq!(
            record.to_text(),
            "2026-12-22T07:54:11.000Z h1 keepalived INFO  m m"
        );
    }

    #[test]
    fn fields_of_our_own_lines_get_their_ecs_names() {
        let line = r#"{"timestamp":"2026-12-22T07:54:11.773Z","level":"ERROR","target":"node","fields":{"message":"m","code":"NOD-0017","error":"e","height":7},"operation":"getAccount","trace":"0a"}"#;
        let record = parse("node", line);
        let expected_extra = r#"{"error.code":"NOD-0017","error.message":"e","log.logger":"node","shanraq.height":7,"shanraq.operation":"getAccount","trace.id":"0a"}"#;
        assert_eq!(serde_json::to_string(&record.extra).unwrap(), expected_extra);
        assert_eq!(record.trace_id(), Some("0a"));
    }

    #[test]
    fn messages_that_haproxy_logs_twice_count_once() {
        let level_of = |line: &str| parse("haproxy", line).level;
        assert_eq!(
            level_of("<1>2026-12-22T07:54:11.773+00:00 Server b/s is DOWN"),
            Level::Error
        );
        assert_eq!(level_of("[WARNING]  (7) : Server b/s is DOWN"), Level::Debug);
        assert_eq!(level_of("[ALERT]    (7) : config : error"), Level::Error);
    }

    #[test]
    fn patronis_idle_loop_is_debug_output() {
        let level = |message| parse("patroni", &format!("2026-12-22 07:54:11,773 INFO: {message}")).level;
        assert_eq!(
            level("no action. I am (h1), the leader with the lock"),
            Level::Debug
        );
        assert_eq!(
            level("promoted self to leader by acquiring session lock"),
            Level::Info
        );
    }

    #[test]
    fn the_parts_of_a_stack_trace_stay_with_its_beginning() {
        let mut parser = LineParser::new("patroni", "h1");
        let first = parser.parse("2026-12-22 07:54:11,773 ERROR: it broke", Timestamp::UNIX_EPOCH);
        let second = parser.parse("  File \"x.py\", line 1", Timestamp::UNIX_EPOCH);
        assert_eq!((second.timestamp, second.level), (first.timestamp, Level::Error));
        assert_eq!(parse("node", "{broken").timestamp, Timestamp::UNIX_EPOCH);
    }
}
