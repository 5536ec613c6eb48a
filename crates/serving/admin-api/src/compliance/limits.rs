//! Handlers for limits.

use crate::shared::{invalid_field, page, user_name};
use api::error::ApiError;
use api::operations::RequiredNode::Writer;
use api::operations::{Operation, RestBinding, SMALL_BODY_BYTES_MAX};
use api::rest::endpoint::Endpoint;
use api::rest::input::Input;
use api::rest::params;
use api::rest::reply::{RestResult, json_response};
use api::service::call::Call;
use api::service::state::ApiState;
use api_types::compliance::limits::{LimitFigures, LimitInForce, LimitList, LimitOwner, SetLimit};
use api_types::values::{Decimal, Id, ShortText};
use controls_state::compliance::{Caps, LimitSubject};
use gateway::Permission;
use ledger::AccountId;

#[rustfmt::skip]
pub(crate) fn endpoints() -> Vec<Endpoint> {
    vec![
        Operation::new(Writer, Permission::Compliance, "listLimits", "List the limits, or those that apply to one account or user.")
            .rest(RestBinding::new("GET", "/v1/limits")
                .parameters(&["LimitAccount", "LimitUser", "ItemOffset"]).error_statuses(&[404]))
            .handler(list),
        Operation::new(Writer, Permission::Compliance, "setLimit", "Set or replace a limit. The response has the limit that now applies.")
            .changes_state()
            .rest(RestBinding::new("PUT", "/v1/limits").max_body_bytes(SMALL_BODY_BYTES_MAX).error_statuses(&[404, 422]))
            .handler(set),
        Operation::new(Writer, Permission::Compliance, "removeLimit", "Remove a limit. The response has the limit that applies instead, if any.")
            .changes_state()
            .rest(RestBinding::new("POST", "/v1/limits/end")
                .max_body_bytes(SMALL_BODY_BYTES_MAX).error_statuses(&[404, 422]))
            .handler(remove),
    ]
}

/// A ledger, the account or user that is shown, and the limit that applies to them.
type Row = (u32, LimitSubject, (LimitSubject, Caps));

fn user_subject(state: &ApiState, name: &str) -> Result<LimitSubject, ApiError> {
    let user = state.gateway.access().actor_by_name(name).map(|user| user.number);
    user.map(LimitSubject::User).ok_or(ApiError::NotFound("user"))
}

/// `prefix` is the path of the owner in the body.
async fn resolve_owner(
    owner: LimitOwner,
    state: &ApiState,
    call: &Call,
    prefix: &str,
) -> Result<(u32, LimitSubject), ApiError> {
    state.gateway.controls.compliance_service(call.auth_request())?;
    let invalid = |name: &str, detail: &str| invalid_field(&format!("{prefix}{name}"), detail);
    let subject = match (owner.account_id, owner.user, owner.every.as_deref()) {
        (Some(Id(id)), None, None) => {
            let ledger = state
                .gateway
                .controls
                .compliance_account(call.auth_request(), AccountId(id))
                .await?
                .ledger
                .0;
            return match owner.ledger.is_none_or(|given| given == ledger) {
                true => Ok((ledger, LimitSubject::Account(id))),
                false => Err(invalid("ledger", "is not the account's ledger")),
            };
        }
        (None, Some(ShortText(name)), None) => user_subject(state, &name)?,
        (None, None, Some("account")) => LimitSubject::EveryAccount,
        (None, None, Some("user")) => LimitSubject::EveryUser,
        (None, None, Some(_)) => return Err(invalid("every", "must be account or user")),
        _ => {
            return Err(invalid(
                "account_id",
                "exactly one of account_id, user and every is required",
            ));
        }
    };
    let ledger = owner.ledger.filter(|ledger| *ledger != 0);
    Ok((
        ledger.ok_or_else(|| invalid("ledger", "is required, and must be at least 1"))?,
        subject,
    ))
}

