//! Single sign-on: maps an identity provider's subject to a local user.
//!
//! A user is identified by issuer and subject. The name claim matters only at the first sign-on, which may
//! automatically link a person who is not an administrator and has never had a credential. Every other link
//! is made explicitly by someone who manages access.

use super::issuers::{ISSUER_ATTRIBUTE, IssuerSetting, SignOnProvider};
use super::past_sign_ons::NameRule;
use super::{AuthenticatedUser, NewSession, to_client_error};
use crate::authorizer::SECOND_NS;
use crate::caller::TokenClaims;
use crate::users::privileges::check_user_change;
use crate::users::promotion;
use crate::{AuthError, Logins, Request};
use access_state::{Access, Actor, ActorKind, Change, ChangeResult, Key};
use aws_lc_rs::digest::{SHA256, digest};
use data_encoding::{BASE64URL_NOPAD, HEXLOWER};
use ledger::ActorId;
use login_methods::issuer::Identity;
use node::{Preconditions, SubmitError, SystemClock};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

const TICKET_PURPOSE: &str = "ticket of a command line";
const TICKET_LIFETIME_NS: u64 = 120 * SECOND_NS;

/// A person whom an identity provider has authenticated.
#[derive(Serialize, Deserialize)]
pub struct SignedOnUser {
    name: String,
    factors: BTreeSet<String>,
    second_factor: Option<u64>,
}

/// A [`SignedOnUser`] on its way from the browser to the command line that began the sign-on.
#[derive(Serialize, Deserialize)]
struct Ticket {
    #[serde(flatten)]
    signed_on: SignedOnUser,
    challenge: String,
    /// The issue time, in nanoseconds since the Unix epoch. The name is part of the ticket format.
    made: u64,
}

/// The state that the browser holds while it is at the identity provider.
#[derive(Serialize, Deserialize)]
struct SignOnState<T> {
    /// The serialized state of the authorization request, which the provider's `begin` returns and its `finish`
    /// checks the callback against.
    pending: String,
    #[serde(flatten)]
    destination: T,
}

/// The hash by which a command-line client commits to the secret verifier that redeems its ticket (RFC 7636).
#[must_use]
pub fn challenge(verifier: &str) -> String {
    BASE64URL_NOPAD.encode(digest(&SHA256, verifier.as_bytes()).as_ref())
}

/// The issuer at which a session's owner signed on.
pub(crate) fn sign_on_issuer(key: &Key) -> Option<&str> {
    issuer_in_factors(&key.session.as_ref()?.factors)
}

fn issuer_in_factors(factors: &BTreeSet<String>) -> Option<&str> {
    factors
        .iter()
        .find_map(|factor| factor.strip_prefix(ISSUER_ATTRIBUTE)?.strip_prefix('.'))
}

/// The local form of a name claim. Letter case is folded. Other characters that a name cannot contain are
/// replaced, and a hash is appended so that different claims keep different names.
fn local_name(claimed: &str) -> String {
    const NAME_CHARS_MAX: usize = 64;
    const HASH_BYTES: usize = 5;
    // Leaves room for a hyphen and the hash in hexadecimal.
    const KEPT_CHARS: usize = NAME_CHARS_MAX - 1 - 2 * HASH_BYTES;
    let folded = claimed.to_ascii_lowercase();
    if access_state::is_valid_user_name(&folded) {
        return folded;
    }
    let sanitize = |letter: char| {
        if access_state::is_valid_user_name(letter.encode_utf8(&mut [0; 4])) {
            letter
        } else {
            '-'
        }
    };
    let readable: String = folded.chars().take(KEPT_CHARS).map(sanitize).collect();
    let hash = digest(&SHA256, claimed.as_bytes());
    format!("{readable}-{}", HEXLOWER.encode(&hash.as_ref()[..HASH_BYTES]))
}

