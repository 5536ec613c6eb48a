//! Handlers for users, service accounts, keys and policies. A key's secret appears only in the response that
//! creates it.
//!
//! The names and doc comments of the response types are published in the OpenAPI specification.

pub(crate) mod explain;
pub(crate) mod requests;
pub(crate) mod review;

use super::deserializer::from_body;
use super::handlers::{BufferedRequest, RestResult, json_response};
use super::params;
use crate::operations::OPERATIONS;
use crate::service::call::Call;
use crate::service::state::ApiState;
use access::{Access, Actor, ActorKind, Key};
use api_types::values::Uint64;
use auth::{AuthError, IssuedKey, issuer_name_of, login};
use axum::extract::{Path, RawQuery, Request, State};
use node::SystemClock;
use requests::{ChangeActor, CreateActor, CreateKey, EndKey, OpenAccess, RecoverAccess, SetPolicies};
use schemars::JsonSchema;
use serde::Serialize;
use std::collections::{BTreeMap, BTreeSet};

pub(crate) async fn bootstrap(State(state): State<ApiState>, call: Call, request: Request) -> RestResult {
    let input = BufferedRequest::read(&state, &call, request).await?;
    issued_key_response(
        state
            .gateway
            .bootstrap_access(call.auth_request(), from_body::<OpenAccess>(&input.body)?.into())
            .await?,
    )
}

pub(crate) async fn recover(State(state): State<ApiState>, call: Call, request: Request) -> RestResult {
    let input = BufferedRequest::read(&state, &call, request).await?;
    issued_key_response(
        state
            .gateway
            .recover_access(
                call.auth_request(),
                from_body::<RecoverAccess>(&input.body)?.into(),
            )
            .await?,
    )
}

pub(crate) async fn create_key(State(state): State<ApiState>, call: Call, request: Request) -> RestResult {
    let input = BufferedRequest::read(&state, &call, request).await?;
    issued_key_response(
        state
            .gateway
            .create_key(call.auth_request(), from_body::<CreateKey>(&input.body)?.into())
            .await?,
    )
}

/// A key that is valid only for setting a password and a second factor.
#[derive(Serialize, JsonSchema)]
pub(in crate::rest) struct GivenInvitation {
    /// The public part of the key.
    id: String,
    /// The secret to send as `Authorization: Bearer`.
    key: String,
    /// When the key expires, in nanoseconds since 1970.
    ends: Uint64,
    /// The proposal that a second person must approve before the key works.
    #[serde(skip_serializing_if = "Option::is_none")]
    proposal: Option<Uint64>,
    /// Present if `key` lacks its last 32 characters. The approver receives them.
    #[serde(skip_serializing_if = "Option::is_none")]
    partial: Option<bool>,
}

pub(crate) async fn invite_actor(
    State(state): State<ApiState>,
    call: Call,
    Path(name): Path<String>,
    RawQuery(query): RawQuery,
) -> RestResult {
    params::parse_query(query.as_deref(), &[])?;
    let issued = state.gateway.invite(call.auth_request(), name).await?;
    json_response(&GivenInvitation {
        id: issued.id,
        key: issued.secret,
        ends: Uint64(issued.expires_at_ns.expect("an invitation always expires")),
        proposal: issued.proposal.map(Uint64),
        partial: issued.is_partial.then_some(true),
    })
}

/// A new key. Its secret cannot be retrieved again.
#[derive(Serialize, JsonSchema)]
pub(in crate::rest) struct GivenKey {
    /// The public part of the key.
    id: String,
    /// The secret to send as `Authorization: Bearer`.
    key: String,
    /// When the key expires, in nanoseconds since 1970. Absent if it never expires.
    #[serde(skip_serializing_if = "Option::is_none")]
    ends: Option<Uint64>,
    /// The proposal that a second person must approve before the key works.
    #[serde(skip_serializing_if = "Option::is_none")]
    proposal: Option<Uint64>,
    /// Present if `key` lacks its last 32 characters. The approver receives them.
    #[serde(skip_serializing_if = "Option::is_none")]
    partial: Option<bool>,
}

fn issued_key_response(issued: IssuedKey) -> RestResult {
    json_response(&GivenKey {
        id: issued.id,
        key: issued.secret,
        ends: issued.expires_at_ns.map(Uint64),
        proposal: issued.proposal.map(Uint64),
        partial: issued.is_partial.then_some(true),
    })
}

