//! Keeps what a person entered across Back, a reload and a lost session. Only the browser stores it, so any node can
//! serve the next request.

use crate::params::Params;
use crate::problem::Problem;
use crate::ui::{self, Tone};
use crate::visitor::Visitor;
use axum::extract::{FromRequest as _, Request};
use axum::http::StatusCode;
use axum::response::{IntoResponse as _, Response};
use maud::{Html, html};

/// Tells the script which form to post again after Back or a reload. Posting it must change nothing.
pub(crate) fn marker(form: &Params) -> Html {
    let encoded = form_urlencoded::Serializer::new(String::new())
        .extend_pairs(form.iter())
        .finish();
    html! { template data-resume=(encoded) {} }
}

fn is_typed_form(request: &Request) -> bool {
    let has = |name: &str, value: &str| request.headers().get(name).is_some_and(|it| it == value);
    !request.method().is_safe()
        && has("sec-fetch-mode", "navigate")
        && has("content-type", "application/x-www-form-urlencoded")
        && !matches!(request.uri().path(), "/console/logout" | "/console/preferences")
}

/// Answers a request whose visitor could not be identified. A form can be sent again after a login in another tab.
pub(crate) async fn unidentified(v: &Visitor, request: Request, problem: Problem) -> Response {
    if problem.status != StatusCode::UNAUTHORIZED || !is_typed_form(&request) {
        return v.failure(&problem);
    }
    let action = request.uri().path().to_owned();
    let Ok(form) = Params::from_request(request, &()).await else {
        return v.failure(&problem);
    };
    let fields = html! {
        (ui::notice(Tone::Warn, t!(v, "session-lost-hint")))
        @for (name, value) in form.iter() { (ui::hidden(name, value)) }
        p.actions {
            a.button.primary href="/login" target="_blank" { (t!(v, "proposal-log-in-again")) }
            button { (t!(v, "session-lost-continue")) }
        }
    };
    let content = html! { section.card.narrow { (ui::form(v, &action, fields)) } };
    (problem.status, v.page(&t!(v, "session-lost"), content)).into_response()
}
