//! What the holder of the ledger's key file may do: create the first administrator, and give an administrator
//! a new key.

use super::{IssuedKey, require_administrator, revoke};
use crate::authenticator::is_one_of;
use crate::authorizer::{CurrentUser, SECOND_NS};
use crate::{AuthError, Request, Users, login};
use access_state::{ADMINISTRATOR, Access, Actor, ActorKind, Change, Key, first_administrator_changes};
use ledger::TimestampNs;
use node::{Preconditions, SystemClock};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// The maximum clock skew between a proof's sender and this node.
const CLOCK_SKEW_MAX_NS: u64 = 300 * SECOND_NS;
/// The setting with the time of the last recovery's proof. No older proof is accepted.
const LAST_RECOVERY_SETTING: &str = "recovered";
/// The setting with the id of the key that the last recovery issued.
const RECOVERED_KEY_SETTING: &str = "recovered_key";
/// How long that key may read and replace the policies regardless of what they say. It then becomes an
/// ordinary key.
const POLICY_OVERRIDE_NS: u64 = 3_600 * SECOND_NS;

/// A request to create the first administrator.
#[derive(Debug)]
pub struct Bootstrap {
    pub name: String,
    /// In seconds since the epoch.
    pub time_s: u64,
    pub proof: String,
}

/// A request to issue a new key to an administrator.
#[derive(Debug)]
pub struct Recovery {
    pub name: String,
    pub time: TimestampNs,
    pub proof: String,
    pub revokes_others: bool,
    /// Whether two-person approval is also turned off.
    pub disables_approval: bool,
}

/// Whether an administrator presents the key that the last recovery issued, within its first hour.
pub(crate) fn presents_recovered_key(access: &Access, user: &CurrentUser<'_>, now: TimestampNs) -> bool {
    let is_recovered_key = |key: &Arc<Key>| {
        access
            .setting(RECOVERED_KEY_SETTING)
            .is_some_and(|id| **id == key.id)
    };
    user.actor.is_administrator()
        && user
            .key
            .is_some_and(|key| is_recovered_key(key) && now.0.saturating_sub(key.made) < POLICY_OVERRIDE_NS)
}

/// The message to sign for creating the first administrator. It binds the proof to this name and to a window
/// of a few minutes.
#[must_use]
pub fn bootstrap_message(name: &str, time_s: u64) -> String {
    format!("{time_s} {name}")
}

/// The message to sign for recovering an administrator. `revokes_others` says whether their other keys are
/// revoked.
#[must_use]
pub fn recovery_message(name: &str, time: TimestampNs, revokes_others: bool) -> String {
    let others = if revokes_others { "ends" } else { "keeps" };
    format!("{time} {others} {name}")
}

/// The message to sign if the recovery also turns approval off. A user name cannot contain a space.
#[must_use]
pub fn without_approval(recovery_message: &str) -> String {
    format!("{recovery_message} without approval")
}

impl Users {
    /// Checks that the proof was made with the key file within the last few minutes.
    fn check_proof(
        &self,
        request: Request<'_>,
        time: TimestampNs,
        valid_proofs: &[String],
        proof: &str,
    ) -> Result<(), AuthError> {
        if SystemClock::wall_clock_now().0.abs_diff(time.0) > CLOCK_SKEW_MAX_NS {
            return Err(AuthError::invalid_field(
                "/time",
                "is more than 5 minutes from this node's clock",
            ));
        }
        if is_one_of(valid_proofs, proof.as_bytes()) {
            return Ok(());
        }
        self.abuse.record_wrong_proof(request.caller, proof)?;
        Err(AuthError::invalid_field(
            "/proof",
            "was not made with this ledger's key file",
        ))
    }

