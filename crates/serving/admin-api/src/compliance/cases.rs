//! Handlers for the cases of the compliance staff.

use crate::compliance::case_payments::{self, look_up_transfers};
use crate::compliance::screening::{list_edition, sanctions_hit};
use crate::shared::{invalid_field, user_name, wait_for_follow_up};
use access_state::Access;
use api::error::ApiError;
use api::operations::RequiredNode::Writer;
use api::operations::{Operation, RestBinding, SMALL_BODY_BYTES_MAX};
use api::rest::endpoint::{Endpoint, ResponseKind};
use api::rest::input::Input;
use api::rest::params::{self, count_parameter};
use api::rest::reply::{RestResult, Untyped, json_response, rendered_response};
use api::service::call::Call;
use api::service::state::ApiState;
use api::views;
use api_types::compliance::cases::{
    CaseDetails, CaseHistoryItem, CaseObservation, CaseStatus as ApiStatus, CaseSummary, ComplianceCaseList,
    TakeCaseStep,
};
use api_types::values::{CaseNote, Decimal, ShortText, Uint64};
use compliance_jobs::{Evidence, Service};
use controls_state::compliance::{CaseEvent, CaseStatus, CaseStep, ComplianceCase};
use gateway::Permission;
use ledger::{AccountId, EVENTS_PER_REQUEST_MAX, TransferId};
use serde_json::{Value, json};
use std::borrow::Cow;
use std::collections::BTreeSet;

/// The smallest, default and largest size of a page.
pub(super) const PAGE_LIMITS: [u32; 3] = [1, 100, 1_000];

#[rustfmt::skip]
pub(crate) fn endpoints() -> Vec<Endpoint> {
    vec![
        Operation::new(Writer, Permission::Compliance, "listComplianceCases", "List the sanctions hits and suspicious patterns, newest first.")
            .rest(RestBinding::new("GET", "/v1/compliance/cases")
                .parameters(&["OnlyOpen", "CaseAssignee", "CasesBefore", "CaseLimit", "ConcernedAccount"]).error_statuses(&[404]))
            .handler(list),
        Operation::new(Writer, Permission::Compliance, "getComplianceCase", "Get a compliance case with its evidence and history.")
            .rest(RestBinding::new("GET", "/v1/compliance/cases/{id}").parameters(&["CaseId"]).error_statuses(&[404]))
            .handler(get),
        Operation::new(Writer, Permission::Compliance, "updateComplianceCase", "Assign, comment on, escalate, clear, confirm or reopen a compliance case.")
            .changes_state()
            .rest(RestBinding::new("POST", "/v1/compliance/cases/{id}/steps")
                .max_body_bytes(SMALL_BODY_BYTES_MAX).parameters(&["CaseId"]).error_statuses(&[404, 422]))
            .handler(step),
        Operation::new(Writer, Permission::Compliance, "exportComplianceCase", "Get a compliance case together with its accounts and booked transfers.")
            .rest(RestBinding::new("GET", "/v1/compliance/cases/{id}/evidence")
                .parameters(&["CaseId"]).error_statuses(&[404]))
            .untyped_handler(ResponseKind::AnyObject("The fields `case`, `accounts`, `transfers`, `later_transfers`, `later_transfers_truncated`, `exported` and `exported_by`."), export),
    ]
}

pub(super) fn evidence(service: &Service, case: &ComplianceCase) -> Result<Option<Evidence>, ApiError> {
    let json = case
        .evidence
        .as_deref()
        .map(|encrypted| service.decrypt(case, encrypted))
        .transpose()?;
    json.flatten()
        .map(|json| serde_json::from_slice(&json).or(Err(ApiError::Internal)))
        .transpose()
}

/// The account number to which the decision on a sanctions case applies.
pub(super) fn account_number(case: &ComplianceCase, evidence: Option<&Evidence>) -> Option<String> {
    case.hit_key()?.number.and(evidence?.account_number())
}

fn case_summary(access: &Access, case: &ComplianceCase, evidence: Option<&Evidence>) -> CaseSummary {
    let rules = case.observations.iter().filter_map(|it| it.rule.as_ref());
    let other_rules: BTreeSet<&String> = rules.filter(|rule| **rule != case.kind).collect();
    CaseSummary {
        id: Uint64(case.id),
        kind: case.kind.clone(),
        other_rules: other_rules.into_iter().cloned().collect(),
        status: match case.status {
            CaseStatus::Open => ApiStatus::Open,
            CaseStatus::Escalated => ApiStatus::Escalated,
            CaseStatus::Cleared => ApiStatus::Cleared,
            CaseStatus::Confirmed => ApiStatus::Confirmed,
        },
        opened: Uint64(case.opened_at),
        assignee: case.assignee.and_then(|number| user_name(access, number)),
        name: evidence.map(|it| it.name.clone()),
        detail: case
            .observations
            .first()
            .map(|it| it.detail.clone())
            .unwrap_or_default(),
        account_id: case
            .observations
            .first()
            .and_then(|it| it.accounts.first())
            .copied()
            .map(Decimal),
        observation_count: Uint64(case.observation_count),
    }
}