/// The service account that a verified token identifies: the linked one, or else the one with its name that
/// has never had a link.
pub(crate) fn service_account_of<'a>(
    access: &'a Access,
    claims: &TokenClaims,
) -> Result<Option<&'a Arc<Actor>>, AuthError> {
    let issuer = IssuerSetting::find_by_url(access, &claims.issuer_url);
    let issuer = issuer.filter(|setting| {
        setting
            .issuer
            .audiences
            .iter()
            .any(|audience| claims.audiences.contains(audience))
    });
    let issuer = issuer.ok_or(AuthError::Unauthenticated(
        "the token's identity provider or audience is no longer trusted",
    ))?;
    let linked_account = access.actor_by_link(&claims.issuer_url, &claims.subject);
    let account_by_name = || {
        access
            .actor_by_name(&local_name(claims.name.as_ref()?))
            .filter(|named| {
                !access.has_had_link(named) && claims.name_rule == Some(NameRule::from_setting(&issuer))
            })
    };
    let Some(account) = linked_account
        .or_else(account_by_name)
        .filter(|account| account.kind == ActorKind::Program)
    else {
        return Ok(None);
    };
    if account.is_disabled {
        return Err(AuthError::Unauthenticated(
            "the token's service account is disabled",
        ));
    }
    if account.is_administrator() && linked_account.is_none() {
        return Err(AuthError::Unauthenticated(
            "a token identifies an administrator only after `shanraq access user link`",
        ));
    }
    Ok(Some(account))
}

fn sign_on_purpose(issuer: &str) -> String {
    format!("sign-on at {issuer}")
}

impl Logins {
    /// The single sign-on provider with this name.
    pub fn sign_on_provider(&self, name: &str) -> Result<Arc<SignOnProvider>, AuthError> {
        self.login_service
            .provider(&self.node.access(), name)
            .ok_or(AuthError::NotFound("identity provider"))
    }

    /// Returns the URL to redirect the browser to, and an encrypted value that it must bring back. The value
    /// contains `destination`.
    pub async fn begin_sign_on(
        &self,
        provider: &Arc<SignOnProvider>,
        destination: impl Serialize,
    ) -> Result<(String, String), AuthError> {
        let task_provider = provider.clone();
        let (url, pending) = self
            .run_blocking(move |_, _, now| task_provider.begin(now).map_err(|error| to_client_error(&error)))
            .await?;
        Ok((
            url,
            self.login_service.encrypt(
                &sign_on_purpose(&provider.name),
                &SignOnState { pending, destination },
            ),
        ))
    }

    /// Verifies the callback, and links or creates the user where that is allowed. `query` is the callback's
    /// query string.
    pub async fn finish_sign_on<T: DeserializeOwned>(
        &self,
        request: Request<'_>,
        provider: &Arc<SignOnProvider>,
        encrypted_state: Option<&str>,
        query: String,
    ) -> Result<(SignedOnUser, T), AuthError> {
        let state = encrypted_state.and_then(|encrypted| {
            self.login_service
                .decrypt(&sign_on_purpose(&provider.name), encrypted)
        });
        let SignOnState { pending, destination } = state.ok_or(AuthError::Unauthenticated(
            "this browser has no login in progress; start again and use a single browser",
        ))?;
        let task_provider = provider.clone();
        let finish = move |_: &_, _: &_, now| {
            task_provider
                .finish(&pending, &query, now)
                .map_err(|error| to_client_error(&error))
        };
        let identity = self.run_blocking(finish).await?;
        let name = self.resolve_user_name(request, provider, &identity).await?;
        // The session records its issuer as a factor with the prefix `ISSUER_ATTRIBUTE`. Drop reported methods
        // with that prefix, or `issuer_in_factors` could return an issuer that the token chose.
        let methods = identity
            .auth_methods
            .iter()
            .filter(|method| !method.starts_with(ISSUER_ATTRIBUTE));
        let signed_on = SignedOnUser {
            name,
            factors: methods
                .cloned()
                .chain([format!("{ISSUER_ATTRIBUTE}.{}", provider.name)])
                .collect(),
            second_factor: provider.second_factor_at(&identity).map(|at| at.0),
        };
        Ok((signed_on, destination))
    }

