//! Request credentials and the HTTP headers that carry them. Credentials are never printed.

use crate::Secret;
use std::fmt;
use std::sync::Arc;

/// The header with which a node proves its cluster membership to other nodes.
pub const MEMBER_HEADER: &str = "shanraq-member";

/// The credential sent with every request.
#[derive(Clone, Debug, Default)]
pub enum Token {
    /// No credential.
    #[default]
    None,
    /// A ledger API key.
    Key(Secret),
    /// A node's proof of cluster membership.
    Member(Secret),
    /// A user name and password, encoded for HTTP Basic authentication.
    Basic(Secret),
    /// An auth token that etcd issued in exchange for a password.
    Etcd(Secret),
}

impl Token {
    /// The name and value of the header that carries the credential.
    #[must_use]
    pub fn header(&self) -> Option<(&'static str, String)> {
        match self {
            Self::None => None,
            Self::Key(key) => Some(("authorization", format!("Bearer {}", key.reveal()))),
            Self::Basic(pair) => Some(("authorization", format!("Basic {}", pair.reveal()))),
            Self::Etcd(token) => Some(("authorization", token.reveal().to_owned())),
            Self::Member(proof) => Some((MEMBER_HEADER, proof.reveal().to_owned())),
        }
    }
}

/// Supplies the credential for each request, for a credential that changes while a connection is open.
#[derive(Clone)]
pub struct TokenSource(Arc<dyn Fn() -> Token + Send + Sync>);

impl TokenSource {
    /// Creates a source. `current` runs for every request, so it must not block.
    pub fn new(current: impl Fn() -> Token + Send + Sync + 'static) -> Self {
        Self(Arc::new(current))
    }

    /// The credential to send now.
    #[must_use]
    pub fn current(&self) -> Token {
        (self.0)()
    }
}

impl Default for TokenSource {
    fn default() -> Self {
        Self::new(Token::default)
    }
}

impl fmt::Debug for TokenSource {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("TokenSource(…)")
    }
}
