//! Merges the lines of several sources by timestamp.
//!
//! While a source is still reading its backlog, the merge waits for it, so the order is exact regardless of
//! size. Later lines are sorted only among those that arrive within one or two polling intervals.

use super::sources::{Source, SourceItem, oldest_index};
use anyhow::{Error, Result};
use logs::Record;
use std::sync::mpsc::TryRecvError;
use std::time::Duration;

const POLL_INTERVAL: Duration = Duration::from_millis(300);

/// An event for the consumer of the merge.
pub enum MergeEvent<'a> {
    Line(&'a Record),
    /// The backlog is complete, or no new line has arrived for now.
    Idle,
    Failed {
        host: &'a str,
        error: Error,
    },
}

/// Reads until every source has ended.
pub fn merge(sources: Vec<Source>, mut emit: impl FnMut(MergeEvent<'_>) -> Result<()>) -> Result<()> {
    let mut caught_up_sources = Vec::new();
    let mut sources: Vec<Option<Source>> = sources.into_iter().map(Some).collect();
    let mut heads: Vec<Option<Record>> = sources.iter().map(|_| None).collect();
    loop {
        for (head, slot) in heads.iter_mut().zip(&mut sources) {
            while head.is_none()
                && let Some(source) = slot
            {
                match source.items.recv() {
                    Ok(SourceItem::Line(record)) => *head = Some(record),
                    Ok(SourceItem::CaughtUp) => caught_up_sources.extend(slot.take()),
                    Ok(SourceItem::Failed(error)) => emit(MergeEvent::Failed {
                        host: &source.host,
                        error,
                    })?,
                    Err(_) => *slot = None,
                }
            }
        }
        let Some(oldest) = oldest_index(&heads) else { break };
        if let Some(record) = heads[oldest].take() {
            emit(MergeEvent::Line(&record))?;
        }
    }
    emit(MergeEvent::Idle)?;
    merge_new_lines(caught_up_sources, emit)
}

fn merge_new_lines(
    mut sources: Vec<Source>,
    mut emit: impl FnMut(MergeEvent<'_>) -> Result<()>,
) -> Result<()> {
    // The flag marks lines that have waited a full polling interval. They are emitted, along with all older
    // ones.
    let mut buffered: Vec<(bool, Record)> = Vec::new();
    while !(sources.is_empty() && buffered.is_empty()) {
        buffered.iter_mut().for_each(|(has_waited, _)| *has_waited = true);
        let mut failures = Vec::new();
        sources.retain(|source| {
            loop {
                match source.items.try_recv() {
                    Ok(SourceItem::Line(record)) => buffered.push((false, record)),
                    Ok(SourceItem::CaughtUp) => {}
                    Ok(SourceItem::Failed(error)) => failures.push((source.host.clone(), error)),
                    Err(TryRecvError::Empty) => return true,
                    Err(TryRecvError::Disconnected) => return false,
                }
            }
        });
        for (host, error) in failures {
            emit(MergeEvent::Failed { host: &host, error })?;
        }
        buffered.sort_by_key(|(_, record)| record.timestamp);
        let due_count = buffered
            .iter()
            .rposition(|(has_waited, _)| *has_waited)
            .map_or(0, |last| last + 1);
        for (_, record) in buffered.drain(..due_count) {
            emit(MergeEvent::Line(&record))?;
        }
        emit(MergeEvent::Idle)?;
        std::thread::sleep(POLL_INTERVAL);
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use logs::LineParser;
    use std::sync::mpsc::sync_channel;

    fn line_at(host: &str, second: u32) -> SourceItem {
        let line = format!("2026-12-22T07:54:{second:02}Z INFO {second}");
        SourceItem::Line(LineParser::new("node", host).parse(&line, jiff::Timestamp::UNIX_EPOCH))
    }

    #[test]
    fn lines_are_merged_by_time_and_a_failed_host_blocks_no_other() {
        let sources =
            [("h1", vec![1, 4, 5]), ("h2", vec![2, 3, 6]), ("h3", vec![])].map(|(host, seconds)| {
                let (sender, items) = sync_channel(9);
                for second in seconds {
                    sender.send(line_at(host, second)).unwrap();
                }
                if host == "h3" {
                    sender
                        .send(SourceItem::Failed(anyhow::anyhow!("no way there")))
                        .unwrap();
                } else {
                    sender.send(SourceItem::CaughtUp).unwrap();
                    // New lines may arrive out of order; both are queued before the next poll.
                    sender
                        .send(line_at(host, if host == "h1" { 9 } else { 8 }))
                        .unwrap();
                }
                Source {
                    host: host.to_owned(),
                    items,
                }
            });
        let mut output = Vec::new();
        merge(sources.into(), |item| {
            match item {
                MergeEvent::Line(record) => output.push(record.message.clone()),
                MergeEvent::Failed { host, error } => output.push(format!("{host}: {error}")),
                MergeEvent::Idle => {}
            }
            Ok(())
        })
        .unwrap();
        assert_eq!(output.remove(0), "h3: no way there");
        assert_eq!(output, ["1", "2", "3", "4", "5", "6", "8", "9"]);
    }
}
