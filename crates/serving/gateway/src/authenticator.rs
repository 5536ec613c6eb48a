//! Identifies the sender of a request by key, token or client certificate, and carries that identity to the
//! writer when a request is forwarded. It does not decide what the sender may do.
//!
//! A key is `shq_ID_SECRET`. The state stores an HMAC of the secret under a key derived from the data keys,
//! so a copy of the state is not enough to forge or brute-force one.

use crate::caller::{Proof, TokenClaims};
use crate::login::service_account_of;
use crate::{AuthError, Caller, Enforcer, Identity};
use access_state::{Access, ActorKind, Key, KeyVerifier};
use connect::tls::PeerCertificate;
use data_encoding::BASE64URL_NOPAD;
use http::{HeaderMap, HeaderName, HeaderValue, header};
use ledger::ActorId;
use node::SystemClock;
use std::net::IpAddr;
use std::sync::Arc;
use storage::{DataKey, KeyRing, StoredAccessKey, access_mac, derive_access_mac_key, split_access_key};

// A forwarding node sets these headers. They are ignored on any other request.
const ACTOR_HEADER: HeaderName = HeaderName::from_static("shanraq-actor");
const KEY_HEADER: HeaderName = HeaderName::from_static("shanraq-key");
const TOKEN_HEADER: HeaderName = HeaderName::from_static("shanraq-token");
const NETWORK_HEADER: HeaderName = HeaderName::from_static("shanraq-network");
/// Stands for the monitoring key in place of a user's number.
const MONITOR_ACTOR: &str = "monitor";
/// Stands for a webhook in place of a key id.
const WEBHOOK_KEY: &str = "webhook";
/// Proves that the sender holds the data keys.
const MEMBER_PROOF_HEADER: HeaderName = HeaderName::from_static(connect::MEMBER_HEADER);

pub(crate) const KEY_REVOKED: &str = "the key has expired or been revoked, or its owner is disabled";

/// The listener at which a request arrived.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ListenerKind {
    /// The client listener. Nodes that know no member address use it too.
    Api,
    /// The listener for other nodes of the cluster.
    Members,
}

/// Secrets derived from the data keys. A decrypt-only key has an HMAC key, but no proof and no monitoring key.
pub(crate) struct Authenticator {
    hmac_keys: Vec<DataKey>,
    member_proofs: Vec<String>,
    monitor_keys: Vec<String>,
}

impl Authenticator {
    pub(crate) fn new(keys: &KeyRing) -> Self {
        Self {
            hmac_keys: keys
                .all_keys()
                .iter()
                .map(|key| derive_access_mac_key(key))
                .collect(),
            member_proofs: storage::member_proofs(keys),
            monitor_keys: storage::monitor_keys(keys),
        }
    }

    fn is_valid_secret(&self, verifier: &KeyVerifier, secret: &str) -> bool {
        let key = self.hmac_keys.iter().find(|key| key.id().0 == verifier.data_key);
        key.is_some_and(|key| constant_time_eq(access_mac(key, secret).as_bytes(), verifier.mac.as_bytes()))
    }
}

impl Enforcer {
    /// Returns an updated caller for a stream that monitoring opened before the user `probe` existed. Any other
    /// credential is created after its user, so its caller never needs this.
    #[must_use]
    pub fn identify_again(&self, caller: &Caller) -> Option<Caller> {
        matches!(caller.identity, Identity::Monitor(None)).then(|| Caller {
            identity: monitor_identity(&self.node.access()),
            ..caller.clone()
        })
    }

    /// Identifies the sender, and removes the headers that only a node may set. This may wait for an identity
    /// provider.
    ///
    /// # Errors
    /// `Unauthenticated` for a malformed or expired credential, and `Blocked`. An unknown key is not an error;
    /// see [`Identity::Unknown`].
    pub async fn authenticate(
        &self,
        listener: ListenerKind,
        network: IpAddr,
        certificate: Option<&PeerCertificate>,
        headers: &mut HeaderMap,
    ) -> Result<Caller, AuthError> {
        let access = self.node.access();
        let [actor, key, token, client_network] =
            [ACTOR_HEADER, KEY_HEADER, TOKEN_HEADER, NETWORK_HEADER].map(|name| headers.remove(name));
        let member_proof = headers.remove(MEMBER_PROOF_HEADER);
        let is_member = member_proof
            .is_some_and(|proof| is_one_of(&self.authenticator.get().member_proofs, proof.as_bytes()));
        let mut caller = match actor {
            Some(actor) if is_member => Caller {
                is_forwarded: true,
                ..Caller::new(
                    forwarded_identity(&access, &actor, key.as_ref(), token.as_ref())?,
                    client_network.map_or(Ok(network), |client| parse_header(&client, "shanraq-network"))?,
                )
            },
            None if is_member => Caller::new(Identity::Member, network),
            _ => Caller::new(self.identify(&access, certificate, headers).await?, network),
        };
        caller.wants_proposal = crate::controls::approvals::header_flag(headers, "Shanraq-Propose")?;
        caller.wants_review =
            crate::controls::approvals::header_flag(headers, "Shanraq-Review")? == Some(true);
        caller.durability = self.durability_notes(headers)?;
        if access.requires_authentication() && listener == ListenerKind::Api {
            self.abuse.check_credentials(&caller, headers)?;
        }
        Ok(caller)
    }