async fn respond(
    state: &ApiState,
    call: &Call,
    rows: Vec<Row>,
    next_offset: Option<u32>,
) -> RestResult<LimitList> {
    let subjects = rows.iter().map(|(ledger, shown, _)| (*ledger, *shown)).collect();
    let (usage, access) = (
        state
            .gateway
            .controls
            .limit_usage(call.auth_request(), subjects)
            .await?,
        state.gateway.access(),
    );
    let controls = state.gateway.controls.controls(call.auth_request())?;
    let calendar = controls.compliance().calendar();
    let limits = rows
        .into_iter()
        .zip(usage)
        .map(|((ledger, shown, (owner, caps)), used)| LimitInForce {
            ledger,
            account_id: match shown {
                LimitSubject::Account(id) => Some(Decimal(id)),
                _ => None,
            },
            user: match shown {
                LimitSubject::User(number) => user_name(&access, number),
                _ => None,
            },
            every: match owner {
                LimitSubject::EveryAccount => Some("account".to_owned()),
                LimitSubject::EveryUser => Some("user".to_owned()),
                _ => None,
            },
            caps: LimitFigures {
                hourly_count: caps.hourly_count,
                hourly_amount: caps.hourly_amount.map(Decimal),
                daily_count: caps.daily_count,
                daily_amount: caps.daily_amount.map(Decimal),
            },
            time_zone: calendar
                .filter(|_| caps.has_local_days)
                .map(|it| it.name().to_owned()),
            used: used.map(|used| LimitFigures {
                hourly_count: Some(used.hourly_count),
                hourly_amount: Some(Decimal(used.hourly_amount)),
                daily_count: Some(used.daily_count),
                daily_amount: Some(Decimal(used.daily_amount)),
            }),
        });
    json_response(&LimitList {
        limits: limits.collect(),
        next_offset,
    })
}

/// Responds with the limit that applies to each subject, where there is one.
async fn respond_with_applicable(
    state: &ApiState,
    call: &Call,
    subjects: Vec<(u32, LimitSubject)>,
) -> RestResult<LimitList> {
    let controls = state.gateway.controls.controls(call.auth_request())?;
    let rows = subjects.into_iter().filter_map(|(ledger, subject)| {
        let (owner, caps) = controls.compliance().limit_for(ledger, subject)?;
        Some((ledger, subject, (owner, *caps)))
    });
    respond(state, call, rows.collect(), None).await
}

async fn list(state: ApiState, call: Call, input: Input) -> RestResult<LimitList> {
    let values = params::parse_query(input.uri.query(), &["account_id", "user", "offset"])?;
    state.gateway.controls.compliance_service(call.auth_request())?;
    let controls = state.gateway.controls.controls(call.auth_request())?;
    let limits = controls.compliance().limits();
    let subjects = match params::given(&values) {
        [None, None, offset] => {
            let (rows, next) = page(
                limits.map(|((ledger, owner), caps)| (*ledger, *owner, (*owner, *caps))),
                offset,
            )?;
            return respond(&state, &call, rows, next).await;
        }
        [Some(id), None, _] => {
            let id = AccountId(params::parse_id("account_id", id)?);
            let account = state
                .gateway
                .controls
                .compliance_account(call.auth_request(), id)
                .await?;
            vec![(account.ledger.0, LimitSubject::Account(id.0))]
        }
        [None, Some(name), _] => {
            let (user, mut ledgers) = (
                user_subject(&state, name)?,
                limits.map(|(key, _)| key.0).collect::<Vec<_>>(),
            );
            ledgers.dedup();
            ledgers.into_iter().map(|ledger| (ledger, user)).collect()
        }
        _ => {
            return Err(ApiError::invalid_parameter(
                "user",
                "cannot be combined with account_id",
            ));
        }
    };
    respond_with_applicable(&state, &call, subjects).await
}

async fn set(state: ApiState, call: Call, mut input: Input<SetLimit>) -> RestResult<LimitList> {
    let limit: SetLimit = input.read(&state, &call).await?.parse()?;
    let caps = Caps {
        hourly_count: limit.hourly_count,
        hourly_amount: limit.hourly_amount.map(|it| it.0),
        daily_count: limit.daily_count,
        daily_amount: limit.daily_amount.map(|it| it.0),
        ..Caps::default()
    };
    change(
        &state,
        &call,
        resolve_owner(limit.owner, &state, &call, "owner/").await?,
        Some(caps),
    )
    .await
}

async fn remove(state: ApiState, call: Call, mut input: Input<LimitOwner>) -> RestResult<LimitList> {
    let owner: LimitOwner = input.read(&state, &call).await?.parse()?;
    change(
        &state,
        &call,
        resolve_owner(owner, &state, &call, "").await?,
        None,
    )
    .await
}

async fn change(
    state: &ApiState,
    call: &Call,
    (ledger, subject): (u32, LimitSubject),
    caps: Option<Caps>,
) -> RestResult<LimitList> {
    state
        .gateway
        .controls
        .set_limit(call.auth_request(), ledger, subject, caps)
        .await?;
    respond_with_applicable(state, call, vec![(ledger, subject)]).await
}
