//! Single sign-on with OpenID Connect: the authorization code flow with PKCE, state and nonce. This module
//! builds the authorization URL and validates the callback. The caller stores the pending state, and must use
//! it only once and only for the browser that started the login.

use super::assurance::Assurance;
use super::claims::Identity;
use super::http::{Endpoint, IssuerRequest};
use super::provider::{Discovery, Issuer};
use super::token::{self, TokenRequirements};
use crate::{IdentityError, Seed, StoredValueError, TokenError, stored_format};
use aws_lc_rs::{constant_time, digest};
use connect::Secret;
use data_encoding::BASE64URL_NOPAD;
use ledger::TimestampNs;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};
use std::fmt;
use std::sync::Arc;

/// A user who takes longer than this at the issuer must start over.
const LOGIN_TIMEOUT_NS: u64 = 15 * 60 * 1_000_000_000;
/// Accepted `typ` values of ID tokens.
const ID_TOKEN_TYPES: &[&str] = &["jwt", "id_token+jwt"];

/// Our client registration at an issuer.
#[derive(Clone, Debug)]
pub struct SignOnSettings {
    /// The client id.
    pub client_id: String,
    /// The client secret. `None` for a public client, which relies on PKCE alone.
    pub client_secret: Option<Secret>,
    /// The redirect URI, as registered at the issuer.
    pub redirect_uri: String,
    /// Scopes that the claim rules need in addition to `openid`, such as `profile` or `email`.
    pub scopes: Vec<String>,
    /// How recent and how strong the login at the issuer must be.
    pub assurance: Assurance,
}

/// Sign-on at one issuer.
#[derive(Debug)]
pub struct SignOn {
    issuer: Arc<Issuer>,
    settings: SignOnSettings,
}

/// A login that has been started.
#[derive(Debug)]
pub struct SignOnStart {
    /// Where to send the browser.
    pub url: String,
    /// The state to pass to [`SignOn::finish`].
    pub pending: PendingSignOn,
}

/// The state of a login in progress at the issuer. It is secret: store it encrypted or in the replicated
/// state, and bind it to the browser.
#[derive(Clone, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct PendingSignOn {
    state: String,
    nonce: String,
    verifier: String,
    began: u64,
}

impl SignOn {
    /// # Errors
    /// [`IdentityError::InvalidSetting`].
    pub fn new(issuer: Arc<Issuer>, settings: SignOnSettings) -> Result<Self, IdentityError> {
        let invalid = |field, reason: &str| {
            let reason = reason.to_owned();
            Err(IdentityError::InvalidSetting { field, reason })
        };
        if settings.client_id.is_empty() {
            return invalid("client", "is empty");
        }
        if let Err(reason) = Endpoint::parse(&settings.redirect_uri) {
            return invalid("redirect", reason);
        }
        Ok(Self { issuer, settings })
    }

    /// Starts a login and returns the authorization URL. The first call may block on discovery.
    ///
    /// # Errors
    /// [`IdentityError::Issuer`], [`IdentityError::Busy`].
    pub fn begin(&self, seed: &Seed, now: TimestampNs) -> Result<SignOnStart, IdentityError> {
        let discovery = self.issuer.discovery(now)?;
        let endpoint = self.parse_endpoint(
            "authorization_endpoint",
            discovery.metadata.authorization_endpoint.as_deref(),
        )?;
        let random_value = |purpose| BASE64URL_NOPAD.encode(&seed.derive_bytes::<32>(purpose));
        let pending = PendingSignOn {
            state: random_value("state"),
            nonce: random_value("nonce"),
            verifier: random_value("PKCE verifier"),
            began: now.0,
        };
        let challenge = digest::digest(&digest::SHA256, pending.verifier.as_bytes());
        let scopes = self
            .settings
            .scopes
            .iter()
            .map(String::as_str)
            .filter(|it| *it != "openid");
        let scopes: Vec<&str> = std::iter::once("openid").chain(scopes).collect();
        let query = form_urlencoded::Serializer::new(String::new())
            .append_pair("response_type", "code")
            .append_pair("client_id", &self.settings.client_id)
            .append_pair("redirect_uri", &self.settings.redirect_uri)
            .append_pair("scope", &scopes.join(" "))
            .append_pair("state", &pending.state)
            .append_pair("nonce", &pending.nonce)
            .append_pair("code_challenge", &BASE64URL_NOPAD.encode(challenge.as_ref()))
            .append_pair("code_challenge_method", "S256")
            .extend_pairs(self.settings.assurance.request_parameters())
            .finish();
        let separator = if endpoint.url().contains('?') { '&' } else { '?' };
        let url = format!("{}{separator}{query}", endpoint.url());
        Ok(SignOnStart { url, pending })
    }

