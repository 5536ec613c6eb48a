//! One issuer: what it says of itself and its keys, fetched when they are needed and kept when it is away.

use super::exchange::{Endpoint, Question};
use super::keys::{Fetches, KeySet};
use super::settings::IssuerSettings;
use crate::IdentityError;
use crate::gate::Gate;
use arc_swap::ArcSwapOption;
use ledger::TimestampNs;
use serde::Deserialize;
use std::num::NonZeroUsize;
use std::sync::{Arc, Mutex, PoisonError};

/// What an issuer says of itself (OpenID Connect Discovery, RFC 8414), as far as it matters here.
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

/// What is known of an issuer.
#[derive(Debug)]
pub(super) struct Known {
    pub(super) metadata: Metadata,
    pub(super) keys: KeySet,
    /// Rises when its keys change.
    pub(super) generation: u64,
}

/// An identity provider that tokens are believed of. Clones nothing: share it.
#[derive(Debug)]
pub struct Issuer {
    settings: IssuerSettings,
    allows_tls12: bool,
    known: ArcSwapOption<Known>,
    fetches: Mutex<Fetches>,
    /// One asks at a time, and those who would ask the same wait.
    asking: Gate,
}

impl Issuer {
    /// Does not ask it yet.
    ///
    /// # Errors
    /// [`IdentityError::Setting`].
    pub fn new(settings: IssuerSettings) -> Result<Self, IdentityError> {
        settings.check()?;
        Ok(Self {
            settings,
            allows_tls12: false,
            known: ArcSwapOption::empty(),
            fetches: Mutex::default(),
            asking: Gate::new(NonZeroUsize::MIN),
        })
    }

    /// Also accepts TLS 1.2 from this issuer and the endpoints that it names, if `allow` is true.
    #[must_use]
    pub fn allowing_tls12(self, allow: bool) -> Self {
        Self {
            allows_tls12: allow,
            ..self
        }
    }

    /// As configured.
    #[must_use]
    pub fn settings(&self) -> &IssuerSettings {
        &self.settings
    }

    /// Fetches what is older than an hour. To be called every minute or so, on a thread that may wait; else only a token with an unknown
    /// key has its keys fetched, and one that was withdrawn stays good.
    ///
    /// # Errors
    /// [`IdentityError::Issuer`]: what was known stays in use.
    pub fn tend(&self, now: TimestampNs) -> Result<(), IdentityError> {
        let is_due = self.fetches().is_due(now, false);
        match is_due {
            true => self.fetch(now, false).map(drop),
            false => Ok(()),
        }
    }

    /// What is known, asked for only if nothing is.
    pub(super) fn known(&self, now: TimestampNs) -> Result<Arc<Known>, IdentityError> {
        match self.known.load_full() {
            Some(known) => Ok(known),
            None => self.fetch(now, true),
        }
    }

    pub(super) fn generation(&self) -> Option<u64> {
        self.known.load().as_ref().map(|known| known.generation)
    }

    /// What is known after it was asked again, if that is due: `is_missing` says that something is needed that is not there.
    pub(super) fn fetch(&self, now: TimestampNs, is_missing: bool) -> Result<Arc<Known>, IdentityError> {
        let _admission = self.asking.enter()?;
        if !self.fetches().is_due(now, is_missing) {
            let known = self.known.load_full();
            return known.ok_or_else(|| self.fault("it was asked a moment ago".to_owned()));
        }
        let answer = self.ask();
        let mut fetches = self.fetches();
        fetches.ask(now);
        let (metadata, keys) = answer.map_err(|reason| self.fault(reason))?;
        fetches.come(now);
        let before = self.known.load();
        let generation = match before.as_ref() {
            Some(before) if before.keys.is_same(&keys) => before.generation,
            before => before.map_or(1, |before| before.generation + 1),
        };
        let known = Arc::new(Known {
            metadata,
            keys,
            generation,
        });
        self.known.store(Some(known.clone()));
        Ok(known)
    }

    fn ask(&self) -> Result<(Metadata, KeySet), String> {
        let url = &self.settings.url;
        let well_known = format!("{}/.well-known/openid-configuration", url.trim_end_matches('/'));
        let metadata = self.question(&Endpoint::parse(&well_known)?, Question::Get)?;
        let metadata: Metadata = serde_json::from_slice(&metadata)
            .map_err(|error| format!("{well_known} has no metadata: {error}"))?;
        if metadata.issuer != *url {
            return Err(format!(
                "it calls itself {}: configure that as `url`",
                metadata.issuer
            ));
        }
        let keys =
            Endpoint::parse(&metadata.jwks_uri).map_err(|reason| format!("its `jwks_uri` {reason}"))?;
        let keys = KeySet::parse(self.question(&keys, Question::Get)?)?;
        Ok((metadata, keys))
    }

    /// Asks at a place that the issuer named.
    pub(super) fn question(&self, at: &Endpoint, question: Question<'_>) -> Result<Vec<u8>, String> {
        at.ask(question, self.settings.authorities.as_deref(), self.allows_tls12)
    }

    pub(super) fn fault(&self, reason: String) -> IdentityError {
        let issuer = self.settings.url.clone();
        IdentityError::Issuer { issuer, reason }
    }

    /// Nothing here panics halfway.
    fn fetches(&self) -> std::sync::MutexGuard<'_, Fetches> {
        self.fetches.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
