//! The step between a form and a consequential action. The form is posted twice: the first time shows what
//! will happen, and the second time, with `confirmed`, does it.

use crate::params::Params;
use crate::ui;
use crate::visitor::Visitor;
use axum::response::Response;
use maud::html;

pub(crate) struct Confirmation<'a> {
    /// The page's title, which is a question.
    pub(crate) question: String,
    pub(crate) consequence: String,
    /// The label of the button that confirms.
    pub(crate) verb: String,
    /// Where the form was posted.
    pub(crate) action: &'a str,
    /// Where cancelling leads.
    pub(crate) back: &'a str,
}

impl Confirmation<'_> {
    /// Returns the page that asks, unless the form has been confirmed.
    pub(crate) fn ask(&self, v: &Visitor, form: &Params) -> Option<Response> {
        if form.get("confirmed") == "yes" {
            return None;
        }
        let fields = html! {
            p { (self.consequence) }
            @for (name, value) in form.iter().filter(|(name, _)| *name != "confirmed") { (ui::hidden(name, value)) }
            p.actions {
                button.primary name="confirmed" value="yes" { (self.verb) }
                a.button href=(self.back) { (t!(v, "ops-cancel")) }
            }
        };
        Some(v.page(
            &self.question,
            html! { section.card.narrow { (ui::form(v, self.action, fields)) } },
        ))
    }
}