    /// The name of the user who signed on.
    async fn resolve_user_name(
        &self,
        request: Request<'_>,
        provider: &SignOnProvider,
        identity: &Identity,
    ) -> Result<String, AuthError> {
        loop {
            let access = self.node.access();
            let link = |name: &str| Change::set_link(name, &identity.issuer, Some(&identity.subject));
            let (name, author, changes) = match self.find_person(request, &access, provider, identity).await?
            {
                UserMatch::Linked(person) => match role_change(&access, provider, identity, person)? {
                    Some((author, changes)) => (person.name.clone(), author, changes),
                    None => return Ok(person.name.clone()),
                },
                UserMatch::AutoLinkable(person) => {
                    (person.name.clone(), person.number, vec![link(&person.name)])
                }
                UserMatch::New(name) => {
                    let add_user = Change::AddActor {
                        name: name.clone(),
                        kind: ActorKind::Person,
                        roles: claimed_roles(identity)?.clone(),
                        attributes: BTreeMap::from([(ISSUER_ATTRIBUTE.to_owned(), provider.name.clone())]),
                    };
                    (
                        name.clone(),
                        provisioning_user(&access, provider, &add_user)?,
                        vec![add_user, link(&name)],
                    )
                }
            };
            // After a change, the next iteration checks the result.
            let preconditions = Preconditions {
                access_revision: Some(access.revision()),
                exception: Some(controls_state::Exception::SignOn),
                ..Preconditions::default()
            };
            match self
                .users
                .apply_changes(request, author, changes, preconditions)
                .await
            {
                Ok(ChangeResult::Done) | Err(AuthError::Submit(SubmitError::PreconditionFailed)) => {}
                Ok(rejection) => {
                    return Err(AuthError::access_change_rejected(format!(
                        "{name} cannot sign on: {rejection}"
                    )));
                }
                Err(error) => return Err(error),
            }
        }
    }

    async fn find_person<'a>(
        &self,
        request: Request<'_>,
        access: &'a Access,
        provider: &SignOnProvider,
        identity: &Identity,
    ) -> Result<UserMatch<'a>, AuthError> {
        let enabled_person = |user: &'a Arc<Actor>| {
            super::can_log_in(user)
                .then_some(user)
                .ok_or(AuthError::LoginRefused)
        };
        if let Some(user) = access.actor_by_link(&identity.issuer, &identity.subject) {
            return Ok(UserMatch::Linked(enabled_person(user)?));
        }
        let unlinked_error = |reason: &str| {
            let (issuer, subject) = (&provider.name, &identity.subject);
            AuthError::access_change_rejected(format!(
                "{reason}. An administrator can link you with `shanraq access user link NAME --issuer {issuer} --subject SUBJECT`; \
                 your subject is {subject:?}"
            ))
        };
        let Some(claimed) = &identity.name else {
            let claim = &provider.setting.issuer.claims.name;
            return Err(unlinked_error(&format!(
                "the token has no usable `{claim}` claim; an email address must be verified"
            )));
        };
        let name = local_name(claimed);
        let Some(user) = access.actor_by_name(&name) else {
            return match provider.setting.adds_people {
                true => Ok(UserMatch::New(name)),
                false => Err(unlinked_error(&format!("there is no user named {name}"))),
            };
        };
        let person = enabled_person(user)?;
        let is_auto_linkable = !person.is_administrator() && !access.has_had_credential(person);
        // Release `3974bf1` matched by the exact name, and stored no link.
        let may_be_returning = name == *claimed && !access.has_had_link(person);
        let rule = NameRule::from_setting(&provider.setting);
        if is_auto_linkable
            || may_be_returning
                && self
                    .signed_on_before_links(request.deadline, &name, &rule)
                    .await?
        {
            return Ok(UserMatch::AutoLinkable(person));
        }
        Err(unlinked_error(&format!(
            "the user {name} is not linked to your account at {}",
            provider.name
        )))
    }

    /// Opens the session of a person who has signed on.
    pub async fn open_signed_on_session(
        &self,
        request: Request<'_>,
        signed_on: SignedOnUser,
    ) -> Result<NewSession, AuthError> {
        let access = self.node.access();
        let provider = issuer_in_factors(&signed_on.factors)
            .and_then(|issuer| self.login_service.provider(&access, issuer));
        let is_linked = |person: &&Arc<Actor>| {
            let mut links = person.links();
            links.any(|(url, _)| {
                provider
                    .as_ref()
                    .is_some_and(|provider| provider.setting.issuer.url == url)
            })
        };
        let person = access
            .actor_by_name(&signed_on.name)
            .filter(|person| super::can_log_in(person))
            .filter(is_linked);
        let authenticated = AuthenticatedUser {
            person: person.ok_or(AuthError::LoginRefused)?.clone(),
            factors: signed_on.factors,
            second_factor_at: signed_on.second_factor,
            is_signed_on: true,
            changes: Vec::new(),
        };
        self.open_session(request, authenticated)
            .await?
            .ok_or(AuthError::Internal)
    }

    /// A ticket that is valid for two minutes, and only with the verifier of `challenge`.
    #[must_use]
    pub fn issue_ticket(&self, signed_on: SignedOnUser, challenge: String) -> String {
        let ticket = Ticket {
            signed_on,
            challenge,
            made: SystemClock::wall_clock_now().0,
        };
        self.login_service.encrypt(TICKET_PURPOSE, &ticket)
    }

    pub async fn redeem_ticket(
        &self,
        request: Request<'_>,
        ticket: &str,
        verifier: &str,
    ) -> Result<NewSession, AuthError> {
        let is_valid = |ticket: &Ticket| {
            challenge(verifier) == ticket.challenge
                && SystemClock::wall_clock_now().0.saturating_sub(ticket.made) <= TICKET_LIFETIME_NS
        };
        let ticket = self
            .login_service
            .decrypt(TICKET_PURPOSE, ticket)
            .filter(is_valid);
        self.open_signed_on_session(request, ticket.ok_or(AuthError::LoginRefused)?.signed_on)
            .await
    }
}

