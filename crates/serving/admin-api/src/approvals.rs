//! Handlers for the approval rules and for proposals.

pub(crate) mod views;

use api::error::{ApiError, ErrorLocation};
use api::operations::RequiredNode::Writer;
use api::operations::{Operation, RestBinding, SMALL_BODY_BYTES_MAX};
use api::rest::endpoint::Endpoint;
use api::rest::input::Input;
use api::rest::params;
use api::rest::reply::{RestResult, json_response};
use api::service::call::Call;
use api::service::state::ApiState;
use api_types::approvals::{
    ApprovalRulesInForce, ApproveProposal, ChangeSubject, ProposalList, ProposeChange, RejectProposal,
    SetApprovalRules, StoredAmountRule, StoredProposal,
};
use api_types::values::Decimal;
use controls_state::{AmountRule, ApprovalRules, ExternalSubject, Setting};
use gateway::{Permission, action};
use views::{proposal_list, proposal_with_content};

pub(crate) const OFFSET_MAX: u32 = 1_000_000;

#[rustfmt::skip]
pub(crate) fn endpoints() -> Vec<Endpoint> {
    vec![
        Operation::from_action(Writer, action::GET_APPROVAL_RULES, "Get the rules of two-person approval.")
            .rest(RestBinding::new("GET", "/v1/approval-rules"))
            .handler(get_rules),
        Operation::new(Writer, Permission::ManageAccess, "setApprovalRules", "Turn approval on or off, and replace its rules. While it is on, this needs approval.")
            .changes_state()
            .rest(RestBinding::new("PUT", "/v1/approval-rules")
                .max_body_bytes(SMALL_BODY_BYTES_MAX).error_statuses(&[422]))
            .handler(set_rules),
        Operation::new(Writer, Permission::OwnAccess, "listProposals", "List your proposals, or everybody's if you may review them, newest first.")
            .rest(RestBinding::new("GET", "/v1/proposals").parameters(&["OnlyPending"]))
            .handler(list),
        Operation::new(Writer, Permission::Operate, "proposeChange", "Propose the live settings or the data key that wait for approval.")
            .changes_state()
            .rest(RestBinding::new("POST", "/v1/proposals").max_body_bytes(SMALL_BODY_BYTES_MAX).error_statuses(&[422]))
            .handler(propose_change),
        Operation::new(Writer, Permission::OwnAccess, "getProposal", "Get a proposal with its changes or a page of its transfers.")
            .rest(RestBinding::new("GET", "/v1/proposals/{id}")
                .parameters(&["ProposalId", "TransferOffset"]).error_statuses(&[404]))
            .handler(get),
        Operation::from_action(Writer, action::APPROVE_PROPOSAL, "Approve another person's proposal. You must have presented a second factor in the last 5 minutes.")
            .changes_state()
            .rest(RestBinding::new("POST", "/v1/proposals/{id}/approval")
                .max_body_bytes(SMALL_BODY_BYTES_MAX).parameters(&["ProposalId"]).error_statuses(&[404, 422]))
            .handler(approve),
        Operation::new(Writer, Permission::OwnAccess, "rejectProposal", "Reject a proposal as an approver, or withdraw your own.")
            .changes_state()
            .rest(RestBinding::new("POST", "/v1/proposals/{id}/rejection")
                .max_body_bytes(SMALL_BODY_BYTES_MAX).parameters(&["ProposalId"]).error_statuses(&[404, 422]))
            .handler(reject),
    ]
}

