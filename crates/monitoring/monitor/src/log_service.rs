//! `shanraq monitor logs serve`: serves a host's logs to monitoring hosts. On a monitoring host, it also serves the
//! detail pages for alerts, keeps incidents, and may run the planner.

use crate::endpoint::Endpoint;
use crate::incident_service::Incidents;
use crate::log_reader::{Config, router};
use crate::prometheus::PrometheusClient;
use crate::scaling::Scaling;
use crate::updates::Updates;
use anyhow::{Context, Result};
use axum::Router;
use axum::http::header::CONTENT_TYPE;
use axum::routing::get;
use metrics::Collector as _;
use runtime::log_config::LogConfig;
use runtime::tasks::TaskRunner;
use runtime::tls_config::TlsConfig;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

/// A node waits longer than this for a monitor.
const PLANNER_TIMEOUT: Duration = Duration::from_secs(3);

/// Runs until a stop signal arrives.
pub fn run(config_file: &Path, reads_journal: bool) -> Result<()> {
    let invalid_context = || format!("{} is invalid", config_file.display());
    let text = toml_file::read_to_string(config_file)
        .with_context(|| format!("cannot read {}", config_file.display()))?;
    let mut config: Config = toml::from_str(&text).with_context(invalid_context)?;
    let tls_config = TlsConfig::read(config.tls.as_mut(), None, config_file).with_context(invalid_context)?;
    tls_config.require_tls_or_loopback("listen", config.listen, config.plain_network)?;
    let router = router(&config, &tls_config, reads_journal).with_context(invalid_context)?;
    let _log = runtime::log::start(&LogConfig::default(), "log-reader")?;
    let mut tasks = TaskRunner::default();
    let router = router.merge(start_services(&config, &tls_config, &mut tasks)?);
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()?;
    runtime.block_on(async {
        tls_config.start_reloading()?;
        let listener = tokio::net::TcpListener::bind(config.listen).await;
        let listener = listener.with_context(|| format!("listen: cannot listen on {}", config.listen))?;
        tokio::select! {
            served = http_server::serve_router(listener, router, tls_config.cluster_listener()) => served.context("listen"),
            () = runtime::signals::stop_signal()? => Ok(()),
        }
    })
}

/// Starts the incident service and the planner, if this host has them. Returns their routes and that of the
/// metrics.
fn start_services(config: &Config, tls_config: &TlsConfig, tasks: &mut TaskRunner) -> Result<Router> {
    let tls = tls_config.outbound_tls();
    let directory = || config.directory.as_deref().context("directory: is required");
    let mut incidents = None;
    if let Some((settings, alerts)) = config.incidents.as_ref().zip(config.alerts.as_ref()) {
        let access = config.monitoring_access.as_ref();
        let prometheus =
            PrometheusClient::new("alerts.prometheus", &alerts.prometheus, &tls)?.with_access(access);
        incidents = Some(Incidents::start(
            (&config.host, directory()?),
            settings,
            &prometheus,
            access,
            &tls,
            tasks,
        )?);
    }
    let scaling = match (&config.autoscale, &config.planner) {
        (Some(settings), _) => Scaling::start(directory()?, settings, incidents.clone(), &tls, tasks)?,
        (None, Some(url)) => Arc::new(Scaling::Remote(Endpoint::new(
            "planner",
            url,
            &tls,
            PLANNER_TIMEOUT,
        )?)),
        (None, None) => Arc::new(Scaling::Off),
    };
    let updates = config
        .updates
        .clone()
        .map(|feed| Updates::start(feed, tasks))
        .transpose()?;
    let routes = scaling
        .clone()
        .routes()
        .merge(incidents.clone().map(Incidents::routes).unwrap_or_default());
    let task_statuses = tasks.statuses();
    let metrics = move || async move {
        let mut exposition = metrics::Exposition::default();
        incidents.iter().for_each(|it| it.write_metrics(&mut exposition));
        updates.iter().for_each(|it| it.write_metrics(&mut exposition));
        scaling.write_metrics(&mut exposition);
        task_statuses.write(&mut exposition);
        exposition.write_process_metrics(ledger::RULES_VERSION);
        ([(CONTENT_TYPE, metrics::CONTENT_TYPE)], exposition.into_text())
    };
    Ok(routes.route("/metrics", get(metrics)))
}
