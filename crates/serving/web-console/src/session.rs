//! The visitor's cookies: the choice of language and theme, and logging out.

use crate::i18n::Language;
use crate::layout::{HOME, PageResult, Theme, redirect};
use crate::params::{Params, url};
use crate::routing::post;
use crate::visitor::Visitor;
use axum::Router;
use axum::body::Body;
use axum::http::{HeaderMap, HeaderValue, Request, header};
use axum::response::Response;

pub(crate) const LANGUAGE_COOKIE: &str = "shanraq-language";
pub(crate) const THEME_COOKIE: &str = "shanraq-theme";
const PREFERENCE_AGE_S: u32 = 365 * 86_400;

pub(crate) fn routes() -> Router {
    Router::new()
        .route("/console/preferences", post(set_preferences))
        .route("/console/logout", post(log_out))
}

pub(crate) fn cookie<'a>(headers: &'a HeaderMap, name: &str) -> Option<&'a str> {
    let lines = headers
        .get_all(header::COOKIE)
        .into_iter()
        .filter_map(|line| line.to_str().ok());
    lines
        .flat_map(|line| line.split(';'))
        .find_map(|pair| pair.trim().strip_prefix(name)?.strip_prefix('='))
}

/// The page that a form asks to return to, if it is one of the console's.
fn next_page(form: &Params) -> Option<&str> {
    Some(form.get("next"))
        .filter(|next| next.starts_with(HOME) && next.bytes().all(|byte| byte.is_ascii_graphic()))
}

async fn set_preferences(form: Params) -> Response {
    let mut response = redirect(next_page(&form).unwrap_or(HOME));
    let choices = [
        (
            LANGUAGE_COOKIE,
            Language::from_tag(form.get("language")).map(Language::tag),
        ),
        (THEME_COOKIE, Theme::from_name(form.get("theme")).map(Theme::name)),
    ];
    for (name, value) in choices {
        let Some(value) = value else { continue };
        let cookie =
            format!("{name}={value}; Path=/console; Max-Age={PREFERENCE_AGE_S}; HttpOnly; SameSite=Lax");
        let cookie = HeaderValue::from_str(&cookie).expect("names and tags are printable ASCII");
        response.headers_mut().append(header::SET_COOKIE, cookie);
    }
    response
}

async fn log_out(v: Visitor, headers: HeaderMap, form: Params) -> PageResult {
    let mut request = Request::post("/v1/access/me/logout");
    // The API deletes the cookie that suits the origin, which a form omits under `no-referrer`.
    let host = headers.get(header::HOST).and_then(|host| host.to_str().ok());
    let is_plaintext =
        cookie(&headers, "__Host-shanraq-session").is_none() && cookie(&headers, "shanraq-session").is_some();
    if let Some(host) = host.filter(|_| is_plaintext) {
        request = request.header(header::ORIGIN, format!("http://{host}"));
    }
    let logged_out = v.raw(request, Body::empty()).await?;
    let mut response = redirect(&url("/login", &[("next", next_page(&form).unwrap_or_default())]));
    for cookie in logged_out.headers().get_all(header::SET_COOKIE) {
        response.headers_mut().append(header::SET_COOKIE, cookie.clone());
    }
    Ok(response)
}
