//! The page that shows a control's old and new values before they change.

use crate::params::Params;
use crate::visitor::Visitor;
use crate::{resume, ui};
use axum::response::Response;
use maud::{Html, html};

pub(super) struct Setting {
    pub(super) name: String,
    pub(super) old: String,
    pub(super) new: String,
}

/// The field with which the console's pages ask for a review. A script's form lacks it, and takes effect at once.
pub(super) const FIELD: (&str, &str) = ("review", "yes");

/// A form whose change is reviewed first.
pub(super) fn form(v: &Visitor, path: &str, fields: Html) -> Html {
    ui::form(v, path, html! { (ui::hidden(FIELD.0, FIELD.1)) (fields) })
}

pub(super) fn is_due(form: &Params) -> bool {
    form.get(FIELD.0) == FIELD.1 && form.get("confirmed") != "yes"
}

/// Asks to post `form`, which is not confirmed yet, to `path` again. Cancelling opens that path.
pub(super) fn page(v: &Visitor, path: &str, form: &Params, subject: Html, settings: &[Setting]) -> Response {
    let title = t!(v, "confirm-title");
    let head =
        html! { th { (t!(v, "change-setting")) } th { (t!(v, "change-old")) } th { (t!(v, "change-new")) } };
    let rows = html! {
        @for setting in settings {
            tr {
                td { (setting.name) }
                td { bdi { (setting.old) } }
                td { @if setting.new == setting.old { bdi.muted { (setting.new) } } @else { strong { bdi { (setting.new) } } } }
            }
        }
    };
    let fields = html! {
        @for (name, value) in form.iter().filter(|(name, _)| *name != "confirmed") { (ui::hidden(name, value)) }
        p.actions {
            button.primary name="confirmed" value="yes" { (t!(v, "confirm")) }
            a.button href=(path) { (t!(v, "ops-cancel")) }
        }
    };
    let content = html! {
        section.card.narrow { div { (subject) } (ui::table(&title, head, rows)) (ui::form(v, path, fields)) }
        (resume::marker(form))
    };
    v.page(&title, content)
}

/// The change that a switch makes. Its page offers only the opposite of the current state.
pub(super) fn switch(v: &Visitor, name: String, turns_on: bool) -> Setting {
    let state = |is_on: bool| t!(v, if is_on { "compliance-on" } else { "compliance-off" });
    Setting {
        name,
        old: state(!turns_on),
        new: state(turns_on),
    }
}
