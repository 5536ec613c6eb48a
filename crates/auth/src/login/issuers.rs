//! Identity providers, as the settings of access have them. Owns: the form of such a setting, and keeping them ready while they change.

use super::secrets::Secrets;
use access::{Access, Actor};
use arc_swap::ArcSwapOption;
use connect::Secret;
use identity::issuer::{Assurance, Bearers, Identity, Issuer, IssuerSettings, SignOn, SignOnSettings};
use identity::{IdentityError, Seed};
use ledger::TimestampNs;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

/// Settings of access that are issuers begin so.
pub(crate) const SETTING: &str = "issuer.";
/// Tokens that need not be checked again.
const REMEMBERED: usize = 10_000;
/// How often issuers may be looked after; they are asked for their keys once an hour.
const TENDED_NS: u64 = 60 * 1_000_000_000;

/// An issuer as it is kept.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct IssuerSetting {
    pub issuer: IssuerSettings,
    /// None where it vouches for programs alone.
    pub sign_on: Option<SignOnSetting>,
    /// Whether people whom nobody here knows are added as they come, with the roles that follow from their claims.
    pub adds_people: bool,
    /// Who said all this, by number. People are added in their name.
    pub set_by: u64,
}

/// How we are known to an issuer.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct SignOnSetting {
    pub client: String,
    /// Sealed.
    pub secret: Option<String>,
    pub redirect: String,
    pub scopes: Vec<String>,
    /// Left out unless it is configured, so that the previous release can read the setting.
    #[serde(default, skip_serializing_if = "Assurance::is_default")]
    pub assurance: Assurance,
}

/// An issuer where people log in.
pub struct SignOnPlace {
    pub name: String,
    pub setting: IssuerSetting,
    sign_on: SignOn,
}

/// All issuers, as some revision of access has them.
#[derive(Default)]
pub(crate) struct Issuers {
    ready: ArcSwapOption<Ready>,
    tended: AtomicU64,
    /// The URLs of the issuers from which this node accepts TLS 1.2.
    tls12: Vec<String>,
}

struct Ready {
    /// The newest revision of access that was seen to have these.
    revision: AtomicU64,
    written: Vec<(String, Arc<str>)>,
    issuers: Vec<Arc<Issuer>>,
    bearers: Bearers,
    places: BTreeMap<String, Arc<SignOnPlace>>,
}

impl Issuers {
    pub(super) fn new(tls12: Vec<String>) -> Self {
        Self {
            tls12,
            ..Self::default()
        }
    }

    fn ready(&self, access: &Access, secrets: &Secrets) -> Arc<Ready> {
        let known = self.ready.load_full();
        if let Some(ready) = &known
            && ready.revision.load(Ordering::Relaxed) == access.revision()
        {
            return ready.clone();
        }
        let written: Vec<(String, Arc<str>)> = written(access)
            .map(|(name, text)| (name.to_owned(), text.clone()))
            .collect();
        if let Some(ready) = known.filter(|ready| ready.written == written) {
            ready.revision.store(access.revision(), Ordering::Relaxed);
            return ready;
        }
        let ready = Arc::new(Ready::new(written, access.revision(), secrets, &self.tls12));
        self.ready.store(Some(ready.clone()));
        ready
    }

    /// Who has a token that was believed before. Never waits.
    pub(super) fn remembered(
        &self,
        access: &Access,
        secrets: &Secrets,
        token: &str,
        now: TimestampNs,
    ) -> Option<Arc<Identity>> {
        self.ready(access, secrets).bearers.remembered(token, now)
    }

    /// Who has this token. May wait for its issuer.
    pub(super) fn identify(
        &self,
        access: &Access,
        secrets: &Secrets,
        token: &str,
        now: TimestampNs,
    ) -> Result<Arc<Identity>, IdentityError> {
        self.ready(access, secrets).bearers.identify(token, now)
    }

    /// Whether some time has passed since issuers were looked after; whoever hears so does it, by [`Self::tend`].
    pub(super) fn is_due(&self, now: TimestampNs) -> bool {
        let last = self.tended.load(Ordering::Relaxed);
        now.0.saturating_sub(last) > TENDED_NS
            && self
                .tended
                .compare_exchange(last, now.0, Ordering::Relaxed, Ordering::Relaxed)
                .is_ok()
    }

    /// Sees that keys which an issuer has withdrawn are forgotten here. May wait for them.
    pub(super) fn tend(&self, access: &Access, secrets: &Secrets, now: TimestampNs) {
        for issuer in &self.ready(access, secrets).issuers {
            if let Err(error) = issuer.tend(now) {
                tracing::warn!(%error, "what is known of an identity provider stays in use");
            }
        }
    }

    pub(super) fn place(&self, access: &Access, secrets: &Secrets, name: &str) -> Option<Arc<SignOnPlace>> {
        self.ready(access, secrets).places.get(name).cloned()
    }
}

/// Names and texts of all issuers.
pub fn written(access: &Access) -> impl Iterator<Item = (&str, &Arc<str>)> {
    access.settings_under(SETTING)
}