pub(crate) async fn revoke_key(
    State(state): State<ApiState>,
    call: Call,
    Path(id): Path<String>,
    request: Request,
) -> RestResult {
    let input = BufferedRequest::read(&state, &call, request).await?;
    done_response(
        state
            .gateway
            .revoke_key(
                call.auth_request(),
                id,
                from_body::<EndKey>(&input.body)?.time_ns(),
            )
            .await,
    )
}

pub(crate) async fn create_actor(State(state): State<ApiState>, call: Call, request: Request) -> RestResult {
    let input = BufferedRequest::read(&state, &call, request).await?;
    done_response(
        state
            .gateway
            .add_user(call.auth_request(), from_body::<CreateActor>(&input.body)?.into())
            .await,
    )
}

pub(crate) async fn change_actor(
    State(state): State<ApiState>,
    call: Call,
    Path(name): Path<String>,
    request: Request,
) -> RestResult {
    let input = BufferedRequest::read(&state, &call, request).await?;
    let change = from_body::<ChangeActor>(&input.body)?.into();
    done_response_with_warnings(
        state
            .gateway
            .change_user(call.auth_request(), &name, change)
            .await?,
    )
}

pub(crate) async fn set_policies(State(state): State<ApiState>, call: Call, request: Request) -> RestResult {
    let input = BufferedRequest::read(&state, &call, request).await?;
    let update: SetPolicies = from_body(&input.body)?;
    let warnings = state
        .gateway
        .set_policies(call.auth_request(), update.policies, update.instead_of)
        .await?;
    done_response_with_warnings(warnings)
}

/// The change has taken effect.
#[derive(Serialize, JsonSchema)]
pub(in crate::rest) struct AccessChanged {
    /// Always `done`.
    #[schemars(extend("enum" = ["done"]))]
    result: &'static str,
    /// Possibly unintended effects. The change was still applied.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    warnings: Vec<String>,
}

pub(in crate::rest) fn done_response(result: Result<(), AuthError>) -> RestResult {
    result?;
    done_response_with_warnings(Vec::new())
}

fn done_response_with_warnings(warnings: Vec<String>) -> RestResult {
    json_response(&AccessChanged {
        result: "done",
        warnings,
    })
}

/// A user or service account.
#[derive(Serialize, JsonSchema)]
struct StoredActor<'a> {
    /// Permanently unique; consists of lower-case letters, digits and . _ - @ +
    name: &'a str,
    /// `person`: a user who logs in. `program`: a service account that uses keys.
    #[schemars(with = "String", extend("enum" = [ActorKind::Person, ActorKind::Program]))]
    kind: ActorKind,
    /// viewer, teller, accountant, approver, operator, security_officer, compliance_officer, auditor, administrator, or roles
    /// that your policies define.
    roles: &'a BTreeSet<String>,
    /// Values that policies can test, such as a department.
    attributes: &'a BTreeMap<String, String>,
    /// The kinds of credential that the user can authenticate with.
    credentials: BTreeSet<&'a str>,
    /// The user's subjects at identity providers, by issuer name.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    links: BTreeMap<&'a str, &'a str>,
    /// Whether the user is disabled.
    disabled: bool,
    /// When the user was created, in nanoseconds since 1970.
    created: Uint64,
    /// Increases with every change to the entry.
    revision: Uint64,
    /// The number that identifies the user in the journal and the change feed.
    number: Uint64,
}

impl<'a> StoredActor<'a> {
    fn new(access: &'a Access, actor: &'a Actor) -> Self {
        Self {
            name: &actor.name,
            kind: actor.kind,
            roles: &actor.roles,
            attributes: &actor.attributes,
            credentials: actor
                .credentials
                .keys()
                .map(|kind| login::factor_type(kind))
                .collect(),
            links: actor
                .links()
                .map(|(url, subject)| (issuer_name_of(access, url), subject))
                .collect(),
            disabled: actor.is_disabled,
            created: Uint64(actor.created),
            revision: Uint64(actor.revision),
            number: Uint64(actor.number),
        }
    }
}

/// All users and service accounts.
#[derive(Serialize, JsonSchema)]
pub(in crate::rest) struct ActorList<'a> {
    /// In order of creation.
    actors: Vec<StoredActor<'a>>,
}

pub(crate) async fn list_actors(
    State(state): State<ApiState>,
    RawQuery(query): RawQuery,
    _: Call,
) -> RestResult {
    params::parse_query(query.as_deref(), &[])?;
    let access = state.gateway.access();
    json_response(&ActorList {
        actors: access
            .actors()
            .map(|actor| StoredActor::new(&access, actor))
            .collect(),
    })
}

/// Keys and sessions.
#[derive(Serialize, JsonSchema)]
pub(in crate::rest) struct KeyList<'a> {
    /// Sorted by id.
    keys: Vec<StoredKey<'a>>,
}

