//! The frame around every page: navigation, search, preferences and the content security policy.

use crate::i18n::Language;
use crate::problem::Problem;
use crate::ui::{self, Tone};
use crate::visitor::Visitor;
use crate::{
    assets, compliance, controls, menu, money, operations, overview, payment_files, reference, security,
    setup, webhooks,
};
use axum::http::{StatusCode, header};
use axum::response::{IntoResponse, Redirect, Response};
use maud::{DOCTYPE, Html, html};

pub(crate) const HOME: &str = "/console/";

const SECURITY_POLICY: &str = "default-src 'none'; style-src 'self'; script-src 'self'; img-src 'self'; \
    connect-src 'self'; form-action 'self'; base-uri 'none'; frame-ancestors 'none'; \
    require-trusted-types-for 'script'; trusted-types 'none'";

pub(crate) type PageResult = Result<Response, Problem>;

/// A link in the menu.
pub(crate) struct NavItem {
    /// The key of its message.
    pub(crate) label: &'static str,
    /// The link is marked as current on this path and below it.
    pub(crate) href: &'static str,
    /// The operation that a visitor needs to see the link. Use `me` for a page that is open to everyone.
    pub(crate) operation: &'static str,
}

/// The links of all areas, which [`menu`] arranges.
const AREAS: &[&[NavItem]] = &[
    overview::NAVIGATION,
    money::NAVIGATION,
    payment_files::NAVIGATION,
    compliance::NAVIGATION,
    controls::NAVIGATION,
    security::NAVIGATION,
    operations::NAVIGATION,
    webhooks::NAVIGATION,
    reference::NAVIGATION,
    setup::NAVIGATION,
];

pub(crate) fn navigation_items() -> impl Iterator<Item = &'static NavItem> {
    AREAS.iter().copied().flatten()
}

/// The menu link that a path belongs to.
pub(crate) fn section_of(path: &str) -> &'static str {
    let path = match path {
        _ if path.starts_with("/console/transactions/") => "/console/transfers",
        _ if path.starts_with("/console/clearances") => "/console/compliance-cases",
        _ => path,
    };
    let links = navigation_items().map(|item| item.href);
    links
        .filter(|href| path.starts_with(href))
        .max_by_key(|href| href.len())
        .unwrap_or(HOME)
}

/// Sends the browser to another page with `GET`, as after a successful form.
pub(crate) fn redirect(location: &str) -> Response {
    Redirect::to(location).into_response()
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Theme {
    System,
    Light,
    Dark,
}

impl Theme {
    const ALL: [Self; 3] = [Self::System, Self::Light, Self::Dark];

    pub(crate) fn name(self) -> &'static str {
        match self {
            Self::System => "system",
            Self::Light => "light",
            Self::Dark => "dark",
        }
    }

    pub(crate) fn from_name(name: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|theme| theme.name() == name)
    }
}

impl Visitor {
    /// A whole page. `title` becomes its `h1`, and the elements of `content` are stacked below it.
    pub(crate) fn page(&self, title: &str, content: Html) -> Response {
        let document = html! {
            (DOCTYPE)
            html lang=(self.language.tag()) data-theme=(self.theme.name()) {
                head {
                    meta charset="utf-8";
                    meta name="viewport" content="width=device-width, initial-scale=1";
                    title { (title) " · Shanraq" }
                    link rel="icon" href=(assets::url("icon.svg"));
                    link rel="stylesheet" href=(assets::url("console.css"));
                    script type="module" src=(assets::url("console.js")) {}
                }
                body {
                    header.sidebar {
                        a.skip href="#content" { (t!(self, "skip-to-content")) }
                        a.brand href=(HOME) { (Html::from_already_escaped_const(assets::ICON)) "Shanraq" }
                        button.menu type="button" popovertarget="navigation" { (t!(self, "menu")) }
                        (menu::sidebar(self))
                    }
                    main {
                        div.top { h1 id="content" tabindex="-1" { bdi { (title) } } (search_box(self)) (identity(self)) }
                        (menu::tabs(self))
                        @if self.is_stale() { (ui::notice(Tone::Warn, t!(self, "no-writer"))) }
                        @if self.me["time_zone_unreadable"] == true { (ui::notice(Tone::Warn, t!(self, "zone-unreadable"))) }
                        div id="offline" role="status" {
                            template { (ui::notice(Tone::Warn, t!(self, "refresh-failed"))) }
                        }
                        (content)
                    }
                    (footer(self))
                }
            }
        };
        (
            [(header::CONTENT_SECURITY_POLICY, SECURITY_POLICY)],
            axum::response::Html(document.into_string()),
        )
            .into_response()
    }

    pub(crate) fn problem_page(&self, problem: &Problem) -> Response {
        let title = match problem.status {
            StatusCode::ACCEPTED => t!(self, "proposal-status-pending"),
            StatusCode::FORBIDDEN => t!(self, "title-forbidden"),
            StatusCode::NOT_FOUND => t!(self, "title-not-found"),
            _ => t!(self, "title-failed"),
        };
        let content = html! {
            section.card {
                (ui::failed(self, problem))
                p.actions.centered {
                    @if problem.status.is_server_error() {
                        a.button href=(self.location) { (t!(self, "try-again")) }
                    }
                    a.button href=(HOME) { (t!(self, "go-home")) }
                }
            }
        };
        (problem.status, self.page(&title, content)).into_response()
    }
}

fn search_box(v: &Visitor) -> Html {
    let label = t!(v, "search-everything");
    html! {
        @if v.can("searchAccounts") {
            form.search role="search" method="post" action="/console/accounts" {
                input id="search" type="search" name="query" aria-label=(label) placeholder=(label)
                    aria-keyshortcuts="/" autocomplete="off" maxlength="140";
                kbd aria-hidden="true" { "/" }
            }
        }
    }
}

fn identity(v: &Visitor) -> Html {
    html! {
        @if let Some(name) = v.me["name"].as_str() {
            form.identity method="post" action="/console/logout" {
                a href="/login" { bdi { (name) } }
                button.quiet { (t!(v, "log-out")) }
            }
        }
    }
}

fn footer(v: &Visitor) -> Html {
    html! {
        footer {
            form method="post" action="/console/preferences" {
                input type="hidden" name="next" value=(v.location);
                div.switch role="group" aria-label=(t!(v, "language")) {
                    @for language in Language::ALL {
                        button name="language" value=(language.tag()) lang=(language.tag())
                            aria-pressed=(language == v.language) { (language.native_name()) }
                    }
                }
                div.switch role="group" aria-label=(t!(v, "theme")) {
                    @for theme in Theme::ALL {
                        button name="theme" value=(theme.name()) aria-pressed=(theme == v.theme) {
                            (t!(v, &format!("theme-{}", theme.name())))
                        }
                    }
                }
            }
            p { (t!(v, "footer-note", zone = v.zone_name())) }
        }
    }
}
