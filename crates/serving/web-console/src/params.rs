//! The fields of a submitted form or a query string, and the encoding of URLs.

use axum::body::Bytes;
use axum::extract::{FromRequest, Request};
use axum::http::StatusCode;
use axum::response::{IntoResponse as _, Response};
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};

/// No page has a form with nearly as many fields.
pub(crate) const FIELDS_MAX: usize = 5_000;

/// The query string of a `GET` request, or the URL-encoded body of any other. It must be a handler's last
/// argument.
#[derive(Clone, Debug, Default)]
pub(crate) struct Params(Vec<(String, String)>);

impl Params {
    pub(crate) fn parse(encoded: &[u8]) -> Self {
        Self(
            form_urlencoded::parse(encoded)
                .into_owned()
                .take(FIELDS_MAX)
                .collect(),
        )
    }

    /// The first value of a field without surrounding spaces, or `""`.
    pub(crate) fn get(&self, name: &str) -> &str {
        let field = self.iter().find(|(field, _)| *field == name);
        field.map_or("", |(_, value)| value.trim())
    }

    /// Like [`Self::get`], but `None` for an empty field.
    pub(crate) fn given(&self, name: &str) -> Option<&str> {
        Some(self.get(name)).filter(|value| !value.is_empty())
    }

    pub(crate) fn set(&mut self, name: &str, value: impl Into<String>) {
        self.0.retain(|(field, _)| field != name);
        self.0.push((name.to_owned(), value.into()));
    }

    pub(crate) fn push(&mut self, name: String, value: String) {
        self.0.push((name, value));
    }

    /// All fields as they were sent, including repeated ones.
    pub(crate) fn iter(&self) -> impl Iterator<Item = (&str, &str)> {
        self.0.iter().map(|(name, value)| (name.as_str(), value.as_str()))
    }
}

impl<S: Send + Sync> FromRequest<S> for Params {
    type Rejection = Response;

    async fn from_request(request: Request, state: &S) -> Result<Self, Response> {
        let encoded = match request.method().is_safe() {
            true => Bytes::copy_from_slice(request.uri().query().unwrap_or_default().as_bytes()),
            false => Bytes::from_request(request, state)
                .await
                .map_err(|it| it.into_response())?,
        };
        if form_urlencoded::parse(&encoded).nth(FIELDS_MAX).is_some() {
            let reason = format!("the form has more than {FIELDS_MAX} fields");
            return Err((StatusCode::PAYLOAD_TOO_LARGE, reason).into_response());
        }
        Ok(Self::parse(&encoded))
    }
}

/// Encodes text as one path segment or query value.
pub(crate) fn encode(text: &str) -> String {
    const ESCAPED: &AsciiSet = &NON_ALPHANUMERIC
        .remove(b'*')
        .remove(b'-')
        .remove(b'.')
        .remove(b'_');
    utf8_percent_encode(text, ESCAPED).to_string()
}

/// Appends the parameters that are not empty to a path.
pub(crate) fn url(path: &str, parameters: &[(&str, &str)]) -> String {
    let given = parameters.iter().filter(|(_, value)| !value.is_empty());
    let pairs: Vec<String> = given
        .map(|(name, value)| format!("{name}={}", encode(value)))
        .collect();
    match pairs.is_empty() {
        true => path.to_owned(),
        false => format!("{path}?{}", pairs.join("&")),
    }
}