pub(crate) async fn list_all_keys(
    State(state): State<ApiState>,
    RawQuery(query): RawQuery,
    _: Call,
) -> RestResult {
    params::parse_query(query.as_deref(), &[])?;
    key_list_response(&state, |_| true)
}

/// Lists the active keys and sessions that match the predicate, without their secrets.
pub(in crate::rest) fn key_list_response(state: &ApiState, include: impl Fn(&Key) -> bool) -> RestResult {
    let access: &Access = &state.gateway.access();
    let now = SystemClock::wall_clock_now();
    let keys = access
        .keys()
        .filter(|key| include(key) && access.is_key_valid(key, now));
    json_response(&KeyList {
        keys: keys.map(|key| StoredKey::new(access, key)).collect(),
    })
}

/// A key or session.
#[derive(Serialize, JsonSchema)]
struct StoredKey<'a> {
    /// The public part of the key.
    id: &'a str,
    /// The name of the key's owner.
    name: &'a str,
    /// When the key was created, in nanoseconds since 1970.
    made: Uint64,
    /// When the key expires, in nanoseconds since 1970. Absent if it never expires.
    #[serde(skip_serializing_if = "Option::is_none")]
    ends: Option<Uint64>,
    /// The permissions or operations that the key is limited to. Absent if it has all of its owner's.
    #[serde(skip_serializing_if = "Option::is_none")]
    scope: Option<&'a BTreeSet<String>>,
    /// The purpose of the key.
    note: &'a str,
    /// The login that created the session. Absent for a service account's key.
    #[serde(skip_serializing_if = "Option::is_none")]
    session: Option<SessionView<'a>>,
}

#[derive(Serialize, JsonSchema)]
#[schemars(inline)]
struct SessionView<'a> {
    /// The factors that the user authenticated with.
    factors: &'a BTreeSet<String>,
    /// The network that the user logged in from.
    network: &'a str,
}

impl<'a> StoredKey<'a> {
    fn new(access: &'a Access, key: &'a Key) -> Self {
        let owner = access.actor(ledger::ActorId(key.actor.into()));
        Self {
            id: &key.id,
            name: owner.map_or("", |owner| &owner.name),
            made: Uint64(key.made),
            ends: key.ends.map(Uint64),
            scope: key.scope.as_ref(),
            note: &key.note,
            session: key.session.as_ref().map(|session| SessionView {
                factors: &session.factors,
                network: &session.network,
            }),
        }
    }
}

/// The active Cedar policies.
#[derive(Serialize, JsonSchema)]
pub(in crate::rest) struct PoliciesInForce<'a> {
    /// Your custom policies.
    policies: &'a str,
    /// The policies of the built-in roles, which cannot be changed.
    roles: &'a str,
    /// Parts of the policies that are questionable or would now be rejected. They still apply.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    warnings: Vec<String>,
}

pub(crate) async fn get_policies(
    State(state): State<ApiState>,
    RawQuery(query): RawQuery,
    _: Call,
) -> RestResult {
    params::parse_query(query.as_deref(), &[])?;
    let access = state.gateway.access();
    json_response(&PoliciesInForce {
        policies: access.policies(),
        roles: policy::ROLES,
        warnings: state.gateway.policy_warnings(&access),
    })
}

/// Your identity and permissions.
#[derive(Serialize, JsonSchema)]
pub(in crate::rest) struct Me<'a> {
    /// Your user name, or null if you are not authenticated.
    name: Option<&'a str>,
    /// viewer, teller, accountant, approver, operator, security_officer, compliance_officer, auditor, administrator, or roles
    /// that your policies define.
    roles: Vec<&'a str>,
    /// The operations that you may call. Policies may still restrict ledgers, accounts and amounts.
    operations: Vec<&'a str>,
    /// Whether authentication is enabled.
    closed: bool,
}

pub(crate) async fn me(State(state): State<ApiState>, RawQuery(query): RawQuery, call: Call) -> RestResult {
    params::parse_query(query.as_deref(), &[])?;
    let access = state.gateway.access();
    let actor = call.caller.actor();
    let actions = OPERATIONS.iter().map(|operation| &operation.action);
    let allowed = actions.filter(|action| state.gateway.admit(&call.caller, action).is_ok());
    json_response(&Me {
        name: actor.map(|actor| actor.name.as_str()),
        roles: actor
            .iter()
            .flat_map(|actor| actor.roles.iter().map(String::as_str))
            .collect(),
        operations: allowed.map(|action| action.name).collect(),
        closed: access.requires_authentication(),
    })
}
