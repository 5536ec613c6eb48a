//! The autoscaling service: it measures the nodes, asks the planner in the crate `autoscale`, and applies the
//! result. On hosts it runs a hook. On Kubernetes it exports the desired count, which KEDA applies.
//!
//! It reads the nodes directly, so it needs no Prometheus. While it is down, nothing changes the readers.

mod journal;
mod nodes;
mod readers;
mod views;

use crate::endpoint::Endpoint;
use crate::failure_log::FailureLog;
use crate::incident_service::{Incidents, now};
use anyhow::{Context, Result};
use autoscale::{Decision, Flag, History, Mode, Observation, Policy};
use axum::Router;
use axum::extract::{Query, State};
use axum::http::{StatusCode, header};
use axum::response::{IntoResponse, Response};
use axum::routing::get;
use connect::Tls;
use connect::http::HttpRequest;
use incidents::Event;
use journal::{Entry, Journal};
use metrics::Exposition;
use nodes::Nodes;
use readers::{Hook, Readers};
use runtime::tasks::{BackgroundTask, NextRun, Shutdown, TaskRunner, lock};
use serde::Deserialize;
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};
use views::Snapshot;

/// The `[autoscale]` table that `shanraq cluster render` writes for the planner's host.
#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Config {
    interval_seconds: u32,
    hook: Option<PathBuf>,
    hook_timeout_seconds: u32,
    /// The key that may read the nodes' metrics.
    key_file: PathBuf,
    /// The URL of each node that may become the writer.
    writers: BTreeMap<String, String>,
    /// The name and the URL of each reader, in the order in which they are started.
    readers: Vec<(String, String)>,
    /// The URL of each node that may become the writer in the other full region.
    #[serde(default)]
    other_region: Vec<String>,
    policy: Policy,
}

/// Where this process gets the state of autoscaling from.
pub enum Scaling {
    Off,
    /// The planner runs on another monitor.
    Remote(Endpoint),
    /// The planner's latest state, once it has one.
    Local(Mutex<Option<Arc<Snapshot>>>),
}

struct Planner {
    shared: Arc<Scaling>,
    incidents: Option<Arc<Incidents>>,
    interval: Duration,
    policy: Policy,
    history: History,
    nodes: Nodes,
    readers: Readers,
    journal: Journal,
    failures: FailureLog,
}

#[derive(Deserialize)]
struct StatusParams {
    /// How many entries of the log to return.
    entries: usize,
}

impl Scaling {
    /// Restores the planner's history from `directory`, and starts it.
    pub fn start(
        directory: &Path,
        config: &Config,
        incidents: Option<Arc<Incidents>>,
        tls: &Tls,
        tasks: &mut TaskRunner,
    ) -> Result<Arc<Self>> {
        let policy = config.policy.clone();
        policy.validate().context("autoscale.policy")?;
        let journal = Journal::open(directory)?;
        let hook = config.hook.clone().filter(|_| policy.mode == Mode::Act);
        let hook = hook.map(|program| Hook {
            program,
            timeout: Duration::from_secs(config.hook_timeout_seconds.into()),
        });
        let names = config.readers.iter().map(|(name, _)| name.clone());
        let shared = Arc::new(Self::Local(Mutex::default()));
        tasks.spawn(Planner {
            shared: shared.clone(),
            incidents,
            interval: Duration::from_secs(config.interval_seconds.into()),
            history: History::new(&policy),
            nodes: Nodes::new(config, tls)?,
            readers: Readers::new(names, hook, &policy),
            policy,
            journal,
            failures: FailureLog::new("store the autoscaler's history"),
        })?;
        Ok(shared)
    }

    pub fn routes(self: Arc<Self>) -> Router {
        Router::new()
            .route("/api/autoscale", get(status))
            .with_state(self)
    }

