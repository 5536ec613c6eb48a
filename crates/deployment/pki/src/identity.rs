//! Certificate identities: the roles, the valid names, and the URI by which services identify each other.

use crate::PkiError;
use std::fmt;
use std::str::FromStr;

/// A service's role in a cluster. Listeners authorize peers by role.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Role {
    /// A ledger node.
    Node,
    /// A member of etcd.
    Etcd,
    /// A PostgreSQL server.
    Postgres,
    /// Patroni's REST interface.
    Patroni,
    /// HAProxy.
    Balancer,
    /// PgBouncer.
    Pooler,
    /// The SQL projection.
    Projection,
    /// Monitoring: Prometheus, Alertmanager and a host's exporters.
    Monitor,
    /// A client outside the cluster.
    Client,
}

impl Role {
    /// All roles.
    pub const ALL: [Self; 9] = [
        Self::Node,
        Self::Etcd,
        Self::Postgres,
        Self::Patroni,
        Self::Balancer,
        Self::Pooler,
        Self::Projection,
        Self::Monitor,
        Self::Client,
    ];

    /// The role's name in certificates and on the command line.
    #[must_use]
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Node => "node",
            Self::Etcd => "etcd",
            Self::Postgres => "postgres",
            Self::Patroni => "patroni",
            Self::Balancer => "balancer",
            Self::Pooler => "pooler",
            Self::Projection => "projection",
            Self::Monitor => "monitor",
            Self::Client => "client",
        }
    }
}

impl fmt::Display for Role {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.as_str())
    }
}

impl FromStr for Role {
    type Err = PkiError;

    fn from_str(text: &str) -> Result<Self, PkiError> {
        let known = Self::ALL.into_iter().find(|role| role.as_str() == text);
        known.ok_or_else(|| {
            let all = Self::ALL.map(Self::as_str).join(", ");
            PkiError::field("role", format!("{text:?} is not a role; expected one of {all}"))
        })
    }
}

/// A service's role and name, displayed as `node/h1`.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Identity {
    role: Role,
    name: String,
}

/// The scheme of identity URIs.
const URI_SCHEME: &str = "shanraq:";

impl Identity {
    /// `name` must be a DNS label: lower-case letters, digits and `-`.
    ///
    /// # Errors
    /// [`PkiError::Field`].
    pub fn new(role: Role, name: &str) -> Result<Self, PkiError> {
        check_dns_label("name", name)?;
        let name = name.to_owned();
        Ok(Self { role, name })
    }

    /// The service's role.
    #[must_use]
    pub fn role(&self) -> Role {
        self.role
    }

    /// The service's name.
    #[must_use]
    pub fn name(&self) -> &str {
        &self.name
    }

    /// The certificate's common name, which etcd uses as the user name. All services on a host use the host's
    /// name, and a client's name can never equal a host's. Patroni has none, because it uses etcd's gateway,
    /// which rejects certificates with a common name. Monitoring has none either, so it is not an etcd user.
    #[must_use]
    pub fn common_name(&self) -> Option<String> {
        match self.role {
            Role::Patroni | Role::Monitor => None,
            Role::Client => Some(self.to_string()),
            _ => Some(self.name.clone()),
        }
    }

    /// The URI in the certificate, such as `shanraq:node/h1`.
    #[must_use]
    pub fn uri(&self) -> String {
        format!("{URI_SCHEME}{self}")
    }

    /// Returns `None` if the URI is not a valid identity URI.
    #[must_use]
    pub fn from_uri(uri: &str) -> Option<Self> {
        uri.strip_prefix(URI_SCHEME)?.parse().ok()
    }
}

impl fmt::Display for Identity {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/{}", self.role, self.name)
    }
}

impl FromStr for Identity {
    type Err = PkiError;

    fn from_str(text: &str) -> Result<Self, PkiError> {
        let parts = text.split_once('/');
        let (role, name) = parts
            .ok_or_else(|| PkiError::field("name", format!("{text:?} is not ROLE/NAME, such as node/h1")))?;
        Self::new(role.parse()?, name)
    }
}

pub(crate) fn check_dns_label(field: &'static str, text: &str) -> Result<(), PkiError> {
    let is_allowed = |c: char| c.is_ascii_lowercase() || c.is_ascii_digit() || c == '-';
    let is_label = (1..=63).contains(&text.len())
        && text.chars().all(is_allowed)
        && !text.starts_with('-')
        && !text.ends_with('-');
    if is_label {
        return Ok(());
    }
    let problem =
        format!("{text:?} must be 1 to 63 lower-case letters, digits or `-`, with no `-` at either end");
    Err(PkiError::field(field, problem))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn identity_round_trips_through_its_uri_and_other_uris_are_rejected() {
        for role in Role::ALL {
            let identity = Identity::new(role, "h1").unwrap();
            assert_eq!(Identity::from_uri(&identity.uri()), Some(identity));
        }
        for other in [
            "spiffe://node/h1",
            "shanraq:node",
            "shanraq:admin/h1",
            "shanraq:node/h1/x",
            "shanraq:node/H1",
        ] {
            assert_eq!(Identity::from_uri(other), None, "{other}");
        }
    }

    #[test]
    fn invalid_dns_label_is_rejected_with_the_field_name() {
        for name in ["", "h.1", "H1", "-h", "h-", "h 1", &"h".repeat(64)] {
            let message = Identity::new(Role::Node, name).unwrap_err().to_string();
            assert!(message.starts_with("PKI-0003: name: "), "{message}");
        }
    }
}
