//! An issuer's discovery metadata and keys, fetched on demand and cached so that they survive an issuer
//! outage.

use super::http::{Endpoint, IssuerRequest};
use super::keys::{FetchSchedule, KeySet};
use super::settings::IssuerSettings;
use crate::IdentityError;
use crate::concurrency_limiter::ConcurrencyLimiter;
use arc_swap::ArcSwapOption;
use connect::Outbound;
use ledger::TimestampNs;
use serde::Deserialize;
use std::num::NonZeroUsize;
use std::sync::{Arc, Mutex, PoisonError};

/// The fields that we use from an issuer's discovery document (OpenID Connect Discovery, RFC 8414).
#[derive(Clone, Debug, Deserialize)]
pub(super) struct Metadata {
    issuer: String,
    jwks_uri: String,
    pub(super) authorization_endpoint: Option<String>,
    pub(super) token_endpoint: Option<String>,
    pub(super) userinfo_endpoint: Option<String>,
    #[serde(default)]
    pub(super) token_endpoint_auth_methods_supported: Vec<String>,
    #[serde(default)]
    pub(super) authorization_response_iss_parameter_supported: bool,
}

/// An issuer's cached metadata and keys.
#[derive(Debug)]
pub(super) struct Discovery {
    pub(super) metadata: Metadata,
    pub(super) keys: KeySet,
    /// Incremented whenever the keys change.
    pub(super) key_generation: u64,
}

/// A trusted identity provider. Share one instance, because it holds the key cache.
#[derive(Debug)]
pub struct Issuer {
    settings: IssuerSettings,
    outbound: Outbound,
    discovery: ArcSwapOption<Discovery>,
    fetch_schedule: Mutex<FetchSchedule>,
    /// Allows one fetch at a time; concurrent callers wait for its result.
    fetch_limiter: ConcurrencyLimiter,
}

impl Issuer {
    /// Validates the settings. Does not contact the issuer.
    ///
    /// # Errors
    /// [`IdentityError::Setting`].
    pub fn new(settings: IssuerSettings) -> Result<Self, IdentityError> {
        settings.check()?;
        Ok(Self {
            outbound: Outbound {
                ca_file: settings.authorities.clone(),
                ..Outbound::default()
            },
            settings,
            discovery: ArcSwapOption::empty(),
            fetch_schedule: Mutex::default(),
            fetch_limiter: ConcurrencyLimiter::new(NonZeroUsize::MIN),
        })
    }

    /// Sets how this issuer and its endpoints are reached. A CA bundle in its own settings takes precedence.
    #[must_use]
    pub fn with_outbound(mut self, outbound: Outbound) -> Self {
        self.outbound = Outbound {
            ca_file: self.settings.authorities.clone().or(outbound.ca_file),
            ..outbound
        };
        self
    }

    /// The issuer's configuration.
    #[must_use]
    pub fn settings(&self) -> &IssuerSettings {
        &self.settings
    }

    /// Refetches the metadata and keys if they are more than an hour old. Call this about once a minute, on a
    /// thread that may block. Otherwise only a token with an unknown key triggers a fetch, and revoked keys
    /// remain trusted.
    ///
    /// # Errors
    /// [`IdentityError::IssuerRequest`]; the cached metadata and keys stay in use.
    pub fn refresh(&self, now: TimestampNs) -> Result<(), IdentityError> {
        let is_due = self.lock_fetch_schedule().is_due(now, false);
        match is_due {
            true => self.fetch_if_due(now, false).map(drop),
            false => Ok(()),
        }
    }

    /// Returns the cached metadata and keys, fetching them only if the cache is empty.
    pub(super) fn discovery(&self, now: TimestampNs) -> Result<Arc<Discovery>, IdentityError> {
        match self.discovery.load_full() {
            Some(discovery) => Ok(discovery),
            None => self.fetch_if_due(now, true),
        }
    }

    pub(super) fn key_generation(&self) -> Option<u64> {
        self.discovery
            .load()
            .as_ref()
            .map(|discovery| discovery.key_generation)
    }

    /// Refetches the metadata and keys if a fetch is due, and returns the current ones. `is_key_missing` means
    /// that a required key is not cached.
    pub(super) fn fetch_if_due(
        &self,
        now: TimestampNs,
        is_key_missing: bool,
    ) -> Result<Arc<Discovery>, IdentityError> {
        let _permit = self.fetch_limiter.acquire()?;
        if !self.lock_fetch_schedule().is_due(now, is_key_missing) {
            let discovery = self.discovery.load_full();
            return discovery.ok_or_else(|| {
                self.request_error("the previous request failed recently; try again shortly".to_owned())
            });
        }
        let response = self.download();
        let mut schedule = self.lock_fetch_schedule();
        schedule.record_attempt(now);
        let (metadata, keys) = response.map_err(|reason| self.request_error(reason))?;
        schedule.record_success(now);
        let previous = self.discovery.load();
        let generation = match previous.as_ref() {
            Some(previous) if previous.keys.is_same_document(&keys) => previous.key_generation,
            previous => previous.map_or(1, |previous| previous.key_generation + 1),
        };
        let discovery = Arc::new(Discovery {
            metadata,
            keys,
            key_generation: generation,
        });
        self.discovery.store(Some(discovery.clone()));
        Ok(discovery)
    }

    fn download(&self) -> Result<(Metadata, KeySet), String> {
        let url = &self.settings.url;
        let discovery_url = format!("{}/.well-known/openid-configuration", url.trim_end_matches('/'));
        let metadata = self.request(&Endpoint::parse(&discovery_url)?, IssuerRequest::Get)?;
        let metadata: Metadata = serde_json::from_slice(&metadata)
            .map_err(|error| format!("{discovery_url} returned invalid metadata: {error}"))?;
        if metadata.issuer != *url {
            return Err(format!(
                "the issuer identifies itself as {}; set `url` to that value",
                metadata.issuer
            ));
        }
        let jwks_endpoint = Endpoint::parse(&metadata.jwks_uri)
            .map_err(|reason| format!("the issuer's `jwks_uri` {reason}"))?;
        let keys = KeySet::parse(self.request(&jwks_endpoint, IssuerRequest::Get)?)?;
        Ok((metadata, keys))
    }

    /// Sends a request to one of the issuer's endpoints.
    pub(super) fn request(&self, endpoint: &Endpoint, request: IssuerRequest<'_>) -> Result<Vec<u8>, String> {
        endpoint.send(request, &self.outbound)
    }

    pub(super) fn request_error(&self, reason: String) -> IdentityError {
        let issuer = self.settings.url.clone();
        IdentityError::IssuerRequest { issuer, reason }
    }

    /// No code panics while holding the lock, so poisoning can be ignored.
    fn lock_fetch_schedule(&self) -> std::sync::MutexGuard<'_, FetchSchedule> {
        self.fetch_schedule.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
