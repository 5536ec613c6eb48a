//! Forms and their fields. They work without a script.

use crate::visitor::Visitor;
use maud::{Html, ToHtml, html};

/// A form that changes something. It is disabled while there is no writer, so render it after the page's reads.
pub(crate) fn form(v: &Visitor, action: &str, fields: Html) -> Html {
    html! { form method="post" action=(action) { fieldset.fields disabled[v.is_stale()] { (fields) } } }
}

pub(crate) fn hidden(name: &str, value: &str) -> Html {
    html! { input type="hidden" name=(name) value=(value); }
}

enum Control {
    Input(&'static str),
    Amount,
    Lines(u32),
    Select(Vec<(String, String)>),
}

/// A labelled control with its hint and error: `(Field::new("name", t!(v, "key"), form.get("name")).required())`.
/// Its name is also its id.
pub(crate) struct Field {
    name: String,
    label: String,
    value: String,
    control: Control,
    hint: Option<String>,
    error: Option<String>,
    is_required: bool,
}

impl Field {
    pub(crate) fn new(name: &str, label: String, value: &str) -> Self {
        Self {
            name: name.to_owned(),
            label,
            value: value.to_owned(),
            control: Control::Input("text"),
            hint: None,
            error: None,
            is_required: false,
        }
    }

    /// Sets the input's type, such as `date` or `password`.
    pub(crate) fn kind(self, kind: &'static str) -> Self {
        Self {
            control: Control::Input(kind),
            ..self
        }
    }

    /// Makes it a text input for which phones show digits.
    pub(crate) fn amount(self) -> Self {
        Self {
            control: Control::Amount,
            ..self
        }
    }

    /// Makes it a text area.
    pub(crate) fn lines(self, rows: u32) -> Self {
        Self {
            control: Control::Lines(rows),
            ..self
        }
    }

    /// Makes it a list of values and their labels.
    pub(crate) fn options<V: Into<String>>(self, options: impl IntoIterator<Item = (V, String)>) -> Self {
        let options = options.into_iter().map(|(value, label)| (value.into(), label));
        Self {
            control: Control::Select(options.collect()),
            ..self
        }
    }

    pub(crate) fn hint(self, hint: String) -> Self {
        Self {
            hint: Some(hint),
            ..self
        }
    }

    pub(crate) fn error(self, error: Option<String>) -> Self {
        Self { error, ..self }
    }

    pub(crate) fn required(self) -> Self {
        Self {
            is_required: true,
            ..self
        }
    }
}

impl ToHtml for Field {
    fn append_html_to(&self, output: &mut maud::Output) {
        output.push(self.render());
    }
}

impl Field {
    fn render(&self) -> Html {
        let Self {
            name,
            value,
            is_required,
            ..
        } = self;
        let note_id = (self.hint.is_some() || self.error.is_some()).then(|| format!("{name}-note"));
        let note = note_id.as_deref();
        let invalid = self.error.as_ref().map(|_| "true");
        let input = |kind: &str, mode: Option<&str>| {
            html! {
                input id=(name) name=(name) type=(kind) value=(value) inputmode=[mode] required[*is_required]
                    autocomplete="off" aria-describedby=[note] aria-invalid=[invalid];
            }
        };
        html! {
            div.field {
                label for=(name) { (self.label) }
                @match &self.control {
                    Control::Input(kind) => { (input(kind, None)) }
                    Control::Amount => { (input("text", Some("decimal"))) }
                    Control::Lines(rows) => {
                        textarea id=(name) name=(name) rows=(rows) required[*is_required] spellcheck="false"
                            aria-describedby=[note] aria-invalid=[invalid] { (value) }
                    }
                    Control::Select(options) => {
                        select id=(name) name=(name) required[*is_required] aria-describedby=[note] aria-invalid=[invalid] {
                            @for (option, label) in options { option value=(option) selected[option == value] { (label) } }
                        }
                    }
                }
                @if let Some(error) = &self.error {
                    p.error id=[note] { (error) }
                } @else if let Some(hint) = &self.hint {
                    p.muted id=[note] { (hint) }
                }
            }
        }
    }
}
