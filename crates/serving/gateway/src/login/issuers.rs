//! Identity providers: their stored form in the access settings, and a cache of clients that follows changes
//! to those settings.

use super::secrets::Secrets;
use crate::OutboundConfig;
use access_state::{Access, Actor, ISSUER_SETTING_PREFIX};
use arc_swap::ArcSwapOption;
use connect::Secret;
use ledger::TimestampNs;
use login_methods::issuer::{
    Assurance, BearerVerifier, Identity, Issuer, IssuerSettings, SignOn, SignOnSettings,
};
use login_methods::{IdentityError, Seed};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

/// How many verified tokens are cached.
const CACHED_TOKENS_MAX: usize = 10_000;
/// How often to check whether issuers need a refresh. Their keys are fetched once an hour.
const REFRESH_CHECK_INTERVAL_NS: u64 = 60 * 1_000_000_000;

/// The stored form of an issuer.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct IssuerSetting {
    pub issuer: IssuerSettings,
    /// `None` if the issuer authenticates only service accounts.
    pub sign_on: Option<SignOnSetting>,
    /// Whether unknown users are created at their first sign-on, with roles derived from their claims.
    pub adds_people: bool,
    /// The number of the user who configured the issuer. Users are created in that user's name.
    pub set_by: u64,
}

/// The ledger's client registration at an issuer.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct SignOnSetting {
    pub client: String,
    /// The encrypted client secret.
    pub secret: Option<String>,
    pub redirect: String,
    pub scopes: Vec<String>,
    /// Omitted unless it is configured, so that release `3974bf1` can read the setting.
    #[serde(default, skip_serializing_if = "Assurance::is_default")]
    pub assurance: Assurance,
}

/// An issuer that supports single sign-on.
pub struct SignOnProvider {
    pub name: String,
    pub setting: IssuerSetting,
    sign_on: SignOn,
}

/// The issuer clients for the most recently seen access revision.
#[derive(Default)]
pub(crate) struct Issuers {
    loaded: ArcSwapOption<LoadedIssuers>,
    last_refresh_ns: AtomicU64,
    outbound: OutboundConfig,
}

struct LoadedIssuers {
    /// The newest access revision known to have these settings.
    revision: AtomicU64,
    stored_settings: Vec<(String, Arc<str>)>,
    issuers: Vec<Arc<Issuer>>,
    bearer_verifier: BearerVerifier,
    providers: BTreeMap<String, Arc<SignOnProvider>>,
}

impl Issuers {
    pub(super) fn new(outbound: OutboundConfig) -> Self {
        Self {
            outbound,
            ..Self::default()
        }
    }

    fn load(&self, access: &Access, secrets: &Secrets) -> Arc<LoadedIssuers> {
        let cached = self.loaded.load_full();
        if let Some(loaded) = &cached
            && loaded.revision.load(Ordering::Relaxed) == access.revision()
        {
            return loaded.clone();
        }
        let stored_settings: Vec<(String, Arc<str>)> = stored_issuers(access)
            .map(|(name, text)| (name.to_owned(), text.clone()))
            .collect();
        if let Some(loaded) = cached.filter(|loaded| loaded.stored_settings == stored_settings) {
            loaded.revision.store(access.revision(), Ordering::Relaxed);
            return loaded;
        }
        let loaded = Arc::new(LoadedIssuers::new(
            stored_settings,
            access.revision(),
            secrets,
            &self.outbound,
        ));
        self.loaded.store(Some(loaded.clone()));
        loaded
    }

    /// The cached identity of an already verified token. Never blocks.
    pub(super) fn cached_identity(
        &self,
        access: &Access,
        secrets: &Secrets,
        token: &str,
        now: TimestampNs,
    ) -> Option<Arc<Identity>> {
        let verifier = &self.load(access, secrets).bearer_verifier;
        metrics::Cache::BearerTokens.count(verifier.cached_identity(token, now))
    }

