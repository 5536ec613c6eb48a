//! Parses the logfmt lines of Prometheus and its tools: `ts=2026-12-22T07:54:11.773Z caller=main.go:7
//! level=info msg="it runs" port=9090`.

use crate::formats::ParsedLine;
use crate::{Fields, Level, timestamp};

/// Returns `None` if the line has no timestamp or no message.
pub(crate) fn parse_line(line: &str) -> Option<ParsedLine> {
    let (mut timestamp, mut level, mut message) = (None, None, None);
    let mut extra = Fields::new();
    let mut rest = line;
    while let Some((name, after)) = rest.trim_start().split_once('=') {
        let value;
        (value, rest) = split_value(after)?;
        match name {
            "ts" | "time" => timestamp = timestamp::parse(&value),
            "level" => level = Level::from_name(&value),
            "msg" => message = Some(value),
            "err" | "error" => drop(extra.insert("error.message".to_owned(), value.into())),
            "caller" | "source" => drop(extra.insert("log.origin.file.name".to_owned(), value.into())),
            _ if name.contains(char::is_whitespace) => return None,
            _ => drop(extra.insert(format!("prometheus.{name}"), value.into())),
        }
    }
    Some(ParsedLine {
        timestamp: Some(timestamp?),
        level,
        message: message?,
        extra,
    })
}

/// Splits off one value, either quoted or ending at the next space, and returns it with the remaining text.
fn split_value(text: &str) -> Option<(String, &str)> {
    let Some(quoted) = text.strip_prefix('"') else {
        let (value, rest) = text.split_once(' ').unwrap_or((text, ""));
        return Some((value.to_owned(), rest));
    };
    let mut is_escaped = false;
    let end = quoted.find(|c| {
        let is_closing_quote = c == '"' && !is_escaped;
        is_escaped = c == '\\' && !is_escaped;
        is_closing_quote
    })?;
    // Go's quoting matches JSON's except for rare characters.
    let value = serde_json::from_str(&text[..end + 2]).unwrap_or_else(|_| quoted[..end].to_owned());
    Some((value, &quoted[end + 1..]))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn quoted_values_and_bare_ones_become_fields() {
        let line = r#"ts=2026-12-22T07:54:11.773Z caller=main.go:7 level=warn msg="it said \"no\"" err="a=b c" port=9090"#;
        let parsed = parse_line(line).unwrap();
        assert_eq!(parsed.level, Some(Level::Warn));
        assert_eq!(parsed.message, r#"it said "no""#);
        let extra =
            r#"{"error.message":"a=b c","log.origin.file.name":"main.go:7","prometheus.port":"9090"}"#;
        assert_eq!(serde_json::to_string(&parsed.extra).unwrap(), extra);
    }

    #[test]
    fn lines_that_are_not_logfmt_are_not_parsed() {
        for line in [
            "",
            "panic: x=1",
            "ts=now msg=a",
            "ts=2026-12-22T07:54:11Z msg=\"open",
            "level=info",
        ] {
            assert_eq!(parse_line(line), None, "{line}");
        }
    }
}
