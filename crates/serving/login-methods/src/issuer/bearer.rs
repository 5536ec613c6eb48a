//! Verifies the bearer tokens of service accounts, and caches the results so that repeated requests are
//! cheap.

use super::claims::Identity;
use super::provider::{Discovery, Issuer};
use super::token::{self, TokenRequirements};
use crate::{IdentityError, TokenError};
use aws_lc_rs::digest;
use ledger::TimestampNs;
use quick_cache::sync::Cache;
use std::sync::Arc;

/// Roughly the header size limit of common HTTP servers.
const TOKEN_BYTES_MAX: usize = 16_384;
/// Accepted `typ` values: RFC 9068 access tokens and plain JWTs. Other types, such as logout tokens, are
/// rejected.
const TOKEN_TYPES: &[&str] = &["at+jwt", "jwt"];

/// Verifies bearer tokens against the trusted issuers. Recently verified tokens are cached by hash.
#[derive(Debug)]
pub struct BearerVerifier {
    issuers: Vec<Arc<Issuer>>,
    cache: Cache<[u8; 32], CachedToken>,
}

#[derive(Clone, Debug)]
struct CachedToken {
    identity: Arc<Identity>,
    issuer: Arc<Issuer>,
    key_generation: u64,
}

impl BearerVerifier {
    /// Creates a verifier that caches up to `cache_capacity` tokens, preferring the most frequently used.
    ///
    /// # Errors
    /// [`IdentityError::InvalidSetting`] if two issuers have the same URL.
    pub fn new(issuers: Vec<Arc<Issuer>>, cache_capacity: usize) -> Result<Self, IdentityError> {
        let url = |issuer: &Arc<Issuer>| issuer.settings().url.clone();
        for (index, issuer) in issuers.iter().enumerate() {
            if issuers[..index].iter().any(|other| url(other) == url(issuer)) {
                return Err(IdentityError::InvalidSetting {
                    field: "url",
                    reason: format!("is the same for two issuers: {}", url(issuer)),
                });
            }
        }
        Ok(Self {
            issuers,
            cache: Cache::new(cache_capacity),
        })
    }

    /// Returns the identity of a cached token that is still valid. Never blocks.
    #[must_use]
    pub fn cached_identity(&self, token: &str, now: TimestampNs) -> Option<Arc<Identity>> {
        let cached = self.cache.get(&token_hash(token))?;
        let is_valid =
            now < cached.identity.expires_at && cached.issuer.key_generation() == Some(cached.key_generation);
        is_valid.then_some(cached.identity)
    }

    /// Verifies a token and returns its identity. This takes tens of microseconds but occasionally waits for
    /// the issuer, so call it on a thread that may block.
    ///
    /// # Errors
    /// [`IdentityError::Token`] if the token is invalid; [`IdentityError::Issuer`] or [`IdentityError::Busy`]
    /// if it cannot be verified right now.
    pub fn identify(&self, token: &str, now: TimestampNs) -> Result<Arc<Identity>, IdentityError> {
        if let Some(identity) = self.cached_identity(token, now) {
            return Ok(identity);
        }
        let rejected = |rejected| Err(IdentityError::Token(rejected));
        if token.len() > TOKEN_BYTES_MAX {
            return rejected(TokenError::Malformed);
        }
        let claimed_issuer_url = token::claimed_issuer(token).map_err(IdentityError::Token)?;
        let Some(issuer) = self
            .issuers
            .iter()
            .find(|it| it.settings().url == claimed_issuer_url)
        else {
            return rejected(TokenError::UnknownIssuer);
        };
        let mut discovery = issuer.discovery(now)?;
        let mut verification = verify_token(token, issuer, &discovery, now);
        // The issuer may have rotated its keys, possibly reusing a key id.
        if let Err(TokenError::UnknownKey | TokenError::InvalidSignature) = verification {
            discovery = issuer.fetch_if_due(now, true)?;
            verification = verify_token(token, issuer, &discovery, now);
        }
        let identity = Arc::new(verification.map_err(IdentityError::Token)?);
        let cached = CachedToken {
            identity: identity.clone(),
            issuer: issuer.clone(),
            key_generation: discovery.key_generation,
        };
        self.cache.insert(token_hash(token), cached);
        Ok(identity)
    }
}

fn verify_token(
    token: &str,
    issuer: &Issuer,
    discovery: &Discovery,
    now: TimestampNs,
) -> Result<Identity, TokenError> {
    let settings = issuer.settings();
    let requirements = TokenRequirements {
        issuer: &settings.url,
        audiences: &settings.audiences,
        algorithms: &settings.algorithms,
        token_types: TOKEN_TYPES,
    };
    let claims = token::verify(token, &discovery.keys, &requirements, now)?;
    settings.claims.to_identity(&settings.url, &claims)
}

fn token_hash(token: &str) -> [u8; 32] {
    let mut hash = [0; 32];
    hash.copy_from_slice(digest::digest(&digest::SHA256, token.as_bytes()).as_ref());
    hash
}