enum UserMatch<'a> {
    Linked(&'a Arc<Actor>),
    /// Not linked yet, but this sign-on may link them.
    AutoLinkable(&'a Arc<Actor>),
    /// No such user exists, and the issuer may create one with this name.
    New(String),
}

fn claimed_roles(identity: &Identity) -> Result<&BTreeSet<String>, AuthError> {
    identity.roles.as_ref().ok_or_else(|| {
        AuthError::access_change_rejected(
            "the identity provider left your groups out of the token because there are too many (group overage); \
             have it send only the groups assigned to this application, or use application roles",
        )
    })
}

/// Synchronizes the roles of a person whom the issuer provisioned with the token's roles claim. Returns the
/// number of the user to record as the author, and the changes; `None` if there is nothing to change.
fn role_change(
    access: &Access,
    provider: &SignOnProvider,
    identity: &Identity,
    person: &Actor,
) -> Result<Option<(u64, Vec<Change>)>, AuthError> {
    if !provider.setting.sets_roles_of(&provider.name, person) || *claimed_roles(identity)? == person.roles {
        return Ok(None);
    }
    let change = Change::ChangeActor {
        name: person.name.clone(),
        revision: None,
        roles: identity.roles.clone(),
        attributes: None,
        is_disabled: None,
    };
    let author = provisioning_user(access, provider, &change)?;
    let mut changes =
        promotion::revocations(access, person, claimed_roles(identity)?, Some(&identity.issuer));
    changes.push(change);
    Ok(Some((author, changes)))
}

/// The number of the user who configured the issuer. An issuer adds and changes people in that user's name,
/// and can do only what that user could do now.
fn provisioning_user(access: &Access, provider: &SignOnProvider, change: &Change) -> Result<u64, AuthError> {
    let user = access.actor(ActorId(provider.setting.set_by.into()));
    let may_make_change = |user: &&Arc<Actor>| {
        access.can_manage_access(ActorId(user.number.into()))
            && check_user_change(access, user, None, change).is_ok()
    };
    user.filter(may_make_change).map(|user| user.number).ok_or_else(|| {
        AuthError::access_change_rejected(format!(
            "the user who configured {0} may not grant your roles; an administrator must run `shanraq access issuer set {0}` again",
            provider.name
        ))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_claim_gives_a_valid_name_and_only_letter_case_is_ignored() {
        assert_eq!(local_name("Anna.Lee"), "anna.lee");
        let long = "x".repeat(200);
        let claims = [
            "auth0|5f7c",
            "auth0-5f7c",
            "auth0 5f7c",
            "Åsa",
            "åsa",
            "\u{212A}im",
            "kim",
            &long,
            &long[1..],
        ];
        let names: BTreeSet<String> = claims.into_iter().map(local_name).collect();
        assert_eq!(names.len(), claims.len(), "{names:?}");
        assert!(
            names.iter().all(|name| access_state::is_valid_user_name(name)),
            "{names:?}"
        );
    }
}
