//! REST handlers for identity provider settings. Responses never include the client secret.

use crate::access::{AccessChanged, done_response};
use api::error::ApiError;
use api::operations::RequiredNode::Writer;
use api::operations::{Operation, RestBinding, SMALL_BODY_BYTES_MAX};
use api::rest::body::Path as BodyPath;
use api::rest::deserializer::from_raw;
use api::rest::endpoint::Endpoint;
use api::rest::input::Input;
use api::rest::params;
use api::rest::reply::{RestResult, json_response};
use api::service::call::Call;
use api::service::state::ApiState;
use api_types::values::{List, Map, MappedRole, RawJson, ShortText};
use gateway::Permission;
use gateway::login::{IssuerSetting, SignOnSetting, stored_issuers};
use login_methods::issuer::{Assurance, ClaimRules, IssuerSettings};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

const ENTRIES_MAX: usize = 256;

#[rustfmt::skip]
pub(crate) fn endpoints() -> Vec<Endpoint> {
    vec![
        Operation::new(Writer, Permission::ReadAccess, "listIssuers", "List the trusted identity providers.")
            .rest(RestBinding::new("GET", "/v1/access/issuers"))
            .handler(list_issuers),
        Operation::new(Writer, Permission::ManageAccess, "setIssuer", "Trust an identity provider, or replace its settings.")
            .changes_state()
            .rest(RestBinding::new("PUT", "/v1/access/issuers/{name}")
                .max_body_bytes(SMALL_BODY_BYTES_MAX).parameters(&["IssuerName"]).error_statuses(&[422]))
            .handler(set_issuer),
        Operation::new(Writer, Permission::ManageAccess, "endIssuer", "Stop trusting an identity provider, and revoke the sessions created through it.")
            .changes_state()
            .rest(RestBinding::new("POST", "/v1/access/issuers/{name}/end")
                .parameters(&["IssuerName"]).error_statuses(&[404, 422]))
            .handler(remove_issuer),
    ]
}

type StringList = List<String, ENTRIES_MAX>;

/// An identity provider.
#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct SetIssuer {
    /// The issuer URL, exactly as it appears in the provider's tokens.
    url: ShortText,
    /// A service account's token is accepted if it was issued for one of these audiences.
    audiences: Option<StringList>,
    /// The claim that provides the local user name. Default: `sub`.
    name_claim: Option<String>,
    /// The maximum age, in seconds, of a login at the issuer before the user must log in again.
    max_age: Option<u32>,
    /// The `acr` values that prove a second factor. They are requested as `acr_values`.
    second_factor_acr: Option<StringList>,
    /// The `amr` values, any one of which proves a second factor.
    second_factor_amr: Option<StringList>,
    /// A prefix for every user name.
    name_prefix: Option<String>,
    /// The claim with groups or roles.
    roles_claim: Option<String>,
    /// Maps the provider's groups or roles to the local roles of automatically created users.
    #[schemars(extend("additionalProperties" = true))]
    role_names: Option<Map<String, MappedRole, ENTRIES_MAX, false>>,
    /// The path, on the nodes, of the CA bundle that verifies the provider's certificate.
    authorities: Option<String>,
    /// The ledger's client id at the provider, for user logins.
    client: Option<String>,
    /// The client secret. A public client has none.
    secret: Option<String>,
    /// The redirect URI: https://…/login/NAME/back.
    redirect: Option<String>,
    /// Additional scopes to request, such as profile. Ignored without `client`.
    #[schemars(with = "Option<StringList>")]
    scopes: Option<RawJson>,
    /// Whether users are created at their first login, with roles that follow their claims.
    adds_people: Option<bool>,
}

