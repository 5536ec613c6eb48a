//! The periodic review of who may do what, and the status of the data keys.

use access_state::{ADMINISTRATOR, Access, Actor, ActorKind};
use api::operations::RequiredNode::Writer;
use api::operations::{Operation, RequiredShard, RestBinding};
use api::rest::endpoint::Endpoint;
use api::rest::input::Input;
use api::rest::params;
use api::rest::reply::{RestResult, json_response};
use api::service::call::Call;
use api::service::role_conflicts::role_conflicts;
use api::service::state::ApiState;
use api_types::values::Uint64;
use controls_state::Controls;
use gateway::Permission;
use gateway::login::factor_type;
use node::SystemClock;
use schemars::JsonSchema;
use serde::Serialize;
use std::collections::BTreeSet;

const DORMANT_AFTER_NS: u64 = 90 * 86_400 * 1_000_000_000;

#[rustfmt::skip]
pub(crate) fn endpoints() -> Vec<Endpoint> {
    vec![
        Operation::new(Writer, Permission::ReadAccess, "reviewAccess", "List every user's rights, credentials and last activity, with conflicts of duties.")
            .rest(RestBinding::new("GET", "/v1/access/review"))
            .handler(review_access),
        Operation::new(Writer, Permission::ReadAccess, "getDataKeys", "List the data keys that the writer has loaded, and their provider.")
            .on_shard(RequiredShard::Named)
            .rest(RestBinding::new("GET", "/v1/data-keys"))
            .handler(data_keys),
    ]
}

/// Everybody's access at one time.
#[derive(Serialize, JsonSchema)]
pub(crate) struct AccessReview {
    /// Whether last activity is being recorded, which needs the audit trail.
    tracks_activity: bool,
    /// In order of creation.
    users: Vec<ReviewedUser>,
}

/// A user or service account.
#[derive(Serialize, JsonSchema)]
struct ReviewedUser {
    /// The user's name.
    name: String,
    /// `person` or `program`.
    #[schemars(with = "String")]
    kind: ActorKind,
    /// Whether the user is disabled.
    disabled: bool,
    /// The user's roles.
    roles: BTreeSet<String>,
    /// The permissions of which roles and policies give the user at least a part, from your address at this time.
    permissions: BTreeSet<&'static str>,
    /// The kinds of credential with which the user logs in.
    credentials: BTreeSet<String>,
    /// The number of valid API keys and invitations.
    keys: u32,
    /// The time of the user's last audit record, in nanoseconds since 1970.
    #[serde(skip_serializing_if = "Option::is_none")]
    last_active: Option<Uint64>,
    /// What a reviewer should question.
    findings: Vec<&'static str>,
}

fn findings(
    access: &Access,
    controls: &Controls,
    user: &Actor,
    last_active: Option<u64>,
) -> Vec<&'static str> {
    let (has, now) = (
        |role: &str| user.roles.contains(role),
        SystemClock::wall_clock_now(),
    );
    let has_api_key = access
        .keys_of(user)
        .any(|key| key.session.is_none() && key.ends.is_none());
    let others = [
        (has(ADMINISTRATOR), "has every permission"),
        (
            user.kind == ActorKind::Person && has_api_key,
            "has a permanent API key, which needs no second factor",
        ),
        (
            controls.is_audit_enabled()
                && now.0.saturating_sub(last_active.unwrap_or(user.created)) > DORMANT_AFTER_NS,
            "has no recorded activity in 90 days",
        ),
    ];
    let others = others
        .into_iter()
        .filter_map(|(applies, finding)| applies.then_some(finding));
    role_conflicts(user)
        .chain(others)
        .filter(|_| !user.is_disabled)
        .collect()
}

async fn review_access(state: ApiState, call: Call, input: Input) -> RestResult<AccessReview> {
    params::parse_query(input.uri.query(), &[])?;
    let (controls, access) = (
        state.gateway.controls.controls(call.auth_request())?,
        state.gateway.access(),
    );
    let (now, mut users) = (SystemClock::wall_clock_now(), Vec::new());
    for user in access.actors() {
        let last_active = controls
            .user_activity(user.number)
            .and_then(|activity| activity.last_seen_at());
        users.push(ReviewedUser {
            name: user.name.clone(),
            kind: user.kind,
            disabled: user.is_disabled,
            roles: user.roles.clone(),
            permissions: state.gateway.users.permissions_of(&access, user, &call.caller),
            credentials: user
                .credentials
                .keys()
                .map(|kind| factor_type(kind).to_owned())
                .collect(),
            keys: access
                .keys_of(user)
                .filter(|key| key.session.is_none() && access.is_key_valid(key, now))
                .count() as u32,
            last_active: last_active.map(Uint64),
            findings: findings(&access, &controls, user, last_active),
        });
        // Evaluating the policies for thousands of users must not hold up other requests.
        tokio::task::yield_now().await;
    }
    json_response(&AccessReview {
        tracks_activity: controls.is_audit_enabled(),
        users,
    })
}

/// The data keys that the writer has loaded.
#[derive(Serialize, JsonSchema)]
pub(crate) struct DataKeys {
    /// What protects the key file: `file`, `vault` or `pkcs11`.
    provider: String,
    /// In the order of their ids.
    keys: Vec<DataKeyStatus>,
    /// Why the last change of the key file was not loaded.
    #[serde(skip_serializing_if = "Option::is_none")]
    problem: Option<String>,
}

/// A data key.
#[derive(Serialize, JsonSchema)]
struct DataKeyStatus {
    /// The number that encrypted data refers to.
    id: u32,
    /// `staged`, `current`, `previous` or `decrypt-only`.
    state: &'static str,
    /// Identifies the key without revealing it.
    fingerprint: String,
}

async fn data_keys(state: ApiState, _: Call, input: Input) -> RestResult<DataKeys> {
    params::parse_query(input.uri.query(), &[])?;
    let status = state.gateway.trail().data_keys();
    let key_status = |key: storage::KeyStatus| DataKeyStatus {
        id: key.id.0,
        state: key.state.as_str(),
        fingerprint: key.fingerprint,
    };
    json_response(&DataKeys {
        provider: status.provider,
        keys: status.keys.into_iter().map(key_status).collect(),
        problem: status.reload_error,
    })
}
