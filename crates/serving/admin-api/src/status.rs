//! A node's health, status and metrics, and the changes of its writer and rules version.

use ::metrics::{Collector, Exposition};
use api::error::ApiError;
use api::operations::RequiredNode::{AnyNode, Writer};
use api::operations::{Operation, RequiredShard, RestBinding};
use api::rest::endpoint::{Endpoint, ResponseKind};
use api::rest::input::Input;
use api::rest::params;
use api::rest::reply::{RestResult, Untyped, rendered_response, with_content_type};
use api::service::call::Call;
use api::service::readiness::{ReadinessRole, active_problems, failed_health_checks, is_ready};
use api::service::state::ApiState;
use api::views;
use api_types::node_status::{Health, Report, ReportList};
use axum::body::Body;
use axum::http::header;
use gateway::Permission;
use gateway::action::SpecialCredential;
use node::WriterLocation;

type NodeStatus = views::StatusView<'static>;

#[rustfmt::skip]
pub(crate) fn endpoints() -> Vec<Endpoint> {
    vec![
        Operation::new(AnyNode, Permission::Nothing, "health", "Check that the process is responding.")
            .on_shard(RequiredShard::Any)
            .rest(RestBinding::new("GET", "/healthz"))
            .handler(health),
        Operation::new(AnyNode, Permission::Watch, "deepHealth", "Run the deep health checks: disk, clock, chain tip, keys and lag.")
            .on_shard(RequiredShard::Any)
            .rest(RestBinding::new("GET", "/healthz/deep").error_statuses(&[503]))
            .handler(deep_health),
        Operation::new(AnyNode, Permission::Nothing, "ready", "Check that this node accepts requests. With role=writer, check that it is the writer; with \
                role=reader, that it serves reads from its own state.")
            .on_shard(RequiredShard::Any)
            .rest(RestBinding::new("GET", "/readyz").parameters(&["Role"]).error_statuses(&[400, 404, 503]))
            .handler(ready),
        Operation::new(AnyNode, Permission::Watch, "status", "Get the node's status and the writer that it knows of.")
            .on_shard(RequiredShard::Any)
            .rest(RestBinding::new("GET", "/status"))
            .grpc("Status")
            .handler(status),
        Operation::new(Writer, Permission::Operate, "handover", "The writer finishes its pending requests and steps down. Its process then restarts.")
            .on_shard(RequiredShard::Any).changes_state()
            .rest(RestBinding::new("POST", "/cluster/handover")
                .parameters(&["To"]).error_statuses(&[400, 404, 503, 504]))
            .handler(handover),
        Operation::new(Writer, Permission::Operate, "activateRules", "Activate a newer rules version. Every service that reads the journal must support it.")
            .on_shard(RequiredShard::Any).changes_state()
            .rest(RestBinding::new("POST", "/cluster/activate")
                .parameters(&["RulesVersion"]).error_statuses(&[400, 503, 504]))
            .handler(activate_rules),
        Operation::new(AnyNode, Permission::Operate, "confirmClock", "Confirm this node's system clock, so that the ledger's time follows it at once.")
            .on_shard(RequiredShard::Any).changes_state()
            .rest(RestBinding::new("POST", "/cluster/confirm-clock").error_statuses(&[400, 503]))
            .handler(confirm_clock),
        // The writer generates the reports, so it has the newest.
        Operation::new(Writer, Permission::Watch, "reports", "List the reports on writer changes, newest first.")
            .on_shard(RequiredShard::Any)
            .rest(RestBinding::new("GET", "/cluster/reports").error_statuses(&[400, 404, 503]))
            .handler(list_reports),
        Operation::new(Writer, Permission::Watch, "latestReport", "Get the report on the latest writer change.")
            .on_shard(RequiredShard::Any)
            .rest(RestBinding::new("GET", "/cluster/reports/latest").error_statuses(&[400, 404, 503]))
            .handler(latest_report),
        Operation::new(AnyNode, Permission::Watch, "metrics", "Get metrics in the Prometheus text format.")
            .on_shard(RequiredShard::Any).open_to(SpecialCredential::Monitor)
            .rest(RestBinding::new("GET", "/metrics"))
            .untyped_handler(ResponseKind::Metrics, metrics),
    ]
}