    /// Verifies a token and returns its identity. May block on the issuer.
    pub(super) fn identify(
        &self,
        access: &Access,
        secrets: &Secrets,
        token: &str,
        now: TimestampNs,
    ) -> Result<Arc<Identity>, IdentityError> {
        self.load(access, secrets).bearer_verifier.identify(token, now)
    }

    /// Whether a refresh is due. Only one caller gets true, and it must call [`Self::refresh`].
    pub(super) fn claim_refresh(&self, now: TimestampNs) -> bool {
        let last = self.last_refresh_ns.load(Ordering::Relaxed);
        now.0.saturating_sub(last) > REFRESH_CHECK_INTERVAL_NS
            && self
                .last_refresh_ns
                .compare_exchange(last, now.0, Ordering::Relaxed, Ordering::Relaxed)
                .is_ok()
    }

    /// Refreshes the issuers' keys, so that withdrawn keys are dropped. May block on the issuers.
    pub(super) fn refresh(&self, access: &Access, secrets: &Secrets, now: TimestampNs) {
        for issuer in &self.load(access, secrets).issuers {
            if let Err(error) = issuer.refresh(now) {
                tracing::warn!(%error, "failed to refresh an identity provider; its cached keys stay in use");
            }
        }
    }

    pub(super) fn provider(
        &self,
        access: &Access,
        secrets: &Secrets,
        name: &str,
    ) -> Option<Arc<SignOnProvider>> {
        self.load(access, secrets).providers.get(name).cloned()
    }
}

/// The name and stored JSON of every issuer.
pub fn stored_issuers(access: &Access) -> impl Iterator<Item = (&str, &Arc<str>)> {
    access.settings_with_prefix(ISSUER_SETTING_PREFIX)
}

impl LoadedIssuers {
    /// Unusable issuers are logged and skipped.
    fn new(
        stored_settings: Vec<(String, Arc<str>)>,
        revision: u64,
        secrets: &Secrets,
        outbound: &OutboundConfig,
    ) -> Self {
        let (mut issuers, mut providers) = (Vec::<Arc<Issuer>>::new(), BTreeMap::new());
        for (name, text) in &stored_settings {
            let clients = IssuerSetting::from_json(text)
                .and_then(|setting| setting.into_provider(name, secrets, outbound));
            match clients {
                Ok((issuer, _))
                    if issuers
                        .iter()
                        .any(|it| it.settings().url == issuer.settings().url) =>
                {
                    tracing::error!(name, "skipping an identity provider whose URL is already in use");
                }
                Ok((issuer, provider)) => {
                    issuers.push(issuer);
                    providers.extend(provider.map(|provider| (name.clone(), Arc::new(provider))));
                }
                Err(error) => tracing::error!(name, error, "skipping an unusable identity provider"),
            }
        }
        Self {
            revision: revision.into(),
            bearer_verifier: BearerVerifier::new(issuers.clone(), CACHED_TOKENS_MAX)
                .expect("issuer URLs are unique"),
            stored_settings,
            issuers,
            providers,
        }
    }
}

impl IssuerSetting {
    pub fn from_json(text: &str) -> Result<Self, String> {
        serde_json::from_str(text).map_err(|error| error.to_string())
    }

    /// The stored setting of the issuer with this URL.
    pub(crate) fn find_by_url(access: &Access, url: &str) -> Option<Self> {
        let (_, text) = stored_issuers(access).find(|(_, text)| Self::has_url(text, url))?;
        Self::from_json(text).ok()
    }

