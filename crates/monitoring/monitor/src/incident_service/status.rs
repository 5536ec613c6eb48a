//! Keeps the files of the public status page current, and runs the program that publishes them.

use super::{INTERVAL, Incidents, now};
use crate::failure_log::FailureLog;
use crate::prometheus::PrometheusClient;
use crate::{files, program, slo};
use anyhow::Result;
use incidents::status_page::{DAYS, Day, StatusPage};
use jiff::civil::Date;
use jiff::tz::TimeZone;
use jiff::{Timestamp, ToSpan as _};
use runtime::tasks::{BackgroundTask, NextRun, Shutdown, lock};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

/// The page is written at least this often, so that its readers can tell that it is current.
const REFRESH_INTERVAL: Duration = Duration::from_secs(60);
const PUBLISH_TIMEOUT: Duration = Duration::from_secs(50);
/// A failover is not an outage that the public needs to hear of.
const IS_UP: &str = "max(max_over_time(shanraq_probe_up[15s]))";

pub(super) struct Status {
    incidents: Arc<Incidents>,
    prometheus: PrometheusClient,
    config: topology::StatusPage,
    /// Each day's figures, and whether they were read after the day had ended.
    days: BTreeMap<Date, (Day, bool)>,
    /// When the page was last written, and what it showed apart from times and uptime.
    written: Option<(Instant, String)>,
    failures: FailureLog,
}

impl Status {
    pub(super) fn new(
        incidents: Arc<Incidents>,
        prometheus: &PrometheusClient,
        config: &topology::StatusPage,
    ) -> Self {
        Self {
            incidents,
            prometheus: prometheus.with_timeout(INTERVAL),
            config: config.clone(),
            days: BTreeMap::new(),
            written: None,
            failures: FailureLog::new("publish the status page"),
        }
    }

    /// Returns the days of the page, oldest first. If Prometheus fails, the previous figures stay.
    fn read_days(&mut self, now: Timestamp) -> Vec<Day> {
        let today = now.to_zoned_datetime(TimeZone::UTC).date();
        let dates = || today.series(-1.day()).take(DAYS as usize);
        for date in dates() {
            if self.days.get(&date).is_some_and(|(_, is_final)| *is_final) {
                continue;
            }
            let Ok((watched_s, down_s)) = slo::probe_day(&self.prometheus, date, now) else {
                break;
            };
            let day = Day {
                date,
                watched_s,
                down_s,
            };
            // A day without data is read again: the long-term Prometheus may have been down.
            self.days.insert(date, (day, date < today && watched_s > 0.0));
        }
        let unknown = |date| Day {
            date,
            watched_s: 0.0,
            down_s: 0.0,
        };
        let mut days: Vec<Day> = dates()
            .map(|date| self.days.get(&date).map_or(unknown(date), |it| it.0))
            .collect();
        days.reverse();
        days
    }

    fn publish(&self, page: &BTreeMap<&str, String>) -> Result<()> {
        let Some(directory) = &self.config.directory else {
            return Ok(());
        };
        for (name, text) in page {
            files::replace(&directory.join(name), text)?;
        }
        match &self.config.publish {
            Some(program) => program::run(program, &[directory.as_os_str()], PUBLISH_TIMEOUT),
            None => Ok(()),
        }
    }
}

impl BackgroundTask for Status {
    const NAME: &'static str = "status-page";

    fn run_once(&mut self, _: &Shutdown) -> NextRun {
        let (now, records, title) = (now(), self.incidents.store.records(), self.config.title.clone());
        let samples = self.prometheus.query_instant(IS_UP, now).unwrap_or_default();
        let mut page = StatusPage {
            title: &title,
            now,
            is_up: samples.first().map(|(_, is_up)| *is_up > 0.0),
            days: &[],
            records: &records,
        };
        let news = page.news();
        let is_current =
            |(at, written): &(Instant, String)| at.elapsed() < REFRESH_INTERVAL && *written == news;
        if !self.written.as_ref().is_some_and(is_current) {
            let days = self.read_days(now);
            page.days = &days;
            let files = page.files();
            *lock(&self.incidents.status_files) = files.clone();
            let result = self.publish(&files);
            let is_failing = self.failures.note(result).is_none();
            self.incidents
                .is_status_page_failing
                .store(is_failing, Ordering::Relaxed);
            self.written = Some((Instant::now(), news));
        }
        NextRun::polling(
            INTERVAL,
            self.incidents.is_status_page_failing.load(Ordering::Relaxed),
        )
    }
}
