//! The sender of a request, as authenticated when the request or stream began.

use crate::Action;
use crate::login::NameRule;
use access_state::{Actor, Key};
use ledger::ActorId;
use serde::{Deserialize, Serialize};
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Instant;

/// The sender of a request. Only [`crate::Gateway::authenticate`] creates one.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Caller {
    pub identity: Identity,
    /// The client's address.
    pub client_ip: IpAddr,
    /// Whether another node forwarded the request.
    pub is_forwarded: bool,
    /// Whether the client asked that a request which needs approval becomes a proposal. `None` if it did not say.
    pub wants_proposal: Option<bool>,
    /// Whether the client asked that a payment with a hit, or one that needs approval, waits.
    pub wants_review: bool,
    /// What the request's audit record will say. `None` while the audit trail is off.
    pub audit_notes: Option<Arc<crate::AuditNotes>>,
    /// The durability that the request asked for and got. `None` without regions.
    pub durability: Option<Arc<crate::DurabilityNotes>>,
}

/// Who the sender is.
#[derive(Clone, Debug)]
pub enum Identity {
    /// A client without a credential.
    Anonymous,
    /// A client with a key that this node does not know, possibly because the node is lagging.
    Unknown,
    /// Another node of the cluster, on its own behalf.
    Member,
    /// The cluster's monitoring. It reads metrics, and books in its own ledger as the user `probe`.
    Monitor(Option<Arc<Actor>>),
    /// A person or a service account.
    User { actor: Arc<Actor>, proof: Proof },
}

/// The credential that a user presented.
#[derive(Clone, Debug)]
pub enum Proof {
    /// An API key, an invitation or a session.
    Key(Arc<Key>),
    Certificate,
    Token(Arc<TokenClaims>),
    /// The node itself reads events for one of the user's webhooks.
    Webhook,
}

/// The claims of a verified token from an identity provider.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct TokenClaims {
    pub issuer_url: String,
    pub subject: String,
    pub audiences: Vec<String>,
    pub name: Option<String>,
    /// The settings from which the name was derived.
    pub name_rule: Option<NameRule>,
    /// When the token expires, in nanoseconds since the epoch.
    pub ends: u64,
}

/// One operation of one caller.
#[derive(Clone, Copy)]
pub struct Request<'a> {
    pub action: &'static Action,
    pub caller: &'a Caller,
    pub deadline: Instant,
}

impl Caller {
    pub(crate) fn new(identity: Identity, client_ip: IpAddr) -> Self {
        Self {
            identity,
            client_ip,
            is_forwarded: false,
            wants_proposal: None,
            wants_review: false,
            audit_notes: None,
            durability: None,
        }
    }

    /// The actor id that the journal records. 0 is an anonymous client.
    #[must_use]
    pub fn actor_id(&self) -> ActorId {
        match &self.identity {
            Identity::User { actor, .. } | Identity::Monitor(Some(actor)) => ActorId(actor.number.into()),
            Identity::Anonymous | Identity::Unknown | Identity::Member | Identity::Monitor(None) => {
                ActorId(0)
            }
        }
    }

    /// The user as of authentication.
    #[must_use]
    pub fn actor(&self) -> Option<&Arc<Actor>> {
        match &self.identity {
            Identity::User { actor, .. } => Some(actor),
            _ => None,
        }
    }

    /// The key, invitation or session as of authentication.
    #[must_use]
    pub fn key(&self) -> Option<&Arc<Key>> {
        match &self.identity {
            Identity::User {
                proof: Proof::Key(key),
                ..
            } => Some(key),
            _ => None,
        }
    }
}