fn history_item(
    service: &Service,
    access: &Access,
    case: &ComplianceCase,
    event: &CaseEvent,
) -> Result<CaseHistoryItem, ApiError> {
    let (step, assignee) = match event.step {
        CaseStep::Assign(number) => ("assign", user_name(access, number)),
        CaseStep::Comment => ("comment", None),
        CaseStep::Escalate => ("escalate", None),
        CaseStep::Clear => ("clear", None),
        CaseStep::Confirm => ("confirm", None),
        CaseStep::Reopen => ("reopen", None),
    };
    let note = event
        .note
        .as_deref()
        .map(|note| service.decrypt(case, note))
        .transpose()?
        .flatten();
    Ok(CaseHistoryItem {
        timestamp: Uint64(event.stamp.at),
        step: step.to_owned(),
        user: user_name(access, event.stamp.by),
        assignee,
        note: note.map(|note| String::from_utf8_lossy(&note).into_owned()),
    })
}

async fn details(state: &ApiState, call: &Call, id: u64) -> Result<CaseDetails, ApiError> {
    let service = state.gateway.controls.compliance_service(call.auth_request())?;
    let (controls, access) = (
        state.gateway.controls.controls(call.auth_request())?,
        state.gateway.access(),
    );
    let stored = controls.compliance().case(id);
    let case = stored.as_deref().ok_or(ApiError::NotFound("case"))?;
    let evidence = evidence(service, case)?;
    let customers = super::customers::of_case(state, call, case).await?;
    let payments = case_payments::of_case(state, call, case).await?;
    let accounts = case.observations.iter().flat_map(|it| &it.accounts);
    call.auth_request().note_revealed_accounts(accounts.copied());
    let decimals = |ids: &[u128]| ids.iter().copied().map(Decimal).collect();
    let observations = case.observations.iter().map(|it| CaseObservation {
        timestamp: Uint64(it.at),
        detail: it.detail.clone(),
        account_ids: decimals(&it.accounts),
        transfer_ids: decimals(&it.transfers),
        rule: it.rule.clone().filter(|rule| *rule != case.kind),
        payments: it
            .transfers
            .iter()
            .filter_map(|id| payments.get(id))
            .cloned()
            .collect(),
    });
    let history = case
        .events
        .iter()
        .map(|event| history_item(service, &access, case, event));
    let confirmations = controls.compliance().confirmations_related_to(case);
    Ok(CaseDetails {
        summary: case_summary(&access, case, evidence.as_ref()),
        field: evidence.as_ref().map(|it| it.field.clone()),
        metadata: evidence.as_ref().map(|it| it.metadata.clone()),
        account_number: account_number(case, evidence.as_ref()),
        confirmed_cases: confirmations.iter().map(|it| Uint64(it.case)).collect(),
        customers,
        hits: evidence
            .iter()
            .flat_map(|it| &it.hits)
            .map(|hit| sanctions_hit(hit.clone(), None))
            .collect(),
        lists: evidence
            .into_iter()
            .flat_map(|it| it.lists)
            .map(list_edition)
            .collect(),
        observations: observations.collect(),
        history: history.collect::<Result<_, _>>()?,
    })
}

async fn list(state: ApiState, call: Call, input: Input) -> RestResult<ComplianceCaseList> {
    let values = params::parse_query(
        input.uri.query(),
        &["open", "assignee", "before", "limit", "account_id"],
    )?;
    let [open, assignee, before, limit, account] = params::given(&values);
    let account = account.map(|id| params::parse_id("account_id", id)).transpose()?;
    let (only_open, limit) = (
        params::flag("open", open)?,
        count_parameter("limit", limit, PAGE_LIMITS)? as usize,
    );
    let before = before.map_or(Ok(u64::MAX), |text| params::uint64("before", Some(text)))?;
    let service = state.gateway.controls.compliance_service(call.auth_request())?;
    let (controls, access) = (
        state.gateway.controls.controls(call.auth_request())?,
        state.gateway.access(),
    );
    let assignee = assignee.map(|name| {
        access
            .actor_by_name(name)
            .map(|user| user.number)
            .ok_or(ApiError::NotFound("user"))
    });
    let assignee = assignee.transpose()?;
    let candidates: Box<dyn Iterator<Item = Cow<'_, ComplianceCase>> + '_> = match only_open {
        true => Box::new(controls.compliance().open_cases_before(before)),
        false => Box::new(controls.compliance().cases_before(before)),
    };
    let mut matching = candidates
        .filter(|case| assignee.is_none() || case.assignee == assignee)
        .filter(|case| account.is_none_or(|id| case.observations.iter().any(|it| it.accounts.contains(&id))));
    let summary =
        |case: Cow<'_, ComplianceCase>| Ok(case_summary(&access, &case, evidence(service, &case)?.as_ref()));
    let cases: Vec<CaseSummary> = matching
        .by_ref()
        .take(limit)
        .map(summary)
        .collect::<Result<_, ApiError>>()?;
    let accounts = cases.iter().filter_map(|it| Some(it.account_id.as_ref()?.0));
    call.auth_request().note_revealed_accounts(accounts);
    let next_before = matching.next().and(cases.last()).map(|last| Uint64(last.id.0));
    json_response(&ComplianceCaseList { cases, next_before })
}

