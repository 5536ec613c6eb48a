//! A failed API call, and its explanation in the visitor's language.

use crate::i18n::Language;
use crate::json::Json as _;
use axum::http::StatusCode;
use axum::response::{IntoResponse, Response};
use serde_json::{Value, json};

/// An error response of the API. A handler that returns it shows the failed or forbidden page.
#[derive(Clone, Debug)]
pub(crate) struct Problem {
    pub(crate) status: StatusCode,
    /// The problem document, with `code`, `detail`, `pointer` and so on. It is null if there was none.
    pub(crate) document: Value,
}

impl Problem {
    pub(crate) fn from_status(status: StatusCode) -> Self {
        Self {
            status,
            document: Value::Null,
        }
    }

    /// A change was answered, but with a response that does not parse.
    pub(crate) fn unreadable_outcome() -> Self {
        Self {
            status: StatusCode::BAD_GATEWAY,
            document: json!({ "code": "API-0013", "detail": "the response could not be read" }),
        }
    }

    /// An error response. A request that became a proposal has not failed, so its page gets the status 202.
    pub(crate) fn from_response(status: StatusCode, mut document: Value) -> Self {
        if document["refused_by"].is_string() {
            document["result"] = document["refused_by"].take();
        }
        let mut problem = Self { status, document };
        if problem.proposal().is_some() {
            problem.status = StatusCode::ACCEPTED;
        }
        problem
    }

    /// The number of the proposal that the request became, if it waits for approval.
    pub(crate) fn proposal(&self) -> Option<&str> {
        self.document["proposal"]
            .as_str()
            .filter(|_| self.code() == "API-0060")
    }

    /// The stable code, such as `API-0019`.
    pub(crate) fn code(&self) -> &str {
        self.document.text("code")
    }

    /// The result code of a refusal, or the control that refused.
    pub(crate) fn result(&self) -> Option<&str> {
        self.document["result"].as_str()
    }

    /// Whether the refused id can never succeed.
    pub(crate) fn requires_new_id(&self) -> bool {
        self.document["new_id_required"] == true
    }

    /// The due time of a transfer that was not found because it is still scheduled.
    pub(crate) fn scheduled_for(&self) -> Option<u128> {
        let due = self.document["not_before"].as_str()?.parse().ok();
        due.filter(|_| self.document["state"] == "scheduled")
    }

    pub(crate) fn is_forbidden(&self) -> bool {
        self.status == StatusCode::FORBIDDEN
    }

    pub(crate) fn is_not_found(&self) -> bool {
        self.status == StatusCode::NOT_FOUND
    }

    /// Whether a change may have taken effect.
    pub(crate) fn is_outcome_unknown(&self) -> bool {
        self.status.is_server_error() && self.document["outcome"] != "nothing_done"
    }

    /// A sentence for the visitor, chosen by the result code or else the problem code.
    pub(crate) fn message(&self, language: Language) -> String {
        if let Some(result) = self.result() {
            return refusal(language, result);
        }
        if self.document["pointer"] == "/accounting_date" {
            return language.translate("financial-date-error", None);
        }
        let fallback = match self.status {
            StatusCode::FORBIDDEN => "problem-API-0019",
            StatusCode::NOT_FOUND => "problem-API-0016",
            _ => "problem-other",
        };
        let message = language.lookup(&format!("problem-{}", self.code()), None);
        message.unwrap_or_else(|| language.translate(fallback, None))
    }
}

/// Explains one of the ledger's result codes, such as `exceeds_credits`, or the control that refused a transfer.
pub(crate) fn refusal(language: Language, result: &str) -> String {
    let family = ["exists_with_different", "overflows"]
        .into_iter()
        .find(|prefix| result.starts_with(prefix));
    let message = language.lookup(&format!("refusal-{}", family.unwrap_or(result)), None);
    message.unwrap_or_else(|| format!("{} ({result})", language.translate("refusal-other", None)))
}

impl IntoResponse for Problem {
    /// Leaves the rendering to [`crate::visitor::identify`], which knows the visitor.
    fn into_response(self) -> Response {
        let mut response = self.status.into_response();
        response.extensions_mut().insert(self);
        response
    }
}
