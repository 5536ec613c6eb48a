//! REST handlers for logging in and for managing one's own credentials. Secrets appear only in the response
//! that creates them.
//!
//! The names and doc comments of the body types here and in the submodules are published in the OpenAPI
//! specification.

pub(crate) mod issuers;
pub(crate) mod page;
pub(crate) mod passkeys;
pub(crate) mod requests;
pub(crate) mod sign_on;

use crate::access::requests::EndKey;
use crate::access::{AccessChanged, KeyList, done_response, key_list_response};
use api::error::ApiError;
use api::middleware::browser::SessionDelivery;
use api::operations::RequiredNode::Writer;
use api::operations::{Operation, RestBinding, SMALL_BODY_BYTES_MAX};
use api::rest::endpoint::Endpoint;
use api::rest::input::Input;
use api::rest::params;
use api::rest::reply::{RestResult, json_response};
use api::service::call::Call;
use api::service::state::ApiState;
use api_types::values::Uint64;
use axum::http::header;
use gateway::Permission;
use gateway::action::SpecialCredential;
use gateway::login::NewSession;
use qrcodegen::{QrCode, QrCodeEcc};
use requests::{Login, SetOwnLogin};
use schemars::JsonSchema;
use serde::Serialize;
use std::collections::BTreeSet;

#[rustfmt::skip]
pub(crate) fn endpoints() -> Vec<Endpoint> {
    vec![
        Operation::new(Writer, Permission::Nothing, "login", "Log in with a password and an authenticator app code.")
            .changes_state()
            .rest(RestBinding::new("POST", "/v1/access/login")
                .max_body_bytes(SMALL_BODY_BYTES_MAX).parameters(&["SessionPlace"]).error_statuses(&[401, 422]))
            .handler(log_in),
        Operation::new(Writer, Permission::OwnAccess, "beginOwnFactor", "Get a secret for your authenticator app. It takes effect once you confirm it with a code.")
            .open_to(SpecialCredential::Invitation)
            .rest(RestBinding::new("GET", "/v1/access/me/factor").error_statuses(&[422]))
            .handler(begin_factor),
        Operation::new(Writer, Permission::OwnAccess, "setOwnLogin", "Set a new password or second factor, and revoke your other sessions.")
            .open_to(SpecialCredential::Invitation).changes_state()
            .rest(RestBinding::new("POST", "/v1/access/me/login")
                .max_body_bytes(SMALL_BODY_BYTES_MAX).parameters(&["SessionPlace"]).error_statuses(&[422]))
            .handler(set_own_login),
        Operation::new(Writer, Permission::OwnAccess, "listOwnKeys", "List your keys and sessions.")
            .rest(RestBinding::new("GET", "/v1/access/me/keys"))
            .handler(list_own_keys),
        Operation::new(Writer, Permission::OwnAccess, "endOwnKey", "Revoke one of your keys or sessions, immediately or at a given time.")
            .changes_state()
            .rest(RestBinding::new("POST", "/v1/access/me/keys/{id}/end")
                .max_body_bytes(SMALL_BODY_BYTES_MAX).parameters(&["KeyId"]).error_statuses(&[404, 422]))
            .handler(revoke_own_key),
        Operation::new(Writer, Permission::OwnAccess, "logOut", "Revoke the current session.")
            .changes_state()
            .rest(RestBinding::new("POST", "/v1/access/me/logout").parameters(&["SessionPlace"]).error_statuses(&[422]))
            .handler(log_out),
    ]
}

async fn log_in(state: ApiState, call: Call, mut input: Input<Login>) -> RestResult<GivenSession> {
    let delivery = SessionDelivery::from_headers(&input.headers)?;
    let body = input.read(&state, &call).await?;
    session_response(
        state
            .gateway
            .logins
            .log_in(call.auth_request(), body.parse()?.try_into()?)
            .await?,
        delivery,
    )
}

