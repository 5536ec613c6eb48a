//! REST handlers for logging in with a passkey and for managing one's own passkeys.

use crate::access::{AccessChanged, done_response};
use crate::login::requests::{BeginPasskeyLogin, CreateOwnPasskey, LoginWithPasskey, passkey_response};
use crate::login::{GivenSession, session_response};
use api::middleware::browser::SessionDelivery;
use api::operations::RequiredNode::{Reader, Writer};
use api::operations::{Operation, RestBinding, SMALL_BODY_BYTES_MAX};
use api::rest::endpoint::Endpoint;
use api::rest::input::Input;
use api::rest::params;
use api::rest::reply::{RestResult, json_response};
use api::service::call::Call;
use api::service::state::ApiState;
use api_types::values::{RawObject, Uint64};
use gateway::Permission;
use gateway::action::SpecialCredential;
use gateway::login::PasskeyChallenge;
use schemars::JsonSchema;
use serde::Serialize;
use serde_json::Value;

#[rustfmt::skip]
pub(crate) fn endpoints() -> Vec<Endpoint> {
    vec![
        Operation::new(Writer, Permission::OwnAccess, "listOwnPasskeys", "List your passkeys.")
            .rest(RestBinding::new("GET", "/v1/access/me/passkeys").error_statuses(&[422]))
            .handler(list_own),
        Operation::new(Writer, Permission::OwnAccess, "beginOwnPasskey", "Get the WebAuthn options for registering a passkey.")
            .open_to(SpecialCredential::Invitation)
            .rest(RestBinding::new("GET", "/v1/access/me/passkeys/begin").error_statuses(&[422]))
            .handler(begin_registration),
        Operation::new(Writer, Permission::OwnAccess, "createOwnPasskey", "Register a passkey. The response contains a new session.")
            .open_to(SpecialCredential::Invitation).changes_state()
            .rest(RestBinding::new("POST", "/v1/access/me/passkeys")
                .max_body_bytes(SMALL_BODY_BYTES_MAX).parameters(&["SessionPlace"]).error_statuses(&[422]))
            .handler(register),
        Operation::new(Writer, Permission::OwnAccess, "endOwnPasskey", "Remove one of your passkeys, and revoke your other sessions.")
            .changes_state()
            .rest(RestBinding::new("POST", "/v1/access/me/passkeys/{id}/end")
                .parameters(&["PasskeyId"]).error_statuses(&[404, 422]))
            .handler(remove_own),
        Operation::new(Reader, Permission::Nothing, "beginPasskeyLogin", "Get the WebAuthn options for logging in with a passkey, alone or as a second factor.")
            .rest(RestBinding::new("POST", "/v1/access/login/passkey/begin")
                .max_body_bytes(SMALL_BODY_BYTES_MAX).error_statuses(&[422]))
            .handler(begin_login),
        Operation::new(Writer, Permission::Nothing, "loginWithPasskey", "Log in with a passkey and no password.")
            .changes_state()
            .rest(RestBinding::new("POST", "/v1/access/login/passkey")
                .max_body_bytes(SMALL_BODY_BYTES_MAX).parameters(&["SessionPlace"]).error_statuses(&[401, 422]))
            .handler(log_in),
    ]
}

/// A WebAuthn challenge. It is valid for 10 minutes and can be used once.
#[derive(Serialize, JsonSchema)]
pub(crate) struct PasskeyQuestion {
    /// For `parseCreationOptionsFromJSON` or `parseRequestOptionsFromJSON` of `PublicKeyCredential`.
    #[schemars(with = "RawObject")]
    options: Value,
    /// The encrypted challenge. Send it back with the authenticator's response.
    question: String,
}

/// Renders a WebAuthn challenge in the form that browsers accept.
fn challenge_response(challenge: PasskeyChallenge) -> RestResult<PasskeyQuestion> {
    json_response(&PasskeyQuestion {
        options: challenge.options,
        question: challenge.encrypted_state,
    })
}

async fn begin_login(
    state: ApiState,
    call: Call,
    mut input: Input<BeginPasskeyLogin>,
) -> RestResult<PasskeyQuestion> {
    let body = input.read(&state, &call).await?;
    let name = body.parse()?.name.map(String::from);
    challenge_response(state.gateway.logins.begin_passkey_login(name.as_deref())?)
}

async fn log_in(state: ApiState, call: Call, mut input: Input<LoginWithPasskey>) -> RestResult<GivenSession> {
    let delivery = SessionDelivery::from_headers(&input.headers)?;
    let body: LoginWithPasskey = input.read(&state, &call).await?.parse()?;
    session_response(
        state
            .gateway
            .logins
            .log_in_with_passkey(call.auth_request(), passkey_response(body.question, body.answer))
            .await?,
        delivery,
    )
}

/// Your passkeys.
#[derive(Serialize, JsonSchema)]
pub(crate) struct PasskeyList<'a> {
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

async fn list_own(state: ApiState, call: Call, input: Input) -> RestResult<PasskeyList<'static>> {
    params::parse_query(input.uri.query(), &[])?;
    let passkeys = state.gateway.logins.own_passkeys(call.auth_request())?;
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

async fn begin_registration(state: ApiState, call: Call, input: Input) -> RestResult<PasskeyQuestion> {
    params::parse_query(input.uri.query(), &[])?;
    challenge_response(state.gateway.logins.begin_own_passkey(call.auth_request())?)
}

async fn register(
    state: ApiState,
    call: Call,
    mut input: Input<CreateOwnPasskey>,
) -> RestResult<GivenSession> {
    let delivery = SessionDelivery::from_headers(&input.headers)?;
    let body: CreateOwnPasskey = input.read(&state, &call).await?.parse()?;
    let name = body.name.map(String::from).unwrap_or_default();
    session_response(
        state
            .gateway
            .logins
            .create_own_passkey(
                call.auth_request(),
                passkey_response(body.question, body.answer),
                name,
            )
            .await?,
        delivery,
    )
}

async fn remove_own(state: ApiState, call: Call, input: Input) -> RestResult<AccessChanged> {
    params::parse_query(input.uri.query(), &[])?;
    done_response(
        state
            .gateway
            .logins
            .remove_own_passkey(call.auth_request(), &input.path_value)
            .await,
    )
}