    /// Whether a stored setting is for the issuer with this URL, without parsing it.
    pub(crate) fn has_url(text: &str, url: &str) -> bool {
        let rest = text.strip_prefix(r#"{"issuer":{"url":"#);
        rest.is_some_and(|rest| rest.starts_with(&serde_json::Value::from(url).to_string()))
    }

    /// Whether the issuer with this name and setting added the person, and replaces their roles at each
    /// sign-on.
    pub(crate) fn sets_roles_of(&self, name: &str, person: &Actor) -> bool {
        let has_added = person
            .attributes
            .get(ISSUER_ATTRIBUTE)
            .is_some_and(|issuer| issuer == name);
        has_added && self.adds_people && self.issuer.claims.roles.is_some()
    }

    pub(crate) fn to_json(&self) -> String {
        serde_json::to_string(self).expect("strings and numbers serialize")
    }

    /// Builds the issuer's client and, if configured, its single sign-on provider.
    fn into_provider(
        self,
        name: &str,
        secrets: &Secrets,
        outbound: &OutboundConfig,
    ) -> Result<(Arc<Issuer>, Option<SignOnProvider>), String> {
        let (issuer, sign_on) = self
            .build_clients(name, secrets, outbound)
            .map_err(|error| error.to_string())?;
        let provider = sign_on.map(|sign_on| SignOnProvider {
            name: name.to_owned(),
            setting: self,
            sign_on,
        });
        Ok((issuer, provider))
    }

    /// Builds the clients. The error names the invalid field.
    pub(super) fn build_clients(
        &self,
        name: &str,
        secrets: &Secrets,
        outbound: &OutboundConfig,
    ) -> Result<(Arc<Issuer>, Option<SignOn>), IdentityError> {
        let outbound = outbound.for_issuer(&self.issuer.url);
        let issuer = Arc::new(Issuer::new(self.issuer.clone())?.with_outbound(outbound));
        let Some(registration) = &self.sign_on else {
            return Ok((issuer, None));
        };
        let secret = registration.secret.as_ref().map(|encrypted| {
            let decrypted = secrets.decrypt(&client_secret_purpose(name), encrypted);
            decrypted
                .map(Secret::new)
                .ok_or_else(|| IdentityError::InvalidSetting {
                    field: "secret",
                    reason: "was encrypted with another ledger's keys".to_owned(),
                })
        });
        let settings = SignOnSettings {
            client_id: registration.client.clone(),
            client_secret: secret.transpose()?,
            redirect_uri: registration.redirect.clone(),
            scopes: registration.scopes.clone(),
            assurance: registration.assurance.clone(),
        };
        Ok((issuer.clone(), Some(SignOn::new(issuer, settings)?)))
    }
}

/// The encryption purpose of an issuer's client secret.
pub(super) fn client_secret_purpose(name: &str) -> String {
    format!("secret at {name}")
}

impl SignOnProvider {
    /// Returns the URL to redirect the browser to, and the state to keep until it returns. May block on the
    /// issuer.
    pub(crate) fn begin(&self, now: TimestampNs) -> Result<(String, String), IdentityError> {
        let begun = self.sign_on.begin(&Seed::random(), now)?;
        Ok((begun.url, begun.pending.to_text()))
    }

    /// Verifies the callback and returns the user's identity. Blocks on the issuer.
    pub(crate) fn finish(
        &self,
        pending: &str,
        query: &str,
        now: TimestampNs,
    ) -> Result<Identity, IdentityError> {
        let pending = login_methods::issuer::PendingSignOn::from_text(pending)?;
        self.sign_on.finish(&pending, query, now)
    }

    /// The redirect URI registered at the issuer.
    #[must_use]
    pub fn redirect_uri(&self) -> &str {
        self.setting.sign_on.as_ref().map_or("", |it| &it.redirect)
    }

    /// When the user presented a second factor at the issuer.
    pub(crate) fn second_factor_at(&self, identity: &Identity) -> Option<TimestampNs> {
        self.setting
            .sign_on
            .as_ref()?
            .assurance
            .second_factor_at(identity)
    }
}

/// The attribute that holds the name of the issuer that created a user.
pub(crate) const ISSUER_ATTRIBUTE: &str = "issuer";

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_stored_setting_is_recognized_by_its_whole_url() {
        let setting = IssuerSetting {
            issuer: IssuerSettings::new("http://127.0.0.1:1/realm"),
            sign_on: None,
            adds_people: false,
            set_by: 1,
        };
        assert!(IssuerSetting::has_url(
            &setting.to_json(),
            "http://127.0.0.1:1/realm"
        ));
        assert!(!IssuerSetting::has_url(
            &setting.to_json(),
            "http://127.0.0.1:1/real"
        ));
    }
}
