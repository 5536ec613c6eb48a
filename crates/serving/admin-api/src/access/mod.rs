//! Handlers for users, service accounts, keys and policies. A key's secret appears only in the response that
//! creates it.
//!
//! The names and doc comments of the response types are published in the OpenAPI specification.

pub(crate) mod explain;
pub(crate) mod requests;
pub(crate) mod review;

use access_state::{Access, Actor, ActorKind, Key};
use api::operations::RequiredNode::{AnyNode, Writer};
use api::operations::{Operation, RequiredShard, RestBinding, SMALL_BODY_BYTES_MAX};
use api::rest::endpoint::Endpoint;
use api::rest::input::Input;
use api::rest::params;
use api::rest::reply::{RestResult, json_response};
use api::service::call::Call;
use api::service::state::ApiState;
use api_types::values::Uint64;
use gateway::action::SpecialCredential;
use gateway::{AuthError, IssuedKey, Permission, issuer_name_of, login};
use node::SystemClock;
use requests::{ChangeActor, CreateActor, CreateKey, EndKey, OpenAccess, RecoverAccess, SetPolicies};
use schemars::JsonSchema;
use serde::Serialize;
use std::collections::{BTreeMap, BTreeSet};

#[rustfmt::skip]
pub(crate) fn endpoints() -> Vec<Endpoint> {
    vec![
        Operation::new(Writer, Permission::Nothing, "openAccess", "Create the first administrator and enable authentication.")
            .changes_state()
            .rest(RestBinding::new("POST", "/v1/access/open")
                .max_body_bytes(SMALL_BODY_BYTES_MAX).error_statuses(&[422]))
            .handler(bootstrap),
        Operation::new(Writer, Permission::Nothing, "recoverAccess", "Issue a new administrator key to the holder of the ledger's key file.")
            .changes_state()
            .rest(RestBinding::new("POST", "/v1/access/recover")
                .max_body_bytes(SMALL_BODY_BYTES_MAX).error_statuses(&[422]))
            .handler(recover),
        Operation::new(AnyNode, Permission::Nothing, "me", "Get your identity and the operations that you may call.")
            .on_shard(RequiredShard::Any).identifies_caller()
            .rest(RestBinding::new("GET", "/v1/access/me"))
            .handler(me),
        Operation::new(Writer, Permission::ReadAccess, "listActors", "List users and service accounts with their roles.")
            .rest(RestBinding::new("GET", "/v1/access/actors"))
            .handler(list_actors),
        Operation::new(Writer, Permission::ManageAccess, "createActor", "Create a user or service account.")
            .changes_state()
            .rest(RestBinding::new("POST", "/v1/access/actors")
                .max_body_bytes(SMALL_BODY_BYTES_MAX).error_statuses(&[422]))
            .handler(create_actor),
        Operation::new(Writer, Permission::ManageAccess, "changeActor", "Change a user's roles, attributes or links to identity providers, or disable them.")
            .changes_state()
            .rest(RestBinding::new("PUT", "/v1/access/actors/{name}")
                .max_body_bytes(SMALL_BODY_BYTES_MAX).parameters(&["ActorName"]).error_statuses(&[422]))
            .handler(change_actor),
        Operation::new(Writer, Permission::ReadAccess, "listKeys", "List active keys and sessions, without their secrets.")
            .rest(RestBinding::new("GET", "/v1/access/keys"))
            .handler(list_all_keys),
        Operation::new(Writer, Permission::ManageAccess, "createKey", "Create a key. Its secret is shown only once.")
            .changes_state()
            .rest(RestBinding::new("POST", "/v1/access/keys")
                .max_body_bytes(SMALL_BODY_BYTES_MAX).error_statuses(&[422]))
            .handler(create_key),
        Operation::new(Writer, Permission::ManageAccess, "endKey", "Revoke a key or session, immediately or at a given time.")
            .changes_state()
            .rest(RestBinding::new("POST", "/v1/access/keys/{id}/end")
                .max_body_bytes(SMALL_BODY_BYTES_MAX).parameters(&["KeyId"]).error_statuses(&[422]))
            .handler(revoke_key),
        Operation::new(Writer, Permission::ReadAccess, "getPolicies", "Get the active policies.")
            .open_to(SpecialCredential::RecoveredKey)
            .rest(RestBinding::new("GET", "/v1/access/policies"))
            .handler(get_policies),
        Operation::new(Writer, Permission::ManageAccess, "setPolicies", "Validate policies and replace the active ones with them.")
            .open_to(SpecialCredential::RecoveredKey).changes_state()
            .rest(RestBinding::new("PUT", "/v1/access/policies").error_statuses(&[422]))
            .handler(set_policies),
        Operation::new(Writer, Permission::ManageAccess, "inviteActor", "Create an invitation code with which a user sets a first password or resets a lost one.")
            .changes_state()
            .rest(RestBinding::new("POST", "/v1/access/actors/{name}/invitation")
                .parameters(&["ActorName"]).error_statuses(&[422]))
            .handler(invite_actor),
    ]
}

