//! The request bodies of access control operations. Type names and doc comments are published in the OpenAPI
//! specification.

use access_state::ActorKind;
use api_types::values::{List, Map, Name, ShortText, Subject, Timestamp, Uint64};
use gateway::{Bootstrap, NewKey, NewUser, Recovery, UserChange};
use ledger::TimestampNs;
use schemars::JsonSchema;
use serde::Deserialize;

const ENTRIES_MAX: usize = 64;

type NameList = List<Name, ENTRIES_MAX>;
type Attributes = Map<ShortText, ShortText, ENTRIES_MAX, true>;

/// The first administrator.
#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct OpenAccess {
    /// Permanently unique; consists of lower-case letters, digits and . _ - @ +
    name: ShortText,
    /// The current time, in seconds since 1970.
    #[schemars(required)]
    time: Option<Uint64>,
    /// Proves that the caller has the ledger's key file; see `shanraq access init`. The time and proof of a setup
    /// link yield an invitation instead of a permanent key.
    proof: ShortText,
}

impl From<OpenAccess> for Bootstrap {
    fn from(body: OpenAccess) -> Self {
        Self {
            name: body.name.0,
            time_s: body.time.map_or(0, |time| time.0),
            proof: body.proof.0,
        }
    }
}

/// A new key for an administrator.
#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct RecoverAccess {
    /// An existing administrator, or a new one if no user has this name.
    name: ShortText,
    /// The current time, in nanoseconds since 1970. Must be later than that of the previous proof, so each
    /// proof is valid only once.
    time: Timestamp,
    /// Proves that the caller has the ledger's key file; see `shanraq access recover`.
    proof: ShortText,
    /// Whether to revoke all other keys and sessions of this administrator.
    ends_others: Option<bool>,
    /// Whether to turn two-person approval off, because no approver can log in any more.
    disables_approval: Option<bool>,
}

impl From<RecoverAccess> for Recovery {
    fn from(body: RecoverAccess) -> Self {
        Self {
            name: body.name.0,
            time: TimestampNs(body.time.0),
            proof: body.proof.0,
            revokes_others: body.ends_others.unwrap_or(false),
            disables_approval: body.disables_approval.unwrap_or(false),
        }
    }
}

/// A new user or service account.
#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct CreateActor {
    /// Permanently unique; consists of lower-case letters, digits and . _ - @ +
    name: ShortText,
    /// `person`: a user who logs in. `program`: a service account that uses keys.
    #[schemars(with = "String", extend("enum" = [ActorKind::Person, ActorKind::Program]))]
    kind: ActorKind,
    /// viewer, teller, accountant, approver, operator, security_officer, compliance_officer, auditor, administrator, or roles
    /// that your policies define.
    roles: Option<NameList>,
    /// Values that policies can test, such as a department.
    attributes: Option<Attributes>,
}

impl From<CreateActor> for NewUser {
    fn from(body: CreateActor) -> Self {
        Self {
            name: body.name.0,
            kind: body.kind,
            roles: body.roles.map(List::collect).unwrap_or_default(),
            attributes: body.attributes.map(|map| map.0).unwrap_or_default(),
        }
    }
}

/// Changes to a user. Omitted fields are unchanged.
#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct ChangeActor {
    /// viewer, teller, accountant, approver, operator, security_officer, compliance_officer, auditor, administrator, or roles
    /// that your policies define.
    roles: Option<NameList>,
    /// Values that policies can test, such as a department.
    attributes: Option<Attributes>,
    /// Whether the user is disabled. Disabling revokes their keys and sessions.
    disabled: Option<bool>,
    /// The expected revision. If the current one differs, nothing is changed.
    revision: Option<Uint64>,
    /// Subjects (`sub`) to link, by issuer name. An empty subject removes the link; other links are
    /// unchanged.
    links: Option<Map<String, Subject, ENTRIES_MAX, false>>,
}

impl From<ChangeActor> for UserChange {
    fn from(body: ChangeActor) -> Self {
        let links = body.links.into_iter().flat_map(|map| map.0);
        Self {
            roles: body.roles.map(List::collect),
            attributes: body.attributes.map(|map| map.0),
            is_disabled: body.disabled,
            revision: body.revision.map(|revision| revision.0),
            links: links
                .map(|(issuer, subject)| (issuer, (!subject.is_empty()).then_some(subject)))
                .collect(),
        }
    }
}

/// A new key.
#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct CreateKey {
    /// The name of the key's owner.
    name: ShortText,
    /// When the key expires, in nanoseconds since 1970. Default: never.
    ends: Option<Timestamp>,
    /// The permissions or operations that the key is limited to. Default: all of its owner's.
    scope: Option<NameList>,
    /// The purpose of the key.
    note: Option<ShortText>,
}

impl From<CreateKey> for NewKey {
    fn from(body: CreateKey) -> Self {
        Self {
            name: body.name.0,
            expires_at_ns: body.ends.map(|time| time.0),
            scope: body.scope.map(List::collect),
            note: body.note.map(String::from).unwrap_or_default(),
        }
    }
}

/// A request to revoke a key or session.
#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct EndKey {
    /// When the revocation takes effect, in nanoseconds since 1970. Default: immediately.
    ends: Option<Timestamp>,
}

impl EndKey {
    /// When to revoke the key; 0 means immediately.
    pub(crate) fn time_ns(self) -> u64 {
        self.ends.map_or(0, |time| time.0)
    }
}

/// New Cedar policies.
#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct SetPolicies {
    /// The complete set of policies.
    pub policies: String,
    /// The expected current policies. If the active ones differ, nothing is changed.
    pub instead_of: Option<String>,
}
