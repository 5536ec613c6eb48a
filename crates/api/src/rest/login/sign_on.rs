//! Single sign-on: to the identity provider and back. Owns: what a browser keeps meanwhile, and how a command line gets its session.
//!
//! Nothing is kept here. The browser holds what began, sealed, in a cookie; for the ledger's own page it gets its session in another.
//! Where a command line began it, the browser comes back to its port on this machine with a ticket, which is good for two minutes and
//! only with the word that the command line alone knows (RFC 8252, 7636).

use super::{given, requests};
use crate::browser::{SessionPlace, cookie};
use crate::call::Call;
use crate::edge::Edge;
use crate::error::ApiError;
use crate::rest::handlers::{Answer, Input};
use crate::rest::params;
use axum::body::Body;
use axum::extract::{Path, RawQuery, Request, State};
use axum::http::{HeaderMap, HeaderValue, StatusCode, Uri, header};
use axum::response::Response;
use serde::{Deserialize, Serialize};

const COOKIE: &str = "shanraq_login";
/// As long as an identity provider is waited for.
const COOKIE_S: u64 = 900;
/// Where people see that they are logged in.
const PAGE: &str = "/login";

/// A command line that waits on this machine.
#[derive(Clone, Debug, Serialize, Deserialize)]
struct CommandLine {
    port: u16,
    /// Base64url of the SHA-256 of the word that it will show.
    challenge: String,
}

/// Where the session goes once the browser is back.
#[derive(Serialize, Deserialize)]
struct Destination {
    command_line: Option<CommandLine>,
    /// Whether it goes on to the ledger's own page.
    #[serde(default)]
    to_page: bool,
}

pub(crate) async fn begin(
    State(edge): State<Edge>,
    _: Call,
    Path(name): Path<String>,
    RawQuery(query): RawQuery,
    uri: Uri,
    headers: HeaderMap,
) -> Answer {
    let known = ["port", "challenge", "page", "moved"];
    let [port, challenge, page, moved] = params::query(query.as_deref(), &known)?;
    let to_page = match page.as_deref() {
        None | Some("false") => false,
        Some("true") => true,
        Some(_) => return Err(ApiError::parameter("page", "must be true or false")),
    };
    let place = edge.gateway.sign_on_place(&name)?;
    let back = place.redirect();
    // The browser keeps a cookie for one host: the one that it will come back to.
    if let Some(elsewhere) = elsewhere(back, &uri, &headers)
        && moved.is_none()
    {
        let more = query
            .as_ref()
            .map_or_else(String::new, |query| format!("&{query}"));
        return redirect(&format!("{elsewhere}?moved=1{more}"), []);
    }
    let command_line = match (&port, &challenge) {
        (None, None) => None,
        (Some(port), Some(challenge)) => Some(CommandLine {
            port: port
                .parse()
                .ok()
                .filter(|port| *port > 0)
                .ok_or_else(|| ApiError::parameter("port", "must be a port"))?,
            challenge: challenge.clone().into_owned(),
        }),
        _ => return Err(ApiError::parameter("challenge", "and port are needed together")),
    };
    let (url, cookie) = edge
        .gateway
        .begin_sign_on(
            &place,
            Destination {
                command_line,
                to_page,
            },
        )
        .await?;
    redirect(&url, [set_cookie(&name, back, &cookie, COOKIE_S)?])
}

/// The address of this operation at the host that the browser comes back to, if that is another.
fn elsewhere(back: &str, uri: &Uri, headers: &HeaderMap) -> Option<String> {
    let host = match uri.authority() {
        // Over HTTP/2 the host stands there alone.
        Some(authority) => authority.as_str(),
        None => headers.get(header::HOST)?.to_str().ok()?,
    };
    let back: Uri = back.parse().ok()?;
    let authority = back.authority()?;
    let begin = back.path().strip_suffix("/back")?;
    let is_other = !authority.as_str().eq_ignore_ascii_case(host);
    is_other.then(|| format!("{}://{authority}{begin}", back.scheme_str().unwrap_or("https")))
}

fn set_cookie(name: &str, back: &str, value: &str, lasts_s: u64) -> Result<HeaderValue, ApiError> {
    let secure = if back.starts_with("https:") {
        "; Secure"
    } else {
        ""
    };
    let text =
        format!("{COOKIE}={value}; Path=/login/{name}; Max-Age={lasts_s}; HttpOnly; SameSite=Lax{secure}");
    HeaderValue::from_str(&text).map_err(|_| ApiError::Fault)
}

fn redirect(url: &str, cookies: impl IntoIterator<Item = HeaderValue>) -> Answer {
    let location = HeaderValue::from_str(url).map_err(|_| ApiError::Fault)?;
    let mut response = Response::new(Body::empty());
    *response.status_mut() = StatusCode::SEE_OTHER;
    let headers = response.headers_mut();
    headers.insert(header::LOCATION, location);
    headers.insert(header::CACHE_CONTROL, HeaderValue::from_static("no-store"));
    for cookie in cookies {
        headers.append(header::SET_COOKIE, cookie);
    }
    Ok(response)
}

pub(crate) async fn finish(
    State(edge): State<Edge>,
    call: Call,
    Path(name): Path<String>,
    RawQuery(query): RawQuery,
    headers: HeaderMap,
) -> Answer {
    let place = edge.gateway.sign_on_place(&name)?;
    let finished = edge.gateway.finish_sign_on(
        call.request(),
        &place,
        cookie(&headers, COOKIE),
        query.unwrap_or_default(),
    );
    let (
        signed_on,
        Destination {
            command_line,
            to_page,
        },
    ) = finished.await?;
    let forget = set_cookie(&name, place.redirect(), "", 0)?;
    if let Some(CommandLine { port, challenge }) = command_line {
        let ticket = edge.gateway.ticket(signed_on, challenge);
        return redirect(&format!("http://127.0.0.1:{port}/?ticket={ticket}"), [forget]);
    }
    let page_cookie = to_page
        .then(|| SessionPlace::cookie_at(place.redirect()))
        .transpose()?;
    let session = edge
        .gateway
        .open_signed_on_session(call.request(), signed_on)
        .await?;
    if let Some(page_cookie) = page_cookie {
        return redirect(
            PAGE,
            page_cookie
                .cookie(&session.key, session.lasts_s)
                .into_iter()
                .chain([forget]),
        );
    }
    let mut response = given(session, SessionPlace::Answer)?;
    response.headers_mut().insert(header::SET_COOKIE, forget);
    Ok(response)
}

/// The session of a command line whose browser came back.
pub(crate) async fn redeem(State(edge): State<Edge>, call: Call, request: Request) -> Answer {
    let input = Input::read(&edge, &call, request).await?;
    let (ticket, word) = requests::ticket(&input.body)?;
    given(
        edge.gateway.redeem_ticket(call.request(), &ticket, &word).await?,
        SessionPlace::Answer,
    )
}
