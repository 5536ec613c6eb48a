//! From a token's claims to somebody here. Owns: which claim is the name, and which roles follow. A role that no rule names is none.

use super::token;
use crate::TokenFault;
use ledger::TimestampNs;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};
use std::collections::{BTreeMap, BTreeSet};

/// OpenID Connect Core, section 2.
const SUBJECT_BYTES_MAX: usize = 255;

/// Who the bearer of an issuer's tokens is here.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct ClaimRules {
    /// The claim that names them. Default: `sub`, which no issuer gives to anybody else. `email` counts only when the issuer says that
    /// it was verified.
    pub name: String,
    /// Stands before each name, so that two issuers do not name the same person. Default: nothing.
    pub prefix: String,
    /// The claim with their roles or groups: a list, or words with spaces between. Dots lead into objects, as in `realm_access.roles`.
    /// Default: none.
    pub roles: Option<String>,
    /// Which role here each of them gives. Others give none.
    pub role_names: BTreeMap<String, String>,
}

impl Default for ClaimRules {
    fn default() -> Self {
        Self {
            name: "sub".to_owned(),
            prefix: String::new(),
            roles: None,
            role_names: BTreeMap::new(),
        }
    }
}

/// Somebody whom an issuer vouches for.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Identity {
    /// The issuer's address.
    pub issuer: String,
    /// The issuer's permanent id for them (`sub`).
    pub subject: String,
    /// The audiences that the token is for.
    pub audiences: Vec<String>,
    /// The name claim with the prefix. `None` if the claim is missing, or is an unverified email address.
    pub name: Option<String>,
    /// The local roles that follow from the token. `None` if the issuer left the claim out because it was too large.
    pub roles: Option<BTreeSet<String>>,
    /// From when on the token proves nothing.
    pub ends: TimestampNs,
    /// When they logged in at the issuer, if it says so.
    pub logged_in: Option<TimestampNs>,
    /// By what they did (`amr`, RFC 8176), such as `pwd`, `otp` or `hwk`, if it says so.
    pub methods: BTreeSet<String>,
    /// The class of their login (`acr`), if the issuer names one.
    pub class: Option<String>,
}

impl ClaimRules {
    /// Whom an issuer's checked claims name.
    pub(super) fn identity(&self, issuer: &str, claims: &Map<String, Value>) -> Result<Identity, TokenFault> {
        let name = self.named(claims);
        // An access token need not have a `sub`.
        let subject = claims.get("sub").and_then(Value::as_str).or(name);
        let subject = subject.filter(|subject| (1..=SUBJECT_BYTES_MAX).contains(&subject.len()));
        Ok(Identity {
            issuer: issuer.to_owned(),
            audiences: super::token::audiences(claims),
            subject: subject.ok_or(TokenFault::Nameless)?.to_owned(),
            name: name.map(|name| format!("{}{name}", self.prefix)),
            roles: self.roles_of(claims),
            ends: token::end(claims).ok_or(TokenFault::Expired)?,
            logged_in: token::time(claims, "auth_time"),
            methods: claims.get("amr").map(words).unwrap_or_default(),
            class: claims.get("acr").and_then(Value::as_str).map(str::to_owned),
        })
    }

    fn roles_of(&self, claims: &Map<String, Value>) -> Option<BTreeSet<String>> {
        let Some(path) = &self.roles else {
            return Some(BTreeSet::new());
        };
        let given = match find(claims, path) {
            Some(given) => words(given),
            None if is_overage(claims, path) => return None,
            // Entra ID and Okta omit the claim for a user without groups.
            None => BTreeSet::new(),
        };
        Some(
            given
                .iter()
                .filter_map(|it| self.role_names.get(it))
                .cloned()
                .collect(),
        )
    }

    /// Whether the claims that the rules speak of are there.
    pub(super) fn finds_all(&self, claims: &Map<String, Value>) -> bool {
        let has_roles = self
            .roles
            .as_ref()
            .is_none_or(|path| find(claims, path).is_some());
        has_roles && self.named(claims).is_some()
    }

