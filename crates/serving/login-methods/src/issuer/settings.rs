//! Issuer configuration and its validation.

use super::claims::ClaimRules;
use super::http::Endpoint;
use crate::IdentityError;
use jsonwebtoken::Algorithm;
use serde::{Deserialize, Serialize};
use std::path::PathBuf;

/// The configuration of an identity provider.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct IssuerSettings {
    /// The issuer's URL, exactly as in the `iss` claim of its tokens: `https://…`, or `http://` on loopback.
    pub url: String,
    /// Bearer tokens are accepted if `aud` contains one of these. Default: none, so no bearer tokens are
    /// accepted.
    #[serde(default)]
    pub audiences: Vec<String>,
    /// The allowed signing algorithms. Default: RS256, PS256, ES256, ES384 and EdDSA. Shared-secret
    /// algorithms (HS256) are never allowed.
    #[serde(default = "algorithms")]
    pub algorithms: Vec<Algorithm>,
    /// How claims map to a local user name and roles.
    #[serde(default)]
    pub claims: ClaimRules,
    /// PEM file of the CAs that verify the issuer's TLS certificate. Default: the system trust store.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub authorities: Option<PathBuf>,
}

fn algorithms() -> Vec<Algorithm> {
    use Algorithm::{ES256, ES384, EdDSA, PS256, RS256};
    vec![RS256, PS256, ES256, ES384, EdDSA]
}

impl IssuerSettings {
    /// Creates default settings for the issuer at `url`.
    #[must_use]
    pub fn new(url: impl Into<String>) -> Self {
        Self {
            url: url.into(),
            audiences: Vec::new(),
            algorithms: algorithms(),
            claims: ClaimRules::default(),
            authorities: None,
        }
    }

    /// # Errors
    /// [`IdentityError::InvalidSetting`], naming the invalid field.
    pub fn check(&self) -> Result<(), IdentityError> {
        let invalid = |field, reason: &str| {
            let reason = reason.to_owned();
            Err(IdentityError::InvalidSetting { field, reason })
        };
        if let Err(reason) = Endpoint::parse(&self.url) {
            return invalid("url", reason);
        }
        if self.url.contains(['?', '#']) {
            return invalid("url", "must not have a query or fragment");
        }
        if self.algorithms.is_empty() {
            return invalid("algorithms", "is empty, so no token could be verified");
        }
        let is_shared_secret =
            |it: &Algorithm| matches!(it, Algorithm::HS256 | Algorithm::HS384 | Algorithm::HS512);
        if self.algorithms.iter().any(is_shared_secret) {
            return invalid(
                "algorithms",
                "contains a shared-secret algorithm, which would let any verifier forge tokens",
            );
        }
        if self.claims.name.is_empty() {
            return invalid("claims.name", "is empty");
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_issuer_url_must_use_tls_or_loopback() {
        let table = [
            ("https://login.example/realms/bank", true),
            ("http://127.0.0.1:8080/realms/bank", true),
            ("http://localhost:3000", true),
            ("http://[::1]:3000/", true),
            ("http://login.example", false),
            ("http://localhost@login.example/", false),
            ("http://localhost.login.example/", false),
            ("https:///realms", false),
            ("login.example", false),
            ("https://login.example/?realm=bank", false),
        ];
        for (url, expected) in table {
            let result = IssuerSettings::new(url).check();
            assert_eq!(result.is_ok(), expected, "{url}: {result:?}");
        }
    }

    #[test]
    fn unsafe_settings_are_rejected_with_the_field_name() {
        let settings = |json: &str| serde_json::from_str::<IssuerSettings>(json).expect("the settings parse");
        let table = [
            (r#"{"url":"https://a","algorithms":["HS256"]}"#, "`algorithms`"),
            (r#"{"url":"https://a","algorithms":[]}"#, "`algorithms`"),
            (r#"{"url":"https://a","claims":{"name":""}}"#, "`claims.name`"),
        ];
        for (json, field) in table {
            let error = settings(json).check().expect_err("the settings are invalid");
            assert!(error.to_string().contains(field), "{error}");
        }
    }
}