    /// Creates the first administrator, which enables authentication.
    pub async fn bootstrap_access(
        &self,
        request: Request<'_>,
        params: Bootstrap,
    ) -> Result<IssuedKey, AuthError> {
        if self.is_setup_link(&params) {
            return self.redeem_setup_link(request, &params).await;
        }
        let proofs = storage::first_administrator_proofs(
            self.node.keys(),
            &bootstrap_message(&params.name, params.time_s),
        );
        let time = TimestampNs(params.time_s.saturating_mul(SECOND_NS));
        let (key, secret) = self.generate_key();
        self.plan_and_apply(request, Preconditions::default(), |access| {
            if access.requires_authentication() {
                return Err(AuthError::access_change_rejected(
                    "an administrator already exists",
                ));
            }
            self.check_proof(request, time, &proofs, &params.proof)?;
            let author = u64::try_from(request.caller.actor_id().0).map_err(|_| AuthError::Internal)?;
            Ok((
                author,
                first_administrator_changes(
                    access,
                    params.name.clone(),
                    key.id.clone(),
                    key.verifier.clone(),
                ),
            ))
        })
        .await?;
        Ok(IssuedKey::new(key, secret))
    }

    /// Gives an administrator a new key. An unused name becomes a new administrator.
    pub async fn recover_access(
        &self,
        request: Request<'_>,
        params: Recovery,
    ) -> Result<IssuedKey, AuthError> {
        let message = recovery_message(&params.name, params.time, params.revokes_others);
        let message = if params.disables_approval {
            without_approval(&message)
        } else {
            message
        };
        let proofs = storage::recovery_proofs(self.node.keys(), &message);
        let (key, secret) = self.generate_key();
        let key = Key {
            note: "made with the key file".to_owned(),
            ..key
        };
        let preconditions = Preconditions {
            exception: Some(controls_state::Exception::Recovery {
                name: params.name.clone(),
                disables_approval: params.disables_approval,
            }),
            ..Preconditions::default()
        };
        self.plan_and_apply(request, preconditions, |access| {
            require_administrator(access)?;
            self.check_proof(request, params.time, &proofs, &params.proof)?;
            if last_recovery(access).is_some_and(|last| params.time <= last) {
                return Err(AuthError::invalid_field(
                    "/time",
                    "must be later than the time of the previous proof; each proof is valid only once",
                ));
            }
            plan_recovery(access, &params, key.clone())
        })
        .await?;
        let from = request.caller.client_ip;
        tracing::warn!(code = "API-0023", %from, key = key.id, "a new administrator key was issued using the ledger's key file");
        Ok(IssuedKey::new(key, secret))
    }
}

fn last_recovery(access: &Access) -> Option<TimestampNs> {
    access
        .setting(LAST_RECOVERY_SETTING)?
        .parse()
        .ok()
        .map(TimestampNs)
}

/// The changes that give an administrator a key, and their author: that administrator, or another one for a
/// new user.
fn plan_recovery(access: &Access, params: &Recovery, key: Key) -> Result<(u64, Vec<Change>), AuthError> {
    let is_administrator = |it: &&Arc<Actor>| it.roles.contains(ADMINISTRATOR) && !it.is_disabled;
    let name = || params.name.clone();
    let mut changes = Vec::new();
    let author = match access.actor_by_name(&params.name) {
        Some(administrator) if is_administrator(&administrator) => {
            if params.revokes_others {
                changes.extend(
                    access
                        .keys_of(administrator)
                        .map(revoke)
                        .chain(login::remove_credentials(administrator, |_| true)),
                );
                changes.push(Change::mark_linked_explicitly(&administrator.name));
            }
            administrator
        }
        Some(_) => {
            return Err(AuthError::access_change_rejected(
                "the user with that name is not an administrator, or is disabled",
            ));
        }
        None => {
            changes.push(Change::AddActor {
                name: name(),
                kind: ActorKind::Person,
                roles: BTreeSet::from([ADMINISTRATOR.to_owned()]),
                attributes: BTreeMap::new(),
            });
            // With authentication enabled, an active administrator always exists.
            access
                .actors()
                .find(is_administrator)
                .ok_or(AuthError::Internal)?
        }
    };
    let set_setting = |name: &str, value: String| Change::Set {
        name: name.to_owned(),
        value: Some(value),
    };
    changes.extend([
        set_setting(LAST_RECOVERY_SETTING, params.time.to_string()),
        set_setting(RECOVERED_KEY_SETTING, key.id.clone()),
        Change::mark_had_credential(&params.name),
        Change::AddKey { name: name(), key },
    ]);
    Ok((author.number, changes))
}
