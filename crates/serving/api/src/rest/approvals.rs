//! Handlers for the approval rules and for proposals.

pub(super) mod views;

use super::deserializer::from_body;
use super::handlers::{BufferedRequest, RestResult, json_response};
use super::params;
use crate::error::{ApiError, ErrorLocation};
use crate::service::call::Call;
use crate::service::state::ApiState;
use api_types::approvals::{
    ApprovalRulesInForce, ApproveProposal, ChangeSubject, ProposeChange, RejectProposal, SetApprovalRules,
    StoredAmountRule,
};
use api_types::values::Decimal;
use axum::extract::{Path, RawQuery, Request, State};
use controls::{AmountRule, ApprovalRules, ExternalSubject, Setting};
use views::{proposal_list, proposal_with_content};

pub(super) const OFFSET_MAX: u32 = 1_000_000;

fn parse_rules(body: SetApprovalRules, access: &access::Access) -> Result<Option<ApprovalRules>, ApiError> {
    let mut rules = ApprovalRules::default();
    for (index, new) in body.rules.into_iter().flatten().enumerate() {
        let rule = AmountRule {
            amount_max: new.amount_max.map(|amount| amount.0),
            daily_total_max: new.daily_total_max.map(|amount| amount.0),
            exempt: new.exempt.into_iter().flatten().map(String::from).collect(),
        };
        let is_service_account = |name: &String| {
            access
                .actor_by_name(name)
                .is_some_and(|it| it.kind == access::ActorKind::Program)
        };
        let (field, problem) = match () {
            () if !body.enabled => ("", "must be left out while approval is off"),
            () if new.ledger == 0 => ("/ledger", "must not be 0"),
            () if rule.amount_max.or(rule.daily_total_max).is_none() => {
                ("", "needs amount_max or daily_total_max")
            }
            () if !rule.exempt.iter().all(is_service_account) => {
                ("/exempt", "must name only existing service accounts")
            }
            () if rules.amounts.insert(new.ledger, rule).is_some() => ("/ledger", "already has a rule"),
            () => continue,
        };
        return Err(ApiError::invalid_field(
            ErrorLocation::Pointer(format!("/rules/{index}{field}")),
            problem,
        ));
    }
    Ok(body.enabled.then_some(rules))
}

fn rules_response(state: &ApiState, call: &Call) -> RestResult {
    let (controls, access) = (
        state.gateway.controls(call.auth_request())?,
        state.gateway.access(),
    );
    let stored = |(ledger, rule): (&u32, &AmountRule)| StoredAmountRule {
        ledger: *ledger,
        amount_max: rule.amount_max.map(Decimal),
        daily_total_max: rule.daily_total_max.map(Decimal),
        exempt: rule.exempt.iter().cloned().collect(),
    };
    json_response(&ApprovalRulesInForce {
        enabled: controls.approval().is_some(),
        rules: controls
            .approval()
            .into_iter()
            .flat_map(|rules| &rules.amounts)
            .map(stored)
            .collect(),
        approvers: access
            .actors()
            .filter(|user| controls::is_approver(user))
            .map(|user| user.name.clone())
            .collect(),
    })
}

pub(super) async fn get_rules(
    State(state): State<ApiState>,
    RawQuery(query): RawQuery,
    call: Call,
) -> RestResult {
    params::parse_query(query.as_deref(), &[])?;
    rules_response(&state, &call)
}

pub(super) async fn set_rules(State(state): State<ApiState>, call: Call, request: Request) -> RestResult {
    let input = BufferedRequest::read(&state, &call, request).await?;
    let rules = parse_rules(from_body(&input.body)?, &state.gateway.access())?;
    state
        .gateway
        .set_control(call.auth_request(), Setting::Approval(rules))
        .await?;
    state.report_external_values().await;
    rules_response(&state, &call)
}

pub(super) async fn list(State(state): State<ApiState>, RawQuery(query): RawQuery, call: Call) -> RestResult {
    let [pending] = params::parse_query(query.as_deref(), &["pending"])?;
    let proposals = state
        .gateway
        .proposals(call.auth_request(), params::flag("pending", pending.as_deref())?)
        .await?;
    json_response(&proposal_list(&state, &proposals))
}

pub(super) async fn get(
    State(state): State<ApiState>,
    Path(id): Path<String>,
    RawQuery(query): RawQuery,
    call: Call,
) -> RestResult {
    let [offset] = params::parse_query(query.as_deref(), &["offset"])?;
    let offset = params::small_integer("offset", offset.as_deref().unwrap_or("0"), OFFSET_MAX)?;
    let proposal = state
        .gateway
        .proposal(call.auth_request(), params::uint64("id", Some(&id))?)
        .await?;
    json_response(&proposal_with_content(&state, &proposal, offset as usize)?)
}

pub(super) async fn propose_change(
    State(state): State<ApiState>,
    call: Call,
    request: Request,
) -> RestResult {
    let input = BufferedRequest::read(&state, &call, request).await?;
    let subject = match from_body::<ProposeChange>(&input.body)?.subject {
        ChangeSubject::LiveSettings => ExternalSubject::LiveSettings,
        ChangeSubject::DataKey => ExternalSubject::DataKey,
    };
    let waiting = match subject {
        ExternalSubject::LiveSettings => {
            let waiting = state.config.settings.approval().waiting.clone();
            waiting
                .ok_or("no live settings wait for approval; change them first with `shanraq cluster config`")
        }
        ExternalSubject::DataKey => {
            let staged = state.gateway.trail().describe_data_key(storage::KeyState::Staged);
            staged.ok_or("no data key is staged; start with `shanraq keys rotate`")
        }
    };
    let value = waiting.map_err(ApiError::NothingToPropose)?;
    let proposal = state
        .gateway
        .propose_external(call.auth_request(), subject, value)
        .await?;
    json_response(&proposal_with_content(&state, &proposal, 0)?)
}

pub(super) async fn approve(
    State(state): State<ApiState>,
    call: Call,
    Path(id): Path<String>,
    request: Request,
) -> RestResult {
    let input = BufferedRequest::read(&state, &call, request).await?;
    let (id, hash) = (
        params::uint64("id", Some(&id))?,
        from_body::<ApproveProposal>(&input.body)?.hash.0,
    );
    let proposal = state.gateway.approve(call.auth_request(), id, hash).await?;
    json_response(&proposal_with_content(&state, &proposal, 0)?)
}

pub(super) async fn reject(
    State(state): State<ApiState>,
    call: Call,
    Path(id): Path<String>,
    request: Request,
) -> RestResult {
    let input = BufferedRequest::read(&state, &call, request).await?;
    let (id, reason) = (
        params::uint64("id", Some(&id))?,
        from_body::<RejectProposal>(&input.body)?.reason.0,
    );
    let proposal = state.gateway.reject(call.auth_request(), id, reason).await?;
    json_response(&proposal_with_content(&state, &proposal, 0)?)
}