    /// Validates the callback and returns the user's identity. `query` is the callback URL's query string.
    /// Blocks on the issuer.
    ///
    /// # Errors
    /// [`IdentityError::SignOn`] or [`IdentityError::Token`] if authentication fails;
    /// [`IdentityError::Issuer`] if a request to the issuer fails.
    pub fn finish(
        &self,
        pending: &PendingSignOn,
        query: &str,
        now: TimestampNs,
    ) -> Result<Identity, IdentityError> {
        let discovery = self.issuer.discovery(now)?;
        let code = self
            .authorization_code(&discovery, pending, query, now)
            .map_err(IdentityError::SignOn)?;
        let tokens = self.redeem_code(&discovery, pending, &code)?;
        let claims = self.verify_id_token(discovery, &tokens.id_token, now)?;
        if claims.get("nonce").and_then(Value::as_str) != Some(&pending.nonce) {
            return Err(IdentityError::Token(TokenError::NonceMismatch));
        }
        if !claims.get("sub").is_some_and(Value::is_string) {
            return Err(IdentityError::Token(TokenError::MissingSubject));
        }
        let claims = self.add_userinfo_claims(claims, &tokens, now)?;
        let settings = self.issuer.settings();
        let identity = settings.claims.to_identity(&settings.url, &claims);
        let identity = identity.map_err(IdentityError::Token)?;
        match self
            .settings
            .assurance
            .is_recent(&identity, TimestampNs(pending.began))
        {
            true => Ok(identity),
            false => Err(IdentityError::SignOn(SignOnError::LoginTooOld)),
        }
    }

    /// Extracts the authorization code, after checking that the callback matches the pending login.
    fn authorization_code(
        &self,
        discovery: &Discovery,
        pending: &PendingSignOn,
        query: &str,
        now: TimestampNs,
    ) -> Result<Secret, SignOnError> {
        let parameter = |name: &str| {
            let mut pairs = form_urlencoded::parse(query.as_bytes());
            pairs
                .find(|(key, _)| key == name)
                .map(|(_, value)| value.into_owned())
        };
        let state = parameter("state").unwrap_or_default();
        if constant_time::verify_slices_are_equal(state.as_bytes(), pending.state.as_bytes()).is_err() {
            return Err(SignOnError::StateMismatch);
        }
        if now.0.saturating_sub(pending.began) > LOGIN_TIMEOUT_NS {
            return Err(SignOnError::Expired);
        }
        // RFC 9207: prevent mix-up attacks, which pass off one issuer's response as another's.
        let issuer = parameter("iss");
        let is_iss_required = discovery.metadata.authorization_response_iss_parameter_supported;
        if issuer
            .as_ref()
            .map_or(is_iss_required, |issuer| *issuer != self.issuer.settings().url)
        {
            return Err(SignOnError::IssuerMismatch);
        }
        match parameter("code") {
            Some(code) if parameter("error").is_none() => Ok(Secret::new(code)),
            _ => Err(SignOnError::Denied),
        }
    }

    fn redeem_code(
        &self,
        discovery: &Discovery,
        pending: &PendingSignOn,
        code: &Secret,
    ) -> Result<TokenResponse, IdentityError> {
        let metadata = &discovery.metadata;
        let endpoint = self.parse_endpoint("token_endpoint", metadata.token_endpoint.as_deref())?;
        let mut form = form_urlencoded::Serializer::new(String::new());
        form.append_pair("grant_type", "authorization_code")
            .append_pair("code", code.reveal())
            .append_pair("redirect_uri", &self.settings.redirect_uri)
            .append_pair("code_verifier", &pending.verifier);
        let auth_methods = &metadata.token_endpoint_auth_methods_supported;
        // `client_secret_basic` is the default if the metadata lists no method.
        let supports_basic =
            auth_methods.is_empty() || auth_methods.iter().any(|it| it == "client_secret_basic");
        let client_id = &self.settings.client_id;
        let basic_credentials = match &self.settings.client_secret {
            Some(secret) if supports_basic => Some(Secret::new(format!(
                "{}:{}",
                form_encoded(client_id),
                form_encoded(secret.reveal())
            ))),
            secret => {
                form.append_pair("client_id", client_id);
                if let Some(secret) = secret {
                    form.append_pair("client_secret", secret.reveal());
                }
                None
            }
        };
        let response = self.issuer.request(
            &endpoint,
            IssuerRequest::PostForm(&Secret::new(form.finish()), basic_credentials.as_ref()),
        );
        let response = response.map_err(|reason| self.issuer.request_error(reason))?;
        serde_json::from_slice(&response).map_err(|_| {
            self.issuer
                .request_error("the token response has no `id_token`".to_owned())
        })
    }