    /// Exports nothing before the first decision, so that KEDA holds the readers until then.
    pub fn write_metrics(&self, exposition: &mut Exposition) {
        let Some(snapshot) = self.snapshot() else {
            return;
        };
        let decision = &snapshot.decision;
        exposition
            .gauge(
                "shanraq_autoscale_desired_readers",
                "The readers that the planner wants.",
            )
            .value(decision.desired_readers);
        exposition
            .gauge(
                "shanraq_autoscale_serving_readers",
                "The readers that serve reads.",
            )
            .value(decision.observation.readers_serving);
        exposition
            .gauge(
                "shanraq_autoscale_month_cost",
                "What readers have cost in this month.",
            )
            .value(decision.cost.spent_this_month);
        let mut flags = exposition.gauge(
            "shanraq_autoscale_flag",
            "Whether the planner reports a condition.",
        );
        for flag in Flag::ALL {
            flags.labelled(
                &[("flag", flag.as_str())],
                u8::from(decision.flags.contains(&flag)),
            );
        }
    }

    fn snapshot(&self) -> Option<Arc<Snapshot>> {
        match self {
            Self::Local(snapshot) => lock(snapshot).clone(),
            Self::Off | Self::Remote(_) => None,
        }
    }
}

async fn status(State(scaling): State<Arc<Scaling>>, Query(params): Query<StatusParams>) -> Response {
    let json = tokio::task::spawn_blocking(move || match &*scaling {
        Scaling::Off => Ok(serde_json::to_vec(&api_types::scaling::Autoscaling::default())?),
        Scaling::Remote(planner) => {
            let path = format!("/api/autoscale?entries={}", params.entries);
            planner
                .call(&path, HttpRequest::Get)
                .context("the planner does not answer")
        }
        Scaling::Local(_) => {
            let snapshot = scaling.snapshot().context("the planner has only just started")?;
            Ok(serde_json::to_vec(&snapshot.to_view(params.entries))?)
        }
    });
    match json.await.unwrap_or_else(|error| Err(error.into())) {
        Ok(json) => ([(header::CONTENT_TYPE, "application/json")], json).into_response(),
        Err(error) => (StatusCode::BAD_GATEWAY, format!("{error:#}")).into_response(),
    }
}

impl Planner {
    fn decide(&mut self, observation: &Observation) -> Decision {
        let is_in_rollout = self.incidents.as_ref().is_some_and(|it| it.is_in_rollout());
        if !(is_in_rollout && self.readers.has_hook()) {
            return self.history.step(observation, &self.policy);
        }
        let all = self.readers.count();
        let policy = Policy {
            min_readers: all,
            max_readers: all,
            ..self.policy.clone()
        };
        Decision {
            explanation: format!("Running all {all} readers because a rollout is in progress."),
            ..self.history.step(observation, &policy)
        }
    }

    fn record_in_timeline(&self, text: &str) {
        tracing::info!("{text}");
        if let Some(incidents) = self.incidents.as_ref().filter(|_| self.policy.mode == Mode::Act) {
            incidents.record(vec![Event::change(
                now(),
                text.to_owned(),
                Some(incidents::Response::Scaling),
            )]);
        }
    }
}

impl BackgroundTask for Planner {
    const NAME: &'static str = "autoscale";

    fn start(&mut self) {
        self.journal.restore(&mut self.history, &self.policy);
    }

    fn run_once(&mut self, _: &Shutdown) -> NextRun {
        let started = Instant::now();
        let measured = self.nodes.measure();
        let outcomes = self.readers.observe(&measured.readers, started);
        let (running, serving, starting) = self.readers.counts();
        let decision = self.decide(&Observation {
            now: now(),
            load: measured.load,
            latency_p99_ms: measured.latency_p99_ms,
            base_nodes: measured.base_nodes,
            readers_running: running,
            readers_serving: serving,
            readers_starting: starting,
        });
        self.readers.apply(decision.desired_readers, started);
        if decision.is_change() {
            self.record_in_timeline(&decision.explanation);
        }
        let outcomes = outcomes
            .into_iter()
            .map(|text| Entry::Outcome { at: now(), text });
        let saved = self.journal.record(outcomes.collect(), &decision, &self.policy);
        let is_failing = self.failures.note(saved).is_none();
        let snapshot = Snapshot {
            decision,
            policy: self.policy.clone(),
            has_hook: self.readers.has_hook(),
            readers: self.readers.states(),
            past: self.journal.last_day(),
            forecast: self.history.forecaster().curve(),
            log: self.journal.entries(),
        };
        if let Scaling::Local(shared) = &*self.shared {
            *lock(shared) = Some(Arc::new(snapshot));
        }
        NextRun::polling(self.interval.saturating_sub(started.elapsed()), is_failing)
    }
}
