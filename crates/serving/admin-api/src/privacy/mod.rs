//! Handlers for data protection: account keys, retention, legal holds, card numbers, and data subject requests.

mod inventory;
mod other_people;
mod other_retention;
pub(crate) mod persons;

use crate::shared::{invalid_field, user_name};
use api::error::ApiError;
use api::operations::RequiredNode::Writer;
use api::operations::{Operation, RestBinding, SMALL_BODY_BYTES_MAX};
use api::rest::endpoint::Endpoint;
use api::rest::input::Input;
use api::rest::params;
use api::rest::reply::{RestResult, json_response};
use api::service::call::Call;
use api::service::state::ApiState;
use api_types::privacy::{
    EnablePrivacy, PlaceLegalHold, PrivacyStatus, ReleaseLegalHold, RetentionPeriods, RetentionRun,
    SetCardNumberRule, StoredLegalHold,
};
use api_types::values::{Decimal, Id, List, Uint64};
use controls_state::privacy::{
    ACCOUNTS_PER_COMMAND_MAX, LegalHold, PrivacyAction, PrivacySetting, Retention,
};
use gateway::Permission;
use ledger::AccountId;
use privacy::Selection;

const RETENTION_DAYS_MAX: u32 = 36_500;
/// The GDPR allows one month for an erasure.
const GRACE_DAYS_MAX: u32 = 30;

#[rustfmt::skip]
pub(crate) fn endpoints() -> Vec<Endpoint> {
    vec![
        Operation::new(Writer, Permission::Privacy, "getPrivacy", "Get the state of account keys, erasures, retention and legal holds.")
            .rest(RestBinding::new("GET", "/v1/privacy"))
            .handler(get),
        Operation::new(Writer, Permission::Privacy, "enablePrivacy", "Encrypt all new customer text with the keys of its accounts, so that it can be erased.")
            .changes_state().long_running()
            .rest(RestBinding::new("POST", "/v1/privacy/enable")
                .max_body_bytes(SMALL_BODY_BYTES_MAX).error_statuses(&[422]))
            .handler(enable),
        Operation::new(Writer, Permission::Privacy, "adoptAccountKeys", "Let a restored ledger destroy the keys that it inherited.")
            .changes_state()
            .rest(RestBinding::new("POST", "/v1/privacy/adopt").error_statuses(&[422]))
            .handler(adopt),
        Operation::new(Writer, Permission::Privacy, "setRetention", "Replace the retention periods.")
            .changes_state()
            .rest(RestBinding::new("PUT", "/v1/privacy/retention")
                .max_body_bytes(SMALL_BODY_BYTES_MAX).error_statuses(&[422]))
            .handler(set_retention),
        Operation::new(Writer, Permission::Privacy, "setCardNumberRule", "Choose the fields in which what looks like a card number is stored instead of refused.")
            .changes_state()
            .rest(RestBinding::new("PUT", "/v1/privacy/card-numbers")
                .max_body_bytes(SMALL_BODY_BYTES_MAX).error_statuses(&[422]))
            .handler(set_card_number_rule),
        Operation::new(Writer, Permission::Privacy, "placeLegalHold", "Stop the erasure and the expiry of some accounts, or of everything.")
            .changes_state()
            .rest(RestBinding::new("POST", "/v1/legal-holds")
                .max_body_bytes(SMALL_BODY_BYTES_MAX).error_statuses(&[404, 422]))
            .handler(place_hold),
        Operation::new(Writer, Permission::Privacy, "releaseLegalHold", "End a legal hold.")
            .changes_state()
            .rest(RestBinding::new("POST", "/v1/legal-holds/end")
                .max_body_bytes(SMALL_BODY_BYTES_MAX).error_statuses(&[404, 422]))
            .handler(release_hold),
    ]
}

async fn status(state: &ApiState, call: &Call) -> RestResult<PrivacyStatus> {
    let service = state.gateway.controls.privacy_service(call.auth_request())?;
    let (controls, access) = (
        state.gateway.controls.controls(call.auth_request())?,
        state.gateway.access(),
    );
    let (privacy, counts) = (controls.privacy(), service.erasure_counts());
    let mut holds: Vec<StoredLegalHold> = privacy
        .holds()
        .map(|(name, (placed, hold))| StoredLegalHold {
            name: name.clone(),
            reason: hold.reason.clone(),
            everything: hold.covers_everything(),
            owner: hold.owner.map(Decimal),
            owner_has_accounts: None,
            account_ids: hold.accounts.iter().copied().map(Decimal).collect(),
            placed: Uint64(placed.at),
            placed_by: user_name(&access, placed.by),
        })
        .collect();
    for hold in &mut holds {
        if let Some(Decimal(owner)) = hold.owner {
            hold.owner_has_accounts = service.has_accounts(owner).await;
            if hold.owner_has_accounts.is_none() {
                break;
            }
        }
    }
    let other_retention = other_retention::describe(state).await;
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
        other_retention,
        legal_holds: holds,
        refuses_card_numbers: state.gateway.refuses_card_numbers(),
        card_number_exemptions: privacy.card_number_exemptions().iter().cloned().collect(),
    })
}

