//! Single sign-on: redirects the browser to the identity provider and handles the callback.
//!
//! The node keeps no state. The browser holds the pending login in an encrypted cookie, and the login page
//! receives its session in a second cookie. If a command-line client started the login, the browser is
//! redirected to that client's loopback port with a ticket. The ticket is valid for two minutes and only with
//! the verifier that the client alone knows (RFC 8252, RFC 7636).

use crate::login::requests::RedeemTicket;
use crate::login::{GivenSession, session_response};
use api::error::ApiError;
use api::middleware::browser::{SessionDelivery, cookie_value};
use api::operations::RequiredNode::{AnyNode, Writer};
use api::operations::{Operation, RestBinding, SMALL_BODY_BYTES_MAX};
use api::rest::endpoint::{Endpoint, ResponseKind};
use api::rest::input::Input;
use api::rest::params;
use api::rest::reply::{Reply, RestResult, Untyped};
use api::service::call::Call;
use api::service::state::ApiState;
use axum::body::Body;
use axum::http::{HeaderMap, HeaderValue, StatusCode, Uri, header};
use axum::response::Response;
use gateway::Permission;
use serde::{Deserialize, Serialize};

const PENDING_LOGIN_COOKIE: &str = "shanraq_login";
/// How long a login at the identity provider may take.
const COOKIE_MAX_AGE_S: u64 = 900;
/// The page that shows users that they are logged in.
const LOGIN_PAGE_PATH: &str = "/login";

#[rustfmt::skip]
pub(crate) fn endpoints() -> Vec<Endpoint> {
    vec![
        Operation::new(AnyNode, Permission::Nothing, "beginSignOn", "Start single sign-on in a browser. A command-line client adds its port and a challenge.")
            .rest(RestBinding::new("GET", "/login/{name}").parameters(&["IssuerName", "Port", "Challenge", "ToPage"]).error_statuses(&[400, 404, 503]))
            .untyped_handler(ResponseKind::Redirect, begin),
        Operation::new(Writer, Permission::Nothing, "finishSignOn", "Finish single sign-on. The identity provider redirects the browser here.")
            .changes_state()
            .rest(RestBinding::new("GET", "/login/{name}/back").parameters(&["IssuerName"])
                .error_statuses(&[401, 404, 422, 503]))
            .handler(finish),
        Operation::new(Writer, Permission::Nothing, "redeemTicket", "Exchange a single sign-on ticket for a command-line session.")
            .changes_state()
            .rest(RestBinding::new("POST", "/v1/access/login/ticket")
                .max_body_bytes(SMALL_BODY_BYTES_MAX).error_statuses(&[401, 422]))
            .handler(redeem_ticket),
    ]
}

/// A command-line client that listens on the browser's machine.
#[derive(Clone, Debug, Serialize, Deserialize)]
struct CommandLineClient {
    port: u16,
    /// The base64url SHA-256 hash of the verifier that the client will present.
    challenge: String,
}

/// Where to deliver the session after the callback.
#[derive(Serialize, Deserialize)]
struct SessionDestination {
    command_line: Option<CommandLineClient>,
    /// Whether the browser continues to the login page.
    #[serde(default)]
    to_page: bool,
}

async fn begin(state: ApiState, _: Call, input: Input) -> RestResult<Untyped> {
    let name = input.path_value;
    let known_parameters = ["port", "challenge", "page", "moved"];
    let [port, challenge, page, already_redirected] =
        params::parse_query(input.uri.query(), &known_parameters)?;
    let to_page = match page.as_deref() {
        None | Some("false") => false,
        Some("true") => true,
        Some(_) => return Err(ApiError::invalid_parameter("page", "must be true or false")),
    };
    let provider = state.gateway.logins.sign_on_provider(&name)?;
    let callback_url = provider.redirect_uri();
    // Cookies are per host, so the login must start on the host of the callback URL.
    if let Some(start_url) = url_on_callback_host(callback_url, &input.uri, &input.headers)
        && already_redirected.is_none()
    {
        let extra_query = input
            .uri
            .query()
            .map_or_else(String::new, |query| format!("&{query}"));
        return redirect(&format!("{start_url}?moved=1{extra_query}"), []);
    }
    let command_line = match (&port, &challenge) {
        (None, None) => None,
        (Some(port), Some(challenge)) => Some(CommandLineClient {
            port: port.parse().ok().filter(|port| *port > 0).ok_or_else(|| {
                ApiError::invalid_parameter("port", "must be a port number from 1 to 65535")
            })?,
            challenge: challenge.clone().into_owned(),
        }),
        _ => {
            return Err(ApiError::invalid_parameter(
                "challenge",
                "must be given together with port",
            ));
        }
    };
    let (url, cookie) = state
        .gateway
        .logins
        .begin_sign_on(
            &provider,
            SessionDestination {
                command_line,
                to_page,
            },
        )
        .await?;
    redirect(
        &url,
        [pending_login_cookie(
            &name,
            callback_url,
            &cookie,
            COOKIE_MAX_AGE_S,
        )?],
    )
}

