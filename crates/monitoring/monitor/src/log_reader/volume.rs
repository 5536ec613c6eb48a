//! Counts log lines by host and level over time.

use super::lines::{LogQuery, LogReaders, ValidLogQuery};
use super::nanoseconds;
use crate::log_view::{LocalLogs, MergeEvent, merge};
use anyhow::Result;
use api_types::diagnostics::{LogVolume, LogVolumeSeries};
use jiff::Timestamp;
use std::collections::BTreeMap;

/// The number of intervals that a period is divided into.
const INTERVALS: usize = 60;

/// For each level, the number of lines in each interval.
type Counts = BTreeMap<String, Vec<u32>>;

fn interval_s(since: Timestamp, until: Timestamp) -> f64 {
    until.duration_since(since).as_secs_f64() / INTERVALS as f64
}

/// Counts this host's lines.
pub fn count_local(local_logs: &LocalLogs, query: &ValidLogQuery) -> Result<Counts> {
    let (since, mut counts) = (query.filter.since, Counts::new());
    let interval_s = interval_s(since, query.filter.until.unwrap_or(since));
    merge(local_logs.sources(&query.filter), |event| {
        if let MergeEvent::Line(record) = event {
            let index = (record.timestamp.duration_since(since).as_secs_f64() / interval_s) as usize;
            let level = counts.entry(record.level.as_str().to_owned());
            level.or_insert_with(|| vec![0; INTERVALS])[index.min(INTERVALS - 1)] += 1;
        }
        Ok(())
    })?;
    Ok(counts)
}

/// Counts the lines of all hosts.
pub fn collect(readers: &LogReaders, query: &LogQuery) -> Result<LogVolume> {
    let mut volume = LogVolume {
        since: nanoseconds(query.since),
        interval_seconds: interval_s(query.since, query.until),
        series: Vec::new(),
        unreadable_hosts: BTreeMap::new(),
    };
    let query = query.clone().check().map_err(anyhow::Error::msg)?;
    for (host, body) in readers.ask_hosts("/volume", &query, &[]) {
        match body.and_then(|body| Ok(serde_json::from_slice::<Counts>(&body)?)) {
            Ok(counts) => volume
                .series
                .extend(counts.into_iter().map(|(level, counts)| LogVolumeSeries {
                    host: host.clone(),
                    level,
                    counts,
                })),
            Err(error) => _ = volume.unreadable_hosts.insert(host.clone(), format!("{error:#}")),
        }
    }
    Ok(volume)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lines_are_counted_by_level_and_interval() {
        let directory = tempfile::tempdir().unwrap();
        let line = |(minute, level)| {
            format!(r#"{{"@timestamp":"2026-12-22T07:{minute}:30Z","log.level":"{level}","message":"x"}}"#)
        };
        let lines = [("00", "info"), ("00", "info"), ("59", "warn")].map(line);
        std::fs::write(directory.path().join("node.log"), lines.join("\n") + "\n").unwrap();
        let logs = LocalLogs {
            host: "h1".to_owned(),
            directory: directory.path().to_owned(),
            reads_journal: false,
        };
        let query = LogQuery {
            since: "2026-12-22T07:00:00Z".parse().unwrap(),
            until: "2026-12-22T08:00:00Z".parse().unwrap(),
            level: "info".to_owned(),
            ..LogQuery::default()
        };
        let counts = count_local(&logs, &query.check().unwrap()).unwrap();
        assert_eq!((counts["info"][0], counts["warn"][59], counts.len()), (2, 1, 2));
    }
}
