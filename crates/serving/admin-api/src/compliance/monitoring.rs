//! Handlers for the rules of transaction monitoring.

use crate::shared::{invalid_field, parse_period, within};
use aml::{AmlError, Rules};
use api::error::ApiError;
use api::operations::RequiredNode::{Reader, Writer};
use api::operations::{Operation, RestBinding, SMALL_BODY_BYTES_MAX};
use api::rest::endpoint::{Endpoint, ResponseKind};
use api::rest::input::Input;
use api::rest::params;
use api::rest::reply::{RestResult, Untyped, json_response, large_response};
use api::service::call::Call;
use api::service::state::ApiState;
use api_types::compliance::monitoring::{MonitoringStatus, RunBacktest, SetMonitoring};
use controls_state::compliance::ComplianceSetting;
use gateway::Permission;
use serde_json::{Value, json};

/// An earlier node cannot read rules with `sum` or `cycle.min_amount`, and would stop monitoring.
const SUMS_SINCE: u32 = 9;

#[rustfmt::skip]
pub(crate) fn endpoints() -> Vec<Endpoint> {
    vec![
        Operation::new(Writer, Permission::Compliance, "getMonitoringRules", "Get the rules of transaction monitoring.")
            .rest(RestBinding::new("GET", "/v1/aml/rules"))
            .handler(get),
        Operation::new(Writer, Permission::Compliance, "setMonitoringRules", "Turn transaction monitoring on or off, and replace its rules.")
            .changes_state()
            .rest(RestBinding::new("PUT", "/v1/aml/rules").max_body_bytes(SMALL_BODY_BYTES_MAX).error_statuses(&[422]))
            .handler(set),
        Operation::new(Reader, Permission::Compliance, "runBacktest", "Run monitoring rules over history, and report what they would flag.")
            .long_running()
            .rest(RestBinding::new("POST", "/v1/aml/backtest").max_body_bytes(SMALL_BODY_BYTES_MAX))
            .untyped_handler(ResponseKind::AnyObject("The counts, flagged accounts and alerts of each rule."), backtest),
    ]
}

/// The given rules or those in force. Every default is filled in, so that an upgrade does not change stored rules.
fn resolve(state: &ApiState, call: &Call, given: Option<Rules>) -> Result<Rules, ApiError> {
    let in_force = || {
        state
            .gateway
            .controls
            .compliance_service(call.auth_request())?
            .monitoring_rules()
            .map_err(ApiError::from)
    };
    let rules = match given {
        Some(rules) => rules,
        None => in_force()?.unwrap_or_default(),
    };
    rules.validate().map_err(|error| match error {
        AmlError::InvalidSetting { field, reason } => invalid_field(
            &format!("rules/{}", field.replace(['.', '['], "/").replace(']', "")),
            reason,
        ),
        other => invalid_field("rules", other.to_string()),
    })?;
    Ok(rules.sized_for(state.config.memory_bytes).with_defaults())
}

fn status(state: &ApiState, call: &Call) -> RestResult<MonitoringStatus> {
    let in_force = state
        .gateway
        .controls
        .compliance_service(call.auth_request())?
        .monitoring_rules()?;
    json_response(&MonitoringStatus {
        enabled: in_force.is_some(),
        rules: in_force
            .unwrap_or_default()
            .sized_for(state.config.memory_bytes)
            .with_defaults(),
    })
}

async fn get(state: ApiState, call: Call, input: Input) -> RestResult<MonitoringStatus> {
    params::parse_query(input.uri.query(), &[])?;
    status(&state, &call)
}

async fn set(state: ApiState, call: Call, mut input: Input<SetMonitoring>) -> RestResult<MonitoringStatus> {
    let body = input.read(&state, &call).await?;
    state.gateway.controls.compliance_service(call.auth_request())?;
    let SetMonitoring { enabled, rules } = body.parse()?;
    let rules = resolve(&state, &call, rules)?;
    if enabled && !state.gateway.all_nodes_have_rules(SUMS_SINCE) {
        let has_cycle_minimum = rules.cycle.as_ref().is_some_and(|it| it.min_amount.is_some());
        for (field, is_set) in [
            ("rules/sum", rules.sum.is_some()),
            ("rules/cycle/min_amount", has_cycle_minimum),
        ] {
            if is_set {
                return Err(invalid_field(
                    field,
                    format!("needs rules version {SUMS_SINCE}; finish the update first"),
                ));
            }
        }
    }
    let json = serde_json::to_string(&rules).or(Err(ApiError::Internal))?;
    // A node of the previous release cannot read `small_totals`, and would stop monitoring.
    let since = controls_state::FAIL_CLOSED_SINCE;
    if enabled && rules.small_totals.is_some() && !state.gateway.all_nodes_have_rules(since) {
        let detail = format!("needs rules version {since}; finish the update first");
        return Err(invalid_field("rules/small_totals", detail));
    }
    let setting = ComplianceSetting::Monitoring(enabled.then_some(json));
    state
        .gateway
        .controls
        .set_compliance(call.auth_request(), setting)
        .await?;
    status(&state, &call)
}

/// For the export of a case: the subject's later payments that the case does not cite, and whether there are more.
pub(super) async fn later_transfers(
    state: &ApiState,
    call: &Call,
    case: u64,
) -> Result<(Vec<Value>, bool), ApiError> {
    let gateway = &state.gateway;
    let service = gateway.controls.compliance_service(call.auth_request())?;
    let (ids, has_more) = within(call, service.uncited_payments(case)).await?;
    let mut transfers = Vec::new();
    if !ids.is_empty() {
        let request = gateway::Request {
            action: state.operations.action_named("lookupTransfers"),
            ..call.auth_request()
        };
        let found = gateway.reads.lookup_transfers(request, ids).await?;
        for transfer in gateway
            .reads
            .with_payment_facts(request, found)
            .await?
            .into_inner()
            .items
        {
            transfers.push(json!(api::views::transfer(transfer)?));
        }
    }
    Ok((transfers, has_more))
}

async fn backtest(state: ApiState, call: Call, mut input: Input<RunBacktest>) -> RestResult<Untyped> {
    let body = input.read(&state, &call).await?;
    let service = state.gateway.controls.compliance_service(call.auth_request())?;
    let RunBacktest { rules, from, to } = body.parse()?;
    let bounds = [from.as_deref(), to.as_deref()];
    let period = parse_period(&state, bounds, None, |error| {
        invalid_field(error.parameter, error.text)
    })?;
    let rules = resolve(&state, &call, rules)?;
    let _worker = state.backtest_workers.acquire(call.deadline).await?;
    let report = within(&call, service.backtest(&rules, period.from, period.to)).await?;
    large_response(|| Ok(report)).await
}