async fn get(state: ApiState, call: Call, input: Input) -> RestResult<CaseDetails> {
    params::parse_query(input.uri.query(), &[])?;
    json_response(&details(&state, &call, params::uint64("id", Some(&input.path_value))?).await?)
}

async fn step(state: ApiState, call: Call, mut input: Input<TakeCaseStep>) -> RestResult<CaseDetails> {
    let body = input.read(&state, &call).await?;
    let (case, gateway) = (params::uint64("id", Some(&input.path_value))?, &state.gateway);
    let TakeCaseStep {
        step,
        assignee,
        note,
        observation_count,
    } = body.parse()?;
    let service = gateway.controls.compliance_service(call.auth_request())?;
    let step = match (step.as_str(), assignee) {
        ("assign", Some(ShortText(name))) => {
            let user = gateway.access().actor_by_name(&name).cloned();
            let user = user.filter(|user| gateway.controls.could_perform(user, call.auth_request()));
            let user = user.ok_or_else(|| {
                invalid_field("assignee", "must be a user who may work on compliance cases")
            })?;
            CaseStep::Assign(user.number)
        }
        ("assign", None) => return Err(invalid_field("assignee", "is missing")),
        (_, Some(_)) => return Err(invalid_field("assignee", "is only for the step assign")),
        ("comment", None) => CaseStep::Comment,
        ("escalate", None) => CaseStep::Escalate,
        ("clear", None) => CaseStep::Clear,
        ("confirm", None) => CaseStep::Confirm,
        ("reopen", None) => CaseStep::Reopen,
        _ => {
            return Err(invalid_field(
                "step",
                "must be assign, comment, escalate, clear, confirm or reopen",
            ));
        }
    };
    if note.is_none() && !matches!(step, CaseStep::Assign(_)) {
        return Err(invalid_field("note", "is missing"));
    }
    let controls = gateway.controls.controls(call.auth_request())?;
    let stored = controls
        .compliance()
        .case(case)
        .ok_or(ApiError::NotFound("case"))?;
    note.iter()
        .try_for_each(|CaseNote(note)| gateway.check_for_card_number("note", note))?;
    let note = note.map(|CaseNote(note)| service.encrypt(&stored, note.as_bytes()));
    gateway
        .controls
        .take_case_step(
            call.auth_request(),
            case,
            step,
            note,
            observation_count.map(|it| it.0),
        )
        .await?;
    if step == CaseStep::Confirm {
        wait_for_follow_up(&call, service.wait_until(|it| !it.screening().is_rescreen_due())).await;
    }
    json_response(&details(&state, &call, case).await?)
}

async fn export(state: ApiState, call: Call, input: Input) -> RestResult<Untyped> {
    let id = input.path_value;
    params::parse_query(input.uri.query(), &[])?;
    let (case, gateway) = (
        details(&state, &call, params::uint64("id", Some(&id))?).await?,
        &state.gateway,
    );
    let ids = |of: fn(&CaseObservation) -> &[Decimal]| -> Vec<u128> {
        let distinct: BTreeSet<u128> = case.observations.iter().flat_map(of).map(|id| id.0).collect();
        distinct.into_iter().collect()
    };
    let as_operation = |name| gateway::Request {
        action: state.operations.action_named(name),
        ..call.auth_request()
    };
    let mut accounts = Vec::<Value>::new();
    for ids in ids(|it| &it.account_ids).chunks(EVENTS_PER_REQUEST_MAX) {
        let found = gateway.reads.lookup_accounts(
            as_operation("lookupAccounts"),
            ids.iter().copied().map(AccountId).collect(),
        );
        for account in gateway.reads.with_labels(found.await?)?.into_inner().items {
            accounts.push(json!(views::account(account)?));
        }
    }
    let transfer_ids = Vec::from_iter(ids(|it| &it.transfer_ids).into_iter().map(TransferId));
    let transfers = look_up_transfers(&state, &call, &transfer_ids).await?;
    let number = params::uint64("id", Some(&id))?;
    let (later_transfers, has_more) = super::monitoring::later_transfers(&state, &call, number).await?;
    rendered_response(&json!({
        "exported": node::SystemClock::wall_clock_now().to_string(),
        "exported_by": call.caller.actor().map(|user| &user.name),
        "case": case,
        "accounts": accounts,
        "transfers": transfers,
        "later_transfers": later_transfers,
        "later_transfers_truncated": has_more,
    }))
}
