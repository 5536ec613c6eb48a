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

use super::access::requests::EndKey;
use super::access::{done_response, key_list_response};
use super::deserializer::from_body;
use super::handlers::{BufferedRequest, RestResult, json_response};
use super::params;
use crate::error::ApiError;
use crate::middleware::browser::SessionDelivery;
use crate::service::call::Call;
use crate::service::state::ApiState;
use api_types::values::Uint64;
use auth::login::NewSession;
use axum::extract::{Path, RawQuery, Request, State};
use axum::http::header;
use requests::{Login, SetOwnLogin};
use schemars::JsonSchema;
use serde::Serialize;
use std::collections::BTreeSet;

pub(crate) async fn log_in(
    State(state): State<ApiState>,
    call: Call,
    delivery: SessionDelivery,
    request: Request,
) -> RestResult {
    let input = BufferedRequest::read(&state, &call, request).await?;
    session_response(
        state
            .gateway
            .log_in(call.auth_request(), from_body::<Login>(&input.body)?.try_into()?)
            .await?,
        delivery,
    )
}

/// A new session.
#[derive(Serialize, JsonSchema)]
pub(in crate::rest) struct GivenSession {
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
fn session_response(session: NewSession, delivery: SessionDelivery) -> RestResult {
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
pub(in crate::rest) struct BegunFactor {
    /// The secret to enter into an authenticator app.
    secret: String,
    /// The secret as an `otpauth://…` URI, to display as a QR code.
    link: String,
    /// Pass this to `setOwnLogin` within an hour, together with a code from the app.
    factor: String,
}

pub(crate) async fn begin_factor(
    State(state): State<ApiState>,
    call: Call,
    RawQuery(query): RawQuery,
) -> RestResult {
    params::parse_query(query.as_deref(), &[])?;
    let enrollment = state.gateway.begin_totp_enrollment(call.auth_request())?;
    json_response(&BegunFactor {
        secret: enrollment.secret,
        link: enrollment.otpauth_uri,
        factor: enrollment.encrypted_state,
    })
}

pub(crate) async fn set_own_login(
    State(state): State<ApiState>,
    call: Call,
    delivery: SessionDelivery,
    request: Request,
) -> RestResult {
    let input = BufferedRequest::read(&state, &call, request).await?;
    session_response(
        state
            .gateway
            .set_own_login(
                call.auth_request(),
                from_body::<SetOwnLogin>(&input.body)?.try_into()?,
            )
            .await?,
        delivery,
    )
}

pub(crate) async fn log_out(
    State(state): State<ApiState>,
    call: Call,
    delivery: SessionDelivery,
    RawQuery(query): RawQuery,
) -> RestResult {
    params::parse_query(query.as_deref(), &[])?;
    let mut response = done_response(state.gateway.log_out(call.auth_request()).await)?;
    let clear_cookie = delivery
        .set_cookie_header("", 0)
        .map(|it| (header::SET_COOKIE, it));
    response.headers_mut().extend(clear_cookie);
    Ok(response)
}

pub(crate) async fn list_own_keys(
    State(state): State<ApiState>,
    call: Call,
    RawQuery(query): RawQuery,
) -> RestResult {
    params::parse_query(query.as_deref(), &[])?;
    let actor = call
        .caller
        .actor()
        .ok_or(ApiError::Unauthenticated("a key is required"))?;
    key_list_response(&state, |key| key.actor == actor.number)
}

pub(crate) async fn revoke_own_key(
    State(state): State<ApiState>,
    call: Call,
    Path(id): Path<String>,
    request: Request,
) -> RestResult {
    let input = BufferedRequest::read(&state, &call, request).await?;
    let revoke_at_ns = from_body::<EndKey>(&input.body)?.time_ns();
    done_response(
        state
            .gateway
            .revoke_own_key(call.auth_request(), id, revoke_at_ns)
            .await,
    )
}