    /// Verifies the ID token and returns its claims. Refetches the keys if the signing key is unknown.
    fn verify_id_token(
        &self,
        discovery: Arc<Discovery>,
        id_token: &str,
        now: TimestampNs,
    ) -> Result<Map<String, Value>, IdentityError> {
        let settings = self.issuer.settings();
        let requirements = TokenRequirements {
            issuer: &settings.url,
            audiences: std::slice::from_ref(&self.settings.client_id),
            algorithms: &settings.algorithms,
            token_types: ID_TOKEN_TYPES,
        };
        let mut verification = token::verify(id_token, &discovery.keys, &requirements, now);
        if let Err(TokenError::UnknownKey | TokenError::InvalidSignature) = verification {
            verification = token::verify(
                id_token,
                &self.issuer.fetch_if_due(now, true)?.keys,
                &requirements,
                now,
            );
        }
        let claims = verification.map_err(IdentityError::Token)?;
        // A token with several audiences is valid only for the client it was issued to.
        let authorized_party = claims.get("azp").and_then(Value::as_str);
        match authorized_party.is_none_or(|authorized_party| authorized_party == self.settings.client_id) {
            true => Ok(claims),
            false => Err(IdentityError::Token(TokenError::WrongAudience)),
        }
    }

    /// Adds missing claims from the userinfo endpoint, because many issuers omit names from the ID token.
    fn add_userinfo_claims(
        &self,
        mut claims: Map<String, Value>,
        tokens: &TokenResponse,
        now: TimestampNs,
    ) -> Result<Map<String, Value>, IdentityError> {
        let rules = &self.issuer.settings().claims;
        let discovery = self.issuer.discovery(now)?;
        let (Some(endpoint), Some(access_token)) =
            (&discovery.metadata.userinfo_endpoint, &tokens.access_token)
        else {
            return Ok(claims);
        };
        if rules.has_required_claims(&claims) {
            return Ok(claims);
        }
        let endpoint = self.parse_endpoint("userinfo_endpoint", Some(endpoint))?;
        let response = self
            .issuer
            .request(&endpoint, IssuerRequest::GetWithToken(&Secret::new(access_token)));
        let response = response.map_err(|reason| self.issuer.request_error(reason))?;
        let userinfo: Map<String, Value> = serde_json::from_slice(&response).map_err(|_| {
            self.issuer
                .request_error("the userinfo response is not a JSON object".to_owned())
        })?;
        if userinfo.get("sub") != claims.get("sub") {
            return Err(self
                .issuer
                .request_error("the userinfo response is for a different subject".to_owned()));
        }
        for (name, value) in userinfo {
            // Signed claims take precedence.
            claims.entry(name).or_insert(value);
        }
        Ok(claims)
    }

    fn parse_endpoint(&self, name: &str, url: Option<&str>) -> Result<Endpoint, IdentityError> {
        let endpoint = url.map_or(Err("is missing"), Endpoint::parse);
        endpoint.map_err(|reason| {
            self.issuer
                .request_error(format!("the issuer's `{name}` {reason}"))
        })
    }
}

impl PendingSignOn {
    /// Parses the output of [`Self::to_text`].
    ///
    /// # Errors
    /// [`StoredValueError`].
    pub fn from_text(stored: &str) -> Result<Self, StoredValueError> {
        stored_format::read("single sign-on state", stored)
    }

    /// Serializes the state. Encrypt the result before storing it.
    #[must_use]
    pub fn to_text(&self) -> String {
        stored_format::write(self)
    }
}

impl fmt::Debug for PendingSignOn {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("PendingSignOn(…)")
    }
}

#[derive(Deserialize)]
struct TokenResponse {
    id_token: String,
    access_token: Option<String>,
}

/// Form-encodes `text`, as required for the client id and secret in `Authorization` (RFC 6749, 2.3.1).
fn form_encoded(text: &str) -> String {
    form_urlencoded::byte_serialize(text.as_bytes()).collect()
}

/// Why a single sign-on callback was rejected.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[allow(missing_docs, reason = "the error message documents each variant")]
pub enum SignOnError {
    #[error("the `state` parameter does not match the login that this browser started")]
    StateMismatch,
    #[error("the login took longer than 15 minutes; start again")]
    Expired,
    #[error("the `iss` parameter is missing or names a different issuer")]
    IssuerMismatch,
    #[error("the issuer denied the login")]
    Denied,
    #[error("`auth_time` is missing, or older than `max_age` allows")]
    LoginTooOld,
}
