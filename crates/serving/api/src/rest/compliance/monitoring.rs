//! Handlers for the rules of transaction monitoring.

use super::{invalid_field, parse_period, within};
use crate::error::ApiError;
use crate::rest::deserializer::from_body;
use crate::rest::handlers::{BufferedRequest, RestResult, json_response};
use crate::rest::params;
use crate::service::call::Call;
use crate::service::state::ApiState;
use aml::{AmlError, Rules};
use api_types::compliance::monitoring::{MonitoringStatus, RunBacktest, SetMonitoring};
use axum::extract::{RawQuery, Request, State};
use controls::compliance::ComplianceSetting;

/// The given rules or those in force. Every default is filled in, so that an upgrade does not change stored rules.
fn resolve(state: &ApiState, call: &Call, given: Option<Rules>) -> Result<Rules, ApiError> {
    let in_force = || {
        state
            .gateway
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
    Ok(rules.with_defaults())
}

fn status(state: &ApiState, call: &Call) -> RestResult {
    let in_force = state
        .gateway
        .compliance_service(call.auth_request())?
        .monitoring_rules()?;
    json_response(&MonitoringStatus {
        enabled: in_force.is_some(),
        rules: in_force.unwrap_or_default().with_defaults(),
    })
}

pub(in crate::rest) async fn get(
    State(state): State<ApiState>,
    RawQuery(query): RawQuery,
    call: Call,
) -> RestResult {
    params::parse_query(query.as_deref(), &[])?;
    status(&state, &call)
}

pub(in crate::rest) async fn set(State(state): State<ApiState>, call: Call, request: Request) -> RestResult {
    let input = BufferedRequest::read(&state, &call, request).await?;
    state.gateway.compliance_service(call.auth_request())?;
    let SetMonitoring { enabled, rules } = from_body(&input.body)?;
    let json = serde_json::to_string(&resolve(&state, &call, rules)?).or(Err(ApiError::Internal))?;
    let setting = ComplianceSetting::Monitoring(enabled.then_some(json));
    state.gateway.set_compliance(call.auth_request(), setting).await?;
    status(&state, &call)
}

pub(in crate::rest) async fn backtest(
    State(state): State<ApiState>,
    call: Call,
    request: Request,
) -> RestResult {
    let input = BufferedRequest::read(&state, &call, request).await?;
    let service = state.gateway.compliance_service(call.auth_request())?;
    let RunBacktest { rules, from, to } = from_body(&input.body)?;
    let bounds = [from.as_deref(), to.as_deref()];
    let period = parse_period(&state, bounds, None, |error| {
        invalid_field(error.parameter, error.text)
    })?;
    let rules = resolve(&state, &call, rules)?;
    json_response(&within(&call, service.backtest(&rules, period.from, period.to)).await?)
}