    async fn identify(
        &self,
        access: &Arc<Access>,
        certificate: Option<&PeerCertificate>,
        headers: &HeaderMap,
    ) -> Result<Identity, AuthError> {
        let Some(value) = headers.get(header::AUTHORIZATION) else {
            return Ok(identity_from_certificate(access, certificate));
        };
        let text = value.to_str().map(str::trim).unwrap_or_default();
        let Some((scheme, token)) = text.split_once(' ') else {
            return Err(AuthError::Unauthenticated(
                "the header must have the form: Bearer KEY",
            ));
        };
        if !scheme.eq_ignore_ascii_case("bearer") {
            return Err(AuthError::Unauthenticated("the scheme must be Bearer"));
        }
        let token = token.trim();
        if is_one_of(&self.authenticator.get().monitor_keys, token.as_bytes()) {
            return Ok(monitor_identity(access));
        }
        // A JWT has three parts.
        if token.split('.').count() == 3 {
            let claims = Box::pin(self.login_service.verify_token(access.clone(), token)).await?;
            return identity_from_token(access, claims);
        }
        let Some((id, secret)) = split_access_key(token) else {
            return Err(AuthError::Unauthenticated(
                "the token is not a complete ledger key; keys begin with shq_ and have 81 characters",
            ));
        };
        match access
            .key(id)
            .filter(|key| self.authenticator.get().is_valid_secret(&key.verifier, secret))
        {
            Some(key) => identity_from_key(access, key, expiry_time(&self.node, key)),
            None => Ok(Identity::Unknown),
        }
    }

    /// Marks a request as this node's own.
    pub fn add_member_proof(&self, headers: &mut HeaderMap) {
        self.add_caller_headers(
            &Caller::new(Identity::Member, std::net::Ipv4Addr::UNSPECIFIED.into()),
            headers,
        );
    }

    /// Adds the headers that tell the next node who sent a request.
    pub fn add_caller_headers(&self, caller: &Caller, headers: &mut HeaderMap) {
        let mut set_header = |name, text: &str| {
            headers.insert(
                name,
                HeaderValue::from_str(text).expect("the value is printable ASCII"),
            );
        };
        set_header(MEMBER_PROOF_HEADER, &self.authenticator.get().member_proofs[0]);
        match &caller.identity {
            Identity::Member => return,
            Identity::Monitor(_) => set_header(ACTOR_HEADER, MONITOR_ACTOR),
            _ => set_header(ACTOR_HEADER, &caller.actor_id().0.to_string()),
        }
        set_header(NETWORK_HEADER, &caller.client_ip.to_string());
        match &caller.identity {
            Identity::User {
                proof: Proof::Key(key),
                ..
            } => set_header(KEY_HEADER, &key.id),
            Identity::User {
                proof: Proof::Webhook,
                ..
            } => set_header(KEY_HEADER, WEBHOOK_KEY),
            Identity::User {
                proof: Proof::Token(claims),
                ..
            } => {
                let json = serde_json::to_vec(&**claims).expect("strings and numbers serialize");
                set_header(TOKEN_HEADER, &BASE64URL_NOPAD.encode(&json));
            }
            _ => {}
        }
    }

    /// Generates a random key. Returns the record to store and the secret text, which is shown only once.
    pub(crate) fn generate_key(&self) -> (Key, String) {
        let key_text = storage::generate_access_key();
        let stored =
            StoredAccessKey::from_key(&key_text, self.node.keys()).expect("the key was just generated");
        let verifier = KeyVerifier {
            data_key: stored.data_key,
            mac: stored.mac,
        };
        (Key::new(stored.id, verifier), key_text)
    }
}