fn parse_rules(
    body: SetApprovalRules,
    access: &access_state::Access,
) -> Result<Option<ApprovalRules>, ApiError> {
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
                .is_some_and(|it| it.kind == access_state::ActorKind::Program)
        };
        let (field, problem) = match () {
            () if !body.enabled => ("", "must be left out while approval is off"),
            () if new.ledger == 0 => ("/ledger", "must not be 0"),
            () if rule.is_unlimited() && new.unlimited != Some(true) => {
                ("", "needs amount_max, daily_total_max or unlimited")
            }
            () if !rule.is_unlimited() && new.unlimited == Some(true) => {
                ("/unlimited", "cannot be combined with a limit")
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

fn rules_response(state: &ApiState, call: &Call) -> RestResult<ApprovalRulesInForce> {
    let (controls, access) = (
        state.gateway.controls.controls(call.auth_request())?,
        state.gateway.access(),
    );
    let stored = |(ledger, rule): (&u32, &AmountRule)| StoredAmountRule {
        ledger: *ledger,
        amount_max: rule.amount_max.map(Decimal),
        daily_total_max: rule.daily_total_max.map(Decimal),
        exempt: rule.exempt.iter().cloned().collect(),
        unlimited: rule.is_unlimited(),
    };
    json_response(&ApprovalRulesInForce {
        enabled: controls.approval().is_some(),
        rules: controls
            .approval()
            .into_iter()
            .flat_map(|rules| &rules.amounts)
            .map(stored)
            .collect(),
        unconfirmed_ledgers: controls.unconfirmed_ledgers().iter().copied().collect(),
        approvers: access
            .actors()
            .filter(|user| controls_state::is_approver(user))
            .map(|user| user.name.clone())
            .collect(),
    })
}

async fn get_rules(state: ApiState, call: Call, input: Input) -> RestResult<ApprovalRulesInForce> {
    params::parse_query(input.uri.query(), &[])?;
    rules_response(&state, &call)
}

async fn set_rules(
    state: ApiState,
    call: Call,
    mut input: Input<SetApprovalRules>,
) -> RestResult<ApprovalRulesInForce> {
    let body = input.read(&state, &call).await?;
    let rules = parse_rules(body.parse()?, &state.gateway.access())?;
    state
        .gateway
        .set_control(call.auth_request(), Setting::Approval(rules))
        .await?;
    state.report_external_values().await;
    rules_response(&state, &call)
}

async fn list(state: ApiState, call: Call, input: Input) -> RestResult<ProposalList> {
    let [pending] = params::parse_query(input.uri.query(), &["pending"])?;
    let proposals = state
        .gateway
        .controls
        .proposals(call.auth_request(), params::flag("pending", pending.as_deref())?)
        .await?;
    json_response(&proposal_list(&state, &proposals))
}

async fn get(state: ApiState, call: Call, input: Input) -> RestResult<StoredProposal> {
    let [offset] = params::parse_query(input.uri.query(), &["offset"])?;
    let offset = params::small_integer("offset", offset.as_deref().unwrap_or("0"), OFFSET_MAX)?;
    let proposal = state
        .gateway
        .controls
        .proposal(
            call.auth_request(),
            params::uint64("id", Some(&input.path_value))?,
        )
        .await?;
    json_response(&proposal_with_content(&state, &proposal, offset as usize)?)
}

async fn propose_change(
    state: ApiState,
    call: Call,
    mut input: Input<ProposeChange>,
) -> RestResult<StoredProposal> {
    let body = input.read(&state, &call).await?;
    let subject = match body.parse()?.subject {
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
            staged.ok_or("no data key is staged; start with `shanraq node keys rotate`")
        }
    };
    let value = waiting.map_err(ApiError::NothingToPropose)?;
    let proposal = state
        .gateway
        .controls
        .propose_external(call.auth_request(), subject, value)
        .await?;
    json_response(&proposal_with_content(&state, &proposal, 0)?)
}

async fn approve(
    state: ApiState,
    call: Call,
    mut input: Input<ApproveProposal>,
) -> RestResult<StoredProposal> {
    let body = input.read(&state, &call).await?;
    let (id, hash) = (
        params::uint64("id", Some(&input.path_value))?,
        body.parse()?.hash.0,
    );
    let visible = state.gateway.controls.proposal(call.auth_request(), id).await?;
    let content = &visible.proposal.request.content;
    if visible.obstacle.is_none() {
        crate::compliance::close_checklist::require_unchanged(&state, &call, content).await?;
    }
    let proposal = state
        .gateway
        .controls
        .approve(call.auth_request(), id, hash)
        .await?;
    if let Some(cutoff) = content.cutoff()
        && let Ok(service) = state.gateway.controls.compliance_service(call.auth_request())
    {
        crate::compliance::periods::wait_until_sealed(&call, service, cutoff).await;
    }
    json_response(&proposal_with_content(&state, &proposal, 0)?)
}

async fn reject(state: ApiState, call: Call, mut input: Input<RejectProposal>) -> RestResult<StoredProposal> {
    let body = input.read(&state, &call).await?;
    let (id, reason) = (
        params::uint64("id", Some(&input.path_value))?,
        body.parse()?.reason.0,
    );
    let proposal = state
        .gateway
        .controls
        .reject(call.auth_request(), id, reason)
        .await?;
    json_response(&proposal_with_content(&state, &proposal, 0)?)
}