    fn named<'a>(&self, claims: &'a Map<String, Value>) -> Option<&'a str> {
        // Entra ID sends `xms_edov` in place of `email_verified`, and Cognito's user info has the value as a string.
        let is_verified = || {
            ["email_verified", "xms_edov"]
                .iter()
                .any(|name| is_true(claims, name))
        };
        let name = find(claims, &self.name)?.as_str()?;
        (!name.is_empty() && (self.name != "email" || is_verified())).then_some(name)
    }
}

fn is_true(claims: &Map<String, Value>, name: &str) -> bool {
    claims
        .get(name)
        .is_some_and(|value| *value == true || *value == "true")
}

/// Whether the issuer says that the claim exists but did not fit, as Entra ID does above 200 groups.
fn is_overage(claims: &Map<String, Value>, path: &str) -> bool {
    let elsewhere = claims.get("_claim_names").and_then(|names| names.get(path));
    elsewhere.is_some() || path == "groups" && is_true(claims, "hasgroups")
}

/// A claim by its whole name, which may have dots, or else by the way into it.
fn find<'a>(claims: &'a Map<String, Value>, path: &str) -> Option<&'a Value> {
    claims.get(path).or_else(|| {
        let (first, rest) = path.split_once('.')?;
        find(claims.get(first)?.as_object()?, rest)
    })
}

/// The words of a list, or of a text with spaces between them.
pub(super) fn words(value: &Value) -> BTreeSet<String> {
    match value {
        Value::Array(list) => list
            .iter()
            .filter_map(|it| it.as_str().map(str::to_owned))
            .collect(),
        Value::String(text) => text.split_whitespace().map(str::to_owned).collect(),
        _ => BTreeSet::new(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    fn apply(rules: Value, claims: Value) -> Option<(String, Vec<String>)> {
        let rules: ClaimRules = serde_json::from_value(rules).expect("it has the form");
        let mut claims = claims.as_object().expect("it is one").clone();
        claims.insert("exp".to_owned(), json!(1));
        let identity = rules.identity("", &claims).ok()?;
        Some((identity.name?, identity.roles?.into_iter().collect()))
    }

    #[test]
    fn only_named_roles_follow_from_a_token() {
        let roles = json!({"ledger-ops": "operator", "tills": "teller"});
        let given = json!(["tills", "administrator", "ledger-ops"]);
        let expected = Some((
            "nord:anna".to_owned(),
            vec!["operator".to_owned(), "teller".to_owned()],
        ));
        let table = [
            (json!("groups"), json!({"sub": "anna", "groups": given})),
            (
                json!("scope"),
                json!({"sub": "anna", "scope": "tills administrator ledger-ops"}),
            ),
            (
                json!("realm_access.roles"),
                json!({"sub": "anna", "realm_access": {"roles": given}}),
            ),
            (
                json!("https://bank.example/roles"),
                json!({"sub": "anna", "https://bank.example/roles": given}),
            ),
        ];
        for (path, claims) in table {
            let rules = json!({"prefix": "nord:", "roles": path, "role_names": roles});
            assert_eq!(apply(rules, claims), expected, "{path}");
        }
        assert_eq!(
            apply(json!({}), json!({"sub": "a", "roles": ["administrator"]})),
            Some(("a".to_owned(), vec![]))
        );
    }

    #[test]
    fn an_address_that_nobody_verified_names_nobody() {
        let rules = || json!({"name": "email"});
        let verified = json!({"sub": "1", "email": "anna@bank.example", "email_verified": true});
        assert_eq!(
            apply(rules(), verified),
            Some(("anna@bank.example".to_owned(), vec![]))
        );
        let table = [
            json!({"sub": "1", "email": "anna@bank.example"}),
            json!({"sub": "1", "email": "anna@bank.example", "email_verified": "false"}),
            json!({"sub": "1", "email": "", "email_verified": true}),
            json!({"sub": "1"}),
        ];
        for claims in table {
            assert_eq!(apply(rules(), claims.clone()), None, "{claims}");
        }
    }
}
