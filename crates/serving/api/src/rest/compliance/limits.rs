//! Handlers for limits.

use super::{invalid_field, page};
use crate::error::ApiError;
use crate::rest::cases::user_name;
use crate::rest::deserializer::from_body;
use crate::rest::handlers::{BufferedRequest, RestResult, json_response};
use crate::rest::params;
use crate::service::call::Call;
use crate::service::state::ApiState;
use api_types::compliance::limits::{LimitFigures, LimitInForce, LimitList, LimitOwner, SetLimit};
use api_types::values::{Decimal, Id, ShortText};
use axum::extract::{RawQuery, Request, State};
use controls::compliance::{Caps, ComplianceSetting, LimitSubject};
use ledger::AccountId;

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
    state.gateway.compliance_service(call.auth_request())?;
    let invalid = |name: &str, detail: &str| invalid_field(&format!("{prefix}{name}"), detail);
    let subject = match (owner.account_id, owner.user, owner.every.as_deref()) {
        (Some(Id(id)), None, None) => {
            let ledger = state
                .gateway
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

async fn respond(state: &ApiState, call: &Call, rows: Vec<Row>, next_offset: Option<u32>) -> RestResult {
    let subjects = rows.iter().map(|(ledger, shown, _)| (*ledger, *shown)).collect();
    let (usage, access) = (
        state.gateway.limit_usage(call.auth_request(), subjects).await?,
        state.gateway.access(),
    );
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
) -> RestResult {
    let controls = state.gateway.controls(call.auth_request())?;
    let rows = subjects.into_iter().filter_map(|(ledger, subject)| {
        let (owner, caps) = controls.compliance().limit_for(ledger, subject)?;
        Some((ledger, subject, (owner, *caps)))
    });
    respond(state, call, rows.collect(), None).await
}

pub(in crate::rest) async fn list(
    State(state): State<ApiState>,
    RawQuery(query): RawQuery,
    call: Call,
) -> RestResult {
    let values = params::parse_query(query.as_deref(), &["account_id", "user", "offset"])?;
    state.gateway.compliance_service(call.auth_request())?;
    let controls = state.gateway.controls(call.auth_request())?;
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
            let account = state.gateway.compliance_account(call.auth_request(), id).await?;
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

pub(in crate::rest) async fn set(State(state): State<ApiState>, call: Call, request: Request) -> RestResult {
    let input = BufferedRequest::read(&state, &call, request).await?;
    let limit: SetLimit = from_body(&input.body)?;
    let caps = Caps {
        hourly_count: limit.hourly_count,
        hourly_amount: limit.hourly_amount.map(|it| it.0),
        daily_count: limit.daily_count,
        daily_amount: limit.daily_amount.map(|it| it.0),
    };
    change(
        &state,
        &call,
        resolve_owner(limit.owner, &state, &call, "owner/").await?,
        Some(caps),
    )
    .await
}

pub(in crate::rest) async fn remove(
    State(state): State<ApiState>,
    call: Call,
    request: Request,
) -> RestResult {
    let input = BufferedRequest::read(&state, &call, request).await?;
    let owner: LimitOwner = from_body(&input.body)?;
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
) -> RestResult {
    let setting = ComplianceSetting::Limit {
        ledger,
        subject,
        caps,
    };
    state.gateway.set_compliance(call.auth_request(), setting).await?;
    respond_with_applicable(state, call, vec![(ledger, subject)]).await
}