async fn get(state: ApiState, call: Call, input: Input) -> RestResult<PrivacyStatus> {
    params::parse_query(input.uri.query(), &[])?;
    status(&state, &call).await
}

async fn enable(state: ApiState, call: Call, mut input: Input<EnablePrivacy>) -> RestResult<PrivacyStatus> {
    let body = input.read(&state, &call).await?;
    let replaces = body.parse()?.replace_lost_keys;
    state
        .gateway
        .controls
        .enable_privacy(call.auth_request(), replaces == Some(true))
        .await?;
    status(&state, &call).await
}

/// Changes a setting, and waits a while for a run of the retention job that the change makes due.
async fn change(state: &ApiState, call: &Call, setting: PrivacySetting) -> RestResult<PrivacyStatus> {
    state
        .gateway
        .controls
        .set_privacy(call.auth_request(), setting)
        .await?;
    let done = state
        .gateway
        .controls
        .privacy_service(call.auth_request())?
        .wait_until(|privacy| {
            let retention = privacy.retention();
            privacy.last_expiry().is_some()
                || retention
                    .customer_text_days
                    .or(retention.closed_cases_days)
                    .is_none()
        });
    crate::shared::wait_for_follow_up(call, done).await;
    status_after_suspensions(state, call).await
}

async fn status_after_suspensions(state: &ApiState, call: &Call) -> RestResult<PrivacyStatus> {
    let service = state.gateway.controls.privacy_service(call.auth_request())?;
    crate::shared::wait_for_follow_up(call, service.wait_for_suspensions()).await;
    status(state, call).await
}

async fn adopt(state: ApiState, call: Call, _: Input) -> RestResult<PrivacyStatus> {
    change(&state, &call, PrivacySetting::Adopt).await
}

async fn set_retention(
    state: ApiState,
    call: Call,
    mut input: Input<RetentionPeriods>,
) -> RestResult<PrivacyStatus> {
    let RetentionPeriods {
        customer_text_days,
        closed_cases_days,
        grace_days,
    } = input.read(&state, &call).await?.parse()?;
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

async fn set_card_number_rule(
    state: ApiState,
    call: Call,
    mut input: Input<SetCardNumberRule>,
) -> RestResult<PrivacyStatus> {
    let SetCardNumberRule {
        refuse,
        exempt_fields,
    } = input.read(&state, &call).await?.parse()?;
    if refuse == Some(false) {
        return Err(invalid_field(
            "refuse",
            "must be true; list the fields that may be stored in exempt_fields",
        ));
    }
    let setting = match exempt_fields {
        Some(fields) => PrivacySetting::CardNumberExemptions(exemptions(fields)?),
        None if state.gateway.refuses_card_numbers() => return status(&state, &call).await,
        None => PrivacySetting::RefuseCardNumbers(true),
    };
    change(&state, &call, setting).await
}

fn exemptions(
    fields: Vec<api_types::values::ShortText>,
) -> Result<std::collections::BTreeSet<String>, ApiError> {
    const EXEMPTIONS_MAX: usize = 64;
    if fields.len() > EXEMPTIONS_MAX {
        return Err(invalid_field(
            "exempt_fields",
            format!("must have at most {EXEMPTIONS_MAX} items"),
        ));
    }
    let checked = |(index, field): (usize, api_types::values::ShortText)| {
        let is_member = field
            .0
            .strip_prefix("metadata.")
            .is_some_and(|name| !name.is_empty() && !card_numbers::contains(name));
        let is_detail = payments::details::Field::all().any(|it| it.to_string() == field.0);
        match is_member || is_detail || gateway::EXEMPTABLE_FIELDS.contains(&field.0.as_str()) {
            true => Ok(field.0),
            false => Err(invalid_field(
                &format!("exempt_fields/{index}"),
                format!(
                    "must be metadata.NAME, a payment's detail such as creditor.name, or one of {}",
                    gateway::EXEMPTABLE_FIELDS.join(", ")
                ),
            )),
        }
    };
    fields.into_iter().enumerate().map(checked).collect()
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

async fn place_hold(
    state: ApiState,
    call: Call,
    mut input: Input<PlaceLegalHold>,
) -> RestResult<PrivacyStatus> {
    let body = input.read(&state, &call).await?;
    let (body, gateway) = (body.parse()?, &state.gateway);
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
            .controls
            .compliance_account(call.auth_request(), AccountId(*account))
            .await?;
    }
    let controls = gateway.controls.controls(call.auth_request())?;
    if !controls
        .privacy()
        .holds()
        .any(|(known, (_, it))| *known == name && *it == hold)
    {
        gateway
            .controls
            .record_privacy(call.auth_request(), PrivacyAction::PlaceHold { name, hold })
            .await?;
    }
    status_after_suspensions(&state, &call).await
}

async fn release_hold(
    state: ApiState,
    call: Call,
    mut input: Input<ReleaseLegalHold>,
) -> RestResult<PrivacyStatus> {
    let ReleaseLegalHold { name } = input.read(&state, &call).await?.parse()?;
    change(&state, &call, PrivacySetting::ReleaseHold(name.0)).await
}