impl Ready {
    /// One that can't be used is left out, and the log says why.
    fn new(written: Vec<(String, Arc<str>)>, revision: u64, secrets: &Secrets, tls12: &[String]) -> Self {
        let (mut issuers, mut places) = (Vec::<Arc<Issuer>>::new(), BTreeMap::new());
        for (name, text) in &written {
            let opened = IssuerSetting::read(text).and_then(|setting| setting.open(name, secrets, tls12));
            match opened {
                Ok((issuer, _))
                    if issuers
                        .iter()
                        .any(|it| it.settings().url == issuer.settings().url) =>
                {
                    tracing::error!(name, "an identity provider is left out: another has its address");
                }
                Ok((issuer, place)) => {
                    issuers.push(issuer);
                    places.extend(place.map(|place| (name.clone(), Arc::new(place))));
                }
                Err(error) => tracing::error!(name, error, "an identity provider can't be used"),
            }
        }
        Self {
            revision: revision.into(),
            bearers: Bearers::new(issuers.clone(), REMEMBERED).expect("each has its own address"),
            written,
            issuers,
            places,
        }
    }
}

impl IssuerSetting {
    pub fn read(text: &str) -> Result<Self, String> {
        serde_json::from_str(text).map_err(|error| error.to_string())
    }

    /// The stored setting of the issuer with this URL.
    pub(crate) fn with_url(access: &Access, url: &str) -> Option<Self> {
        let (_, text) = written(access).find(|(_, text)| Self::has_url(text, url))?;
        Self::read(text).ok()
    }

    /// Whether a stored setting is for the issuer with this URL, without parsing it.
    pub(crate) fn has_url(text: &str, url: &str) -> bool {
        let rest = text.strip_prefix(r#"{"issuer":{"url":"#);
        rest.is_some_and(|rest| rest.starts_with(&serde_json::Value::from(url).to_string()))
    }

    /// Whether the issuer with this name and setting added the person, and replaces their roles at each sign-on.
    pub(crate) fn sets_roles_of(&self, name: &str, person: &Actor) -> bool {
        let has_added = person
            .attributes
            .get(ADDED_BY)
            .is_some_and(|issuer| issuer == name);
        has_added && self.adds_people && self.issuer.claims.roles.is_some()
    }

    pub(crate) fn written(&self) -> String {
        serde_json::to_string(self).expect("texts and numbers have a form in JSON")
    }

    /// Ready to be asked, and to be logged in at.
    fn open(
        self,
        name: &str,
        secrets: &Secrets,
        tls12: &[String],
    ) -> Result<(Arc<Issuer>, Option<SignOnPlace>), String> {
        let (issuer, sign_on) = self
            .try_open(name, secrets, tls12)
            .map_err(|error| error.to_string())?;
        let place = sign_on.map(|sign_on| SignOnPlace {
            name: name.to_owned(),
            setting: self,
            sign_on,
        });
        Ok((issuer, place))
    }

    /// Says which field can't be used, if one can't.
    pub(super) fn try_open(
        &self,
        name: &str,
        secrets: &Secrets,
        tls12: &[String],
    ) -> Result<(Arc<Issuer>, Option<SignOn>), IdentityError> {
        let own_url = self.issuer.url.trim_end_matches('/');
        let allow_tls12 = tls12.iter().any(|url| url.trim_end_matches('/') == own_url);
        let issuer = Arc::new(Issuer::new(self.issuer.clone())?.allowing_tls12(allow_tls12));
        let Some(known) = &self.sign_on else {
            return Ok((issuer, None));
        };
        let opened = known.secret.as_ref().map(|sealed| {
            let opened = secrets.open(&secret_of(name), sealed);
            opened.map(Secret::new).ok_or_else(|| IdentityError::Setting {
                field: "secret",
                reason: "was sealed with another ledger's keys".to_owned(),
            })
        });
        let settings = SignOnSettings {
            client: known.client.clone(),
            secret: opened.transpose()?,
            redirect: known.redirect.clone(),
            scopes: known.scopes.clone(),
            assurance: known.assurance.clone(),
        };
        Ok((issuer.clone(), Some(SignOn::new(issuer, settings)?)))
    }
}

/// What the secret of a client at this issuer is sealed for.
pub(super) fn secret_of(name: &str) -> String {
    format!("secret at {name}")
}

impl SignOnPlace {
    /// Where to send the browser, and what to keep until it is back. May wait for the issuer.
    pub(crate) fn begin(&self, now: TimestampNs) -> Result<(String, String), IdentityError> {
        let begun = self.sign_on.begin(&Seed::draw(), now)?;
        Ok((begun.url, begun.pending.to_text()))
    }

    /// Whom the browser's way back proves. Waits for the issuer.
    pub(crate) fn finish(
        &self,
        pending: &str,
        query: &str,
        now: TimestampNs,
    ) -> Result<Identity, IdentityError> {
        let pending = identity::issuer::PendingSignOn::from_text(pending)?;
        self.sign_on.finish(&pending, query, now)
    }

    /// As we are known there.
    #[must_use]
    pub fn redirect(&self) -> &str {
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

/// The attribute of people whom an issuer has brought: its name.
pub(crate) const ADDED_BY: &str = "issuer";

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
            &setting.written(),
            "http://127.0.0.1:1/realm"
        ));
        assert!(!IssuerSetting::has_url(
            &setting.written(),
            "http://127.0.0.1:1/real"
        ));
    }
}