impl SetIssuer {
    /// The client secret is returned separately because it must be encrypted.
    pub(crate) fn into_setting(self) -> Result<(IssuerSetting, Option<String>), ApiError> {
        let list_or_empty = |list: Option<StringList>| list.map_or_else(Vec::new, List::collect);
        let missing_field = |name| {
            BodyPath::Key(&BodyPath::Root, name)
                .invalid("is missing: client and redirect must be given together")
        };
        let issuer = IssuerSettings {
            audiences: list_or_empty(self.audiences),
            claims: ClaimRules {
                name: self.name_claim.unwrap_or(ClaimRules::default().name),
                prefix: self.name_prefix.unwrap_or_default(),
                roles: self.roles_claim,
                role_names: self.role_names.map(|map| map.0).unwrap_or_default(),
            },
            authorities: self.authorities.map(Into::into),
            ..IssuerSettings::new(self.url.0)
        };
        let assurance = Assurance {
            max_age_s: self.max_age,
            second_factor_acr: list_or_empty(self.second_factor_acr),
            second_factor_amr: list_or_empty(self.second_factor_amr),
        };
        let sign_on = match (self.client, self.redirect) {
            (Some(client), Some(redirect)) => {
                let scopes = self
                    .scopes
                    .map(|raw| from_raw(&raw, BodyPath::Key(&BodyPath::Root, "scopes")));
                Some(SignOnSetting {
                    client,
                    secret: None,
                    redirect,
                    scopes: list_or_empty(scopes.transpose()?),
                    assurance,
                })
            }
            (None, None) if assurance.is_default() => None,
            (Some(_), None) => return Err(missing_field("redirect")),
            (None, _) => return Err(missing_field("client")),
        };
        let setting = IssuerSetting {
            issuer,
            sign_on,
            adds_people: self.adds_people.unwrap_or(false),
            set_by: 0,
        };
        Ok((setting, self.secret))
    }
}

async fn set_issuer(state: ApiState, call: Call, mut input: Input<SetIssuer>) -> RestResult<AccessChanged> {
    let name = input.path_value.clone();
    let body = input.read(&state, &call).await?;
    let is_allowed = |byte: u8| byte.is_ascii_lowercase() || byte.is_ascii_digit() || byte == b'-';
    if !(1..=32).contains(&name.len()) || !name.bytes().all(is_allowed) {
        return Err(ApiError::invalid_parameter(
            "name",
            "must be 1 to 32 characters: lower-case letters, digits and -",
        ));
    }
    let (setting, secret) = body.parse()?.into_setting()?;
    done_response(
        state
            .gateway
            .users
            .set_issuer(call.auth_request(), name, setting, secret)
            .await,
    )
}

async fn remove_issuer(state: ApiState, call: Call, input: Input) -> RestResult<AccessChanged> {
    params::parse_query(input.uri.query(), &[])?;
    done_response(
        state
            .gateway
            .users
            .remove_issuer(call.auth_request(), &input.path_value)
            .await,
    )
}

/// Identity providers.
#[derive(Serialize, JsonSchema)]
pub(crate) struct IssuerList<'a> {
    /// Sorted by name.
    issuers: Vec<StoredIssuer<'a>>,
}

/// An identity provider.
#[derive(Serialize, JsonSchema)]
// `name_claim` and `role_names` are always present, but generated clients have them as optional fields.
#[schemars(extend("required" = ["name", "url", "audiences", "adds_people"]))]
struct StoredIssuer<'a> {
    /// The provider's local name.
    name: &'a str,
    /// The issuer URL.
    url: String,
    /// A service account's token is accepted if it was issued for one of these audiences.
    audiences: Vec<String>,
    /// The ledger's client id at the provider.
    #[serde(skip_serializing_if = "Option::is_none")]
    client: Option<String>,
    /// The redirect URI.
    #[serde(skip_serializing_if = "Option::is_none")]
    redirect: Option<String>,
    /// Whether users are created at their first login.
    adds_people: bool,
    /// The claim that names a user at their first sign-on.
    name_claim: String,
    /// The claim with groups or roles.
    #[serde(skip_serializing_if = "Option::is_none")]
    roles_claim: Option<String>,
    /// The local role for each group or role of the provider.
    #[schemars(extend("additionalProperties" = true))]
    role_names: BTreeMap<String, String>,
}

async fn list_issuers(state: ApiState, _: Call, input: Input) -> RestResult<IssuerList<'static>> {
    params::parse_query(input.uri.query(), &[])?;
    let access = state.gateway.access();
    let views = stored_issuers(&access).filter_map(|(name, text)| {
        let setting = IssuerSetting::from_json(text).ok()?;
        let (client, redirect) = setting.sign_on.map(|it| (it.client, it.redirect)).unzip();
        Some(StoredIssuer {
            name,
            url: setting.issuer.url,
            audiences: setting.issuer.audiences,
            client,
            redirect,
            adds_people: setting.adds_people,
            name_claim: setting.issuer.claims.name,
            roles_claim: setting.issuer.claims.roles,
            role_names: setting.issuer.claims.role_names,
        })
    });
    json_response(&IssuerList {
        issuers: views.collect(),
    })
}