/// A new session.
#[derive(Serialize, JsonSchema)]
pub(crate) struct GivenSession {
    /// The public part of the key.
    id: String,
    /// The secret to send as `Authorization: Bearer`.
    key: String,
    /// When the key expires, in nanoseconds since 1970.
    ends: Uint64,
    /// The operations that the session is limited to. Present if a second factor must be set up first.
    #[serde(skip_serializing_if = "Option::is_none")]
    scope: Option<BTreeSet<String>>,
    /// A device token to store and present at the next login.
    device: String,
    /// Each code is valid for one login without the authenticator app. They are shown only once.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    recovery_codes: Vec<String>,
}

/// The response to a login. A session that goes into a cookie is not in the body.
fn session_response(session: NewSession, delivery: SessionDelivery) -> RestResult<GivenSession> {
    let cookie = delivery.set_cookie_header(&session.key, session.lifetime_s);
    let mut response = json_response(&GivenSession {
        id: session.id,
        key: if cookie.is_some() {
            String::new()
        } else {
            session.key
        },
        ends: Uint64(session.expires_at_ns),
        scope: session.scope,
        device: session.device_token,
        recovery_codes: session.recovery_codes,
    })?;
    response
        .headers_mut()
        .extend(cookie.map(|it| (header::SET_COOKIE, it)));
    Ok(response)
}

/// A second factor that is being set up.
#[derive(Serialize, JsonSchema)]
pub(crate) struct BegunFactor {
    /// The secret to enter into an authenticator app.
    secret: String,
    /// The secret as an `otpauth://…` URI, to display as a QR code.
    link: String,
    /// The link as a QR code: its rows, with `1` for a dark module.
    qr_code: Vec<String>,
    /// Pass this to `setOwnLogin` within an hour, together with a code from the app.
    factor: String,
}

async fn begin_factor(state: ApiState, call: Call, input: Input) -> RestResult<BegunFactor> {
    params::parse_query(input.uri.query(), &[])?;
    let enrollment = state.gateway.logins.begin_totp_enrollment(call.auth_request())?;
    let code = QrCode::encode_text(&enrollment.otpauth_uri, QrCodeEcc::Medium).or(Err(ApiError::Internal))?;
    let row = |y: i32| {
        (0..code.size())
            .map(|x| if code.get_module(x, y) { '1' } else { '0' })
            .collect()
    };
    json_response(&BegunFactor {
        qr_code: (0..code.size()).map(row).collect(),
        secret: enrollment.secret,
        link: enrollment.otpauth_uri,
        factor: enrollment.encrypted_state,
    })
}

async fn set_own_login(
    state: ApiState,
    call: Call,
    mut input: Input<SetOwnLogin>,
) -> RestResult<GivenSession> {
    let delivery = SessionDelivery::from_headers(&input.headers)?;
    let body = input.read(&state, &call).await?;
    session_response(
        state
            .gateway
            .logins
            .set_own_login(call.auth_request(), body.parse()?.try_into()?)
            .await?,
        delivery,
    )
}

async fn log_out(state: ApiState, call: Call, input: Input) -> RestResult<AccessChanged> {
    let delivery = SessionDelivery::from_headers(&input.headers)?;
    params::parse_query(input.uri.query(), &[])?;
    let mut response = done_response(state.gateway.logins.log_out(call.auth_request()).await)?;
    let clear_cookie = delivery
        .set_cookie_header("", 0)
        .map(|it| (header::SET_COOKIE, it));
    response.headers_mut().extend(clear_cookie);
    Ok(response)
}

async fn list_own_keys(state: ApiState, call: Call, input: Input) -> RestResult<KeyList<'static>> {
    params::parse_query(input.uri.query(), &[])?;
    let actor = call
        .caller
        .actor()
        .ok_or(ApiError::Unauthenticated("a key is required"))?;
    key_list_response(&state, |key| key.actor == actor.number)
}

async fn revoke_own_key(state: ApiState, call: Call, mut input: Input<EndKey>) -> RestResult<AccessChanged> {
    let id = input.path_value.clone();
    let body = input.read(&state, &call).await?;
    let revoke_at_ns = body.parse()?.time_ns();
    done_response(
        state
            .gateway
            .logins
            .revoke_own_key(call.auth_request(), id, revoke_at_ns)
            .await,
    )
}