async fn bootstrap(state: ApiState, call: Call, mut input: Input<OpenAccess>) -> RestResult<GivenKey> {
    let body = input.read(&state, &call).await?;
    issued_key_response(
        state
            .gateway
            .users
            .bootstrap_access(call.auth_request(), body.parse()?.into())
            .await?,
    )
}

async fn recover(state: ApiState, call: Call, mut input: Input<RecoverAccess>) -> RestResult<GivenKey> {
    let body = input.read(&state, &call).await?;
    issued_key_response(
        state
            .gateway
            .users
            .recover_access(call.auth_request(), body.parse()?.into())
            .await?,
    )
}

async fn create_key(state: ApiState, call: Call, mut input: Input<CreateKey>) -> RestResult<GivenKey> {
    let body = input.read(&state, &call).await?;
    issued_key_response(
        state
            .gateway
            .users
            .create_key(call.auth_request(), body.parse()?.into())
            .await?,
    )
}

/// A key that is valid only for setting a password and a second factor.
#[derive(Serialize, JsonSchema)]
pub(crate) struct GivenInvitation {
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

async fn invite_actor(state: ApiState, call: Call, input: Input) -> RestResult<GivenInvitation> {
    let name = input.path_value;
    params::parse_query(input.uri.query(), &[])?;
    let issued = state.gateway.users.invite(call.auth_request(), name).await?;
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
pub(crate) struct GivenKey {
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

fn issued_key_response(issued: IssuedKey) -> RestResult<GivenKey> {
    json_response(&GivenKey {
        id: issued.id,
        key: issued.secret,
        ends: issued.expires_at_ns.map(Uint64),
        proposal: issued.proposal.map(Uint64),
        partial: issued.is_partial.then_some(true),
    })
}

async fn revoke_key(state: ApiState, call: Call, mut input: Input<EndKey>) -> RestResult<AccessChanged> {
    let id = input.path_value.clone();
    let body = input.read(&state, &call).await?;
    done_response(
        state
            .gateway
            .users
            .revoke_key(call.auth_request(), id, body.parse()?.time_ns())
            .await,
    )
}

async fn create_actor(
    state: ApiState,
    call: Call,
    mut input: Input<CreateActor>,
) -> RestResult<AccessChanged> {
    let body = input.read(&state, &call).await?;
    done_response(
        state
            .gateway
            .users
            .add_user(call.auth_request(), body.parse()?.into())
            .await,
    )
}

async fn change_actor(
    state: ApiState,
    call: Call,
    mut input: Input<ChangeActor>,
) -> RestResult<AccessChanged> {
    let body = input.read(&state, &call).await?;
    let change = body.parse()?.into();
    done_response_with_warnings(
        state
            .gateway
            .users
            .change_user(call.auth_request(), &input.path_value, change)
            .await?,
    )
}

async fn set_policies(
    state: ApiState,
    call: Call,
    mut input: Input<SetPolicies>,
) -> RestResult<AccessChanged> {
    let update: SetPolicies = input.read(&state, &call).await?.parse()?;
    reserve_for_policies(&update.policies).await?;
    let set = state
        .gateway
        .users
        .set_policies(call.auth_request(), update.policies, update.instead_of);
    let warnings = api::service::memory::before_changes(async { Ok(set.await?) }).await?;
    done_response_with_warnings(warnings)
}

/// The change has taken effect.
#[derive(Serialize, JsonSchema)]
pub(crate) struct AccessChanged {
    /// Always `done`.
    #[schemars(extend("enum" = ["done"]))]
    result: &'static str,
    /// Possibly unintended effects. The change was still applied.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    warnings: Vec<String>,
}

pub(crate) fn done_response(result: Result<(), AuthError>) -> RestResult<AccessChanged> {
    result?;
    done_response_with_warnings(Vec::new())
}

fn done_response_with_warnings(warnings: Vec<String>) -> RestResult<AccessChanged> {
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
pub(crate) struct ActorList<'a> {
    /// In order of creation.
    actors: Vec<StoredActor<'a>>,
}

async fn list_actors(state: ApiState, _: Call, input: Input) -> RestResult<ActorList<'static>> {
    params::parse_query(input.uri.query(), &[])?;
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
pub(crate) struct KeyList<'a> {
    /// Sorted by id.
    keys: Vec<StoredKey<'a>>,
}

async fn list_all_keys(state: ApiState, _: Call, input: Input) -> RestResult<KeyList<'static>> {
    params::parse_query(input.uri.query(), &[])?;
    key_list_response(&state, |_| true)
}

/// Lists the active keys and sessions that match the predicate, without their secrets.
pub(crate) fn key_list_response(
    state: &ApiState,
    include: impl Fn(&Key) -> bool,
) -> RestResult<KeyList<'static>> {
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
pub(crate) struct PoliciesInForce<'a> {
    /// Your custom policies.
    policies: &'a str,
    /// The policies of the built-in roles, which cannot be changed.
    roles: &'a str,
    /// Parts of the policies that are questionable or would now be rejected. They still apply.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    warnings: Vec<String>,
}

