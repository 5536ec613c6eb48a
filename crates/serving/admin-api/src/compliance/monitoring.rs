//! Handlers for the rules of transaction monitoring.

use crate::compliance::case_payments::look_up_transfers;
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
use api_types::values::Decimal;
use compliance_jobs::Service;
use controls_state::FAIL_CLOSED_SINCE;
use controls_state::compliance::ComplianceSetting;
use gateway::Permission;
use ledger::LedgerDescription;
use serde_json::Value;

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

/// The proposal is only advice, so nothing is proposed while the accounts cannot be read.
async fn own_accounts(call: &Call, service: &Service) -> Vec<u128> {
    within(call, service.find_own_accounts())
        .await
        .unwrap_or_default()
}

fn ledger_numbers(ledgers: &[LedgerDescription]) -> Vec<u32> {
    ledgers.iter().map(|it| it.ledger.0).collect()
}

fn status(
    state: &ApiState,
    call: &Call,
    ledgers: &[LedgerDescription],
    mut own_accounts: Vec<u128>,
) -> RestResult<MonitoringStatus> {
    let service = state.gateway.controls.compliance_service(call.auth_request())?;
    let controls = state.gateway.controls.controls(call.auth_request())?;
    let in_force = service.monitoring_rules()?;
    let enabled = in_force.is_some();
    let rules_off = in_force.as_ref().map(Rules::rules_off).unwrap_or_default();
    let mut rules = in_force
        .unwrap_or_default()
        .sized_for(state.config.memory_bytes)
        .with_defaults();
    if !enabled {
        // Sending the defaults back must not count as a decision about structuring or exemptions.
        rules.decide_structuring(&[]);
        rules.exempt_accounts = None;
    }
    own_accounts.retain(|id| !controls.compliance().is_approved_bank_account(*id));
    json_response(&MonitoringStatus {
        enabled,
        undecided_ledgers: rules.undecided_ledgers(&ledger_numbers(ledgers)),
        rules,
        rules_off: rules_off.into_iter().map(|it| it.name().to_owned()).collect(),
        proposed_exempt_accounts: own_accounts.into_iter().map(Decimal).collect(),
        cases_on_disk: u32::try_from(controls.compliance().open_cases_on_disk()).unwrap_or(u32::MAX),
    })
}

async fn get(state: ApiState, call: Call, input: Input) -> RestResult<MonitoringStatus> {
    params::parse_query(input.uri.query(), &[])?;
    let service = state.gateway.controls.compliance_service(call.auth_request())?;
    let ledgers = within(&call, service.find_ledgers()).await?;
    let proposed = match service.monitoring_rules()? {
        Some(_) => Vec::new(),
        None => own_accounts(&call, service).await,
    };
    status(&state, &call, &ledgers, proposed)
}

/// The refusal of rules that lack a decision about structuring. It says what to add for each ledger.
fn undecided(ledgers: &[LedgerDescription], undecided: &[u32]) -> ApiError {
    let missing = ledgers.iter().filter(|it| undecided.contains(&it.ledger.0)).map(|it| {
        let number = it.ledger.0;
        let currency = match it.currency.as_str() {
            "" => String::new(),
            currency => format!(" ({currency})"),
        };
        format!(
            r#" For ledger {number}{currency}, add {{"ledger": {number}, "amount": "MINOR_UNITS"}} to `thresholds` or {number} to `off_ledgers`, or pass `--structuring {number}=AMOUNT` or `--structuring {number}=off`."#
        )
    });
    let detail = format!(
        "needs a decision about structuring for each ledger.{}",
        String::from_iter(missing)
    );
    invalid_field("rules/structuring", detail)
}

/// The rules with which monitoring is enabled. Only a second person's approval exempts an account that the request omits.
async fn rules_to_enable(
    state: &ApiState,
    call: &Call,
    mut given: Option<Rules>,
    ledgers: &[LedgerDescription],
    own_accounts: &[u128],
) -> Result<Rules, ApiError> {
    let numbers = ledger_numbers(ledgers);
    let (needs_approval, has_safe_defaults) = {
        let controls = state.gateway.controls.controls(call.auth_request())?;
        (controls.approval().is_some(), controls.has_safe_defaults())
    };
    let mut states_off_ledgers = false;
    if let Some(rules) = &mut given {
        let listed = rules.structuring.as_ref().and_then(|it| it.off_ledgers.as_ref());
        states_off_ledgers = listed.is_some_and(|it| !it.is_empty());
        rules.list_ledgers_left_out(&numbers);
        if needs_approval && rules.exempt_accounts.is_none() {
            rules.exempt(own_accounts);
        }
    }
    let mut rules = resolve(state, call, given)?;
    let missing = rules.undecided_ledgers(&numbers);
    if !missing.is_empty() {
        return Err(undecided(ledgers, &missing));
    }
    // A node of the previous release cannot read these fields, and would stop monitoring.
    if !has_safe_defaults {
        let detail = format!("needs rules version {FAIL_CLOSED_SINCE}; finish the update first");
        if states_off_ledgers {
            return Err(invalid_field("rules/structuring/off_ledgers", detail));
        }
        if rules.small_totals.is_some() {
            return Err(invalid_field("rules/small_totals", detail));
        }
        rules.structuring.get_or_insert_default().off_ledgers = None;
    }
    Ok(rules)
}

async fn set(state: ApiState, call: Call, mut input: Input<SetMonitoring>) -> RestResult<MonitoringStatus> {
    let body = input.read(&state, &call).await?;
    let service = state.gateway.controls.compliance_service(call.auth_request())?;
    let SetMonitoring { enabled, rules } = body.parse()?;
    let ledgers = within(&call, service.find_ledgers()).await?;
    let mut proposed = Vec::new();
    let rules = match enabled {
        true => {
            proposed = own_accounts(&call, service).await;
            rules_to_enable(&state, &call, rules, &ledgers, &proposed).await?
        }
        false => resolve(&state, &call, rules)?,
    };
    let json = serde_json::to_string(&rules).or(Err(ApiError::Internal))?;
    let setting = ComplianceSetting::Monitoring(enabled.then_some(json));
    state
        .gateway
        .controls
        .set_compliance(call.auth_request(), setting)
        .await?;
    status(&state, &call, &ledgers, proposed)
}

/// For the export of a case: the subject's later payments that the case does not cite, and whether there are more.
pub(super) async fn later_transfers(
    state: &ApiState,
    call: &Call,
    case: u64,
) -> Result<(Vec<Value>, bool), ApiError> {
    let service = state.gateway.controls.compliance_service(call.auth_request())?;
    let (ids, has_more) = within(call, service.uncited_payments(case)).await?;
    Ok((look_up_transfers(state, call, &ids).await?, has_more))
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
