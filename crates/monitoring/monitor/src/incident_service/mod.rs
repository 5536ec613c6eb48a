//! The incident service of a monitoring host. It records what Prometheus observes and what people report,
//! exchanges those events with the other monitors, escalates, and writes the status page.
//!
//! It must not depend on the nodes, PostgreSQL or etcd, because any of them can be what failed. The crate
//! `incidents` makes the decisions.

mod notify;
mod peers;
mod routes;
mod signals;
mod status;
mod store;
mod views;
mod watch;

use crate::prometheus::PrometheusClient;
use anyhow::Result;
use axum::Router;
use connect::Tls;
use incidents::Event;
use jiff::Timestamp;
use metrics::Exposition;
use runtime::tasks::{TaskRunner, lock};
use serde::Deserialize;
use std::collections::{BTreeMap, HashMap};
use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};
use store::Store;
use topology::{IncidentTimes, MonitoringAccess, StatusPage};

pub use routes::Signed;

/// How often each of the service's tasks runs.
const INTERVAL: Duration = Duration::from_secs(5);
/// A monitor that has not read its Prometheus for this long no longer keeps its alerts firing.
const WATCHING_TIMEOUT: Duration = Duration::from_secs(120);

/// The `[incidents]` table that `shanraq cluster render` writes.
#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Config {
    /// The cluster's name, for the labels of notifications.
    cluster: String,
    /// The base URL or path of the runbooks.
    runbooks: String,
    alertmanagers: Vec<String>,
    /// The URL of each other monitor.
    peers: BTreeMap<String, String>,
    times: IncidentTimes,
    status_page: StatusPage,
}

/// The state that the tasks and the routes share.
pub struct Incidents {
    host: String,
    store: Store,
    /// Distinguishes this process from earlier ones, whose events may have been in another order.
    run: u64,
    /// When each monitor last read its Prometheus, as far as this one knows.
    last_watched: Mutex<HashMap<String, Instant>>,
    status_files: Mutex<BTreeMap<&'static str, String>>,
    is_status_page_failing: AtomicBool,
    /// Whether clients have certificates, which then decide who may write.
    has_tls: bool,
}

impl Incidents {
    /// Opens the records in `directory` and starts the tasks.
    pub fn start(
        (host, directory): (&str, &Path),
        config: &Config,
        prometheus: &PrometheusClient,
        access: Option<&MonitoringAccess>,
        tls: &Tls,
        tasks: &mut TaskRunner,
    ) -> Result<Arc<Self>> {
        let monitors = config.peers.keys().cloned().chain([host.to_owned()]);
        let incidents = Arc::new(Self {
            host: host.to_owned(),
            store: Store::open(directory.join("incidents.jsonl"))?,
            run: rand::random::<u64>() >> 12,
            last_watched: Mutex::new(monitors.map(|name| (name, Instant::now())).collect()),
            status_files: Mutex::default(),
            is_status_page_failing: AtomicBool::new(false),
            has_tls: matches!(tls, Tls::On(_)),
        });
        if incidents.store.records().begin().is_none() {
            incidents.record(vec![Event::records_begin(now())]);
        }
        for (name, url) in &config.peers {
            tasks.spawn(peers::Exchange::new(incidents.clone(), name, url, tls)?)?;
        }
        tasks.spawn(watch::Watch::new(incidents.clone(), prometheus, config.times))?;
        tasks.spawn(notify::Notify::new(incidents.clone(), config, access, tls)?)?;
        tasks.spawn(status::Status::new(
            incidents.clone(),
            prometheus,
            &config.status_page,
        ))?;
        Ok(incidents)
    }

    pub fn routes(self: Arc<Self>) -> Router {
        routes::router(self)
    }

    /// Stores what the system observed or did.
    pub fn record(&self, events: Vec<Event>) {
        self.store.record(events);
    }

    /// Whether a rollout has announced itself and has not finished.
    pub fn is_in_rollout(&self) -> bool {
        let (records, now) = (self.store.records(), now());
        records
            .maintenance()
            .iter()
            .any(|it| it.is_rollout && it.is_active(now))
    }

    pub fn write_metrics(&self, exposition: &mut Exposition) {
        let records = self.store.records();
        let mut open = exposition.gauge("shanraq_incidents_open", "Whether an incident is open.");
        for category in incidents::Category::ALL {
            let is_open = records.open_incidents().any(|it| it.category == category);
            open.labelled(&[("category", category.as_str())], u8::from(is_open));
        }
        let mut failing = exposition.gauge(
            "shanraq_incident_job_failing",
            "Whether a job of the incident service fails.",
        );
        for (job, is_failing) in [
            ("store", self.store.has_unsaved_events()),
            ("status_page", self.is_status_page_failing.load(Ordering::Relaxed)),
        ] {
            failing.labelled(&[("what", job)], u8::from(is_failing));
        }
    }

    fn note_watching(&self, monitor: &str, age: Duration) {
        let at = Instant::now().checked_sub(age);
        lock(&self.last_watched).extend(at.map(|at| (monitor.to_owned(), at)));
    }

    /// How long ago a monitor read its Prometheus. `None` if it is no longer in the topology.
    fn watched_ago(&self, monitor: &str) -> Option<Duration> {
        lock(&self.last_watched).get(monitor).map(Instant::elapsed)
    }
}

/// The current time, in whole milliseconds to keep the stored events short.
pub(crate) fn now() -> Timestamp {
    Timestamp::from_millisecond(Timestamp::now().as_millisecond()).expect("the clock is within the calendar")
}
