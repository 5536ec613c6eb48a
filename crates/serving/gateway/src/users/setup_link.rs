//! The setup link, with which a browser creates the first administrator.
//!
//! Its token is a time and a proof made with the ledger's key file, so nothing is stored. It works once, because
//! authentication can never be disabled again.

use super::{Bootstrap, IssuedKey};
use crate::authenticator::is_one_of;
use crate::authorizer::SECOND_NS;
use crate::login::{INVITATION_NOTE, own_access_only};
use crate::{AuthError, Request, Users};
use access_state::{Change, Key, first_administrator_changes};
use node::{Preconditions, SystemClock};
use storage::KeyRing;

/// How long a setup link is valid, and then the invitation that it yields.
pub const SETUP_LINK_LIFETIME_S: u64 = 30 * 60;

/// The message differs from every [`super::bootstrap_message`], which starts with a digit.
fn proofs(keys: &KeyRing, issued_s: u64) -> Vec<String> {
    storage::first_administrator_proofs(keys, &format!("setup link {issued_s}"))
}

/// The token of a link issued at this time: the `time` and the `proof` of a [`Bootstrap`], joined by a dot.
#[must_use]
pub fn setup_token(keys: &KeyRing, issued_s: u64) -> String {
    format!("{issued_s}.{}", proofs(keys, issued_s)[0])
}

impl Users {
    pub(super) fn is_setup_link(&self, params: &Bootstrap) -> bool {
        is_one_of(&proofs(self.node.keys(), params.time_s), params.proof.as_bytes())
    }

    /// Creates the first administrator and returns their invitation. The caller has checked the proof.
    pub(super) async fn redeem_setup_link(
        &self,
        request: Request<'_>,
        params: &Bootstrap,
    ) -> Result<IssuedKey, AuthError> {
        let now_ns = SystemClock::wall_clock_now().0;
        let (key, secret) = self.generate_key();
        let invitation = Key {
            ends: Some(now_ns + SETUP_LINK_LIFETIME_S * SECOND_NS),
            scope: Some(own_access_only()),
            note: INVITATION_NOTE.to_owned(),
            ..key
        };
        // Only a permanent key enables authentication. Nobody learns this one, and its scope makes the first
        // login revoke it together with the invitation.
        let (placeholder, _) = self.generate_key();
        self.plan_and_apply(request, Preconditions::default(), |access| {
            if access.requires_authentication() {
                return Err(AuthError::access_change_rejected(
                    "an administrator already exists",
                ));
            }
            if (now_ns / SECOND_NS).abs_diff(params.time_s) > SETUP_LINK_LIFETIME_S {
                return Err(AuthError::invalid_field(
                    "/time",
                    "the setup link has expired; restart `shanraq up` for a new one",
                ));
            }
            let mut changes = first_administrator_changes(
                access,
                params.name.clone(),
                placeholder.id.clone(),
                placeholder.verifier.clone(),
            );
            for change in &mut changes {
                if let Change::AddKey { key, .. } = change {
                    key.scope = Some(own_access_only());
                }
            }
            changes.push(Change::AddKey {
                name: params.name.clone(),
                key: invitation.clone(),
            });
            let author = u64::try_from(request.caller.actor_id().0).map_err(|_| AuthError::Internal)?;
            Ok((author, changes))
        })
        .await?;
        Ok(IssuedKey::new(invitation, secret))
    }
}
