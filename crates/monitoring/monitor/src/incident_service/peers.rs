//! Copies the other monitors' events. Each monitor pulls, so none needs the right to write to another.

use super::{INTERVAL, Incidents};
use crate::endpoint::Endpoint;
use crate::failure_log::FailureLog;
use anyhow::Result;
use connect::Tls;
use connect::http::HttpRequest;
use runtime::tasks::{BackgroundTask, NextRun, Shutdown};
use serde::{Deserialize, Serialize};
use std::sync::Arc;
use std::time::Duration;

const LINES_PER_BATCH: usize = 2_000;

/// How far a monitor has read a peer's events.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Cursor {
    run: u64,
    position: usize,
}

#[derive(Serialize, Deserialize)]
pub(super) struct Batch {
    lines: Vec<String>,
    next: Cursor,
    /// The time since the peer read its Prometheus.
    watched_ms_ago: u64,
}

impl Incidents {
    pub(super) fn batch_after(&self, cursor: Cursor) -> Batch {
        let position = if cursor.run == self.run {
            cursor.position
        } else {
            0
        };
        let (lines, position) = self.store.export(position, LINES_PER_BATCH);
        Batch {
            lines,
            next: Cursor {
                run: self.run,
                position,
            },
            watched_ms_ago: self.watched_ago(&self.host).unwrap_or_default().as_millis() as u64,
        }
    }
}

pub(super) struct Exchange {
    incidents: Arc<Incidents>,
    name: String,
    peer: Endpoint,
    cursor: Cursor,
    failures: FailureLog,
}

impl Exchange {
    pub(super) fn new(incidents: Arc<Incidents>, name: &str, url: &str, tls: &Tls) -> Result<Self> {
        Ok(Self {
            incidents,
            name: name.to_owned(),
            peer: Endpoint::new("incidents.peers", url, tls, 2 * INTERVAL)?,
            cursor: Cursor::default(),
            failures: FailureLog::new("copy another monitor's incident events"),
        })
    }

    /// Returns whether the peer had anything new.
    fn pull(&mut self) -> Result<bool> {
        let path = format!(
            "/api/events?run={}&position={}",
            self.cursor.run, self.cursor.position
        );
        let batch: Batch = serde_json::from_slice(&self.peer.call(&path, HttpRequest::Get)?)?;
        self.incidents.store.import(batch.lines);
        let age = Duration::from_millis(batch.watched_ms_ago);
        self.incidents.note_watching(&self.name, age);
        Ok(std::mem::replace(&mut self.cursor, batch.next) != batch.next)
    }
}

impl BackgroundTask for Exchange {
    const NAME: &'static str = "incident-peer";

    fn run_once(&mut self, _: &Shutdown) -> NextRun {
        let result = self.pull();
        match self.failures.note(result) {
            Some(true) => NextRun::After(Duration::ZERO),
            Some(false) => NextRun::After(INTERVAL),
            None => NextRun::Retry(INTERVAL),
        }
    }
}