/// Liveness check: the process is responding.
async fn health(_: ApiState, _: Call, _: Input) -> RestResult<Health> {
    healthy()
}

fn healthy() -> RestResult<Health> {
    Ok(with_content_type(
        Body::from(r#"{"status":"ok"}"#),
        "application/json",
    ))
}

/// Deep health check. The error lists the failed checks.
async fn deep_health(state: ApiState, _: Call, _: Input) -> RestResult<Health> {
    let failures = failed_health_checks(&state).await;
    match failures.is_empty() {
        true => healthy(),
        false => Err(ApiError::Unhealthy(failures.join("; "))),
    }
}

/// Readiness check: whether this node can serve or forward requests. `role=writer` checks that it is the
/// writer, and `role=reader` that it can serve reads from its own state, which needs no writer.
async fn ready(state: ApiState, _: Call, input: Input) -> RestResult<views::Readiness> {
    let [role] = params::parse_query(input.uri.query(), &["role"])?;
    let role = match role.as_deref() {
        None => ReadinessRole::Any,
        Some("writer") => ReadinessRole::Writer,
        Some("reader") => ReadinessRole::Reader,
        Some(_) => {
            let reason = "must be writer or reader, or omitted";
            return Err(ApiError::invalid_parameter("role", reason));
        }
    };
    // For this status, HAProxy stops sending connections without cutting the open ones.
    if matches!(role, ReadinessRole::Reader)
        && state
            .config
            .is_draining
            .load(std::sync::atomic::Ordering::Relaxed)
    {
        return Err(ApiError::NotFound("reader that accepts new connections"));
    }
    if !is_ready(&state, role) {
        let status = state.gateway.status();
        return Err(
            match status.writable || status.is_follower && !state.gateway.has_stopped_writing() {
                true => ApiError::Unavailable {
                    retry_after: std::time::Duration::from_secs(1),
                },
                false => ApiError::NotReady(status.unwritable_reason),
            },
        );
    }
    rendered_response(&views::Readiness::from(&state.gateway.status()))
}

async fn status(state: ApiState, _: Call, _: Input) -> RestResult<NodeStatus> {
    status_response(&state)
}

fn status_response(state: &ApiState) -> RestResult<NodeStatus> {
    let members = state.cluster.as_ref().map(|cluster| &cluster.members);
    let standalone_writer = match state.config.is_read_only {
        true => WriterLocation::NoWriter,
        false => WriterLocation::Local,
    };
    let writer = members.map_or(standalone_writer, |members| members.writer());
    let name = members.map(|members| members.name());
    rendered_response(&views::StatusView::new(
        &state.status(),
        name,
        &writer,
        state.config.settings.get(),
        active_problems(state),
    ))
}

/// Responds once the writer has stepped down. Its process then exits.
async fn handover(state: ApiState, _: Call, input: Input) -> RestResult<NodeStatus> {
    let [successor] = params::parse_query(input.uri.query(), &["to"])?;
    let Some(cluster) = &state.cluster else {
        return Err(ApiError::NoSuchPath);
    };
    let handover = cluster
        .members
        .handover(successor.map(std::borrow::Cow::into_owned));
    handover
        .await
        .map_err(|reason| ApiError::invalid_parameter("to", reason))?;
    rendered_response(&views::StatusView::new(
        &state.gateway.status(),
        Some(cluster.members.name()),
        &cluster.members.writer(),
        state.config.settings.get(),
        active_problems(&state),
    ))
}

async fn confirm_clock(state: ApiState, _: Call, input: Input) -> RestResult<NodeStatus> {
    params::parse_query(input.uri.query(), &[])?;
    match state.gateway.clock().confirm() {
        true => status_response(&state),
        false => Err(ApiError::Unhealthy(
            "Its clock is ahead of the other members', and was not confirmed".to_owned(),
        )),
    }
}

/// The reports on writer changes, newest first.
async fn list_reports(state: ApiState, _: Call, input: Input) -> RestResult<ReportList> {
    params::parse_query(input.uri.query(), &[])?;
    let Some(cluster) = &state.cluster else {
        return Err(ApiError::NoSuchPath);
    };
    let reports = cluster.members.failover_reports().join(",");
    Ok(with_content_type(
        Body::from(format!("{{\"reports\":[{reports}]}}")),
        "application/json",
    ))
}

/// The report on the latest writer change. There is none before the first change.
async fn latest_report(state: ApiState, _: Call, input: Input) -> RestResult<Report> {
    params::parse_query(input.uri.query(), &[])?;
    let cluster = state.cluster.as_ref().ok_or(ApiError::NoSuchPath)?;
    let latest = cluster.members.failover_reports().into_iter().next();
    let latest = latest.ok_or(ApiError::NoSuchPath)?;
    Ok(with_content_type(Body::from(latest), "application/json"))
}

/// Metrics in the format that the scraper's `Accept` header selects.
async fn metrics(state: ApiState, _: Call, input: Input) -> RestResult<Untyped> {
    let accept = input
        .headers
        .get(header::ACCEPT)
        .and_then(|accept| accept.to_str().ok());
    let mut exposition = Exposition::for_accept_header(accept.unwrap_or_default());
    state.gateway.write_node_metrics(&mut exposition);
    state.write_control_metrics(&mut exposition);
    state.local_shard.write_shard_key_metrics(&mut exposition);
    state.deliveries.write_metrics(&mut exposition);
    state.metrics.write(&mut exposition);
    api::service::memory::write_metrics(&mut exposition);
    state.config.tasks.write(&mut exposition);
    let codes: std::collections::BTreeSet<_> =
        active_problems(&state).iter().map(|it| it.kind.code).collect();
    let mut problems = exposition.gauge("shanraq_problem", "1 for the code of each active problem.");
    codes
        .into_iter()
        .for_each(|code| problems.labelled(&[("code", code)], 1));
    if let Some(cluster) = &state.cluster {
        cluster
            .read_balancer
            .write_metrics(&mut exposition, &cluster.members.peer_read_rates());
        crate::failover_metrics::write(&mut exposition, &cluster.members.failover_reports());
        let version = state.config.settings.get().and_then(|status| status.version);
        let mut family = exposition.gauge(
            "shanraq_settings_version",
            "The version of the live settings in force.",
        );
        version.into_iter().for_each(|version| family.value(version));
    }
    state.gateway.write_abuse_metrics(&mut exposition);
    if let Some(tracer) = &state.observer.tracer {
        tracer.write(&mut exposition);
    }
    state
        .config
        .collectors
        .iter()
        .for_each(|it| it.write(&mut exposition));
    exposition.write_process_metrics(ledger::RULES_VERSION);
    let content_type = exposition.content_type();
    Ok(with_content_type(
        Body::from(exposition.into_text()),
        content_type,
    ))
}

/// Responds once the first block under the new rules is final.
async fn activate_rules(state: ApiState, call: Call, input: Input) -> RestResult<NodeStatus> {
    let [version] = params::parse_query(input.uri.query(), &["version"])?;
    let latest_version = ledger::RULES_VERSION;
    let version = match version.as_deref() {
        Some(text) => params::small_integer("version", text, latest_version)?,
        None => latest_version,
    };
    state
        .gateway
        .controls
        .activate_rules(call.auth_request(), version)
        .await?;
    status_response(&state)
}