fn monitor_identity(access: &Access) -> Identity {
    let probe = access
        .actor_by_name(access_state::PROBE)
        .filter(|actor| !actor.is_disabled);
    Identity::Monitor(probe.cloned())
}

/// The time by which a key's expiry is judged. A doubted step neither ends nor revives an API key. Sessions follow it, so
/// that a person can log in to confirm a clock that is right.
pub(crate) fn expiry_time(node: &node::Node, key: &Key) -> ledger::TimestampNs {
    match key.session {
        None => node.clock().latest_possible_now(),
        Some(_) => SystemClock::wall_clock_now(),
    }
}

fn identity_from_key(
    access: &Access,
    key: &Arc<Key>,
    now: ledger::TimestampNs,
) -> Result<Identity, AuthError> {
    let owner = access.actor(ActorId(key.actor.into()));
    let owner = owner.filter(|_| access.is_key_valid(key, now));
    Ok(Identity::User {
        actor: owner.ok_or(AuthError::Unauthenticated(KEY_REVOKED))?.clone(),
        proof: Proof::Key(key.clone()),
    })
}

fn identity_from_token(access: &Access, claims: TokenClaims) -> Result<Identity, AuthError> {
    let Some(actor) = service_account_of(access, &claims)? else {
        return Ok(Identity::Unknown);
    };
    Ok(Identity::User {
        actor: actor.clone(),
        proof: Proof::Token(Arc::new(claims)),
    })
}

/// A certificate can identify only a service account. A person must log in with a second factor.
fn identity_from_certificate(access: &Access, certificate: Option<&PeerCertificate>) -> Identity {
    let component = certificate.and_then(PeerCertificate::component);
    let named_actor = component
        .filter(|(role, _)| *role == "client")
        .and_then(|(_, name)| access.actor_by_name(name));
    match named_actor.filter(|actor| actor.kind == ActorKind::Program && !actor.is_disabled) {
        Some(actor) => Identity::User {
            actor: actor.clone(),
            proof: Proof::Certificate,
        },
        None => Identity::Anonymous,
    }
}

/// The sender as the forwarding node authenticated them. The authorizer checks that the credential is still
/// valid.
fn forwarded_identity(
    access: &Access,
    actor: &HeaderValue,
    key: Option<&HeaderValue>,
    token: Option<&HeaderValue>,
) -> Result<Identity, AuthError> {
    if actor == MONITOR_ACTOR {
        return Ok(monitor_identity(access));
    }
    let actor_number: u128 = parse_header(actor, "shanraq-actor")?;
    if actor_number == 0 {
        return Ok(Identity::Anonymous);
    }
    // A node of release `3974bf1` sends an empty key id for a token.
    let key_id = key
        .and_then(|key| key.to_str().ok())
        .filter(|key_id| !key_id.is_empty());
    let proof = match (key_id, token) {
        (Some(WEBHOOK_KEY), _) => Some(Proof::Webhook),
        (Some(id), _) => access.key(id).cloned().map(Proof::Key),
        (None, Some(token)) => {
            let json = BASE64URL_NOPAD.decode(token.as_bytes()).unwrap_or_default();
            let claims = serde_json::from_slice(&json).map_err(|_| malformed_header("shanraq-token"))?;
            Some(Proof::Token(Arc::new(claims)))
        }
        (None, None) => Some(Proof::Certificate),
    };
    let actor = access
        .actor(ActorId(actor_number))
        .filter(|actor| !actor.is_disabled);
    let user = actor.cloned().zip(proof);
    Ok(user.map_or(Identity::Unknown, |(actor, proof)| Identity::User {
        actor,
        proof,
    }))
}

fn parse_header<T: std::str::FromStr>(value: &HeaderValue, name: &'static str) -> Result<T, AuthError> {
    let parsed = value.to_str().ok().and_then(|text| text.parse().ok());
    parsed.ok_or_else(|| malformed_header(name))
}

fn malformed_header(name: &'static str) -> AuthError {
    AuthError::InvalidHeader {
        name,
        detail: "is malformed; only cluster nodes may set this header",
    }
}

/// Compares in constant time.
pub(crate) fn is_one_of(secrets: &[String], presented: &[u8]) -> bool {
    secrets
        .iter()
        .any(|secret| constant_time_eq(secret.as_bytes(), presented))
}

fn constant_time_eq(one: &[u8], other: &[u8]) -> bool {
    aws_lc_rs::constant_time::verify_slices_are_equal(one, other).is_ok()
}