/// This operation's URL on the callback's host, if that differs from the request's host.
fn url_on_callback_host(callback: &str, uri: &Uri, headers: &HeaderMap) -> Option<String> {
    let host = match uri.authority() {
        // HTTP/2 carries the host only in the URI.
        Some(authority) => authority.as_str(),
        None => headers.get(header::HOST)?.to_str().ok()?,
    };
    let callback: Uri = callback.parse().ok()?;
    let authority = callback.authority()?;
    let begin_path = callback.path().strip_suffix("/back")?;
    let is_other_host = !authority.as_str().eq_ignore_ascii_case(host);
    is_other_host.then(|| {
        format!(
            "{}://{authority}{begin_path}",
            callback.scheme_str().unwrap_or("https")
        )
    })
}

fn pending_login_cookie(
    issuer_name: &str,
    callback_url: &str,
    value: &str,
    max_age_s: u64,
) -> Result<HeaderValue, ApiError> {
    let secure_attribute = if callback_url.starts_with("https:") {
        "; Secure"
    } else {
        ""
    };
    let text = format!(
        "{PENDING_LOGIN_COOKIE}={value}; Path=/login/{issuer_name}; Max-Age={max_age_s}; HttpOnly; SameSite=Lax{secure_attribute}"
    );
    HeaderValue::from_str(&text).map_err(|_| ApiError::Internal)
}

fn redirect<T>(url: &str, cookies: impl IntoIterator<Item = HeaderValue>) -> RestResult<T> {
    let location = HeaderValue::from_str(url).map_err(|_| ApiError::Internal)?;
    let mut response = Reply::new(Response::new(Body::empty()));
    *response.status_mut() = StatusCode::SEE_OTHER;
    let headers = response.headers_mut();
    headers.insert(header::LOCATION, location);
    headers.insert(header::CACHE_CONTROL, HeaderValue::from_static("no-store"));
    for cookie in cookies {
        headers.append(header::SET_COOKIE, cookie);
    }
    Ok(response)
}

async fn finish(state: ApiState, call: Call, input: Input) -> RestResult<GivenSession> {
    let name = input.path_value;
    let provider = state.gateway.logins.sign_on_provider(&name)?;
    let sign_on = state.gateway.logins.finish_sign_on(
        call.auth_request(),
        &provider,
        cookie_value(&input.headers, PENDING_LOGIN_COOKIE),
        input.uri.query().unwrap_or_default().to_owned(),
    );
    let (
        signed_on,
        SessionDestination {
            command_line,
            to_page,
        },
    ) = sign_on.await?;
    let clear_cookie = pending_login_cookie(&name, provider.redirect_uri(), "", 0)?;
    if let Some(CommandLineClient { port, challenge }) = command_line {
        let ticket = state.gateway.logins.issue_ticket(signed_on, challenge);
        return redirect(
            &format!("http://127.0.0.1:{port}/?ticket={ticket}"),
            [clear_cookie],
        );
    }
    let page_cookie = to_page
        .then(|| SessionDelivery::cookie_for_url(provider.redirect_uri()))
        .transpose()?;
    let session = state
        .gateway
        .logins
        .open_signed_on_session(call.auth_request(), signed_on)
        .await?;
    if let Some(page_cookie) = page_cookie {
        return redirect(
            LOGIN_PAGE_PATH,
            page_cookie
                .set_cookie_header(&session.key, session.lifetime_s)
                .into_iter()
                .chain([clear_cookie]),
        );
    }
    let mut response = session_response(session, SessionDelivery::ResponseBody)?;
    response.headers_mut().insert(header::SET_COOKIE, clear_cookie);
    Ok(response)
}

/// Exchanges a command-line client's ticket for a session.
async fn redeem_ticket(
    state: ApiState,
    call: Call,
    mut input: Input<RedeemTicket>,
) -> RestResult<GivenSession> {
    let body: RedeemTicket = input.read(&state, &call).await?.parse()?;
    session_response(
        state
            .gateway
            .logins
            .redeem_ticket(call.auth_request(), &body.ticket, &body.word.0)
            .await?,
        SessionDelivery::ResponseBody,
    )
}
