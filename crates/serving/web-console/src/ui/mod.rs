//! Components that pages share.
//!
//! The style sheet also has these classes: `grid` (equal columns that wrap), `columns` (two wide ones),
//! `actions` (a row of buttons), `button`, `primary`, `danger`, `quiet`, `muted`, `number` (a right-aligned
//! cell), `secondary` (a cell that phones omit), `id` and `visually-hidden`.
//!
//! An element with an `id` and `data-poll` is refreshed every five seconds from the same page, or from the
//! URL that the attribute gives.

mod chart;
mod form;

pub(crate) use chart::{Chart, Line, TimeChart, sparkline};
pub(crate) use form::{Field, form, hidden};

use crate::controls;
use crate::json::Json as _;
use crate::problem::Problem;
use crate::visitor::Visitor;
use maud::{Html, ToHtml, html};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Tone {
    Neutral,
    Good,
    Warn,
    Bad,
}

impl Tone {
    pub(crate) fn class(self) -> &'static str {
        match self {
            Self::Neutral => "neutral",
            Self::Good => "good",
            Self::Warn => "warn",
            Self::Bad => "bad",
        }
    }
}

pub(crate) fn card(title: &str, body: Html) -> Html {
    card_with(title, html! {}, body)
}

/// A card with links or badges beside its title.
pub(crate) fn card_with(title: &str, aside: Html, body: Html) -> Html {
    html! { section.card { div.card-head { h2 { (title) } (aside) } (body) } }
}

/// A card with one large figure. Put several in a `grid`.
pub(crate) fn stat(title: &str, value: &str, unit: &str, below: Html) -> Html {
    card(
        title,
        html! { p.figure { strong { (value) } " " span.muted { (unit) } } (below) },
    )
}

pub(crate) fn badge(tone: Tone, text: &str) -> Html {
    html! { span class={ "badge " (tone.class()) } { (text) } }
}

pub(crate) fn is_empty(content: &Html) -> bool {
    content.clone().into_string().is_empty()
}

/// A banner. Screen readers announce a bad one at once.
pub(crate) fn notice(tone: Tone, content: impl ToHtml) -> Html {
    let role = if tone == Tone::Bad { "alert" } else { "status" };
    html! { div class={ "notice " (tone.class()) } role=(role) { (content) } }
}

/// A table that scrolls sideways within its card if it must. `head` holds `th` elements and `rows` holds `tr`
/// elements. `label` must be unique on the page.
pub(crate) fn table(label: &str, head: Html, rows: Html) -> Html {
    html! {
        div.table role="group" aria-label=(label) tabindex="0" {
            table { thead { tr { (head) } } tbody { (rows) } }
        }
    }
}

/// Text that a person wrote, isolated from the direction of its surroundings. Empty if there is none.
pub(crate) fn user_text(text: Option<&str>) -> Html {
    html! { @if let Some(text) = text.filter(|text| !text.is_empty()) { bdi { (text) } } }
}

/// Names and values. Rows with an empty value are left out.
pub(crate) fn facts(rows: &[(String, Html)]) -> Html {
    html! {
        dl.facts {
            @for (name, value) in rows.iter().filter(|(_, value)| !is_empty(value)) {
                div { dt { (name) } dd { (value) } }
            }
        }
    }
}

/// Links to the first page, if this is not it, and to the next page, if there is one.
pub(crate) fn pagination(v: &Visitor, first: Option<&str>, next: Option<&str>) -> Html {
    html! {
        @if first.is_some() || next.is_some() {
            p.actions.pagination {
                @if let Some(first) = first { a.button href=(first) { (t!(v, "page-first")) } }
                @if let Some(next) = next { a.button href=(next) rel="next" { (t!(v, "page-next")) } }
            }
        }
    }
}

/// The state of a list without items. `next_step` may hold a hint or a button.
pub(crate) fn empty(message: &str, next_step: Html) -> Html {
    html! { div.state { p { strong { (message) } } (next_step) } }
}

/// The state of a panel whose data is forbidden or could not be read.
pub(crate) fn failed(v: &Visitor, problem: &Problem) -> Html {
    html! { div.state { (explanation(v, problem)) } }
}

/// A banner for a form whose request failed, or waits for approval.
pub(crate) fn problem_notice(v: &Visitor, problem: &Problem) -> Html {
    let tone = if problem.proposal().is_some() {
        Tone::Neutral
    } else {
        Tone::Bad
    };
    notice(tone, explanation(v, problem))
}

fn explanation(v: &Visitor, problem: &Problem) -> Html {
    if let Some(proposal) = problem.proposal() {
        return controls::waiting(v, proposal);
    }
    let has_detail = !problem.code().is_empty()
        && problem.document["result"].is_null()
        && problem.document["pointer"] != "/accounting_date";
    html! {
        p { strong { (problem.message(v.language)) } }
        @if has_detail { p.muted lang="en" { (problem.code()) ": " (problem.document.text("detail")) } }
    }
}
