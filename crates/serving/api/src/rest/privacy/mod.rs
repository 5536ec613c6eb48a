//! Handlers for data protection: account keys, retention, legal holds, card numbers, and data subject requests.

pub(super) mod persons;

use super::cases::user_name;
use super::compliance::invalid_field;
use super::deserializer::from_body;
use super::handlers::{BufferedRequest, RestResult, json_response};
use super::params;
use crate::error::ApiError;
use crate::service::call::Call;
use crate::service::state::ApiState;
use api_types::privacy::{
    EnablePrivacy, PlaceLegalHold, PrivacyStatus, ReleaseLegalHold, RetentionPeriods, RetentionRun,
    SetCardNumberRule, StoredLegalHold,
};
use api_types::values::{Decimal, Id, List, Uint64};
use axum::extract::{RawQuery, Request, State};
use controls::privacy::{ACCOUNTS_PER_COMMAND_MAX, LegalHold, PrivacyAction, PrivacySetting, Retention};
use ledger::AccountId;
use privacy::Selection;

const RETENTION_DAYS_MAX: u32 = 36_500;
/// The GDPR allows one month for an erasure.
const GRACE_DAYS_MAX: u32 = 30;

fn status(state: &ApiState, call: &Call) -> RestResult {
    let service = state.gateway.privacy_service(call.auth_request())?;
    let (controls, access) = (
        state.gateway.controls(call.auth_request())?,
        state.gateway.access(),
    );
    let (privacy, counts) = (controls.privacy(), service.erasure_counts());
    let holds = privacy.holds().map(|(name, (placed, hold))| StoredLegalHold {
        name: name.clone(),
        reason: hold.reason.clone(),
        everything: hold.covers_everything(),
        owner: hold.owner.map(Decimal),
        account_ids: hold.accounts.iter().copied().map(Decimal).collect(),
        placed: Uint64(placed.at),
        placed_by: user_name(&access, placed.by),
    });
    json_response(&PrivacyStatus {
        enabled: privacy.keys().is_some(),
        enabled_since: privacy.keys().map(|it| Uint64(it.since)),
        key_store: service.key_store(),
        key_store_error: service.store_error().map(|error| error.to_string()),
        keys_loaded: service.has_keys(),
        keys_inherited: privacy.keys().is_some_and(|it| it.is_inherited),
        pending_erasures: counts.pending,
        overdue_erasures: counts.overdue,
        completed_erasures: counts.destroyed,
        retention: RetentionPeriods {
            customer_text_days: privacy.retention().customer_text_days,
            closed_cases_days: privacy.retention().closed_cases_days,
            grace_days: privacy.retention().grace_days,
        },
        last_retention_run: privacy.last_expiry().map(|(at, counts)| RetentionRun {
            timestamp: Uint64(at),
            erased_accounts: counts.accounts,
            removed_cases: counts.cases,
            kept: counts.kept,
        }),
        legal_holds: holds.collect(),
        refuses_card_numbers: privacy.refuses_card_numbers(),
    })
}

pub(super) async fn get(State(state): State<ApiState>, RawQuery(query): RawQuery, call: Call) -> RestResult {
    params::parse_query(query.as_deref(), &[])?;
    status(&state, &call)
}

pub(super) async fn enable(State(state): State<ApiState>, call: Call, request: Request) -> RestResult {
    let input = BufferedRequest::read(&state, &call, request).await?;
    let replaces = from_body::<EnablePrivacy>(&input.body)?.replace_lost_keys;
    state
        .gateway
        .enable_privacy(call.auth_request(), replaces == Some(true))
        .await?;
    status(&state, &call)
}

/// Changes a setting, and waits a while for a run of the retention job that the change makes due.
async fn change(state: &ApiState, call: &Call, setting: PrivacySetting) -> RestResult {
    state.gateway.set_privacy(call.auth_request(), setting).await?;
    let done = state
        .gateway
        .privacy_service(call.auth_request())?
        .wait_until(|privacy| {
            let retention = privacy.retention();
            privacy.last_expiry().is_some()
                || retention
                    .customer_text_days
                    .or(retention.closed_cases_days)
                    .is_none()
        });
    super::compliance::wait_for_follow_up(call, done).await;
    status(state, call)
}

pub(super) async fn adopt(State(state): State<ApiState>, call: Call) -> RestResult {
    change(&state, &call, PrivacySetting::Adopt).await
}

pub(super) async fn set_retention(State(state): State<ApiState>, call: Call, request: Request) -> RestResult {
    let input = BufferedRequest::read(&state, &call, request).await?;
    let RetentionPeriods {
        customer_text_days,
        closed_cases_days,
        grace_days,
    } = from_body(&input.body)?;
    for (field, days, max) in [
        ("customer_text_days", customer_text_days, RETENTION_DAYS_MAX),
        ("closed_cases_days", closed_cases_days, RETENTION_DAYS_MAX),
        ("grace_days", Some(grace_days), GRACE_DAYS_MAX),
    ] {
        if days > Some(max) {
            return Err(invalid_field(field, format!("must be at most {max}")));
        }
    }
    let retention = Retention {
        customer_text_days,
        closed_cases_days,
        grace_days,
    };
    change(&state, &call, PrivacySetting::Retention(retention)).await
}

pub(super) async fn set_card_number_rule(
    State(state): State<ApiState>,
    call: Call,
    request: Request,
) -> RestResult {
    let input = BufferedRequest::read(&state, &call, request).await?;
    let SetCardNumberRule { refuse } = from_body(&input.body)?;
    change(&state, &call, PrivacySetting::RefuseCardNumbers(refuse)).await
}

fn selection(
    owner: Option<Id>,
    account_ids: Option<List<Id, ACCOUNTS_PER_COMMAND_MAX>>,
) -> Result<Selection, ApiError> {
    if matches!(owner, Some(Id(0))) {
        return Err(invalid_field(
            "owner",
            "must not be 0, which all accounts without an owner have",
        ));
    }
    Ok(Selection {
        owner: owner.map(|Id(owner)| owner),
        accounts: account_ids
            .into_iter()
            .flat_map(|ids| ids.0)
            .map(|Id(id)| id)
            .collect(),
    })
}

pub(super) async fn place_hold(State(state): State<ApiState>, call: Call, request: Request) -> RestResult {
    let input = BufferedRequest::read(&state, &call, request).await?;
    let (body, gateway) = (from_body::<PlaceLegalHold>(&input.body)?, &state.gateway);
    let Selection { owner, accounts } = selection(body.owner, body.account_ids)?;
    let (name, hold) = (
        body.name.0,
        LegalHold {
            reason: body.reason.0,
            owner,
            accounts,
        },
    );
    if hold.covers_everything() != (body.everything == Some(true)) {
        return Err(invalid_field(
            "everything",
            "must be true exactly if there is no owner and no account",
        ));
    }
    for account in &hold.accounts {
        gateway
            .compliance_account(call.auth_request(), AccountId(*account))
            .await?;
    }
    let controls = gateway.controls(call.auth_request())?;
    if !controls
        .privacy()
        .holds()
        .any(|(known, (_, it))| *known == name && *it == hold)
    {
        gateway
            .record_privacy(call.auth_request(), PrivacyAction::PlaceHold { name, hold })
            .await?;
    }
    status(&state, &call)
}

pub(super) async fn release_hold(State(state): State<ApiState>, call: Call, request: Request) -> RestResult {
    let input = BufferedRequest::read(&state, &call, request).await?;
    let ReleaseLegalHold { name } = from_body(&input.body)?;
    change(&state, &call, PrivacySetting::ReleaseHold(name.0)).await
}
