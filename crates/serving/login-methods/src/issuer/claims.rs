//! Maps a token's claims to a local user name and roles. Roles without a mapping are ignored.

use super::token;
use crate::TokenError;
use ledger::TimestampNs;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};
use std::collections::{BTreeMap, BTreeSet};

/// The maximum length of `sub` (OpenID Connect Core, section 2).
const SUBJECT_BYTES_MAX: usize = 255;

/// Rules that map an issuer's claims to a local identity.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct ClaimRules {
    /// The claim that holds the user name. Default: `sub`, which issuers never reassign. `email` is accepted
    /// only if the issuer marks it as verified.
    pub name: String,
    /// A prefix for each user name, so that names from different issuers do not collide. Default: empty.
    pub prefix: String,
    /// The claim that holds the user's roles or groups, as a list or a space-separated string. Dots select
    /// nested fields, as in `realm_access.roles`. Default: none.
    pub roles: Option<String>,
    /// Maps the issuer's roles or groups to local roles. Unlisted ones grant no role.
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

/// A user or service account authenticated by an issuer.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Identity {
    /// The issuer's URL.
    pub issuer: String,
    /// The issuer's permanent id for the user (`sub`).
    pub subject: String,
    /// The audiences that the token is for.
    pub audiences: Vec<String>,
    /// The name claim with the prefix. `None` if the claim is missing, or is an unverified email address.
    pub name: Option<String>,
    /// The local roles mapped from the token. `None` if the issuer omitted the claim because it was too
    /// large.
    pub roles: Option<BTreeSet<String>>,
    /// When the token expires.
    pub expires_at: TimestampNs,
    /// When the user logged in at the issuer (`auth_time`), if reported.
    pub logged_in_at: Option<TimestampNs>,
    /// The authentication methods (`amr`, RFC 8176), such as `pwd`, `otp` or `hwk`, if reported.
    pub auth_methods: BTreeSet<String>,
    /// The authentication context class (`acr`), if reported.
    pub auth_context_class: Option<String>,
}

impl ClaimRules {
    /// Builds the identity from an issuer's verified claims.
    pub(super) fn to_identity(
        &self,
        issuer: &str,
        claims: &Map<String, Value>,
    ) -> Result<Identity, TokenError> {
        let name = self.user_name(claims);
        // An access token need not have a `sub`.
        let subject = claims.get("sub").and_then(Value::as_str).or(name);
        let subject = subject.filter(|subject| (1..=SUBJECT_BYTES_MAX).contains(&subject.len()));
        Ok(Identity {
            issuer: issuer.to_owned(),
            audiences: super::token::audiences(claims),
            subject: subject.ok_or(TokenError::MissingSubject)?.to_owned(),
            name: name.map(|name| format!("{}{name}", self.prefix)),
            roles: self.mapped_roles(claims),
            expires_at: token::expiry(claims).ok_or(TokenError::Expired)?,
            logged_in_at: token::time_claim(claims, "auth_time"),
            auth_methods: claims.get("amr").map(string_set).unwrap_or_default(),
            auth_context_class: claims.get("acr").and_then(Value::as_str).map(str::to_owned),
        })
    }

    fn mapped_roles(&self, claims: &Map<String, Value>) -> Option<BTreeSet<String>> {
        let Some(path) = &self.roles else {
            return Some(BTreeSet::new());
        };
        let issuer_roles = match find_claim(claims, path) {
            Some(issuer_roles) => string_set(issuer_roles),
            None if is_overage(claims, path) => return None,
            // Entra ID and Okta omit the claim for a user without groups.
            None => BTreeSet::new(),
        };
        Some(
            issuer_roles
                .iter()
                .filter_map(|it| self.role_names.get(it))
                .cloned()
                .collect(),
        )
    }

    /// Whether all the claims that the rules refer to are present.
    pub(super) fn has_required_claims(&self, claims: &Map<String, Value>) -> bool {
        let has_roles = self
            .roles
            .as_ref()
            .is_none_or(|path| find_claim(claims, path).is_some());
        has_roles && self.user_name(claims).is_some()
    }

    fn user_name<'a>(&self, claims: &'a Map<String, Value>) -> Option<&'a str> {
        // Entra ID sends `xms_edov` in place of `email_verified`, and Cognito's user info has the value as a
        // string.
        let is_verified = || {
            ["email_verified", "xms_edov"]
                .iter()
                .any(|name| is_true(claims, name))
        };
        let name = find_claim(claims, &self.name)?.as_str()?;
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
    let distributed_claim = claims.get("_claim_names").and_then(|names| names.get(path));
    distributed_claim.is_some() || path == "groups" && is_true(claims, "hasgroups")
}

/// Looks up a claim by its full name, which may contain dots, or else as a dotted path into nested objects.
fn find_claim<'a>(claims: &'a Map<String, Value>, path: &str) -> Option<&'a Value> {
    claims.get(path).or_else(|| {
        let (first, rest) = path.split_once('.')?;
        find_claim(claims.get(first)?.as_object()?, rest)
    })
}

/// The strings in a JSON array or in a space-separated string.
pub(super) fn string_set(value: &Value) -> BTreeSet<String> {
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

    fn name_and_roles(rules: Value, claims: Value) -> Option<(String, Vec<String>)> {
        let rules: ClaimRules = serde_json::from_value(rules).expect("the rules are valid");
        let mut claims = claims.as_object().expect("the claims are a JSON object").clone();
        claims.insert("exp".to_owned(), json!(1));
        let identity = rules.to_identity("", &claims).ok()?;
        Some((identity.name?, identity.roles?.into_iter().collect()))
    }

    #[test]
    fn only_mapped_roles_are_granted() {
        let role_names = json!({"ledger-ops": "operator", "tills": "teller"});
        let issuer_roles = json!(["tills", "administrator", "ledger-ops"]);
        let expected = Some((
            "nord:anna".to_owned(),
            vec!["operator".to_owned(), "teller".to_owned()],
        ));
        let table = [
            (json!("groups"), json!({"sub": "anna", "groups": issuer_roles})),
            (
                json!("scope"),
                json!({"sub": "anna", "scope": "tills administrator ledger-ops"}),
            ),
            (
                json!("realm_access.roles"),
                json!({"sub": "anna", "realm_access": {"roles": issuer_roles}}),
            ),
            (
                json!("https://bank.example/roles"),
                json!({"sub": "anna", "https://bank.example/roles": issuer_roles}),
            ),
        ];
        for (path, claims) in table {
            let rules = json!({"prefix": "nord:", "roles": path, "role_names": role_names});
            assert_eq!(name_and_roles(rules, claims), expected, "{path}");
        }
        assert_eq!(
            name_and_roles(json!({}), json!({"sub": "a", "roles": ["administrator"]})),
            Some(("a".to_owned(), vec![]))
        );
    }

    #[test]
    fn an_unverified_email_is_not_used_as_the_name() {
        let rules = || json!({"name": "email"});
        let verified = json!({"sub": "1", "email": "anna@bank.example", "email_verified": true});
        assert_eq!(
            name_and_roles(rules(), verified),
            Some(("anna@bank.example".to_owned(), vec![]))
        );
        let table = [
            json!({"sub": "1", "email": "anna@bank.example"}),
            json!({"sub": "1", "email": "anna@bank.example", "email_verified": "false"}),
            json!({"sub": "1", "email": "", "email_verified": true}),
            json!({"sub": "1"}),
        ];
        for claims in table {
            assert_eq!(name_and_roles(rules(), claims.clone()), None, "{claims}");
        }
    }
}
