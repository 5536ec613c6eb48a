//! REST handlers for logging in with a passkey and for managing one's own passkeys.

use super::requests::{BeginPasskeyLogin, CreateOwnPasskey, LoginWithPasskey, passkey_response};
use super::session_response;
use crate::middleware::browser::SessionDelivery;
use crate::rest::access::done_response;
use crate::rest::deserializer::from_body;
use crate::rest::handlers::{BufferedRequest, RestResult, json_response};
use crate::rest::params;
use crate::service::call::Call;
use crate::service::state::ApiState;
use api_types::values::{RawObject, Uint64};
use auth::login::PasskeyChallenge;
use axum::extract::{Path, RawQuery, Request, State};
use schemars::JsonSchema;
use serde::Serialize;
use serde_json::Value;

/// A WebAuthn challenge. It is valid for 10 minutes and can be used once.
#[derive(Serialize, JsonSchema)]
pub(in crate::rest) struct PasskeyQuestion {
    /// For `parseCreationOptionsFromJSON` or `parseRequestOptionsFromJSON` of `PublicKeyCredential`.
    #[schemars(with = "RawObject")]
    options: Value,
    /// The encrypted challenge. Send it back with the authenticator's response.
    question: String,
}

/// Renders a WebAuthn challenge in the form that browsers accept.
fn challenge_response(challenge: PasskeyChallenge) -> RestResult {
    json_response(&PasskeyQuestion {
        options: challenge.options,
        question: challenge.encrypted_state,
    })
}

pub(crate) async fn begin_login(State(state): State<ApiState>, call: Call, request: Request) -> RestResult {
    let input = BufferedRequest::read(&state, &call, request).await?;
    let name = from_body::<BeginPasskeyLogin>(&input.body)?
        .name
        .map(String::from);
    challenge_response(state.gateway.begin_passkey_login(name.as_deref())?)
}

pub(crate) async fn log_in(
    State(state): State<ApiState>,
    call: Call,
    delivery: SessionDelivery,
    request: Request,
) -> RestResult {
    let input = BufferedRequest::read(&state, &call, request).await?;
    let body: LoginWithPasskey = from_body(&input.body)?;
    session_response(
        state
            .gateway
            .log_in_with_passkey(call.auth_request(), passkey_response(body.question, body.answer))
            .await?,
        delivery,
    )
}

/// Your passkeys.
#[derive(Serialize, JsonSchema)]
pub(in crate::rest) struct PasskeyList<'a> {
    /// Sorted by id.
    passkeys: Vec<StoredPasskey<'a>>,
}

/// A passkey.
#[derive(Serialize, JsonSchema)]
struct StoredPasskey<'a> {
    /// The id that identifies the passkey in requests.
    id: &'a str,
    /// The display name chosen by its owner.
    name: &'a str,
    /// When the passkey was registered, in nanoseconds since 1970.
    made: Uint64,
    /// Whether the passkey is sufficient without a password, because its device verifies the user.
    proves_alone: bool,
}

pub(crate) async fn list_own(
    State(state): State<ApiState>,
    call: Call,
    RawQuery(query): RawQuery,
) -> RestResult {
    params::parse_query(query.as_deref(), &[])?;
    let passkeys = state.gateway.own_passkeys(call.auth_request())?;
    let views = passkeys.iter().map(|passkey| StoredPasskey {
        id: passkey.id(),
        name: passkey.name(),
        made: Uint64(passkey.created_at()),
        proves_alone: passkey.proves_alone(),
    });
    json_response(&PasskeyList {
        passkeys: views.collect(),
    })
}

pub(crate) async fn begin_registration(
    State(state): State<ApiState>,
    call: Call,
    RawQuery(query): RawQuery,
) -> RestResult {
    params::parse_query(query.as_deref(), &[])?;
    challenge_response(state.gateway.begin_own_passkey(call.auth_request())?)
}

pub(crate) async fn register(
    State(state): State<ApiState>,
    call: Call,
    delivery: SessionDelivery,
    request: Request,
) -> RestResult {
    let input = BufferedRequest::read(&state, &call, request).await?;
    let body: CreateOwnPasskey = from_body(&input.body)?;
    let name = body.name.map(String::from).unwrap_or_default();
    session_response(
        state
            .gateway
            .create_own_passkey(
                call.auth_request(),
                passkey_response(body.question, body.answer),
                name,
            )
            .await?,
        delivery,
    )
}

pub(crate) async fn remove_own(
    State(state): State<ApiState>,
    call: Call,
    Path(id): Path<String>,
    RawQuery(query): RawQuery,
) -> RestResult {
    params::parse_query(query.as_deref(), &[])?;
    done_response(state.gateway.remove_own_passkey(call.auth_request(), &id).await)
}