async fn get_policies(state: ApiState, _: Call, input: Input) -> RestResult<PoliciesInForce<'static>> {
    params::parse_query(input.uri.query(), &[])?;
    let access = state.gateway.access();
    json_response(&PoliciesInForce {
        policies: access.policies(),
        roles: policy::ROLES,
        warnings: state.gateway.users.policy_warnings(&access),
    })
}

/// Your identity and permissions.
#[derive(Serialize, JsonSchema)]
pub(crate) struct Me<'a> {
    /// Your user name, or null if you are not authenticated.
    name: Option<&'a str>,
    /// viewer, teller, accountant, approver, operator, security_officer, compliance_officer, auditor, administrator, or roles
    /// that your policies define.
    roles: Vec<&'a str>,
    /// The operations that you may call. Policies may still restrict ledgers, accounts and amounts.
    operations: Vec<&'a str>,
    /// Those of `operations` that list something which this deployment lacks, such as alerts without a monitoring host.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    unavailable: Vec<&'a str>,
    /// Whether authentication is enabled.
    closed: bool,
    /// The bank's time zone. Absent if it has none, so that UTC applies, and before a required login.
    #[serde(skip_serializing_if = "Option::is_none")]
    bank: Option<api_types::time_zone::BankTimeZone>,
    /// True if `bank` is absent because this node cannot read the zone. Do not assume UTC then.
    #[serde(skip_serializing_if = "Option::is_none")]
    time_zone_unreadable: Option<bool>,
}

fn is_available(state: &ApiState, operation: &str) -> bool {
    match operation {
        "listAlerts" | "listIncidents" | "listLogLines" | "getAutoscaling" => {
            state.config.monitoring.has_monitor()
        }
        "getSettingsHistory" => state.config.monitoring.has_live_settings(),
        "listWebhooks" => !state.config.webhooks.allow.is_empty(),
        _ => true,
    }
}

async fn me(state: ApiState, call: Call, input: Input) -> RestResult<Me<'static>> {
    params::parse_query(input.uri.query(), &[])?;
    let access = state.gateway.access();
    let actor = call.caller.actor();
    let actions = state.operations.iter().map(|operation| &operation.action);
    let allowed = actions.filter(|action| state.gateway.admit(&call.caller, action).is_ok());
    let operations: Vec<&str> = allowed.map(|action| action.name).collect();
    // Logging in must not depend on the zone.
    let zone = (actor.is_some() || !access.requires_authentication()).then(|| state.gateway.time_zone());
    let time_zone_unreadable = matches!(zone, Some(Err(_))).then_some(true);
    let zone = zone.and_then(Result::ok).filter(|it| it.name.is_some());
    json_response(&Me {
        name: actor.map(|actor| actor.name.as_str()),
        roles: actor
            .iter()
            .flat_map(|actor| actor.roles.iter().map(String::as_str))
            .collect(),
        unavailable: operations
            .iter()
            .copied()
            .filter(|name| !is_available(&state, name))
            .collect(),
        operations,
        closed: access.requires_authentication(),
        bank: zone.map(crate::compliance::time_zone::view),
        time_zone_unreadable,
    })
}

/// Compiling a policy cannot be interrupted, so its memory is reserved first. Stored policies are compiled at every start, and
/// must then fit beside a full state.
async fn reserve_for_policies(text: &str) -> Result<(), api::ApiError> {
    let available_bytes = budget::Budget::of_process().shares.limit / 3;
    match policy::compile_bytes_max(text) {
        bytes if bytes > available_bytes => Err(budget::Refusal::TooLarge { available_bytes }.into()),
        bytes => api::service::memory::reserve_before_changes(bytes).await,
    }
}
