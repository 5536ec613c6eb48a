//! Requirements on the age and strength of a login at an issuer: `max_age`, `acr` and `amr`.

use super::claims::Identity;
use super::token::CLOCK_SKEW_NS;
use ledger::TimestampNs;
use serde::{Deserialize, Serialize};

/// The session lifetime. It is requested even if nothing is configured, because only `max_age` obliges an
/// issuer to send `auth_time`.
const MAX_AGE_DEFAULT_S: u32 = 12 * 3_600;

/// The `acr` values by which Auth0, Okta and REFEDS federations report multi-factor logins.
const MULTI_FACTOR_ACR_VALUES: [&str; 5] = [
    "http://schemas.openid.net/pape/policies/2007/06/multi-factor",
    "urn:okta:loa:2fa:any",
    "phr",
    "phrh",
    "https://refeds.org/profile/mfa",
];

/// The `amr` values of RFC 8176 by kind of factor: knowledge, possession and inherence.
const AMR_VALUES_BY_FACTOR: [&[&str]; 3] = [
    &["pwd", "pin", "kba"],
    &["otp", "hwk", "swk", "sc", "sms", "tel"],
    &["fpt", "face", "iris", "retina", "vbm"],
];

/// The requirements for a login at an issuer.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct Assurance {
    /// A login that is older than this many seconds must be repeated. If it is `None`, 12 hours are requested
    /// but not enforced.
    pub max_age_s: Option<u32>,
    /// The `acr` values that prove a second factor. They are requested as `acr_values`.
    pub second_factor_acr: Vec<String>,
    /// The `amr` values that prove a second factor. Any one of them is enough.
    pub second_factor_amr: Vec<String>,
}

impl Assurance {
    /// Whether nothing is configured.
    #[must_use]
    pub fn is_default(&self) -> bool {
        *self == Self::default()
    }

    /// The parameters of the authorization request.
    pub(super) fn request_parameters(&self) -> impl Iterator<Item = (&'static str, String)> {
        let max_age = ("max_age", self.max_age_s.unwrap_or(MAX_AGE_DEFAULT_S).to_string());
        let acr_values = ("acr_values", self.second_factor_acr.join(" "));
        [max_age, acr_values]
            .into_iter()
            .filter(|(_, value)| !value.is_empty())
    }

    /// Whether the login satisfies `max_age_s`, measured from the start of the sign-on.
    pub(super) fn is_recent(&self, identity: &Identity, started_at: TimestampNs) -> bool {
        self.max_age_s.is_none_or(|max_age_s| {
            let age_ns = identity.logged_in_at.map(|at| started_at.0.saturating_sub(at.0));
            age_ns.is_some_and(|age_ns| age_ns <= u64::from(max_age_s) * 1_000_000_000 + CLOCK_SKEW_NS)
        })
    }

    /// When the user presented a second factor. `None` if they did not, or if the issuer does not say when.
    #[must_use]
    pub fn second_factor_at(&self, identity: &Identity) -> Option<TimestampNs> {
        let has_acr = |class: &str| identity.auth_context_class.as_deref() == Some(class);
        let has_method = |method: &str| identity.auth_methods.contains(method);
        let is_proven = if self.second_factor_acr.is_empty() && self.second_factor_amr.is_empty() {
            let factors_used = AMR_VALUES_BY_FACTOR
                .iter()
                .filter(|methods| methods.iter().copied().any(has_method));
            has_method("mfa") || factors_used.count() > 1 || MULTI_FACTOR_ACR_VALUES.into_iter().any(has_acr)
        } else {
            self.second_factor_acr.iter().any(|class| has_acr(class))
                || self.second_factor_amr.iter().any(|method| has_method(method))
        };
        identity.logged_in_at.filter(|_| is_proven)
    }
}
