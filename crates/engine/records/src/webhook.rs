//! The plaintext of the documents about webhooks. The state machine sees only their ciphertext.

use serde::{Deserialize, Serialize};

/// An endpoint that receives events. Its JSON form is stored in the journal, and `null` stands for a removed one.
#[derive(Clone, Serialize, Deserialize)]
pub struct Webhook {
    /// The owner's actor id. 0 if authentication was disabled.
    pub owner: u128,
    /// Where events are sent.
    pub url: String,
    /// Empty selects all event types.
    pub types: Vec<String>,
    /// The most events in one request.
    pub batch_max: u32,
    /// In nanoseconds since 1970.
    pub created_at: u64,
    /// Signs the events.
    pub secret: String,
    /// Earlier secrets, oldest first, each with the time until which it signs too.
    pub previous_secrets: Vec<(String, u64)>,
    /// Where delivery starts. Each replay replaces it.
    pub start: WebhookProgress,
}

/// How far delivery has come. Its JSON form is stored in the journal.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct WebhookProgress {
    /// The number of replays. Progress from before the last one is ignored.
    pub generation: u64,
    /// The position in the event stream.
    pub cursor: String,
    /// The endpoint answered 410 Gone, which stops delivery until a replay.
    pub is_gone: bool,
}

impl Webhook {
    /// Whether the fields that an update can change are equal.
    #[must_use]
    pub fn has_settings_of(&self, other: &Self) -> bool {
        self.url == other.url && self.types == other.types && self.batch_max == other.batch_max
    }

    /// Whether it sends anything that the approval of `approved` did not cover.
    #[must_use]
    pub fn exceeds(&self, approved: &Self) -> bool {
        let is_approved = |kind: &String| {
            approved.types.contains(kind) || approved.types.is_empty() && !Self::is_account_event(kind)
        };
        let widens_to_all = self.types.is_empty() && !approved.types.is_empty();
        self.url != approved.url || widens_to_all || !self.types.iter().all(is_approved)
    }

    /// Whether events of this type are about accounts. An empty list of types does not select them.
    #[must_use]
    pub fn is_account_event(kind: &str) -> bool {
        kind.starts_with("account.")
    }

    /// The URL without its path and query.
    #[must_use]
    pub fn origin(&self) -> String {
        let (scheme, rest) = self.url.split_once("://").unwrap_or_default();
        let host = rest.split(['/', '?']).next().unwrap_or_default();
        format!("{scheme}://{host}")
    }

    /// What an auditor sees.
    #[must_use]
    pub fn without_secrets(self) -> Self {
        Self {
            url: self.origin(),
            secret: String::new(),
            previous_secrets: Vec::new(),
            ..self
        }
    }
}
